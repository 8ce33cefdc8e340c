//! The random numbers of a walk.

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Hashes of a counter. Each step has dice of its own, and a stream cipher would take longer to seed than most steps take.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Dice(pub u64);

impl Dice {
    #[inline(never)]
    pub fn roll(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(1);
        xxh3_64(&self.0.to_le_bytes())
    }

    /// Other dice. Their number is short enough for any reader of JSON.
    pub fn split(&mut self) -> Dice {
        Dice(self.roll() >> 16)
    }

    pub fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.roll()) * u128::from(bound)) >> 64) as u64
    }

    pub fn place(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }

    pub fn one_in(&mut self, cases: u64) -> bool {
        self.below(cases) == 0
    }

    pub fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.place(items.len())]
    }

    /// From 1 to below 2 to this power. Each octave is as likely as any other.
    pub fn octaves(&mut self, octaves: u64) -> u64 {
        let least = 1 << self.below(octaves);
        least + self.below(least)
    }

    /// Roughly exponential with this mean: a uniform number below a span that doubles with probability 1/2, six times at most.
    pub(crate) fn exponential(&mut self, mean: u64) -> u64 {
        let doublings = self.roll().trailing_ones().min(6);
        self.below((mean << doublings) / 2 + 1)
    }
}

//! Clocks that run fast or slow.

use super::MACHINES_MAX;
use crate::dice::Dice;

const MILLION: u64 = 1_000_000;

/// By machine: how many microseconds its clock counts in a second of true time.
#[derive(Clone, Copy)]
pub struct Drift([u64; MACHINES_MAX]);

impl Default for Drift {
    fn default() -> Drift {
        Drift([MILLION; MACHINES_MAX])
    }
}

impl Drift {
    /// Each clock is exact, or deviates by this many parts per million in either direction.
    pub fn draw(ppm: u64, d: &mut Dice) -> Drift {
        Drift(std::array::from_fn(|_| MILLION - ppm + ppm * d.below(3)))
    }

    /// The time that a machine's clock has counted by this true time.
    pub fn local(&self, node: usize, now: u64) -> u64 {
        if self.0[node] == MILLION {
            return now;
        }
        (u128::from(now) * u128::from(self.0[node]) / u128::from(MILLION)) as u64
    }

    /// The first true time by which a machine's clock has counted this much.
    pub fn when(&self, node: usize, local: u64) -> u64 {
        let time = (u128::from(local) * u128::from(MILLION)).div_ceil(u128::from(self.0[node]));
        time.try_into().unwrap_or(u64::MAX)
    }

    /// The time that the fastest clock has counted by this true time.
    pub fn latest(&self, now: u64) -> u64 {
        (0..MACHINES_MAX).map(|node| self.local(node, now)).fold(now, u64::max)
    }

    /// A true time that is not shorter than this span of any clock.
    pub fn at_most(&self, span: u64) -> u64 {
        (span * MILLION).div_ceil(self.0.into_iter().fold(MILLION, u64::min))
    }

    /// By how many parts per million a clock is fast; 0 if it is not.
    pub fn gain_ppm(&self, node: usize) -> u64 {
        self.0[node].saturating_sub(MILLION)
    }

    /// By how many parts per million the fastest clock is faster than the slowest one. Nodes with leases are told this bound.
    pub fn bound_ppm(&self) -> u32 {
        let (slowest, fastest) = (self.0.into_iter().fold(MILLION, u64::min), self.latest(MILLION));
        ((fastest - slowest) * MILLION).div_ceil(slowest) as u32
    }
}

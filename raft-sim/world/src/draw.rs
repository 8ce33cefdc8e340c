//! The random numbers of users' clients, and of the generators that turn a seed into a plan.

use std::marker::PhantomData;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng, SeedableRng};
use xxhash_rust::xxh3::xxh3_64;

/// The random generator that the simulator passes to your closures and clients.
///
/// Take all randomness from it, because only then can a run be replayed.
///
/// # Example
/// ```
/// # use raft_sim::Draw;
/// enum Command {
///     Deposit { account: u64, amount: u64 },
///     Close { account: u64 },
/// }
///
/// fn next_command(draw: &mut Draw<'_>) -> Command {
///     // With few accounts, the commands of different clients often conflict.
///     let account = draw.below(4);
///     match draw.below(10) {
///         0..9 => Command::Deposit { account, amount: draw.between(1, 100) },
///         _ => Command::Close { account },
///     }
/// }
/// # let (Command::Deposit { account, .. } | Command::Close { account }) = next_command(&mut Draw::new(1, "example", 0));
/// # assert!(account < 4);
/// ```
#[derive(Debug)]
pub struct Draw<'a> {
    generator: ChaCha8Rng,
    now: u64,
    /// A generator is lent for one call.
    call: PhantomData<&'a mut ()>,
}

impl Draw<'_> {
    /// The stream of a seed that has this name and number. Two streams are independent, so drawing more from one changes no other.
    #[doc(hidden)]
    #[must_use]
    pub fn new(seed: u64, name: &str, number: u64) -> Self {
        let mut key = [0; 32];
        key[..8].copy_from_slice(&seed.to_le_bytes());
        let mut generator = ChaCha8Rng::from_seed(key);
        generator.set_stream(xxh3_64(&[name.as_bytes(), &u128::from(number).to_le_bytes()].concat()));
        Draw { generator, now: 0, call: PhantomData }
    }

    /// The same, at a virtual time.
    #[doc(hidden)]
    #[must_use]
    pub fn at(self, now: u64) -> Self {
        Draw { now, ..self }
    }

    /// The simulated time since the run began. This is the true time, whatever the nodes' clocks show. The times in an `Operation` use
    /// the same clock.
    #[must_use]
    pub fn now(&self) -> Duration {
        Duration::from_micros(self.now)
    }

    /// Returns a number in `0..count`.
    ///
    /// # Panics
    /// If `count` is 0.
    pub fn below(&mut self, count: u64) -> u64 {
        assert!(count > 0, "a decision has at least one answer");
        // Multiply and shift: no loop, so each decision takes one number. The bias is below count / 2^64.
        ((u128::from(self.generator.next_u64()) * u128::from(count)) >> 64) as u64
    }

    /// Returns a number in `low..=high`.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.below(high.saturating_sub(low).saturating_add(1))
    }

    /// One of `low..=high`, each power of two as likely as any other. `low` must not be 0, and a lower `high` counts as `low`.
    pub(crate) fn log_uniform(&mut self, low: u64, high: u64) -> u64 {
        let high = high.max(low);
        let octave = low.ilog2() + self.below((high.ilog2() - low.ilog2() + 1).into()) as u32;
        let to = high.min(((2_u128 << octave) - 1) as u64);
        self.between(low.max(1 << octave).min(to), to)
    }

    pub(crate) fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len() as u64) as usize]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stream_depends_on_its_seed_its_name_and_its_number() {
        let first = |seed, name, number| Draw::new(seed, name, number).below(u64::MAX);
        assert_eq!(first(7, "plan", 0), first(7, "plan", 0));
        for other in [first(8, "plan", 0), first(7, "load", 0), first(7, "plan", 1)] {
            assert_ne!(first(7, "plan", 0), other);
        }
    }

    #[test]
    fn each_octave_is_about_as_likely_as_any_other() {
        let (mut draw, mut octaves) = (Draw::new(1, "test", 0), [0; 4]);
        for _ in 0..4_000 {
            let number = draw.log_uniform(20, 200);
            assert!((20..=200).contains(&number));
            octaves[number.ilog2() as usize - 4] += 1;
        }
        assert!(octaves.iter().all(|count| (850..1_150).contains(count)), "{octaves:?}");
    }
}

//! Runs seeds on all processors.

use std::ops::Range;
use std::sync::{Mutex, mpsc};

/// Gives the result of each seed to `take`, as they end. Once that returns false, no further seed is begun.
#[allow(clippy::disallowed_methods, reason = "each run has one thread")]
pub fn run_seeds<T: Send>(
    seeds: Range<u64>,
    run: &(dyn Fn(u64) -> T + Sync),
    take: &mut dyn FnMut(u64, T) -> bool,
) {
    let (left, (sender, results)) = (Mutex::new(seeds), mpsc::channel());
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            let (left, sender) = (&left, sender.clone());
            scope.spawn(move || {
                while let Some(seed) = left.lock().ok().and_then(|mut left| left.next()) {
                    _ = sender.send((seed, run(seed)));
                }
            });
        }
        drop(sender);
        for (seed, result) in results {
            if !take(seed, result) {
                left.lock().iter_mut().for_each(|left| **left = 0..0);
            }
        }
    });
}

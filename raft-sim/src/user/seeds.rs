//! Runs seeds on all processors.

use std::num::NonZero;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use raft_sim_world::run::RunReport;

use super::Summary;
use super::panics::quietly;

/// Runs a seed, on the thread that it was made for.
pub(super) type Job<'a> = Box<dyn Fn(u64) -> RunReport + Send + 'a>;

/// Runs seeds until one fails. Returns the first one that does, whichever ended first.
#[allow(clippy::disallowed_methods, reason = "each run is one thread, and these are several runs")]
pub(super) fn run<'a>(seeds: Range<u64>, job: &dyn Fn() -> Job<'a>) -> (Summary, Option<RunReport>) {
    let (next, end) = (AtomicU64::new(seeds.start), seeds.end);
    let results: Mutex<(Summary, Option<RunReport>)> = Mutex::default();
    let count = end.saturating_sub(seeds.start);
    let jobs = std::thread::available_parallelism().map_or(1, NonZero::get).min(count as usize);
    std::thread::scope(|scope| {
        for run_seed in (0..jobs).map(|_| job()) {
            let (next, results) = (&next, &results);
            scope.spawn(move || {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= end {
                        return;
                    }
                    let report = quietly(|| run_seed(seed));
                    let mut results = results.lock().unwrap_or_else(PoisonError::into_inner);
                    let (summary, failed) = &mut *results;
                    summary.add(&report);
                    if report.failure.is_some() {
                        // Later seeds are not begun. Earlier ones still run on other threads.
                        next.store(end, Ordering::Relaxed);
                        if failed.as_ref().is_none_or(|first| seed < first.seed) {
                            *failed = Some(report);
                        }
                    }
                }
            });
        }
    });
    results.into_inner().unwrap_or_else(PoisonError::into_inner)
}

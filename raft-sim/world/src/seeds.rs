//! Runs seeds on all processors.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Mutex;

/// The number of threads that run seeds unless the user gives one.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Runs seeds on `jobs` threads, and passes the results to `take` in the order of the seeds, whichever run ended first.
///
/// The sweep ends with the lowest seed whose result `is_last`. Higher seeds that are already running finish, and their results are dropped.
#[allow(clippy::disallowed_methods, reason = "each run has one thread")]
pub fn sweep<T: Send>(
    jobs: usize,
    seeds: Range<u64>,
    run: &(dyn Fn(u64) -> T + Sync),
    is_last: &(dyn Fn(&T) -> bool + Sync),
    take: &mut (dyn FnMut(T) + Send),
) {
    let threads = seeds.end.saturating_sub(seeds.start).min(jobs as u64);
    // The seeds that have not begun, the seeds that are not passed on yet, and the results that wait for a lower seed.
    let shared = Mutex::new((seeds.clone(), seeds, BTreeMap::new(), take));
    let work = || {
        while let Some(seed) = shared.lock().ok().and_then(|mut shared| shared.0.next()) {
            let result = run(seed);
            let Ok(mut shared) = shared.lock() else { return };
            let (left, due, early, take) = &mut *shared;
            if is_last(&result) {
                (left.end, due.end) = (0, due.end.min(seed + 1));
            }
            early.insert(seed, result);
            while let Some(result) = early.remove(&due.start).filter(|_| due.next().is_some()) {
                take(result);
            }
        }
    };
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn results_come_in_order_and_end_with_the_lowest_last_one() {
        // Seed 5 ends only after seed 7 has begun, so seed 6 has ended before it.
        let (meeting, mut taken) = (Barrier::new(2), Vec::new());
        let run = |seed| {
            if seed == 5 || seed == 7 {
                meeting.wait();
            }
            seed
        };
        sweep(2, 5..u64::MAX, &run, &|seed| *seed >= 7, &mut |seed| taken.push(seed));
        assert_eq!(taken, [5, 6, 7]);
    }
}

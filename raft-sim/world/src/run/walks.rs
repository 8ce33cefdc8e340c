//! The [walks](crate::walk) of a run. They come after its cluster has passed, and the one that fails takes that cluster's place in the report.

use super::{FailureReport, RunReport};
use crate::counts;
use crate::steps::Walk;
use crate::trace::{Fingerprint, What};

/// A run has a walk for so many events of its chaos, and so many at most.
const EVENTS_EACH: u64 = 850;
const WALKS_MAX: u64 = 24;

/// The number of walks after a run with so many events.
pub(super) fn count(events: u64) -> u64 {
    (events / EVENTS_EACH).min(WALKS_MAX)
}

/// The walks of its seed, up to the first one that fails.
pub(super) fn run_all(report: &mut RunReport) {
    for number in 0..count(report.setup.events) {
        let walk = Walk::of(report.setup.seed, number);
        let (log, None) = walk.run(false) else { return run_one(&walk, report) };
        report.counts.add_all(&log.counts);
    }
}

/// The report gets the trace of this walk, and its failure if it has one.
pub(super) fn run_one(walk: &Walk, report: &mut RunReport) {
    let (mut log, breach) = walk.run(report.trace.is_on());
    report.failure = None;
    report.counts.add_all(&log.counts);
    if let Some(breach) = breach {
        log.trace.culprit = breach.culprit();
        let mut failure = breach.into_failure();
        failure.what.insert_str(0, "in a walk: ");
        log.record(None, &|| What::Failed {
            failure: failure.kind,
            oracle: failure.oracle.clone(),
            found: failure.what.clone(),
        });
        report.failure = Some(FailureReport::of(failure, log.inputs, log.now));
    }
    let mut fingerprint = Fingerprint(report.fingerprint);
    [log.inputs, log.counts.get(counts::WALK_REQUESTS), log.now]
        .into_iter()
        .for_each(|word| fingerprint.add(word));
    report.fingerprint = fingerprint.0;
    (report.events, report.virtual_time) = (log.inputs, log.now);
    (report.trace, report.history) = (log.trace, None);
    report.trace.walk = Some(walk.clone());
}

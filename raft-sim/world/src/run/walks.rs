//! Performs the walks of a plan in order, until one fails.

use super::{FailureReport, RunReport};
use crate::lasting::known_defect;
use crate::plan::{Walk, Walks};
use crate::trace::{Fingerprint, What};
use crate::world::Walked;

/// Runs a plan, with `run` for each of its walks. The report has the totals of all walks, and shows the walk that failed, or else
/// the first one.
pub fn run_walks(plan: &Walks, is_traced: bool, run: &dyn Fn(&Walk, bool) -> Walked) -> RunReport {
    let mut report = RunReport::of_plan(plan);
    let mut fingerprint = Fingerprint::default();
    for (number, walk) in plan.walks.iter().enumerate() {
        let mut walked = run(walk, is_traced && number == 0);
        fingerprint.add(walked.log.fingerprint.0);
        fingerprint.add(walked.log.served);
        report.fingerprint = fingerprint.0;
        report.events += walked.log.inputs;
        report.virtual_time += walked.log.now;
        report.counts.add_all(&walked.log.counts);
        if walked.breach.is_some() && is_traced && number > 0 {
            // A user's code may not be deterministic. Its failure counts even if the recorded run passes.
            let recorded = run(walk, true);
            walked = Walked { breach: recorded.breach.or(walked.breach), ..recorded };
        }
        if walk.lasting.is_some() && !walked.log.trace.is_of_subject {
            walked.log.trace.world.known_defect = known_defect(walk, &walked, &|walk| run(walk, false));
        }
        if number == 0 || walked.breach.is_some() {
            walked.log.trace.clients = if walked.log.has_clients { plan.clients } else { 0 };
            show(walk, walked, &mut report);
        }
        if report.failure.is_some() {
            report.plan = plan.with_only(walk.clone()).into();
            break;
        }
    }
    report
}

/// The report gets the trace of this walk, and its failure if it has one.
fn show(walk: &Walk, Walked { mut log, breach, history }: Walked, report: &mut RunReport) {
    if let Some(breach) = breach {
        log.trace.culprit = breach.culprit();
        let failure = breach.into_failure();
        log.record(None, &|| What::Failed {
            failure: failure.kind,
            oracle: failure.oracle.clone(),
            found: failure.what.clone(),
        });
        report.failure = Some(FailureReport::of(failure, log.inputs, log.now));
    }
    log.trace.walk = Some(walk.clone());
    (report.trace, report.history) = (log.trace, history);
}

//! Performs the [walks](crate::walk) of a plan in order, until one fails.

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::{FailureReport, RunReport};
use crate::plan::{Walk, Walks};
use crate::trace::{Fingerprint, What};
use crate::walk::{Application, Log};

/// Creates the state machine and the clients of a walk. None stands for the ledger.
type Applications<'a> = &'a dyn Fn(&Walk) -> Option<Box<dyn Application + 'a>>;

/// What one walk has shown.
struct Walked {
    log: Log,
    breach: Option<Breach>,
    history: Option<String>,
}

/// Runs a plan. The report has the totals of all walks, and shows the walk that failed, or else the first one.
pub fn run_walks(plan: &Walks, is_traced: bool, applications: Applications<'_>) -> RunReport {
    let run = |walk: &Walk, is_traced: bool| {
        let mut application = applications(walk);
        let (mut log, breach) = walk.run(application.as_deref_mut().map(|it| it as _), plan.scale, is_traced);
        log.trace.walk = Some(walk.clone());
        log.trace.clients = application.as_ref().map_or(0, |_| plan.clients);
        let application = application.filter(|_| is_traced);
        if breach.as_ref().is_some_and(|breach| breach.kind == FailureKind::Linearizability) {
            log.trace.operations = application.as_ref().map(|it| it.wrong_operations()).unwrap_or_default();
        }
        Walked { log, breach, history: application.and_then(|it| it.history()) }
    };
    let mut report = RunReport::of_plan(plan.seed, plan);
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
        if number == 0 || walked.breach.is_some() {
            show(walk, walked, &mut report);
        }
        if report.failure.is_some() {
            report.plan = Some(plan.with_only(walk.clone()).into());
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
    (log.trace.nodes, log.trace.voters) = walk.nodes();
    (report.trace, report.history) = (log.trace, history);
}

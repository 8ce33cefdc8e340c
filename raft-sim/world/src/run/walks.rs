//! The [walks](crate::walk) of a run. They come after its timed cluster has passed, and the one that fails takes that cluster's place
//! in the report.

use raft_sim_oracles::failure::Breach;

use super::{FailureReport, RunOptions, RunReport};
use crate::Plan;
use crate::counts;
use crate::steps::{Schedule, TIMES_MAX, VOTERS_MAX, Walk, Workload};
use crate::swarm::Mode;
use crate::trace::{Fingerprint, What};
use crate::walk::{Application, Log};

/// A run has a walk for every this many events of its fault phase, so that both schedules get about the same time. A walk of an
/// application has far more operations than one of the ledger.
const EVENTS_EACH: u64 = 1_300;
const EVENTS_EACH_OF_APPLICATION: u64 = 8_000;
const WALKS_MAX: u64 = 24;

/// Creates a user's state machine and clients for one walk.
type Applications<'a> = &'a dyn Fn() -> Box<dyn Application + 'a>;

/// Runs a plan under the timed schedule, and then its walks. Without `applications`, the walks run the ledger.
pub fn run_both_schedules(
    plan: Option<&Plan>,
    options: &RunOptions,
    timed: &dyn Fn(&RunOptions) -> RunReport,
    applications: Option<Applications<'_>>,
) -> RunReport {
    // A plan that is one walk takes only the frame of its report from a timed cluster.
    let of_walk = RunOptions { trace: options.trace, events_max: Some(0), ..RunOptions::default() };

    let mut report =
        timed(if plan.is_some_and(|plan| plan.deployment.walk.is_some()) { &of_walk } else { options });
    let deployment = std::mem::take(&mut report.trace.deployment);

    let is_over = report.failure.is_some() || options.events_max.is_some_and(|most| report.events > most);
    match &deployment.walk {
        Some(walk) => {
            let (log, breach) = run(walk, applications, report.setup.scale, options.trace);
            report_walk(walk, log, breach, &mut report);
        }
        None if deployment.has_walks && !is_over => run_all(applications, &mut report),
        None => {}
    }
    report.trace.deployment = deployment;
    report
}

/// The walks of its seed, up to the first one that fails.
fn run_all(applications: Option<Applications<'_>>, report: &mut RunReport) {
    let setup = &report.setup;
    let (voters, has_all_faults) = (setup.voters.min(VOTERS_MAX), setup.mode == Mode::Everything);
    // A short run, or one with long commands or large states, gets fewer operations.
    let share = TIMES_MAX * setup.events.min(EVENTS_EACH_OF_APPLICATION) / EVENTS_EACH_OF_APPLICATION;
    let application =
        Workload::Application { voters, has_all_faults, calls_max: (share / setup.scale).max(1) };
    let (workload, scale) = (applications.map_or(Workload::Ledger, |_| application), setup.scale);
    let walks = applications
        .map_or(setup.events / EVENTS_EACH, |_| setup.events.div_ceil(EVENTS_EACH_OF_APPLICATION));
    for number in 0..walks.min(WALKS_MAX) {
        let schedule = if number % 2 == 0 { Schedule::Shuffled } else { Schedule::Timed };
        let walk = Walk::of(report.setup.seed, number, workload, schedule);
        let (mut log, mut breach) = run(&walk, applications, scale, false);
        if breach.is_none() {
            report.counts.add_all(&log.counts);
            continue;
        }
        if report.trace.is_on() {
            // A user's code may not be deterministic. Its failure counts even if the recorded run passes.
            let (recorded, again) = run(&walk, applications, scale, true);
            (log, breach) = (recorded, again.or(breach));
        }
        return report_walk(&walk, log, breach, report);
    }
}

fn run(
    walk: &Walk,
    applications: Option<Applications<'_>>,
    scale: u64,
    is_traced: bool,
) -> (Log, Option<Breach>) {
    let mut application = applications.map(|create| create());
    walk.run(application.as_deref_mut().map(|it| it as _), scale, is_traced)
}

/// The report gets the trace of this walk, and its failure if it has one.
fn report_walk(walk: &Walk, mut log: Log, breach: Option<Breach>, report: &mut RunReport) {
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

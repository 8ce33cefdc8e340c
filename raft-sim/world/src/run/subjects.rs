//! Performs the run of a [`Subject`](crate::subject::Subject).

use raft_sim_oracles::failure::Breach;

use super::{FailureReport, RunOptions, RunReport};
use crate::env::Env;
use crate::subject::{Capabilities, Start, Subjects};
use crate::swarm::Setup;
use crate::trace::{Fingerprint, Trace};
use crate::world::World;

/// Runs each life of a setup in a world of its own, until one fails.
pub fn run_subject(
    start: &Start<'_>,
    capabilities: &Capabilities,
    setup: &Setup,
    options: &RunOptions,
) -> RunReport {
    let mut choices = setup.choices();
    if options.lists_decisions {
        choices.start_recording();
    }
    let mut report = RunReport::of_plan(setup.seed, setup);
    for life in 0..setup.lives {
        let Some(events_left) = options.events_max.unwrap_or(u64::MAX).checked_sub(report.events) else {
            break;
        };
        choices.begin_life(life);
        let mut env = Env::new(setup.of_life(life), choices, Trace::new(options.trace));
        env.fingerprint = Fingerprint(report.fingerprint);
        let mut world = World::new(env, |env| Subjects::new(env, start, capabilities, None));
        let breach = world.run_until(events_left.saturating_add(1)).err();
        let World { mut env, clients, .. } = world;
        env.trace.culprit = breach.as_ref().and_then(Breach::culprit);
        let failure = breach.map(Breach::into_failure);
        failure.iter().for_each(|failure| env.record_failure(failure));
        report.fingerprint = env.fingerprint.0;
        report.events += env.events;
        report.virtual_time += env.now;
        report.counts.add_all(&env.counts);
        report.history = options.trace.then(|| clients.workload.history());
        (report.trace, choices) = (env.trace, env.choices);
        if let Some(mut failure) = failure {
            if setup.lives > 1 {
                failure.what = format!("life {} of {}: {}", life + 1, setup.lives, failure.what);
            }
            report.failure = Some(FailureReport { life, ..FailureReport::of(failure, env.events, env.now) });
            break;
        }
    }
    report.decisions = choices.recording().cloned();
    report
}

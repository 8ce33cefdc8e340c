//! Short runs that are drawn from the parts of a long one.
//!
//! A long run fails by luck, and each single change loses that luck. So it is slow to take it apart. A *sketch* makes many changes at once:
//! it has a few of the nodes and of the faults, and little time in which nothing happens.

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::Plan;
use raft_sim_world::choices::Draw;
use raft_sim_world::run::FailureReport;
use raft_sim_world::schedule::{Fault, FaultKind, Target};
use raft_sim_world::swarm::Setup;

use super::search::Search;
use super::setups::{FEATURES, end_sooner, harsher, remove_nodes};

/// A shorter run than this is taken apart fast enough.
const EVENTS_MIN: u64 = 150;
/// The longest chaos of a sketch, in events.
const CHAOS_MAX: u64 = 1_200;
/// The sketches of one try may have as many events as so many runs of the present length,
const RUNS: u64 = 30;
/// but they are at least so many, and at most so many; and four more for each seed that other candidates get.
const SKETCHES: (u64, u64) = (60, 240);
/// The most faults of a sketch.
const FAULTS_MAX: u64 = 10;
/// Half of its faults are drawn from so many right before the failure.
const SUSPECTS: usize = 8;

/// Tries sketches, and sketches of the one that is kept. Returns whether the run became smaller.
pub(super) fn simplify(search: &mut Search<'_>) -> bool {
    std::iter::from_fn(|| try_some(search).then(|| end_sooner(search))).count() > 0
}

fn try_some(search: &mut Search<'_>) -> bool {
    let is_long = search.best.events >= EVENTS_MIN && search.setup().decisions.is_none();
    let Some(failure) = search.best.failure.clone().filter(|_| is_long) else { return false };
    let Plan { setup: life, deployment } = search.best.plan().of_life(failure.life);
    let shorter = search.best.events * 3 / 4;
    let chaos = shorter.min(CHAOS_MAX);
    let events = if needs_healing(&life, &failure) { shorter } else { chaos };
    let count = (RUNS * search.best.events / chaos).clamp(SKETCHES.0, SKETCHES.1) + 4 * search.seeds;
    search.try_drawn(count, events, &deployment, |d| draw(&life, &failure, chaos, d))
}

/// Whether the failure came after the chaos, and could not have been seen at its end.
fn needs_healing(life: &Setup, failure: &FailureReport) -> bool {
    (failure.event > life.events || failure.time > life.horizon) && !super::is_judged_at_end(failure)
}

/// A sketch of the life that failed, with so many events of chaos at most.
fn draw(life: &Setup, failure: &FailureReport, events: u64, d: &mut Draw<'_>) -> Setup {
    let mut setup = Setup { events, skips_healing: super::is_judged_at_end(failure), ..life.clone() };
    let end = draw_faults(&mut setup, failure, d);
    setup.horizon = if needs_healing(life, failure) { end } else { setup.horizon.max(2 * end) };
    draw_participants(&mut setup, d);
    // With other settings, a correct cluster might make no progress either.
    if failure.kind != FailureKind::Liveness {
        draw_pace(&mut setup, d);
    }
    setup
}

/// Some of the faults before the failure, in any order, soon after the first election. Returns a time soon after the last one has begun.
fn draw_faults(setup: &mut Setup, failure: &FailureReport, d: &mut Draw<'_>) -> u64 {
    let timeout = setup.settings.election_timeout;
    let mut struck = std::mem::take(&mut setup.faults);
    struck.retain(|fault| fault.at <= failure.time);
    let mut at = timeout;
    // In a long run, some node is behind the others for one reason or another.
    if d.below(3) == 0 && !struck.is_empty() {
        let duration = timeout * d.between(2, 5);
        setup.faults.push(Fault { at, duration, what: FaultKind::Kill(Target::Nodes(1)) });
        at += d.below(duration);
    }
    for _ in 0..d.between(1, FAULTS_MAX).min(2 * struck.len() as u64) {
        let from = if d.below(2) == 0 { struck.len().saturating_sub(SUSPECTS) } else { 0 };
        let fault = &struck[d.between(from as u64, struck.len() as u64 - 1) as usize];
        at += d.below(2 * timeout);
        let duration = fault.duration.min(timeout * d.between(2, 8));
        setup.faults.push(Fault { at, duration, ..fault.clone() });
    }
    at + d.below(4 * timeout)
}

/// Few nodes and clients, and a part of what else may go wrong.
fn draw_participants(setup: &mut Setup, d: &mut Draw<'_>) {
    let (voters, spares) = (d.between(2, 4) as u8, d.below(3) as u8);
    remove_nodes(setup, setup.spares.saturating_sub(spares), |setup| &mut setup.spares);
    remove_nodes(setup, setup.voters.saturating_sub(voters), |setup| &mut setup.voters);
    setup.load.clients = setup.load.clients.min(d.between(1, 3) as u32);
    let quarters = d.below(4);
    FEATURES.iter().filter(|_| d.below(4) < quarters).for_each(|turn_off| turn_off(setup));
}

/// Few heartbeats and operations, so that the events reach to the last fault; early snapshots; more that goes wrong by chance.
fn draw_pace(setup: &mut Setup, d: &mut Draw<'_>) {
    if d.below(2) == 0 {
        harsher(setup);
    }
    let Setup { settings, load, .. } = setup;
    // Low limits cut the same work into many more messages and writes.
    if d.below(2) == 0 {
        let mut limits = settings.changed();
        limits.retain(|name| name.contains("_max ") || name.starts_with("segment_bytes "));
        (*settings, load.padding) = (settings.with_standard(&limits), 0);
    }
    settings.heartbeat_interval = settings.election_timeout / 3;
    load.think = load.think.max(settings.election_timeout >> d.below(5));
    if d.below(2) == 0 && settings.snapshot_after_bytes < u64::MAX {
        settings.snapshot_after_bytes = settings.snapshot_after_bytes.min(d.log_uniform(50, 500));
        settings.trailing_entries = 0;
    }
}

#[cfg(test)]
mod tests {
    use raft_sim_oracles::failure::Failure;
    use raft_sim_world::choices::Choices;
    use raft_sim_world::run::{RunOptions, run_plan};

    use super::*;
    use crate::length::short_or_full;

    /// Otherwise `shrink` could leave the bug behind, and keep a run that no core can pass.
    #[test]
    fn long_a_correct_core_passes_sketches() {
        for seed in 0..short_or_full(40, 300) {
            let mut choices = Choices::seeded(seed);
            let Plan { setup: life, deployment } = Plan::of_seed(seed).of_life(0);
            let stream = choices.stream("sketch", 0, 0);
            for (kind, event, events_max) in [
                (FailureKind::Invariant, life.events, Some(CHAOS_MAX)),
                (FailureKind::Linearizability, u64::MAX, None),
                (FailureKind::Liveness, life.events, Some(CHAOS_MAX)),
                (FailureKind::Liveness, u64::MAX, None),
            ] {
                let failure = FailureReport::of(Failure::new(kind, "", String::new()), event, life.horizon);
                let setup = draw(&life, &failure, CHAOS_MAX, &mut Draw::new(&mut choices, stream));
                assert_eq!(setup.validate(), Ok(()), "seed {seed}");
                let plan = Plan { setup, deployment: deployment.clone() };
                // The search skips a sketch that does not fit the deployment.
                let plan = if plan.validate().is_ok() { plan } else { plan.setup.into() };
                let found = run_plan(&plan, &RunOptions { events_max, ..RunOptions::default() }).failure;
                let is_excused = |it: &FailureReport| it.kind == FailureKind::Liveness && kind != it.kind;
                assert!(found.as_ref().is_none_or(is_excused), "seed {seed}: {found:?}");
            }
        }
    }
}

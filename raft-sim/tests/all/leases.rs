//! Leases rest on clocks (thesis §6.4.1). As long as the clocks keep the bound that the nodes are told, no read is stale. Here one clock
//! exceeds it.

use raft_sim::choices::Choices;
use raft_sim::counts::Effect;
use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::schedule::{Deception, FaultKind};
use raft_sim::swarm::{self, Setup};

/// Runs with a slow clock of which the nodes know nothing. The first 100 seeds have many.
fn runs(edit: fn(&mut Setup)) -> impl Iterator<Item = RunReport> {
    let slows = |what: &FaultKind| matches!(what, FaultKind::StaleLeader(Deception::SlowClock(_)));
    (0..100).map(|seed| swarm::draw(seed, &mut Choices::seeded(seed))).filter_map(move |mut setup| {
        setup.settings.lease_drift_ppm = Some(0);
        edit(&mut setup);
        let is_slowed = setup.faults.iter().any(|fault| slows(&fault.what));
        let options = || RunOptions { setup: Some(setup.clone()), ..RunOptions::default() };
        is_slowed.then(|| run_seed(setup.seed, &options()))
    })
}

#[test]
fn a_leader_whose_clock_slows_down_answers_stale_reads() {
    let found = runs(|setup| setup.excuses_stale_reads = false).find_map(|report| report.failure_line());
    let line = found.expect("one of them has a stale read");
    assert!(line.contains("stale-read"), "{line}");
}

/// A lease decides about reads alone.
#[test]
fn nothing_but_reads_under_a_lease_is_wrong_then() {
    let is_stale = |report: RunReport| {
        assert_eq!(report.failure_line(), None);
        report.counts.get(Effect::StaleReads) > 0
    };
    assert!(runs(|setup| setup.excuses_stale_reads = true).any(is_stale));
}

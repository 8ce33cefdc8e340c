//! Leases rest on clocks (thesis §6.4.1). As long as the clocks keep the bound that the nodes are told, no read is stale. Here one clock
//! exceeds it.

use raft_sim::choices::Choices;
use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::schedule::{Deception, Fault, FaultKind, Target};
use raft_sim::swarm::{self, Mode, Setup};

/// Short runs of three nodes in which the clock of a leader slows down again and again, and the nodes know nothing of it. Some other
/// faults do not matter.
pub(crate) fn slow_clocks() -> impl Iterator<Item = Setup> {
    let drawn = (0..2_000).map(|seed| swarm::draw(seed, &mut Choices::seeded(seed)));
    drawn.filter(|setup| setup.mode == Mode::Control && setup.nodes() == 3 && setup.lives == 1).map(
        |mut setup| {
            let timeout = setup.settings.election_timeout;
            let kinds =
                [FaultKind::StaleLeader(Deception::SlowClock(8)), FaultKind::Snapshot(Target::Leader)];
            let fault = |(number, what): (u64, FaultKind)| Fault {
                at: number * 4 * timeout,
                duration: 4 * timeout,
                what,
            };
            setup.faults = (1..12u64).zip(kinds.into_iter().cycle()).map(fault).collect();
            (setup.settings.lease_drift_ppm, setup.events) = (Some(0), 4_000);
            (setup.load.sticking_ppm, setup.load.think, setup.load.weights) =
                (500_000, timeout / 4, [1, 0, 0, 0, 3]);
            setup
        },
    )
}

fn runs(edit: fn(&mut Setup)) -> impl Iterator<Item = RunReport> {
    slow_clocks().map(move |mut setup| {
        edit(&mut setup);
        run_seed(setup.seed, &RunOptions { setup: Some(setup), ..RunOptions::default() })
    })
}

#[test]
fn a_leader_whose_clock_slows_down_answers_stale_reads() {
    let found = runs(|setup| setup.excuses_stale_reads = false).find(|report| report.failure.is_some());
    let report = found.expect("one of them has a stale read");
    let (failure, culprit) = (report.failure.as_ref().unwrap(), report.culprit().unwrap());
    assert_eq!(failure.oracle, "stale-read", "{}", failure.what);
    assert!(failure.what.starts_with(&format!("n{}", culprit.node)), "{culprit:?}: {}", failure.what);
    assert_eq!(culprit.act.map(|act| act.name), Some("read"));
    let json = &report.to_json()["failure"];
    assert_eq!((&json["node"], &json["act"]["name"]), (&culprit.node.into(), &"read".into()));
}

/// A lease decides about reads alone.
#[test]
fn nothing_but_reads_under_a_lease_is_wrong_then() {
    let is_stale = |report: RunReport| {
        assert_eq!(report.failure_line(), None);
        report.counts.get("stale reads under a lease that the clocks had outlived") > 0
    };
    assert!(runs(|setup| setup.excuses_stale_reads = true).any(is_stale));
}

//! Clusters whose members change, without any other fault: each operation does what its name says.

use raft_sim::choices::Choices;
use raft_sim::counts::{self, Counter};
use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::schedule::{Change, Fault, FaultKind, Target};
use raft_sim::swarm::{self, Mode, Setup};

/// Three members and three spares, a little latency, and clients. The operations strike one after the other.
fn with_operations(operations: &[FaultKind]) -> Setup {
    let drawn = |seed| swarm::draw(seed, &mut Choices::seeded(seed));
    let control = (0..).map(drawn).find(|setup| setup.mode == Mode::Control && setup.voters == 3);
    let mut setup = control.expect("some control has three members");
    (setup.spares, setup.clock_ppm) = (3, vec![0; 6]);
    setup.settings.datagram_bytes_max = 1_400;
    let timeout = setup.settings.election_timeout;
    let strike = |(number, what): (u64, &FaultKind)| {
        let at = 10 * timeout * (number + 1);
        Fault { at, duration: 8 * timeout, what: what.clone() }
    };
    setup.faults = (0..).zip(operations).map(strike).collect();
    setup.horizon = 10 * timeout * (operations.len() as u64 + 2);
    setup.events = 1 << 32;
    setup
}

fn run(operations: &[FaultKind]) -> RunReport {
    let report =
        run_seed(0, &RunOptions { setup: Some(with_operations(operations)), ..RunOptions::default() });
    assert_eq!(report.failure_line(), None);
    report
}

/// How often each of these effects happened.
fn counts<const N: usize>(report: &RunReport, effects: [Counter; N]) -> [u64; N] {
    effects.map(|effect| report.counts.get(effect))
}

#[test]
fn a_cluster_grows_shrinks_and_moves_to_other_nodes() {
    let report = run(&[
        FaultKind::Change(Change::AddVoter(3)),
        FaultKind::Change(Change::AddLearner(4)),
        FaultKind::Change(Change::Remove(0)),
        FaultKind::Change(Change::To { voters: 0b11_1000, learners: 0b00_0001 }),
    ]);
    let ended = counts(
        &report,
        [
            "membership changes begun",
            counts::MEMBERSHIP_CHANGES,
            "membership changes cut off by a new leader",
        ],
    );
    assert_eq!(ended, [4, 4, 0], "{report}");
}

#[test]
fn a_node_without_its_disk_is_replaced_by_itself() {
    let report = run(&[FaultKind::Wipe(Target::Nodes(0b010)), FaultKind::Wipe(Target::Leader)]);
    let [wiped, done] = counts(&report, ["disks wiped", counts::MEMBERSHIP_CHANGES]);
    assert_eq!((wiped, done), (2, 2), "{report}");
}

#[test]
fn a_removed_leader_hands_over() {
    let report = run(&[FaultKind::Change(Change::RemoveLeader), FaultKind::Change(Change::RemoveLeader)]);
    let [done, handed] =
        counts(&report, [counts::MEMBERSHIP_CHANGES, "leaders elected at the wish of their predecessor"]);
    assert_eq!((done, handed), (2, 2), "{report}");
}

#[test]
fn a_leader_hands_over_when_it_is_asked_to() {
    let report = run(&[FaultKind::Transfer(None), FaultKind::Transfer(None)]);
    // Once more at the end of the run, when nothing can go wrong any more.
    let effects = [
        counts::TRANSFERS_REQUESTED,
        "leaders elected at the wish of their predecessor",
        "leaders of the healed core that handed over to the wanted successor",
    ];
    assert_eq!(counts(&report, effects), [2, 3, 1], "{report}");
}

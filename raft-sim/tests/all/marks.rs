//! A mark shows none in runs without its ingredient, in which its situation can't occur, and others there are hit: a
//! mark that is hit anyway counts something else than its name says.

use raft_sim::choices::Choices;
use raft_sim::run::{RunOptions, run_seed};
use raft_sim::schedule::FaultKind;
use raft_sim::swarm::{self, CrashSetup, NetworkSetup, Setup};
use raft_sim_world::marks::{Ingredient, MARKS, Marks};

use crate::length::short_or_full;

const SEEDS: usize = 12;
/// Enough for elections, faults and compaction, at a fraction of a run.
const EVENTS: u64 = 6_000;

/// The marks of each seed that has the ingredient, which `without` takes out; with it or not.
fn marks(without: &dyn Fn(&mut Setup), keeps: bool) -> impl Iterator<Item = Marks> {
    (0..).filter_map(move |seed| {
        let setup = Setup { events: EVENTS, ..swarm::draw(seed, &mut Choices::seeded(seed)) };
        let mut changed = setup.clone();
        without(&mut changed);
        if changed == setup {
            return None;
        }
        let setup = Some(if keeps { setup } else { changed });
        let report = run_seed(seed, &RunOptions { setup, ..RunOptions::default() });
        assert_eq!(report.failure_line(), None);
        Some(report.marks)
    })
}

/// Takes the operator out, and the nodes that only an operator adds.
fn keep_members(setup: &mut Setup) {
    setup.spares = 0;
    setup.clock_ppm.truncate(setup.voters.into());
    setup.faults.retain(|fault| !fault.what.is_operation());
    (setup.loses_leader, setup.loses_quorum) = (false, false);
}

/// Without the ingredient its marks are at none, and with it some are not; of the other marks some are hit either way.
fn assert_needed(ingredient: Ingredient, without: &dyn Fn(&mut Setup)) {
    let of = |marks: &Marks, wanted: bool| -> Vec<(&str, u64)> {
        let chosen = MARKS.iter().filter(|(_, needs, _)| (*needs == ingredient) == wanted);
        chosen.map(|(mark, _, name)| (*name, marks.hits(*mark))).filter(|(_, hits)| *hits > 0).collect()
    };
    let mut all = Marks::default();
    marks(without, false).take(short_or_full(3, SEEDS)).for_each(|marks| all.add(&marks));
    assert_eq!(of(&all, true), [], "hit without {ingredient:?}");
    assert!(!of(&all, false).is_empty(), "nothing at all is hit without {ingredient:?}");
    // The short form ends at the first seed that hits one.
    let hits = marks(without, true).take(4 * SEEDS).filter(|marks| !of(marks, true).is_empty());
    assert!(hits.take(short_or_full(1, 2)).count() > 0, "none is hit with {ingredient:?} either");
}

#[test]
fn long_marks_of_snapshots_need_snapshots() {
    assert_needed(Ingredient::Snapshots, &|setup| {
        setup.settings.snapshot_after_bytes = u64::MAX;
        setup.settings.snapshot_after_terms = u64::MAX;
        // A downgrade takes snapshots to remove the entries of the higher feature level.
        let takes_one = |what: &FaultKind| {
            matches!(
                what,
                FaultKind::Snapshot(_)
                    | FaultKind::Overtake
                    | FaultKind::StateDamage(_)
                    | FaultKind::Downgrade
            )
        };
        setup.faults.retain(|fault| !takes_one(&fault.what));
    });
}

#[test]
fn long_marks_of_rot_need_rot() {
    assert_needed(Ingredient::Rot, &|setup| {
        let rots = |what: &FaultKind| {
            matches!(
                what,
                FaultKind::Rot(..)
                    | FaultKind::RotUnnoticed(..)
                    | FaultKind::Forgotten
                    | FaultKind::SetBack(_)
            )
        };
        // The snapshot of a node that has stopped with a wrong state counts as damaged.
        setup.faults.retain(|fault| !rots(&fault.what) && !matches!(fault.what, FaultKind::Diverge(..)));
    });
}

/// Faults after which a process ends.
fn restarts(what: &FaultKind) -> bool {
    matches!(
        what,
        FaultKind::Kill(_)
            | FaultKind::PowerLoss(_)
            | FaultKind::KillThenPowerLoss(_)
            | FaultKind::ClusterPowerLoss
            | FaultKind::SyncError(_)
            | FaultKind::WriteError(_)
            | FaultKind::DiskFull(_)
            | FaultKind::ReadErrors(..)
            | FaultKind::Rot(..)
            | FaultKind::Forgotten
            | FaultKind::SetBack(_)
            | FaultKind::RotUnnoticed(..)
            | FaultKind::Wipe(_)
            | FaultKind::StateDamage(_)
            | FaultKind::Retire(_)
            | FaultKind::CutOffChange(_)
            | FaultKind::Upgrade
            | FaultKind::Downgrade
            | FaultKind::LeaderGone
            | FaultKind::Diverge(..)
            // The disk of who is overtaken may be full.
            | FaultKind::Overtake
    )
}

#[test]
fn long_marks_of_crashes_need_crashes() {
    assert_needed(Ingredient::Crashes, &|setup| {
        // Where members change, a leader may be restarted at the healing: see `late_news.rs`.
        keep_members(setup);
        (setup.crash, setup.leftovers) = (CrashSetup::default(), false);
        setup.faults.retain(|fault| !restarts(&fault.what));
    });
}

/// Messages of a link arrive in order, each once, and none is lost: neither on the way nor with a process.
#[test]
fn long_marks_of_the_network_need_a_bad_network() {
    assert_needed(Ingredient::Network, &|setup| {
        // At the end, a quorum is healed and the others are cut off, perhaps with the leader. Of two nodes, both are healed.
        keep_members(setup);
        setup.voters = 2;
        setup.clock_ppm.resize(2, 0);
        setup.crash = CrashSetup::default();
        (setup.outage, setup.laggard, setup.leftovers, setup.bad_link) = (0, false, false, false);
        // Leaders are lost at the end of such runs.
        setup.settings.quiescence = false;
        // A leader that gives way leaves the slower followers behind, and its successor finds the gap.
        setup.priorities.clear();
        setup.network = NetworkSetup { latency: setup.network.latency, asymmetry: 1, ..Default::default() };
        setup.faults.retain(|fault| matches!(fault.what, FaultKind::Snapshot(_)));
    });
}

#[test]
fn long_marks_of_peers_need_peers() {
    assert_needed(Ingredient::Peers, &|setup| {
        keep_members(setup);
        setup.voters = 1;
        setup.clock_ppm.truncate(1);
        setup.faults.retain(|fault| matches!(fault.what, FaultKind::Snapshot(_)));
    });
}

#[test]
fn long_marks_of_changes_need_an_operator() {
    assert_needed(Ingredient::Changes, &keep_members);
}

#[test]
fn long_marks_of_priorities_need_priorities() {
    assert_needed(Ingredient::Priorities, &|setup| setup.priorities.clear());
}

#[test]
fn long_marks_of_set_backs_need_set_backs() {
    assert_needed(Ingredient::SetBacks, &|setup| {
        setup.faults.retain(|fault| !matches!(fault.what, FaultKind::SetBack(_)));
    });
}

#[test]
fn long_marks_of_versions_need_an_earlier_version() {
    assert_needed(Ingredient::Versions, &|setup| {
        setup.old_version = false;
        setup.faults.retain(|fault| !matches!(fault.what, FaultKind::Upgrade | FaultKind::Downgrade));
    });
}

#[test]
fn long_marks_of_leases_need_leases() {
    assert_needed(Ingredient::Leases, &|setup| setup.settings.lease_drift_ppm = None);
}

#[test]
fn long_marks_of_a_sole_voter_need_one() {
    assert_needed(Ingredient::Alone, &|setup| {
        keep_members(setup);
        if setup.voters == 1 {
            setup.voters = 3;
            setup.clock_ppm.resize(3, 0);
        }
    });
}

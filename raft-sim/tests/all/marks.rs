//! A mark counts a situation that needs some ingredient, such as snapshots or crashes. A mark that is hit in a run without that
//! ingredient counts something other than its name says.

use raft_sim::choices::Choices;
use raft_sim::counts::{self, Counts};
use raft_sim::run::{RunOptions, run_seed};
use raft_sim::schedule::FaultKind;
use raft_sim::swarm::{self, CrashSetup, NetworkSetup, Setup};

use crate::length::short_or_full;

const SEEDS: usize = 12;
/// Enough for elections, faults and compaction, at a fraction of a run.
const EVENTS: u64 = 6_000;

// The marks by their ingredient.
const OF_PEERS: &[&str] = &[
    "an append replaced a conflicting tail",
    "an append replaced a tail of more than one term",
    "an append came whose entries were all there",
    "an append of an old term came",
    "a rejection let a leader skip a whole term",
    "a leader's commit index was beyond what it had confirmed here",
    "a follower knew that an entry is committed before its disk had it",
    "an entry of an earlier term was committed by one of this term",
    "a leader stepped down for a higher term",
    "a leader that heard no quorum stepped down",
    "a candidate followed another of its term",
    "a pre-candidate went back to the leader of its term",
    "an election ended without a leader",
    "a vote was refused to a log that is behind",
    "a vote was refused to a longer log of an older term",
    "a vote was refused because it was given to another",
    "a vote was refused because a leader was heard lately",
    "a vote was given again to the same candidate",
    "a granted vote came after the election",
    "a leader was elected with entries that it did not know to be committed",
    "a leader was elected while another of an older term still led",
    "a term grew by more than one at once",
    "a follower's read came before the leader had committed in its term",
    "a read was asked of a leader when a newer one had committed",
];
const OF_NETWORK: &[&str] = &["a rejection named a gap, not a conflict", "the same granted vote came twice"];
const OF_ALONE: &[&str] = &["a leader was elected by its own disk, whose vote came last"];
const OF_CRASHES: &[&str] =
    &["a leader heard a follower's new boot", "an answer to a question of an earlier boot came"];
const OF_SNAPSHOTS: &[&str] = &[
    "a snapshot was installed over a tail that was not committed",
    "a snapshot was installed under a tail that reaches beyond it",
    "a snapshot was installed on an empty log",
    "a snapshot was installed over an older one",
    "a piece came of a snapshot whose entries were all there",
    "a piece of a snapshot came before its predecessor",
    "a piece of a snapshot came twice",
    "a follower asked for the beginning of a snapshot again",
    "an append was matched at the entry right before the log",
];
const OF_ROT: &[&str] = &[
    "a vote was asked of a node that abstains",
    "a node that abstains learned what it must reach",
    "a snapshot came in while a node abstained",
];
const OF_CHANGES: &[&str] = &[
    "a snapshot was installed while the members changed",
    "a change of the members ended while a member abstained",
    "a leader crashed while it changed the members",
    "a leader was elected under a joint configuration",
    "a leader was elected that its own configuration does not let vote",
    "a removed leader handed over",
    "a leader was asked to hand over while it changed the members",
    "a disk was wiped while the members changed",
    "a joint configuration was removed from a log",
    "a server that campaigned was told that it is no member",
    "a leader went on after a transfer that led to no other leader",
    "the members changed while a log had a configuration that was removed later",
    "a leader handed over while a snapshot came in",
    "a leader handed over while a node abstained",
    "a leader handed over while a wiped disk was replaced",
    "a leader handed over while a log had a configuration that was removed later",
    "a snapshot came in while a wiped disk was replaced",
    "a snapshot came in while a log had a configuration that was removed later",
    "a node abstained while a wiped disk was replaced",
    "a node abstained while a log had a configuration that was removed later",
    "a wiped disk was replaced while a log had a configuration that was removed later",
    "a command came too late for its session while the members changed",
];
const OF_PRIORITIES: &[&str] = &["a leader gave way to a voter with a higher priority"];
const OF_SET_BACKS: &[&str] = &[
    "the members changed while a node ran on an old copy of its disk",
    "a leader handed over while a node ran on an old copy of its disk",
    "a snapshot came in while a node ran on an old copy of its disk",
    "a wiped disk was replaced while a node ran on an old copy of its disk",
    "a node ran on an old copy of its disk among nodes of two versions",
];
const OF_VERSIONS: &[&str] = &[
    "the members changed among nodes of two versions",
    "a leader handed over among nodes of two versions",
    "a snapshot came in among nodes of two versions",
    "a node abstained among nodes of two versions",
    "a wiped disk was replaced among nodes of two versions",
    "a log had a configuration that was removed later, among nodes of two versions",
    "a new feature level was removed from a log",
];
const OF_LEASES: &[&str] = &[
    "a leader answered under its lease while it changed the members",
    "a leader answered under its lease after it was asked to hand over",
    "a leader answered under its lease while a snapshot came in somewhere",
    "a leader answered under its lease while a node abstained",
    "a leader answered under its lease while a wiped disk was replaced",
    "a leader answered under its lease among nodes of two versions",
];

/// Whether the simulator has a counter with this name. A test that expects zero would pass with any other name.
pub(crate) fn is_counter(name: &str) -> bool {
    measured_counters().any(|own| own == name)
}

pub(crate) fn measured_counters() -> impl Iterator<Item = &'static str> {
    include_str!("../../cli/src/shares.txt").lines().filter_map(|line| Some(line.split_once(' ')?.1))
}

/// The counts of each seed that has the ingredient, which `without` takes out; with it or not.
fn marks(without: &dyn Fn(&mut Setup), keeps: bool) -> impl Iterator<Item = Counts> {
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
        Some(report.counts)
    })
}

/// Takes the operator out, and the nodes that only an operator adds.
fn keep_members(setup: &mut Setup) {
    setup.spares = 0;
    setup.clock_ppm.truncate(setup.voters.into());
    setup.faults.retain(|fault| !fault.what.is_operation());
    (setup.loses_leader, setup.loses_quorum) = (false, false);
}

/// No run without the ingredient hits one of its marks, and some run with it does.
fn assert_needed(names: &[&'static str], without: &dyn Fn(&mut Setup)) {
    assert_eq!(names.iter().find(|name| !is_counter(name)), None);
    let hit = |counts: &Counts| names.iter().copied().filter(|name| counts.get(name) > 0).collect::<Vec<_>>();
    let mut all = Counts::default();
    marks(without, false).take(short_or_full(3, SEEDS)).for_each(|counts| all.add_all(&counts));
    assert_eq!(hit(&all), [""; 0], "hit without their ingredient");
    assert!(all.get(counts::ELECTIONS) > 0, "nothing happens without the ingredient");
    // The short form ends at the first seed that hits one.
    let hits = marks(without, true).take(4 * SEEDS).filter(|counts| !hit(counts).is_empty());
    assert!(hits.take(short_or_full(1, 2)).count() > 0, "none is hit with the ingredient either");
}

#[test]
fn long_marks_of_snapshots_need_snapshots() {
    assert_needed(OF_SNAPSHOTS, &|setup| {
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
    assert_needed(OF_ROT, &|setup| {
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
    assert_needed(OF_CRASHES, &|setup| {
        // Where members change, a leader may be restarted at the healing: see `late_news.rs`.
        keep_members(setup);
        (setup.crash, setup.leftovers) = (CrashSetup::default(), false);
        setup.faults.retain(|fault| !restarts(&fault.what));
    });
}

/// Messages of a link arrive in order, each once, and none is lost: neither on the way nor with a process.
#[test]
fn long_marks_of_the_network_need_a_bad_network() {
    assert_needed(OF_NETWORK, &|setup| {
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
    assert_needed(OF_PEERS, &|setup| {
        keep_members(setup);
        setup.voters = 1;
        setup.clock_ppm.truncate(1);
        setup.faults.retain(|fault| matches!(fault.what, FaultKind::Snapshot(_)));
    });
}

#[test]
fn long_marks_of_changes_need_an_operator() {
    assert_needed(OF_CHANGES, &keep_members);
}

#[test]
fn long_marks_of_priorities_need_priorities() {
    assert_needed(OF_PRIORITIES, &|setup| setup.priorities.clear());
}

#[test]
fn long_marks_of_set_backs_need_set_backs() {
    assert_needed(OF_SET_BACKS, &|setup| {
        setup.faults.retain(|fault| !matches!(fault.what, FaultKind::SetBack(_)));
    });
}

#[test]
fn long_marks_of_versions_need_an_earlier_version() {
    assert_needed(OF_VERSIONS, &|setup| {
        setup.old_version = false;
        setup.faults.retain(|fault| !matches!(fault.what, FaultKind::Upgrade | FaultKind::Downgrade));
    });
}

#[test]
fn long_marks_of_leases_need_leases() {
    assert_needed(OF_LEASES, &|setup| setup.settings.lease_drift_ppm = None);
}

#[test]
fn long_marks_of_a_sole_voter_need_one() {
    assert_needed(OF_ALONE, &|setup| {
        keep_members(setup);
        if setup.voters == 1 {
            setup.voters = 3;
            setup.clock_ppm.resize(3, 0);
        }
    });
}

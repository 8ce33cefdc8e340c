//! Each fault alone has its effect, and is counted as what it is: a world with one kind of fault counts that kind, and
//! none of the others. A fault that quietly does nothing would make every run pass.

use raft_sim::choices::Choices;
use raft_sim::counts::Tally;
use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::schedule::{Deception, Fault, FaultKind, MESSAGE_KINDS, Shape, Target};
use raft_sim::swarm::{self, Mode, Setup};
use raft_sim_world::marks::Mark;

/// Faults that are injected, by what they count as.
const INJECTED: [Tally; 59] = [
    Tally::DuplicateDelivered,
    Tally::CorruptRefused,
    Tally::MisaddressedRefused,
    Tally::BurstAfterClog,
    Tally::BurstAfterHold,
    Tally::DroppedLoss,
    Tally::DroppedNoise,
    Tally::DroppedIsolate,
    Tally::DroppedHalves,
    Tally::DroppedOneWay,
    Tally::DroppedBridge,
    Tally::DroppedRing,
    Tally::DroppedLeader,
    Tally::DroppedKind,
    Tally::DroppedOvertake,
    Tally::DroppedUnheard,
    Tally::LateToLeader,
    Tally::AnsweredAgain,
    Tally::SnapshotAgain,
    Tally::OtherClusters,
    Tally::Kill,
    Tally::KillInWrite,
    Tally::PowerLoss,
    Tally::PowerLossAfterKill,
    Tally::ClusterPowerLoss,
    Tally::CrashAtAction,
    Tally::CrashAtDiskOp,
    Tally::CrashHot,
    Tally::CrashInTransfer,
    Tally::CrashInRecovery,
    Tally::SectorsLost,
    Tally::NamesLost,
    Tally::Pauses,
    Tally::SlowNodes,
    Tally::ClockJumps,
    Tally::SlowClocks,
    Tally::ClocksSetBack,
    Tally::ClocksSetBackFar,
    Tally::SyncErrors,
    Tally::WriteErrors,
    Tally::DiskFull,
    Tally::RoomAgain,
    Tally::ReadErrors,
    Tally::ReadErrorsAtStart,
    Tally::Stalls,
    Tally::SlowSyncs,
    Tally::DiskTimeByBytes,
    Tally::BytesQueued,
    Tally::DroppedQueue,
    Tally::Rot,
    Tally::RotZeros,
    Tally::FilesGone,
    Tally::RotUnnoticed,
    Tally::RotNoticed,
    Tally::SnapshotsAsked,
    Tally::BelowReserve,
    Tally::StatesDamaged,
    Tally::StatesReplaced,
    Tally::StatesRebuilt,
];

/// What may come with any crash.
const OF_CRASHES: [Tally; 7] = [
    Tally::Kill,
    Tally::KillInWrite,
    Tally::PowerLoss,
    Tally::CrashHot,
    Tally::CrashInRecovery,
    Tally::SectorsLost,
    Tally::NamesLost,
];

/// All five nodes, a little latency, clients; no fault.
fn calm() -> Setup {
    let drawn = |seed| swarm::draw(seed, &mut Choices::seeded(seed));
    let calm = (0..).map(drawn).find(|setup| setup.mode == Mode::Control && setup.voters == 5);
    let mut setup = calm.expect("some control has five nodes");
    setup.events = 6_000;
    setup.settings.datagram_bytes_max = 1_400;
    setup
}

/// The same with a fault that strikes again and again.
fn with_fault(what: &FaultKind) -> Setup {
    let mut setup = calm();
    let timeout = setup.settings.election_timeout;
    let strike = |number| Fault { at: timeout * 4 * number, duration: timeout * 2, what: what.clone() };
    setup.faults = (1..setup.horizon / (timeout * 4)).map(strike).collect();
    setup
}

fn run(setup: Setup) -> RunReport {
    let report = run_seed(0, &RunOptions { setup: Some(setup), ..RunOptions::default() });
    assert_eq!(report.failure_line(), None);
    report
}

/// Runs the setup: the effect happened, and of what is injected nothing else but what may come with it.
fn assert_counts(name: &str, setup: Setup, effect: Tally, with: &[Tally]) {
    let report = run(setup);
    assert!(report.counts.tallied(effect) > 0, "{name} has no effect:\n{report}");
    for other in INJECTED {
        let count = report.counts.tallied(other);
        let allowed = other == effect || with.contains(&other);
        assert!(allowed || count == 0, "{name} counts {count} as {other:?}:\n{report}");
    }
}

#[test]
fn a_calm_world_counts_no_fault() {
    let report = run(calm());
    for effect in INJECTED {
        assert_eq!(report.counts.tallied(effect), 0, "{effect:?}:\n{report}");
    }
    assert!(
        report.counts.tallied(Tally::Delivered) > 1_000 && report.counts.tallied(Tally::OpsOk) > 50,
        "{report}"
    );
}

#[test]
fn each_partition_drops_datagrams_and_is_counted_by_its_shape() {
    let all = 0b1_1111u16;
    let split =
        |side: u16| (0..5).map(|node| if side >> node & 1 == 1 { all & !side } else { side }).collect();
    let every = u32::MAX;
    let appends = 1 << 4;
    const { assert!(MESSAGE_KINDS > 4) };
    // Nodes 0 and 1 against 3 and 4; node 2 sees both.
    let bridge = vec![0b1_1000, 0b1_1000, 0, 0b0_0011, 0b0_0011];
    let ring =
        (0..5).map(|node| all & !(1 << node | 1 << ((node + 1) % 5) | 1 << ((node + 4) % 5))).collect();
    for (shape, cut, messages, effect) in [
        (Shape::Isolate, split(0b0_0100), every, Tally::DroppedIsolate),
        (Shape::Halves, split(0b0_0011), every, Tally::DroppedHalves),
        (Shape::OneWay, vec![0b1_1110, 0, 0, 0, 0], every, Tally::DroppedOneWay),
        (Shape::Bridge, bridge, every, Tally::DroppedBridge),
        (Shape::Ring, ring, every, Tally::DroppedRing),
        (Shape::Leader, Vec::new(), every, Tally::DroppedLeader),
        (Shape::Kinds, split(0b0_0110), appends, Tally::DroppedKind),
    ] {
        let setup = with_fault(&FaultKind::Partition { shape, cut, messages });
        assert_counts(&format!("{shape:?}"), setup, effect, &[]);
    }
}

#[test]
fn what_holds_datagrams_back_delivers_them_late() {
    let clog = with_fault(&FaultKind::Clog { from: 0, to: 1 });
    assert_counts("clog", clog, Tally::BurstAfterClog, &[]);
    let hold = with_fault(&FaultKind::Hold { from: 0b1_1111, messages: 1 << 7 });
    assert_counts("hold", hold, Tally::BurstAfterHold, &[]);
}

#[test]
fn each_crash_is_counted() {
    let one = Target::Nodes(0b0_0010);
    for (what, effect, with) in [
        (FaultKind::Kill(one), Tally::Kill, &[][..]),
        (FaultKind::Kill(Target::Leader), Tally::Kill, &[]),
        (FaultKind::PowerLoss(one), Tally::PowerLoss, &[]),
        (FaultKind::KillThenPowerLoss(one), Tally::PowerLossAfterKill, &[]),
        (FaultKind::ClusterPowerLoss, Tally::ClusterPowerLoss, &[]),
        (FaultKind::SyncError(one), Tally::SyncErrors, &[]),
        (FaultKind::WriteError(one), Tally::WriteErrors, &[]),
        (FaultKind::DiskFull(Target::Nodes(0b1_1111)), Tally::DiskFull, &[Tally::RoomAgain]),
        (FaultKind::DiskFull(Target::Nodes(0b1_1111)), Tally::RoomAgain, &[Tally::DiskFull]),
        (FaultKind::Rot(one, 1), Tally::Rot, &[Tally::RotNoticed, Tally::RotZeros]),
        (FaultKind::Rot(one, 4), Tally::RotZeros, &[Tally::RotNoticed, Tally::Rot]),
    ] {
        let name = format!("{what:?}");
        assert_counts(&name, with_fault(&what), effect, &[&OF_CRASHES, with].concat());
    }
}

#[test]
fn damaged_states_and_the_reserve_of_a_disk_are_counted() {
    let low = with_fault(&FaultKind::DiskLow(Target::Nodes(0b1_1111)));
    assert_counts("the reserve", low, Tally::BelowReserve, &[]);
    // The leader is among the nodes, and restarts.
    let damage = with_fault(&FaultKind::StateDamage(Target::Nodes(0b1_1111)));
    let with = [&OF_CRASHES[..], &[Tally::StatesDamaged, Tally::StatesRebuilt]].concat();
    assert_counts("damaged states", damage, Tally::StatesReplaced, &with);
}

#[test]
fn a_crash_of_the_wrong_kind_is_not_counted() {
    let killed = run(with_fault(&FaultKind::Kill(Target::Nodes(1))));
    assert_eq!(
        killed.counts.tallied(Tally::SectorsLost),
        0,
        "what was written survives the process:\n{killed}"
    );
    assert_eq!(killed.counts.tallied(Tally::PowerLoss), 0, "{killed}");
}

#[test]
fn crashes_that_are_drawn_as_the_run_goes_are_counted_where_they_strike() {
    let mut setup = calm();
    (setup.crash.action_ppm, setup.crash.power_ppm) = (2_000, 0);
    assert_counts("before an action", setup, Tally::CrashAtAction, &OF_CRASHES);
    let mut setup = calm();
    (setup.crash.disk_ppm, setup.crash.power_ppm) = (10_000, 500_000);
    assert_counts("at a disk operation", setup, Tally::CrashAtDiskOp, &OF_CRASHES);
    let mut setup = with_fault(&FaultKind::Kill(Target::Nodes(0b0_0010)));
    setup.crash.recovery_ppm = 20_000;
    let with = [&OF_CRASHES[..], &[Tally::CrashAtDiskOp]].concat();
    assert_counts("in recovery", setup, Tally::CrashInRecovery, &with);
}

#[test]
fn each_delay_is_counted() {
    let one = Target::Nodes(0b0_0010);
    for (what, effect) in [
        (FaultKind::Pause(one), Tally::Pauses),
        (FaultKind::Slow(one, 10), Tally::SlowNodes),
        (FaultKind::ClockJump(one, 1_000), Tally::ClockJumps),
        (FaultKind::ClockBack(one, 1_000), Tally::ClocksSetBack),
        (FaultKind::DiskStall(one), Tally::Stalls),
    ] {
        assert_counts(&format!("{what:?}"), with_fault(&what), effect, &[]);
    }
    let hour = with_fault(&FaultKind::ClockBack(one, 3_600_000_000));
    assert_counts("an hour back", hour, Tally::ClocksSetBackFar, &[Tally::ClocksSetBack]);
}

#[test]
fn each_aim_at_the_leader_is_counted() {
    let stale = FaultKind::StaleLeader;
    let cut = [Tally::DroppedLeader];
    let again = [Tally::DroppedLeader, Tally::DroppedKind, Tally::DuplicateDelivered];
    for (what, effect, with) in [
        (stale(Deception::LateAnswers), Tally::LateToLeader, &[Tally::DroppedUnheard][..]),
        (stale(Deception::LateAnswers), Tally::DroppedUnheard, &[Tally::LateToLeader]),
        (stale(Deception::Pause), Tally::Pauses, &[]),
        (stale(Deception::SlowClock(4)), Tally::SlowClocks, &cut),
        (FaultKind::OldAnswers, Tally::AnsweredAgain, &again),
        (FaultKind::Tails, Tally::DroppedUnheard, &[Tally::DroppedKind]),
    ] {
        let mut setup = with_fault(&what);
        // The steps of one last longer than the gap to the next.
        setup.faults = setup.faults.into_iter().step_by(3).collect();
        assert_counts(&format!("{what:?}"), setup, effect, with);
    }
}

/// Raft figure 7: in which terms which logs ended is not what the next leader has.
#[test]
fn leaders_that_are_not_heard_leave_tails_of_several_terms() {
    let mut setup = with_fault(&FaultKind::Tails);
    (setup.events, setup.settings.proposals_max) = (20_000, 1_000);
    setup.faults = setup.faults.into_iter().step_by(5).collect();
    for fault in &mut setup.faults {
        fault.duration *= 6;
    }
    let reports = [0, 1, 2, 3].map(|seed| run(Setup { seed, ..setup.clone() }));
    for mark in [Mark::ConflictTruncatedTerms, Mark::RejectionSkipsTerm, Mark::VoteRefusedOlderTerm] {
        assert!(reports.iter().any(|report| report.marks.hits(mark) > 0), "{mark:?}:\n{}", reports[0]);
    }
}

#[test]
fn a_laggard_reaches_nobody_until_it_is_healed() {
    let setup = Setup { laggard: true, ..calm() };
    assert_counts("a laggard", setup, Tally::DroppedIsolate, &[]);
}

#[test]
fn each_fault_of_the_links_is_counted() {
    let on = 100_000;
    let with = |change: &dyn Fn(&mut Setup)| {
        let mut setup = calm();
        change(&mut setup);
        setup
    };
    let doubled = Tally::DuplicateDelivered;
    for (name, setup, effect) in [
        ("loss", with(&|setup| setup.network.loss_ppm = on), Tally::DroppedLoss),
        ("loss at the end", with(&|setup| setup.network.noise.loss_ppm = on), Tally::DroppedNoise),
        ("duplicates", with(&|setup| setup.network.duplicate_ppm = on), doubled),
        ("reordering", with(&|setup| setup.network.reorder_ppm = on), Tally::Reordered),
        ("spikes", with(&|setup| setup.network.spike_ppm = on), Tally::Reordered),
        ("old packets", with(&|setup| setup.network.old_ppm = on), doubled),
        ("corruption", with(&|setup| setup.network.corrupt_ppm = on), Tally::CorruptRefused),
        ("another cluster", with(&|setup| setup.network.foreign_ppm = on), Tally::OtherClusters),
        ("misdirection", with(&|setup| setup.network.misdirect_ppm = on), Tally::MisaddressedRefused),
    ] {
        let with = match name {
            "another cluster" => &[Tally::MisaddressedRefused][..],
            "old packets" => &[Tally::SnapshotAgain],
            _ => &[],
        };
        assert_counts(name, setup, effect, with);
    }
}

#[test]
fn steady_slowness_is_counted_and_takes_time() {
    let calm_time = run(calm()).virtual_time;
    let mut setup = calm();
    setup.disk.sync_steady = setup.settings.election_timeout / 8;
    assert!(run(setup.clone()).virtual_time > calm_time, "6,000 events take no longer");
    assert_counts("slow syncs", setup, Tally::SlowSyncs, &[]);
    let mut setup = calm();
    setup.disk.bytes_per_second =
        20 * (setup.settings.segment_bytes * 1_000_000 / setup.settings.election_timeout);
    assert_counts("bytes on the disk", setup, Tally::DiskTimeByBytes, &[]);
    let mut setup = calm();
    (setup.network.bytes_per_second, setup.network.queue_bytes) = (50_000, 1 << 30);
    assert_counts("bytes on links", setup.clone(), Tally::BytesQueued, &[]);
    setup.network.queue_bytes = 400;
    assert_counts("full queues", setup, Tally::DroppedQueue, &[Tally::BytesQueued]);
}

/// A vote takes two syncs here, and an election the votes of two disks.
#[test]
fn a_cluster_whose_syncs_take_an_election_timeout_elects_a_leader_and_answers() {
    let mut setup = calm();
    setup.disk.sync_steady = setup.settings.election_timeout;
    let report = run(setup);
    assert!(report.counts.tallied(Tally::OpsOk) > 0, "{report}");
}

#[test]
fn a_host_may_ask_for_snapshots_and_overtake_a_leader_with_them() {
    let mut setup = with_fault(&FaultKind::Snapshot(Target::Nodes(0b1_1111)));
    // The policy asks for none.
    (setup.settings.snapshot_after_bytes, setup.settings.snapshot_after_terms) = (u64::MAX, u64::MAX);
    let report = run(setup.clone());
    let (asked, frozen) =
        (report.counts.tallied(Tally::SnapshotsAsked), report.counts.tallied(Tally::SnapshotsFrozen));
    assert!(asked > 0 && frozen > 0, "nobody took a snapshot:\n{report}");
    setup.faults.clear();
    assert_eq!(
        run(setup).counts.tallied(Tally::SnapshotsFrozen),
        0,
        "nobody asked, and the policy wants none"
    );
    // There may be no room for the snapshot, nor for anything else.
    let of_disks = [Tally::Stalls, Tally::DiskFull, Tally::RoomAgain];
    let with = [&OF_CRASHES[..], &of_disks, &[Tally::SnapshotsAsked]].concat();
    assert_counts("overtake", with_fault(&FaultKind::Overtake), Tally::DroppedOvertake, &with);
}

#[test]
fn reads_that_fail_stop_a_node_and_end_its_starts() {
    let mut setup = with_fault(&FaultKind::ReadErrors(Target::Nodes(0b1_1111), 1_000_000));
    // Followers are sent what was read back.
    (setup.settings.cache_bytes_max, setup.settings.snapshot_after_bytes) = (0, 500);
    setup.events = 30_000;
    for (effect, other) in
        [(Tally::ReadErrors, Tally::ReadErrorsAtStart), (Tally::ReadErrorsAtStart, Tally::ReadErrors)]
    {
        assert_counts("failed reads", setup.clone(), effect, &[&OF_CRASHES[..], &[other]].concat());
    }
}

#[test]
fn rot_under_a_running_node_is_counted_and_stays_until_it_is_read() {
    let mut setup = with_fault(&FaultKind::RotUnnoticed(Target::Nodes(0b0_0010), 4));
    setup.events = 30_000;
    setup.settings.snapshot_after_bytes = 500;
    assert_counts(
        "rot under a running node",
        setup.clone(),
        Tally::RotUnnoticed,
        &[&OF_CRASHES[..], &[Tally::RotNoticed, Tally::RotZeros]].concat(),
    );
    // Nothing restarts a node, so that damage is met by reading back or never; it strikes once.
    let report = run(setup);
    let reads = report.counts.tallied(Tally::RotRead);
    assert!(report.counts.tallied(Tally::RotUnnoticed) <= 1 + reads, "{report}");
}

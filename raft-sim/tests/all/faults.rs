//! Each fault alone has its effect, and is counted as what it is: a world with one kind of fault counts that kind, and
//! none of the others. A fault that quietly does nothing would make every run pass.

use raft_sim::choices::Choices;
use raft_sim::counts::{self, Counter};
use raft_sim::run::{RunOptions, RunReport, run_seed};
use raft_sim::schedule::{Deception, Fault, FaultKind, MESSAGE_KINDS, Shape, Target};
use raft_sim::swarm::{self, Mode, Setup};

use crate::marks::is_counter;

/// Faults that are injected, by what they count as.
const INJECTED: [Counter; 59] = [
    counts::DUPLICATES_DELIVERED,
    counts::CORRUPT_DATAGRAMS,
    "misaddressed messages refused",
    "datagrams delivered late by a clog",
    "datagrams delivered late with their kind",
    counts::LOST_AT_RANDOM,
    counts::LOST_AFTER_HEALING,
    "datagrams dropped: isolate one",
    "datagrams dropped: halves",
    "datagrams dropped: one way",
    "datagrams dropped: bridge",
    "datagrams dropped: ring",
    "datagrams dropped: leader cut off",
    "datagrams dropped: by message kind",
    "datagrams dropped: leader overtaken",
    "datagrams dropped: leader not heard",
    "datagrams delivered ever later to a leader",
    counts::STALE_RESPONSES,
    "pieces of a snapshot delivered to a node with a newer one",
    "messages of another cluster or epoch refused",
    counts::KILLS,
    "processes killed inside a write",
    counts::POWER_LOSSES,
    "power losses while the process was down",
    "power losses of the whole cluster",
    counts::CRASHES_AT_ACTION,
    counts::CRASHES_AT_DISK_OPERATION,
    "crashes in a hot window",
    "crashes at a piece of a long transfer",
    "crashes during recovery",
    "unsynced sectors lost",
    "unsynced creations and removals lost",
    "pauses during which something arrived",
    "slow nodes",
    "clock jumps",
    "clocks that went slow under a leader",
    "clocks set back under a running node",
    "clocks set back by a hundred election timeouts and more",
    "failed syncs that stopped a node",
    counts::WRITE_ERRORS,
    counts::FULL_DISKS,
    "nodes that run again on a disk that had been full",
    "failed reads that stopped a node",
    "starts that a failed read ended",
    "disk operations that a stall held up",
    "syncs on disks that are slow all the time",
    "microseconds that disk operations took for their bytes",
    "bytes that waited in the queue of a link",
    counts::LOST_AT_FULL_QUEUE,
    counts::CORRUPT_SECTORS,
    "sectors rotted to zeros",
    counts::LOST_FILES,
    "sectors rotted under a running node",
    "rot that recovery noticed",
    counts::SNAPSHOTS_REQUESTED,
    "commands refused because only the reserve of a disk was left",
    "damaged states for which a host asked the leader",
    "damaged states that the leader's replaced",
    "damaged states that a restart rebuilt, because no other node could send one",
];

/// What may come with any crash.
const OF_CRASHES: [Counter; 7] = [
    counts::KILLS,
    "processes killed inside a write",
    counts::POWER_LOSSES,
    "crashes in a hot window",
    "crashes during recovery",
    "unsynced sectors lost",
    "unsynced creations and removals lost",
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
fn assert_counts(name: &str, setup: Setup, effect: Counter, with: &[Counter]) {
    let report = run(setup);
    assert!(report.counts.get(effect) > 0, "{name} has no effect:\n{report}");
    for other in INJECTED {
        let count = report.counts.get(other);
        let allowed = other == effect || with.contains(&other);
        assert!(allowed || count == 0, "{name} counts {count} as {other:?}:\n{report}");
    }
}

#[test]
fn a_calm_world_counts_no_fault() {
    let report = run(calm());
    for effect in INJECTED {
        assert!(is_counter(effect), "{effect}");
        assert_eq!(report.counts.get(effect), 0, "{effect:?}:\n{report}");
    }
    assert!(
        report.counts.get(counts::DATAGRAMS_DELIVERED) > 1_000
            && report.counts.get(counts::OPERATIONS_ANSWERED) > 50,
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
        (Shape::Isolate, split(0b0_0100), every, "datagrams dropped: isolate one"),
        (Shape::Halves, split(0b0_0011), every, "datagrams dropped: halves"),
        (Shape::OneWay, vec![0b1_1110, 0, 0, 0, 0], every, "datagrams dropped: one way"),
        (Shape::Bridge, bridge, every, "datagrams dropped: bridge"),
        (Shape::Ring, ring, every, "datagrams dropped: ring"),
        (Shape::Leader, Vec::new(), every, "datagrams dropped: leader cut off"),
        (Shape::Kinds, split(0b0_0110), appends, "datagrams dropped: by message kind"),
    ] {
        let setup = with_fault(&FaultKind::Partition { shape, cut, messages });
        assert_counts(&format!("{shape:?}"), setup, effect, &[]);
    }
}

#[test]
fn what_holds_datagrams_back_delivers_them_late() {
    let clog = with_fault(&FaultKind::Clog { from: 0, to: 1 });
    assert_counts("clog", clog, "datagrams delivered late by a clog", &[]);
    let hold = with_fault(&FaultKind::Hold { from: 0b1_1111, messages: 1 << 7 });
    assert_counts("hold", hold, "datagrams delivered late with their kind", &[]);
}

#[test]
fn each_crash_is_counted() {
    let one = Target::Nodes(0b0_0010);
    for (what, effect, with) in [
        (FaultKind::Kill(one), counts::KILLS, &[][..]),
        (FaultKind::Kill(Target::Leader), counts::KILLS, &[]),
        (FaultKind::PowerLoss(one), counts::POWER_LOSSES, &[]),
        (FaultKind::KillThenPowerLoss(one), "power losses while the process was down", &[]),
        (FaultKind::ClusterPowerLoss, "power losses of the whole cluster", &[]),
        (FaultKind::SyncError(one), "failed syncs that stopped a node", &[]),
        (FaultKind::WriteError(one), counts::WRITE_ERRORS, &[]),
        (
            FaultKind::DiskFull(Target::Nodes(0b1_1111)),
            counts::FULL_DISKS,
            &["nodes that run again on a disk that had been full"],
        ),
        (
            FaultKind::DiskFull(Target::Nodes(0b1_1111)),
            "nodes that run again on a disk that had been full",
            &[counts::FULL_DISKS],
        ),
        (
            FaultKind::Rot(one, 1),
            counts::CORRUPT_SECTORS,
            &["rot that recovery noticed", "sectors rotted to zeros"],
        ),
        (
            FaultKind::Rot(one, 4),
            "sectors rotted to zeros",
            &["rot that recovery noticed", counts::CORRUPT_SECTORS],
        ),
    ] {
        let name = format!("{what:?}");
        assert_counts(&name, with_fault(&what), effect, &[&OF_CRASHES, with].concat());
    }
}

#[test]
fn damaged_states_and_the_reserve_of_a_disk_are_counted() {
    let low = with_fault(&FaultKind::DiskLow(Target::Nodes(0b1_1111)));
    assert_counts("the reserve", low, "commands refused because only the reserve of a disk was left", &[]);
    // The leader is among the nodes, and restarts.
    let damage = with_fault(&FaultKind::StateDamage(Target::Nodes(0b1_1111)));
    let with = [
        &OF_CRASHES[..],
        &[
            "damaged states for which a host asked the leader",
            "damaged states that a restart rebuilt, because no other node could send one",
        ],
    ]
    .concat();
    assert_counts("damaged states", damage, "damaged states that the leader's replaced", &with);
}

#[test]
fn a_crash_of_the_wrong_kind_is_not_counted() {
    let killed = run(with_fault(&FaultKind::Kill(Target::Nodes(1))));
    assert_eq!(
        killed.counts.get("unsynced sectors lost"),
        0,
        "what was written survives the process:\n{killed}"
    );
    assert_eq!(killed.counts.get(counts::POWER_LOSSES), 0, "{killed}");
}

#[test]
fn crashes_that_are_drawn_as_the_run_goes_are_counted_where_they_strike() {
    let mut setup = calm();
    (setup.crash.action_ppm, setup.crash.power_ppm) = (2_000, 0);
    assert_counts("before an action", setup, counts::CRASHES_AT_ACTION, &OF_CRASHES);
    let mut setup = calm();
    (setup.crash.disk_ppm, setup.crash.power_ppm) = (10_000, 500_000);
    assert_counts("at a disk operation", setup, counts::CRASHES_AT_DISK_OPERATION, &OF_CRASHES);
    let mut setup = with_fault(&FaultKind::Kill(Target::Nodes(0b0_0010)));
    setup.crash.recovery_ppm = 20_000;
    let with = [&OF_CRASHES[..], &[counts::CRASHES_AT_DISK_OPERATION]].concat();
    assert_counts("in recovery", setup, "crashes during recovery", &with);
}

#[test]
fn each_delay_is_counted() {
    let one = Target::Nodes(0b0_0010);
    for (what, effect) in [
        (FaultKind::Pause(one), "pauses during which something arrived"),
        (FaultKind::Slow(one, 10), "slow nodes"),
        (FaultKind::ClockJump(one, 1_000), "clock jumps"),
        (FaultKind::ClockBack(one, 1_000), "clocks set back under a running node"),
        (FaultKind::DiskStall(one), "disk operations that a stall held up"),
    ] {
        assert_counts(&format!("{what:?}"), with_fault(&what), effect, &[]);
    }
    let hour = with_fault(&FaultKind::ClockBack(one, 3_600_000_000));
    assert_counts(
        "an hour back",
        hour,
        "clocks set back by a hundred election timeouts and more",
        &["clocks set back under a running node"],
    );
}

#[test]
fn each_aim_at_the_leader_is_counted() {
    let stale = FaultKind::StaleLeader;
    let cut = ["datagrams dropped: leader cut off"];
    let again = [
        "datagrams dropped: leader cut off",
        "datagrams dropped: by message kind",
        counts::DUPLICATES_DELIVERED,
    ];
    for (what, effect, with) in [
        (
            stale(Deception::LateAnswers),
            "datagrams delivered ever later to a leader",
            &["datagrams dropped: leader not heard"][..],
        ),
        (
            stale(Deception::LateAnswers),
            "datagrams dropped: leader not heard",
            &["datagrams delivered ever later to a leader"],
        ),
        (stale(Deception::Pause), "pauses during which something arrived", &[]),
        (stale(Deception::SlowClock(4)), "clocks that went slow under a leader", &cut),
        (FaultKind::OldAnswers, counts::STALE_RESPONSES, &again),
        (FaultKind::Tails, "datagrams dropped: leader not heard", &["datagrams dropped: by message kind"]),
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
    for mark in [
        "an append replaced a tail of more than one term",
        "a rejection let a leader skip a whole term",
        "a vote was refused to a longer log of an older term",
    ] {
        assert!(reports.iter().any(|report| report.counts.get(mark) > 0), "{mark:?}:\n{}", reports[0]);
    }
}

#[test]
fn a_laggard_reaches_nobody_until_it_is_healed() {
    let setup = Setup { laggard: true, ..calm() };
    assert_counts("a laggard", setup, "datagrams dropped: isolate one", &[]);
}

#[test]
fn each_fault_of_the_links_is_counted() {
    let on = 100_000;
    let with = |change: &dyn Fn(&mut Setup)| {
        let mut setup = calm();
        change(&mut setup);
        setup
    };
    let doubled = counts::DUPLICATES_DELIVERED;
    for (name, setup, effect) in [
        ("loss", with(&|setup| setup.network.loss_ppm = on), counts::LOST_AT_RANDOM),
        ("loss at the end", with(&|setup| setup.network.noise.loss_ppm = on), counts::LOST_AFTER_HEALING),
        ("duplicates", with(&|setup| setup.network.duplicate_ppm = on), doubled),
        ("reordering", with(&|setup| setup.network.reorder_ppm = on), "datagrams that overtook another"),
        ("spikes", with(&|setup| setup.network.spike_ppm = on), "datagrams that overtook another"),
        ("old packets", with(&|setup| setup.network.old_ppm = on), doubled),
        ("corruption", with(&|setup| setup.network.corrupt_ppm = on), counts::CORRUPT_DATAGRAMS),
        (
            "another cluster",
            with(&|setup| setup.network.foreign_ppm = on),
            "messages of another cluster or epoch refused",
        ),
        ("misdirection", with(&|setup| setup.network.misdirect_ppm = on), "misaddressed messages refused"),
    ] {
        let with = match name {
            "another cluster" => &["misaddressed messages refused"][..],
            "old packets" => &["pieces of a snapshot delivered to a node with a newer one"],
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
    assert_counts("slow syncs", setup, "syncs on disks that are slow all the time", &[]);
    let mut setup = calm();
    setup.disk.bytes_per_second =
        20 * (setup.settings.segment_bytes * 1_000_000 / setup.settings.election_timeout);
    assert_counts("bytes on the disk", setup, "microseconds that disk operations took for their bytes", &[]);
    let mut setup = calm();
    (setup.network.bytes_per_second, setup.network.queue_bytes) = (50_000, 1 << 30);
    assert_counts("bytes on links", setup.clone(), "bytes that waited in the queue of a link", &[]);
    setup.network.queue_bytes = 400;
    assert_counts(
        "full queues",
        setup,
        counts::LOST_AT_FULL_QUEUE,
        &["bytes that waited in the queue of a link"],
    );
}

/// A vote takes two syncs here, and an election the votes of two disks.
#[test]
fn a_cluster_whose_syncs_take_an_election_timeout_elects_a_leader_and_answers() {
    let mut setup = calm();
    setup.disk.sync_steady = setup.settings.election_timeout;
    let report = run(setup);
    assert!(report.counts.get(counts::OPERATIONS_ANSWERED) > 0, "{report}");
}

#[test]
fn a_host_may_ask_for_snapshots_and_overtake_a_leader_with_them() {
    let mut setup = with_fault(&FaultKind::Snapshot(Target::Nodes(0b1_1111)));
    // The policy asks for none.
    (setup.settings.snapshot_after_bytes, setup.settings.snapshot_after_terms) = (u64::MAX, u64::MAX);
    let report = run(setup.clone());
    let (asked, frozen) =
        (report.counts.get(counts::SNAPSHOTS_REQUESTED), report.counts.get("snapshots begun"));
    assert!(asked > 0 && frozen > 0, "nobody took a snapshot:\n{report}");
    setup.faults.clear();
    assert_eq!(run(setup).counts.get("snapshots begun"), 0, "nobody asked, and the policy wants none");
    // There may be no room for the snapshot, nor for anything else.
    let of_disks = [
        "disk operations that a stall held up",
        counts::FULL_DISKS,
        "nodes that run again on a disk that had been full",
    ];
    let with = [&OF_CRASHES[..], &of_disks, &[counts::SNAPSHOTS_REQUESTED]].concat();
    assert_counts("overtake", with_fault(&FaultKind::Overtake), "datagrams dropped: leader overtaken", &with);
}

#[test]
fn reads_that_fail_stop_a_node_and_end_its_starts() {
    let mut setup = with_fault(&FaultKind::ReadErrors(Target::Nodes(0b1_1111), 1_000_000));
    // Followers are sent what was read back.
    (setup.settings.cache_bytes_max, setup.settings.snapshot_after_bytes) = (0, 500);
    setup.events = 30_000;
    for (effect, other) in [
        ("failed reads that stopped a node", "starts that a failed read ended"),
        ("starts that a failed read ended", "failed reads that stopped a node"),
    ] {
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
        "sectors rotted under a running node",
        &[&OF_CRASHES[..], &["rot that recovery noticed", "sectors rotted to zeros"]].concat(),
    );
    // Nothing restarts a node, so that damage is met by reading back or never; it strikes once.
    let report = run(setup);
    let reads = report.counts.get("rot that stopped a running node");
    assert!(report.counts.get("sectors rotted under a running node") <= 1 + reads, "{report}");
}

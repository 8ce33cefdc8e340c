//! What 2,000 seeds mean: each kind of fault is off half of the time, each bound comes down to its minimum, the control
//! is clean, and every setup works. All numbers here are exact for a given version of the swarm; the ranges leave room
//! for the next version, and none for a kind that is never drawn.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use raft_sim::choices::Choices;
use raft_sim::schedule::{FaultKind, Shape};
use raft_sim::swarm::{self, Mode, Noise, Settings, Setup};

const SEEDS: u64 = 4_000;

fn setups() -> &'static [Setup] {
    static SETUPS: OnceLock<Vec<Setup>> = OnceLock::new();
    SETUPS.get_or_init(|| (0..SEEDS).map(|seed| swarm::draw(seed, &mut Choices::seeded(seed))).collect())
}

fn with_mode(mode: Mode) -> impl Iterator<Item = &'static Setup> {
    setups().iter().filter(move |setup| setup.mode == mode)
}

/// The kinds of a schedule, as a person would name them.
fn name(what: &FaultKind) -> &'static str {
    match what {
        FaultKind::Kill(_) => "kill",
        FaultKind::PowerLoss(_) => "power loss",
        FaultKind::KillThenPowerLoss(_) => "kill, then power loss",
        FaultKind::ClusterPowerLoss => "power loss of the cluster",
        FaultKind::Pause(_) => "pause",
        FaultKind::Slow(..) => "slow",
        FaultKind::ClockJump(..) => "clock jump",
        FaultKind::ClockBack(..) => "clock back",
        FaultKind::DiskStall(_) => "disk stall",
        FaultKind::SyncError(_) => "sync error",
        FaultKind::WriteError(_) => "write error",
        FaultKind::DiskFull(_) => "disk full",
        FaultKind::DiskLow(_) => "disk low",
        FaultKind::StateDamage(_) => "damaged state",
        FaultKind::ReadErrors(..) => "read errors",
        FaultKind::Rot(..) => "rot",
        FaultKind::RotUnnoticed(..) => "rot under a running node",
        FaultKind::Snapshot(_) => "snapshot",
        FaultKind::Overtake => "leader overtaken",
        FaultKind::StaleLeader(_) => "stale leader",
        FaultKind::OldAnswers => "old answers",
        FaultKind::Tails => "a tail for each leader",
        FaultKind::Forgotten => "half forgets what one lacks",
        FaultKind::SetBack(_) => "disk set back",
        FaultKind::Partition { shape: Shape::Isolate, .. } => "isolate one",
        FaultKind::Partition { shape: Shape::Halves, .. } => "halves",
        FaultKind::Partition { shape: Shape::OneWay, .. } => "one way",
        FaultKind::Partition { shape: Shape::Bridge, .. } => "bridge",
        FaultKind::Partition { shape: Shape::Ring, .. } => "ring",
        FaultKind::Partition { shape: Shape::Leader, .. } => "leader cut off",
        FaultKind::Partition { shape: Shape::Kinds, .. } => "by message kind",
        // Overtake makes a partition of its own when it strikes; none is planned as such.
        FaultKind::Partition { shape: Shape::Overtake, .. } => "leader overtaken",
        FaultKind::Partition { shape: Shape::Unheard, .. } => "stale leader",
        FaultKind::Partition { shape: Shape::BadLink, .. } => "bad link",
        FaultKind::Change(_) => "change",
        FaultKind::CutOffChange(_) => "change of a leader that is cut off",
        FaultKind::Retire(_) => "removal of a server that is down",
        FaultKind::CancelChange => "cancelled change",
        FaultKind::Transfer(_) => "transfer",
        FaultKind::Wipe(_) => "wipe",
        FaultKind::StepDown => "step-down",
        FaultKind::LeaderGone => "leader said to be gone",
        FaultKind::LowerBounds(..) => "lower bounds",
        FaultKind::Diverge(..) => "another state",
        FaultKind::Upgrade => "upgrade",
        FaultKind::Downgrade => "downgrade",
        FaultKind::Losses(_) => "losses",
        FaultKind::Hold { .. } => "hold",
        FaultKind::Clog { .. } => "clog",
    }
}

const SCHEDULED_KINDS: usize = 36;

/// The kinds of faults of a setup, each once.
fn kinds_of(setup: &Setup) -> Vec<&'static str> {
    let faults = setup.faults.iter().filter(|fault| !fault.what.is_operation());
    let mut names: Vec<&str> = faults.map(|fault| name(&fault.what)).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// Faults without a schedule, with their intensities.
fn intensities(setup: &Setup) -> [(&'static str, u32); 12] {
    let (network, crash) = (&setup.network, &setup.crash);
    [
        ("loss", network.loss_ppm),
        ("duplicates", network.duplicate_ppm),
        ("reordering", network.reorder_ppm),
        ("spikes", network.spike_ppm),
        ("old packets", network.old_ppm),
        ("corruption", network.corrupt_ppm),
        ("misdirection", network.misdirect_ppm),
        ("another cluster", network.foreign_ppm),
        ("crash before an action", crash.action_ppm),
        ("crash at a disk operation", crash.disk_ppm),
        ("crash in recovery", crash.recovery_ppm),
        ("crash in a transfer", crash.transfer_ppm),
    ]
}

/// Parts of a thousand.
fn per_mille(part: usize, whole: usize) -> usize {
    part * 1_000 / whole
}

#[test]
fn one_run_in_eight_has_everything_and_one_in_sixteen_nothing() {
    let share = |mode| per_mille(with_mode(mode).count(), setups().len());
    let (everything, control) = (share(Mode::Everything), share(Mode::Control));
    assert!((110..=140).contains(&everything), "{everything} of 1000 have everything on");
    assert!((52..=73).contains(&control), "{control} of 1000 are controls");
}

#[test]
fn a_kind_without_a_schedule_is_off_half_of_the_time() {
    let swarm: Vec<&Setup> = with_mode(Mode::Swarm).collect();
    let mut on = BTreeMap::new();
    for (name, ppm) in swarm.iter().flat_map(|setup| intensities(setup)) {
        *on.entry(name).or_insert(0) += usize::from(ppm > 0);
    }
    for (name, count) in &on {
        let share = per_mille(*count, swarm.len());
        assert!((460..=540).contains(&share), "{name} is on in {share} of 1000 runs");
    }
    let drifting = swarm.iter().filter(|setup| setup.clock_ppm.iter().any(|ppm| *ppm != 0)).count();
    assert!((440..=540).contains(&per_mille(drifting, swarm.len())), "{drifting} clusters drift");
}

/// On, it may still be so rare that none is planned before the horizon; so the floor is lower. (Most runs end by their
/// number of events long before the horizon. What strikes is counted by the gates of `run`.)
#[test]
fn a_kind_with_a_schedule_is_planned_in_a_little_less_than_half_of_the_runs() {
    // Rings and bridges need four nodes; disks are set back where nodes ask what others have heard; and no clock jumps where leaders have
    // leases.
    let can_be_all = |setup: &Setup| {
        let settings = &setup.settings;
        setup.voters >= 4 && settings.recall_timeout > 0 && settings.lease_drift_ppm.is_none()
    };
    let swarm: Vec<Setup> = with_mode(Mode::Swarm).filter(|setup| can_be_all(setup)).cloned().collect();
    let mut on = BTreeMap::new();
    for setup in &swarm {
        for name in kinds_of(setup) {
            *on.entry(name).or_insert(0) += 1;
        }
    }
    let shares = on.iter().map(|(name, count)| (*name, per_mille(*count, swarm.len()))).collect::<Vec<_>>();
    assert_eq!(shares.len(), SCHEDULED_KINDS, "{shares:?}");
    for (name, share) in &shares {
        // The first needs runs that compare states, and whose members stay. The second may end what a run can prove.
        let least = if ["another state", "disk set back"].contains(name) { 180 } else { 380 };
        // A rollback that loses entries brings a partition of its own, and an operator brings stale leaders and rot.
        let most = if ["halves", "rot", "stale leader"].contains(name) { 600 } else { 560 };
        assert!((least..=most).contains(share), "{name} is planned in {share} of 1000 runs: {shares:?}");
    }
}

#[test]
fn about_every_other_run_has_an_operator_and_only_those_have_spares() {
    let is_of_members =
        |what: &FaultKind| what.is_operation() && !matches!(what, FaultKind::Upgrade | FaultKind::Downgrade);
    let has_operator = |setup: &&Setup| setup.faults.iter().any(|fault| is_of_members(&fault.what));
    let share = per_mille(setups().iter().filter(has_operator).count(), setups().len());
    assert!((450..=550).contains(&share), "{share} of 1000 have an operator");
    for setup in setups().iter().filter(|setup| !has_operator(setup)) {
        assert!(setup.spares == 0 || setup.faults.is_empty() || setup.lives > 1, "seed {}", setup.seed);
    }
    let kinds = [
        "change",
        "change of a leader that is cut off",
        "removal of a server that is down",
        "cancelled change",
        "transfer",
        "wipe",
    ];
    for kind in kinds {
        let is_planned = |setup: &&Setup| setup.faults.iter().any(|fault| name(&fault.what) == kind);
        let share = per_mille(setups().iter().filter(is_planned).count(), setups().len());
        assert!(share >= 80, "{share} of 1000 have a {kind}");
    }
}

#[test]
fn everything_is_everything() {
    let mut lacking = BTreeMap::new();
    let mut runs = 0;
    for setup in with_mode(Mode::Everything) {
        for (name, ppm) in intensities(setup) {
            assert!(ppm > 0, "seed {} has no {name}", setup.seed);
        }
        if setup.voters >= 4 {
            runs += 1;
            *lacking.entry(SCHEDULED_KINDS - kinds_of(setup).len()).or_insert(0) += 1;
        }
    }
    // A kind may be so rare that none is planned before the horizon; four of the 36 need settings of their own. Most are planned, in most
    // runs.
    let few: usize = lacking.range(0..=4).map(|(_, runs)| *runs).sum();
    assert!(per_mille(few, runs) >= 750, "runs by how many kinds they lack: {lacking:?}");
}

#[test]
fn a_control_has_latency_and_nothing_else() {
    assert!(with_mode(Mode::Control).count() > 100);
    for setup in with_mode(Mode::Control) {
        assert!(setup.faults.is_empty(), "seed {}", setup.seed);
        assert!(setup.clock_ppm.iter().all(|ppm| *ppm == 0), "seed {}", setup.seed);
        for (name, ppm) in intensities(setup) {
            assert_eq!(ppm, 0, "seed {} has {name}", setup.seed);
        }
        assert!(setup.network.latency > 0, "seed {}", setup.seed);
    }
}

#[test]
fn every_setup_works() {
    for setup in setups() {
        let Setup { seed, settings, voters, spares, .. } = setup;
        let (replica, journal, wire) = (settings.replica(), settings.journal(), settings.wire());
        assert_eq!(replica.raft.validate(), Ok(()), "seed {seed}");
        assert_eq!(replica.validate(), Ok(()), "seed {seed}");
        assert_eq!(journal.validate(), Ok(()), "seed {seed}");
        assert_eq!(wire.validate(), Ok(()), "seed {seed}");
        assert!((1..=11).contains(voters) && (1..=13).contains(&(voters + spares)), "seed {seed}");
        assert_eq!(setup.clock_ppm.len(), usize::from(setup.nodes()), "seed {seed}");
        // One append with the largest command fits in a message.
        assert!(settings.append_bytes_max + settings.command_bytes_max < settings.message_bytes_max);
        assert!(setup.faults.is_sorted_by_key(|fault| fault.at), "seed {seed}");
        assert!(setup.faults.iter().all(|fault| fault.at < setup.horizon && fault.duration > 0));
    }
}

#[test]
fn every_bound_is_drawn_from_its_minimum_up() {
    type Bound = (&'static str, fn(&Settings) -> u64, u64, u64);
    let bounds: [Bound; 15] = [
        ("append_bytes_max", |s| s.append_bytes_max, 1, 32 << 10),
        ("window_bytes_max", |s| s.window_bytes_max, 1, 512 << 10),
        ("uncommitted_bytes_max", |s| s.uncommitted_bytes_max, 64, 512 << 10),
        ("command_bytes_max", |s| s.command_bytes_max, 160, 512 << 10),
        ("unsynced_bytes_max", |s| s.unsynced_bytes_max, 64, 512 << 10),
        ("apply_bytes_max", |s| s.apply_bytes_max, 1, 512 << 10),
        ("reads_max", |s| s.reads_max, 1, 512),
        ("proposals_max", |s| s.proposals_max, 1, 512),
        ("sessions_max", |s| s.sessions_max, 2, 48),
        ("session_bytes_max", |s| s.session_bytes_max, 64, 32 << 10),
        ("tickets_max", |s| s.tickets_max, 2, 512),
        ("segment_bytes", |s| s.segment_bytes, 4_096, 128 << 10),
        ("batch_bytes_max", |s| s.batch_bytes_max, 1, 32 << 10),
        ("datagram_bytes_max", |s| s.datagram_bytes_max, 128, 1_200),
        ("election_timeout", |s| s.election_timeout, 30_000, 500_000),
    ];
    for (name, get, minimum, high) in bounds {
        let drawn: Vec<u64> = setups().iter().map(|setup| get(&setup.settings)).collect();
        let (lowest, highest) = (drawn.iter().min().copied(), drawn.iter().max().copied());
        // A small minimum is met exactly, a large one nearly.
        let near = minimum..=minimum + minimum / 16;
        assert!(lowest.is_some_and(|lowest| near.contains(&lowest)), "{name} comes down to {lowest:?} only");
        assert!(highest > Some(high), "{name} comes up to {highest:?} only");
    }
    let settings = setups().iter().map(|setup| &setup.settings);
    let without_forwarding = settings.filter(|settings| !settings.forwarding).count();
    assert!((90..=160).contains(&per_mille(without_forwarding, setups().len())), "{without_forwarding}");
}

#[test]
fn some_disks_and_links_are_slow_all_the_time_and_never_in_a_control() {
    let share = |is: &dyn Fn(&Setup) -> bool| {
        assert!(!with_mode(Mode::Control).any(is));
        per_mille(setups().iter().filter(|setup| is(setup)).count(), setups().len())
    };
    assert!((180..320).contains(&share(&|setup| setup.disk.sync_steady > 0)));
    assert!((180..290).contains(&share(&|setup| setup.disk.bytes_per_second > 0)));
    assert!((250..380).contains(&share(&|setup| setup.network.bytes_per_second > 0)));
    let slowest =
        setups().iter().map(|setup| setup.settings.election_timeout / setup.disk.sync_steady.max(1)).min();
    assert!(slowest < Some(3), "some disks are not fitted to the election timeout");
}

#[test]
fn about_a_fifth_of_the_runs_has_the_default_settings() {
    let count = setups().iter().filter(|setup| setup.settings == Settings::default()).count();
    assert!((160..=260).contains(&per_mille(count, setups().len())), "{count}");
}

#[test]
fn some_runs_tell_no_node_from_another_and_some_leave_one_behind() {
    let share = |is: &dyn Fn(&Setup) -> bool| {
        assert!(!with_mode(Mode::Control).any(is));
        per_mille(setups().iter().filter(|setup| is(setup)).count(), setups().len())
    };
    let is_even = |setup: &Setup| {
        let (network, disk) = (&setup.network, &setup.disk);
        (network.jitter, network.asymmetry, disk.sync_latency) == (0, 1, 10) && setup.outage > 0
    };
    assert!((20..=80).contains(&share(&is_even)), "{}", share(&is_even));
    assert!((160..=250).contains(&share(&|setup| setup.laggard)), "{}", share(&|setup| setup.laggard));
}

#[test]
fn half_of_the_runs_end_on_links_that_are_not_clean() {
    let noisy = setups().iter().filter(|setup| setup.network.noise.loss_ppm > 0).count();
    assert!((420..=520).contains(&per_mille(noisy, setups().len())), "{noisy}");
    assert!(with_mode(Mode::Control).all(|setup| setup.network.noise == Noise::default()));
    let most = setups().iter().map(|setup| setup.network.noise.loss_ppm).max();
    assert!(most.is_some_and(|most| (60_000..=100_000).contains(&most)), "{most:?}");
}

#[test]
fn every_size_of_cluster_and_of_run_is_drawn() {
    let mut sizes: BTreeMap<u8, usize> = BTreeMap::new();
    for setup in setups() {
        *sizes.entry(setup.voters).or_default() += 1;
    }
    assert!((1..=7).all(|voters| sizes.get(&voters) > Some(&100)), "{sizes:?}");
    let is_long = |setup: &&Setup| setup.events >= 40_000;
    let long = setups().iter().filter(is_long).count();
    assert!((12..=30).contains(&per_mille(long, setups().len())), "{long} long runs");
    assert!(
        setups().iter().all(|setup| setup.load.burst_ppm > 0 && setup.load.burst > 1),
        "clients come in bursts"
    );
}

//! Everything that a run starts from, and how a seed draws it.

mod file;
mod settings;
mod smaller;

use raft_sim_world::dice::Dice;
use raft_sim_world::swarm::{Mode, Wishes};
use serde::{Deserialize, Serialize};

pub(crate) use self::settings::Settings;

/// The election timeout, in microseconds. All bounds of time are multiples of it.
pub(crate) const TIMEOUT: u64 = 300_000;
/// The longest padding of a command.
pub(crate) const PADDING_BYTES_MAX: u64 = 900;
/// The padding of the commands that fill a link in [`Stage::BusyFollower`].
pub(crate) const LONG_PADDING_BYTES: u64 = 20_000;
/// The clients of each group, unless the user gives a number; and those of the built-in service, which should never all be busy.
const CLIENTS: u32 = 48;
const CLIENTS_MAX: u32 = 1_000;
/// A storm of the usual length counts as this many events, which is the average of a `Check` with one group.
const USUAL_EVENTS: u64 = 27_000;
/// A shorter storm would end before the first groups have leaders.
const STORM_MIN: u64 = 2 * TIMEOUT;
/// A clock that keeps true time has this rate, in parts per million.
pub(crate) const TRUE_RATE: u64 = 1_000_000;

/// Everything that a run starts from. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    version: u64,
    /// It decides all that the other fields leave open, such as when and where a fault strikes.
    pub(crate) seed: u64,
    pub(crate) groups: usize,
    /// The clients of each group.
    pub(crate) clients: u32,
    /// One for each node: the rate of its clock, in parts per million of true time.
    pub(crate) clock_rates: Vec<u64>,
    /// The length of the first stage, in which faults strike at random.
    pub(crate) storm: u64,
    /// The kinds of fault in the storm. A kind that is listed twice strikes twice as often.
    pub(crate) faults: Vec<Kind>,
    /// One round in this many has a fault.
    pub(crate) pace: u64,
    /// The stages after the storm. They run in the order of [`Stage`].
    pub(crate) stages: Vec<Stage>,
    /// Whether the operator moves, restarts and deletes groups. Otherwise it only creates and repairs them.
    pub(crate) has_operator: bool,
    pub(crate) has_sessions: bool,
    /// Whether a share of the requests and of the moves goes through the `Services` of the nodes.
    #[serde(default)]
    pub(crate) has_services: bool,
    /// Whether the nodes poll with `poll_action_applying`.
    #[serde(default)]
    pub(crate) applies_in_place: bool,
    /// In a shrunk plan: the seeds of the only requests of each group, which are sent to its leader in this order.
    pub(crate) requests: Option<Vec<u64>>,
    /// The longest times of a healthy datagram and of a healthy sync.
    pub(crate) delay: u64,
    pub(crate) sync: u64,
    /// Of all healthy links. It is enough for the heartbeats of all groups, and not for a flood.
    pub(crate) rate: Option<Rate>,
    pub(crate) settings: Settings,
}

/// What one direction of a link carries. A datagram that finds more than `queue_bytes` ahead of it is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rate {
    pub(crate) bytes_per_second: u64,
    pub(crate) queue_bytes: u64,
}

/// A kind of fault in the first phase of a run. Each seed turns on some kinds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Kind {
    /// One node is killed or loses power.
    Crash,
    /// A kill, a power loss or an I/O error at any disk operation of a batch, a job or a recovery.
    Interruption,
    /// All nodes lose power.
    Blackout,
    /// A node stays down or is paused, or its disk is slow or hangs.
    Machine,
    /// A disk has at most 16 KiB of free space for a while, and each operation that needs more fails.
    FullDisk,
    /// The jobs of one kind find no thread.
    Threads,
    /// Lost, duplicated and late datagrams; links of 1 to 64 kB/s; partitions, also one-way and partial.
    Links,
    /// A state machine stalls, panics or has a wrong digest.
    State,
    /// A read of a job fails.
    RefusedRead,
    /// Sectors are flipped, zeroed or misplaced, and files are lost or truncated, while the node is down.
    DamageAtRest,
    /// The same damage while the node runs.
    Damage,
    /// Sectors become unreadable, in half of the cases just after a power loss.
    BadSector,
    /// A disk is replaced by an earlier copy of itself.
    Rollback,
    /// The files are replaced by earlier copies of themselves. The host sees that they are copies, so no group is excused unless
    /// that node is its only voter.
    FileCopy,
}

/// Each kind is on in one run of this many.
const KINDS: [(Kind, u64); 15] = [
    (Kind::Crash, 2),
    (Kind::Interruption, 1),
    (Kind::Interruption, 2),
    (Kind::Blackout, 6),
    (Kind::Machine, 2),
    (Kind::FullDisk, 3),
    (Kind::Threads, 2),
    (Kind::Links, 2),
    (Kind::Links, 2),
    (Kind::State, 2),
    (Kind::RefusedRead, 4),
    (Kind::DamageAtRest, 2),
    (Kind::DamageAtRest, 4),
    (Kind::Damage, 3),
    (Kind::Rollback, 5),
];

/// A stage that may follow the phase of random faults. A seed has at most one of the stages from `Overload` on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Stage {
    /// One node keeps a fault, and some groups stay stuck in a command or a snapshot, until each group with a healthy
    /// majority has served a request. Then each unharmed group that can spare a replica loses one and must get a new
    /// one, while the stuck groups stay stuck. In half of the seeds the node's fault lasts too.
    Lasting,
    /// All faults are healed, and the cluster must become quiescent.
    Rest,
    /// One node dies, is cut off or has a hung disk, and later returns; or it is drained.
    Outage,
    /// All nodes lose power, and an entry that has replaced another one is damaged.
    PowerLoss,
    /// In one seed of 32, 150 to 249 more groups are created, each link is limited to 8, 16 or 32 kB/s, and all groups
    /// are read five times. They must become quiescent within 120 election timeouts, plus 3 for each group.
    Overload,
    /// The disk of a leader's node has no free byte for about twenty election timeouts, and the node is restarted again
    /// and again. Then it must remove a replica.
    StartOnFullDisk,
    /// The same, but the node is asked for snapshots.
    SnapshotOnFullDisk,
    /// The same, but the node gets writes.
    WritesOnFullDisk,
    /// A node misses writes and returns with an empty disk. The groups must become quiescent before the operator
    /// repairs them.
    EmptyDisk,
    /// 30 groups of one node get a second voter behind a narrow link. Meanwhile a voter of another group returns, needs
    /// a snapshot from that node, and must catch up within 20 election timeouts.
    Growth,
    /// The state machine of one follower is stuck, while its group writes four times `log_bytes_max`.
    StuckFollower,
    /// One node has a slow disk for 100 election timeouts, and all groups get writes.
    SlowNode,
    /// A group loses all replicas but one. It is restored from a backup, or gets a forced bootstrap, amid up to three
    /// crashes.
    Recovery,
    /// Commands of 20 kB for one group arrive at a follower, faster than its link carries them. Another group gets
    /// short writes there.
    BusyFollower,
    /// The states in memory keep the replicated time and have a deadline a day away. They must append nothing for 40
    /// election timeouts.
    FarDeadline,
    /// A newcomer starts with another digest than the founder, and must not become a voter.
    OtherState,
    /// The operator forces a bootstrap at a follower that cannot reach its leader, or whose configuration is outdated.
    NeedlessBootstrap,
    /// The sectors around the end of an idle node's log are damaged, and scrubbing must repair that.
    IdleDamage,
    /// A follower starts from a file copy that lacks a write, while the only other member that has the write is down.
    OldCopy,
    /// All disks are full, and all nodes restart ten times, together or in turn. Reads must be answered each time. In half of the runs,
    /// the nodes first restart with longer segments.
    RestartsOnFullDisks,
    /// A leader's node loses its links to some of the others, in one direction or both. The operator tries to bootstrap and to remove
    /// its replicas, and then moves the leaders to voters that reach all members. Both ends of the cut must then serve.
    PartialPartition,
    /// Twice, two faults last until each group with a healthy majority has served writes and reads. One of them strikes a leader.
    TwoFaults,
}

/// The stages that come after the histories were checked. A seed has at most one of them.
pub(crate) const BAD_DAYS: [Stage; 14] = [
    Stage::StartOnFullDisk,
    Stage::SnapshotOnFullDisk,
    Stage::WritesOnFullDisk,
    Stage::EmptyDisk,
    Stage::Growth,
    Stage::StuckFollower,
    Stage::SlowNode,
    Stage::Recovery,
    Stage::BusyFollower,
    Stage::FarDeadline,
    Stage::OtherState,
    Stage::NeedlessBootstrap,
    Stage::IdleDamage,
    Stage::OldCopy,
];

/// The stages that demand progress while their faults last. Only a seed without an overload or one of [`BAD_DAYS`] may have one.
pub(crate) const UNHEALED: [Stage; 3] =
    [Stage::RestartsOnFullDisks, Stage::PartialPartition, Stage::TwoFaults];

impl Plan {
    /// The plan of a seed for a user's state machine. The two sizes are those of its longest command, and of its state at the end of a run.
    #[must_use]
    pub fn new(seed: u64, wishes: &Wishes, command_bytes: u64, state_bytes: u64) -> Plan {
        let dice = &mut Dice(seed).split();
        let mut settings = Settings::draw(dice, command_bytes, state_bytes);
        let nodes = wishes.voters.unwrap_or(dice.pick(&[3, 3, 4, 4, 5]));
        let groups = if dice.one_in(32) { 24 + dice.place(25) } else { 3 + dice.place(10) };
        let (has_faults, has_all) =
            (wishes.mode != Some(Mode::Control), wishes.mode == Some(Mode::Everything));
        let mut is_on = |runs| has_faults && (dice.one_in(runs) || has_all);
        let faults = KINDS.into_iter().filter(|(_, runs)| is_on(*runs)).map(|(kind, _)| kind).collect();
        let (has_rate, has_drift) = (is_on(4), is_on(3));
        let drift = if has_drift { dice.pick(&[100, 10_000, 100_000]) } else { 0 };
        let clock_rates = (0..nodes).map(|_| TRUE_RATE - drift + dice.below(2 * drift + 1)).collect();
        // The fastest clock may be this much faster than the slowest one.
        let spread = (2 * drift * TRUE_RATE).div_ceil(TRUE_RATE - drift).max(1_000);
        settings.lease_drift_ppm = dice.one_in(4).then_some(spread as u32);
        let datagram = settings.datagram_bytes_max as u64;
        let least =
            (4_000 * groups as u64).max(50 * datagram.max(settings.command_bytes_max)).max(10 * state_bytes);
        let rate =
            Rate { bytes_per_second: least * dice.pick(&[1, 4]), queue_bytes: datagram * dice.pick(&[1, 4]) };
        let storm = ((10 + dice.below(20)) * TIMEOUT).saturating_mul(wishes.events.unwrap_or(USUAL_EVENTS));
        let stages = [Stage::Lasting, Stage::Rest, Stage::Outage, Stage::PowerLoss];
        Plan {
            version: file::VERSION,
            seed,
            groups,
            clients: wishes.clients.unwrap_or(CLIENTS),
            clock_rates,
            storm: (storm / USUAL_EVENTS).max(STORM_MIN),
            faults,
            pace: dice.pick(&[4, 8, 16]),
            stages: stages.into_iter().filter(|stage| has_faults || *stage == Stage::Rest).collect(),
            has_operator: has_faults,
            has_sessions: false,
            has_services: false,
            applies_in_place: false,
            requests: None,
            delay: dice.pick(&[200, 2_000, 10_000]),
            sync: dice.pick(&[200, 2_000, 8_000]),
            rate: has_rate.then_some(rate),
            settings,
        }
    }

    /// The plan of a seed for the built-in service. Only that has sessions and `Services`, and the stages that test nothing but raft-groups itself.
    #[must_use]
    pub fn built_in(seed: u64) -> Plan {
        let mut plan = Plan::new(seed, &Wishes { clients: Some(CLIENTS_MAX), ..Wishes::default() }, 0, 0);
        let dice = &mut Dice(!seed).split();
        plan.has_sessions = dice.one_in(3);
        if dice.one_in(32) {
            plan.stages.push(Stage::Overload);
            plan.settings.fit_to_overload();
        }
        // After an overload, the links are too narrow for anything else.
        let has_bad_day = dice.one_in(2) && !plan.stages.contains(&Stage::Overload);
        plan.stages.extend(has_bad_day.then(|| dice.pick(&BAD_DAYS)));
        if plan.stages.contains(&Stage::BusyFollower) {
            plan.settings.fit_to_long_commands();
        }
        plan.settings.scrub_pause =
            (dice.one_in(4) || plan.stages.contains(&Stage::IdleDamage)).then_some(2 * TIMEOUT);
        (plan.has_services, plan.applies_in_place) = (dice.one_in(2), dice.one_in(2));
        plan.faults.extend(dice.one_in(4).then_some(Kind::BadSector));
        plan.faults.extend(dice.one_in(4).then_some(Kind::FileCopy));
        if !has_bad_day && !plan.stages.contains(&Stage::Overload) {
            let [restarts, partition, pair] = UNHEALED.map(Some);
            // Only five nodes keep a majority beside two faulty ones.
            let spare = pair.filter(|_| plan.nodes() == 5);
            plan.stages.extend(dice.pick(&[restarts, partition, partition, pair, spare, spare]));
        }
        plan
    }

    /// The seed from which it was drawn.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The number of clients of each group.
    #[must_use]
    pub fn clients(&self) -> u32 {
        self.clients
    }

    pub(crate) fn nodes(&self) -> usize {
        self.clock_rates.len()
    }
}

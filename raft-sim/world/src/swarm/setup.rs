//! A setup: everything that a run starts from, as plain data. A setup that is printed as JSON and read again gives the same run.

use serde::{Deserialize, Serialize};

use raft_core::ConfigError;

use super::Spec;
use super::scale::SCALE_MAX;
use super::settings::Settings;
use crate::choices::{Choices, Decisions, PPM};
use crate::disk::SECTOR;
use crate::schedule::{Fault, FaultKind};

/// The longest span in a setup, in microseconds: about 19 hours. Sums and products of a few spans then fit into a number.
pub(super) const SPAN_MAX: u64 = 1 << 36;

/// The cluster, load and faults of a run, without the additions of a [`Plan`](super::plan::Plan). You can print it as
/// JSON, edit it and run it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "super::plan::Plan")]
pub struct Setup {
    /// The seed of the random decisions during the run.
    pub seed: u64,
    /// How the faults were drawn.
    pub mode: Mode,
    /// The factor by which commands and states are larger than those of the built-in key-value store. All limits and
    /// rates in bytes are multiplied by the same factor.
    #[serde(skip_serializing_if = "is_one")]
    pub scale: u64,
    /// The initial number of members. All of them are voters.
    pub voters: u8,
    /// The number of further nodes. Each has an initialised directory without members, and waits to be added.
    #[serde(skip_serializing_if = "is_zero")]
    pub spares: u8,
    /// The run consists of this many *lives*: clusters that run one after the other, each from its first start. The
    /// events, the horizon and the faults are divided among them.
    pub lives: u32,
    /// The fault phase ends after this many events.
    pub events: u64,
    /// The fault phase ends at this time at the latest, in microseconds.
    pub horizon: u64,
    /// The run ends with the fault phase. What the clients saw until then is checked, but progress is not. `shrink`
    /// sets this.
    #[serde(skip_serializing_if = "is_zero")]
    pub skips_healing: bool,
    /// After the fault phase, all nodes are isolated from each other for this many microseconds. Then they are healed.
    pub outage: u64,
    /// One node is cut off for the last eighth of the fault phase, so that it is far behind when it is healed.
    pub laggard: bool,
    /// Some of the healed nodes still have a full disk for a while, and some have a clock that was just corrected.
    pub leftovers: bool,
    /// At the end, one voter of the healed nodes does not hear its leader for a while.
    #[serde(skip_serializing_if = "is_zero")]
    pub bad_link: bool,
    /// At the end, the leader is lost permanently.
    #[serde(skip_serializing_if = "is_zero")]
    pub loses_leader: bool,
    /// At the end, all members but one are lost, and the cluster is recovered by a forced bootstrap. Then the other
    /// nodes come back.
    #[serde(skip_serializing_if = "is_zero")]
    pub loses_quorum: bool,
    /// All nodes run an earlier version at first, and the cluster has the feature level of that version.
    #[serde(skip_serializing_if = "is_zero")]
    pub old_version: bool,
    /// Clocks drift more than leases allow, so stale reads under a lease are counted instead of failing the run.
    #[serde(skip_serializing_if = "is_zero")]
    pub excuses_stale_reads: bool,
    /// The limits and times of every node.
    pub settings: Settings,
    /// The links.
    pub network: NetworkSetup,
    /// The disks.
    pub disk: DiskSetup,
    /// Crashes that are drawn during the run.
    pub crash: CrashSetup,
    /// The clients.
    pub load: LoadSetup,
    /// By node: how much faster than true time its clock runs, in parts per million.
    pub clock_ppm: Vec<i32>,
    /// By node: its election priority. Nodes beyond the end of the list have none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub priorities: Vec<u8>,
    /// The faults, in order of time.
    pub faults: Vec<Fault>,
    /// If present, the run makes these decisions, and uses the default answer for all others. The seed then determines
    /// only the nodes' election timeouts. [`Decisions`] lists the streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decisions: Option<Decisions>,
}

/// A field that is zero or false is not written. So earlier releases can read the file, and the hashes of old setups stay valid.
pub(crate) fn is_zero<T: Copy + Into<u64>>(number: &T) -> bool {
    (*number).into() == 0
}

/// The default of a factor or a version that a file leaves out.
pub(super) fn one() -> u64 {
    1
}

/// See [`is_zero`].
#[allow(clippy::trivially_copy_pass_by_ref)] // serde passes a reference.
fn is_one(scale: &u64) -> bool {
    *scale == 1
}

/// A configuration with the addresses of nine nodes takes at most this many bytes. Each piece of a snapshot has one.
pub(super) const CONFIGURATION_BYTES: u64 = 256;

/// The highest rate, in bytes a second.
pub(super) const RATE_MAX: u64 = 1 << 40;

impl Setup {
    /// The source of its decisions.
    pub(crate) fn choices(&self) -> Choices {
        self.decisions.clone().map_or_else(|| Choices::seeded(self.seed), Choices::recorded)
    }

    /// The number of nodes: the initial voters and the spares.
    #[must_use]
    pub fn nodes(&self) -> u8 {
        self.voters + self.spares
    }

    /// Whether disks are set back to an older state.
    #[doc(hidden)]
    pub fn has_set_backs(&self) -> bool {
        Spec::from(self.clone()).has_set_backs()
    }

    /// Checks that a run can start from this setup, even if it was edited.
    ///
    /// # Errors
    /// If a value is not allowed. The error describes the first such value.
    pub fn validate(&self) -> Result<(), ConfigError> {
        let Setup { settings, network, disk, crash, load, clock_ppm, faults, .. } = self;
        let spans = [
            (self.horizon, "horizon"),
            (self.outage, "outage"),
            (network.latency, "network.latency"),
            (network.jitter, "network.jitter"),
            (network.spike, "network.spike"),
            (network.old, "network.old"),
            (network.noise.spike, "network.noise.spike"),
            (disk.write_latency, "disk.write_latency"),
            (disk.sync_latency, "disk.sync_latency"),
            (disk.sync_steady, "disk.sync_steady"),
            (disk.read_latency, "disk.read_latency"),
            (crash.down, "crash.down"),
            (load.think, "load.think"),
            (load.timeout, "load.timeout"),
            (load.latency, "load.latency"),
            (settings.election_timeout, "settings.election_timeout"),
            (settings.retransmit_after, "settings.retransmit_after"),
            (settings.retransmit_min, "settings.retransmit_min"),
            (settings.read_timeout, "settings.read_timeout"),
            (settings.proposal_timeout, "settings.proposal_timeout"),
            (settings.forward_retry, "settings.forward_retry"),
        ];
        let shares = [
            (network.loss_ppm, "network.loss_ppm"),
            (network.duplicate_ppm, "network.duplicate_ppm"),
            (network.reorder_ppm, "network.reorder_ppm"),
            (network.spike_ppm, "network.spike_ppm"),
            (network.old_ppm, "network.old_ppm"),
            (network.corrupt_ppm, "network.corrupt_ppm"),
            (network.misdirect_ppm, "network.misdirect_ppm"),
            (network.foreign_ppm, "network.foreign_ppm"),
            (network.noise.loss_ppm, "network.noise.loss_ppm"),
            (network.noise.duplicate_ppm, "network.noise.duplicate_ppm"),
            (network.noise.reorder_ppm, "network.noise.reorder_ppm"),
            (network.noise.spike_ppm, "network.noise.spike_ppm"),
            (crash.action_ppm, "crash.action_ppm"),
            (crash.disk_ppm, "crash.disk_ppm"),
            (crash.recovery_ppm, "crash.recovery_ppm"),
            (crash.transfer_ppm, "crash.transfer_ppm"),
            (crash.power_ppm, "crash.power_ppm"),
            (load.burst_ppm, "load.burst_ppm"),
            (load.sessionless_ppm, "load.sessionless_ppm"),
            (load.sticking_ppm, "load.sticking_ppm"),
        ];
        let is_whole = |bytes: u64| bytes.is_multiple_of(SECTOR as u64) && (4_096..=1 << 30).contains(&bytes);
        let (nodes, weights) = (self.voters.saturating_add(self.spares), load.weights);
        let is_rate = |rate: u64| rate == 0 || (1_000..=RATE_MAX).contains(&rate);
        // For snapshots, the highest number means never.
        let is_limit = |(name, value): (&String, &serde_json::Value)| {
            name.starts_with("snapshot_after_") || value.as_u64().is_none_or(|number| number <= RATE_MAX)
        };
        let rules = [
            ((1..=SCALE_MAX).contains(&self.scale), "scale", "must be from 1 to 1,024"),
            ((1..=15).contains(&self.voters), "voters", "must be from 1 to 15"),
            (nodes <= 15, "spares", "must be at most 15, together with the voters"),
            ((1..=1 << 32).contains(&self.events), "events", "must be from 1 to 2^32"),
            ((1..=100_000).contains(&self.lives), "lives", "must be from 1 to 100,000"),
            ((1..=100).contains(&network.asymmetry), "network.asymmetry", "must be from 1 to 100"),
            (
                is_rate(network.bytes_per_second),
                "network.bytes_per_second",
                "must be 0, or from 1,000 to 2^40",
            ),
            (is_rate(disk.bytes_per_second), "disk.bytes_per_second", "must be 0, or from 1,000 to 2^40"),
            (network.queue_bytes <= RATE_MAX, "network.queue_bytes", "must be at most 2^40"),
            ((1..=10_000).contains(&load.clients), "load.clients", "must be from 1 to 10,000"),
            (load.keys <= 1_000_000, "load.keys", "must be at most 1,000,000"),
            (load.timeout > 0, "load.timeout", "must be above zero"),
            (load.padding <= 1 << 20, "load.padding", "must be at most 2^20"),
            (weights.iter().all(|weight| *weight <= 1 << 20), "load.weights", "must be at most 2^20 each"),
            (weights.iter().any(|weight| *weight > 0), "load.weights", "must not all be zero"),
            (clock_ppm.len() == usize::from(nodes), "clock_ppm", "must have one number for each node"),
            (self.priorities.len() <= 15, "priorities", "must be at most 15"),
            (
                clock_ppm.iter().all(|ppm| ppm.unsigned_abs() < PPM as u32),
                "clock_ppm",
                "must be between -1,000,000 and 1,000,000",
            ),
            (
                is_whole(settings.segment_bytes),
                "settings.segment_bytes",
                "must be whole sectors, 4,096 to 2^30",
            ),
            (settings.to_map().iter().all(is_limit), "settings", "must be at most 2^40 each"),
            (faults.len() <= 100_000, "faults", "must be at most 100,000"),
            (faults.iter().all(Fault::is_possible), "faults", "must have spans of at most 2^36 microseconds"),
        ];
        check_all(&rules)?;
        check_all(
            &spans.map(|(span, setting)| (span <= SPAN_MAX, setting, "must be at most 2^36 microseconds")),
        )?;
        check_all(
            &shares.map(|(ppm, setting)| (u64::from(ppm) <= PPM, setting, "must be at most 1,000,000")),
        )?;
        settings.replica().validate()?;
        settings.wire().validate()
    }
}

/// Each rule has whether it holds, the name of its setting, and its text. The error is the first rule that does not hold.
pub(super) fn check_all(rules: &[(bool, &'static str, &'static str)]) -> Result<(), ConfigError> {
    let broken = rules.iter().find(|(holds, ..)| !holds);
    broken.map_or(Ok(()), |&(_, setting, rule)| Err(ConfigError { setting, rule }))
}

impl Fault {
    /// Whether its numbers are in their ranges.
    fn is_possible(&self) -> bool {
        let more = match self.what {
            FaultKind::Slow(_, factor) => u64::from(factor) << 20,
            FaultKind::ClockJump(_, by) | FaultKind::ClockBack(_, by) => by,
            FaultKind::StaleLeader(_) | FaultKind::OldAnswers => self.duration.saturating_mul(4),
            FaultKind::Kill(_)
            | FaultKind::PowerLoss(_)
            | FaultKind::KillThenPowerLoss(_)
            | FaultKind::ClusterPowerLoss
            | FaultKind::Pause(_)
            | FaultKind::DiskStall(_)
            | FaultKind::SyncError(_)
            | FaultKind::WriteError(_)
            | FaultKind::DiskFull(_)
            | FaultKind::DiskLow(_)
            | FaultKind::StateDamage(_)
            | FaultKind::ReadErrors(..)
            | FaultKind::Rot(..)
            | FaultKind::RotUnnoticed(..)
            | FaultKind::Snapshot(_)
            | FaultKind::Overtake
            | FaultKind::Tails
            | FaultKind::Forgotten
            | FaultKind::SetBack(_)
            | FaultKind::Change(_)
            | FaultKind::CutOffChange(_)
            | FaultKind::Retire(_)
            | FaultKind::CancelChange
            | FaultKind::Transfer(_)
            | FaultKind::Wipe(_)
            | FaultKind::StepDown
            | FaultKind::LeaderGone
            | FaultKind::LowerBounds(..)
            | FaultKind::Diverge(..)
            | FaultKind::Upgrade
            | FaultKind::Downgrade
            | FaultKind::Partition { .. }
            | FaultKind::Losses(_)
            | FaultKind::Hold { .. }
            | FaultKind::Clog { .. } => 0,
        };
        self.at.max(self.duration).max(more) <= SPAN_MAX
    }
}

/// How the faults of a run are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    /// Each kind is off half of the time.
    Swarm,
    /// Every kind is on.
    Everything,
    /// Only latency, so any failure is either a false alarm or a bug that needs no fault.
    Control,
    /// Latency only, and losses for a while.
    Losses,
    /// Only latency, and links whose bandwidth is too low for the traffic.
    Jam,
}

/// The links. Times are in microseconds, probabilities in parts per million of datagrams.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkSetup {
    /// The shortest time from one node to another.
    pub latency: u64,
    /// A random time up to this is added.
    pub jitter: u64,
    /// Each link multiplies latency and jitter by a factor, from 1 up to this.
    #[serde(default = "one")]
    pub asymmetry: u64,
    /// Datagrams that are lost.
    pub loss_ppm: u32,
    /// Datagrams that are delivered twice.
    pub duplicate_ppm: u32,
    /// Datagrams that are delayed, so that others overtake them.
    pub reorder_ppm: u32,
    /// Datagrams that are delayed by up to `spike`.
    pub spike_ppm: u32,
    /// See `spike_ppm`.
    pub spike: u64,
    /// Datagrams that are delivered twice, the second time up to `old` later, perhaps to or from another boot.
    pub old_ppm: u32,
    /// See `old_ppm`.
    pub old: u64,
    /// Datagrams in which a bit flips.
    pub corrupt_ppm: u32,
    /// Datagrams that reach another node.
    pub misdirect_ppm: u32,
    /// The bandwidth of a link, or 0 for no limit. Excess bytes wait at the sender.
    pub bytes_per_second: u64,
    /// How many bytes may wait for a link. Datagrams beyond this are lost.
    pub queue_bytes: u64,
    /// Messages that are followed by a message of another cluster whose members have the same numbers.
    pub foreign_ppm: u32,
    /// The network faults that continue among the healed nodes while they must converge.
    pub noise: Noise,
}

/// The network faults that continue after the healing, and that a cluster must tolerate. Probabilities are in parts per
/// million of datagrams.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Noise {
    /// Datagrams that are lost.
    pub loss_ppm: u32,
    /// Datagrams that are delivered twice.
    pub duplicate_ppm: u32,
    /// Datagrams that are delayed, so that others overtake them.
    pub reorder_ppm: u32,
    /// Datagrams that are delayed by up to `spike` microseconds.
    pub spike_ppm: u32,
    /// See `spike_ppm`.
    pub spike: u64,
}

impl NetworkSetup {
    /// The links of the healed core.
    #[must_use]
    pub(crate) fn healed(&self) -> NetworkSetup {
        let Noise { loss_ppm, duplicate_ppm, reorder_ppm, spike_ppm, spike } = self.noise;
        let (old_ppm, corrupt_ppm, misdirect_ppm) = (0, 0, 0);
        NetworkSetup {
            loss_ppm,
            duplicate_ppm,
            reorder_ppm,
            spike_ppm,
            spike,
            old_ppm,
            corrupt_ppm,
            misdirect_ppm,
            ..self.clone()
        }
    }
}

/// The most datagrams that may be lost, in parts per million, if the cluster must still work. An append with one entry must
/// arrive, and so must a piece of a snapshot of one kilobyte; senders make neither smaller. At most one of the datagrams of such
/// a message is lost on average, and one message in three arrives whole.
pub(super) fn mild_ppm_max(datagram_bytes_max: u64, padding: u64) -> u64 {
    let message = (padding + 128).max(1_024) + 256;
    let content = datagram_bytes_max.saturating_sub(63).max(1);
    (PPM / (message / content + 1)).min(100_000)
}

/// The disks. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskSetup {
    /// The longest time of an operation that is not a sync.
    pub write_latency: u64,
    /// The average time of a sync. `sync_steady` is added to it.
    pub sync_latency: u64,
    /// The time that every sync takes at least.
    pub sync_steady: u64,
    /// The average time of a read; one read in 64 takes up to eight election timeouts. 0: a read takes as long as a sync.
    pub read_latency: u64,
    /// A write, a creation and a sync take longer by the time that their bytes need at this rate. 0: bytes take no time.
    pub bytes_per_second: u64,
}

/// The random crashes during a run. Probabilities are in parts per million, times in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CrashSetup {
    /// Before an action is performed.
    pub action_ppm: u32,
    /// Before or inside a disk operation.
    pub disk_ppm: u32,
    /// Before or inside a disk operation of a recovery.
    pub recovery_ppm: u32,
    /// When a chunk of a long transfer (ten or more chunks) arrives. The sender or the receiver crashes.
    pub transfer_ppm: u32,
    /// In a hot window (a write is under way, or the node campaigns), a crash is this many times as likely.
    pub hot: u32,
    /// The fraction of these crashes that are power losses.
    pub power_ppm: u32,
    /// The average time for which the node stays down.
    pub down: u64,
}

/// The clients. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LoadSetup {
    /// The number of clients.
    pub clients: u32,
    /// The number of keys. With fewer keys, operations conflict more often.
    pub keys: u32,
    /// The average time between an answer and the next operation.
    pub think: u64,
    /// How often several operations follow an answer at once, in parts per million of answers.
    pub burst_ppm: u32,
    /// The most operations that follow at once.
    pub burst: u32,
    /// How long a client waits for an answer.
    pub timeout: u64,
    /// How often a client tries an operation at most. After a timeout, it tries another node.
    pub attempts: u32,
    /// The fraction of the clients that have no session, in parts per million.
    pub sessionless_ppm: u32,
    /// The fraction of the clients that stay with one node, whatever it answers, in parts per million.
    pub sticking_ppm: u32,
    /// Weights of put, delete, compare-and-set, increment, get.
    pub weights: [u32; 5],
    /// The longest network delay of a request or an answer.
    pub latency: u64,
    /// Commands are padded by up to this many bytes.
    pub padding: u64,
}

//! A setup: everything that a run starts from, as plain data. A setup that is printed as JSON and read again gives the same run.

use serde::{Deserialize, Serialize};

use crate::choices::{Choices, Decisions, PPM};
use crate::schedule::{Fault, FaultKind};

/// The longest span in a setup, in microseconds: about 19 hours. Sums and products of a few spans then fit into a number.
const SPAN_MAX: u64 = 1 << 36;

/// The cluster, load and faults of a run of a `Hunt`. Its fields are the keys of that run's [`Plan`](crate::Plan) file.
///
/// Times are in microseconds, and probabilities (`_ppm`) in parts per million. A number that a file omits in `network`, `disk` or
/// `crash` is 0, except for `asymmetry`, which is 1.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Setup {
    /// The seed of the random decisions during the run.
    pub seed: u64,
    /// The initial number of members. All of them are voters.
    pub voters: u8,
    /// The number of further nodes. Each waits to be added.
    #[serde(default)]
    pub spares: u8,
    /// The run consists of this many *lives*: clusters that run one after the other, each from its first start. The
    /// events, the horizon and the faults are divided among them.
    pub lives: u32,
    /// The fault phase ends after this many events.
    pub events: u64,
    /// The fault phase ends at this time at the latest, in microseconds.
    pub horizon: u64,
    /// The run ends with the fault phase. What the clients saw until then is checked, but progress is not. `shrink`
    /// sets this; remove it from a regression test.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_healing: bool,
    /// After the fault phase, all nodes are isolated from each other for this many microseconds. Then they are healed.
    pub outage: u64,
    /// The election timeout that the processes are told.
    pub election_timeout: u64,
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
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub priorities: Vec<u8>,
    /// The faults, in order of time.
    pub faults: Vec<Fault>,
    /// If present, the run makes these decisions, and uses the default answer for all others. The seed then determines
    /// only the nodes' election timeouts. [`Decisions`] lists the streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub decisions: Option<Decisions>,
}

fn one() -> u64 {
    1
}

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

    /// The setup of one life: its share of the time, and the faults that strike in it.
    #[doc(hidden)]
    #[must_use]
    pub fn of_life(&self, life: u32) -> Setup {
        let lives = u64::from(self.lives.max(1));
        let horizon = self.horizon / lives;
        let begin = horizon * u64::from(life);
        let mut own = Setup {
            lives: 1,
            events: self.events / lives,
            horizon,
            outage: self.outage / lives,
            ..self.clone()
        };
        own.faults.retain(|fault| (begin..begin + horizon).contains(&fault.at));
        own.faults.iter_mut().for_each(|fault| fault.at -= begin);
        own
    }

    /// Checks that a run can start from this setup, even if it was edited.
    ///
    /// # Errors
    /// If a value is not allowed. The error describes the first such value.
    pub fn validate(&self) -> Result<(), String> {
        let Setup { network, disk, crash, load, clock_ppm, faults, .. } = self;
        let spans = [
            (self.horizon, "horizon"),
            (self.outage, "outage"),
            (network.latency, "network.latency"),
            (network.jitter, "network.jitter"),
            (network.distance, "network.distance"),
            (network.far_distance, "network.far_distance"),
            (network.spike, "network.spike"),
            (network.old, "network.old"),
            (network.noise.spike, "network.noise.spike"),
            (disk.write_latency, "disk.write_latency"),
            (disk.sync_latency, "disk.sync_latency"),
            (crash.down, "crash.down"),
            (load.think, "load.think"),
            (load.timeout, "load.timeout"),
            (load.latency, "load.latency"),
        ];
        let shares = [
            (network.loss_ppm, "network.loss_ppm"),
            (network.duplicate_ppm, "network.duplicate_ppm"),
            (network.reorder_ppm, "network.reorder_ppm"),
            (network.spike_ppm, "network.spike_ppm"),
            (network.old_ppm, "network.old_ppm"),
            (network.corrupt_ppm, "network.corrupt_ppm"),
            (network.misdirect_ppm, "network.misdirect_ppm"),
            (network.noise.loss_ppm, "network.noise.loss_ppm"),
            (network.noise.duplicate_ppm, "network.noise.duplicate_ppm"),
            (network.noise.reorder_ppm, "network.noise.reorder_ppm"),
            (network.noise.spike_ppm, "network.noise.spike_ppm"),
            (crash.action_ppm, "crash.action_ppm"),
            (crash.disk_ppm, "crash.disk_ppm"),
            (crash.power_ppm, "crash.power_ppm"),
            (load.burst_ppm, "load.burst_ppm"),
            (load.sticking_ppm, "load.sticking_ppm"),
        ];
        let (nodes, weights) = (self.voters.saturating_add(self.spares), load.weights);
        let rules = [
            (
                (1_000..=SPAN_MAX).contains(&self.election_timeout),
                "election_timeout",
                "must be from 1,000 to 2^36",
            ),
            ((1..=15).contains(&self.voters), "voters", "must be from 1 to 15"),
            (nodes <= 15, "spares", "must be at most 15, together with the voters"),
            ((1..=1 << 32).contains(&self.events), "events", "must be from 1 to 2^32"),
            ((1..=100_000).contains(&self.lives), "lives", "must be from 1 to 100,000"),
            ((1..=100).contains(&network.asymmetry), "network.asymmetry", "must be from 1 to 100"),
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
            (faults.len() <= 100_000, "faults", "must be at most 100,000"),
            (faults.iter().all(Fault::is_possible), "faults", "must have spans of at most 2^36 microseconds"),
        ];
        let spans = spans.map(|(span, key)| (span <= SPAN_MAX, key, "must be at most 2^36 microseconds"));
        let shares = shares.map(|(ppm, key)| (u64::from(ppm) <= PPM, key, "must be at most 1,000,000"));
        let broken = rules.into_iter().chain(spans).chain(shares).find(|(holds, ..)| !holds);
        broken.map_or(Ok(()), |(_, key, rule)| Err(format!("`{key}` {rule}")))
    }
}

impl Fault {
    /// Whether its numbers are in their ranges.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the other kinds have no further span")]
    fn is_possible(&self) -> bool {
        let more = match self.what {
            FaultKind::Slow(_, factor) => u64::from(factor) << 20,
            FaultKind::ClockJump(_, by) => by,
            FaultKind::StaleLeader(_) | FaultKind::OldAnswers => self.duration.saturating_mul(4),
            _ => 0,
        };
        self.at.max(self.duration).max(more) <= SPAN_MAX
    }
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
    /// Every datagram takes this much longer, whatever the factor of its link is.
    pub distance: u64,
    /// The nodes that are far from the others, as bits.
    pub far: u16,
    /// A datagram between one of them and another node takes this much longer.
    pub far_distance: u64,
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
    /// The links after the healing.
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

/// The disks. Times are in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct DiskSetup {
    /// The longest time of an operation that is not a sync.
    pub write_latency: u64,
    /// The average time of a sync.
    pub sync_latency: u64,
}

/// The random crashes during a run. Probabilities are in parts per million, times in microseconds.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct CrashSetup {
    /// Before an action is performed.
    pub action_ppm: u32,
    /// Before or inside a disk operation.
    pub disk_ppm: u32,
    /// While the disk is at work, a crash is this many times as likely.
    pub hot: u32,
    /// The fraction of these crashes that are power losses.
    pub power_ppm: u32,
    /// The average time for which the node stays down.
    pub down: u64,
}

/// The clients. Times are in microseconds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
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
    /// The fraction of the clients that stay with one node, whatever it answers, in parts per million.
    pub sticking_ppm: u32,
    /// Weights of put, delete, compare-and-set, increment, get.
    pub weights: [u32; 5],
    /// The longest network delay of a request or an answer.
    pub latency: u64,
    /// Commands are padded by up to this many bytes.
    pub padding: u64,
}

//! All that a run starts from, by topic. Seeds draw it, and runs read it. `plan/file_keys.rs` converts it to and from a public plan.

use raft_core::ConfigError;
use raft_core::wire::LOSS_PERCENT_MAX;

use super::setup::{CONFIGURATION_BYTES, SPAN_MAX, check_all, mild_ppm_max};
use super::{CrashSetup, DiskSetup, Further, FurtherFault, LoadSetup, Mode, NetworkSetup, Settings};
use crate::choices::{Decisions, PPM};
use crate::schedule::{Fault, FaultKind};

/// The longest state. Each node has it in memory several times.
pub(crate) const STATE_BYTES_MAX: u64 = 256 << 20;

/// The padding of a command that is not one of the rare long ones, at most.
pub(crate) const USUAL_PADDING: u64 = 256;

/// Times are in microseconds, and sets of nodes are bits. [`Setup`](super::Setup) explains the fields without a comment.
#[derive(Clone, Debug)]
pub(crate) struct Spec {
    // The run.
    pub(crate) seed: u64,
    pub(crate) decisions: Option<Decisions>,
    pub(crate) mode: Mode,
    pub(crate) scale: u64,
    pub(crate) lives: u32,
    pub(crate) events: u64,
    pub(crate) horizon: u64,
    /// The random walks of its seed follow the run.
    pub(crate) has_walks: bool,
    /// The run is this walk alone. Of the other fields, only the scale and the number of a user's clients have an effect.
    pub(crate) walk: Option<crate::steps::Walk>,

    // Members.
    pub(crate) voters: u8,
    pub(crate) spares: u8,
    /// The spares that are learners from the beginning.
    pub(crate) learners: u16,
    /// So many more learners are members from the beginning, and never run.
    pub(crate) absent_learners: u8,
    /// The address of each member has at least so many bytes.
    pub(crate) address_bytes: u64,
    pub(crate) priorities: Vec<u8>,
    pub(crate) old_version: bool,
    /// The operator asks leaders that may be replaced for the members, and adds a voter after the healing.
    pub(crate) is_managed: bool,

    // Settings and hosts.
    pub(crate) settings: Settings,
    /// The setting of that name, instead of its default.
    pub(crate) snapshot_bytes_max: Option<u64>,
    /// The nodes that have other settings than the setup, and new ones at each start.
    pub(crate) varied: u16,
    /// See [`Spec::has_links`].
    pub(crate) linked: u16,
    /// Hosts tell their links to expect a loss of this many percent.
    pub(crate) loss_percent: u8,
    /// Hosts scrub their files, with this pause between two rounds.
    pub(crate) scrub_pause: Option<u64>,
    /// A host whose disk is too small for its own snapshot goes on without it. Otherwise its process ends.
    pub(crate) puts_off_snapshots: bool,
    /// After a pause, a host handles all that has waited before it asks for actions.
    pub(crate) polls_late: bool,

    // The network.
    pub(crate) network: NetworkSetup,
    /// Every datagram takes so much longer.
    pub(crate) distance: u64,
    /// The nodes that are far from the others.
    pub(crate) far: u16,
    /// A datagram between one of them and another node takes so much longer.
    pub(crate) far_distance: u64,

    // Disks and clocks.
    pub(crate) disk: DiskSetup,
    /// The size of each disk, until the operator enlarges it. None: there is no limit.
    pub(crate) disk_bytes: Option<u64>,
    /// Operations on a directory fail, sectors are written half, and identities decay.
    pub(crate) has_flaky_disks: bool,
    /// A node with a tail takes a snapshot while another one comes in, and its disk finishes the former just before the latter.
    pub(crate) has_racing_snapshots: bool,
    pub(crate) clock_ppm: Vec<i32>,
    pub(crate) excuses_stale_reads: bool,

    // State machines.
    /// Each snapshot has at least so many bytes.
    pub(crate) state_bytes: u64,
    /// During the chaos, a state machine takes so long for a command.
    pub(crate) apply_time: u64,
    /// State machines run beside their replicas.
    pub(crate) is_detached: bool,
    /// During the chaos, a work of such a state machine takes up to so long.
    pub(crate) work_time: u64,
    /// The state keeps the time, and some commands ask for a wake-up after so long; with 0, none does.
    pub(crate) wakes_after: Option<u64>,
    /// States are on disk, in the simulator's own store.
    pub(crate) is_on_disk: bool,
    /// During the chaos, operations of stores fail, and processes end in them.
    pub(crate) has_failing_stores: bool,
    /// The nodes that may lose their stores.
    pub(crate) loses_stores: u16,
    /// A wrong state has wrong data, and not only a wrong digest.
    pub(crate) has_wrong_answers: bool,

    // Clients.
    pub(crate) load: LoadSetup,
    /// Only so many commands in a million have the whole padding of the setup. 0: all may have it.
    pub(crate) long_ppm: u32,
    /// Clients share sessions, so that a session has several commands under way.
    pub(crate) shares_sessions: bool,
    /// During the chaos, a command comes this often, whether or not the earlier ones were answered. 0: none does.
    pub(crate) steady: u64,
    /// So many more commands come with each of those.
    pub(crate) steady_more: u8,
    /// During the chaos, each node gets a query this often. 0: it does not.
    pub(crate) steady_reads: u64,

    // Faults.
    pub(crate) faults: Vec<Fault>,
    /// Further faults, in order of time.
    pub(crate) further: Vec<FurtherFault>,
    pub(crate) crash: CrashSetup,
    /// Faults strike that no Raft can survive: disks decay, are set back and are wiped even if the others can't repair them, or nobody can
    /// notice it.
    pub(crate) is_reckless: bool,
    /// Disks decay and are set back before their last damage is repaired.
    pub(crate) damages_again: bool,
    pub(crate) laggard: bool,

    // After the chaos.
    pub(crate) skips_healing: bool,
    pub(crate) outage: u64,
    pub(crate) leftovers: bool,
    /// After the healing, a follower must catch up on a state of so many bytes under steady writes. 0: there is no such stage.
    pub(crate) catch_up_bytes: u64,
    /// That follower is back while the others still have the entries that it lacks.
    pub(crate) catches_up_by_log: bool,
    pub(crate) bad_link: bool,
    pub(crate) loses_leader: bool,
    pub(crate) loses_quorum: bool,
}

impl Spec {
    /// Whether the hosts have links. Otherwise they carry whole messages. Plans of 0.1 name the hosts as bits, and any bit counts for all.
    pub(crate) fn has_links(&self) -> bool {
        self.linked != 0
    }

    /// Founders and spares.
    pub(crate) fn nodes(&self) -> u8 {
        self.voters + self.spares
    }

    /// Adds a fault. The schedule is sorted after the last one.
    pub(super) fn add_fault(&mut self, at: u64, duration: u64, what: FaultKind) {
        self.faults.push(Fault { at, duration, what });
    }

    /// Replaces the first faults. Each new one has its beginning and its duration, in election timeouts.
    pub(super) fn open_with(&mut self, faults: [(u64, u64, FaultKind); 4]) {
        let timeout = self.settings.election_timeout;
        let end = 28 * timeout;
        self.faults.retain(|fault| fault.at > end);
        for (at, duration, what) in faults {
            self.add_fault(at * timeout, duration * timeout, what);
        }
    }

    /// No entry of the log is longer than this.
    pub(crate) fn entry_bytes_max(&self) -> u64 {
        self.load.padding + 512 * self.scale
    }

    /// Whether some nodes may be no members, or no longer.
    pub(crate) fn has_changes(&self) -> bool {
        let changes = |what: &FaultKind| {
            matches!(
                what,
                FaultKind::Change(_) | FaultKind::Wipe(_) | FaultKind::Retire(_) | FaultKind::CutOffChange(_)
            )
        };
        self.spares > 0 || self.faults.iter().any(|fault| changes(&fault.what))
    }

    /// Whether disks are set back to an older state.
    pub(crate) fn has_set_backs(&self) -> bool {
        self.faults.iter().any(|fault| matches!(fault.what, FaultKind::SetBack(_)))
    }

    /// By how many parts per million the fastest clock is faster than the slowest one, at most. None if a clock jumps ahead or changes its
    /// rate: then there is no such bound.
    pub(super) fn drift_ppm(&self) -> Option<u32> {
        let rates = || self.clock_ppm.iter().map(|ppm| PPM.saturating_add_signed((*ppm).into()));
        let (slowest, fastest) = (rates().min()?, rates().max()?);
        let ppm = ((fastest - slowest) * PPM).div_ceil(slowest) as u32;
        self.faults.iter().all(|fault| !fault.what.breaks_leases()).then_some(ppm)
    }

    /// Whether the clocks are as good as the nodes are told, so that their leases must hold.
    pub(crate) fn keeps_leases(&self) -> bool {
        self.drift_ppm().is_some_and(|ppm| Some(ppm) <= self.settings.lease_drift_ppm)
    }

    /// Whether the links always have only such faults as a cluster must tolerate.
    pub(crate) fn is_mild(&self) -> bool {
        let configuration = if self.has_changes() { CONFIGURATION_BYTES } else { 0 };
        let network = &self.network;
        let late = network.loss_ppm + network.spike_ppm + network.corrupt_ppm + network.misdirect_ppm;
        let datagram = self.settings.datagram_bytes_max / self.scale;
        u64::from(late) <= mild_ppm_max(datagram, self.load.padding + configuration)
    }

    /// The setup of one life: its share of the time, and the faults that strike in it.
    pub(crate) fn of_life(&self, life: u32) -> Spec {
        let lives = u64::from(self.lives.max(1));
        let horizon = self.horizon / lives;
        let begin = horizon * u64::from(life);
        let (events, outage) = (self.events / lives, self.outage / lives);
        let mut own = Spec { lives: 1, events, horizon, outage, ..self.clone() };
        own.faults.retain(|fault| (begin..begin + horizon).contains(&fault.at));
        for fault in &mut own.faults {
            fault.at -= begin;
        }
        own.further.retain(|fault| (begin..begin + horizon).contains(&fault.at));
        own.further.iter_mut().for_each(|fault| fault.at -= begin);
        if life > 0 {
            // That stage takes longer than all lives together.
            (own.catch_up_bytes, own.catches_up_by_log) = (0, false);
        }
        // Long commands take longer than all else in a life, so only the first lives have them.
        if life > 1 && std::mem::take(&mut own.long_ppm) > 0 {
            own.load.padding = own.load.padding.min(USUAL_PADDING);
        }
        own
    }

    /// Whether no fault strikes, links only take time, and clocks agree. Also, a message and its answer, the disk operations for
    /// them and the next heartbeat together take less than an election timeout.
    pub(crate) fn is_faultless(&self) -> bool {
        let Spec { settings, network, disk, crash, clock_ppm, faults, outage, laggard, leftovers, .. } = self;
        let links = NetworkSetup {
            latency: network.latency,
            jitter: network.jitter,
            asymmetry: network.asymmetry,
            spike: network.spike,
            old: network.old,
            ..NetworkSetup::default()
        };
        let crashes = [crash.action_ppm, crash.disk_ppm, crash.recovery_ppm, crash.transfer_ppm];
        let round_trip =
            2 * ((network.latency + network.jitter) * network.asymmetry.max(1) + self.longest_distance());
        let span = round_trip + 8 * (disk.write_latency + disk.sync_latency) + settings.heartbeat_interval;
        faults.is_empty()
            && self.further.is_empty()
            && (self.catch_up_bytes, self.steady, self.steady_reads, self.apply_time) == (0, 0, 0, 0)
            && self.disk_bytes.is_none()
            && !self.has_flaky_disks
            && !self.has_failing_stores
            // A spare may be added near the end and cut off, without a fault of the schedule: see `replicas/faults/late_news.rs`.
            && self.spares == 0
            && self.priorities.is_empty()
            && !self.bad_link
            && !self.loses_leader
            && !self.loses_quorum
            && !self.old_version
            && *outage == 0
            && !laggard
            && !leftovers
            && *network == links
            && crashes == [0; 4]
            && clock_ppm.iter().all(|ppm| *ppm == 0)
            && (disk.sync_steady, disk.bytes_per_second) == (0, 0)
            && span < settings.election_timeout
    }

    /// Checks the fields that [`Setup::validate`](super::Setup::validate) does not know.
    pub(crate) fn validate_additions(&self) -> Result<(), ConfigError> {
        let mistake_of_walk = self.walk.as_ref().and_then(crate::steps::Walk::mistake);
        let last = self.further.iter().map(|fault| fault.at).max().unwrap_or(0);
        let (span, bytes) = ("must be at most 2^36 microseconds", "must be at most 2^28");
        check_all(&[
            (self.longest_distance() <= SPAN_MAX, "deployment.distance", span),
            (self.steady <= SPAN_MAX, "deployment.steady", span),
            (self.steady_reads <= SPAN_MAX, "deployment.steady_reads", span),
            (self.apply_time <= SPAN_MAX, "deployment.apply_time", span),
            (self.work_time <= SPAN_MAX, "deployment.work_time", span),
            (self.wakes_after <= Some(SPAN_MAX), "deployment.wakes_after", span),
            (self.scrub_pause <= Some(SPAN_MAX), "deployment.scrub_pause", span),
            (self.scrub_pause != Some(0), "deployment.scrub_pause", "must be above zero"),
            (self.disk_bytes != Some(0), "deployment.disk_bytes", "must be above zero"),
            (last <= SPAN_MAX, "deployment.faults", span),
            (mistake_of_walk.is_none(), "deployment.walk", mistake_of_walk.unwrap_or_default()),
            (self.further.len() <= 1_000, "deployment.faults", "must be at most 1,000"),
            (self.loss_percent <= LOSS_PERCENT_MAX, "deployment.loss_percent", "must be at most 25"),
            (self.long_ppm <= 1_000_000, "deployment.long_ppm", "must be at most 1,000,000"),
            (self.state_bytes <= STATE_BYTES_MAX, "deployment.state_bytes", bytes),
            (self.catch_up_bytes <= STATE_BYTES_MAX, "deployment.catch_up_bytes", bytes),
            (self.snapshot_bytes_max != Some(0), "deployment.snapshot_bytes_max", "must be above zero"),
            (self.address_bytes <= 4_096, "deployment.address_bytes", "must be at most 4,096"),
        ])
    }

    /// Each `distance` that a run has.
    fn distances(&self) -> impl Iterator<Item = u64> {
        let route = |fault: &FurtherFault| {
            if let Further::Reroute(distance) = fault.what { Some(distance) } else { None }
        };
        self.further.iter().filter_map(route).chain([self.distance])
    }

    /// The most time that distance ever adds to a datagram.
    pub(crate) fn longest_distance(&self) -> u64 {
        let far = if self.far == 0 { 0 } else { self.far_distance };
        self.distances().fold(0, u64::max).saturating_add(far)
    }

    /// The least time that it ever adds.
    pub(crate) fn shortest_distance(&self) -> u64 {
        self.distances().fold(u64::MAX, u64::min)
    }

    /// Whether so many members, and the absent ones, may be too many for the 4 KiB in which a snapshot names them.
    pub(crate) fn may_overfill(&self, members: u64) -> bool {
        (members + u64::from(self.absent_learners)) * (self.address_bytes + 32) > 3_800
    }
}

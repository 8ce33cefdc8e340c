//! What a walk begins with. Its cluster is small, and each limit is either the default or so low that a few commands reach it.

use bytes::Bytes;
use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_core::{Config, Epoch, FeatureLevel, Span};
use raft_node::Limits;

use super::inputs::Input;
use super::ledger::{Ledger, Store};
use crate::dice::Dice;
use crate::steps::{Deployment, Timing};
use crate::world::{Drift, Inputs};
pub(super) use crate::world::{ELECTION_TIMEOUT, HEARTBEAT, MACHINES_MAX};

/// A clock goes back further than a walk lasts. No lease can survive a set-back that its node does not notice.
pub(super) const SET_BACK: u64 = 1 << 32;
/// Virtual files are in memory, so segments do not grow beyond this.
const SEGMENT_BYTES_MAX: u64 = 4 << 20;
/// Each member sends each digest to all others, so the nodes of a user compare their states at most every this many entries.
const USER_DIGEST_EVERY_MIN: u64 = 64;

pub(super) struct Settings {
    /// The first machines found the cluster: voters, and then learners.
    pub(super) voters: usize,
    pub(super) learners: usize,
    pub(super) machines: usize,
    pub(super) level: FeatureLevel,
    /// A forced bootstrap begins another one.
    pub(super) epoch: Epoch,
    /// Each start draws all its settings. Otherwise it gets `replica` and `journal`.
    pub(super) is_mixed: bool,
    pub(super) replica: ReplicaConfig,
    pub(super) journal: JournalConfig,
    /// By machine. With mixed settings, each start takes any of them.
    pub(super) priorities: [u8; MACHINES_MAX],
    /// Hosts say that they have links, which widens the windows. Messages are lost and reordered all the same, as the contract allows.
    pub(super) has_links: bool,
    /// Messages go through the real [`Links`](raft_core::wire::Links) instead, and the faults strike their datagrams.
    pub(super) has_wires: bool,
    /// Only the replicas talk to each other, as in a program with its own host. The messages between nodes could hide a mistake of theirs.
    pub(super) is_bare: bool,
    /// The machine that keeps flight recordings.
    pub(super) recorded: Option<usize>,
    /// Some commands have at least this many bytes. In few walks that is enough to be held by admission control.
    pub(super) padding: u64,
    /// Each snapshot of the ledger has at least this many bytes.
    pub(super) ballast: u64,
    /// The factor of all limits in bytes, for an application with long commands or a large state.
    pub(super) scale: u64,
    /// The empty state, and a new store if it is on disk.
    pub(super) ledger: Ledger,
    pub(super) store: Option<Store>,
    pub(super) has_oracles: bool,
    /// A copy of a disk crashes at each operation of each kind of batch that creates or removes a file.
    pub(super) tries_crash_points: bool,
    /// None under the shuffled schedule.
    pub(super) timing: Option<Timing>,
    pub(super) drift: Drift,
    /// Under the preset `lasting`, these decide the settings of each process instead.
    pub(super) deployment: Option<Deployment>,
    pub(super) seed: u64,
    /// The nodes run a user's state machine under short faults, so the settings that it cannot notice are cheap ones.
    pub(super) is_of_user: bool,
}

/// What one process starts with.
pub(super) struct ProcessSettings {
    pub(super) replica: ReplicaConfig,
    pub(super) journal: JournalConfig,
    pub(super) limits: Limits,
}

impl Settings {
    /// The seed draws the number of voters, unless it is given.
    pub(super) fn draw(voters: Option<u8>, d: &mut Dice) -> Settings {
        let drawn = d.pick(&[1, 1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
        let voters = voters.map_or(drawn, usize::from);
        let spares = d.place(if voters < 3 { 4 - voters } else { 2 });
        let machines = (voters + spares).clamp(2, voters.max(5));
        // The longest states fill several frames of a recording.
        let stretch = |bytes: u64| if bytes.is_multiple_of(4) { 4 * bytes } else { bytes };
        let ballast = if d.one_in(16) { stretch(d.below(100 << 10)) } else { d.octaves(8) };
        let is_mixed = d.one_in(4);
        let padding = if d.one_in(64) { 130 << (10 + d.below(2)) } else { 0 };
        let ledger = Ledger::new(d.one_in(3), filler(ballast));
        let estimate = d.pick(&[None, Some(1), Some(ballast), Some(1 << 30)]);
        let priorities = d.pick(&[1, 1, 1, 3]);
        Settings {
            voters,
            learners: d.place(machines - voters + 1),
            machines,
            is_mixed,
            epoch: Epoch(0),
            level: if d.one_in(4) { draw_level(d) } else { FeatureLevel::LATEST },
            replica: draw_replica(ballast, 1, d),
            journal: draw_journal(1, d),
            priorities: std::array::from_fn(
                |node| if node < machines { d.below(priorities) as u8 } else { 0 },
            ),
            has_links: padding > 0 || d.one_in(2),
            padding,
            ballast,
            scale: 1,
            store: d.one_in(2).then(|| Store::new(ledger.clone(), estimate)),
            ledger,
            recorded: Some(d.place(3 * machines)).filter(|node| *node < machines),
            has_oracles: d.one_in(4),
            has_wires: padding == 0 && d.one_in(8),
            tries_crash_points: d.one_in(4),
            is_bare: d.one_in(6),
            timing: None,
            drift: Drift::default(),
            deployment: None,
            seed: 0,
            is_of_user: false,
        }
    }

    /// These settings for a user's state machine, whose commands and states are `scale` times as long as usual. The checks that
    /// concern only this library are off, so that the time goes to the user's code.
    pub(super) fn for_application(self, scale: u64, is_of_user: bool, d: &mut Dice) -> Settings {
        let ballast = 1 << 10;
        Settings {
            learners: 0,
            level: FeatureLevel::LATEST,
            replica: draw_replica(ballast, scale, d),
            journal: draw_journal(scale, d),
            has_wires: self.has_wires && scale == 1 && !is_of_user,
            is_of_user,
            ballast,
            scale,
            store: None,
            recorded: None,
            has_oracles: false,
            tries_crash_points: false,
            is_bare: false,
            ..self
        }
    }

    /// These settings under the timed schedule. Half of such walks have real links, whose timers need real round trips. The rates
    /// grow with the length of an application's commands, as all limits in bytes do.
    pub(super) fn timed(self, mut timing: Timing, d: &mut Dice) -> Settings {
        timing.bytes_per_second *= self.scale;
        timing.disk_bytes_per_second *= self.scale;
        Settings {
            timing: Some(timing),
            drift: Drift::draw(timing.drift_ppm, d),
            has_wires: self.padding == 0 && self.scale == 1 && !self.is_of_user && d.one_in(2),
            ..self
        }
    }

    pub(super) fn for_start(&self, node: usize, d: &mut Dice) -> ProcessSettings {
        let (mut replica, mut journal) = (self.replica.clone(), self.journal.clone());
        replica.raft.priority = self.priorities[node];
        if self.is_mixed {
            (replica, journal) = (draw_replica(self.ballast, self.scale, d), draw_journal(self.scale, d));
            replica.session_bytes_max = self.scale * limit(d, 3, 10, replica.session_bytes_max / self.scale);
            replica.sessions_max = limit(d, 3, 3, replica.sessions_max as u64) as usize;
            let raft = &mut replica.raft;
            raft.priority = d.pick(&self.priorities[..self.machines]);
            raft.election_timeout = Span(HEARTBEAT * d.pick(&[3, 3, 4, 6]));
            raft.heartbeat_interval = Span(HEARTBEAT / d.pick(&[1, 1, 2]));
            raft.retransmit_after = Span(HEARTBEAT * d.pick(&[1, 1, 3]));
            raft.retransmit_min = Span(HEARTBEAT / d.pick(&[1, 20, 20]));
            raft.recall_timeout = Span(HEARTBEAT * d.pick(&[1, 1, 2]));
            replica.snapshot_after_percent = d.pick(&[0, 50, 50, 200]);
        }
        if self.is_of_user {
            replica.raft = self.with_usual_replication(replica.raft);
            replica.digest_every = replica.digest_every.max(USER_DIGEST_EVERY_MIN);
            journal.batch_bytes_max = self.scale * JournalConfig::default().batch_bytes_max;
        }
        replica.raft.lease_drift_ppm = replica.raft.lease_drift_ppm.map(|_| self.drift.bound_ppm());
        let usual = Limits::default();
        let stop_after = d.pick(&[usual.stop_after, Span(8 * ELECTION_TIMEOUT)]);
        ProcessSettings { replica, journal, limits: Limits { stop_after, ..usual } }
    }

    pub(super) fn has_priorities(&self) -> bool {
        self.priorities != [0; MACHINES_MAX]
    }

    /// Whether any node may have `quiescence` on.
    pub(super) fn may_quiesce(&self) -> bool {
        self.replica.raft.quiescence || self.is_mixed
    }

    /// An empty queue of inputs.
    pub(super) fn inputs(&self) -> Inputs<Input> {
        let mut inputs = Inputs::new(self.timing);
        let has_short_appends =
            self.replica.raft.append_bytes_max < self.scale * Config::default().append_bytes_max;
        inputs.keeps_order = has_short_appends || self.is_mixed;
        inputs
    }

    /// Draws the limits that an operator may change while a node runs.
    pub(super) fn with_limits(&self, config: Config, d: &mut Dice) -> Config {
        let config = with_limits(config, self.scale, d);
        if self.is_of_user { self.with_usual_replication(config) } else { config }
    }

    /// Small limits on appends and on the entry cache multiply the messages and the disk reads, and change nothing for a state machine.
    fn with_usual_replication(&self, config: Config) -> Config {
        let usual = Config::default();
        Config {
            append_bytes_max: self.scale * usual.append_bytes_max,
            window_bytes_max: self.scale * usual.window_bytes_max,
            cache_bytes_max: self.scale * usual.cache_bytes_max,
            ..config
        }
    }
}

impl ProcessSettings {
    /// How many bytes of applied entries make the snapshot due that follows one of this length.
    pub(super) fn snapshot_threshold(&self, length: u64, has_store: bool) -> u64 {
        let share = if has_store { 0 } else { length * self.replica.snapshot_after_percent / 100 };
        self.replica.snapshot_after_bytes.max(share)
    }

    /// The settings that change the course of a run most, for its trace.
    pub(super) fn words(&self) -> String {
        let Config { election_timeout, priority, quiescence, lease_drift_ppm, .. } = &self.replica.raft;
        let (timeout, has_leases) = (election_timeout.0 / 1_000, lease_drift_ppm.is_some());
        format!(
            "has the election timeout {timeout} ms, priority {priority}, quiescence {quiescence}, leases {has_leases}"
        )
    }
}

pub(super) fn draw_level(d: &mut Dice) -> FeatureLevel {
    FeatureLevel(d.below(u64::from(FeatureLevel::LATEST.0) + 1) as _)
}

pub(super) fn filler(bytes: u64) -> Bytes {
    vec![0x5a; bytes as usize].into()
}

/// A snapshot of `ballast` bytes has a few pieces.
fn draw_replica(ballast: u64, scale: u64, d: &mut Dice) -> ReplicaConfig {
    let usual = ReplicaConfig::default();
    let raft = Config {
        election_timeout: Span(ELECTION_TIMEOUT),
        heartbeat_interval: Span(HEARTBEAT),
        command_bytes_max: scale * usual.raft.command_bytes_max,
        chunk_bytes_max: (scale * (ballast + 160) / d.octaves(3)).min(1 << 20),
        lease_drift_ppm: d.one_in(3).then_some(0),
        quiescence: d.one_in(3),
        commit_notices: !d.one_in(6),
        catch_up_timeout: Span(ELECTION_TIMEOUT * (1 + d.octaves(4))),
        read_timeout: Span(ELECTION_TIMEOUT * (1 + d.octaves(4))),
        proposal_timeout: Span(ELECTION_TIMEOUT * (3 + d.octaves(5))),
        ..Config::default()
    };
    ReplicaConfig {
        raft: with_limits(raft, scale, d),
        sessions_max: limit(d, 6, 2, usual.sessions_max as u64) as usize,
        session_bytes_max: scale * limit(d, 6, 9, usual.session_bytes_max),
        tickets_max: limit(d, 16, 4, usual.tickets_max as u64) as usize,
        forwarding: !d.one_in(16),
        snapshot_after_bytes: scale * 16 * limit(d, 3, 8, usual.snapshot_after_bytes / 16),
        snapshot_after_terms: limit(d, 8, 2, usual.snapshot_after_terms as u64) as usize,
        forward_retry: Span(d.pick(&[HEARTBEAT / 2, 2 * HEARTBEAT])),
        digest_every: limit(d, 4, 4, usual.digest_every),
        ..usual
    }
}

fn draw_journal(scale: u64, d: &mut Dice) -> JournalConfig {
    let usual = JournalConfig::default();
    JournalConfig {
        segment_bytes: (scale * (2_048 << d.below(4))).min(SEGMENT_BYTES_MAX),
        batch_bytes_max: scale * limit(d, 3, 9, usual.batch_bytes_max),
        recovered_bytes_max: scale * limit(d, 2, 9, usual.recovered_bytes_max),
    }
}

fn with_limits(config: Config, scale: u64, d: &mut Dice) -> Config {
    let usual = Config::default();
    Config {
        append_bytes_max: scale * limit(d, 3, 9, usual.append_bytes_max),
        window_bytes_max: scale * limit(d, 4, 10, usual.window_bytes_max),
        uncommitted_bytes_max: scale * limit(d, 8, 11, usual.uncommitted_bytes_max),
        unsynced_bytes_max: scale * limit(d, 8, 11, usual.unsynced_bytes_max),
        apply_bytes_max: scale * limit(d, 3, 9, usual.apply_bytes_max),
        cache_bytes_max: scale * (limit(d, 2, 9, usual.cache_bytes_max) - 1),
        trailing_entries: d.pick(&[0, 0, 0, 0, 1, 3, 8, usual.trailing_entries]),
        pinned_bytes_max: scale * (limit(d, 2, 8, usual.pinned_bytes_max) - 1),
        reads_max: limit(d, 6, 2, usual.reads_max as u64) as usize,
        proposals_max: limit(d, 12, 3, usual.proposals_max as u64) as usize,
        ..config
    }
}

/// In one of this many cases, a limit is below 2 to the power of `octaves`.
#[inline(never)]
fn limit(d: &mut Dice, cases: u64, octaves: u64, usual: u64) -> u64 {
    if d.one_in(cases) { d.octaves(octaves) } else { usual }
}

//! What a walk begins with. Its cluster is small, and each limit is either the default or so low that a few commands reach it.

use bytes::Bytes;
use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_core::{Config, Epoch, FeatureLevel, Span};

use super::ledger::{Ledger, Store};
use crate::dice::Dice;

/// In microseconds. Time costs heartbeats, so there are as few as the core allows.
pub(super) const HEARTBEAT: u64 = 100_000;
pub(super) const ELECTION_TIMEOUT: u64 = 3 * HEARTBEAT;

/// A clock goes back further than a walk lasts. No lease can survive a set-back that its node does not notice.
pub(super) const SET_BACK: u64 = 1 << 32;

pub(super) const MACHINES_MAX: usize = 5;

pub(super) struct Settings {
    /// The first machines found the cluster: voters, and then learners.
    pub(super) voters: usize,
    pub(super) learners: usize,
    pub(super) machines: usize,
    pub(super) level: FeatureLevel,
    /// A forced bootstrap begins another one.
    pub(super) epoch: Epoch,
    /// Each start draws its own `sessions_max` and `session_bytes_max`.
    pub(super) varies_sessions: bool,
    pub(super) replica: ReplicaConfig,
    pub(super) journal: JournalConfig,
    pub(super) priorities: [u8; MACHINES_MAX],
    /// Hosts say that they have links, which widens the windows. Messages are lost and reordered all the same, as the contract allows.
    pub(super) has_links: bool,
    /// Hosts have real [`Links`](raft_core::wire::Links) instead, and the faults strike their datagrams.
    pub(super) has_wires: bool,
    /// If there is such a machine, it keeps flight recordings.
    pub(super) recorded: usize,
    /// Some commands have at least so many bytes. In few walks that is enough to be held by admission control.
    pub(super) padding: u64,
    /// Each snapshot has at least so many bytes.
    pub(super) ballast: u64,
    /// The empty state, and a new store if it is on disk.
    pub(super) ledger: Ledger,
    pub(super) store: Option<Store>,
    pub(super) has_oracles: bool,
}

impl Settings {
    /// How many bytes of applied entries make the snapshot due that follows one of this length.
    pub(super) fn snapshot_threshold(&self, length: u64) -> u64 {
        let share = if self.store.is_some() { 0 } else { length * self.replica.snapshot_after_percent / 100 };
        self.replica.snapshot_after_bytes.max(share)
    }

    /// The kept plans of walks depend on the order of these draws, so a new one goes last.
    pub(super) fn draw(d: &mut Dice) -> Settings {
        let voters = d.pick(&[1, 1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3, 3, 3, 3, 4, 5]);
        let machines = (voters + d.place(if voters < 3 { 4 - voters } else { 2 })).clamp(2, MACHINES_MAX);
        // The longest states fill several frames of a recording.
        let stretch = |bytes: u64| if bytes.is_multiple_of(4) { 4 * bytes } else { bytes };
        let ballast = if d.one_in(16) { stretch(d.below(100 << 10)) } else { d.octaves(8) };
        let varies_sessions = d.one_in(12);
        let padding = if d.one_in(64) { 130 << (10 + d.below(2)) } else { 0 };
        let ledger = Ledger::new(d.one_in(3), filler(ballast));
        let estimate = d.pick(&[None, Some(1), Some(ballast), Some(1 << 30)]);
        let (usual, journal, priorities) =
            (ReplicaConfig::default(), JournalConfig::default(), d.pick(&[1, 1, 1, 3]));
        Settings {
            voters,
            learners: d.place(machines - voters + 1),
            machines,
            varies_sessions,
            epoch: Epoch(0),
            level: if d.one_in(4) { draw_level(d) } else { FeatureLevel::LATEST },
            replica: ReplicaConfig {
                raft: with_limits(draw_options(d, ballast), d),
                sessions_max: limit(d, 6, 2, usual.sessions_max as u64) as usize,
                session_bytes_max: limit(d, if varies_sessions { 1 } else { 6 }, 9, usual.session_bytes_max),
                tickets_max: limit(d, 16, 4, usual.tickets_max as u64) as usize,
                forwarding: !d.one_in(16),
                snapshot_after_bytes: 16 * limit(d, 3, 8, usual.snapshot_after_bytes / 16),
                snapshot_after_percent: usual.snapshot_after_percent,
                snapshot_after_terms: limit(d, 8, 2, usual.snapshot_after_terms as u64) as usize,
                forward_retry: Span(d.pick(&[HEARTBEAT / 2, 2 * HEARTBEAT])),
                digest_every: limit(d, 4, 4, usual.digest_every),
                ..usual
            },
            journal: JournalConfig {
                segment_bytes: 2_048 << d.below(4),
                batch_bytes_max: limit(d, 3, 9, journal.batch_bytes_max),
                recovered_bytes_max: limit(d, 2, 9, journal.recovered_bytes_max),
            },
            priorities: [(); MACHINES_MAX].map(|()| d.below(priorities) as u8),
            has_links: padding > 0 || d.one_in(2),
            padding,
            ballast,
            store: d.one_in(2).then(|| Store::new(ledger.clone(), estimate)),
            ledger,
            recorded: d.place(3 * machines),
            has_oracles: d.one_in(4),
            has_wires: padding == 0 && d.one_in(8),
        }
    }
}

pub(super) fn draw_level(d: &mut Dice) -> FeatureLevel {
    FeatureLevel(d.below(u64::from(FeatureLevel::LATEST.0) + 1) as _)
}

pub(super) fn filler(bytes: u64) -> Bytes {
    vec![0x5a; bytes as usize].into()
}

/// What all members have in common. A snapshot has a few pieces.
fn draw_options(d: &mut Dice, ballast: u64) -> Config {
    Config {
        election_timeout: Span(ELECTION_TIMEOUT),
        heartbeat_interval: Span(HEARTBEAT),
        chunk_bytes_max: (ballast + 160) / d.octaves(3),
        lease_drift_ppm: d.one_in(3).then_some(0),
        quiescence: d.one_in(3),
        commit_notices: !d.one_in(6),
        catch_up_timeout: Span(ELECTION_TIMEOUT * (1 + d.octaves(4))),
        read_timeout: Span(ELECTION_TIMEOUT * (1 + d.octaves(4))),
        proposal_timeout: Span(ELECTION_TIMEOUT * (3 + d.octaves(5))),
        ..Config::default()
    }
}

/// Draws the limits in which members may differ.
pub(super) fn with_limits(config: Config, d: &mut Dice) -> Config {
    let usual = Config::default();
    Config {
        append_bytes_max: limit(d, 3, 9, usual.append_bytes_max),
        window_bytes_max: limit(d, 4, 10, usual.window_bytes_max),
        uncommitted_bytes_max: limit(skip_limit(d, 4, 3), 8, 11, usual.uncommitted_bytes_max),
        unsynced_bytes_max: limit(d, 8, 11, usual.unsynced_bytes_max),
        apply_bytes_max: limit(d, 3, 9, usual.apply_bytes_max),
        cache_bytes_max: limit(skip_limit(d, 3, 9), 2, 9, usual.cache_bytes_max) - 1,
        trailing_entries: skip_limit(d, 2, 2).pick(&[0, 0, 0, 0, 1, 3, 8, usual.trailing_entries]),
        pinned_bytes_max: limit(d, 2, 8, usual.pinned_bytes_max) - 1,
        reads_max: limit(d, 6, 2, usual.reads_max as u64) as usize,
        proposals_max: limit(d, 12, 3, usual.proposals_max as u64) as usize,
        ..config
    }
}

/// Discards the draws for a limit that only 0.1 had, so that saved walks keep their other settings.
fn skip_limit(d: &mut Dice, cases: u64, octaves: u64) -> &mut Dice {
    limit(d, cases, octaves, 0);
    d
}

/// In one case of so many, a limit is below 2 to this power.
#[inline(never)]
fn limit(d: &mut Dice, cases: u64, octaves: u64, usual: u64) -> u64 {
    if d.one_in(cases) { d.octaves(octaves) } else { usual }
}

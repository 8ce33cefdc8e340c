//! The settings of a node: as data, in the types of the core, and as they are drawn.

use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_core::wire::{DATAGRAM_BYTES_MIN, WireConfig};
use raft_core::{Config, FeatureLevel, Span};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::is_zero;
use crate::choices::Draw;

/// The largest segment that is drawn.
const SEGMENT_BYTES_MAX: u64 = 256 << 10;

/// The settings of a node, as plain numbers. Times are in microseconds. A setting that a file omits has its default
/// value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[allow(missing_docs)] // The names are those of the settings of raft-core.
pub struct Settings {
    pub election_timeout: u64,
    pub heartbeat_interval: u64,
    pub retransmit_after: u64,
    pub append_bytes_max: u64,
    pub window_bytes_max: u64,
    pub uncommitted_bytes_max: u64,
    pub command_bytes_max: u64,
    pub unsynced_bytes_max: u64,
    pub apply_bytes_max: u64,
    pub reads_max: u64,
    pub read_timeout: u64,
    pub proposal_timeout: u64,
    pub proposals_max: u64,
    pub sessions_max: u64,
    pub session_bytes_max: u64,
    pub tickets_max: u64,
    pub forwarding: bool,
    pub forward_retry: u64,
    pub digest_every: u64,
    pub segment_bytes: u64,
    pub batch_bytes_max: u64,
    pub retransmit_min: u64,
    pub cache_bytes_max: u64,
    pub chunk_bytes_max: u64,
    pub trailing_entries: u64,
    pub pinned_bytes_max: u64,
    pub commit_notices: bool,
    pub snapshot_after_bytes: u64,
    pub snapshot_after_terms: u64,
    pub recovered_bytes_max: u64,
    pub datagram_bytes_max: u64,
    pub message_bytes_max: u64,
    pub recall_timeout: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_drift_ppm: Option<u32>,
    #[serde(default, skip_serializing_if = "is_zero")]
    pub quiescence: bool,
}

/// Those of a host that changes none, but for the size of a segment: the files of a simulated disk are in memory.
impl Default for Settings {
    fn default() -> Settings {
        let replica = ReplicaConfig::default();
        let (raft, journal, wire) = (&replica.raft, JournalConfig::default(), WireConfig::default());
        Settings {
            election_timeout: raft.election_timeout.0,
            heartbeat_interval: raft.heartbeat_interval.0,
            retransmit_after: raft.retransmit_after.0,
            append_bytes_max: raft.append_bytes_max,
            window_bytes_max: raft.window_bytes_max,
            uncommitted_bytes_max: raft.uncommitted_bytes_max,
            command_bytes_max: raft.command_bytes_max,
            unsynced_bytes_max: raft.unsynced_bytes_max,
            apply_bytes_max: raft.apply_bytes_max,
            reads_max: raft.reads_max as u64,
            read_timeout: raft.read_timeout.0,
            proposal_timeout: raft.proposal_timeout.0,
            proposals_max: raft.proposals_max as u64,
            sessions_max: replica.sessions_max as u64,
            session_bytes_max: replica.session_bytes_max,
            tickets_max: replica.tickets_max as u64,
            forwarding: replica.forwarding,
            forward_retry: replica.forward_retry.0,
            digest_every: replica.digest_every,
            segment_bytes: 32 << 10,
            batch_bytes_max: journal.batch_bytes_max,
            retransmit_min: raft.retransmit_min.0,
            cache_bytes_max: raft.cache_bytes_max,
            chunk_bytes_max: raft.chunk_bytes_max,
            trailing_entries: raft.trailing_entries,
            pinned_bytes_max: raft.pinned_bytes_max,
            commit_notices: raft.commit_notices,
            snapshot_after_bytes: replica.snapshot_after_bytes,
            snapshot_after_terms: replica.snapshot_after_terms as u64,
            recovered_bytes_max: journal.recovered_bytes_max,
            datagram_bytes_max: wire.datagram_bytes_max as u64,
            message_bytes_max: wire.message_bytes_max as u64,
            recall_timeout: raft.recall_timeout.0,
            lease_drift_ppm: raft.lease_drift_ppm,
            quiescence: raft.quiescence,
        }
    }
}

impl Settings {
    /// The settings that differ from the standard, as `name value`.
    #[must_use]
    pub fn changed(&self) -> Vec<String> {
        let standard = Settings::default().to_map();
        let ours = self.to_map();
        let changed = ours.iter().filter(|(name, value)| standard.get(*name) != Some(*value));
        changed.map(|(name, value)| format!("{name} {value}")).collect()
    }

    /// The same settings, with the standard value for some of those that [`Settings::changed`] names.
    #[must_use]
    #[doc(hidden)]
    #[inline]
    pub fn with_standard(&self, changed: &[String]) -> Settings {
        let standard = Settings::default().to_map();
        let mut ours = self.to_map();
        for name in changed.iter().filter_map(|changed| changed.split(' ').next()) {
            match standard.get(name) {
                Some(value) => ours.insert(name.to_owned(), value.clone()),
                None => ours.remove(name),
            };
        }
        serde_json::from_value(Value::Object(ours)).expect("each name has a value of its type")
    }

    pub(super) fn to_map(&self) -> Map<String, Value> {
        match serde_json::to_value(self) {
            Ok(Value::Object(map)) => map,
            other => unreachable!("a struct of plain data is an object: {other:?}"),
        }
    }

    /// The settings of the core and the replica.
    #[must_use]
    pub fn replica(&self) -> ReplicaConfig {
        let raft = Config {
            election_timeout: Span(self.election_timeout),
            heartbeat_interval: Span(self.heartbeat_interval),
            priority: 0,
            retransmit_after: Span(self.retransmit_after),
            retransmit_min: Span(self.retransmit_min),
            recall_timeout: Span(self.recall_timeout),
            cache_bytes_max: self.cache_bytes_max,
            chunk_bytes_max: self.chunk_bytes_max,
            snapshot_bytes_max: raft_core::Config::default().snapshot_bytes_max,
            trailing_entries: self.trailing_entries,
            pinned_bytes_max: self.pinned_bytes_max,
            commit_notices: self.commit_notices,
            append_bytes_max: self.append_bytes_max,
            window_bytes_max: self.window_bytes_max,
            uncommitted_bytes_max: self.uncommitted_bytes_max,
            command_bytes_max: self.command_bytes_max,
            unsynced_bytes_max: self.unsynced_bytes_max,
            apply_bytes_max: self.apply_bytes_max,
            // Long enough for a node that can catch up at all, and short enough to end in most runs.
            catch_up_timeout: Span(20 * self.election_timeout),
            lease_drift_ppm: self.lease_drift_ppm,
            quiescence: self.quiescence,
            feature_level: FeatureLevel::LATEST,
            reads_max: count(self.reads_max),
            read_timeout: Span(self.read_timeout),
            proposal_timeout: Span(self.proposal_timeout),
            proposals_max: count(self.proposals_max),
        };
        ReplicaConfig {
            raft,
            sessions_max: count(self.sessions_max),
            session_bytes_max: self.session_bytes_max,
            early_session_limits: None,
            tickets_max: count(self.tickets_max),
            forwarding: self.forwarding,
            forward_retry: Span(self.forward_retry),
            digest_every: self.digest_every,
            build: 0,
            snapshot_after_bytes: self.snapshot_after_bytes,
            // These runs aim at frequent transfers of large snapshots. The walks use the default.
            snapshot_after_percent: 0,
            snapshot_after_terms: count(self.snapshot_after_terms),
        }
    }

    /// A cluster of this size compares its states within this time of a write.
    pub(crate) fn comparison_interval(&self, members: u64) -> u64 {
        self.election_timeout.saturating_mul(4).min(2_000_000) * (members * (members - 1)).div_ceil(20).max(1)
    }

    /// The settings of the journal.
    #[must_use]
    pub fn journal(&self) -> JournalConfig {
        JournalConfig {
            segment_bytes: self.segment_bytes,
            batch_bytes_max: self.batch_bytes_max,
            recovered_bytes_max: self.recovered_bytes_max,
        }
    }

    /// The settings of the codec.
    #[must_use]
    pub fn wire(&self) -> WireConfig {
        WireConfig {
            datagram_bytes_max: count(self.datagram_bytes_max),
            message_bytes_max: count(self.message_bytes_max),
        }
    }
}

/// Converts a limit to a size in memory.
fn count(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// The settings of a run: every limit from its minimum up. The order of the draws matters: a decision depends on its place in the
/// stream.
pub(super) fn draw(d: &mut Draw<'_>) -> Settings {
    let timeout = d.log_uniform(30_000, 1_000_000);
    let heartbeat = timeout / d.between(3, 12);
    let command_bytes_max = d.log_uniform(160, 1 << 20);
    let append_bytes_max = d.log_uniform(1, 64 << 10);
    // Room for the largest append and the largest piece of a snapshot.
    let message_bytes_max =
        append_bytes_max + command_bytes_max + (64 << 10) + d.log_uniform(1 << 10, 1 << 16);
    // Snapshots, memory and repair have a stream of their own, so that they changed no older draw.
    let memory = d.stream("memory", 0, 0);
    let recall = d.stream("recall", 0, 0);
    // One run in six takes no snapshots.
    let takes_none = d.of(memory).below(6) == 0;
    // Half of the runs have small pieces, so that transfers have many pieces and can be interrupted.
    let piece_bytes_max = if d.of(memory).below(2) == 0 { 1 << 10 } else { 64 << 10 };
    // Digests have a stream of their own too. Their messages must not outnumber the others.
    let digests = d.stream("digests", 0, 0);
    Settings {
        digest_every: if d.of(digests).below(4) == 0 { 0 } else { d.of(digests).log_uniform(4, 256) },
        retransmit_min: d.of(memory).log_uniform(100, timeout / 4),
        cache_bytes_max: if d.of(memory).below(4) == 0 { 0 } else { d.of(memory).log_uniform(64, 1 << 20) },
        chunk_bytes_max: d.of(memory).log_uniform(64, piece_bytes_max),
        trailing_entries: if d.of(memory).below(2) == 0 { 0 } else { d.of(memory).log_uniform(1, 2_000) },
        pinned_bytes_max: d.of(memory).log_uniform(1, 1 << 20),
        snapshot_after_bytes: if takes_none { u64::MAX } else { d.of(memory).log_uniform(200, 64 << 10) },
        snapshot_after_terms: if takes_none { u64::MAX } else { d.of(memory).log_uniform(2, 1 << 10) },
        recovered_bytes_max: if d.of(memory).below(4) == 0 {
            0
        } else {
            d.of(memory).log_uniform(64, 1 << 20)
        },
        commit_notices: d.of(memory).below(4) != 0,
        election_timeout: timeout,
        heartbeat_interval: heartbeat,
        retransmit_after: d.between(timeout / 8, timeout),
        append_bytes_max,
        window_bytes_max: d.log_uniform(1, 1 << 20),
        uncommitted_bytes_max: d.log_uniform(64, 1 << 20),
        command_bytes_max,
        unsynced_bytes_max: d.log_uniform(64, 1 << 20),
        apply_bytes_max: d.log_uniform(1, 1 << 20),
        reads_max: d.log_uniform(1, 1 << 10),
        read_timeout: timeout * d.between(1, 10),
        proposal_timeout: timeout * d.between(1, 20),
        proposals_max: d.log_uniform(1, 1 << 10),
        sessions_max: d.log_uniform(2, 64),
        session_bytes_max: d.log_uniform(64, 1 << 16),
        tickets_max: d.log_uniform(2, 1 << 10),
        forwarding: d.below(4) != 0,
        forward_retry: d.between(timeout / 8, timeout * 2),
        segment_bytes: 512 * d.log_uniform(8, SEGMENT_BYTES_MAX / 512),
        batch_bytes_max: d.log_uniform(1, 64 << 10),
        datagram_bytes_max: d.log_uniform(DATAGRAM_BYTES_MIN as u64, 1_400),
        message_bytes_max,
        recall_timeout: if d.of(recall).below(4) == 0 { 0 } else { timeout / d.of(recall).between(2, 8) },
        lease_drift_ppm: None,
        quiescence: false,
    }
}

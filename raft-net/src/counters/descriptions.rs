//! What each metric means. `docs/metrics.md` is generated from this.

use metrics::{describe_counter, describe_gauge, describe_histogram};

/// The kind of a metric.
enum Kind {
    Gauge,
    Counter,
    Histogram,
}

/// All metrics: kind, name, meaning.
const DESCRIPTIONS: &[(Kind, &str, &str)] = &[
    (Kind::Gauge, "raft_term", "The current term."),
    (Kind::Gauge, "raft_commit_index", "The last entry that this node knows to be committed."),
    (Kind::Gauge, "raft_applied_index", "The last entry that this node has applied."),
    (Kind::Gauge, "raft_is_leader", "1 when leading."),
    (Kind::Gauge, "raft_safety_broken", "1 after the first proof that the cluster's safety is broken."),
    (
        Kind::Gauge,
        "raft_disk_low",
        "1 while the disk has less room than its reserve, and the node takes no new commands.",
    ),
    (Kind::Counter, "raft_elections_total", "Changes of leader seen."),
    (
        Kind::Counter,
        "raft_requests_total",
        "Proposals and linearizable queries, by outcome: done, opened, closed, answered, lost, unknown, refused or expired.",
    ),
    (
        Kind::Histogram,
        "raft_proposal_seconds",
        "The time from a command's arrival at this node to its response, with all tries of a client.",
    ),
    (
        Kind::Histogram,
        "raft_apply_seconds",
        "The time of the state machine for an entry: the mean of each batch, with its queries and its commit to a store.",
    ),
    (
        Kind::Gauge,
        "raft_follower_lag_entries",
        "Entries of this leader that the peer has not acknowledged; 0 at other nodes. For a peer that has never answered this leader, only those that came since it was first asked.",
    ),
    (Kind::Gauge, "raft_sessions", "Open sessions of clients."),
    (
        Kind::Counter,
        "raft_snapshots_written_total",
        "Snapshots, checkpoints and copies of the state that this node has written.",
    ),
    (
        Kind::Counter,
        "raft_snapshots_restored_total",
        "Snapshots that have replaced the state: those of a leader, and this node's own at its start.",
    ),
    (Kind::Counter, "raft_snapshot_sent_bytes_total", "Bytes of snapshots that were sent to other members."),
    (Kind::Counter, "raft_disk_batches_total", "Batches of the journal."),
    (Kind::Counter, "raft_disk_syncs_total", "Syncs of the journal."),
    (Kind::Counter, "raft_disk_bytes_total", "Bytes that the journal wrote, with padding."),
    (Kind::Counter, "raft_disk_entries_total", "Entries made durable."),
    (
        Kind::Counter,
        "raft_disk_scrubbed_bytes_total",
        "Bytes of the log and the snapshot that were read again and checked.",
    ),
    (
        Kind::Counter,
        "raft_disk_damaged_files_total",
        "Files that this check has found damaged. The node replaces them; check the disk.",
    ),
    (Kind::Histogram, "raft_disk_batch_seconds", "The time of each batch."),
    (Kind::Histogram, "raft_disk_sync_seconds", "The time of the slowest sync of each batch."),
    (Kind::Counter, "raft_datagrams_in_total", "Datagrams that arrived, valid or not."),
    (Kind::Counter, "raft_datagrams_out_total", "Datagrams handed to the kernel."),
    (
        Kind::Counter,
        "raft_datagrams_unsent_total",
        "Datagrams that were not sent: no room, too large, or no route.",
    ),
    (
        Kind::Gauge,
        "raft_link_up",
        "1 while the peer answers on its link; 0 if it is out of reach, or has no links. An idle link keeps its last value.",
    ),
    (Kind::Gauge, "raft_link_round_trip_seconds", "The usual round trip to the peer, without its disk."),
    (Kind::Gauge, "raft_link_window_bytes", "The congestion window to the peer."),
    (
        Kind::Gauge,
        "raft_link_queue_bytes",
        "Bytes for the peer that wait in its link, or are not acknowledged yet.",
    ),
    (Kind::Counter, "raft_link_packets_sent_total", "Packets with messages that were sent to the peer."),
    (Kind::Counter, "raft_link_packets_lost_total", "Those of them that were lost."),
    (Kind::Counter, "raft_receive_errors_total", "Failed reads from the socket."),
    (Kind::Counter, "raft_dropped_total", "Received datagrams and messages that were dropped, by reason."),
    (
        Kind::Counter,
        "raft_violations_total",
        "Messages that break a rule of Raft, by kind; a kind appears with its first violation.",
    ),
];

pub(super) fn describe() {
    for (kind, name, meaning) in DESCRIPTIONS {
        match kind {
            Kind::Gauge => describe_gauge!(*name, *meaning),
            Kind::Counter => describe_counter!(*name, *meaning),
            Kind::Histogram => describe_histogram!(*name, *meaning),
        }
    }
}

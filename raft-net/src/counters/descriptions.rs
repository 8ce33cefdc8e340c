//! What each metric means. `docs/reference/metrics.md` is generated from this.

use metrics::{describe_counter, describe_gauge, describe_histogram};

const GAUGES: &[(&str, &str)] = &[
    ("raft_term", "The current term."),
    ("raft_commit_index", "The last entry that this node knows to be committed."),
    ("raft_applied_index", "The last entry that this node has applied."),
    ("raft_is_leader", "1 when leading."),
    ("raft_has_leader", "1 while this node knows the leader of its term, which may be the node itself."),
    ("raft_member", "1 for each member, including this node, and 0 for a former member."),
    ("raft_voter", "1 for each member that votes, and 0 for a learner or a former member."),
    ("raft_abstaining", "1 while this node's log is damaged or rolled back, and not repaired yet."),
    ("raft_safety_broken", "1 after the first proof that the cluster's safety is broken."),
    ("raft_disk_low", "1 while the disk has less room than its reserve, and the node takes no new commands."),
    ("raft_sessions", "Open sessions of clients."),
    (
        "raft_follower_lag_entries",
        "Entries of this leader that the peer has not acknowledged; 0 at other nodes. For a peer that has never answered this leader, only those that came since it was first asked.",
    ),
    (
        "raft_link_up",
        "1 while the peer answers on its link; 0 if it is out of reach, or has no links. An idle link keeps its last value.",
    ),
    ("raft_link_round_trip_seconds", "The usual round trip to the peer, without its disk."),
    ("raft_link_window_bytes", "The congestion window to the peer."),
    ("raft_link_queue_bytes", "Bytes for the peer that wait in its link, or are not acknowledged yet."),
];

const COUNTERS: &[(&str, &str)] = &[
    ("raft_elections_total", "Changes of leader seen."),
    (
        "raft_requests_total",
        "Proposals and linearizable queries, by outcome: done, opened, closed, answered, lost, unknown, refused or expired. A call of a `Client` counts once, whatever its retries.",
    ),
    (
        "raft_snapshots_written_total",
        "Snapshots, checkpoints and copies of the state that this node has written.",
    ),
    (
        "raft_snapshots_restored_total",
        "Snapshots that have replaced the state: those of a leader, and this node's own at its start.",
    ),
    ("raft_snapshot_sent_bytes_total", "Bytes of snapshots that were sent to other members."),
    ("raft_disk_batches_total", "Batches of the journal."),
    ("raft_disk_syncs_total", "Syncs of the journal."),
    ("raft_disk_bytes_total", "Bytes that the journal wrote, with padding."),
    ("raft_disk_entries_total", "Entries made durable."),
    ("raft_disk_scrubbed_bytes_total", "Bytes of the log and the snapshot that were read again and checked."),
    ("raft_disk_damaged_files_total", "Damaged files that this check or the node's start has found."),
    ("raft_datagrams_in_total", "Datagrams that arrived, valid or not."),
    ("raft_datagrams_out_total", "Datagrams handed to the kernel."),
    ("raft_datagrams_unsent_total", "Datagrams that were not sent: no room, too large, or no route."),
    ("raft_link_packets_sent_total", "Packets with messages that were sent to the peer."),
    ("raft_link_packets_lost_total", "Those of them that were lost."),
    ("raft_receive_errors_total", "Failed reads from the socket."),
    ("raft_dropped_total", "Received datagrams and messages that were dropped, by reason."),
    (
        "raft_violations_total",
        "Messages that break a rule of Raft, by kind; a kind appears with its first violation.",
    ),
];

const DISTRIBUTIONS: &[(&str, &str)] = &[
    (
        "raft_proposal_seconds",
        "The time from a command's arrival at this node to its response, with all tries of a client.",
    ),
    (
        "raft_apply_seconds",
        "The time of the state machine for an entry: the mean of each batch, with its queries and its commit to a store.",
    ),
    ("raft_disk_batch_seconds", "The time of each batch."),
    ("raft_disk_sync_seconds", "The time of the slowest sync of each batch."),
];

pub(super) fn describe() {
    GAUGES.iter().for_each(|(name, meaning)| describe_gauge!(*name, *meaning));
    COUNTERS.iter().for_each(|(name, meaning)| describe_counter!(*name, *meaning));
    DISTRIBUTIONS.iter().for_each(|(name, meaning)| describe_histogram!(*name, *meaning));
}

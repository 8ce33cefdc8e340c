//! What each metric means. `docs/reference/metrics.md` is generated from this.

use metrics::{describe_counter, describe_gauge, describe_histogram};

const GAUGES: &[(&str, &str)] = &[
    ("raft_term", "The current term."),
    ("raft_commit_index", "The last entry that this node knows to be committed."),
    ("raft_applied_index", "The last entry that this node has applied."),
    ("raft_is_leader", "1 while this node is the leader."),
    ("raft_has_leader", "1 while this node knows the leader of its term, which may be the node itself."),
    ("raft_member", "1 for each member, including this node, and 0 for a former member."),
    ("raft_voter", "1 for each member that votes, and 0 for a learner or a former member."),
    ("raft_abstaining", "1 while this node's log is damaged or rolled back, and not repaired yet."),
    ("raft_safety_broken", "1 once this node has seen proof of a safety violation in the cluster."),
    (
        "raft_disk_low",
        "1 while the free disk space is less than the reserve plus the next snapshot, so the node refuses new commands.",
    ),
    ("raft_sessions", "Open client sessions."),
    (
        "raft_follower_lag_entries",
        "On the leader, the entries that the peer has not acknowledged; 0 on other nodes. Until the peer answers this leader, the gauge counts only the entries appended since the first attempt to reach it, so the real lag may be larger.",
    ),
    (
        "raft_link_up",
        "1 while the peer responds on its link; 0 if it is unreachable. An idle link keeps its last value.",
    ),
    ("raft_link_round_trip_seconds", "The typical round-trip time to the peer, excluding its disk latency."),
    ("raft_link_window_bytes", "The congestion window to the peer."),
    ("raft_link_queue_bytes", "Bytes that are queued for the peer, or sent but not yet acknowledged."),
];

const COUNTERS: &[(&str, &str)] = &[
    ("raft_elections_total", "Leader changes that this node has seen."),
    (
        "raft_requests_total",
        "Proposals and linearizable queries, by outcome: done, opened (a session), closed (a session), answered (a query), lost, unknown, refused or expired. A `Client` call counts once, however often it retries.",
    ),
    (
        "raft_snapshots_written_total",
        "Snapshots, checkpoints and copies of the state that this node has written.",
    ),
    (
        "raft_snapshots_restored_total",
        "Snapshots loaded into the state machine: received from a leader, or read from disk at startup.",
    ),
    ("raft_snapshot_sent_bytes_total", "Bytes of snapshots that were sent to other members."),
    ("raft_disk_batches_total", "Write batches of the journal (the on-disk log)."),
    ("raft_disk_syncs_total", "Disk syncs made by the journal."),
    ("raft_disk_bytes_total", "Bytes that the journal wrote, including padding."),
    ("raft_disk_entries_total", "Entries made durable."),
    (
        "raft_disk_scrubbed_bytes_total",
        "Log, snapshot and store bytes that scrubbing has reread and verified.",
    ),
    ("raft_disk_damaged_files_total", "Damaged files detected by scrubbing or at startup."),
    ("raft_datagrams_in_total", "Datagrams that arrived, valid or not."),
    ("raft_datagrams_out_total", "Datagrams handed to the kernel."),
    ("raft_datagrams_unsent_total", "Datagrams that were not sent: buffer full, too large, or no route."),
    ("raft_link_packets_sent_total", "Packets with messages that were sent to the peer."),
    ("raft_link_packets_lost_total", "Packets with messages that were sent to the peer and lost."),
    ("raft_receive_errors_total", "Failed reads from the socket."),
    ("raft_dropped_total", "Received datagrams and messages that were dropped, by reason."),
    (
        "raft_violations_total",
        "Messages that violate the Raft protocol, by kind. The series for a kind appears with its first violation.",
    ),
];

const DISTRIBUTIONS: &[(&str, &str)] = &[
    (
        "raft_proposal_seconds",
        "The time from a command's arrival at this node to its response, including a client's retries.",
    ),
    (
        "raft_apply_seconds",
        "State machine time per entry, averaged over each batch, including the batch's queries and its commit to a store.",
    ),
    ("raft_disk_batch_seconds", "The duration of each write batch of the journal."),
    ("raft_disk_sync_seconds", "The duration of the slowest sync in each write batch."),
];

pub(super) fn describe() {
    GAUGES.iter().for_each(|(name, meaning)| describe_gauge!(*name, *meaning));
    COUNTERS.iter().for_each(|(name, meaning)| describe_counter!(*name, *meaning));
    DISTRIBUTIONS.iter().for_each(|(name, meaning)| describe_histogram!(*name, *meaning));
}

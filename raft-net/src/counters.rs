//! The figures of a node as metrics. They go to the recorder that the host installs, if it installs one.
//! `DESCRIPTIONS` has their meaning.
//!
//! Each metric has the label `node`, the node's number. Those of a link have the label `peer` too.

use std::collections::BTreeMap;

use metrics::{
    Counter, Gauge, Histogram, counter, describe_counter, describe_gauge, describe_histogram, gauge,
    histogram,
};
use raft_core::wire::LinkFigures;
use raft_core::{Member, NodeId, RoleName};

use crate::disk::BatchReport;
use crate::status::{NodeStatus, ScrubFigures};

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
    (Kind::Counter, "raft_requests_total", "Proposals and linearizable queries, by outcome."),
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

fn describe() {
    for (kind, name, meaning) in DESCRIPTIONS {
        match kind {
            Kind::Gauge => describe_gauge!(*name, *meaning),
            Kind::Counter => describe_counter!(*name, *meaning),
            Kind::Histogram => describe_histogram!(*name, *meaning),
        }
    }
}

/// The handles of the metrics, stored so that each is looked up only once.
pub(crate) struct Counters {
    node: String,
    term: Gauge,
    commit: Gauge,
    applied: Gauge,
    is_leader: Gauge,
    safety_broken: Gauge,
    disk_low: Gauge,
    elections: Counter,
    batches: Counter,
    syncs: Counter,
    bytes: Counter,
    entries: Counter,
    scrubbed_bytes: Counter,
    damaged_files: Counter,
    batch_seconds: Histogram,
    sync_seconds: Histogram,
    datagrams_in: Counter,
    datagrams_out: Counter,
    datagrams_unsent: Counter,
    receive_errors: Counter,
    outcomes: BTreeMap<&'static str, Counter>,
    dropped: BTreeMap<&'static str, Counter>,
    violations: BTreeMap<&'static str, Counter>,
    links: BTreeMap<NodeId, LinkCounters>,
}

/// Those of the link to one peer.
struct LinkCounters {
    is_up: Gauge,
    round_trip: Gauge,
    window: Gauge,
    queue: Gauge,
    sent: Counter,
    lost: Counter,
    /// The member whose figures were last set, and those figures.
    last: Option<(Member, LinkFigures)>,
}

impl LinkCounters {
    fn new(node: &str, peer: NodeId) -> LinkCounters {
        let labels = [("node", node.to_owned()), ("peer", peer.0.to_string())];
        LinkCounters {
            is_up: gauge!("raft_link_up", &labels),
            round_trip: gauge!("raft_link_round_trip_seconds", &labels),
            window: gauge!("raft_link_window_bytes", &labels),
            queue: gauge!("raft_link_queue_bytes", &labels),
            sent: counter!("raft_link_packets_sent_total", &labels),
            lost: counter!("raft_link_packets_lost_total", &labels),
            last: None,
        }
    }

    /// The counters go on where another member with the same number has left them.
    fn set(&mut self, link: Option<(Member, LinkFigures)>) {
        let is_same = self.last.map(|(member, _)| member) == link.map(|(member, _)| member);
        let before = std::mem::replace(&mut self.last, link).filter(|_| is_same);
        let [before, now] = [before, link].map(|link| link.map(|(_, figures)| figures).unwrap_or_default());
        self.is_up.set(u8::from(now.is_up));
        self.round_trip.set(std::time::Duration::from_micros(now.round_trip.0));
        self.window.set(now.window_bytes as f64);
        self.queue.set(now.queue_bytes as f64);
        self.sent.increment(now.packets_sent.saturating_sub(before.packets_sent));
        self.lost.increment(now.packets_lost.saturating_sub(before.packets_lost));
    }
}

impl Counters {
    pub(crate) fn new(id: NodeId) -> Counters {
        describe();
        let node = id.0.to_string();
        let label = || ("node", node.clone());
        Counters {
            term: gauge!("raft_term", &[label()]),
            commit: gauge!("raft_commit_index", &[label()]),
            applied: gauge!("raft_applied_index", &[label()]),
            is_leader: gauge!("raft_is_leader", &[label()]),
            safety_broken: gauge!("raft_safety_broken", &[label()]),
            disk_low: gauge!("raft_disk_low", &[label()]),
            elections: counter!("raft_elections_total", &[label()]),
            batches: counter!("raft_disk_batches_total", &[label()]),
            syncs: counter!("raft_disk_syncs_total", &[label()]),
            bytes: counter!("raft_disk_bytes_total", &[label()]),
            entries: counter!("raft_disk_entries_total", &[label()]),
            scrubbed_bytes: counter!("raft_disk_scrubbed_bytes_total", &[label()]),
            damaged_files: counter!("raft_disk_damaged_files_total", &[label()]),
            batch_seconds: histogram!("raft_disk_batch_seconds", &[label()]),
            sync_seconds: histogram!("raft_disk_sync_seconds", &[label()]),
            datagrams_in: counter!("raft_datagrams_in_total", &[label()]),
            datagrams_out: counter!("raft_datagrams_out_total", &[label()]),
            datagrams_unsent: counter!("raft_datagrams_unsent_total", &[label()]),
            receive_errors: counter!("raft_receive_errors_total", &[label()]),
            outcomes: BTreeMap::new(),
            dropped: BTreeMap::new(),
            violations: BTreeMap::new(),
            links: BTreeMap::new(),
            node,
        }
    }

    /// A request ended.
    pub(crate) fn outcome(&mut self, outcome: &'static str) {
        let node = &self.node;
        let counter = self.outcomes.entry(outcome);
        let labels = || [("node", node.clone()), ("outcome", String::from(outcome))];
        counter.or_insert_with(|| counter!("raft_requests_total", &labels())).increment(1);
    }

    /// A batch is durable.
    pub(crate) fn batch(&self, report: &BatchReport) {
        self.batch_seconds.record(report.elapsed);
        self.sync_seconds.record(report.sync_max);
    }

    /// A piece of a file was checked.
    pub(crate) fn scrubbed(&self, figures: ScrubFigures) {
        self.scrubbed_bytes.absolute(figures.bytes);
        self.damaged_files.absolute(figures.damaged_files);
    }

    /// Sets how many datagrams and messages were dropped for a reason.
    pub(crate) fn dropped(&mut self, reason: &'static str, total: u64) {
        let node = &self.node;
        let labels = || [("node", node.clone()), ("reason", String::from(reason))];
        let counter = self.dropped.entry(reason).or_insert_with(|| counter!("raft_dropped_total", &labels()));
        counter.absolute(total);
    }

    /// Sets how many violations of a kind there were.
    pub(crate) fn violations(&mut self, kind: &'static str, total: u64) {
        let node = &self.node;
        let labels = || [("node", node.clone()), ("kind", String::from(kind))];
        let counter =
            self.violations.entry(kind).or_insert_with(|| counter!("raft_violations_total", &labels()));
        counter.absolute(total);
    }

    /// Sets the figures of all links. Of two members with one number, the later one counts. A former peer has zeros.
    pub(crate) fn links(&mut self, links: &mut dyn Iterator<Item = (Member, LinkFigures)>) {
        let links: Vec<_> = links.collect();
        for (member, _) in &links {
            self.links.entry(member.id).or_insert_with(|| LinkCounters::new(&self.node, member.id));
        }
        for (id, counters) in &mut self.links {
            counters.set(links.iter().rfind(|(member, _)| member.id == *id).copied());
        }
    }

    /// Copies the figures of a status to the metrics.
    pub(crate) fn publish(&self, status: &NodeStatus) {
        self.term.set(status.raft.term.0 as f64);
        self.commit.set(status.raft.commit.0 as f64);
        self.applied.set(status.raft.applied.0 as f64);
        self.is_leader.set(if status.raft.role == RoleName::Leader { 1.0 } else { 0.0 });
        self.safety_broken.set(if status.safety_broken.is_empty() { 0.0 } else { 1.0 });
        self.disk_low.set(if status.disk.is_low { 1.0 } else { 0.0 });
        self.elections.absolute(status.elections);
        self.batches.absolute(status.disk.batches);
        self.syncs.absolute(status.disk.syncs);
        self.bytes.absolute(status.disk.bytes);
        self.entries.absolute(status.disk.entries);
        self.datagrams_in.absolute(status.network.datagrams_in);
        self.datagrams_out.absolute(status.network.datagrams_out);
        self.datagrams_unsent.absolute(status.network.datagrams_unsent);
        self.receive_errors.absolute(status.network.receive_errors);
    }
}

//! The figures of a node as metrics. They go to the recorder that the host installs, if it installs one.

mod descriptions;
mod labels;

use std::collections::BTreeMap;
use std::time::Duration;

use metrics::{Counter, Gauge, Histogram, counter, gauge, histogram};
use raft_core::replica::Worked;
use raft_core::replica::erased::Erased;
use raft_core::wire::LinkFigures;
use raft_core::{ClusterId, Configuration, Member, NodeId, RoleName, Span};

use self::labels::Labels;
pub use self::labels::label_all_clusters;
use crate::disk::BatchReport;
use crate::status::{NodeStatus, ScrubFigures};

/// Their series begin at 0. A rate would miss the first requests of one that begins with them.
const OUTCOMES: [&str; 8] = ["done", "opened", "closed", "answered", "lost", "unknown", "refused", "expired"];

/// Reads the value of a metric from a status.
type Reading = fn(&NodeStatus) -> u64;

/// The gauges that show a value of the status.
const GAUGES: [(&str, Reading); 8] = [
    ("raft_term", |status| status.raft.term.0),
    ("raft_commit_index", |status| status.raft.commit.0),
    ("raft_applied_index", |status| status.raft.applied.0),
    ("raft_is_leader", |status| (status.raft.role == RoleName::Leader).into()),
    ("raft_has_leader", |status| status.raft.leader.is_some().into()),
    ("raft_abstaining", |status| status.raft.abstaining.into()),
    ("raft_safety_broken", |status| (!status.safety_broken.is_empty()).into()),
    ("raft_disk_low", |status| status.disk.is_low.into()),
];

/// The counters that follow a value of the status.
const TOTALS: [(&str, Reading); 10] = [
    ("raft_snapshots_written_total", |status| status.disk.snapshots),
    ("raft_elections_total", |status| status.elections),
    ("raft_disk_batches_total", |status| status.disk.batches),
    ("raft_disk_syncs_total", |status| status.disk.syncs),
    ("raft_disk_bytes_total", |status| status.disk.bytes),
    ("raft_disk_entries_total", |status| status.disk.entries),
    ("raft_datagrams_in_total", |status| status.network.datagrams_in),
    ("raft_datagrams_out_total", |status| status.network.datagrams_out),
    ("raft_datagrams_unsent_total", |status| status.network.datagrams_unsent),
    ("raft_receive_errors_total", |status| status.network.receive_errors),
];

/// The handles of the metrics, stored so that each is looked up only once.
pub(crate) struct Counters {
    labels: Labels,
    gauges: [(Gauge, Reading); GAUGES.len()],
    totals: [(Total, Reading); TOTALS.len()],
    proposal_seconds: Histogram,
    snapshot_bytes_sent: Counter,
    scrubbed_bytes: Total,
    damaged_files: Total,
    batch_seconds: Histogram,
    sync_seconds: Histogram,
    outcomes: BTreeMap<&'static str, Counter>,
    dropped: BTreeMap<&'static str, Total>,
    violations: BTreeMap<&'static str, Total>,
    links: BTreeMap<NodeId, LinkCounters>,
    /// Whether each node that a configuration has named is a member, and whether it votes.
    members: BTreeMap<NodeId, [Gauge; 2]>,
}

/// A counter for a figure that begins at 0 with each start. The series goes on where an earlier start in this process has left it.
struct Total {
    counter: Counter,
    counted: u64,
}

impl Total {
    fn new(counter: Counter) -> Total {
        Total { counter, counted: 0 }
    }

    fn set(&mut self, figure: u64) {
        self.counter.increment(figure.saturating_sub(self.counted));
        self.counted = self.counted.max(figure);
    }
}

/// Those of the thread of the state machine.
pub(crate) struct StateCounters {
    apply_seconds: Histogram,
    restored: Counter,
    sessions: Gauge,
}

impl StateCounters {
    pub(crate) fn worked(&self, worked: &Worked<Erased>, took: Duration) {
        if let Some(each) = took.checked_div(worked.entries().len() as u32) {
            self.apply_seconds.record(each);
        }
        self.restored.increment(worked.restored().is_some().into());
    }

    pub(crate) fn sessions(&self, count: usize) {
        self.sessions.set(count as f64);
    }
}

/// Those of the link to one peer.
struct LinkCounters {
    lag: Gauge,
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
    fn new(labels: &Labels, peer: NodeId) -> LinkCounters {
        let labels = labels.with("peer", &peer.0.to_string());
        LinkCounters {
            lag: gauge!("raft_follower_lag_entries", labels.iter()),
            is_up: gauge!("raft_link_up", labels.iter()),
            round_trip: gauge!("raft_link_round_trip_seconds", labels.iter()),
            window: gauge!("raft_link_window_bytes", labels.iter()),
            queue: gauge!("raft_link_queue_bytes", labels.iter()),
            sent: counter!("raft_link_packets_sent_total", labels.iter()),
            lost: counter!("raft_link_packets_lost_total", labels.iter()),
            last: None,
        }
    }

    /// The counters go on where another member with the same number has left them.
    fn set(&mut self, link: Option<(Member, LinkFigures)>) {
        let is_same = self.last.map(|(member, _)| member) == link.map(|(member, _)| member);
        let before = std::mem::replace(&mut self.last, link).filter(|_| is_same);
        let [before, now] = [before, link].map(|link| link.map(|(_, figures)| figures).unwrap_or_default());
        self.is_up.set(u8::from(now.is_up));
        self.round_trip.set(Duration::from_micros(now.round_trip.0));
        self.window.set(now.window_bytes as f64);
        self.queue.set(now.queue_bytes as f64);
        self.sent.increment(now.packets_sent.saturating_sub(before.packets_sent));
        self.lost.increment(now.packets_lost.saturating_sub(before.packets_lost));
    }
}

impl Counters {
    pub(crate) fn new(cluster: ClusterId, id: NodeId) -> Counters {
        descriptions::describe();
        let labels = Labels::new(cluster, id);
        let mut counters = Counters {
            gauges: GAUGES.map(|(name, read)| (gauge!(name, labels.common()), read)),
            totals: TOTALS.map(|(name, read)| (Total::new(counter!(name, labels.common())), read)),
            proposal_seconds: histogram!("raft_proposal_seconds", labels.common()),
            snapshot_bytes_sent: counter!("raft_snapshot_sent_bytes_total", labels.common()),
            scrubbed_bytes: Total::new(counter!("raft_disk_scrubbed_bytes_total", labels.common())),
            damaged_files: Total::new(counter!("raft_disk_damaged_files_total", labels.common())),
            batch_seconds: histogram!("raft_disk_batch_seconds", labels.common()),
            sync_seconds: histogram!("raft_disk_sync_seconds", labels.common()),
            outcomes: BTreeMap::new(),
            dropped: BTreeMap::new(),
            violations: BTreeMap::new(),
            links: BTreeMap::new(),
            members: BTreeMap::new(),
            labels,
        };
        for outcome in OUTCOMES {
            counters.of_outcome(outcome).increment(0);
        }
        counters
    }

    pub(crate) fn of_state(&self) -> StateCounters {
        StateCounters {
            apply_seconds: histogram!("raft_apply_seconds", self.labels.common()),
            restored: counter!("raft_snapshots_restored_total", self.labels.common()),
            sessions: gauge!("raft_sessions", self.labels.common()),
        }
    }

    /// A command has its response after so long.
    pub(crate) fn proposal(&self, took: Span) {
        self.proposal_seconds.record(Duration::from_micros(took.0));
    }

    pub(crate) fn snapshot_sent(&self, bytes: usize) {
        self.snapshot_bytes_sent.increment(bytes as u64);
    }

    /// A request ended.
    pub(crate) fn outcome(&mut self, outcome: &'static str) {
        self.of_outcome(outcome).increment(1);
    }

    fn of_outcome(&mut self, outcome: &'static str) -> &Counter {
        let counter = self.outcomes.entry(outcome);
        let labels = || self.labels.with("outcome", outcome);
        counter.or_insert_with(|| counter!("raft_requests_total", labels()))
    }

    /// A batch is durable.
    pub(crate) fn batch(&self, report: &BatchReport) {
        self.batch_seconds.record(report.elapsed);
        self.sync_seconds.record(report.sync_max);
    }

    /// A piece of a file was checked.
    pub(crate) fn scrubbed(&mut self, figures: ScrubFigures) {
        self.scrubbed_bytes.set(figures.bytes);
        self.damaged_files.set(figures.damaged_files);
    }

    /// The peers may repair the damage between two scrapes, so a gauge alone would not show it.
    pub(crate) fn damaged_at_start(&self) {
        self.damaged_files.counter.increment(1);
    }

    /// Sets how many datagrams and messages were dropped for a reason.
    pub(crate) fn dropped(&mut self, reason: &'static str, total: u64) {
        let register = || Total::new(counter!("raft_dropped_total", self.labels.with("reason", reason)));
        self.dropped.entry(reason).or_insert_with(register).set(total);
    }

    /// Sets how many violations of a kind there were.
    pub(crate) fn violations(&mut self, kind: &'static str, total: u64) {
        let register = || Total::new(counter!("raft_violations_total", self.labels.with("kind", kind)));
        self.violations.entry(kind).or_insert_with(register).set(total);
    }

    /// Sets the figures of all links. Of two members with one number, the later one counts. A former peer has zeros.
    pub(crate) fn links(&mut self, links: &mut dyn Iterator<Item = (Member, LinkFigures)>) {
        let links: Vec<_> = links.collect();
        for (member, _) in &links {
            self.links.entry(member.id).or_insert_with(|| LinkCounters::new(&self.labels, member.id));
        }
        for (id, counters) in &mut self.links {
            counters.set(links.iter().rfind(|(member, _)| member.id == *id).copied());
        }
    }

    /// A recorder can't remove a series, so a former member keeps its two, with the value 0.
    fn publish_members(&mut self, configuration: &Configuration) {
        for Member { id, .. } in configuration.members() {
            let gauge = |name| gauge!(name, self.labels.with("peer", &id.0.to_string()));
            self.members.entry(id).or_insert_with(|| ["raft_member", "raft_voter"].map(gauge));
        }
        for (id, [is_member, is_voter]) in &self.members {
            let with_id = || configuration.members().filter(|member| member.id == *id);
            is_member.set(u8::from(with_id().next().is_some()));
            is_voter.set(u8::from(with_id().any(|member| configuration.is_voter(member))));
        }
    }

    /// Copies the figures of a status to the metrics.
    pub(crate) fn publish(&mut self, status: &NodeStatus) {
        self.gauges.iter().for_each(|(gauge, read)| gauge.set(read(status) as f64));
        self.totals.iter_mut().for_each(|(total, read)| total.set(read(status)));
        self.publish_members(&status.configuration);
        for (id, link) in &self.links {
            let matched = status
                .progress
                .iter()
                .filter(|peer| peer.member.id == *id)
                // Until a peer has acknowledged something in this term, the leader has only a guess.
                .map(|peer| if peer.matched.0 == 0 { peer.next.previous() } else { peer.matched })
                .min();
            link.lag
                .set(matched.map_or(0, |matched| status.raft.last.index.0.saturating_sub(matched.0)) as f64);
        }
    }
}

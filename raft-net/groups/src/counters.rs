//! The figures of a node as metrics. They go to the recorder that the host installs, if it installs one. No series is for a single group,
//! because thousands of those would overwhelm a monitoring system.

use metrics::{counter, describe_counter, describe_gauge, gauge};
use raft_core::NodeId;

use crate::node::NodeFigures;

type Metric = (&'static str, &'static str, fn(&NodeFigures) -> u64);

const GAUGES: [Metric; 9] = [
    ("raft_groups_replicas", "Replicas on this node.", |it| it.replicas.groups as u64),
    ("raft_groups_running", "Replicas that run. The others are starting, stopped or being removed.", |it| {
        it.replicas.running as u64
    }),
    ("raft_groups_quiet", "Replicas that are idle, and send nothing.", |it| it.replicas.quiet as u64),
    ("raft_groups_leaders", "Groups that this node leads.", |it| it.replicas.leaders as u64),
    ("raft_groups_present_nodes", "Other nodes that this one can work with.", |it| it.present.len() as u64),
    ("raft_groups_memory_bytes", "Bytes that count towards `memory_bytes_max`.", |it| {
        it.replicas.memory_bytes
    }),
    ("raft_groups_live_bytes", "Bytes of the shared log that some group needs.", |it| it.replicas.live_bytes),
    ("raft_groups_log_bytes", "Bytes of the shared log's segments.", |it| it.replicas.log_bytes),
    ("raft_groups_disk_low", "1 while the disk is low, and the node refuses new work.", |it| {
        it.replicas.is_disk_low.into()
    }),
];

const COUNTERS: [Metric; 4] = [
    ("raft_groups_batches_total", "Batches of the shared log.", |it| it.batches),
    ("raft_groups_syncs_total", "Syncs of the shared log.", |it| it.syncs),
    ("raft_groups_messages_sent_total", "Messages of groups that were sent.", |it| it.replicas.messages_sent),
    (
        "raft_groups_datagrams_dropped_total",
        "Datagrams that were invalid, or that the transport could not take.",
        |it| it.datagrams_dropped,
    ),
];

pub(crate) struct Counters {
    node: String,
    /// The figures that were last published. The counters go on where an earlier start in this process has left them.
    last: NodeFigures,
}

impl Counters {
    pub(crate) fn new(node: NodeId) -> Counters {
        GAUGES.into_iter().for_each(|(name, meaning, _)| describe_gauge!(name, meaning));
        COUNTERS.into_iter().for_each(|(name, meaning, _)| describe_counter!(name, meaning));
        Counters { node: node.0.to_string(), last: NodeFigures::default() }
    }

    pub(crate) fn publish(&mut self, figures: NodeFigures) {
        for (name, _, read) in GAUGES {
            gauge!(name, "node" => self.node.clone()).set(read(&figures) as f64);
        }
        for (name, _, read) in COUNTERS {
            counter!(name, "node" => self.node.clone()).increment(read(&figures) - read(&self.last));
        }
        self.last = figures;
    }
}

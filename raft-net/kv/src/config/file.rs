//! The settings as users write them, in a configuration file or as flags of `serve`.

use std::path::PathBuf;

use clap::Args;
use serde::{Deserialize, Serialize};

use super::addresses::node_id;
use super::{LogFormat, NodeAddresses};
use crate::files::path_parser;

/// The settings of a node, which are both flags of `serve` and fields of a configuration file. All are optional here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileConfig {
    /// The id of this node, from 1 up.
    #[arg(long, value_parser = node_id)]
    #[serde(alias = "node_id")]
    pub(crate) id: Option<u64>,
    /// The data directory.
    #[arg(long, value_name = "DIR", value_parser = path_parser())]
    #[serde(alias = "state_dir")]
    pub(crate) data: Option<PathBuf>,
    /// Address for HTTP clients. Default: this node's HTTP address in --node.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) http: Option<String>,
    /// Address for the other nodes (UDP). Default: this node's RAFT address in --node.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) raft: Option<String>,
    /// Address for the line protocol. Default: this node's LINE address in --node, or no line protocol.
    #[arg(long, value_name = "HOST:PORT")]
    pub(crate) line: Option<String>,
    /// A node of the cluster. Repeat it for every node, including this one. Replaces the nodes of the file. Without any, the node
    /// waits until it is added to a cluster.
    #[arg(long = "node", value_name = "ID=RAFT[,HTTP[,LINE]]")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) nodes: Vec<NodeAddresses>,
    /// Log file, or - for standard output. SIGHUP reopens it. Default: standard error.
    #[arg(long, value_name = "FILE", value_parser = path_parser())]
    pub(crate) log_file: Option<PathBuf>,
    /// Log level: error, warn, info, debug or trace. Default: info.
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
    /// A follower without a leader starts an election after 1 to 2 times this timeout. Default: 300.
    #[arg(long, value_name = "MS")]
    #[serde(alias = "election_timeout_millis")]
    pub(crate) election_timeout_ms: Option<u64>,
    /// Time between two heartbeats of a leader. Keep it below a third of every node's election timeout. Default: 50.
    #[arg(long, value_name = "MS")]
    #[serde(alias = "heartbeat_interval_millis")]
    pub(crate) heartbeat_ms: Option<u64>,
    /// Take a snapshot and compact the log when the log has grown by this size and by half the last snapshot. Default: 16384.
    #[arg(long, value_name = "KIB")]
    pub(crate) snapshot_after_kib: Option<u64>,
    /// Largest store that this node can hold: the keys and values, plus 200 bytes for each key. The lowest value of all members is the
    /// cluster's quota, above which writes that grow the store get a 507. It is capped at 7/8 of --snapshot-max-mib. Default: a third
    /// of the memory limit after a reserve of up to 256 MiB; without a limit, half the machine's memory counts.
    #[arg(long, value_name = "MIB")]
    pub(crate) store_max_mib: Option<u64>,
    /// Largest snapshot that a node takes or accepts. Use the same value on all nodes. Default: 65536.
    #[arg(long, value_name = "MIB")]
    pub(crate) snapshot_max_mib: Option<u64>,
    /// How far the leader's log may grow while a node catches up, before that node must start again from a newer snapshot. Default: 64.
    #[arg(long, value_name = "MIB")]
    pub(crate) pinned_mib: Option<u64>,
    /// Largest datagram that the node sends: at most the network's MTU minus 48. Default: 1200.
    #[arg(long, value_name = "BYTES")]
    pub(crate) datagram_bytes_max: Option<u64>,
    /// Minimum send window of a leader for each follower. Congestion control finds the window by itself, so this is rarely needed.
    #[arg(long, value_name = "KIB")]
    pub(crate) window_kib: Option<u64>,
    /// Expected random packet loss, at most 25. Set it on all nodes if the loss is above 15 %. Default: 0.
    #[arg(long, value_name = "PERCENT")]
    pub(crate) loss_percent: Option<u64>,
    /// A write whose outcome is not known after this time gets a 504. Default: 10000, or 3 election timeouts if that is longer.
    #[arg(long, value_name = "MS")]
    pub(crate) write_timeout_ms: Option<u64>,
    /// A read fails if no majority has confirmed it after this time. Default: 3000, or 3 election timeouts if that is longer.
    #[arg(long, value_name = "MS")]
    pub(crate) read_timeout_ms: Option<u64>,
    /// Turn on lease reads, which the leader answers without a quorum. They are linearizable only if the rates of all clocks differ by
    /// at most this many parts per million. Default: off.
    #[arg(long, value_name = "PPM")]
    pub(crate) lease_drift_ppm: Option<u64>,
    /// Free disk space to keep in addition to the next snapshot. Below it, the node refuses all writes but deletions. 0 turns this
    /// off. Default: 128.
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(..=1 << 30))]
    pub(crate) disk_reserve_mib: Option<u64>,
    /// After a signal to stop, fail /readyz but keep serving for this long, so that a load balancer can take the node out. Default: 0.
    #[arg(long, value_name = "MS")]
    pub(crate) drain_ms: Option<u64>,
    /// Log format. Default: text.
    #[arg(long, value_enum, value_name = "FORM")]
    pub(crate) log_format: Option<LogFormat>,
    /// File with the token that clients must send, or with two during a rotation. SIGHUP reads it again. Required for any
    /// client address but loopback, and for clients of other users. A file that all users can read is refused.
    #[arg(long, value_name = "FILE", value_parser = path_parser())]
    pub(crate) token_file: Option<PathBuf>,
    /// File with the secret that all nodes share, or with two during a rotation.
    #[arg(long, value_name = "FILE", value_parser = path_parser())]
    pub(crate) secret_file: Option<PathBuf>,
    /// Id of the cluster, 16 hex digits. If it is set, the node refuses a data directory of another cluster.
    #[arg(long, value_name = "HEX")]
    pub(crate) cluster: Option<String>,
    /// Record all inputs of the node to this file, and to older ones beside it, for `replay`.
    #[arg(long, value_name = "FILE", value_parser = path_parser())]
    pub(crate) record: Option<PathBuf>,
    /// Total size of the recording's files. The oldest file is removed first. Default: 256.
    #[arg(long, value_name = "MIB", value_parser = clap::value_parser!(u64).range(8..=1 << 30))]
    pub(crate) record_mib: Option<u64>,
    /// Whether a follower forwards commands to the leader. Default: true.
    #[arg(skip)]
    pub(crate) forwarding: Option<bool>,
    /// A field of ORaft that has no meaning here: raft-net/kv/README.md says how long requests wait.
    #[arg(skip)]
    #[serde(default, rename = "request_timeout_millis", skip_serializing)]
    pub(crate) _request_timeout: Option<u64>,
}

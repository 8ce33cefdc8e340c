//! The command line.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use clap::builder::{PathBufValueParser, StringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};
use serde::{Deserialize, Serialize};

use crate::config::addresses::{host_of, node_id};
use crate::config::{LogFormat, NodeAddresses};
use crate::level::Level;
use crate::{files, program};

/// A replicated key-value store: HTTP and a line protocol in front of a Raft cluster over UDP.
#[derive(Debug, Parser)]
#[command(name = "raft-kv", version, max_term_width = 100, after_help = after_help())]
pub(crate) struct Arguments {
    /// What to do.
    #[command(subcommand)]
    pub(crate) action: Action,
    /// Output format. With json, an error is one object on standard error.
    #[arg(short, long, global = true, default_value = "table")]
    pub(crate) output: Output,
}

const EXIT_CODES: &str = "\
Exit codes:
   0  success
   1  any other error, such as a binary too old for the cluster
   2  wrong usage or configuration
   3  the disk failed, is full or was rolled back, or files were moved; correct that and restart
   4  the data directory is damaged beyond repair, uninitialised, another node's, in use, left out of a recover,
      or stopped because its data differs from that of the other nodes
   5  the node cannot listen on an address, or resolve its own name
   6  the key does not exist
   7  no node is available, and the request had no effect
   8  the outcome is unknown
   9  a conflict, as for HTTP status 409 or 412
  10  status found a problem, although there is a leader";

fn after_help() -> String {
    format!("{EXIT_CODES}\n\nTry it: {} demo", program::name())
}

fn path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(files::of_argument)
}

fn address() -> impl TypedValueParser<Value = String> {
    StringValueParser::new().map(|url| host_of(&url).to_owned())
}

/// The words of the command line. Those of hraftd, as in `-id node1 -haddr A -raddr B DIR`, become those of `serve`.
pub(crate) fn translated(mut words: Vec<OsString>) -> Vec<OsString> {
    let flag = |word: &OsString| {
        let word = word.to_str()?;
        let (name, value) = word.split_at(word.find('=').unwrap_or(word.len()));
        let flags = [("-id", "--id"), ("-haddr", "--http"), ("-raddr", "--raft")];
        flags.iter().find(|(other, _)| *other == name).map(|(_, own)| OsString::from(format!("{own}{value}")))
    };
    if words.get(1).and_then(flag).is_some() {
        words.insert(1, "serve".into());
    }
    if words.get(1).is_some_and(|word| word == "serve") {
        words = words.into_iter().map(|word| flag(&word).unwrap_or(word)).collect();
    }
    words
}

/// Whether a command line that can't be parsed has `-o json` in one of its spellings.
pub(crate) fn asks_for_json(words: &[OsString]) -> bool {
    words.windows(2).any(|pair| (pair[0] == "-o" || pair[0] == "--output") && pair[1] == "json")
        || words.iter().any(|word| word == "-ojson" || word == "-o=json" || word == "--output=json")
}

/// The subcommands.
#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Start a whole cluster on this machine, and show how to use it.
    Demo(DemoArguments),
    /// Run one node. With the variable HTTP_PORT and no flags, run a single node on this machine.
    Serve(Box<ServeArguments>),
    /// Create the data directories of a new cluster: identities, keys and the initial member list.
    #[command(subcommand)]
    Init(InitAction),
    /// Show the state of every node, and compare the nodes. Exits with code 10 if there is a problem, or 7 if there is no leader with a majority.
    Status {
        /// Show the link of each node to each peer instead: round trip, loss, window and queue.
        #[arg(long)]
        links: bool,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Rebuild the cluster from one survivor after a majority is lost, or from a copy of one directory. Shows first what may be lost, and refuses while the cluster is alive.
    Recover {
        /// The data directory of a stopped node. Choose an intact survivor whose last entry has the highest term, and then the highest index.
        #[arg(value_parser = path())]
        directory: PathBuf,
        /// Perform the recovery, instead of only showing what may be lost.
        #[arg(long)]
        yes: bool,
    },
    /// Write a backup of all keys to a file, from any node while the cluster serves, or from a stopped node's directory.
    Backup(BackupArguments),
    /// Create the data directory of a new cluster's only node from a backup. Then start it, and add nodes.
    Restore(RestoreArguments),
    /// Take a snapshot at each given node now, and compact its log.
    Snapshot(ClientArguments),
    /// List keys and their values, in order.
    List(ListArguments),
    /// Print each change of keys as it happens, until Ctrl-C.
    Watch(WatchArguments),
    /// Show the members of the cluster, and how far each one's log is behind the leader's.
    Members(ClientArguments),
    /// Add a node to the cluster. Start it first with `serve` and no other nodes. Returns when it is a voter.
    Add {
        /// The node's address for HTTP clients.
        #[arg(value_name = "HOST:PORT")]
        url: String,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Replace a member whose disk was lost or rolled back with a node of the same id and a new directory.
    Replace {
        /// The new node's address for HTTP clients.
        #[arg(value_name = "HOST:PORT")]
        url: String,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Remove a member from the cluster.
    Remove {
        /// The id of the member.
        id: u64,
        /// First make all other nodes ignore it. For a member that disrupts the cluster, because it is faulty
        /// or compromised.
        #[arg(long)]
        shut_out: bool,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Transfer the leadership. Returns when another node leads.
    Transfer {
        /// The id of the next leader. Without it, the leader chooses the best candidate.
        to: Option<u64>,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Connect two nodes: the one that is in a cluster adds the other; if neither is, they bootstrap one.
    Connect {
        /// The other node's address for HTTP clients.
        #[arg(value_name = "HOST:PORT")]
        url: String,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Show the feature level of the cluster, or change it: raise it after an upgrade, lower it before a
    /// downgrade.
    FeatureLevel {
        /// The new level: a number, or `latest` for the highest one that the leader knows.
        #[arg(allow_negative_numbers = true)]
        level: Option<Level>,
        #[command(flatten)]
        client: ClientArguments,
    },
    /// Read a key.
    Get(GetArguments),
    /// Write a key.
    Put(PutArguments),
    /// Delete a key.
    Del(DelArguments),
    /// Increment the number stored at a key.
    Incr(IncrArguments),
    /// Check a data directory.
    #[command(subcommand)]
    Journal(JournalAction),
    /// Replay a node from its recording, deterministically, and check it.
    Replay(ReplayArguments),
    /// Measure durable writes and linearizable reads, and compare them with the raw disk and network.
    Bench(BenchArguments),
}

/// `demo`.
#[derive(Debug, Args)]
pub(crate) struct DemoArguments {
    /// Number of nodes, 1 to 9.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub(crate) nodes: Option<u64>,
    /// Keep the data in this directory for the next time. Without it, the data is deleted at the end.
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) data: Option<PathBuf>,
    /// HTTP port of node 1; the other nodes use the next ports.
    #[arg(long, default_value_t = 8001, value_name = "PORT")]
    pub(crate) http_port: u16,
    /// UDP port of node 1; the other nodes use the next ports.
    #[arg(long, default_value_t = 7001, value_name = "PORT")]
    pub(crate) raft_port: u16,
    /// Line protocol port of node 1; the other nodes use the next ports.
    #[arg(long, default_value_t = 9001, value_name = "PORT")]
    pub(crate) line_port: u16,
}

/// `serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArguments {
    /// Configuration file: TOML, or JSON if its name ends in .json. Flags override it.
    ///
    /// Each flag from --id to --no-forwarding is also a field of the file, written with underscores: --heartbeat-ms 50 is
    /// `heartbeat_ms = 50`. There are two exceptions. --no-forwarding is `forwarding = false`, and each --node is a `[[nodes]]` table with
    /// the fields id, raft, http and line. Paths are relative to the file, and ~ is the home directory.
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) config: Option<PathBuf>,
    /// The same as --data.
    #[arg(value_name = "DIR", conflicts_with = "data", value_parser = path())]
    pub(crate) directory: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) settings: FileConfig,
    /// Don't forward commands to the leader: redirect clients to it.
    #[arg(long)]
    pub(crate) no_forwarding: bool,
    /// Stop when standard input ends, so that the nodes of a demo stop with it.
    #[arg(long, hide = true)]
    pub(crate) until_stdin_ends: bool,
}

/// The settings of a node, which are both flags of `serve` and fields of a configuration file. All are optional here.
#[derive(Clone, Debug, Default, PartialEq, Eq, Args, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FileConfig {
    /// The id of this node, from 1 up.
    #[arg(long, value_parser = node_id)]
    #[serde(alias = "node_id")]
    pub(crate) id: Option<u64>,
    /// The data directory.
    #[arg(long, value_name = "DIR", value_parser = path())]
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
    #[arg(long, value_name = "FILE", value_parser = path())]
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
    /// Minimum send window of a leader for each follower. Congestion control finds the window by itself, so set this only for distant
    /// nodes of release 0.1.1 or earlier.
    #[arg(long, value_name = "KIB")]
    pub(crate) window_kib: Option<u64>,
    /// Expected random packet loss, at most 25. Set it on all nodes if the loss is above 15 %, or if a lossy network has nodes of
    /// release 0.1.1 or earlier. Default: 0.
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
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) token_file: Option<PathBuf>,
    /// File with the secret that all nodes share, or with two during a rotation.
    #[arg(long, value_name = "FILE", value_parser = path())]
    pub(crate) secret_file: Option<PathBuf>,
    /// Id of the cluster, 16 hex digits. If it is set, the node refuses a data directory of another cluster.
    #[arg(long, value_name = "HEX")]
    pub(crate) cluster: Option<String>,
    /// Record all inputs of the node to this file, and to older ones beside it, for `replay`.
    #[arg(long, value_name = "FILE", value_parser = path())]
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

/// `replay`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 ok, 2 no recording, 3 invariant, 6 the replay differs from the recording, 7 panic."
)]
pub(crate) struct ReplayArguments {
    /// The file of `serve --record`. The older ones beside it (FILE.1, FILE.2 and so on) come first.
    #[arg(value_parser = path())]
    pub(crate) file: PathBuf,
    /// Print each event on a line.
    #[arg(long)]
    pub(crate) text: bool,
}

/// `backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    /// The new file, a pipe, or - for standard output.
    #[arg(value_parser = path())]
    pub(crate) file: PathBuf,
    /// Back up one node's state without asking the others, for a cluster without a majority. The latest writes may be missing.
    #[arg(long)]
    pub(crate) stale: bool,
    /// Read the data directory of a stopped node, without changing it or asking any node. The latest writes may be missing.
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) data: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// The file that `backup` wrote, or - for standard input.
    #[arg(value_parser = path())]
    pub(crate) file: PathBuf,
    /// The data directory to create.
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) data: PathBuf,
    /// The id of the new node.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) id: u64,
    /// The address at which other nodes will reach it.
    #[arg(long, value_name = "HOST:PORT", default_value = "127.0.0.1:7001", value_parser = address())]
    pub(crate) raft: String,
    /// Its address for HTTP clients, used in the suggested next commands. The default is port 8001 on the host of --raft.
    #[arg(long, value_name = "HOST:PORT", value_parser = address())]
    pub(crate) http: Option<String>,
    /// File with the client token, used in the suggested next commands.
    #[arg(long, env = "RAFT_KV_TOKEN_FILE", value_name = "FILE", value_parser = path())]
    pub(crate) token_file: Option<PathBuf>,
}

/// `list`.
#[derive(Debug, Args)]
pub(crate) struct ListArguments {
    /// Only keys that begin with this.
    #[arg(default_value = "")]
    pub(crate) prefix: String,
    /// Maximum number of keys.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    pub(crate) limit: u64,
    /// Only keys after this one.
    #[arg(long, value_name = "KEY", allow_hyphen_values = true)]
    pub(crate) after: Option<String>,
    /// List the keys as they were at this log index. Use the index from the first page to get consistent pages.
    #[arg(long, value_name = "INDEX")]
    pub(crate) at: Option<u64>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `watch`.
#[derive(Debug, Args)]
pub(crate) struct WatchArguments {
    /// Only keys that begin with this.
    #[arg(default_value = "")]
    pub(crate) prefix: String,
    /// Begin after the change with this version. Without it, show only new changes.
    #[arg(long, value_name = "VERSION")]
    pub(crate) from: Option<u64>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `init`.
#[derive(Debug, Subcommand)]
pub(crate) enum InitAction {
    /// Create all nodes at once: DIR/node-N with the data, DIR/node-N.toml to serve it with, and DIR/cluster-secret for all.
    Cluster {
        /// The directory for all nodes.
        #[arg(long, value_name = "DIR", value_parser = path())]
        data: PathBuf,
        /// A node. Repeat it for every node.
        #[arg(long = "node", value_name = "ID=RAFT[,HTTP[,LINE]]", required = true)]
        nodes: Vec<NodeAddresses>,
        /// Do nothing if the configuration files of all nodes exist.
        #[arg(long)]
        if_needed: bool,
    },
    /// To create nodes one by one, step 1: write the secret that all nodes share to a new file.
    Secret {
        /// The new file; copy it to every node.
        #[arg(value_parser = path())]
        file: PathBuf,
    },
    /// Step 2, on each machine: create a data directory with a new key. Prints a line with the public key, for step 3.
    Node {
        /// The id of the node.
        #[arg(long)]
        id: u64,
        /// The data directory. It must be absent or empty.
        #[arg(long, value_name = "DIR", value_parser = path())]
        data: PathBuf,
    },
    /// Step 3, once: print the record that lists the initial members.
    Record {
        /// File with the lines that `init node` printed for all nodes.
        #[arg(long, value_name = "FILE", value_parser = path())]
        members: PathBuf,
    },
    /// Step 4, on each machine: write that record to the data directory. Then the node can start.
    Found {
        /// The data directory that `init node` created.
        #[arg(long, value_name = "DIR", value_parser = path())]
        data: PathBuf,
        /// The output of `init record`, the same on all machines.
        #[arg(long, value_name = "FILE", value_parser = path())]
        record: PathBuf,
    },
}

/// `journal`.
#[derive(Debug, Subcommand)]
pub(crate) enum JournalAction {
    /// Read the whole directory and check every checksum. Changes nothing.
    Verify {
        /// The data directory of a stopped node.
        #[arg(value_parser = path())]
        directory: PathBuf,
    },
}

/// The arguments of every client command.
#[derive(Clone, Debug, Args)]
pub(crate) struct ClientArguments {
    /// Nodes to send the request to, in order of preference.
    #[arg(
        long = "node",
        env = "RAFT_KV_NODES",
        value_delimiter = ',',
        default_value = "127.0.0.1:8001",
        value_name = "HOST:PORT",
        value_parser = address()
    )]
    pub(crate) nodes: Vec<String>,
    /// File with the token, if the nodes require one.
    #[arg(long, env = "RAFT_KV_TOKEN_FILE", value_name = "FILE", value_parser = path())]
    pub(crate) token_file: Option<PathBuf>,
    /// Give up after this time. Without it: 20 s for each node, and 620 s while a new node catches up. For `watch`: how long it
    /// looks for another node, by default 10 s.
    #[arg(long, value_name = "SECONDS", value_parser = clap::value_parser!(u64).range(1..=1 << 24).map(Duration::from_secs))]
    pub(crate) timeout: Option<Duration>,
}

impl ClientArguments {
    /// A hint of a node, whose commands get the nodes and the token of this call.
    pub(crate) fn in_hint(&self, hint: &str) -> String {
        program::in_hint(hint, &self.nodes.join(","), self.token_file.as_deref())
    }
}

/// The format of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Table,
    /// For programs.
    Json,
}

/// `get`.
#[derive(Debug, Args)]
pub(crate) struct GetArguments {
    /// The key.
    pub(crate) key: String,
    /// Read the local state of the node that answers, which may be stale.
    #[arg(long)]
    pub(crate) stale: bool,
    /// Accept an answer that is up to this many milliseconds old.
    #[arg(long, value_name = "MS", conflicts_with = "stale")]
    pub(crate) max_age_ms: Option<u64>,
    /// Accept any answer that reflects the write with this version and all earlier writes.
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["stale", "max_age_ms"])]
    pub(crate) min_version: Option<u64>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// The arguments of every change.
#[derive(Clone, Debug, Args)]
pub(crate) struct ChangeArguments {
    /// Only if the key has this version.
    #[arg(long, value_name = "VERSION", conflicts_with = "if_absent")]
    pub(crate) if_version: Option<u64>,
    /// Only if the key does not exist.
    #[arg(long)]
    pub(crate) if_absent: bool,
    /// Makes a retry safe: SESSION.SEQUENCE (see POST /session).
    #[arg(long, value_name = "ID")]
    pub(crate) request_id: Option<String>,
}

/// `put`.
#[derive(Debug, Args)]
pub(crate) struct PutArguments {
    /// The key.
    pub(crate) key: String,
    /// Its new value.
    pub(crate) value: String,
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `del`.
#[derive(Debug, Args)]
pub(crate) struct DelArguments {
    /// The key.
    pub(crate) key: String,
    #[command(flatten)]
    pub(crate) change: ChangeArguments,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `incr`.
#[derive(Debug, Args)]
pub(crate) struct IncrArguments {
    /// The key.
    pub(crate) key: String,
    /// How much to add.
    #[arg(default_value_t = 1, allow_negative_numbers = true)]
    pub(crate) by: i64,
    /// Makes a retry safe: SESSION.SEQUENCE (see POST /session).
    #[arg(long, value_name = "ID")]
    pub(crate) request_id: Option<String>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `bench`.
#[derive(Debug, Args)]
pub(crate) struct BenchArguments {
    /// Numbers of concurrent clients. Each number is measured in a separate run.
    #[arg(long, value_delimiter = ',', default_value = "1,16,64,256")]
    pub(crate) clients: Vec<usize>,
    /// Number of nodes.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u64).range(1..=9))]
    pub(crate) nodes: u64,
    /// Operations of each client in a run. A single client makes three times as many.
    #[arg(long, default_value_t = 250)]
    pub(crate) operations: usize,
    /// Size of each value, in bytes.
    #[arg(long, default_value_t = 256)]
    pub(crate) value_bytes: usize,
    /// Protocol of the clients.
    #[arg(long, default_value = "line")]
    pub(crate) via: Via,
    /// Connect the clients to all nodes, not only to the leader.
    #[arg(long)]
    pub(crate) spread: bool,
    /// Directory for the data, on the disk to measure.
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) data: Option<PathBuf>,
    /// Write a flight recording of each node to this directory, to measure the cost of recording.
    #[arg(long, value_name = "DIR", value_parser = path())]
    pub(crate) record: Option<PathBuf>,
}

/// A protocol of the benchmark's clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Via {
    /// The line protocol, with one connection for each client.
    Line,
    /// HTTP/1.1, with one connection for each client.
    Http,
}

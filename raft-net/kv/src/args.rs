//! The command line: the subcommands and their arguments.

mod client;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::{StringValueParser, TypedValueParser};
use clap::{Args, Parser, Subcommand, ValueEnum};

pub(crate) use self::client::{
    ChangeArguments, ClientArguments, DelArguments, GetArguments, IncrArguments, ListArguments, PutArguments,
    WatchArguments,
};
use crate::config::addresses::host_of;
use crate::config::{NodeAddresses, ServeArguments};
use crate::files::path_parser;
use crate::level::Level;
use crate::program;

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

fn address() -> impl TypedValueParser<Value = String> {
    StringValueParser::new().map(|url| host_of(&url))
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
        #[arg(value_parser = path_parser())]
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
    /// Show the feature level of the cluster, or change it. No level allows a downgrade to 0.1.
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
    #[arg(long, value_name = "DIR", value_parser = path_parser())]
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

/// `replay`.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 ok, 2 no recording, 3 invariant, 6 the replay differs from the recording, 7 panic."
)]
pub(crate) struct ReplayArguments {
    /// The file of `serve --record`. The older ones beside it (FILE.1, FILE.2 and so on) come first.
    #[arg(value_parser = path_parser())]
    pub(crate) file: PathBuf,
    /// Print each event on a line.
    #[arg(long)]
    pub(crate) text: bool,
}

/// `backup`.
#[derive(Debug, Args)]
pub(crate) struct BackupArguments {
    /// The new file, a pipe, or - for standard output.
    #[arg(value_parser = path_parser())]
    pub(crate) file: PathBuf,
    /// Back up one node's state without asking the others, for a cluster without a majority. The latest writes may be missing.
    #[arg(long)]
    pub(crate) stale: bool,
    /// Read the data directory of a stopped node, without changing it or asking any node. The latest writes may be missing.
    #[arg(long, value_name = "DIR", value_parser = path_parser())]
    pub(crate) data: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) client: ClientArguments,
}

/// `restore`.
#[derive(Debug, Args)]
pub(crate) struct RestoreArguments {
    /// The file that `backup` wrote, or - for standard input.
    #[arg(value_parser = path_parser())]
    pub(crate) file: PathBuf,
    /// The data directory to create.
    #[arg(long, value_name = "DIR", value_parser = path_parser())]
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
    #[arg(long, env = "RAFT_KV_TOKEN_FILE", value_name = "FILE", value_parser = path_parser())]
    pub(crate) token_file: Option<PathBuf>,
}

/// `init`.
#[derive(Debug, Subcommand)]
pub(crate) enum InitAction {
    /// Create all nodes at once: DIR/node-N with the data, DIR/node-N.toml to serve it with, and DIR/cluster-secret for all.
    Cluster {
        /// The directory for all nodes.
        #[arg(long, value_name = "DIR", value_parser = path_parser())]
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
        #[arg(value_parser = path_parser())]
        file: PathBuf,
    },
    /// Step 2, on each machine: create a data directory with a new key. Prints a line with the public key, for step 3.
    Node {
        /// The id of the node.
        #[arg(long)]
        id: u64,
        /// The data directory. It must be absent or empty.
        #[arg(long, value_name = "DIR", value_parser = path_parser())]
        data: PathBuf,
    },
    /// Step 3, once: print the record that lists the initial members.
    Record {
        /// File with the lines that `init node` printed for all nodes.
        #[arg(long, value_name = "FILE", value_parser = path_parser())]
        members: PathBuf,
    },
    /// Step 4, on each machine: write that record to the data directory. Then the node can start.
    Found {
        /// The data directory that `init node` created.
        #[arg(long, value_name = "DIR", value_parser = path_parser())]
        data: PathBuf,
        /// The output of `init record`, the same on all machines.
        #[arg(long, value_name = "FILE", value_parser = path_parser())]
        record: PathBuf,
    },
}

/// `journal`.
#[derive(Debug, Subcommand)]
pub(crate) enum JournalAction {
    /// Read the whole directory and check every checksum. Changes nothing.
    Verify {
        /// The data directory of a stopped node.
        #[arg(value_parser = path_parser())]
        directory: PathBuf,
    },
}

/// The format of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Output {
    /// For people.
    Table,
    /// For programs.
    Json,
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
    #[arg(long, value_name = "DIR", value_parser = path_parser())]
    pub(crate) data: Option<PathBuf>,
    /// Write a flight recording of each node to this directory, to measure the cost of recording.
    #[arg(long, value_name = "DIR", value_parser = path_parser())]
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

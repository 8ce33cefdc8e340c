//! The arguments of the commands that send requests to nodes.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::TypedValueParser as _;

use super::address;
use crate::files::path_parser;
use crate::program;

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
    #[arg(long, env = "RAFT_KV_TOKEN_FILE", value_name = "FILE", value_parser = path_parser())]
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

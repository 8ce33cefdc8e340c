//! The settings of a node: a file (TOML or JSON), flags, or both. Flags override the file.
//!
//! All nodes can use the same file: `nodes` has the addresses of every node, and `--id` is the number of this one.
//!
//! `raft-kv serve --help` is the reference for users, so keep the defaults in `config/file.rs` up to date.
//!
//! Configurations, tokens, secrets and backups may have blank lines, and may be UTF-8 or UTF-16 with a byte order mark.
//! All but backups have at most 1 MiB. An address may be written as an `http://` URL.
//!
//! The examples of four other small Raft stores work unchanged. The README lists them, and `tests/known_forms.rs` runs them.
//!
//! Some waits grow with the election timeout. A request waits for a leader for 3 s or 3 timeouts, whichever is longer.
//! `/readyz` and `GET /members` wait for a majority for 1 s or 1 timeout. A node that stops waits for its open requests
//! for 2 s or 2 timeouts, and then up to 0.5 s for its watchers. A leadership transfer takes at most 4 timeouts.

pub(crate) mod addresses;
mod file;
mod keys;
mod links;
mod source;
mod tokens;

use std::collections::BTreeSet;
use std::net::{SocketAddr, ToSocketAddrs};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use raft_core::ClusterId;
use raft_net::directory;
use raft_net::secure::{ClusterSecret, ClusterSecrets};
use serde::{Deserialize, Serialize};

pub(crate) use addresses::NodeAddresses;
use addresses::{port_of, preferred};
pub(crate) use file::FileConfig;
use keys::Keys;
use links::Links;
pub(crate) use source::ServeArguments;
pub(crate) use tokens::Tokens;

use crate::{files, memory, program};

/// 16 MiB of log.
const SNAPSHOT_AFTER_KIB: u64 = 16 << 10;
/// Room for some segments of the journal and a small snapshot.
const DISK_RESERVE_MIB: u64 = 128;
/// Some minutes of a busy node.
const RECORD_MIB: u64 = 256;
/// The most nodes of a cluster.
pub(crate) const NODES_MAX: usize = 64;

/// The form of the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One object a line.
    Json,
}

/// The checked settings of a node, with all defaults.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    /// The number of this node.
    pub(crate) id: u64,
    /// The data directory.
    pub(crate) data: PathBuf,
    /// The address for HTTP clients.
    pub(crate) http: SocketAddr,
    /// The address for the other nodes.
    pub(crate) raft: SocketAddr,
    /// The address for the line protocol.
    pub(crate) line: Option<SocketAddr>,
    /// The log file. None is standard error.
    pub(crate) log_file: Option<PathBuf>,
    /// The log level.
    pub(crate) log_level: tracing::Level,
    /// The form of the log.
    pub(crate) log_format: LogFormat,
    /// Milliseconds.
    pub(crate) election_timeout_ms: u64,
    /// Milliseconds.
    pub(crate) heartbeat_ms: u64,
    /// KiB of log after which a snapshot is taken.
    pub(crate) snapshot_after_kib: u64,
    /// The memory that this process may use.
    pub(crate) memory_bytes: u64,
    /// MiB of the largest store that this node can hold.
    pub(crate) store_max_mib: u64,
    /// MiB of the largest snapshot.
    pub(crate) snapshot_max_mib: u64,
    /// MiB of log that may follow a snapshot which a node still needs.
    pub(crate) pinned_mib: u64,
    /// The settings for long or narrow links.
    pub(crate) links: Links,
    /// The node was started by `HTTP_PORT` alone, and founds a cluster with its first command.
    pub(crate) is_lone: bool,
    /// For a configuration in the form of ORaft, whose nodes create their cluster by themselves: the file beside it that records
    /// that they have done so.
    pub(crate) cluster_record: Option<PathBuf>,
    /// MiB of the disk that are kept in reserve.
    pub(crate) disk_reserve_mib: u64,
    /// The file of the flight recorder, and the room for all its files in MiB.
    pub(crate) record: Option<(PathBuf, u64)>,
    /// Whether a follower forwards commands to the leader.
    pub(crate) forwarding: bool,
    /// How long it still serves after it was told to stop.
    pub(crate) drain: Duration,
    /// The tokens that clients may send, if they need one.
    pub(crate) tokens: Tokens,
    /// The secrets that all nodes share. None if the node was started without other nodes: it gets one with its cluster, and keeps it in
    /// its data directory.
    pub(crate) secrets: Option<ClusterSecrets>,
    /// The number of the cluster. If set, the data directory must have the same one.
    pub(crate) cluster: Option<ClusterId>,
    /// How others reach this node.
    pub(crate) own: NodeAddresses,
    /// The nodes that the configuration lists, by ascending id. Others may have joined since.
    pub(crate) nodes: Vec<NodeAddresses>,
}

impl Settings {
    /// So many election timeouts, and at least so long: the length of each wait that depends on the speed of the cluster.
    pub(crate) fn timeouts(&self, count: u32, least: Duration) -> Duration {
        least.max(Duration::from_millis(self.election_timeout_ms) * count)
    }

    /// How long a request waits for a leader. An election begins within two timeouts.
    pub(crate) fn leader_patience(&self) -> Duration {
        self.timeouts(3, Duration::from_secs(3))
    }

    /// The settings that should be the same on all nodes, by their names in the configuration. 0 means off.
    pub(crate) fn shared(&self) -> [(&'static str, u64); 5] {
        [
            ("election_timeout_ms", self.election_timeout_ms),
            ("heartbeat_ms", self.heartbeat_ms),
            ("snapshot_max_mib", self.snapshot_max_mib),
            ("lease_drift_ppm", self.links.lease_drift_ppm.unwrap_or(0)),
            ("loss_percent", self.links.loss_percent().into()),
        ]
    }

    /// The command that makes this node a member of the cluster of `nodes`, for a hint. `subcommand` is `add` or `replace`.
    pub(crate) fn joining_command(&self, subcommand: &str, nodes: &[NodeAddresses]) -> String {
        let own = self.own.http.clone().unwrap_or_else(|| self.http.to_string());
        let others = nodes.iter().filter(|node| node.id != self.id).filter_map(|node| node.http.as_deref());
        let others = others.collect::<Vec<_>>().join(",");
        let others = if others.is_empty() { "ANOTHER-NODE" } else { &others };
        format!("raft-kv {subcommand} {} --node {}", program::word(own), program::word(others))
    }

    /// A hint for the log of this node, whose commands get its token.
    pub(crate) fn in_hint(&self, hint: &str) -> String {
        program::in_hint(hint, &self.http.to_string(), self.tokens.file())
    }
}

/// An error in the configuration: its place, the error and the cure.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {what}; {cure}", self.place())]
pub(crate) struct ConfigError {
    /// The file, if there is one.
    file: Option<PathBuf>,
    /// The number of the line, from 1, if known.
    line: Option<usize>,
    /// The error, with the name of the field.
    what: String,
    /// The cure.
    cure: String,
    /// A name has no address, and may get one.
    is_passing: bool,
}

impl ConfigError {
    fn new(file: Option<&Path>, line: Option<usize>, what: String, cure: &str) -> ConfigError {
        ConfigError { file: file.map(PathBuf::from), line, what, cure: String::from(cure), is_passing: false }
    }

    /// Whether the same settings may work later.
    pub(crate) fn is_passing(&self) -> bool {
        self.is_passing
    }

    fn place(&self) -> String {
        match (&self.file, self.line) {
            (Some(file), Some(line)) => format!("{}:{line}", file.display()),
            (Some(file), None) => file.display().to_string(),
            (None, _) => String::from("settings"),
        }
    }
}

/// The settings of a file, with its keys, so that an error can name the line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Source {
    /// The settings.
    pub(crate) config: FileConfig,
    file: Option<PathBuf>,
    keys: Keys,
    is_json: bool,
    is_lone: bool,
    /// The data directory is named by a flag.
    has_data_flag: bool,
    /// The nodes are named by flags.
    has_node_flags: bool,
}

impl Source {
    /// Checks all settings, and sets the defaults.
    pub(crate) fn resolve(mut self) -> Result<Settings, ConfigError> {
        self.complete();
        self.check_paths()?;
        let config = &self.config;
        self.check_nodes()?;
        let data = config
            .data
            .clone()
            .ok_or_else(|| self.missing("data", "name the data directory: data, or --data"))?;
        let id = match config.id {
            Some(0) => return Err(self.fault("id", "is 0", "ids are from 1 up")),
            Some(id) => id,
            None if config.nodes.is_empty() => known_or_new_id(&data),
            None => return Err(self.missing("id", "say which node this is: id, or --id")),
        };
        let listed = config.nodes.iter().find(|node| node.id == id);
        if listed.is_none() && !config.nodes.is_empty() {
            let ids: BTreeSet<u64> = config.nodes.iter().map(|node| node.id).collect();
            let ids: Vec<String> = ids.iter().map(u64::to_string).collect();
            let what = format!("is {id}, and nodes has {}", ids.join(", "));
            let cure = "list every node, this one too: [[nodes]], or --node ID=RAFT,HTTP for each";
            return Err(self.fault("id", &what, cure));
        }
        let http_text =
            config.http.as_ref().or(listed.and_then(|own| own.http.as_ref())).ok_or_else(|| {
                self.missing("http", "say where clients are served: http, or --http 127.0.0.1:8001")
            })?;
        let http = self.address("http", http_text)?;
        let raft_text = config.raft.as_ref().or(listed.map(|own| &own.raft)).ok_or_else(|| {
            self.missing("raft", "say where the other nodes reach this one: raft, or --raft 127.0.0.1:7001")
        })?;
        let raft = self.address("raft", raft_text)?;
        let line_text = config.line.as_ref().or(listed.and_then(|own| own.line.as_ref()));
        let line = line_text.map(|text| self.address("line", text)).transpose()?;
        let own = match listed {
            Some(own) => {
                let http = Some(http).filter(|http| !http.ip().is_unspecified()).map(|http| http.to_string());
                NodeAddresses { http: own.http.clone().or(http), ..own.clone() }
            }
            None => {
                for (field, address) in [("http", http), ("raft", raft)] {
                    if address.ip().is_unspecified() {
                        let cure =
                            "say how others reach this node: --node ID=HOST:PORT,HOST:PORT (peers, clients)";
                        return Err(self.fault(
                            field,
                            &format!("is {address}, which is every address"),
                            cure,
                        ));
                    }
                }
                let line = line.map(|line| line.to_string());
                // The names are told as they are: their addresses may change.
                NodeAddresses { id, raft: raft_text.clone(), http: Some(http_text.clone()), line }
            }
        };
        let (election_timeout_ms, heartbeat_ms) = self.times()?;
        let snapshot_after_kib = config.snapshot_after_kib.unwrap_or(SNAPSHOT_AFTER_KIB);
        let cure = "use 16 (KiB) to 1073741824 (1 TiB)";
        self.check_range("snapshot_after_kib", snapshot_after_kib, 16..=1 << 30, cure)?;
        let core = raft_core::Config::default();
        let snapshot_max_mib =
            self.mib("snapshot_max_mib", config.snapshot_max_mib, core.snapshot_bytes_max)?;
        let memory_bytes = memory::available_bytes();
        let store_max_mib =
            self.mib("store_max_mib", config.store_max_mib, memory::store_bytes_max(memory_bytes))?;
        // A snapshot also contains the sessions.
        let store_max_mib = store_max_mib.min(snapshot_max_mib - snapshot_max_mib / 8);
        let pinned_mib = self.mib("pinned_mib", config.pinned_mib, core.pinned_bytes_max)?;
        let level = config.log_level.as_deref().unwrap_or("info");
        let log_level = level.parse().map_err(|_| {
            self.fault("log_level", &format!("is {level:?}"), "use error, warn, info, debug or trace")
        })?;
        self.within("record_mib", config.record_mib, 1..=1 << 30)?;
        let (tokens, secrets, cluster) = (self.tokens()?, self.secrets()?, self.cluster()?);
        for (field, address) in [("http", Some(http)), ("line", line)] {
            if address.is_some_and(|address| !address.ip().is_loopback()) && tokens.file().is_none() {
                let what = "is not a loopback address, and there is no token";
                return Err(self.fault(
                    field,
                    what,
                    "write a secret to a file and name it: token_file, or --token-file",
                ));
            }
        }
        let mut nodes = config.nodes.clone();
        nodes.sort_by_key(|node| node.id);
        Ok(Settings {
            id,
            data,
            http,
            raft,
            line,
            log_file: config.log_file.clone(),
            log_level,
            log_format: config.log_format.unwrap_or_default(),
            election_timeout_ms,
            heartbeat_ms,
            snapshot_after_kib,
            memory_bytes,
            store_max_mib,
            snapshot_max_mib,
            pinned_mib,
            links: self.links()?,
            is_lone: self.is_lone,
            cluster_record: self.cluster_record(),
            disk_reserve_mib: self
                .within("disk_reserve_mib", config.disk_reserve_mib, 0..=1 << 30)?
                .unwrap_or(DISK_RESERVE_MIB),
            record: config.record.clone().map(|file| (file, config.record_mib.unwrap_or(RECORD_MIB))),
            forwarding: config.forwarding.unwrap_or(true),
            drain: Duration::from_millis(
                self.within("drain_ms", config.drain_ms, 0..=3_600_000)?.unwrap_or(0),
            ),
            tokens,
            secrets,
            cluster,
            own,
            nodes,
        })
    }

    fn check_nodes(&self) -> Result<(), ConfigError> {
        let nodes = &self.config.nodes;
        if nodes.len() > NODES_MAX {
            let what = format!("has {} entries", nodes.len());
            return Err(self.fault("nodes", &what, "a cluster has at most 64"));
        }
        let (mut ids, mut addresses) = (BTreeSet::new(), BTreeSet::new());
        for (place, node) in nodes.iter().enumerate() {
            let fault = |key: &str, what: String, cure: &str| {
                Err(ConfigError::new(self.file.as_deref(), self.line_in_node(place, key), what, cure))
            };
            if node.id == 0 {
                return fault("id", String::from("nodes has the id 0"), "ids are from 1 up");
            }
            if !ids.insert(node.id) {
                return fault("id", format!("nodes has the id {} twice", node.id), "give each its own");
            }
            for (field, address) in
                [("raft", Some(&node.raft)), ("http", node.http.as_ref()), ("line", node.line.as_ref())]
            {
                let Some(address) = address else { continue };
                if !addresses.insert((field, address)) {
                    return fault(
                        field,
                        format!("{field} is {address:?} for two nodes"),
                        "give each its own",
                    );
                }
                if port_of(address).is_none() {
                    return fault(
                        field,
                        format!("{field} is {address:?} in nodes"),
                        "write HOST:PORT, as 127.0.0.1:7001",
                    );
                }
            }
        }
        Ok(())
    }

    fn times(&self) -> Result<(u64, u64), ConfigError> {
        let election = self.config.election_timeout_ms.unwrap_or(300);
        let heartbeat = self.config.heartbeat_ms.unwrap_or(50.min(election / 3));
        let cure = "use 10 ms to an hour; 300 is a good start";
        self.check_range("election_timeout_ms", election, 10..=3_600_000, cure)?;
        if heartbeat == 0 || heartbeat > election / 3 {
            let what = format!("is {heartbeat} with an election_timeout_ms of {election}");
            return Err(self.fault("heartbeat_ms", &what, "use from 1 to a third of the election timeout"));
        }
        Ok((election, heartbeat))
    }

    /// A number, if it is given.
    fn within(
        &self,
        field: &str,
        given: Option<u64>,
        range: RangeInclusive<u64>,
    ) -> Result<Option<u64>, ConfigError> {
        let cure = format!("use {} to {}", range.start(), range.end());
        given.map(|number| self.check_range(field, number, range, &cure)).transpose()
    }

    /// The number, or an error with this cure if it is out of range.
    fn check_range(
        &self,
        field: &str,
        number: u64,
        range: RangeInclusive<u64>,
        cure: &str,
    ) -> Result<u64, ConfigError> {
        if range.contains(&number) {
            Ok(number)
        } else {
            Err(self.fault(field, &format!("is {number}"), cure))
        }
    }

    /// A size in MiB.
    fn mib(&self, field: &str, given: Option<u64>, default_bytes: u64) -> Result<u64, ConfigError> {
        let mib = given.unwrap_or(default_bytes >> 20);
        self.check_range(field, mib, 1..=1 << 30, "use 1 (MiB) to 1073741824 (1 PiB)")
    }

    fn tokens(&self) -> Result<Tokens, ConfigError> {
        let Some(file) = &self.config.token_file else { return Ok(Tokens::default()) };
        Tokens::read(file).map_err(|(what, cure)| self.fault("token_file", &what, cure))
    }

    fn secrets(&self) -> Result<Option<ClusterSecrets>, ConfigError> {
        let Some(file) = &self.config.secret_file else { return Ok(None) };
        let text = files::read_text(file).map_err(|error| {
            let what = format!("{} can't be read: {error}", file.display());
            self.fault("secret_file", &what, "copy it from another node; `raft-kv init` made it")
        })?;
        files::check_private(file).map_err(|what| self.fault("secret_file", &what, files::MAKE_PRIVATE))?;
        let wrong = |what: String| {
            let what = format!("{}: {what}", file.display());
            self.fault(
                "secret_file",
                &what,
                "it has one secret a line: the current one, and another while it is rotated",
            )
        };
        let lines: Vec<&str> = files::lines(&text).collect();
        let read = |line: &str| line.parse::<ClusterSecret>().map_err(|error| wrong(error.to_string()));
        match lines[..] {
            [current] => Ok(Some(ClusterSecrets { current: read(current)?, other: None })),
            [current, other] => {
                Ok(Some(ClusterSecrets { current: read(current)?, other: Some(read(other)?) }))
            }
            _ => Err(wrong(format!("it has {} lines", lines.len()))),
        }
    }

    fn cluster(&self) -> Result<Option<ClusterId>, ConfigError> {
        let read = |text: &String| {
            let number = u64::from_str_radix(text, 16).ok().filter(|_| text.len() == 16);
            let cure = "write its 16 hex digits, as `raft-kv init` did and GET /state shows them";
            number.map(ClusterId).ok_or_else(|| self.fault("cluster", &format!("is {text:?}"), cure))
        };
        self.config.cluster.as_ref().map(read).transpose()
    }

    /// An address to listen on. A name must be one of this machine.
    fn address(&self, field: &str, text: &str) -> Result<SocketAddr, ConfigError> {
        preferred(text.to_socket_addrs().into_iter().flatten()).ok_or_else(|| {
            let error = self.fault(
                field,
                &format!("is {text:?}, which is no address of this machine"),
                "to listen, write HOST:PORT, as 127.0.0.1:8001 or 0.0.0.0:8001",
            );
            ConfigError { is_passing: port_of(text).is_some(), ..error }
        })
    }

    /// An error for a missing field.
    fn missing(&self, field: &str, cure: &str) -> ConfigError {
        ConfigError::new(self.file.as_deref(), None, format!("{field} is missing"), cure)
    }

    /// An error for a field, at the line that sets it for this node.
    fn fault(&self, field: &str, what: &str, cure: &str) -> ConfigError {
        let own = self.config.nodes.iter().position(|node| Some(node.id) == self.config.id);
        let line = self.keys.line_of(field).or_else(|| self.line_in_node(own?, field));
        ConfigError::new(self.file.as_deref(), line, format!("{field} {what}"), cure)
    }

    /// The line that sets a field of the entry of `nodes` at this place. None if flags have replaced the file's entries.
    fn line_in_node(&self, place: usize, field: &str) -> Option<usize> {
        self.keys.nodes.get(place).filter(|_| !self.has_node_flags)?.line_of(field)
    }
}

/// The number of a node that was started without one: that of its directory, or a new one.
fn known_or_new_id(data: &Path) -> u64 {
    let known = directory::member(data).map(|record| record.member.id.0);
    // A cluster refuses a newcomer whose number it has already.
    known.unwrap_or_else(|_| 1_000 + getrandom::u64().unwrap_or_default() % 9_000)
}

#[cfg(test)]
mod tests;

//! The settings of a node.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use raft_core::journal::{JournalConfig, OnDamage};
use raft_core::replica::ReplicaConfig;
use raft_core::wire::WireConfig;
use raft_core::{ClusterId, Config, ConfigError, NodeId, Span};
use raft_node::Limits;
use xxhash_rust::xxh3::xxh3_64;

use crate::clock::{COUNTS_SLEEP, micros};
use crate::disk::Faults;
use crate::secure::ClusterSecrets;

/// The longest command that a node accepts by default, in bytes: 1 MiB, and room for the replica's own fields.
pub const COMMAND_BYTES_MAX: u64 = raft_node::COMMAND_BYTES_MAX;

/// The settings of a node. [`NodeConfig::new`] sets the defaults.
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The data directory. The functions of the module [`directory`](crate::directory) initialise it.
    pub directory: PathBuf,
    /// The node's number. The directory must have the same one.
    pub id: NodeId,
    /// The cluster's number. If set, the directory must have the same one.
    pub cluster: Option<ClusterId>,
    /// The address on which the node receives datagrams from its peers.
    pub listen: SocketAddr,
    /// The addresses of the other members; those of the founding members are required. Members that joined
    /// later have theirs in the cluster's configuration, which an address here overrides. Extra addresses do
    /// no harm. The others learn this node's own address from here too, or else from `listen`. An address
    /// that is not known yet is `0.0.0.0:0`: that member has to connect first, or
    /// [`Node::set_address`](crate::Node::set_address) sets its address later.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
    /// What the program tells the others about this node: see [`Contact::note`](crate::Contact::note).
    pub note: String,
    /// The secrets that all members share, and nobody else has. Only Noise uses them: on another transport, give
    /// [`ClusterSecret::none`](crate::secure::ClusterSecret::none).
    pub secrets: ClusterSecrets,
    /// Limits and times of Raft. By default a command has at most 1 MiB ([`COMMAND_BYTES_MAX`]).
    pub replica: ReplicaConfig,
    /// Sizes of the journal's files.
    pub journal: JournalConfig,
    /// Sizes of datagrams and messages. `datagram_bytes_max` is the size of an encrypted datagram, as it is
    /// sent.
    pub wire: WireConfig,
    /// The size that the node requests from the kernel for each of the socket's two buffers. If the kernel grants less, the node
    /// logs it.
    pub socket_buffer_bytes: usize,
    /// Time limits for the disk.
    pub disk: DiskConfig,
    /// What the node does if recovery finds damage to synced data. With `Abstain` it logs the damage, and
    /// does not campaign until its peers have sent the lost data again. With `Refuse` it does not start.
    pub on_damage: OnDamage,
    /// How many requests may wait for the event loop. Further callers wait for room.
    pub requests_max: usize,
    /// Records all inputs of the node, to replay them. By default there is no recording. A node that is recorded keeps no part of an
    /// incoming snapshot through a restart.
    pub record: Option<RecordConfig>,
}

/// The flight recorder of a node: see [`recording`](raft_core::replica::recording).
#[derive(Clone, Debug)]
pub struct RecordConfig {
    /// The newest recording. Older ones have `.1`, `.2` and so on after the name. They have the users' data, so only the owner may read
    /// them.
    pub file: PathBuf,
    /// The disk space for all recordings, in bytes. The state of the node must fit into a quarter of it.
    pub bytes_max: u64,
    /// The name of the program, whose state machine a replay needs.
    pub program: String,
    /// The version of the program.
    pub version: String,
}

impl RecordConfig {
    /// The recordings that there are beside this one, oldest first, and this one.
    #[must_use]
    pub fn files(file: &Path) -> Vec<PathBuf> {
        let older = (1..).map(|number| numbered(file, number)).take_while(|older| older.exists());
        let mut files: Vec<PathBuf> = older.collect();
        files.reverse();
        files.push(file.to_path_buf());
        files
    }

    /// A digest of the running program, or 0 if it can't be read. A recording has that of the program that made it.
    #[must_use]
    pub fn build() -> u64 {
        fs::read("/proc/self/exe").map_or(0, |program| xxh3_64(&program))
    }

    /// The recording that is so many files older than the newest one.
    pub(crate) fn numbered(&self, number: usize) -> PathBuf {
        numbered(&self.file, number)
    }
}

fn numbered(file: &Path, number: usize) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    if number > 0 {
        name.push(format!(".{number}"));
    }
    PathBuf::from(name)
}

/// Time limits for the disk of a node.
#[derive(Clone, Debug)]
pub struct DiskConfig {
    /// An operation on the data directory (a write, a sync or a read) that takes longer is logged.
    pub warn_after: Duration,
    /// An operation that takes longer stops the node. A leader that can't write its log steps down long before that.
    pub stop_after: Duration,
    /// Bytes of the disk that are kept in reserve, beside the room for the next snapshot. With less, the node takes only commands
    /// that [free room](raft_core::replica::StateMachine::frees_room); votes, reads and replication from a leader continue. It
    /// should be three segments or more. 0 turns this off.
    pub reserve_bytes: u64,
    /// For tests: makes the disk slow, or makes it fail.
    pub faults: Faults,
}

impl Default for DiskConfig {
    fn default() -> DiskConfig {
        let Limits { warn_after, stop_after, reserve_bytes } = Limits::default();
        let [warn_after, stop_after] = [warn_after, stop_after].map(|span| Duration::from_micros(span.0));
        DiskConfig { warn_after, stop_after, reserve_bytes, faults: Faults::default() }
    }
}

impl DiskConfig {
    pub(crate) fn limits(&self) -> Limits {
        let [warn_after, stop_after] = [self.warn_after, self.stop_after].map(|span| Span(micros(span)));
        Limits { warn_after, stop_after, reserve_bytes: self.reserve_bytes }
    }
}

impl NodeConfig {
    /// A configuration with the default settings.
    #[must_use]
    pub fn new(directory: PathBuf, id: NodeId, listen: SocketAddr, secrets: ClusterSecrets) -> NodeConfig {
        let raft = Config { command_bytes_max: COMMAND_BYTES_MAX, ..Config::default() };
        NodeConfig {
            directory,
            id,
            cluster: None,
            listen,
            addresses: BTreeMap::new(),
            note: String::new(),
            secrets,
            replica: ReplicaConfig { raft, ..ReplicaConfig::default() },
            journal: JournalConfig { segment_bytes: raft_node::SEGMENT_BYTES, ..JournalConfig::default() },
            wire: WireConfig::default(),
            socket_buffer_bytes: 4 << 20,
            disk: DiskConfig::default(),
            on_damage: OnDamage::Abstain,
            requests_max: 4_096,
            record: None,
        }
    }

    /// Checks each setting, and the settings that depend on each other.
    ///
    /// # Errors
    /// The first wrong setting.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.replica.validate()?;
        self.journal.validate()?;
        self.wire.validate()?;
        let raft = &self.replica.raft;
        let append_bytes_max = raft.append_bytes_max.max(raft.command_bytes_max);
        let rules = [
            (
                self.wire.message_bytes_max as u64 >= append_bytes_max.saturating_add(1_024),
                "message_bytes_max",
                "must be 1 KiB above append_bytes_max and command_bytes_max",
            ),
            (self.requests_max > 0, "requests_max", "must be above zero"),
            (
                raft.lease_drift_ppm.is_none() || COUNTS_SLEEP,
                "lease_drift_ppm",
                "must be None on this system: only on Linux is the clock known to go on while the machine sleeps",
            ),
            (self.disk.stop_after > self.disk.warn_after, "stop_after", "must be above warn_after"),
        ];
        match rules.into_iter().find(|(holds, ..)| !holds) {
            Some((_, setting, rule)) => Err(ConfigError { setting, rule }),
            None => Ok(()),
        }
    }
}

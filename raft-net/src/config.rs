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

/// The default limit for the size of a command, in bytes: 1 MiB, plus 1 KiB for the library's header.
const COMMAND_BYTES_MAX: u64 = raft_node::COMMAND_BYTES_MAX;

/// The settings of a node. Start with [`NodeConfig::new`], and change the fields that you need.
///
/// # Example
/// ```
/// use raft_net::secure::{ClusterSecret, ClusterSecrets};
/// use raft_net::{NodeConfig, NodeId, Span};
///
/// # let secrets = ClusterSecrets::from(ClusterSecret::generate()?);
/// let mut config = NodeConfig::new("/var/lib/app".into(), NodeId(1), "10.0.0.1:7000".parse()?, secrets);
/// config.addresses.insert(NodeId(2), "10.0.0.2:7000".parse()?);
/// config.addresses.insert(NodeId(3), "10.0.0.3:7000".parse()?);
///
/// // Distant members or slow disks need a longer election timeout.
/// config.replica.raft.election_timeout = Span::from_millis(1_000);
/// config.validate()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
pub struct NodeConfig {
    /// The data directory, which a function of the [`directory`](crate::directory) module must have created.
    pub directory: PathBuf,
    /// This node's id, which must match the id in the data directory.
    pub id: NodeId,
    /// If set, the node refuses to start from the data directory of any other cluster.
    pub cluster: Option<ClusterId>,
    /// The address on which the node listens for its peers.
    pub listen: SocketAddr,
    /// The addresses of the members, which must include all other members that the cluster was created with.
    ///
    /// The cluster's configuration has the addresses of members that joined later, but an entry here overrides it. A
    /// restored cluster is created with one member, so it needs no entry for the others. Entries for nodes that are not
    /// members are ignored, but an outdated entry for a member overrides its real address. The node advertises its own
    /// entry to its peers, or `listen` if it has no entry.
    ///
    /// Use `0.0.0.0:0` for an address that is not known yet. That member must then connect first, or you supply its
    /// address later with [`Node::set_address`](crate::Node::set_address).
    pub addresses: BTreeMap<NodeId, SocketAddr>,
    /// One line of your own text that the node publishes to its peers, such as the address of its API.
    ///
    /// See [`Contact::note`](crate::Contact::note).
    pub note: String,
    /// The secret that all members share, and a second secret during a rotation.
    ///
    /// Only the default transport uses it. With another transport, pass
    /// [`ClusterSecret::none`](crate::secure::ClusterSecret::none).
    pub secrets: ClusterSecrets,
    /// The timeouts and limits of Raft, client sessions and snapshots.
    ///
    /// By default a command can have 1 MiB.
    pub replica: ReplicaConfig,
    /// The sizes of the write-ahead log's files and batches.
    pub journal: JournalConfig,
    /// The size limits of datagrams and messages.
    ///
    /// `datagram_bytes_max` is the size of a datagram as it is sent, after encryption.
    pub wire: WireConfig,
    /// The size to request from the kernel for the socket's send buffer and for its receive buffer.
    ///
    /// If the kernel grants less, the node logs that. All peers share one socket, and Linux charges the datagrams that
    /// wait for a dead machine's address to its send buffer. The node therefore sends an unresponsive peer at most two
    /// messages per election timeout. If it warns that the buffer keeps filling all the same, raise
    /// `net.core.wmem_max`.
    pub socket_buffer_bytes: usize,
    /// The time limits for disk operations, and the reserve of free space.
    pub disk: DiskConfig,
    /// Whether a node with a damaged log starts and is repaired by its peers (`Abstain`), or does not start (`Refuse`).
    ///
    /// With `Abstain`, the node logs the damage, and does not campaign until its peers have sent the lost data again.
    /// In multi-Raft, the setting of the root group also applies to the start of the other groups.
    pub on_damage: OnDamage,
    /// The number of requests that can be queued for the node before further callers have to wait.
    pub requests_max: usize,
    /// If set, the node records all its inputs, so that you can replay an incident.
    ///
    /// A node that is being recorded does not keep a partly received snapshot across a restart.
    pub record: Option<RecordConfig>,
}

/// The settings of the flight recorder, which saves a node's inputs for a [replay](raft_core::replica::recording).
#[derive(Clone, Debug)]
pub struct RecordConfig {
    /// The path of the newest recording; older recordings get the suffixes `.1`, `.2` and so on.
    ///
    /// Recordings contain your users' data, so only their owner can read them.
    pub file: PathBuf,
    /// The disk space for all recordings, which must be at least four times the size of the node's state.
    pub bytes_max: u64,
    /// The name of your program. It is stored in the recording, to identify the program that can replay it.
    pub program: String,
    /// The version of your program.
    pub version: String,
}

impl RecordConfig {
    /// Returns the paths of the older recordings that exist next to `file`, oldest first, followed by `file` itself.
    #[must_use]
    pub fn files(file: &Path) -> Vec<PathBuf> {
        let older = (1..).map(|number| numbered(file, number)).take_while(|older| older.exists());
        let mut files: Vec<PathBuf> = older.collect();
        files.reverse();
        files.push(file.to_path_buf());
        files
    }

    /// Returns a hash of the running executable, or 0 if the executable can't be read. Each recording stores the hash
    /// of the executable that made it.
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

/// The time limits for disk operations, and the reserve of free space.
#[derive(Clone, Debug)]
pub struct DiskConfig {
    /// The node logs a warning if a write, sync or read in the data directory takes longer than this.
    pub warn_after: Duration,
    /// The node stops if a disk operation takes longer than this.
    ///
    /// A leader that cannot write its log steps down much earlier.
    pub stop_after: Duration,
    /// The node refuses commands when the free space falls below this reserve plus the size of its next snapshot.
    ///
    /// It still accepts commands that [free space](raft_core::replica::StateMachine::frees_room), and it continues to
    /// vote, serve reads and follow a leader. The reserve should be at least three log segments. 0 turns it off.
    pub reserve_bytes: u64,
    /// Makes the disk slow or makes it fail, for tests.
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
    /// Returns the default settings for the node with this data directory, id, listening address and cluster secret.
    ///
    /// Unless the cluster has only one member, also fill in [`addresses`](NodeConfig::addresses).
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

    /// Checks each setting, and the settings that depend on each other. Starting a node does this too.
    ///
    /// # Errors
    /// Returns the first invalid setting, with the rule that it breaks.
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

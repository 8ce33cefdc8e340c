//! The settings of a multi-Raft node.

use std::path::PathBuf;
use std::time::Duration;

use raft_core::{ConfigError, Span};
use raft_groups::Options;
use raft_net::{DiskConfig, NodeConfig};

const POOL_THREADS_MAX: usize = 256;

/// The settings of a [`GroupNode`](crate::GroupNode). Start from [`GroupsConfig::new`], and change the fields that you
/// need.
///
/// ```
/// use raft_net_groups::GroupsConfig;
/// use raft_net_groups::raft_net::secure::ClusterSecret;
/// use raft_net_groups::raft_net::{NodeConfig, NodeId};
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let data = tempfile::tempdir()?;
/// # let (folder, listen) = (data.path().join("root"), "127.0.0.1:0".parse()?);
/// let root = NodeConfig::new(folder, NodeId(1), listen, ClusterSecret::generate()?.into());
/// let mut config = GroupsConfig::new(root);
/// config.directory = data.path().join("groups");
/// config.apply_threads = 8;
/// config.options.replica.sessions_max = 4_096;
/// config.validate()?;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupsConfig {
    /// The settings of this node's member of the root group.
    ///
    /// Its `requests_max` also limits the concurrent requests to the other groups.
    pub root: NodeConfig,
    /// The limits and timeouts of all groups other than the root group.
    ///
    /// The node replaces `datagram_bytes_max` with the size that its transport can carry.
    pub options: Options,
    /// The directory for the shared log and the snapshots of the groups.
    ///
    /// [`GroupsConfig::new`] sets it to the subdirectory `groups` of the root group's directory. It is created if its
    /// parent exists.
    pub directory: PathBuf,
    /// The timeouts for operations in the groups' directory, and the free space to keep on its disk.
    ///
    /// Below that free space, the node [refuses new work](raft_groups::Groups::handle_disk_low).
    pub disk: DiskConfig,
    /// The number of threads that apply commands and answer queries.
    ///
    /// A state machine that sets `IS_QUICK` runs in the event loop instead, for up to 10 ms in each round. If such a
    /// state machine blocks, all groups wait. After `disk.stop_after`, and at least eight election timeouts, the node
    /// stops with `StopReason::Broken`. Its directory then stays locked and it reports no more events, so end the
    /// process.
    pub apply_threads: usize,
    /// The number of threads that start and remove replicas, and that write and restore snapshots.
    pub file_threads: usize,
    /// The number of threads that read log entries and snapshot chunks from disk.
    pub read_threads: usize,
    /// The maximum number of extra threads that stand in for blocked threads, counted separately for the apply threads
    /// and the file threads.
    ///
    /// A thread is replaced when its job has taken one to two election timeouts while other jobs wait, and it exits
    /// when that job ends. Each thread of a pool is replaced at most once in two election timeouts, so many state
    /// machines that block at once still delay the others. If no spare is left and all threads of a pool are blocked,
    /// the node hands over its groups until a thread returns.
    pub spare_threads: usize,
}

impl GroupsConfig {
    /// Returns the default settings, with the root group's election timeout and heartbeat interval.
    ///
    /// A group has lower limits than a single [`Node`](raft_net::Node), and an idle group sends no heartbeats.
    /// [`Options::replica`] lists each difference. An encoded command, including the library's header, is limited to 1
    /// MiB. The header's size varies, so keep your part of a command below 1,023 KiB. A `Node` has a limit of 1,025
    /// KiB, so that your part may have a full MiB.
    #[must_use]
    pub fn new(root: NodeConfig) -> GroupsConfig {
        let mut options = Options::default();
        options.replica.raft.election_timeout = root.replica.raft.election_timeout;
        options.replica.raft.heartbeat_interval = root.replica.raft.heartbeat_interval;
        let (directory, disk) = (root.directory.join("groups"), DiskConfig::default());
        GroupsConfig {
            root,
            options,
            directory,
            disk,
            apply_threads: 4,
            file_threads: 4,
            read_threads: 2,
            spare_threads: 64,
        }
    }

    /// Checks the settings. [`GroupNode::start`](crate::GroupNode::start) does this too.
    ///
    /// # Errors
    /// Names the first invalid setting and the rule that it breaks.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.root.validate()?;
        self.options.validate()?;
        let pool =
            |threads, setting| ((1..=POOL_THREADS_MAX).contains(threads), setting, "must be from 1 to 256");
        let rules = [
            pool(&self.apply_threads, "apply_threads"),
            pool(&self.file_threads, "file_threads"),
            pool(&self.read_threads, "read_threads"),
            (self.spare_threads <= POOL_THREADS_MAX, "spare_threads", "must be at most 256"),
            (self.disk.stop_after > self.disk.warn_after, "stop_after", "must be above warn_after"),
            (self.directory != self.root.directory, "directory", "must be another one than that of the root"),
            (
                self.options.replica.raft.lease_drift_ppm.is_none() || cfg!(target_os = "linux"),
                "lease_drift_ppm",
                "must be None on this system: only on Linux is the clock known to go on while the machine sleeps",
            ),
        ];
        let broken = rules.into_iter().find(|(holds, ..)| !holds);
        broken.map_or(Ok(()), |(_, setting, rule)| Err(ConfigError { setting, rule }))
    }
}

pub(crate) fn duration(span: Span) -> Duration {
    Duration::from_micros(span.0)
}

pub(crate) fn span(duration: Duration) -> Span {
    Span(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}

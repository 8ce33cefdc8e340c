//! The settings of a node of many groups.

use std::path::PathBuf;
use std::time::Duration;

use raft_core::{ConfigError, Span};
use raft_groups::Options;
use raft_net::{DiskConfig, NodeConfig};

const POOL_THREADS_MAX: usize = 256;

/// The settings of a [`GroupNode`](crate::GroupNode).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupsConfig {
    /// Those of this machine's member of the root cluster. Its `requests_max` counts for the groups too.
    pub root: NodeConfig,
    /// Those of the groups. `datagram_bytes_max` is replaced by what the transport carries.
    pub options: Options,
    /// Where the log and the snapshots of the groups are. It is created if its parent exists. By default `groups` in the root's directory.
    pub directory: PathBuf,
    /// The time limits of that directory's disk, and the free space below which the node [refuses new work](raft_groups::Groups::handle_disk_low).
    pub disk: DiskConfig,
    /// Threads that apply commands and answer queries.
    pub apply_threads: usize,
    /// Threads that start and remove replicas, and write and restore snapshots.
    pub file_threads: usize,
    /// Threads that read entries and pieces of snapshots.
    pub read_threads: usize,
    /// So many of the apply threads can be replaced at a time, and as many of the file threads. That happens to one whose job takes more than
    /// an election timeout while others wait. It ends with that job.
    pub spare_threads: usize,
}

impl GroupsConfig {
    /// The defaults, with the election timeout and the heartbeat interval of the root.
    ///
    /// A group has lower limits than a single [`Node`](raft_net::Node), and an idle group sends no heartbeats: [`Options::replica`] lists
    /// each difference. Also, a command has at most 1 MiB here, while a `Node` allows 1 KiB more for the key beside a value of that size.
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

    /// Checks the settings.
    ///
    /// # Errors
    /// The first one that can't work.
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

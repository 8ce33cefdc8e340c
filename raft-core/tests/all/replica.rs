//! The answers of `Replica`, in clusters whose messages take no time.

mod detached;
mod detached_recording;
mod digests;
mod expiry;
mod joining;
mod recording;
mod requests;
mod rounds;
mod scrub;
mod settling;
mod single;
mod snapshots;
mod time;

use raft_core::Config;
use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;

use crate::cluster::{Cluster, voters};

/// Three voters that apply commands themselves, and three that are detached.
fn both_kinds() -> [Cluster; 2] {
    [Cluster::new(3), Cluster::new(3).detached()]
}

/// Three voters with limits so small that a few commands lead to a snapshot.
fn compacting() -> Cluster {
    let raft = Config {
        cache_bytes_max: 500,
        trailing_entries: 3,
        chunk_bytes_max: 100,
        append_bytes_max: 200,
        apply_bytes_max: 500,
        ..Config::default()
    };
    let config =
        ReplicaConfig { raft, snapshot_after_bytes: 1_000, digest_every: 5, ..ReplicaConfig::default() };
    let mut cluster = Cluster::with_config(0, config);
    cluster.journal =
        JournalConfig { segment_bytes: 4_096, recovered_bytes_max: 300, ..JournalConfig::default() };
    cluster.bootstrap(&voters(3), 3)
}

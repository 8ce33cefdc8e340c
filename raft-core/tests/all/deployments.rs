//! Clusters as operators run them: long and lossy links, steady writes, restored directories, lost majorities. The settings are the
//! defaults unless a test names others.

mod copies;
mod epochs;
mod leases;
mod links;
mod long_links;
mod members;
mod rollback;
mod states;
mod stops;

use raft_core::Config;
use raft_core::replica::ReplicaConfig;

fn settings(raft: Config) -> ReplicaConfig {
    ReplicaConfig { raft, ..ReplicaConfig::default() }
}

//! What the tests of `raft-kv` share: clusters of processes, clients and a network.

pub(crate) mod cluster;
pub(crate) mod damage;
pub(crate) mod dice;
pub(crate) mod disk;
pub(crate) mod gate;
pub(crate) mod hosts;
pub(crate) mod load;
pub(crate) mod namespaces;
pub(crate) mod relay;
pub(crate) mod watcher;
pub(crate) mod writers;

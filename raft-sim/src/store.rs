//! Your store on the virtual disk, for `Check::on_disk`.
//!
//! Each process of a run gets a [`Disk`] for its store. The process may end at any operation of the store, with or without the
//! power, and the disk may fail or be full.

// The adapter is in this crate so that the feature `redb` does not compile the large crate raft-sim-world a second time.
#[cfg(feature = "redb")]
mod redb;

// `.ci/api` appends the module of raft-sim-world to this file, and only a glob import may then repeat its names.
mod shared {
    pub use raft_sim_world::store::{Disk, DiskMachine, Mark, Simulated, StoreError, Stored, View};
}

#[cfg(feature = "redb")]
pub use redb::open_redb;
pub use shared::*;

//! The simulated disk for a state machine that keeps its state on disk. See `Check::on_disk`.
//!
//! Each simulated process gets a [`Disk`] for its store. The process can be killed or lose power in any operation of the store, and
//! the disk can fail or fill up.

// The adapter is in this crate so that the feature `redb` does not compile the large crate raft-sim-world a second time.
#[cfg(feature = "redb")]
mod redb;

pub use raft_sim_world::store::{Disk, DiskMachine, Mark, Simulated, StoreError, Stored, View};
#[cfg(feature = "redb")]
pub use redb::open_redb;

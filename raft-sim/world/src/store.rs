//! Your store on the virtual disk, for `Check::on_disk`.
//!
//! Each process of a run gets a [`Disk`] for its store. The process may end at any operation of the store, with or without the
//! power, and the disk may fail or be full.

mod disk;
mod simulated;

pub(crate) use disk::lose_power;
pub use disk::{Disk, Fuse, Mishap};
pub use raft_core::replica::store::{DiskMachine, Mark, StoreError, Stored};
pub use simulated::{Simulated, View};

use crate::disk::VirtualDisk;
use crate::machine::model::Kept;

/// What a node's store keeps from one process to the next.
#[derive(Clone, Debug, Default)]
pub(crate) struct Remains {
    /// Of the simulator's own store, which can keep any state machine.
    pub(crate) kept: Kept,
    /// Of a user's store.
    pub(crate) files: VirtualDisk,
}

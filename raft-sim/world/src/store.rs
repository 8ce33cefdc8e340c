//! Your store on the virtual disk, for `Check::on_disk`.
//!
//! Each process of a run gets a [`Disk`] for its store. The process may end at any operation of the store, with or without the
//! power, and the disk may fail or be full.

mod disk;
mod simulated;

pub use disk::{Disk, Fuse, Mishap};
pub use raft_core::replica::store::{DiskMachine, Mark, StoreError, Stored};
pub use simulated::{Simulated, View};

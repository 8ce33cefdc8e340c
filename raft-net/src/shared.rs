//! What raft-net-groups takes from this crate. No part of the API.

use std::time::Duration;

use raft_core::Instant;
use raft_node::Limits;

pub use crate::abandoned::Abandoned;
pub use crate::backup_file::save_stored;
pub use crate::client::{Backend, GRACE, connect};
use crate::clock::Clock;
use crate::config::DiskConfig;
pub use crate::directory::beginning::Stream;
pub use crate::disk::Files;
pub use crate::handle::Boxed;

/// A clock that begins now.
pub fn clock() -> Box<dyn Fn() -> Instant + Send> {
    let clock = Clock::start();
    Box::new(move || clock.now())
}

/// The time of day.
pub fn since_1970() -> Duration {
    crate::clock::since_1970()
}

/// The limits for a watchdog.
pub fn limits(disk: &DiskConfig) -> Limits {
    disk.limits()
}

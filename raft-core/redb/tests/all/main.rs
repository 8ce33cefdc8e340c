//! The adapter alone, on a disk in memory whose power can be cut.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

mod batches;
mod copies;
mod damage;
mod disk;
mod growth;
mod opening;
mod shelf;
mod staged;
mod tables;

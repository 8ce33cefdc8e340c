//! Nodes of many groups, on sockets of loopback and real files.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

mod calls;
mod failures;
mod on_disk;
mod process;
mod site;
mod torture;

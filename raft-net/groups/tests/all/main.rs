//! Nodes of many groups, on sockets of loopback and real files.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

// Tests start in the order of their names, and this one takes the longest.
mod adversity;
mod calls;
mod client;
mod client_edges;
mod comparisons;
mod copies;
#[cfg(target_os = "linux")]
mod disasters;
mod failures;
mod lists;
mod on_disk;
mod process;
mod recovery;
mod references;
mod released;
#[cfg(unix)]
mod reports;
mod site;
mod stops;
#[cfg(unix)]
mod store_node;
mod types;

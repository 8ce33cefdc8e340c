//! Clusters as operators run them: long and lossy links, steady writes, restored directories, lost majorities. The settings are the
//! defaults unless a test names others.

// What is not as the test expects fails the test, wherever it happens.
#![allow(clippy::unwrap_used)]

mod copies;
mod epochs;
mod host;
mod leases;
mod links;
mod long_links;
mod members;
mod notebook;
mod rollback;
mod states;
mod stops;

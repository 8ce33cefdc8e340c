//! Keeps the state of a Raft replica in [`redb`], so that the state can be larger than memory.
//!
//! Implement [`RedbMachine`], open its database with [`Redb::open`], and start a node of raft-net with
//! `OnDisk(store)`. The adapter stores the applied index and the client sessions together with your tables, and copies
//! the tables to members that have fallen behind.
//!
//! # Example
//! ```
//! use raft_core::Index;
//! use raft_core::replica::store::{DiskMachine, Mark};
//! use raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
//! use raft_redb::{Now, OnDisk, Redb, RedbMachine, StateTable, StoreError};
//!
//! const VISITS: TableDefinition<&str, u64> = TableDefinition::new("visits");
//!
//! struct Visits;
//!
//! impl RedbMachine for Visits {
//!     type Command = String;
//!     type Response = u64;
//!     type Query = String;
//!     type Answer = u64;
//!     const TABLES: &[&dyn StateTable] = &[&VISITS];
//!
//!     fn apply(&self, state: &WriteTransaction, _: Now, page: String) -> Result<u64, StoreError> {
//!         let mut visits = state.open_table(VISITS)?;
//!         let count = visits.get(&*page)?.map_or(0, |count| count.value()) + 1;
//!         visits.insert(&*page, count)?;
//!         Ok(count)
//!     }
//!
//!     fn query(&self, state: &ReadTransaction, page: String) -> Result<u64, StoreError> {
//!         Ok(state.open_table(VISITS)?.get(&*page)?.map_or(0, |count| count.value()))
//!     }
//! }
//!
//! # let directory = tempfile::tempdir()?;
//! let path = directory.path().join("state.redb");
//!
//! // A node makes these calls for you. A unit test can make them itself.
//! let mut store = Redb::open(&path, Visits)?;
//! store.open()?;
//! store.apply(Index(1), "/home".into())?;
//! store.commit(&Mark::at(Index(1)))?;
//! assert_eq!(store.query("/home".into())?, 1);
//!
//! // A service passes its store to `Node::start` instead.
//! let state = OnDisk(Redb::open(directory.path().join("node-1.redb"), Visits)?);
//! # Ok::<(), StoreError>(())
//! ```
//!
//! Architecture Invariant: this crate has no thread, clock or random number, and only `file.rs` names a file. So it runs in a
//! simulation, on any [`redb::StorageBackend`].
#![forbid(unsafe_code)]

mod adapter;
mod backend;
mod catalog;
mod checksums;
mod copy;
mod fields;
mod file;
mod head;
mod integrity;
mod machine;
mod moves;
mod staging;
mod tables;
mod transactions;

pub use adapter::{Redb, View};
pub use machine::RedbMachine;
pub use raft_core::replica::store::{OnDisk, StoreError};
pub use raft_core::replica::{Now, Time};
pub use redb;
pub use tables::StateTable;

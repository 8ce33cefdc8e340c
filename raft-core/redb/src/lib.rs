//! Keeps the state of a replica in [`redb`]. Implement [`RedbMachine`], and run it as `OnDisk(Redb::open(path, machine)?)`.
//!
//! # Example
//! ```
//! use raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
//! use raft_redb::{Now, RedbMachine, StateTable, StoreError};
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
//! ```
//!
//! Architecture Invariant: this crate has no thread, clock or random number, and only `file.rs` names a file. So it runs in a
//! simulation, on any [`redb::StorageBackend`].
#![forbid(unsafe_code)]

mod adapter;
mod backend;
mod catalog;
mod copy;
mod fields;
mod file;
mod head;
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

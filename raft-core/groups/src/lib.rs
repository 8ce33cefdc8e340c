//! Thousands of Raft groups on one node, without I/O: one log, one sync for a batch of all groups, one link to each other node.
//!
//! [`Recovery`] reads a directory and makes [`Groups`], which hosts an ordinary replica of each group. `docs/how-to/multi-raft.md` is the manual.
#![no_std]

extern crate alloc;

mod action;
mod backlog;
mod error;
mod groups;
mod job;
#[doc(hidden)]
pub mod log;
mod memory;
mod options;
mod peers;
mod record;
mod services;
mod transfers;
mod turns;

pub use action::{Action, Event, Figures, GroupId, Seat};
#[doc(hidden)]
pub use action::{Signal, Tapped};
pub use error::{EnterRefusal, GroupError, OpenError, Stop};
pub use groups::{CrashRecovery, Groups, Recovery};
pub use job::{Guard, Host, Job, JobKind};
#[doc(inline)]
pub use log::free_reserve;
pub use options::Options;
#[doc(hidden)]
pub use services::{Duty, Services};

/// Each message and each write looks up its group. The order is that of insertion; the last one takes the place of a removed one.
type Map<K, V> = indexmap::IndexMap<K, V, foldhash::fast::FixedState>;

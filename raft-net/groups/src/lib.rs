//! Runs thousands of Raft groups on one socket, one log and a fixed number of threads. `docs/how-to/multi-raft.md` is the manual.
//!
//! ```text
//!  GroupNode, Group, Client ──requests──> event loop <──datagrams──> root Node <──> transport
//!                                          │      │
//!                                    batch v      v jobs
//!                                 log thread      pools: state machines, snapshots, reads
//! ```
//!
//! Each machine is a member of one ordinary cluster, the *root*, which has the keys and the addresses. A [`GroupNode`] hosts the replicas of
//! the groups beside it.
//!
//! Architecture Invariant: this crate has no rule of Raft or of durability. Those are in [`raft_groups`], and the clients of a group are served
//! by the same code as those of a single node.

mod backend;
mod client;
mod config;
mod counters;
mod engine;
mod error;
mod events;
mod group;
mod handle;
mod input;
mod marker;
mod node;
mod pulse;
mod recovery;
mod start;
mod states;
mod threads;
mod transport;
mod verify;

pub use client::Client;
pub use config::GroupsConfig;
pub use error::{BackupError, CallError, StartError};
pub use events::{Events, EventsError};
pub use group::{Group, GroupStatus};
pub use node::{GroupNode, NodeFigures};
pub use states::{Machine, States};
pub use verify::{Verified, verify};

// With these, a program needs no further dependency.
pub use raft_groups::{EnterRefusal, Event, Figures, GroupError, GroupId, OpenError, Options, Seat, Stop};
pub use raft_net;

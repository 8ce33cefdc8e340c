//! Multi-Raft: runs thousands of Raft groups on each node, with one socket, one write-ahead log and a fixed number of
//! threads.
//!
//! Start with [`GroupNode::start`], which takes a [`GroupsConfig`]. Create a group with [`GroupNode::found`], add
//! voters on other nodes with [`GroupNode::enter`], and get a client with [`Group::connect`].
//!
//! Every node is also a member of one ordinary cluster, the *root group*, which holds the addresses and keys of the
//! nodes. Its state machine is yours, and is a good place for a map from shards to groups.
//!
//! # Example
//!
//! This program starts a single node, creates a group, backs it up, and replaces it with a restored copy.
//!
//! ```
//! use raft_net_groups::raft_net::secure::ClusterSecret;
//! use raft_net_groups::raft_net::{Consistency, NodeConfig, NodeId, Plain, PlainMachine, directory};
//! use raft_net_groups::{GroupNode, GroupsConfig, Seat};
//!
//! #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
//! struct Counter(u64);
//!
//! impl PlainMachine for Counter {
//!     type Command = u64;
//!     type Response = u64;
//!     type Query = ();
//!     type Answer = u64;
//!
//!     fn apply(&mut self, amount: u64) -> u64 {
//!         self.0 += amount;
//!         self.0
//!     }
//!
//!     fn query(&self, (): ()) -> u64 {
//!         self.0
//!     }
//! }
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Box<dyn std::error::Error>> {
//!     let data = tempfile::tempdir()?;
//!     let (id, folder) = (NodeId(1), data.path().join("node-1"));
//!     directory::initialise_set(&[(id, folder.clone())])?;
//!     let config = NodeConfig::new(folder, id, "127.0.0.1:0".parse()?, ClusterSecret::generate()?.into());
//!
//!     // The second argument is the root group's state. The closure creates the state of every other replica.
//!     let empty = |_: &Seat| Plain(Counter::default());
//!     let (node, _root) = GroupNode::start(GroupsConfig::new(config), Plain(Counter::default()), empty).await?;
//!
//!     // Create a group for shard 7, and write to it.
//!     let group = node.found(7).await?;
//!     let client = group.connect();
//!     assert_eq!(client.propose(5).await?, 5);
//!
//!     // A restore creates a new group, so the old one must be removed.
//!     let backup = data.path().join("shard-7.backup");
//!     client.back_up(&backup, Consistency::Linearizable).await?;
//!     let restored = node.restore([(7, &backup)]).await.remove(0)?;
//!     node.force_remove(group.id()).await?;
//!     assert_eq!(restored.connect().query(()).await?, 5);
//!     assert_eq!(node.list().await?[0].group, restored.id());
//!
//!     node.shutdown().await;
//!     Ok(())
//! }
//! ```
//!
//! In the repository, `docs/learn/sharding-tutorial.md` does the same with 16 shards on three nodes, and
//! `docs/how-to/multi-raft.md` is the guide. The Cargo features `tls` and `redb` turn on the features of raft-net that
//! have the same names.
//!
//! # Threads
//!
//! ```text
//!  GroupNode, Group, Client ──requests──> event loop <──datagrams──> root Node <──> transport
//!                                          │      │
//!                                    batch v      v jobs
//!                                 log thread      pools: state machines, snapshots, reads
//! ```
//!
//! Three threads run the event loop, write the log and free removed files. With the default pool sizes, the groups use
//! 13 threads besides those of the root group, and one more for each backup in progress.
//!
//! One thread encodes the commands of all groups and drops the states of stopped replicas. A panic in `Serialize` or
//! `Drop` therefore stops the node, and a slow `Drop` delays all groups.
//!
//! Architecture Invariant: this crate implements no rule of Raft or of durability. Those rules are in [`raft_groups`],
//! and the clients of a group are served by the same code as the clients of a single node.

mod backend;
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

pub use config::GroupsConfig;
pub use error::{BackupError, CallError, StartError};
pub use events::{Events, EventsError};
pub use group::{Group, GroupStatus};
pub use node::{GroupNode, NodeFigures};
pub use states::{Machine, States};
pub use verify::{Verified, back_up, verify};

// With these, a program needs no further dependency.
pub use raft_groups::{
    EnterRefusal, Event, Figures, Founder, FoundingError, GroupError, GroupId, OpenError, Options, Seat,
};
pub use raft_net;

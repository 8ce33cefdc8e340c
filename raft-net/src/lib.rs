//! A ready-made Raft node for tokio. You supply a state machine, and this crate replicates it, with a write-ahead log
//! on disk and encrypted connections between the nodes.
//!
//! Start with [`Node::start`], which runs one member of a cluster. Then send commands and queries through a [`Client`].
//!
//! # Example
//!
//! This program replicates a counter on a cluster of one node. `examples/embed_node.rs` runs three nodes.
//!
//! ```
//! use raft_net::secure::{ClusterSecret, ClusterSecrets};
//! use raft_net::{Node, NodeConfig, NodeId, Plain, PlainMachine, directory};
//! use serde::{Deserialize, Serialize};
//!
//! /// The replicated state. A snapshot is this value, serialized.
//! #[derive(Clone, Default, Serialize, Deserialize)]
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
//!     // Once per cluster: create a data directory for each member, and a secret that they share.
//!     let root = tempfile::tempdir()?;
//!     let path = root.path().join("node-1");
//!     directory::initialise_set(&[(NodeId(1), path.clone())])?;
//!     let secrets = ClusterSecrets::from(ClusterSecret::generate()?);
//!
//!     // At every start. With more than one member, also set `config.addresses`.
//!     let config = NodeConfig::new(path, NodeId(1), "127.0.0.1:0".parse()?, secrets);
//!     let node = Node::start(config, Plain(Counter::default())).await?;
//!
//!     let client = node.client();
//!     assert_eq!(client.propose(5).await?, 5);
//!     assert_eq!(client.query(()).await?, 5);
//!
//!     node.shutdown().await;
//!     Ok(())
//! }
//! ```
//!
//! # Where to look
//!
//! | To | See |
//! |---|---|
//! | write a state machine | [`PlainMachine`] for a serde type, [`StateMachine`] for full control, [`store`] for a state on disk |
//! | create a cluster | [`directory`] |
//! | configure, start and stop a node | [`NodeConfig`], [`Node`] |
//! | write, read, and follow the applied commands | [`Client`], [`ClientError`] |
//! | add, replace or remove a member | [`Node::add_member`] |
//! | back up and restore | [`Node::back_up`], [`directory::restore`], [`directory::plan_forced_bootstrap`] |
//! | use TLS or your own transport | [`transport`] |
//!
//! The repository's manual has a tutorial and a production checklist, in `docs/learn/`. This crate re-exports the usual
//! types of the core, and all of it as [`raft_core`]. It needs a Unix.
//!
//! # Cargo features
//!
//! - `kv` (default) builds the key-value server `raft-kv`. A library user should turn it off with
//!   `default-features = false`.
//! - `tls` adds the module `transport::tls`: TCP with mutual TLS.
//! - `redb` re-exports `raft_redb`, for a state machine in the embedded database redb.
//!
//! # Logs and metrics
//!
//! A node logs through [`tracing`], and reports metrics named `raft_*` through [`metrics`]. Install the metrics
//! recorder before you start the node. [`NodeConfig::record`] turns on a flight recorder, whose files
//! `raft_sim::recording::replay` runs again with your state machine.
//!
//! # How it works
//!
//! A [`Node`] is a [`Replica`](raft_core::replica::Replica) with a socket, a data directory and a clock. This crate
//! implements no rule of Raft. Elections, replication, durability and the outcome of requests are all in the core,
//! which the simulator tests.
//!
//! ```text
//! handles --requests--> event loop --payloads--> transport (by default: secure --sealed--> udp)
//!                        |      ^
//!                  batch v      | done
//!                       journal thread --> files
//! ```
//!
//! - The event loop is one task that owns all state except the state machine.
//! - The state machine has its own thread, unless it sets [`IS_QUICK`](StateMachine::IS_QUICK). A slow state machine
//!   therefore delays clients, but not heartbeats. A leader whose state machine falls far behind hands over.
//! - One thread writes the log. After its first error, nothing more is written, synced or sent.
//! - A [`transport`] carries the messages. The default transport consists of Noise sessions in [`secure`] and a UDP
//!   socket. Handshakes have their own thread, so they do not delay heartbeats even in an unoptimised build.
//!
//! Architecture Invariant: the transport identifies the sender of each payload before anything else reads it. The core
//! receives a message only if that sender is the member that the message names.
#![forbid(unsafe_code)]

mod abandoned;
mod alarm;
mod backup;
mod backup_file;
#[doc(hidden)]
pub mod build;
mod client;
mod clock;
mod config;
mod contact;
mod counters;
pub mod directory;
mod disk;
mod error;
mod event_loop;
mod feed;
mod handle;
mod leaders;
mod members;
mod node;
mod positions;
mod recording;
pub mod secure;
mod sequence;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub mod shared;
mod status;
pub mod transport;
mod udp;

pub use backup_file::BackupError;
pub use client::{Client, ClientError, Freshness, Retry};
pub use config::{DiskConfig, NodeConfig, RecordConfig};
pub use contact::Contact;
pub use counters::label_all_clusters;
pub use disk::Faults;
pub use error::{DirectoryError, ProposeError, StartError, StopReason, Stopped};
pub use feed::{Feed, FeedError};
pub use leaders::{Leaders, Leadership};
pub use members::Newcomer;
pub use node::{Consistency, FeatureLevels, Node};
#[doc(hidden)]
pub use sequence::Sequence;
pub use status::{DiskFigures, LogLine, NetworkFigures, NodeStatus, SafetyProof, ScrubFigures};
pub use udp::UdpError;

// With these, a program needs no dependency on raft-core of its own.
pub use raft_core;
pub use raft_core::replica::{
    Format, Now, Plain, PlainMachine, ReplicaConfig, SessionId, SessionRequest, StateMachine, Time,
    Versioned, replay_directory, store,
};
pub use raft_core::wire::LinkFigures;
pub use raft_core::{
    Advice, ChangeOutcome, Configuration, FeatureLevel, Index, LeadershipEnd, LeaveReason, Limit, Member,
    MembershipRefused, NodeId, Refused, RoleName, Span, Target, Term, snapshot,
};
pub use raft_node::{ChangeError, MemberError};
#[cfg(feature = "redb")]
pub use raft_redb;

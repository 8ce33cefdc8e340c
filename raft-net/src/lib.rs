//! Runs [`raft_core`] on UDP sockets and files.
//!
//! A [`Node`] is a [`Replica`](raft_core::replica::Replica) with a socket, a data directory and a clock. This crate has no rule
//! of Raft: the core handles elections, replication, durability and the outcome of requests, and the simulator tests the same
//! core.
//!
//! ```text
//! handles --requests--> event loop --payloads--> transport (by default: secure --sealed--> udp)
//!                        |      ^
//!                  batch v      | done
//!                       journal thread --> files
//! ```
//!
//! - [`directory`] creates and opens data directories; [`config`] has all settings of a node.
//! - [`node`] is the handle. The event loop behind it is one task that owns all state but the state machine, which has a thread
//!   unless it says [`IS_QUICK`](StateMachine::IS_QUICK).
//! - One thread performs the journal's batches. After its first error, nothing is ever written, synced or sent.
//! - A [`transport`] carries the messages. The default one has Noise sessions without I/O in [`secure`], and its socket in [`udp`].
//!
//! Architecture Invariant: the transport finds the sender of each payload before anything else reads it. The core receives a
//! message only if that sender is the member that the message names.
//!
//! # Which type to use
//!
//! [`Node`] is a running member; [`NodeConfig`] has its data directory and the addresses of all members. Any member takes
//! commands and queries. A [`Client`] repeats them through elections, and has each command applied once.
//!
//! # A node on this machine
//!
//! ```no_run
//! # use raft_net::{Index, StateMachine};
//! # use raft_net::snapshot::{Sink, Source, SourceError, read_value, write_value};
//! use raft_net::secure::{ClusterSecret, ClusterSecrets};
//! use raft_net::{Node, NodeConfig, NodeId, directory};
//! # struct Counter(u64);
//! # impl StateMachine for Counter {
//! #     type Command = u64;
//! #     type Response = u64;
//! #     type Query = ();
//! #     type Answer = u64;
//! #     type Image = u64;
//! #     fn apply(&mut self, _: Index, add: u64) -> u64 { self.0 += add; self.0 }
//! #     fn query(&self, (): ()) -> u64 { self.0 }
//! #     fn freeze(&self) -> u64 { self.0 }
//! #     fn write(image: &u64, out: &mut dyn Sink) { write_value(image, out) }
//! #     fn restore(input: &mut dyn Source) -> Result<Counter, SourceError> { read_value(input).map(Counter) }
//! # }
//!
//! # async fn start() -> Result<(), Box<dyn std::error::Error>> {
//! // Once in the life of a cluster: a data directory for each member, and a secret that all members share.
//! let folder = std::path::PathBuf::from("data/1");
//! directory::initialise_set(&[(NodeId(1), folder.clone())])?;
//! let secrets = ClusterSecrets::from(ClusterSecret::generate()?);
//!
//! // `Counter` is a `StateMachine` of yours.
//! let config = NodeConfig::new(folder, NodeId(1), "127.0.0.1:7001".parse()?, secrets);
//! let node = Node::start(config, Counter(0)).await?;
//! println!("the sum is {}", node.client().propose(5).await?);
//! node.shutdown().await;
//! # Ok(())
//! # }
//! ```
//!
//! `examples/embed_node.rs` starts three nodes in one process.
#![forbid(unsafe_code)]

mod alarm;
mod backup;
mod client;
mod clock;
#[doc(hidden)]
pub mod compat;
pub mod config;
pub mod contact;
mod counters;
pub mod directory;
mod disk;
pub mod error;
mod event_loop;
mod feed;
mod handle;
mod leaders;
mod members;
pub mod node;
mod positions;
mod recording;
pub mod secure;
mod sequence;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub mod shared;
pub mod status;
pub mod transport;
pub mod udp;

pub use backup::BackupError;
pub use client::{Client, ClientError, Freshness, Retry};
pub use config::{DiskConfig, NodeConfig, RecordConfig};
pub use contact::Contact;
pub use counters::label_all_clusters;
pub use disk::Faults;
pub use error::{ChangeError, DirectoryError, ProposeError, QueryError, StartError, StopReason, Stopped};
pub use feed::{Feed, FeedError};
pub use leaders::{Leaders, Leadership};
pub use members::{MemberError, Newcomer};
pub use node::{Consistency, FeatureLevels, Node};
#[doc(hidden)]
pub use sequence::Sequence;
pub use status::{DiskFigures, LogLine, NetworkFigures, NodeStatus, SafetyProof, ScrubFigures};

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
#[cfg(feature = "redb")]
pub use raft_redb;

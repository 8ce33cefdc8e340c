//! A sans-IO Raft library: messages, time and requests go in, and actions come out.
//!
//! The entry point is [`Replica`](replica::Replica), a complete cluster member without sockets, files, clocks or
//! threads. The code that does the I/O for it is called the *host*. **Most programs should use the `raft-net` crate
//! instead**, whose `Node` is a ready-made host. It re-exports the traits that you implement, such as
//! [`PlainMachine`](replica::PlainMachine).
//!
//! A host may perform every action as soon as it receives it, because the core holds back any message that depends on
//! a write until that write is durable.
//!
//! # Example
//!
//! A cluster of one member replicates a counter. The example of [`Replica`](replica::Replica) also shows how the data
//! directory is opened, and `examples/replica.rs` is a complete host with three members.
//!
//! ```
//! use raft_core::Instant;
//! use raft_core::journal::perform;
//! use raft_core::replica::{Outcome, Plain, PlainMachine, Replica, ReplicaAction, ReplicaConfig};
//! # use raft_core::journal::{Files, JournalConfig, OnDamage, Recovery, initialise};
//! # use raft_core::{ClusterId, Configuration, Epoch, Identity, Incarnation, Member, NodeId};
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
//!     fn apply(&mut self, add: u64) -> u64 {
//!         self.0 += add;
//!         self.0
//!     }
//!
//!     fn query(&self, (): ()) -> u64 {
//!         self.0
//!     }
//! }
//!
//! # let member = Member { id: NodeId(1), incarnation: Incarnation(42) };
//! # let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member };
//! # let mut files = Files::new();
//! # perform(&mut files, &initialise(identity, &Configuration::of_voters([member])));
//! # let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse)?;
//! # perform(&mut files, recovery.ops());
//! # let (journal, disk) = recovery.finish();
//! // `journal` and `disk` come from a data directory, which is kept in `files`, in memory.
//! let (mut now, seed) = (Instant(0), 7);
//! let state = Plain(Counter::default());
//! let mut replica = Replica::new(ReplicaConfig::default(), journal, disk, state, now, seed)?;
//!
//! while replica.state().query(()) == 0 {
//!     now = Instant(now.0 + 10_000); // Microseconds.
//!     replica.tick(now);
//!     while let Some(action) = replica.poll_action() {
//!         match action {
//!             ReplicaAction::Disk(batch) => {
//!                 perform(&mut files, &batch.ops);
//!                 replica.handle_batch_done(now);
//!             }
//!             ReplicaAction::RoleChanged(change) if change.leader.is_some() => {
//!                 let _ticket = replica.propose(now, None, 5);
//!             }
//!             ReplicaAction::Reply(_, outcome) => assert_eq!(outcome, Outcome::Done(5)),
//!             _ => {} // A real host also sends messages and writes snapshots.
//!         }
//!     }
//! }
//! # Ok::<(), raft_core::RestoreError>(())
//! ```
//!
//! # The parts of this crate
//!
//! - [`replica`] has `Replica`, the state machine traits and client sessions.
//! - [`Raft`] is the consensus algorithm alone, for hosts that apply entries themselves.
//! - [`journal`] is the write-ahead log. It turns writes into file operations, and recovers a data directory.
//! - [`wire`] turns messages into datagrams. [`wire::Links`] retransmits lost datagrams and controls congestion.
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(feature = "std")]
extern crate std;

mod action;
mod collections;
mod config;
pub mod diagnosis;
mod encode;
mod entry;
mod error;
mod hash;
mod heard;
mod invariant;
pub mod journal;
mod load;
mod membership;
pub mod message;
#[cfg(feature = "groups")]
mod prefetch;
mod raft;
pub mod replica;
mod shape;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub mod shared;
mod short_queue;
pub mod snapshot;
mod stop;
mod types;
pub mod wire;
mod write;

pub use action::{Action, ChangeOutcome, PeerProgress, ReadBasis, RoleChange, RoleName, Status, WaitsFor};
pub use config::{Config, ConfigError};
pub use entry::{Entries, Entry, Payload};
pub use error::{Limit, MembershipRefused, Refused, RestoreError, Severity, Violation};
pub use heard::{Heard, Knowledge};
pub use load::{LoadRequest, Loaded, Wanted};
pub use membership::{Configuration, MemberSet, Target};
pub use raft::{Advice, LeadershipEnd, LeaveReason, Memory, Raft};
pub use stop::HostError;
pub use types::{
    Boot, ChangeId, ClusterId, Epoch, FeatureLevel, Incarnation, Index, Instant, LogId, Member, NodeId,
    Nonce, ReadId, Round, Span, Term,
};
pub use write::{Durable, HardState, Identity, Persist, Restored, Write};

//! A deterministic Raft without I/O: messages, time and requests go in, actions come out.
//!
//! **Every action may be performed the moment it is seen.** A message that depends on a write is not in your hands
//! until that write is durable.
//!
//! # Which type to use
//!
//! - [`Replica`](replica::Replica) is a whole member: core, journal, client sessions, and a [`StateMachine`](replica::StateMachine)
//!   of yours. Most hosts need this one.
//! - [`Raft`] is the core without sessions and forwarding, for another kind of state machine. It starts from this crate's
//!   [`journal`] too.
//! - [`journal`] turns writes into operations on files, and recovers from a data directory.
//! - [`wire`] turns messages into datagrams. Send them through [`wire::Links`], which repairs losses and controls congestion.
//!
//! # A member that counts
//!
//! ```
//! use raft_core::journal::{Files, JournalConfig, OnDamage, Recovery, initialise, perform};
//! use raft_core::replica::{Outcome, Replica, ReplicaAction, ReplicaConfig, StateMachine};
//! use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
//! use raft_core::{ClusterId, Configuration, Epoch, Identity, Incarnation, Index, Instant, Member, NodeId};
//!
//! #[derive(Default)]
//! struct Counter(u64);
//!
//! impl StateMachine for Counter {
//!     type Command = u64;
//!     type Response = u64;
//!     type Query = ();
//!     type Answer = u64;
//!     type Image = u64;
//!
//!     fn apply(&mut self, _: Index, add: u64) -> u64 {
//!         self.0 += add;
//!         self.0
//!     }
//!     fn query(&self, (): ()) -> u64 { self.0 }
//!     fn freeze(&self) -> u64 { self.0 }
//!     fn write(image: &u64, out: &mut dyn Sink) { write_value(image, out) }
//!     fn restore(input: &mut dyn Source) -> Result<Counter, SourceError> { read_value(input).map(Counter) }
//! }
//!
//! // A data directory, in memory here. The cluster has one member.
//! let member = Member { id: NodeId(1), incarnation: Incarnation(42) };
//! let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member };
//! let mut files = Files::new();
//! perform(&mut files, &initialise(identity, &Configuration::of_voters([member])));
//! let recovery = Recovery::start(JournalConfig::default(), &files, OnDamage::Refuse)?;
//! perform(&mut files, recovery.ops());
//! let (journal, disk) = recovery.finish();
//! let now = Instant(0);
//! let mut replica = Replica::new(ReplicaConfig::default(), journal, disk, Counter::default(), now, 7)?;
//!
//! // After an election timeout without a leader it elects itself. Then it takes a command.
//! let (mut now, mut ticket, mut answer) = (now, None, None);
//! while answer.is_none() {
//!     now = Instant(now.0 + 10_000);
//!     replica.tick(now);
//!     if replica.status().leader.is_some() && ticket.is_none() {
//!         ticket = Some(replica.propose(now, None, 5));
//!     }
//!     while let Some(action) = replica.poll_action() {
//!         match action {
//!             ReplicaAction::Disk(batch) => {
//!                 perform(&mut files, &batch.ops);
//!                 replica.handle_batch_done(now);
//!             }
//!             ReplicaAction::Reply(_, outcome) => answer = Some(outcome),
//!             ReplicaAction::RoleChanged(_) => {}
//!             // Messages to others, snapshots, old entries: `examples/replica.rs` is a whole host.
//!             _ => unreachable!("a young cluster of one needs nothing else"),
//!         }
//!     }
//! }
//! assert!(matches!(answer, Some(Outcome::Done(5))));
//! # Ok::<(), raft_core::RestoreError>(())
//! ```
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;

#[cfg(doc)]
mod action;
mod collections;
#[doc(hidden)]
pub mod compat;
#[cfg(doc)]
mod config;
pub mod diagnosis;
mod encode;
#[cfg(doc)]
mod entry;
#[cfg(doc)]
mod error;
mod heard;
mod invariant;
pub mod journal;
#[cfg(doc)]
mod load;
#[cfg(doc)]
mod membership;
pub mod message;
#[cfg(doc)]
mod raft;
pub mod replica;
#[cfg(feature = "groups")]
#[doc(hidden)]
pub mod shared;
pub mod snapshot;
#[cfg(doc)]
mod types;
pub mod wire;
#[cfg(doc)]
mod write;

// Public for programs of b2acc02, and private for rustdoc: see `compat`.
#[cfg(not(doc))]
pub mod action;
#[cfg(not(doc))]
pub mod config;
#[cfg(not(doc))]
pub mod entry;
#[cfg(not(doc))]
pub mod error;
#[cfg(not(doc))]
pub mod load;
#[cfg(not(doc))]
pub mod membership;
#[cfg(not(doc))]
pub mod raft;
#[cfg(not(doc))]
pub mod types;
#[cfg(not(doc))]
pub mod write;

pub use action::{Action, ChangeOutcome, PeerProgress, ReadBasis, RoleChange, RoleName, Status, WaitsFor};
#[doc(hidden)]
pub use compat::root::*;
pub use config::{Config, ConfigError};
pub use entry::{Entries, Entry, Payload};
pub use error::{Limit, MembershipRefused, Refused, RestoreError, Severity, Violation};
pub use heard::{Heard, Knowledge};
pub use load::{LoadRequest, Loaded, Wanted};
pub use membership::{Configuration, MemberSet, Target};
#[doc(hidden)]
pub use raft::Standing;
pub use raft::{Advice, HostError, LeadershipEnd, LeaveReason, Memory, Raft, StopCause};
pub use types::{
    Boot, ChangeId, ClusterId, Epoch, FeatureLevel, Incarnation, Index, Instant, LogId, Member, NodeId,
    Nonce, ReadId, Round, Span, Term,
};
pub use write::{Durable, HardState, Identity, Persist, Restored, Write};

//! Sans-IO multi-Raft: thousands of Raft groups on one node, which share one write-ahead log, one fsync for each batch
//! of writes, and one connection to each other node.
//!
//! Start with [`Recovery::start`], which reads a data directory and leads to [`Groups`], the set of all replicas on the
//! node. You supply the *host*: the code that does the I/O and implements [`Host`]. Most programs should use the crate
//! `raft-net-groups` instead, which is such a host. `docs/how-to/multi-raft.md` in the repository is the guide.
//!
//! # Example
//!
//! This host keeps its files in memory and does all work on one thread. It creates a group and commits a command.
//!
//! ```
//! use raft_core::journal::{Directory, DiskOp, Files, ReadFailed, perform};
//! use raft_core::replica::store::StoreError;
//! use raft_core::replica::{Outcome, Plain, PlainMachine};
//! use raft_core::{Incarnation, Instant, Member, NodeId};
//! use raft_groups::{Action, Event, Groups, Host, Options, Recovery, Seat};
//!
//! #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
//! struct Counter(u64);
//! # impl PlainMachine for Counter {
//! #     type Command = u64;
//! #     type Response = u64;
//! #     type Query = ();
//! #     type Answer = u64;
//! #     fn apply(&mut self, amount: u64) -> u64 {
//! #         self.0 += amount;
//! #         self.0
//! #     }
//! #     fn query(&self, (): ()) -> u64 {
//! #         self.0
//! #     }
//! # }
//!
//! struct Memory(Files);
//!
//! impl Directory for Memory {
//!     fn names(&self) -> Result<Vec<String>, ReadFailed> {
//!         self.0.names()
//!     }
//!
//!     fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
//!         self.0.read(file, offset, bytes)
//!     }
//! }
//!
//! impl Host<Plain<Counter>> for Memory {
//!     fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
//!         perform(&mut self.0, std::slice::from_ref(op));
//!         Ok(())
//!     }
//!
//!     fn open_state(&mut self, _: &Seat) -> Result<Plain<Counter>, StoreError> {
//!         Ok(Plain(Counter::default()))
//!     }
//! }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let mut host = Memory(Files::new());
//! let owner = Member { id: NodeId(1), incarnation: Incarnation(1) };
//! let recovery = Recovery::start(Options::default(), owner, &host)?;
//! perform(&mut host.0, recovery.ops());
//! // A real host must pass a new random seed at each start, and name the other nodes with `set_peers`.
//! let mut now = Instant(0);
//! let mut groups: Groups<Plain<Counter>> = recovery.finish(now, 42);
//! let group = groups.found(now, 7)?;
//!
//! let total = loop {
//!     match groups.poll_action() {
//!         Some(Action::Disk(batch)) => {
//!             perform(&mut host.0, &batch.ops);
//!             groups.handle_batch_done(now);
//!         }
//!         Some(Action::Job(mut job)) => {
//!             job.run(&mut host);
//!             groups.handle_job(now, job);
//!         }
//!         Some(Action::Event(_, Event::RoleChanged(_))) if groups.replica(group)?.raft().is_leader() => {
//!             groups.propose(now, group, None, &5)?;
//!         }
//!         Some(Action::Reply(_, _, Outcome::Done(total))) => break total,
//!         Some(Action::Reply(_, _, other)) => panic!("the command failed: {other:?}"),
//!         Some(_) => {}
//!         // A real host now sends what `poll_transmit` returns, and sleeps until the next tick or input.
//!         None => {
//!             now = groups.next_tick();
//!             groups.tick(now);
//!         }
//!     }
//! };
//! assert_eq!(total, 5);
//! # Ok(())
//! # }
//! ```
//!
//! # Duties of a host
//!
//! - Pass incoming datagrams to [`Groups::handle_datagram`]. The transport must authenticate each sender.
//! - Perform each [`Action::Disk`], calling [`free_reserve`] if a new file does not fit. Then call
//!   [`Groups::handle_batch_done`] or [`Groups::handle_disk_failed`].
//! - If you can allocate a file without writing its zeros, ask [`is_worth_zeros`] for each file that a batch creates.
//! - Run each [`Action::Job`] on any thread. Jobs make the calls to the state machines, one at a time for each group.
//!   If commands take only microseconds, [`Groups::poll_action_applying`] saves most of these jobs.
//! - Implement [`Host::perform_if_space`], because otherwise a snapshot that does not fit stops the node. If you can
//!   measure the free space, also call [`Groups::handle_disk_low`].
//!
//! # Idle groups and absent nodes
//!
//! An idle group sends no heartbeats. Instead, the nodes ping each other in every heartbeat interval. A node counts as
//! *absent* after an election timeout of silence in either direction, or while a write to its log has taken four
//! election timeouts. Groups exchange no messages with an absent node.
//!
//! | When | Then |
//! |---|---|
//! | a node becomes absent | the groups that it led elect new leaders, and go idle without it |
//! | most voters of an idle group are absent | the group stays idle |
//! | a node returns after a partition | only the groups in which it missed something wake |
//! | a node starts | each of its groups wakes once, to check that the disk was not rolled back |
//! | a node reports that it lacks a replica | that group goes idle without the member |
//!
//! A partitioned node that still receives old datagrams from some peers takes those peers to be present, and may wake
//! groups needlessly.
//!
//! # Disk damage
//!
//! Every sector has a checksum, and an unreadable sector counts as damaged. In addition, the node continually rereads its files
//! ([scrubbing](Options::scrub_bytes_per_second)). If scrubbing finds damage, the running replica reports
//! [`Event::Decayed`] and replaces the data with a snapshot of its own state, so even a sole voter survives. For damage
//! that is found at a start, by a read or by garbage collection, the replica reports [`Event::Damaged`] and abstains
//! from voting until its group has repaired it.
//!
//! The log consists of segments, which are written in batches, and of a *table* in two copies, which holds each
//! replica's term, vote and last entry.
//!
//! | What is damaged | Which replicas are affected |
//! |---|---|
//! | sectors or a whole segment | those that need an entry there which no snapshot covers |
//! | a recent batch that the table does not cover yet | also those whose last entry is recorded only there |
//! | both lists of the groups in such a batch | all that have not written since |
//! | the current segment as a whole, or both sides of a 4 KiB boundary within 64 KiB after its last batch, even if that damage is older than the segment | all |
//! | a snapshot | its replica |
//! | one copy of the table | none |
//! | the same sector in both copies of the table | the node does not start |
//! | the host sees that the files are copies | none, but each replica distrusts its log until it has caught up with a leader |
//! | the volume was rolled back | all that have other voters, once one replica notices |
//!
//! Zeros in the last batch of the table or of the log, or the earlier content of a reused file, can look like a crash.
//! That loss is undetected until another member, or a store that is ahead of the log, reveals it.
//!
//! A damaged sole voter [stops](raft_core::replica::StopReason::SoleVoterDamaged) and keeps its files. If only its last entries may be lost, it
//! runs but abstains until a [forced bootstrap](Groups::force_bootstrap). You may instead replace the damaged file with
//! an intact copy, but only if the node has not written to that file since the copy was made, because an older version
//! would be a rollback. A copy does not help once a start has mistaken a damaged last batch for a crash. If a sole
//! voter's store is ahead of its log, the replica stops, and every start of the node treats that as a new rollback:
//! force a bootstrap, or give the replica the store that matches its log.
#![no_std]

extern crate alloc;

mod action;
mod backlog;
mod error;
mod groups;
mod handle;
mod heartbeats;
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
pub use error::{EnterRefusal, FoundingError, GroupError, OpenError};
#[doc(hidden)]
pub use groups::LOOKAHEAD;
pub use groups::{Founder, Groups, Recovery};
pub use job::{Guard, Host, Job, JobKind};
#[doc(inline)]
pub use log::{free_reserve, is_worth_zeros};
pub use options::Options;
#[doc(hidden)]
pub use services::{Duty, Services};

/// Each message and each write looks up its group. The order is that of insertion; the last one takes the place of a removed one.
type Map<K, V> = indexmap::IndexMap<K, V, foldhash::fast::FixedState>;

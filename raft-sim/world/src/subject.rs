//! Runs any Raft implementation in the simulator: your own host around `Replica` or `Raft`, or another library.
//!
//! A [`Subject`] is one process of the system under test. It replicates a key-value [`Store`], whose commands and queries are
//! bytes, and it reaches its clock, network, disk and random numbers only through [`Io`]. `Hunt` runs it, and has a complete
//! small example. The folder `raft-sim/subjects` has adapters for real libraries.
//!
//! # Writing an adapter
//!
//! 1. **Declare what the process can do**, with [`Capabilities`]. They decide which faults and requests it gets.
//! 2. **Start from the disk.** The start function runs at the first start and after each crash. [`Io::id`] is the node, and
//!    [`Io::founders`] are the initial voters. If your library has no storage, [`Wal`] keeps records that survive a crash
//!    entirely or not at all. Otherwise pass its disk operations to [`Io::perform`], which waits, or to [`Io::submit`], which
//!    does not.
//! 3. **Handle datagrams, timers and requests** in the methods of [`Subject`]. The network duplicates datagrams, so a command
//!    that you forward needs an id by which the receiver can drop a duplicate.
//! 4. **Write, then send, then apply.** The process can be killed in any call of [`Io`] that has an effect. If a disk operation
//!    fails, call [`Io::exit`]. For each committed entry, [`Store::apply`] returns the bytes for [`Io::reply`]. Reply `Refused`
//!    only if the request can never take effect.
//! 5. **Run it.** This already checks linearizability and progress. [`Io::setting`] varies an option of your library, such as
//!    pre-vote, with the seed.
//! 6. **Report each [`Fact`]** with [`Io::report`]. A failure then shows at its cause, and its HTML page has roles and logs.
//!
//! Each row of this table turns on more rules, and needs `Role` too. `Restored` is needed only with snapshots. A run fails with
//! the rule `facts` if a capability lacks the facts that it needs.
//!
//! | facts | rules |
//! |---|---|
//! | none | `linearizability`, `liveness`, `slow-answer`, `busy-loop`, `panic`, `recovery-refused`, `outcome`, `disk-operation` |
//! | `Role` | `election-safety`; the operator and the faults can also find the leader |
//! | `Members` | none, but the operator can change the membership |
//! | `Voted`, `Acknowledged`, `Recovered` | `vote-once`, `vote-durable`, `ack-durable` |
//! | `Appended`, `Restored` | `log-matching` |
//! | `Appended`, `Restored`, `Committed` | `committed-never-lost`, `leader-completeness` |
//! | `Applied`, `Restored` | `state-machine-safety`, `apply-order`; each member must catch up after the faults |
//! | `Read` | `stale-read` |
//!
//! # Faults
//!
//! - Processes are killed, even during a write, and are paused or slowed down. One machine or all machines lose power.
//! - Clocks have their own offsets and rates, and jump ahead.
//! - Disks stall, fill up, and fail writes and syncs. A power loss drops unsynced sectors and file names.
//! - The network is partitioned, also by kind of message. It loses, delays, reorders and duplicates datagrams, and delivers
//!   very old ones. A leader that is cut off receives its last datagrams again.
//! - Depending on the capabilities, there are membership changes, leadership transfers, snapshots, flipped bits and datagrams
//!   at the wrong receiver.
//!
//! A seed runs several *walks*, each with three rounds of faults. In half of them, latency and disk speed order the events. In the
//! others any event can overtake any other, while the clocks stand still. After each round all machines are healed, and the nodes
//! that are not members are shut down. A command must then get its answer, and each member must catch up. Finally the network
//! loses nothing, and each request must get a reply.
//!
//! # Limits
//!
//! - There are fewer faults than in a `Check`. Synced sectors are not corrupted, disks are not wiped or
//!   rolled back, and clocks do not go back. A round trip is shorter than an election timeout.
//! - Progress is required of the entire healed cluster, and not of a bare quorum.
//! - The rules trust the reported facts. They cannot read your disk format, so they notice a lost write only at the next start.
//! - [`Io::perform`] delays later calls, but not what the current call sends.
//! - A state that reverts to an older snapshot violates no rule until a client sees it.
//! - A library with its own threads or clock cannot be simulated.

mod capabilities;
mod inputs;
mod io;
mod machine;
mod moves;
mod process;
mod progress;
mod records;
mod store;
mod wal;

use std::error::Error;

pub use raft_core::journal::DiskOp;

pub use crate::rules::raft::Fact;
use crate::trace::Role;
pub use capabilities::Capabilities;
pub use io::{DiskFailed, Io};
#[doc(hidden)]
pub use process::run;
pub use store::Store;
pub use wal::Wal;

/// One process of the Raft implementation under test. Nodes are numbered from 1.
///
/// The process must be deterministic: its behaviour may depend only on these calls, and it must take the time and all
/// random numbers from its [`Io`]. A panic fails the run.
pub trait Subject {
    /// Called when a datagram arrives. Any datagram may be lost, delayed or duplicated.
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]);

    /// Called at or after the time that was passed to [`Io::set_timer`].
    fn handle_timer(&mut self, io: &mut Io<'_>);

    /// Called when a client or the simulated operator sends a request.
    fn handle_request(&mut self, io: &mut Io<'_>, request: Request);

    /// Called when a job from [`Io::submit`] has completed, or one of its operations has failed. You need to implement
    /// this method only if you call `submit`.
    fn handle_disk(&mut self, _io: &mut Io<'_>, _job: u64, _result: Result<(), DiskFailed>) {}
}

/// Starts a process from its disk.
#[doc(hidden)]
pub type Start<'s> = dyn Fn(&mut Io<'_>) -> Result<Box<dyn Subject + 's>, Box<dyn Error>> + Sync + 's;

/// A request from a client or from the simulated operator.
///
/// Only commands and queries need a [`Reply`]. The other requests are sent only if the process declares them in its
/// [`Capabilities`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Request {
    /// Replicate these bytes, and reply with what [`Store::apply`] returns for them. A client never resends a command
    /// that may have taken effect, so the process must apply each command at most once.
    Command {
        /// Identifies the request for [`Io::reply`]. It is unique within the run.
        id: u64,
        /// The encoded command, which is never empty.
        bytes: Vec<u8>,
    },
    /// Reply with what [`Store::query`] returns for these bytes, from a state that is up to date.
    Query {
        /// Identifies the request for [`Io::reply`]. It is unique within the run.
        id: u64,
        /// The encoded query, which is never empty.
        bytes: Vec<u8>,
    },
    /// Asks a leader to change the membership to these voters and learners. The request is repeated for a while, so it
    /// is enough to take one step towards that membership each time.
    Members {
        /// The members that vote; at least one.
        voters: Vec<u64>,
        /// The members that only receive the log.
        learners: Vec<u64>,
    },
    /// Asks a leader to transfer its leadership.
    Transfer {
        /// The target of the transfer. It can be any node, even one that is not a member.
        to: u64,
    },
    /// Take a snapshot, and drop the entries that it covers.
    Snapshot,
    /// Ask the leader for a snapshot. The local state is intact, and the process may continue to use it.
    FetchSnapshot,
}

/// The outcome of a command or a query, for [`Io::reply`]. A client that gets no reply gives up after a while.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// The request succeeded. These are the bytes that the [`Store`] returned.
    Done(Vec<u8>),
    /// The request had no effect, and never will. The client tries another node.
    Refused,
    /// The request may have taken effect, or may take effect later.
    Unknown,
}

//! Runs any Raft in the simulator: your own host around `Replica` or `Raft`, or another library.
//!
//! A [`Subject`] is one process. It starts from a disk, takes datagrams, time and requests, and acts through an [`Io`]. It replicates a
//! [`Store`], whose commands and queries are bytes, and reports [facts](Fact) to the rules. `Hunt` runs it under seeded
//! faults, and has a whole example. `docs/how-to/testing.md` is the manual.

mod capabilities;
mod closing;
#[doc(hidden)]
pub mod driven;
mod io;
mod machine;
mod old_datagrams;
mod operator;
mod process;
mod records;
mod store;
mod wal;

use std::error::Error;

pub use raft_core::journal::DiskOp;

pub use crate::rules::raft::Fact;
use crate::trace::Role;
pub use capabilities::Capabilities;
pub use io::{DiskFailed, Io};
pub(crate) use process::Subjects;
pub use store::Store;
pub use wal::Wal;

/// One process of a Raft cluster. Nodes are counted from 1.
///
/// All that it does must follow from these calls: it reads no other clock, and draws no other random numbers, than those of its [`Io`]. A
/// panic fails the run.
pub trait Subject {
    /// A datagram has arrived. Any may be lost, late or doubled.
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]);

    /// The time of [`Io::set_timer`] has come, or is over.
    fn handle_timer(&mut self, io: &mut Io<'_>);

    /// A client or the operator asks for something.
    fn handle_request(&mut self, io: &mut Io<'_>, request: Request);

    /// A job of [`Io::submit`] is done, or one of its operations has failed. A subject that submits none needs no such method.
    fn handle_disk(&mut self, _io: &mut Io<'_>, _job: u64, _result: Result<(), DiskFailed>) {}
}

/// Starts a process from its disk.
#[doc(hidden)]
pub type Start<'s> = dyn Fn(&mut Io<'_>) -> Result<Box<dyn Subject + 's>, Box<dyn Error>> + Sync + 's;

/// What a process is asked for. Only commands and queries get a [`Reply`]; the other requests come only with their [`Capabilities`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Request {
    /// Replicate these bytes, and reply with what [`Store::apply`] returns for them. A client never sends a command again that may have had
    /// an effect, so the process must not apply one twice either.
    Command {
        /// No other request of the run has it.
        id: u64,
        /// Never empty.
        bytes: Vec<u8>,
    },
    /// Reply with what [`Store::query`] returns for these bytes, from a state that is up to date.
    Query {
        /// No other request of the run has it.
        id: u64,
        /// Never empty.
        bytes: Vec<u8>,
    },
    /// To a leader: these are to be the members. The request comes again for a while, so it is enough to take one step towards them.
    Members {
        /// The members that vote; at least one.
        voters: Vec<u64>,
        /// The members that only receive the log.
        learners: Vec<u64>,
    },
    /// To a leader: hand the leadership over.
    Transfer {
        /// Any node; perhaps no member.
        to: u64,
    },
    /// Take a snapshot, and drop the entries that it covers.
    Snapshot,
    /// Ask the leader for a snapshot. The state is whole, and the process may go on with it.
    FetchSnapshot,
    /// As `Command`, but without a second try.
    #[doc(hidden)]
    Once { id: u64, bytes: Vec<u8> },
    /// To any member: one machine leaves the voters, one joins them, or both. It gets a reply without bytes.
    #[doc(hidden)]
    Amend { id: u64, leaving: Option<u64>, newcomer: Option<u64> },
    /// The caller of this `Amend` has left.
    #[doc(hidden)]
    GiveUp { id: u64 },
    /// To a leader: hand the leadership over to a member of its own choice.
    #[doc(hidden)]
    HandOver,
    /// As `Query`, from a state with all that was acknowledged so many microseconds ago.
    #[doc(hidden)]
    ReadWithin { id: u64, bytes: Vec<u8>, age: u64 },
    /// As `Query`, from a state with the entries through this index.
    #[doc(hidden)]
    ReadAfter { id: u64, bytes: Vec<u8>, index: u64 },
    /// Reply at once with applied commands from this index on.
    #[doc(hidden)]
    Feed { id: u64, from: u64 },
    /// Add this machine as a learner.
    #[doc(hidden)]
    AddLearner { id: u64, newcomer: u64 },
    /// End the process in order.
    #[doc(hidden)]
    Stop,
    /// The network says that no process listens at this machine.
    #[doc(hidden)]
    Sign { machine: u64 },
}

/// The end of a command or a query. Without one, the client gives up after a while.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reply {
    /// What the [`Store`] returned.
    Done(Vec<u8>),
    /// It had no effect, and never will. The client tries another node.
    Refused,
    /// It may have an effect, now or later.
    Unknown,
}

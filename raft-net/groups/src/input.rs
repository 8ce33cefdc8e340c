//! All that the event loop waits for. It comes in one queue, in which each kind has a bound of its own.

use std::time::{Duration, Instant};

use raft_groups::{GroupId, Job};
use raft_net::StopReason;
use raft_node::Ask;
use tokio::sync::oneshot;

use crate::engine::{Engine, Served};
use crate::error::CallError;
use crate::states::Machine;
use crate::threads::Finished;
use crate::transport::News;

pub(crate) type Reply<T> = oneshot::Sender<Result<T, CallError>>;
pub(crate) type Task<S> = Box<dyn FnOnce(&mut Engine<S>) + Send>;

pub(crate) enum Input<S: Machine> {
    /// It has taken a permit from the room for requests, which the event loop gives back.
    Request(Request<S>),
    /// The end of a client, a report of abandoned commands, or a new feature level. Their senders can't wait for a permit.
    Notice(Task<S>),
    Network(News),
    BatchDone {
        syncs: u64,
    },
    JobsDone(Finished<Job<S>>),
    /// The free space has fallen below the reserve, or is back above it.
    DiskLow(bool),
    DiskFailed(String),
    /// For a reason that has left the disk of the groups intact.
    Stop(StopReason),
}

pub(crate) enum Request<S: Machine> {
    /// A call for the service of a group. It may take `limit` from the time at which it `began`.
    Call {
        group: GroupId,
        ask: Ask,
        began: Instant,
        limit: Duration,
        reply: Reply<Served>,
    },
    Run(Task<S>),
}

impl<S: Machine> Input<S> {
    /// The group of a call.
    pub(crate) fn group(&self) -> Option<GroupId> {
        if let Input::Request(Request::Call { group, .. }) = self { Some(*group) } else { None }
    }
}

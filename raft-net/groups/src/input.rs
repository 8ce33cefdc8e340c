//! All that the event loop waits for. It comes in one queue, in which each kind has a bound of its own.

use raft_groups::Job;
use raft_net::StopReason;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::engine::Engine;
use crate::error::CallError;
use crate::states::Machine;
use crate::threads::Finished;
use crate::transport::News;

pub(crate) type Reply<T> = oneshot::Sender<Result<T, CallError>>;
pub(crate) type Request<S> = Box<dyn FnOnce(&mut Engine<S>) + Send>;

pub(crate) enum Input<S: Machine> {
    /// Only the end of a client and a new feature level have no permit.
    Request(Request<S>, Option<OwnedSemaphorePermit>),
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

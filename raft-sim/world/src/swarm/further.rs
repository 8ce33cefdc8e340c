//! The faults of a schedule that the frozen `FaultKind` lacks.

use serde::{Deserialize, Serialize};

/// A fault that [`FaultKind`](crate::schedule::FaultKind) does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FurtherFault {
    pub(crate) at: u64,
    pub(crate) what: Further,
}

/// What a further fault does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Further {
    /// The routes change for good: this is `distance` from now on.
    Reroute(u64),
    /// All disks but that of this node are lost, and the operator founds the cluster anew from it.
    FoundAnew(u8),
    /// From now on nodes start with `recall_timeout` 0, as if the operator wanted to restore all directories.
    SkipRecall,
    /// The state of the leader becomes wrong, and half of the members ask for it in place of their own.
    SpreadWrongState,
    /// An event without an action. No seed draws it, but saved plans have it, and would run differently without the event.
    Drill(u8),
    /// All processes end, and start with a release whose responses have dropped a field.
    NextRelease,
    /// The host of this node drops its links with all that they hold, and makes new ones.
    ResetLinks(u8),
}

impl Further {
    pub(crate) fn words(self) -> &'static str {
        match self {
            Further::Reroute(_) => "a lasting change of latency",
            Further::FoundAnew(_) => "a forced bootstrap",
            Further::SkipRecall => "starts without the rollback check",
            Further::SpreadWrongState => "a diverged state that spreads",
            Further::Drill(_) => "an event without an action",
            Further::NextRelease => "an upgrade that changes the response type",
            Further::ResetLinks(_) => "connection resets",
        }
    }
}

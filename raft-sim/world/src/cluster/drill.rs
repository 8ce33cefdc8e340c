//! What rules may read of a restore drill.

use raft_core::Index;
use raft_core::replica::Time;

/// A state, as far as two can be compared.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Likeness {
    pub(crate) digest: Option<u64>,
    pub(crate) time: Option<Time>,
}

/// What a drill has seen of a cluster that was restored.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Seen {
    /// The state that it began with.
    pub(crate) state: Option<Likeness>,
    pub(crate) sessions: usize,
    /// The first entry that it appended.
    pub(crate) first: Option<Index>,
    /// A new member has got the state.
    pub(crate) has_grown: bool,
}

/// What a drill finds.
#[derive(Debug)]
pub(crate) enum Finding {
    /// The attempt that no fault has struck ends in this error.
    Error(String),
    /// A process would start from the disk of an attempt that has changed it, and has not ended.
    StartsHalfDone,
    /// The disk and the store had everything through `whole`.
    Kept { kept: Index, whole: Index },
    /// The new cluster was to begin with the state `due`, and to go on after `ahead`.
    Ran { seen: Seen, due: Likeness, ahead: Index },
}

//! What callers ask of a service, and how their calls end.

use alloc::boxed::Box;
use alloc::string::String;

use raft_core::replica::Backup;
use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyImage, AnyQuery, AnyResponse, Inspected};
use raft_core::replica::store::StoreError;
use raft_core::{ChangeOutcome, Index, Refused, Span};

use crate::amendment::{Amendment, MemberError};
use crate::feed::{Page, PagePlan, Unfed};

/// Names a call of a client or of the operator. Each call leads to one [`Served`], unless the host stops first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Call(pub u64);

/// Names a client. The host chooses the number. The commands of a client share a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientId(pub u64);

/// What a call asks for.
#[derive(Clone)]
pub enum Ask {
    /// Applies a command once.
    Command(ClientId, AnyCommand),
    /// A linearizable query.
    Query(AnyQuery),
    /// A query whose answer may be older, within a bound.
    Read(AnyQuery, Bound),
    /// The index of the local state.
    Applied,
    /// The applied commands from this index on. If there is none when the time is over, the page is empty.
    Feed(Index),
    /// Changes one member. It ignores the time limit, and goes on for as long as a leader works on it.
    Amend(Amendment),
    /// Freezes the state once it has an entry that is later than the call.
    LinearizableBackup,
    /// Freezes the state once it has all entries that this replica knows to be committed.
    StaleBackup,
}

impl Ask {
    /// The result of this call if its host has taken it, but has stopped or has not answered in time.
    #[must_use]
    pub fn if_lost(&self) -> fn(Refused) -> Unanswered {
        if matches!(self, Ask::Command(..) | Ask::Amend(_)) {
            |_| Unanswered::Unknown
        } else {
            Unanswered::Refused
        }
    }

    /// Whether the call may rightly take longer than its limit: a newcomer must catch up, or a long log must be applied for a backup.
    #[must_use]
    pub fn may_outlast_limit(&self) -> bool {
        matches!(self, Ask::Amend(_) | Ask::LinearizableBackup | Ask::StaleBackup)
    }
}

/// What the state must contain for a read.
#[derive(Clone, Copy, Debug)]
pub enum Bound {
    /// All commands that were acknowledged more than this long ago.
    Age(Span),
    /// The entries through this index.
    Index(Index),
    /// Anything: the read is stale.
    None,
}

/// What the host must do for a call. The service has finished with that call.
pub enum Served {
    /// Give the caller this result.
    Ended(Call, Result<Answer, Unanswered>),
    /// [Run](Inspection::run) this on the state machine, and give the caller the result.
    Inspect(Call, Inspection),
    /// Read the entries of this page from the log, and give the caller the page.
    Load(Call, Box<PagePlan>),
    /// A change of the members or of the feature level that the host has begun at the leader has ended.
    Changed(Call, Result<ChangeOutcome, ChangeError>),
}

/// The result of a call that has succeeded.
#[allow(missing_docs, reason = "each variant belongs to the `Ask` of the same kind")]
pub enum Answer {
    Response(AnyResponse),
    /// Of a linearizable query.
    Answer(AnyAnswer),
    /// Of the local state, with the index of that state.
    Read(AnyAnswer, Index),
    /// A recovery has skipped the index of a [`Bound::Index`], and kept the entries only through this index.
    Lost(Index),
    Applied(Index),
    Page(Page),
    Amended,
    Backup(Box<Backup<AnyImage>>),
}

/// Why a call has failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Unanswered {
    /// It had no effect. This was the last refusal.
    Refused(Refused),
    /// One of its tries may be applied.
    Unknown,
    /// The command was applied, but its stored response can't be returned, for this reason.
    ResponseLost(String),
    /// A read names an index that the cluster has not reached: its entries end at this one.
    Ahead(Index),
    /// The replica has no state to back up yet, has lost a part of its log, or waits for a copy of the state.
    NoState,
    /// A multi-Raft host has no replica of the group, or its replica has left the group.
    NotMember,
    /// The feed has no page.
    Unfed(Unfed),
    /// The member was not changed, or that is not known.
    Member(MemberError),
}

/// Why a membership change or a leadership transfer failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The Raft core refused the request. Nothing has changed.
    #[error(transparent)]
    Refused(Refused),
    /// The target membership has no usable address or key for a member. Nothing has changed.
    #[error("{0}")]
    Contact(String),
    /// The node has stopped. The change may still take effect.
    #[error("the node has stopped; ask another one whether the change goes on")]
    Stopped,
}

/// A look at the state as it is.
#[allow(missing_docs, reason = "each variant ends in the `Answer` of the same name")]
pub enum Inspection {
    Read(AnyQuery, Bound),
    Applied,
    Backup,
}

impl Inspection {
    /// Call it between two batches of commands.
    ///
    /// # Errors
    /// The store has failed, so the replica must stop.
    pub fn run(self, state: &mut dyn Inspected) -> Result<Answer, StoreError> {
        Ok(match self {
            Inspection::Read(query, bound) => {
                let kept = if let Bound::Index(index) = bound { state.kept_before(index) } else { None };
                match kept {
                    Some(kept) => Answer::Lost(kept),
                    None => Answer::Read(state.query(query)?, state.applied()),
                }
            }
            Inspection::Applied => Answer::Applied(state.applied()),
            Inspection::Backup => Answer::Backup(Box::new(state.backup()?)),
        })
    }
}

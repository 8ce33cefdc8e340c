//! The one error type of a client, and what a caller can do about each error.

use std::io;

use raft_core::{Index, Refused};
use raft_node::{MemberError, Unanswered};

use crate::backup_file::BackupError;
use crate::error::ProposeError;
use crate::feed::FeedError;

/// Why a request of a [`Client`](crate::Client) failed.
///
/// The client has already retried temporary failures until its timeout. [`retry`](ClientError::retry) says whether a
/// further attempt can help:
///
/// | Error | Did the request take effect? | [`Retry`] |
/// |---|---|---|
/// | `Refused`: `NotLeader`, `Busy`, `TimedOut` or `LeaderChanged` | no | `Later` |
/// | `Refused`: `Stopped` | no | `Elsewhere` |
/// | `Refused`: any other reason, such as `TooLarge` | no | `Never` |
/// | `UnknownOutcome` | **possibly**, now or later | `IfIdempotent` |
/// | `ResponseLost` | **yes** | `Never` |
/// | `NotMember`, `NoState`, `Feed` | no | `Elsewhere` |
/// | `Ahead`, `Lost`, `Io` | no | `Never` |
/// | `Member` | possibly, but it is safe to repeat | depends on the [`MemberError`] |
///
/// # Example
/// ```
/// use raft_net::{ClientError, Refused, Retry};
///
/// fn http_status(error: &ClientError) -> u16 {
///     match error.retry() {
///         Retry::Later | Retry::Elsewhere => 503, // It is safe for the caller to try again.
///         Retry::IfIdempotent => 504,             // The command may have been applied.
///         _ if matches!(error, ClientError::ResponseLost(_)) => 500, // The command was applied.
///         _ => 400,
///     }
/// }
///
/// assert_eq!(http_status(&ClientError::Refused(Refused::NotLeader(None))), 503);
/// assert_eq!(http_status(&ClientError::UnknownOutcome), 504);
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// The request had no effect. Either a retry could not succeed, or the timeout expired and this was the last
    /// refusal.
    #[error("nothing happened: {0}")]
    Refused(#[source] Refused),
    /// **The command may or may not be applied, now or later.**
    ///
    /// An attempt had an unknown outcome, and the timeout expired, the node stopped or the session expired before a
    /// retry could settle it. The next successful [`query`](crate::Client::query) at the same node does: its answer
    /// includes the command, or the command is never applied. A read at another node gives no such guarantee.
    #[error(
        "unknown: the command may or may not be applied, now or later; a linearizable read at this node settles it"
    )]
    UnknownOutcome,
    /// **The command was applied** by an earlier attempt, but the stored response can't be returned. The text says why.
    #[error("{}", ProposeError::ResponseLost(.0.clone()))]
    ResponseLost(String),
    /// The index in [`Freshness::After`](crate::Freshness::After) belongs to writes that a restore or a forced bootstrap
    /// has lost.
    #[non_exhaustive]
    #[error(
        "a restore or a forced bootstrap has lost the write with this index, and kept only those through index {}; \
         read linearizably, and continue with a new index",
        .kept.0
    )]
    Lost {
        /// The index of the last entry that the recovery kept.
        kept: Index,
    },
    /// The index in [`Freshness::After`](crate::Freshness::After) is beyond the end of the cluster's log.
    #[non_exhaustive]
    #[error(
        "the cluster has only reached index {}; give an index that one of its members has returned",
        .last.0
    )]
    Ahead {
        /// The index of the cluster's last entry.
        last: Index,
    },
    /// The node has no replica of this group, or its replica has left the group. The request had no effect.
    ///
    /// Only the client of a multi-Raft group returns this. The client of a removed [`Node`](crate::Node) retries until
    /// its timeout.
    #[error("this node is no member of the group; ask one of its members")]
    NotMember,
    /// A call to add, replace or remove a member failed, or its outcome is unknown.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// A feed could not return its next command.
    #[error(transparent)]
    Feed(#[from] FeedError),
    /// The replica has no state for a backup, or that state can't be read. The text says why.
    #[error("{}", BackupError::State(.0.clone()))]
    NoState(String),
    /// A backup can't be written.
    #[non_exhaustive]
    #[error("the backup can't be written: {what}")]
    Io {
        /// The kind of the error.
        kind: io::ErrorKind,
        /// Its text.
        what: String,
    },
}

/// Whether a failed request should be made again.
///
/// ```no_run
/// use raft_net::{Client, ClientError, Retry, StateMachine};
///
/// /// Reads at the first replica of a group that can answer.
/// async fn read_anywhere<S>(replicas: &[Client<S>], query: S::Query) -> Result<S::Answer, ClientError>
/// where
///     S: StateMachine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
/// {
///     let mut result = Err(ClientError::NotMember);
///     for replica in replicas {
///         result = replica.query(query.clone()).await;
///         if !result.as_ref().is_err_and(|error| matches!(error.retry(), Retry::Later | Retry::Elsewhere)) {
///             break;
///         }
///     }
///     result
/// }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Retry {
    /// It is safe to repeat the request, and the cause may pass: for example, there is no leader, or the group is overloaded. Try again
    /// after a pause, at this member or at another one.
    Later,
    /// It is safe to repeat the request, but this replica can't serve it: for example, it has stopped or has left the group.
    Elsewhere,
    /// The command may have been applied. Repeat it only if applying it twice does no harm. Otherwise, first find out with a
    /// [`query`](crate::Client::query) of the same client.
    IfIdempotent,
    /// The same request fails again until somebody changes it or removes the cause: for example, the command is too large.
    Never,
}

impl ClientError {
    /// Returns whether repeating the request can help, and at which member.
    #[must_use]
    pub fn retry(&self) -> Retry {
        match self {
            ClientError::Refused(refused) if refused.may_pass() => Retry::Later,
            ClientError::Refused(Refused::Stopped) | ClientError::NotMember | ClientError::NoState(_) => {
                Retry::Elsewhere
            }
            ClientError::UnknownOutcome => Retry::IfIdempotent,
            ClientError::Member(MemberError::NoQuorum | MemberError::NotCaughtUp | MemberError::TimedOut) => {
                Retry::Later
            }
            ClientError::Member(MemberError::Stopped) => Retry::Elsewhere,
            // Members compact their logs at different times, so another one may still have the commands.
            ClientError::Feed(_) => Retry::Elsewhere,
            ClientError::Refused(_)
            | ClientError::ResponseLost(_)
            | ClientError::Member(_)
            | ClientError::Lost { .. }
            | ClientError::Ahead { .. }
            | ClientError::Io { .. } => Retry::Never,
        }
    }

    pub(crate) fn of(unanswered: Unanswered) -> ClientError {
        match unanswered {
            Unanswered::Refused(refused) => ClientError::Refused(refused),
            Unanswered::Unknown => ClientError::UnknownOutcome,
            Unanswered::ResponseLost(why) => ClientError::ResponseLost(why),
            Unanswered::Ahead(last) => ClientError::Ahead { last },
            Unanswered::NotMember => ClientError::NotMember,
            Unanswered::NoState => ClientError::NoState(String::from(
                "this node has none yet, or its disk was damaged and is not repaired",
            )),
            Unanswered::Member(error) => ClientError::Member(error),
            Unanswered::Unfed(_) => unreachable!("a feed has errors of its own"),
        }
    }
}

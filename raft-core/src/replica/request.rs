//! The requests of clients, and their outcomes.

use alloc::string::String;

use serde::{Deserialize, Serialize};

use super::state_machine::StateMachine;
use crate::action::ReadBasis;
use crate::error::Refused;
use crate::types::Epoch;

/// Identifies a client session. Treat the number as opaque.
///
/// It combines the index of the entry that opened the session with the cluster's epoch, which changes at each restore or
/// forced bootstrap. All sessions therefore expire at such a recovery. See [`SessionRequest`] for how to use a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionId(pub u64);

/// Identifies a command within a session, so that the command is applied at most once (thesis §6.3).
///
/// The cluster stores the response to each such command. A retry with the same session and sequence number, at any
/// member, gets the stored response. The example of [`Replica`](super::Replica) runs such a retry.
///
/// # Example
/// ```
/// # use raft_core::replica::{SessionId, SessionRequest};
/// # let session = SessionId(7);
/// // `session` comes from `open_session`. To retry a command, send the same request again.
/// let first = SessionRequest { session, sequence: 1, unanswered: 1 };
/// // A second command is sent while the first command is still unanswered.
/// let second = SessionRequest { session, sequence: 2, unanswered: first.sequence };
/// // Both responses have arrived, so the cluster may discard them.
/// let third = SessionRequest { session, sequence: 3, unanswered: 3 };
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionRequest {
    /// The session.
    pub session: SessionId,
    /// The number of the command. Use a higher number for each new command, and the same number for a retry. A
    /// different command with a used number ends in [`Outcome::Reused`].
    pub sequence: u64,
    /// The lowest sequence number for which the client still awaits a response. Responses below it may be discarded.
    ///
    /// With one command at a time, this equals `sequence`. If it is above `sequence`, the request ends in
    /// [`Outcome::Expired`].
    pub unanswered: u64,
}

/// Identifies a request at the replica that took it. Each ticket ends in exactly one `Reply`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Ticket(pub u64);

/// How a request ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome<R, A> {
    /// The command was applied, once. This is its response.
    Done(R),
    /// The session is open.
    Opened(SessionId),
    /// The session is closed, or was not open.
    Closed,
    /// The answer to a query, and how it was confirmed.
    Answer(A, ReadBasis),
    /// This request did not apply the command, and never will.
    Lost,
    /// The command may or may not be applied, now or later. The next [query](super::Replica::query) at the same member
    /// settles it.
    Unknown,
    /// The request was refused, and had no effect.
    Refused(Refused),
    /// The session has expired. This request did not apply the command, but an earlier try may have applied it. For a client
    /// that tried more than once, this is as uncertain as [`Unknown`](Outcome::Unknown).
    Expired,
    /// A different command was applied under this sequence number, so this request did not apply its command.
    Reused,
    /// An earlier try applied the command, but the stored response can't be returned. The text says why.
    ResponseLost(String),
}

/// The [`Outcome`] type for the state machine `S`.
pub type OutcomeOf<S> = Outcome<<S as StateMachine>::Response, <S as StateMachine>::Answer>;

/// The bits of a session's id below its epoch. Ids stay below 2^53, which every reader of JSON takes.
const EPOCH_SHIFT: u32 = 32;

/// The log names a session by the index of its entry. A new epoch uses the indexes of lost entries again, and clients may still
/// have sessions from there. So the id that a client gets includes the epoch, and an id of another epoch names no session.
impl SessionId {
    /// The id for clients, of a session that has this one in the log.
    pub(super) fn for_clients(self, epoch: Epoch) -> SessionId {
        SessionId(self.0.wrapping_add(u64::from(epoch.0) << EPOCH_SHIFT))
    }

    /// The reverse of [`SessionId::for_clients`].
    pub(super) fn in_log(self, epoch: Epoch) -> SessionId {
        SessionId(self.0.wrapping_sub(u64::from(epoch.0) << EPOCH_SHIFT))
    }
}

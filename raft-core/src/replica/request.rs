//! The requests of clients, and their outcomes.

use serde::{Deserialize, Serialize};

use super::state_machine::StateMachine;
use crate::action::ReadBasis;
use crate::error::Refused;
use crate::types::Epoch;

/// A client's session: the index of the entry that opened it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionId(pub u64);

/// Identifies a command within a session (thesis §6.3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SessionRequest {
    /// The session.
    pub session: SessionId,
    /// The number of the command in its session. A retry repeats the number.
    pub sequence: u64,
    /// The client has the answers to all its commands below this number, so their responses may be discarded. It must be at
    /// most `sequence`: a request that counts its own answer as received ends in [`Outcome::Expired`].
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
    /// The command will never be applied by this request.
    Lost,
    /// The command may or may not be applied, now or later.
    Unknown,
    /// The request was refused, and had no effect.
    Refused(Refused),
    /// The session has expired. This request did not apply the command, but an earlier try may have applied it. For a client
    /// that tried more than once, this is as uncertain as [`Unknown`](Outcome::Unknown).
    Expired,
}

/// The outcome of a request to a state machine.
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

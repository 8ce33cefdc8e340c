//! The calls of a replica's methods.

use alloc::borrow::Cow;
use alloc::format;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::action::RoleName;
use crate::config::Config;
use crate::load::{LoadRequest, Loaded};
use crate::membership::Target;
use crate::message::Envelope;
use crate::replica::{SessionId, SessionRequest, Ticket};
use crate::snapshot::SnapshotMeta;
use crate::types::{ChangeId, FeatureLevel, Index, LogId, Member, NodeId, Term};

/// A recorded input of a replica. Each variant stands for a call of the [`Replica`](crate::replica::Replica) method
/// that its description names.
///
/// New variants are added only at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Event<'a> {
    /// `handle_message`
    Message(Cow<'a, Envelope>),
    /// `tick`
    Tick,
    /// `handle_batch_done`
    BatchDone,
    /// `handle_receive_done`
    ReceiveDone,
    /// `handle_no_room`, with the number of operations that were performed. `u64::MAX` stands for
    /// `handle_snapshot_put_off`, and the large numbers below it encode [further](Event::further) calls.
    NoRoom(u64),
    /// `handle_disk_failed`
    DiskFailed,
    /// `handle_disk_low`
    DiskLow(bool),
    /// `seal`
    Seal,
    /// `open_session`
    Open,
    /// `close_session`
    Close(SessionId),
    /// `propose`, with the command's bytes. None if it can't be encoded.
    Propose(Option<SessionRequest>, Option<Bytes>),
    /// `query`. The query itself is not recorded: only its answer depends on it.
    Query,
    /// `change_membership`
    ChangeMembership(Cow<'a, Target>),
    /// `cancel_change`
    CancelChange(ChangeId),
    /// `transfer_leadership`
    Transfer(Option<NodeId>),
    /// `handle_snapshot_written`, with the number of the file.
    SnapshotWritten(u64, Cow<'a, SnapshotMeta>),
    /// `handle_snapshot_failed`
    SnapshotFailed(Cow<'a, str>),
    /// `handle_restored`, with the snapshot's last entry and the error text if the restore failed. After a successful
    /// restore, the state precedes this event in the recording.
    Restored(LogId, Option<Cow<'a, str>>),
    /// `handle_loaded`
    Loaded(Cow<'a, LoadRequest>, Cow<'a, Loaded>),
    /// `step_down`
    StepDown,
    /// `change_feature_level`
    ChangeFeatureLevel(FeatureLevel),
    /// `handle_leader_gone`
    LeaderGone(Member),
    /// `wake`
    Wake,
    /// `reconfigure`
    Reconfigure(Cow<'a, Config>),
    /// `take_snapshot`
    TakeSnapshot,
    /// `request_snapshot`
    RequestSnapshot,
    /// `poll_action`, several times.
    Polled {
        /// How many actions there were.
        actions: u32,
        /// Whether the host polled until there was none.
        is_all: bool,
        /// The digest of all actions since the recording's beginning.
        digest: u32,
    },
    /// Not a call, but the visible state after the last poll.
    Checkpoint(Checkpoint),
    /// `abandon`
    Abandon(Ticket),
    /// The host has hashed a state on another thread.
    #[doc(hidden)]
    Hashed(crate::replica::Measured),
}

/// The calls that have no [`Event`] of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Further {
    /// `poll_work`, which returned a unit of work.
    Work,
    /// `handle_worked`, with the number of times that `is_time_up` let the work continue. Work that restores a snapshot
    /// is recorded as [`Event::Restored`] instead.
    Worked(u32),
    /// `handle_applier_failed`
    ApplierFailed,
    /// `repair`, of the segment with this number.
    RepairSegment(u64),
    /// `repair`, of the snapshot with this number.
    RepairSnapshot(u64),
    /// `handle_link`, with its `room` argument. The next event is not a call, but an [`Event::LeaderGone`] that only
    /// names the peer.
    Link(Option<u64>),
    /// Not a call, but a flag: the command of the next event does not wait in the queue behind a burst of commands.
    AtOnce,
    /// The host has found a voter that reaches more voters. The next event names it, as after [`Further::Link`].
    Outreached,
    /// The host has said whether it refuses commands only because the disks of other voters are low.
    VotersLow(bool),
}

/// Further calls are [`Event::NoRoom`] with this number and above.
const FURTHER: u64 = 1 << 63;
/// The first number after those of [`Further::Worked`].
const AT_ONCE: u64 = 2 + (1 << 32);
const OUTREACHED: u64 = AT_ONCE + 1;
const VOTERS_HAVE_ROOM: u64 = AT_ONCE + 2;
const VOTERS_LOW: u64 = AT_ONCE + 3;
/// The repairs of each kind of file have so many numbers.
const FILES: u64 = 1 << 61;
/// A larger room of a link makes no difference.
const ROOMS: u64 = 1 << 32;

impl Event<'_> {
    /// The call that this event stands for, if it has no variant of its own.
    #[must_use]
    pub fn further(&self) -> Option<Further> {
        let Event::NoRoom(number) = self else { return None };
        match number.checked_sub(FURTHER)? {
            0 => Some(Further::Work),
            1 => Some(Further::ApplierFailed),
            AT_ONCE => Some(Further::AtOnce),
            OUTREACHED => Some(Further::Outreached),
            low @ (VOTERS_HAVE_ROOM | VOTERS_LOW) => Some(Further::VotersLow(low == VOTERS_LOW)),
            file if file / FILES == 1 => Some(Further::RepairSegment(file % FILES)),
            file if file / FILES == 2 => Some(Further::RepairSnapshot(file % FILES)),
            link if link / FILES == 3 && link % FILES <= ROOMS => {
                Some(Further::Link((link % FILES).checked_sub(1)))
            }
            steps => u32::try_from(steps - 2).ok().map(Further::Worked),
        }
    }
}

impl From<Further> for Event<'_> {
    fn from(further: Further) -> Self {
        Event::NoRoom(match further {
            Further::Work => FURTHER,
            Further::ApplierFailed => FURTHER + 1,
            Further::Worked(steps) => FURTHER + 2 + u64::from(steps),
            Further::AtOnce => FURTHER + AT_ONCE,
            Further::Outreached => FURTHER + OUTREACHED,
            Further::VotersLow(are_low) => FURTHER + VOTERS_HAVE_ROOM + u64::from(are_low),
            Further::RepairSegment(number) => FURTHER + FILES + number % FILES,
            Further::RepairSnapshot(serial) => FURTHER + 2 * FILES + serial % FILES,
            Further::Link(room) => FURTHER + 3 * FILES + room.map_or(0, |room| 1 + room.min(ROOMS - 1)),
        })
    }
}

/// The visible state of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The role.
    pub role: RoleName,
    /// The term.
    pub term: Term,
    /// The vote in that term.
    pub vote: Option<NodeId>,
    /// The end of the log.
    pub last: LogId,
    /// The log is durable through here.
    pub durable: Index,
    /// The commit index.
    pub commit: Index,
    /// The state machine has applied everything through here.
    pub applied: Index,
    /// The state machine's digest, if it has digests.
    pub state: Option<u64>,
    /// The digest of the sessions.
    pub sessions: u64,
    /// The digest of all actions since the recording's beginning: every message, and every byte for the disk.
    pub actions: u64,
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Checkpoint { role, term, vote, last, durable, commit, applied, state, sessions, actions } = self;
        let vote = vote.map_or("none".into(), |vote| format!("{vote}"));
        let state = state.map_or("without a digest".into(), |state| format!("{state:016x}"));
        write!(f, "{role:?} in {term}, vote {vote}, log to {last}, durable {durable}, commit {commit}, ")?;
        write!(f, "applied {applied}, state {state}, sessions {sessions:016x}, actions {actions:016x}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_calls_share_a_number() {
        let ends = [0, FILES - 1]
            .into_iter()
            .flat_map(|file| [Further::RepairSegment(file), Further::RepairSnapshot(file)]);
        for further in ends
            .chain([Further::Work, Further::ApplierFailed, Further::Worked(0), Further::Worked(u32::MAX)])
            .chain([None, Some(0), Some(ROOMS - 1)].map(Further::Link))
            .chain([
                Further::AtOnce,
                Further::Outreached,
                Further::VotersLow(false),
                Further::VotersLow(true),
            ])
        {
            assert_eq!(Event::from(further).further(), Some(further));
        }
        assert_eq!([0, u64::MAX].map(|number| Event::NoRoom(number).further()), [None; 2]);
    }
}

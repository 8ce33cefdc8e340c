//! The calls of a replica's methods.

use alloc::borrow::Cow;
use alloc::format;
use core::fmt;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::action::RoleName;
use crate::config::Config;
use crate::journal::LogFile;
use crate::load::{LoadRequest, Loaded};
use crate::membership::Target;
use crate::message::Envelope;
use crate::replica::{SessionId, SessionRequest, Ticket};
use crate::snapshot::SnapshotMeta;
use crate::types::{ChangeId, FeatureLevel, Index, LogId, Member, NodeId, Term};

/// A recorded input of a replica. Each variant stands for a call of the [`Replica`](crate::replica::Replica) method
/// that its description names.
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
    /// `handle_no_room`, with the number of operations that were performed.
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
    /// `propose`
    Propose {
        /// The session and the number of the request.
        request: Option<SessionRequest>,
        /// The command's bytes, or `None` if it cannot be encoded.
        body: Option<Bytes>,
        /// Whether the command may wait in the queue behind a burst of commands.
        may_wait: bool,
    },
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
    /// `handle_snapshot_put_off`
    SnapshotPutOff,
    /// `poll_work`, which returned a unit of work.
    Work,
    /// `handle_worked`, with the number of times that `is_time_up` let the work continue. Work that restores a snapshot
    /// is recorded as [`Event::Restored`] instead.
    Worked(u32),
    /// `handle_applier_failed`
    ApplierFailed,
    /// `repair`
    Repair(LogFile),
    /// `handle_link`, with the peer and the room of its link.
    Link(Member, Option<u64>),
    /// The host has found that this voter reaches more voters than the leader does.
    Outreached(Member),
    /// The host has said whether it refuses commands only because the disks of other voters are low.
    VotersLow(bool),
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

//! What a node asks of its host, and tells it.

use alloc::vec::Vec;

use raft_core::journal::{DamagedFile, ScrubJob};
use raft_core::replica::erased::Erased;
use raft_core::replica::{ActionOf, Outcome, OutcomeOf};
use raft_core::{ChangeId, ChangeOutcome, Member, Span};

use crate::contact::{Contact, Peer};
use crate::service::Served;

/// Work for the host. Each action may be performed the moment it is seen.
#[must_use]
#[allow(clippy::large_enum_variant, reason = "most actions are the large one")]
pub enum Action {
    /// As for a detached replica. A message goes to [`send`](crate::Node::send). A `Reply` is of a ticket that the host was given, and there is no `ChangeEnded`.
    Replica(ActionOf<Erased>),
    /// Send this payload as it is.
    Send(Member, Vec<u8>),
    /// Send this payload to each peer that is in reach.
    SendToAll(Vec<u8>),
    /// Exchange payloads with these members from now on, and with no others.
    SetPeers(Vec<Peer>),
    /// If the transport can, find out whether anybody listens at the address of this peer. If not, call [`handle_sign`](crate::Node::handle_sign).
    Probe(Member),
    /// Run the job, then call [`handle_scrubbed`](crate::Node::handle_scrubbed).
    Scrub(ScrubJob),
    /// Let the applier scrub its store at this offset, then call [`finish_store`](raft_core::replica::Scrubber::finish_store).
    ScrubStore(u64),
    /// Work for a call, or its end.
    Served(Served),
    /// For the log and the metrics.
    Notice(Notice),
}

/// Something that an operator may want to know. The node needs nothing done about it.
#[derive(Clone, Debug)]
pub enum Notice {
    /// A change that this node has made as the leader has ended.
    ChangeEnded(ChangeId, ChangeOutcome),
    /// This node was a member, and is none any more.
    Removed,
    /// The configuration has no key or no address for this member.
    Unreachable(Member),
    /// This leader does not reach a voter that another one does. It hands over if that one is fit to lead.
    Outreached {
        /// The voter that reaches more.
        successor: Member,
        /// The voter that is cut off from this node.
        cut_off: Member,
    },
    /// Nobody listens at the address of the leader, and it does not answer.
    LeaderGone(Member),
    /// A peer sends messages above this node's `message_bytes_max`, so their limits differ. Told once a minute at most.
    MessageTooLong(Member),
    /// A peer speaks this other version of the protocol, so all that it sends is dropped. Told every ten seconds at most.
    OtherVersion(Member, u16),
    /// A peer has told how it is reached.
    Introduced(Member, Contact),
    /// The disk is nearly full, with a next snapshot of so many bytes.
    DiskLow(u64),
    /// The disk has room again.
    DiskHasRoom,
    /// This leader takes no commands, since too many disks of the voters are nearly full.
    VotersLow,
    /// A snapshot of so many bytes is put off, and the one before it was not.
    SnapshotPutOff(u64),
    /// The operation of the disk thread with this number has not ended after so long.
    DiskSlow(usize, Span),
    /// A file could not be read, for a reason that says nothing of the file.
    Unchecked(DamagedFile),
    /// A file is damaged, and a snapshot replaces it.
    Repairs(DamagedFile),
    /// A file is damaged, and the disk has no room for its repair.
    NoRoomForRepair(DamagedFile),
}

/// An outcome's name in metrics.
#[must_use]
pub fn outcome_name(outcome: &OutcomeOf<Erased>) -> &'static str {
    match outcome {
        Outcome::Done(_) | Outcome::ResponseLost(_) => "done",
        Outcome::Opened(_) => "opened",
        Outcome::Closed => "closed",
        Outcome::Answer(..) => "answered",
        Outcome::Lost => "lost",
        Outcome::Unknown => "unknown",
        Outcome::Refused(_) | Outcome::Reused => "refused",
        Outcome::Expired => "expired",
    }
}

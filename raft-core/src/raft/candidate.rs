//! The two steps of a campaign: a pre-candidate asks whether it would be elected (thesis §9.6), and a candidate requests votes
//! (Raft §5.2).
//!
//! An election waits for two disks in a row: the candidate writes its vote before it sends requests, and a voter writes
//! its vote before it answers. Each such write takes two syncs. So the candidate adds the time of its own write to its
//! election timer, and a voter restarts a timer that expired while its vote was being written. Otherwise three voters
//! with syncs of 250 ms and an election timeout of 300 ms would campaign forever.
//!
//! Raft separates campaigns by random timeouts, which works only if a round trip is much shorter than those timeouts.
//! With a round trip of 260 ms and the default timeout, four voters that are all needed would split most votes, and a
//! wider random range would slow down every failover. But two nodes that would split a vote hear each other's pre-vote
//! first, so one of them yields. That only omits a campaign, so it cannot harm safety.

use alloc::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::Node;
use super::votes::Votes;
use crate::message::{Message, PreVote, RequestVote};
use crate::types::{Index, Instant, LogId, Member, Round, Span};
use crate::write::WriteNumber;

/// A round trip is long from this part of an election timeout on.
const LONG_PART: u64 = 8;

/// A node that asks whether it would be elected, and changes neither its term nor its vote (thesis §9.6).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct PreCandidate {
    pub(super) election_deadline: Instant,
    pub(super) round: Round,
    /// The log is known to agree with the log of this term's leader through this index. That leader may come back.
    pub(super) confirmed: Index,
    pub(super) votes: Votes,
    /// The voters that were not asked yet.
    pub(super) to_ask: VecDeque<Member>,
    pub(super) rivalry: Rivalry,
}

/// What a pre-candidate does about another one that asks meanwhile.
///
/// Random timeouts keep campaigns apart only if a round trip is much shorter than they are. Otherwise most terms end in a split vote.
/// But two nodes that would split it get each other's question before their own answers. So on long links, the one with the older log
/// or the lower id does not campaign. It never yields twice in a row: the other one may hear no answers. The same holds after a leader was
/// reported as gone, because then all voters campaign within one heartbeat interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Rivalry {
    Insists,
    MayYield,
    Outranked,
}

impl PreCandidate {
    /// Whether it leaves the term to a rival. In a node's first round, only the answers show that the links are long.
    pub(super) fn yields(&self, node: &Node) -> bool {
        self.rivalry == Rivalry::Outranked
            && (node.is_early() || node.pre_votes.round_trip().0 > node.config.election_timeout.0 / LONG_PART)
    }

    /// Another member asks for a pre-vote, so it has given up the leader too.
    ///
    /// After a leader was reported as gone, the voters give it up at different times, and each refuses pre-votes until then. So the
    /// better of two rivals asks the other again. Otherwise the voter with the newest log could be refused for asking too early, and
    /// all others for their older logs.
    pub(super) fn note_rival(&mut self, node: &Node, rival: Member, last: LogId) {
        if (last, rival) > (node.log.last(), node.identity.member) {
            if self.rivalry == Rivalry::MayYield {
                self.rivalry = Rivalry::Outranked;
            }
        } else if node.is_early() && node.configuration().is_voter(rival) && !self.to_ask.contains(&rival) {
            self.to_ask.push_back(rival);
        }
    }

    /// The next question.
    pub(super) fn poll_question(&mut self, node: &Node) -> Option<(Member, Message)> {
        let member = self.to_ask.pop_front()?;
        let (term, last) = (node.hard_state.term, node.log.last());
        Some((member, Message::PreVote(PreVote { term, round: self.round, last })))
    }
}

/// A node that requests votes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Candidate {
    /// Set when the first request is sent; none while the requests wait for the disk.
    pub(super) election_deadline: Option<Instant>,
    /// When the first request was sent.
    pub(super) asked: Option<Instant>,
    /// The write that must be durable before a request leaves: hard state and log.
    pub(super) needs: WriteNumber,
    pub(super) votes: Votes,
    /// The voters that were not asked yet.
    pub(super) to_ask: VecDeque<Member>,
    /// The leader of the term before requested this campaign.
    pub(super) is_transfer: bool,
}

impl Candidate {
    /// Whether requests may leave, and votes count. No node leads before its own vote is durable, and a vote that arrives before
    /// the request was sent can't be an answer to it.
    pub(super) fn may_ask(&self, node: &Node) -> bool {
        node.durability.is_durable_through(self.needs)
    }

    /// Whether it has enough votes, and waits for no answer of the rollback check.
    pub(super) fn is_elected(&self, node: &Node) -> bool {
        self.votes.elect(node.configuration()) && !node.is_recalling()
    }

    /// The next request. The election timer starts with the first request, so that a slow disk does not use it up. The timer
    /// includes the time for a voter's write: a voter's disk may need as long as this node's disk did.
    pub(super) fn poll_question(&mut self, node: &mut Node) -> Option<(Member, Message)> {
        if !self.may_ask(node) || node.is_recalling() {
            return None;
        }
        let member = self.to_ask.pop_front()?;
        node.assert_candidacy();
        // The voter may have to finish another write first, such as that of the new term alone. The timeout covers a part of that.
        let write = node.durability.last_took().0;
        let writes = Span(write + write.saturating_sub(node.config.election_timeout.0));
        let voter_takes = writes.min(node.disk_timeout());
        let deadline = node.random_deadline().plus(voter_takes);
        self.election_deadline.get_or_insert(deadline);
        self.asked.get_or_insert(node.now);
        let (term, last) = (node.hard_state.term, node.log.last());
        Some((member, Message::RequestVote(RequestVote { term, last, transfer: self.is_transfer })))
    }
}

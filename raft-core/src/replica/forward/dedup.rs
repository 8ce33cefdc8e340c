//! The leader's side of forwarding: a command that arrives twice enters the log once.
//!
//! A refusal must be certain, because the client learns from it that nothing happened. Four rules make it certain:
//! 1. A follower sends a request to one member only: the leader that it follows. Each copy names the term of that leader, also one that is
//!    sent after the leader was deposed, to learn what became of the request.
//! 2. A leader accepts only requests of the term that it leads. It records each decision here, refusals too. A later copy
//!    gets the same answer, even if the leader has room for it by then.
//! 3. A request is neither answered nor accepted if its record may be discarded: if it is below the window, of an earlier
//!    boot of its sender, or of an earlier term.
//! 4. A member that restarts loses this table, but it can't lead a term again that it had reached before. It neither accepts
//!    nor answers a request of a term before the first one that it leads in this boot: it may have accepted the first copy.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::invariant::{Checked, check};
use crate::message::ForwardOutcome;
use crate::types::{Boot, Index, Member, Term};

/// The number of requests that a leader remembers for each peer. A follower has no unanswered request that is older than
/// this, so a request below the window is a late copy of a finished one.
pub(in crate::replica) const FORWARD_WINDOW: u64 = 4_096;

/// The number of peers that a leader remembers in one term. It does not answer other peers. No cluster is that large.
const FORWARD_PEERS_MAX: usize = 256;

/// The leader's record of a request that arrives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::replica) enum Known {
    /// The first copy in this boot: decide, and record the decision.
    New,
    /// A later copy: repeat the answer.
    Decided(ForwardOutcome),
    /// The record may be discarded already: send no answer.
    Forgotten,
}

/// Identifies a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::replica) struct Request {
    /// The term in which it was sent.
    pub(in crate::replica) term: Term,
    /// The sender.
    pub(in crate::replica) from: Member,
    /// The sender's boot.
    pub(in crate::replica) boot: Boot,
    /// Its number in that boot.
    pub(in crate::replica) number: u64,
}

/// The decisions of this boot in one term, as far as they are in the window of their peer.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::replica) struct ForwardDedup {
    term: Term,
    peers: BTreeMap<Member, Peer>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Peer {
    boot: Boot,
    /// Requests below this number are out of the window. Invariant: no decision is stored below it.
    floor: u64,
    decisions: BTreeMap<u64, ForwardOutcome>,
    /// The number of its latest barrier. Undecided requests below it are refused.
    barrier: u64,
    /// The entry of its last accepted request, in any boot.
    accepted: Index,
    /// The entry of the last accepted request of its earlier boots.
    accepted_earlier: Index,
}

impl Peer {
    fn new(boot: Boot, accepted: Index) -> Peer {
        Peer { boot, floor: 0, decisions: BTreeMap::new(), barrier: 0, accepted, accepted_earlier: accepted }
    }
}

impl ForwardDedup {
    /// Looks up the record of a request.
    pub(in crate::replica) fn lookup(&self, request: Request) -> Known {
        if request.term != self.term {
            return if request.term > self.term { Known::New } else { Known::Forgotten };
        }
        let Some(peer) = self.peers.get(&request.from) else {
            let full = self.peers.len() >= FORWARD_PEERS_MAX;
            return if full { Known::Forgotten } else { Known::New };
        };
        if request.boot != peer.boot {
            return if request.boot > peer.boot { Known::New } else { Known::Forgotten };
        }
        if request.number < peer.floor {
            return Known::Forgotten;
        }
        peer.decisions.get(&request.number).cloned().map_or(Known::New, Known::Decided)
    }

    /// Records the decision about a request whose lookup returned [`Known::New`].
    pub(in crate::replica) fn record(&mut self, request: Request, decision: ForwardOutcome) {
        assert!(self.lookup(request) == Known::New, "a request is decided once");
        let peer = self.peer(request.term, request.from, request.boot).expect("a new request has a place");
        if let ForwardOutcome::Accepted(id) = decision {
            peer.accepted = id.index;
        }
        peer.decisions.insert(request.number, decision);
        let floor = request.number.saturating_sub(FORWARD_WINDOW - 1);
        if floor > peer.floor {
            peer.floor = floor;
            peer.decisions = peer.decisions.split_off(&floor);
        }
    }

    /// The request that was just recorded is a barrier.
    pub(in crate::replica) fn record_barrier(&mut self, request: Request) {
        if let Some(peer) = self.peers.get_mut(&request.from) {
            peer.barrier = peer.barrier.max(request.number);
        }
    }

    /// Whether a later barrier of the same sender has arrived first.
    pub(in crate::replica) fn is_overtaken(&self, request: Request) -> bool {
        let peer = self.peers.get(&request.from).filter(|_| request.term == self.term);
        peer.is_some_and(|peer| peer.boot == request.boot && request.number < peer.barrier)
    }

    /// From now on, no request of an earlier boot of this peer is accepted. Returns the entry of the last one that was.
    pub(in crate::replica) fn note_boot(&mut self, term: Term, from: Member, boot: Boot) -> Index {
        self.peer(term, from, boot).map_or(Index(0), |peer| peer.accepted_earlier)
    }

    /// The record of a peer, which starts over at a later term or boot. None if there are too many peers.
    fn peer(&mut self, term: Term, from: Member, boot: Boot) -> Option<&mut Peer> {
        if term > self.term {
            self.term = term;
            self.peers.clear();
        }
        if self.peers.len() >= FORWARD_PEERS_MAX && !self.peers.contains_key(&from) {
            return None;
        }
        let peer = self.peers.entry(from).or_insert_with(|| Peer::new(boot, Index(0)));
        if boot > peer.boot {
            *peer = Peer::new(boot, peer.accepted);
        }
        Some(peer)
    }

    /// How many decisions there are beyond so many for each peer.
    #[cfg(feature = "groups")]
    pub(in crate::replica) fn excess(&self, kept: usize) -> usize {
        self.peers.values().map(|peer| peer.decisions.len().saturating_sub(kept)).sum()
    }

    /// Moves each window past all but the newest decisions.
    #[cfg(feature = "groups")]
    pub(in crate::replica) fn forget(&mut self, kept: usize) {
        for peer in self.peers.values_mut() {
            if let Some(floor) = peer.decisions.keys().nth_back(kept).and_then(|number| number.checked_add(1))
            {
                let rest = if kept == 0 { BTreeMap::new() } else { peer.decisions.split_off(&floor) };
                (peer.floor, peer.decisions) = (floor, rest);
            }
        }
    }

    /// For a member in this term.
    pub(in crate::replica) fn check_invariants(&self, term: Term) -> Checked {
        check(
            self.term <= term && self.peers.len() <= FORWARD_PEERS_MAX,
            "the decisions about forwards are of one term that was reached, and bounded",
        )?;
        for peer in self.peers.values() {
            let is_in_window =
                |number: &u64| number.checked_sub(peer.floor).is_some_and(|place| place < FORWARD_WINDOW);
            check(peer.decisions.keys().all(is_in_window), "each decision is in the window of its peer")?;
            let is_of_term =
                |it: &ForwardOutcome| !matches!(it, ForwardOutcome::Accepted(id) if id.term != self.term);
            check(
                peer.decisions.values().all(is_of_term),
                "a forward is accepted in the term that it names",
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::ForwardRefusal;
    use crate::types::{Incarnation, Index, LogId, NodeId};

    fn request(term: u64, from: u64, boot: u64, number: u64) -> Request {
        let from = Member { id: NodeId(from), incarnation: Incarnation(1) };
        Request { term: Term(term), from, boot: Boot(boot), number }
    }

    fn accepted(index: u64) -> ForwardOutcome {
        ForwardOutcome::Accepted(LogId { term: Term(5), index: Index(index) })
    }

    #[test]
    fn a_second_copy_gets_the_first_answer() {
        let mut dedup = ForwardDedup::default();
        assert_eq!(dedup.lookup(request(5, 2, 1, 1)), Known::New);
        dedup.record(request(5, 2, 1, 1), accepted(10));
        dedup.record(request(5, 2, 1, 2), ForwardOutcome::Refused(ForwardRefusal::Busy));
        assert_eq!(dedup.lookup(request(5, 2, 1, 1)), Known::Decided(accepted(10)));
        assert_eq!(
            dedup.lookup(request(5, 2, 1, 2)),
            Known::Decided(ForwardOutcome::Refused(ForwardRefusal::Busy))
        );
        // Another peer's request of the same number is another request.
        assert_eq!(dedup.lookup(request(5, 3, 1, 1)), Known::New);
    }

    #[test]
    fn memory_is_bounded_and_what_is_forgotten_is_not_new() {
        let mut dedup = ForwardDedup::default();
        for number in 1..=FORWARD_WINDOW + 10 {
            dedup.record(request(5, 2, 1, number), accepted(number));
        }
        assert!(dedup.peers.values().map(|peer| peer.decisions.len() as u64).eq([FORWARD_WINDOW]));
        assert_eq!(dedup.lookup(request(5, 2, 1, 10)), Known::Forgotten);
        assert_eq!(dedup.lookup(request(5, 2, 1, 11)), Known::Decided(accepted(11)));
        // Numbers at the end of the integers hurt only the peer that makes them up.
        dedup.record(request(5, 2, 1, u64::MAX), accepted(1));
        assert_eq!(dedup.lookup(request(5, 2, 1, FORWARD_WINDOW)), Known::Forgotten);
    }

    #[test]
    fn a_restarted_peer_starts_over_and_its_old_messages_are_forgotten() {
        let mut dedup = ForwardDedup::default();
        dedup.record(request(5, 2, 1, 7), accepted(10));
        assert_eq!(dedup.lookup(request(5, 2, 2, 7)), Known::New);
        dedup.record(request(5, 2, 2, 7), accepted(11));
        assert_eq!(dedup.lookup(request(5, 2, 1, 8)), Known::Forgotten);
        assert_eq!(dedup.lookup(request(5, 2, 2, 7)), Known::Decided(accepted(11)));
    }

    #[test]
    fn a_new_term_starts_over_and_old_terms_are_forgotten() {
        let mut dedup = ForwardDedup::default();
        dedup.record(request(5, 2, 1, 7), accepted(10));
        assert_eq!(dedup.lookup(request(6, 2, 1, 7)), Known::New);
        dedup.record(request(6, 2, 1, 8), accepted(11));
        assert_eq!(dedup.lookup(request(5, 2, 1, 7)), Known::Forgotten);
        assert_eq!(dedup.lookup(request(5, 2, 1, 9)), Known::Forgotten);
    }

    #[test]
    fn peers_are_bounded() {
        let mut dedup = ForwardDedup::default();
        for peer in 0..FORWARD_PEERS_MAX as u64 {
            dedup.record(request(5, peer, 1, 1), accepted(1));
        }
        assert_eq!(dedup.lookup(request(5, 9_999, 1, 1)), Known::Forgotten);
        assert_eq!(dedup.lookup(request(5, 3, 1, 2)), Known::New);
    }
}

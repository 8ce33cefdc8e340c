//! Limits the messages to peers that do not answer.
//!
//! All peers share one socket. Linux queues the datagrams for a machine that does not answer ARP, for three seconds at a time, and
//! charges them to the socket's send buffer. A leader sends each peer a heartbeat for each round of reads, so three dead machines
//! would fill a buffer of the usual size, and the heartbeats to the healthy peers would be dropped.

use alloc::vec::Vec;

use raft_core::{Instant, Member, Span};

use crate::is_due;

/// A peer counts as silent an election timeout after this many messages in a row have gone unanswered. Followers rarely talk to each
/// other, so the time alone says nothing.
const UNANSWERED_MAX: u32 = 8;
/// On average, one message to any silent peer leaves in this time at most. The queues then hold about 75 datagrams in all.
const SHARED_PAUSE: Span = Span::from_millis(40);

pub(crate) struct Silence {
    election_timeout: Span,
    /// The peers that have not been heard since they were last sent a message.
    peers: Vec<Unanswered>,
}

struct Unanswered {
    peer: Member,
    count: u32,
    /// From this time on, the peer is silent. None while the count is low.
    silent_from: Option<Instant>,
    /// When the next message to a silent peer may leave.
    next_at: Instant,
}

impl Unanswered {
    fn is_silent(&self, now: Instant) -> bool {
        self.silent_from.is_some_and(|from| from <= now)
    }
}

impl Silence {
    pub(crate) fn new(election_timeout: Span) -> Silence {
        Silence { election_timeout, peers: Vec::new() }
    }

    pub(crate) fn note_heard(&mut self, peer: Member) {
        self.retain(&|other| other != peer);
    }

    pub(crate) fn retain(&mut self, is_kept: &dyn Fn(Member) -> bool) {
        self.peers.retain(|it| is_kept(it.peer));
    }

    pub(crate) fn is_silent(&self, now: Instant, peer: Member) -> bool {
        self.peers.iter().any(|it| it.peer == peer && it.is_silent(now))
    }

    /// Counts a message to a peer, and returns whether it may be sent. A silent peer gets two in each election timeout at most, which
    /// keeps it from campaigning if only its answers are lost.
    pub(crate) fn admit(&mut self, now: Instant, peer: Member) -> bool {
        let silent = self.peers.iter().filter(|it| it.is_silent(now)).count() as u64;
        let Some(unanswered) = self.peers.iter_mut().find(|it| it.peer == peer) else {
            self.peers.push(Unanswered { peer, count: 1, silent_from: None, next_at: now });
            return true;
        };
        unanswered.count = unanswered.count.saturating_add(1);
        if unanswered.count == UNANSWERED_MAX {
            unanswered.silent_from = Some(now.plus(self.election_timeout));
        }
        let pause = Span((self.election_timeout.0 / 2).max(silent * SHARED_PAUSE.0));
        !unanswered.is_silent(now) || is_due(&mut unanswered.next_at, now, pause)
    }
}

#[cfg(test)]
mod tests {
    use raft_core::{Incarnation, NodeId};

    use super::*;

    fn member(id: u64) -> Member {
        Member { id: NodeId(id), incarnation: Incarnation(1) }
    }

    /// Offers each of these peers a message in each millisecond of a span, and counts those that may leave.
    fn admitted(silence: &mut Silence, peers: u64, millis: core::ops::Range<u64>) -> usize {
        let offers = millis.flat_map(|at| (0..peers).map(move |peer| (Instant(at * 1_000), member(peer))));
        offers.filter(|(now, peer)| silence.admit(*now, *peer)).count()
    }

    #[test]
    fn silent_peers_get_few_messages_however_many_they_are() {
        for (peers, expected) in [(1, 20), (3, 60), (25, 75)] {
            let mut silence = Silence::new(Span::from_millis(300));
            assert_eq!(admitted(&mut silence, peers, 0..300), 300 * peers as usize);
            admitted(&mut silence, peers, 300..1_000);
            assert_eq!(admitted(&mut silence, peers, 1_000..4_000), expected, "{peers} peers");
        }
    }

    #[test]
    fn a_peer_that_is_heard_again_gets_all_messages_at_once() {
        let mut silence = Silence::new(Span::from_millis(300));
        admitted(&mut silence, 1, 0..1_000);
        silence.note_heard(member(0));
        assert_eq!(admitted(&mut silence, 1, 1_000..1_200), 200);
    }

    #[test]
    fn a_message_that_needed_no_answer_does_not_hold_up_a_later_campaign() {
        let mut silence = Silence::new(Span::from_millis(300));
        admitted(&mut silence, 1, 0..1);
        assert_eq!(admitted(&mut silence, 1, 60_000..60_020), 20);
    }
}

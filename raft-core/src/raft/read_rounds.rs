//! A leader confirms reads with a round of heartbeats (thesis §6.4). `read.rs` has the argument.

use super::leader::Leader;
use super::read::ReadOrigin;
use super::{Node, Sender};
use crate::action::{Action, ReadBasis};
use crate::error::Refused;
use crate::message::{Message, ReadIndex, ReadIndexAnswer};
use crate::types::{Instant, Member, ReadId, Round};

impl Leader {
    /// A follower requests the index that its reads must see.
    pub(super) fn handle_read_index(&mut self, node: &mut Node, from: Sender, m: &ReadIndex) {
        self.quiet_from = None; // The follower is awake.
        if self.reads.len() - self.reads.local() >= node.config.reads_max {
            if self.peer(from.member).is_none() {
                return;
            }
            // Each member keeps two places. Otherwise the questions of others, or its own repeated ones, could starve it.
            self.reads.keep_oldest_of(from.member);
        }
        // The follower repeats its request long before this deadline. Without a deadline, the requests would fill the queue
        // of a leader that can't confirm them.
        let deadline = node.now.plus(node.config.read_timeout);
        self.reads.push(ReadOrigin::Remote { from, round: m.round, deadline });
        self.bind_reads(node);
    }

    /// Adds a read that began on this node.
    pub(super) fn read(&mut self, node: &mut Node, id: ReadId, deadline: Instant) {
        if self.has_lease(node, node.now) {
            self.assert_lease(node);
            return node.notices.push_back(Action::ReadReady(id, node.commit, ReadBasis::Lease));
        }
        self.reads.push(ReadOrigin::Local { id, deadline });
        self.bind_reads(node);
    }

    /// Gives an index and a round to the reads that have none, once this term has committed an entry.
    pub(super) fn bind_reads(&mut self, node: &mut Node) {
        if node.commit < self.term_start || !self.reads.has_unbound() {
            return;
        }
        // While no message has carried the current round, new reads can use it too.
        let is_unasked = self.peers.iter().all(|(_, peer)| peer.round_asked < self.round);
        if !is_unasked {
            self.begin_round(node);
        }
        self.reads.bind(node.commit, self.round);
        self.confirm_reads(node);
    }

    /// Answers the reads whose round a majority has answered.
    #[inline]
    pub(super) fn confirm_reads(&mut self, node: &mut Node) {
        if self.reads.len() > 0 {
            self.confirm_open_reads(node);
        }
    }

    #[inline(never)]
    fn confirm_open_reads(&mut self, node: &mut Node) {
        let me = node.identity.member;
        let answered = |member: Member| {
            if member == me { self.round } else { self.peer(member).map_or(Round(0), |peer| peer.round) }
        };
        let confirmed = node.configuration().quorum_value(answered);
        assert!(confirmed <= self.round, "no round is confirmed before it begins");
        while let Some((origin, index)) = self.reads.take_confirmed(confirmed) {
            assert!(
                self.term_start <= index && index <= node.commit,
                "a read sees all that earlier terms have committed"
            );
            match origin {
                ReadOrigin::Local { id, .. } => {
                    node.notices.push_back(Action::ReadReady(id, index, ReadBasis::Round));
                }
                ReadOrigin::Remote { from, round, .. } => {
                    self.note_awaited(from.member, index);
                    let answer = ReadIndexAnswer { term: node.hard_state.term, round, index };
                    node.hold(node.durability.term_write(), &from, Message::ReadIndexAnswer(answer));
                }
            }
        }
    }

    /// Fails the reads that began on this node when it steps down: no other node can answer them.
    pub(super) fn fail_reads(&mut self, node: &mut Node) {
        for id in self.reads.take_local() {
            node.notices.push_back(Action::ReadFailed(id, Refused::LeaderChanged));
        }
    }
}

//! Commands of handles, on their way to the replica.

use raft_core::{Instant, Limit, Refused};

use super::Engine;
use crate::error::ProposeError;
use crate::event_loop::request::{Proposal, Waiter};
use crate::sequence::Sequence;

impl Engine {
    pub(super) fn propose(&mut self, now: Instant, Proposal { request, command, reply }: Proposal) {
        if self.refuses && !self.takes(0) {
            return drop(reply.send(Err(ProposeError::Refused(Refused::Busy(Limit::DiskReserve)))));
        }
        let ticket = self.replica.propose_any(now, request, command);
        self.waiters.insert(ticket, Waiter::Propose(reply));
    }

    /// A command of a sequence is never forwarded: forwards may overtake each other.
    pub(super) fn propose_next(&mut self, now: Instant, sequence: &Sequence, proposal: Proposal) {
        let raft = self.replica.raft();
        let last = raft.standing().last;
        if raft.is_leader() && sequence.goes_on_in(raft.term()) {
            self.propose(now, proposal);
        } else {
            drop(proposal.reply.send(Err(ProposeError::Refused(Refused::LeaderChanged))));
        }
        if self.replica.raft().standing().last == last {
            sequence.end();
        }
    }
}

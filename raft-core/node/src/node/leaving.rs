//! A leader that is to stop hands over first. The core picks the successor, and this decides how long the stop waits for it.

use raft_core::{Instant, NodeId, Refused, Span, Term};

use super::Node;

/// A leader waits for its successor for an election timeout, and at most so long.
const HANDOVER_MAX: Span = Span::from_millis(2_000);

pub(super) struct Leaving {
    patience: Span,
    /// The term and the end of the last handover that the host has asked for.
    asked: (Term, Instant),
    stage: Stage,
}

enum Stage {
    Stays,
    /// Members often stop together. If no successor has answered by `answer_by`, there is no reason to wait until `end`.
    Asks {
        answer_by: Instant,
        end: Instant,
    },
    /// For a successor, until this time.
    Waits(Instant),
    Left,
}

impl Leaving {
    pub(super) fn new(election_timeout: Span) -> Leaving {
        Leaving {
            patience: election_timeout.min(HANDOVER_MAX),
            asked: (Term(0), Instant(0)),
            stage: Stage::Stays,
        }
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        match self.stage {
            Stage::Asks { answer_by: due, .. } | Stage::Waits(due) => Some(due),
            Stage::Stays | Stage::Left => None,
        }
    }
}

impl Node {
    /// Begins a handover. A [`leave`](Node::leave) right after it keeps its successor.
    ///
    /// # Errors
    /// As for the replica.
    pub fn transfer_leadership(&mut self, now: Instant, to: Option<NodeId>) -> Result<(), Refused> {
        self.replica.transfer_leadership(now, to)?;
        self.leaving.asked = (self.replica.raft().term(), now.plus(self.leaving.patience));
        Ok(())
    }

    /// The host is about to stop, and brings no further requests. It goes on with all else until [`poll_left`](Node::poll_left) says yes.
    pub fn leave(&mut self, now: Instant, hands_over: bool) {
        let (raft, (term, end)) = (self.replica.raft(), self.leaving.asked);
        let is_needed = !raft.configuration().is_quorum(|member| member != raft.identity().member);
        self.leaving.stage = if !hands_over || is_needed {
            Stage::Waits(now)
        } else if now < end && (term == raft.term() || !raft.is_leader()) {
            Stage::Waits(end)
        } else if raft.is_leader() && self.replica.step_down(now).is_ok() {
            let round_trip = self.links.figures().map(|(_, link)| link.round_trip.0).max().unwrap_or(0);
            let end = now.plus(self.leaving.patience);
            let answer_by = now.plus(Span(self.leaving.patience.0 / 3 + 2 * round_trip)).min(end);
            Stage::Asks { answer_by, end }
        } else {
            Stage::Waits(now)
        };
    }

    pub(super) fn tick_leaving(&mut self, now: Instant) {
        let (Stage::Asks { answer_by, end }, raft) = (&self.leaving.stage, self.replica.raft()) else {
            return;
        };
        if !raft.is_leader() || raft.handover().is_some() {
            self.leaving.stage = Stage::Waits(*end);
        } else if *answer_by <= now {
            self.leaving.stage = Stage::Waits(now);
        }
    }

    /// Says yes once, when the host may stop. The successor may need this node's vote, and decides the requests that are open here.
    pub fn poll_left(&mut self, now: Instant) -> bool {
        let Stage::Waits(end) = self.leaving.stage else { return false };
        let is_replaced = !self.replica.raft().is_leader() && self.replica.raft().leader().is_some();
        let has_left =
            end <= now || (is_replaced && !self.service.has_tries() && self.replica.pending().is_empty());
        if has_left {
            self.leaving.stage = Stage::Left;
        }
        has_left
    }
}

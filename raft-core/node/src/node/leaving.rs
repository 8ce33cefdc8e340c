//! A leader that is to stop hands over first.
//!
//! Members often stop together, and the core counts on a voter for an election timeout after its last word. So the leader pings its voters, and
//! chooses among those that answer. If they are no majority, a successor would be of no use.

use alloc::vec::Vec;

use raft_core::{FeatureLevel, Instant, Member, NodeId, Refused, Span, Term};

use super::Node;

/// A leader waits for its successor for an election timeout, and at most so long.
const HANDOVER_MAX: Span = Span::from_millis(2_000);
const PINGS: u64 = 4;

pub(super) struct Leaving {
    patience: Span,
    /// The term and the end of the last handover that the host has asked for.
    asked: (Term, Instant),
    stage: Stage,
}

enum Stage {
    Stays,
    /// So many pings were sent, and these voters have answered.
    Pings {
        count: u64,
        due: Instant,
        present: Vec<Member>,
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

    pub(super) fn has_begun(&self) -> bool {
        !matches!(self.stage, Stage::Stays)
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        match self.stage {
            Stage::Pings { due, .. } | Stage::Waits(due) => Some(due),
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
        } else if raft.is_leader() && raft.feature_level() >= FeatureLevel::ECHOES {
            Stage::Pings { count: 0, due: now, present: Vec::new() }
        } else {
            self.step_down(now)
        };
    }

    fn step_down(&mut self, now: Instant) -> Stage {
        let has_begun = self.replica.raft().is_leader() && self.replica.step_down(now).is_ok();
        Stage::Waits(if has_begun { now.plus(self.leaving.patience) } else { now })
    }

    pub(super) fn tick_leaving(&mut self, now: Instant) {
        let Stage::Pings { count, due, present } = &mut self.leaving.stage else { return };
        if now < *due {
            return;
        }
        let (raft, members) = (self.replica.raft(), self.replica.raft().configuration());
        if *count == PINGS {
            // None of them is fit, or they are too few.
            let are_enough = members.is_quorum(|member| present.contains(&member));
            self.leaving.stage = if are_enough { self.step_down(now) } else { Stage::Waits(now) };
            return;
        }
        let round_trip = self.links.figures().map(|(_, link)| link.round_trip.0).max().unwrap_or(0);
        let patience = self.leaving.patience.0;
        (*count, *due) = (*count + 1, now.plus(Span((patience / 3 + 2 * round_trip).min(patience) / PINGS)));
        let is_asked = |member: &Member| members.is_voter(*member) && *member != raft.identity().member;
        for voter in members.members().filter(is_asked).collect::<Vec<_>>() {
            self.ping(now, voter);
        }
    }

    /// A voter has answered. Of any majority, one has all committed entries.
    pub(super) fn note_present(&mut self, now: Instant, from: Member) {
        let Stage::Pings { present, .. } = &mut self.leaving.stage else { return };
        present.extend((!present.contains(&from)).then_some(from));
        if !self.replica.raft().configuration().is_quorum(|member| present.contains(&member)) {
            return;
        }
        let mut peers = self.replica.status().progress;
        peers.retain(|peer| present.contains(&peer.member));
        while let Some(best) = (0..peers.len()).max_by_key(|place| peers[*place].matched) {
            if self.replica.transfer_leadership(now, Some(peers.swap_remove(best).member.id)).is_ok() {
                self.leaving.stage = Stage::Waits(now.plus(self.leaving.patience));
                return;
            }
        }
    }

    /// Says yes once, when the host may stop. The successor may need this node's vote, and decides the requests that are open here.
    pub fn poll_left(&mut self, now: Instant) -> bool {
        let Stage::Waits(end) = self.leaving.stage else { return false };
        let is_replaced = !self.replica.raft().is_leader() && self.replica.raft().leader().is_some();
        let has_left =
            end <= now || (is_replaced && self.clients.is_idle() && self.replica.pending().is_empty());
        if has_left {
            self.leaving.stage = Stage::Left;
        }
        has_left
    }
}

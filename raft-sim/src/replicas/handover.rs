//! A leader that was asked to hand over takes no proposal before an election timeout is over, and asks its successor to campaign only
//! when that node has the whole log (thesis §3.10). Otherwise the successor campaigns in vain, and the cluster has no leader for a
//! while.

use raft_core::message::{Envelope, Message};
use raft_core::{Index, Instant, Term};

use super::Host;
use super::view::View;
use crate::failure::{Breach, FailureKind};
use crate::marks::{Mark, Situation};

/// A transfer that a leader accepted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Handover {
    term: Term,
    /// The end of the leader's log.
    last: Index,
    /// By the leader's clock, the transfer lasts until then at least.
    until: Instant,
}

/// With the longest round trips, a transfer lasts so many half election timeouts longer.
const FURTHER_HALVES: u64 = 5;

impl Host<'_, '_> {
    /// A leader accepted a transfer at this reading of its clock.
    pub(super) fn note_handover(&mut self, leader: usize, at: Instant) {
        self.update_view(leader);
        let (until, view) = (Instant(at.0 + self.cluster.nodes[leader].election_timeout), self.view(leader));
        if let Some((running, View { term, last, .. })) = self.cluster.nodes[leader].running_mut().zip(view) {
            running.handover = Some(Handover { term, last: last.index, until });
            running.handed_over_in = Some(term);
            self.cluster.watch.overlaps.begin(Situation::Transfer, leader);
        }
    }

    /// The transfer that a leader has just accepted is its last one. A second request does not put off the end.
    pub(super) fn note_step_down(&mut self, leader: usize) {
        if let Some(running) = self.cluster.nodes[leader].running_mut()
            && let Some(Handover { term, until, .. }) = running.handover
        {
            running.steps_down =
                running.steps_down.filter(|(first, _)| *first == term).or(Some((term, until)));
        }
    }

    /// A node handled a tick. If it agreed to step down, it must not lead beyond the end of that transfer.
    pub(super) fn check_stepped_down(&self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running().filter(|running| running.leads) else {
            return Ok(());
        };
        let (now, present) = (self.reading(node), running.replica.raft().term());
        if running.steps_down.is_none_or(|(term, until)| term != present || now < until) {
            return Ok(());
        }
        let what = format!(
            "n{} still leads in {present}, an election timeout after it agreed to step down",
            node + 1
        );
        Err(Breach::new(FailureKind::Invariant, "step-down", what))
    }

    /// Checks that the log of a leader that hands over does not grow.
    pub(super) fn check_handover(&mut self, node: usize) -> Result<(), Breach> {
        let reading = self.reading(node);
        let (last, further) =
            (self.end_of(node), FURTHER_HALVES * self.cluster.nodes[node].election_timeout / 2);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let Some(handover) = running.handover else { return Ok(()) };
        let raft = running.replica.raft();
        let leads = raft.is_leader() && raft.term() == handover.term;
        let goes_on = reading >= handover.until && last > handover.last;
        if goes_on || reading.0 >= handover.until.0 + further || !leads {
            running.handover = None;
            self.cluster.watch.marks.see(Mark::TransferInVain, leads);
            self.cluster.watch.ended(Situation::Transfer, node);
            return Ok(());
        }
        if last <= handover.last {
            return Ok(());
        }
        Err(broken(format!("n{} hands over, and its log grew from {} to {last}", node + 1, handover.last)))
    }

    /// Links that lose datagrams lose all requests of a removed leader to its successor, in every other term. The others still answer such a
    /// leader, so only its own timer makes it step down. By chance alone, one of its many requests would arrive.
    pub(super) fn loses_handover(&self, leader: usize, message: &Message) -> bool {
        matches!(message, Message::TimeoutNow(request) if request.term.0.is_multiple_of(2))
            && self.env.setup.network.loss_ppm > 0
            && !self.env.is_closing()
            && self.is_removed(leader)
    }

    /// Checks that a successor has the whole log when its leader asks it to campaign.
    pub(super) fn check_successor(&self, leader: usize, envelope: &Envelope) -> Result<(), Breach> {
        let to = self.cluster.members.iter().position(|member| *member == envelope.to);
        // The disk of a damaged node has lost entries that it had.
        let Some(to) = to.filter(|to| !self.cluster.nodes[*to].damaged) else { return Ok(()) };
        let Some((own, other)) = self.view(leader).zip(self.view(to)) else { return Ok(()) };
        // In a later term, another leader may have removed the end of its log.
        if other.term > own.term || other.last.index >= own.last.index {
            return Ok(());
        }
        let what = format!("n{} asks n{} to campaign", leader + 1, to + 1);
        Err(broken(format!("{what}, whose log ends at {}, and its own at {}", other.last, own.last)))
    }
}

fn broken(what: String) -> Breach {
    Breach::new(FailureKind::Liveness, "transfer", what)
}

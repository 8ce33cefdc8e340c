//! What arrives from other nodes, and what follows when one goes or comes.

use core::mem;

use raft_core::message::{Envelope, Forward, Message};
use raft_core::replica::StateMachine;
use raft_core::wire::WireError;
use raft_core::{Entry, Epoch, Instant, Member, NodeId, Span};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::{Action, Cue, Signal};
use crate::memory::Use;
use crate::peers::{Arrival, Note};
use crate::transfers::Route;
use crate::turns::Turns;

/// A node that is cut off, or returns, sees the others go or come one by one within so many heartbeat intervals. Meanwhile it may have a
/// majority without the leader, in each of its groups.
const SETTLE_HEARTBEATS: u64 = 2;

impl<S: StateMachine> Groups<S> {
    /// Processes an incoming datagram. The transport must have authenticated `from` as its sender.
    ///
    /// # Errors
    /// Fails if the datagram, or a message that it completes, is invalid. The invalid data has been discarded, so count
    /// the error and continue.
    pub fn handle_datagram(&mut self, now: Instant, from: NodeId, datagram: &[u8]) -> Result<(), WireError> {
        let now = self.node.advance(now);
        if self.node.has_failed {
            return Ok(());
        }
        let mut arrivals = mem::take(&mut self.node.arrivals);
        let result = self.node.peers.handle_datagram(now, from, datagram, &mut arrivals);
        self.review_presence();
        let node = &mut self.node;
        if !node.peers.present.contains(&from) {
            arrivals.clear();
        }
        for arrival in arrivals.drain(..) {
            match arrival {
                Arrival::Envelope(envelope) => match self.groups.get_mut(&envelope.cluster) {
                    Some(group) if group.seat.member == envelope.to => group.handle_envelope(node, envelope),
                    Some(_) | None => {
                        node.peers.send_note(from, envelope.cluster, envelope.to.incarnation, Note::Missing)
                    }
                },
                Arrival::Note(id, incarnation, note) => {
                    if let Some(group) = self.groups.get_mut(&id) {
                        group.handle_note(node, Member { id: from, incarnation }, note);
                    }
                }
                Arrival::Survey(id, number) => {
                    let report = self.groups.get_mut(&id).and_then(|group| group.answer_survey(node));
                    node.peers.send_report(from, id, number, report.as_ref());
                }
                Arrival::Report(id, number, report) => {
                    if let Some(group) = self.groups.get_mut(&id) {
                        group.handle_report(from, number, report.map(|report| *report));
                    }
                }
                Arrival::Service(id, [incarnation, to], note) => {
                    if self.groups.get(&id).is_some_and(|group| group.seat.member.incarnation == to) {
                        let cue = Cue::Note(Member { id: from, incarnation }, note);
                        node.out.push_back(Action::Service(id, Signal(cue)));
                    }
                }
            }
        }
        node.arrivals = arrivals;
        result
    }

    /// Groups that are awake learn of a change at once. Quiet ones learn of it at their next event, or, if it concerns them once it has
    /// settled, at their turn.
    pub(super) fn review_presence(&mut self) {
        let node = &mut self.node;
        let (has_changed, settles) = (node.peers.review(), &mut node.presence_settles);
        if has_changed {
            node.presence_changed = node.now;
            settles.get_or_insert(
                node.now.plus(Span(SETTLE_HEARTBEATS * node.options.replica.raft.heartbeat_interval.0)),
            );
        }
        let has_settled = settles.take_if(|at| *at <= node.now).is_some();
        if !has_changed && !has_settled {
            return;
        }
        for (id, group) in &mut self.groups {
            let Some(raft) = group.replica().map(|replica| replica.raft()) else { continue };
            if !raft.is_quiet()
                || (has_settled && raft.must_wake(&node.peers.present) && node.waking.take(node.now, *id))
            {
                group.touch(node);
            }
        }
    }
}

impl<S: StateMachine> Group<S> {
    pub(super) fn handle_envelope(&mut self, node: &mut Node<S>, envelope: Envelope) {
        if let Message::Forward(_) = envelope.message {
            self.reads.note_command();
        }
        let before = self.held;
        if self.replica().is_none() {
            self.wake(node);
            self.handle_before_start(envelope);
        } else if envelope.epoch > Epoch(0) && node.log.adopt_epoch(self.slot, envelope.epoch) {
            self.restart(node, true);
        } else if self.has_room(node, &envelope) {
            self.inbox.bytes += self.held - before;
            self.inbox.envelopes.push(envelope);
            self.touch(node);
        }
    }

    /// A message without room is lost, and its sender repeats it.
    #[allow(clippy::wildcard_enum_match_arm, reason = "all others are short")]
    fn has_room(&mut self, node: &mut Node<S>, envelope: &Envelope) -> bool {
        let (now, group) = (node.now, self.seat.group);
        let may_log = |bytes| self.may_append(node) && node.log.has_space_for(|| bytes);
        match &envelope.message {
            Message::Append(m) => {
                let bytes = m.entries.iter().map(Entry::size).sum();
                (bytes == 0 || may_log(bytes)) && node.memory.take(Use::Replication, &mut self.held, bytes)
            }
            // Without a command it only asks for the outcome, and the refusal ends the client's wait.
            Message::Forward(Forward { command: Some(command), .. }) => {
                self.may_append(node) && node.memory.take(Use::Forward, &mut self.held, command.len() as u64)
            }
            Message::SnapshotChunk(m) => {
                // A voter that has lost its snapshot abstains, and knows no members.
                let is_for_voter = self.replica().map(|replica| replica.raft()).is_some_and(|raft| {
                    raft.configuration().is_voter(envelope.to) || raft.status().abstaining
                });
                // An empty piece only asks what has arrived. If that renewed the turn, a transfer that stands still would keep it for ever.
                let ask = |turns: &mut Turns| {
                    if m.bytes.is_empty() { turns.is_open_to(group) } else { turns.try_take(now, group) }
                };
                self.may_receive(node, is_for_voter)
                    && node.receiving.ask(now, Route { peer: envelope.from.id, is_for_voter }, &ask)
                    && node.memory.take(Use::Replication, &mut self.held, m.bytes.len() as u64)
            }
            _ => true,
        }
    }
}

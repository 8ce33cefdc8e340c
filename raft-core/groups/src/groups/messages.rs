//! What arrives from other nodes, and what follows when one goes or comes.

use alloc::vec::Vec;

use raft_core::message::{Envelope, Forward, Message};
use raft_core::replica::StateMachine;
use raft_core::wire::WireError;
use raft_core::{Entry, Instant, Member, NodeId, Span};

use super::Groups;
use super::arrivals::Arrival;
use super::group::Group;
use super::node::Node;
use super::visit::prefetch_next;
use crate::action::{Action, Cue, Signal};
use crate::handle::Handle;
use crate::job::Guard;
use crate::memory::Use;
use crate::peers::{NodeNote, Note};
use crate::transfers::Route;
use crate::turns::Turns;

/// A node that is cut off, or returns, sees the others go or come one by one within so many heartbeat intervals. Meanwhile it may have a
/// majority without the leader, in each of its groups.
const SETTLE_HEARTBEATS: u64 = 2;
/// The messages that wait for the next poll may have this part of `memory_bytes_max`, beside that bound.
const ARRIVALS_SHARE: u64 = 16;

impl<S: StateMachine> Groups<S> {
    /// Processes an incoming datagram. The transport must have authenticated `from` as its sender.
    ///
    /// # Errors
    /// Fails if the datagram, or a message that it completes, is invalid. The invalid data has been discarded, so count
    /// the error and continue. A Raft message is decoded only when the actions are polled, so an invalid one makes the
    /// next call for the same sender fail.
    pub fn handle_datagram(&mut self, now: Instant, from: NodeId, datagram: &[u8]) -> Result<(), WireError> {
        let now = self.node.advance(now);
        if self.node.has_failed {
            return Ok(());
        }
        let (arrivals, groups, mut notes) = (&mut self.arrivals, &self.groups, Vec::new());
        let earlier = arrivals.len();
        let result = self.node.peers.handle_datagram(now, from, datagram, &mut |bundle| {
            arrivals.push(from, bundle, &mut notes, |group| Handle::of(groups, group))
        });
        self.review_presence();
        if !self.node.peers.present.contains(&from) {
            self.arrivals.truncate(earlier);
            return result;
        }
        notes.into_iter().for_each(|note| self.handle_note(from, note));
        // A host that does not poll must not fill the memory. Each group bounds what it takes.
        if self.arrivals.len() > 0
            && self.arrivals.bytes() > self.node.options.memory_bytes_max / ARRIVALS_SHARE
        {
            while let Some(arrival) = self.arrivals.pop() {
                self.deliver(&arrival).into_iter().for_each(|(group, node)| group.touch(node));
            }
        }
        result
    }

    fn handle_note(&mut self, from: NodeId, note: NodeNote) {
        let node = &mut self.node;
        match note {
            NodeNote::Replica(id, incarnation, note) => {
                if let Some(group) = self.groups.get_mut(&id) {
                    group.handle_note(node, Member { id: from, incarnation }, note);
                }
            }
            NodeNote::Survey(id, number) => {
                let report = self.groups.get_mut(&id).and_then(|group| group.answer_survey(node));
                node.peers.send_report(from, id, number, report.as_ref());
            }
            NodeNote::Report(id, number, report) => {
                if let Some(group) = self.groups.get_mut(&id) {
                    group.handle_report(from, number, report.map(|report| *report));
                }
            }
            NodeNote::Service(id, [incarnation, to], note) => {
                if self.groups.get(&id).is_some_and(|group| group.seat.member.incarnation == to) {
                    let cue = Cue::Note(Member { id: from, incarnation }, note);
                    node.out.push_back(Action::Service(id, Signal(cue)));
                }
            }
        }
    }

    /// Delivers the next message, and visits its group. Returns false if no message is left.
    #[inline]
    pub(super) fn visit_next(&mut self, guard: &mut Guard<'_>) -> bool {
        let Some(arrival) = self.arrivals.pop() else { return false };
        prefetch_next(&self.groups, |position| self.arrivals.group_at(position));
        let is_continued = self.arrivals.group_at(0) == Some(arrival.group);
        let Some((group, node)) = self.deliver(&arrival) else { return true };
        // Other messages are often about the same thing, such as forwarded commands. So their turn waits for the rest of the round.
        if !group.is_steady || group.is_ready || is_continued {
            node.begin_streak(None);
            group.schedule(node);
        } else {
            node.begin_streak(Some(arrival.group.key));
            if !group.visit(node, guard) {
                group.touch(node);
            }
        }
        true
    }

    /// Gives a message to its group, and returns that.
    #[inline]
    fn deliver(&mut self, arrival: &Arrival) -> Option<(&mut Group<S>, &mut Node<S>)> {
        let (node, decoded) = (&mut self.node, self.arrivals.decode(arrival));
        let envelope = decoded.map_err(|error| node.peers.note_error(arrival.from, error)).ok()?;
        let Some(group) = arrival.group.get_mut(&mut self.groups).filter(|it| it.seat.member == envelope.to)
        else {
            node.peers.send_note(arrival.from, envelope.cluster, envelope.to.incarnation, Note::Missing);
            return None;
        };
        group.handle_envelope(node, envelope);
        Some((group, node))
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
    /// A visit or a turn must follow.
    #[allow(clippy::wildcard_enum_match_arm, reason = "all others need a full turn")]
    #[inline]
    pub(super) fn handle_envelope(&mut self, node: &mut Node<S>, envelope: &mut Envelope) {
        self.writing.is_undisturbed = false;
        match envelope.message {
            Message::Append(_)
            | Message::AppendAcknowledgement(_)
            | Message::Heartbeat(_)
            | Message::HeartbeatAnswer(_) => {}
            Message::Forward(_) => {
                self.reads.note_command();
                self.is_steady = false;
            }
            _ => self.is_steady = false,
        }
        let Some(replica) = self.replica() else {
            self.wake(node);
            return self.handle_before_start(envelope);
        };
        if envelope.epoch > replica.raft().identity().epoch && node.log.adopt_epoch(self.slot, envelope.epoch)
        {
            self.restart(node, true);
        } else if self.has_room(node, envelope) {
            self.take_message(node, envelope);
        }
    }

    /// A message without room is lost, and its sender repeats it.
    #[allow(clippy::wildcard_enum_match_arm, reason = "all others are short")]
    #[inline]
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

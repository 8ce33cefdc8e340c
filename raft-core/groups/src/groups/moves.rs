//! What a replica learns of the members of its group: that it has left, that it has no leader, or that another member no longer exists.

use alloc::sync::Arc;
use alloc::vec::Vec;

use raft_core::replica::{Replica, StateMachine};
use raft_core::{Instant, Member, NodeId, Raft, Span};

use super::group::Group;
use super::node::Node;
use crate::action::Event;
use crate::peers::Note;

/// The wait between two searches for a leader doubles from the first number of election timeouts to the second.
const SEARCH_TIMEOUTS: [u64; 2] = [3, 48];

#[derive(Default)]
pub(super) struct Moves {
    /// Until it has a leader: when it tells all nodes so, and the wait before. Damage may have taken all that it knew of the members.
    search: Option<(Instant, Span)>,
    /// The members whose nodes have said that they have no such replica, for example after a lost disk.
    missing: Vec<Member>,
    /// When one of them was last reported.
    reported: Option<Instant>,
    /// The present nodes without those that have only missing members. The group falls quiet without them.
    present: Option<Arc<[NodeId]>>,
    pub(super) was_member: bool,
    has_left: bool,
}

impl Moves {
    /// Tells the replica which nodes it can work with.
    #[inline]
    pub(super) fn pass_presence<S: StateMachine>(&mut self, node: &Node<S>, replica: &mut Replica<S>) {
        if self.missing.is_empty() {
            return replica.handle_presence(node.now, &node.peers.present);
        }
        let members = replica.raft().configuration();
        self.missing.retain(|member| members.names(*member));
        let has_replica = |id: &NodeId| {
            self.missing.iter().all(|member| member.id != *id)
                || members.members().any(|member| member.id == *id && !self.missing.contains(&member))
        };
        let present: Vec<NodeId> = node.peers.present.iter().copied().filter(has_replica).collect();
        // A replica takes a new list for a change.
        self.present.take_if(|known| **known != *present);
        replica.handle_presence(node.now, self.present.get_or_insert_with(|| present.into()));
    }

    /// A missing member can return with its disk.
    pub(super) fn note_heard(&mut self, from: Member) {
        self.missing.retain(|member| *member != from);
    }

    pub(super) fn is_missing(&self, member: Member) -> bool {
        self.missing.contains(&member)
    }

    /// Whether the replica has had no leader since its start.
    pub(super) fn is_searching(&self) -> bool {
        self.search.is_some()
    }

    pub(super) fn is_settled(&self) -> bool {
        self.search.is_none() && self.missing.is_empty()
    }

    pub(super) fn begin_search(&mut self, now: Instant, timeout: Span) {
        let wait = Span(SEARCH_TIMEOUTS[0] * timeout.0);
        self.search = Some((now.plus(wait), wait));
    }

    /// Tells the host if the replica has left. Returns when it next searches for a leader.
    pub(super) fn advance<S: StateMachine>(
        &mut self,
        node: &mut Node<S>,
        raft: &Raft,
        is_entering: bool,
    ) -> Option<Instant> {
        // A leader that has removed itself steps down.
        if raft.is_leader() && self.was_member && self.search.is_none() {
            return None;
        }
        let (id, me) = (raft.identity().cluster, raft.identity().member);
        self.was_member = self.was_member || raft.was_member();
        let has_left = self.was_member && !is_entering && raft.is_outside();
        if !core::mem::replace(&mut self.has_left, has_left) && has_left {
            node.tell(id, Event::Left);
        }
        self.search.take_if(|_| has_left || raft.leader().is_some());
        if let Some((at, wait)) = self.search.as_mut().filter(|(at, _)| *at <= node.now) {
            *wait = Span((2 * wait.0).min(SEARCH_TIMEOUTS[1] * node.timeout().0));
            *at = node.now.plus(*wait);
            node.peers.send_note_to_all(id, me.incarnation, Note::Leaderless);
        }
        self.search.map(|(at, _)| at)
    }
}

impl<S: StateMachine> Group<S> {
    /// After a refusal, the next turn tries again. A quiet group is not woken for this.
    pub(super) fn raise_feature_level(&mut self, node: &Node<S>) {
        let (Some(level), Some(running)) = (node.feature_level, self.phase.running()) else { return };
        let raft = running.replica.raft();
        if raft.is_leader() && raft.configuration().feature_level < level && !raft.is_quiet() {
            _ = running.replica.change_feature_level(node.now, level);
        }
    }

    pub(super) fn handle_note(&mut self, node: &mut Node<S>, from: Member, note: Note) {
        self.wake(node);
        let (now, Some(running)) = (node.now, self.phase.running()) else { return };
        let (replica, moves) = (&mut running.replica, &mut self.moves);
        match note {
            Note::Ask(ask) => self.handle_request(node, from, ask),
            Note::Answer(call, answer) => self.handle_answer(node, call, answer),
            Note::Founder { wants_greeting } => self.handle_greeting(node, from, wants_greeting),
            Note::Withdraw => self.entering.give_up(now, replica, from),
            Note::Leaderless if replica.raft().configuration().names(from) => replica.wake(now),
            Note::Leaderless => {
                node.peers.send_note(from.id, self.seat.group, self.seat.member.incarnation, Note::Stranger)
            }
            // All members that it knows may have left since. The answer to this call tells it that it was removed.
            Note::Stranger if replica.raft().leader().is_none() && !replica.raft().is_outside() => {
                replica.ask_membership(now, from)
            }
            Note::Stranger => {}
            Note::Missing => {
                self.entering.give_up(now, replica, from);
                if !replica.raft().configuration().names(from) {
                    return;
                }
                let is_new = !moves.is_missing(from);
                moves.missing.extend(is_new.then_some(from));
                if is_new || moves.reported.is_none_or(|told| now.since(told) >= node.timeout()) {
                    moves.reported = Some(now);
                    node.tell(self.seat.group, Event::Missing(from));
                }
            }
        }
    }
}

//! Replicas that enter and leave their groups. A newcomer asks the leader, wherever that is, until it sees itself as a voter.

use alloc::boxed::Box;

use raft_core::message::{Envelope, Message};
use raft_core::replica::{Replica, StateMachine};
use raft_core::{
    ChangeId, Configuration, Index, Instant, Member, MemberSet, MembershipRefused, NodeId, Raft, Refused,
    Span, Target,
};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::{Event, GroupId};
use crate::error::GroupError;
use crate::peers::Note;

/// The wait between two requests doubles from a heartbeat interval to so many election timeouts.
const ASK_TIMEOUTS_MAX: u64 = 2;
/// The same for the search for a leader, from the first number to the second.
const SEARCH_TIMEOUTS: [u64; 2] = [3, 48];

#[derive(Default)]
pub(super) struct Moves {
    wish: Option<Box<Wish>>,
    /// Until it has a leader: when it tells all nodes so, and the wait before. Damage may have taken all that it knew of the members.
    search: Option<(Instant, Span)>,
    /// At a leader: a request that it tries until this time. A quiet leader takes no voter away before the others have answered.
    request: Option<Box<(Member, Option<NodeId>, Instant)>>,
    /// At a leader: the change that is under way for a newcomer.
    change: Option<(Member, ChangeId)>,
    /// When that newcomer last asked.
    asked: Instant,
    /// When a missing member was last reported.
    missing: Option<Instant>,
    was_member: bool,
    has_left: bool,
}

struct Wish {
    instead_of: Option<NodeId>,
    ask_at: Instant,
    wait: Span,
    /// The members that were heard since the call. The log of a replica that was cut off may name it still.
    heard: MemberSet,
    /// The first commit index that a leader has told since then. The removal may be among those entries.
    commit: Option<Index>,
}

impl<S: StateMachine> Groups<S> {
    /// Makes this node's replica a voter, in place of the member on the node `instead_of`, and of an earlier one on this node. It first catches
    /// up as a learner. Ends in [`Event::Entered`], as soon as the group has a leader and a majority. After a restart of the node, call it again.
    ///
    /// So a group moves by [`join`](Groups::join) and `enter` at the new node, and [`remove`](Groups::remove) at the old one.
    ///
    /// In rare cases a replica that has not learnt of an earlier removal says `Entered`, and then [`Event::Left`]: call it again.
    ///
    /// # Errors
    /// The replica is unknown, removed or stopped. It may be starting.
    pub fn enter(
        &mut self,
        now: Instant,
        group: GroupId,
        instead_of: Option<NodeId>,
    ) -> Result<(), GroupError> {
        match self.call(now, group, |replica, now| replica.wake(now)) {
            Ok(()) | Err(GroupError::Starting(_)) => {}
            Err(error) => return Err(error),
        }
        let (group, node) = self.find(now, group)?;
        group.moves.wish = Some(Box::new(Wish {
            instead_of,
            heard: MemberSet::default(),
            commit: None,
            ask_at: node.now,
            wait: node.options.replica.raft.heartbeat_interval,
        }));
        Ok(())
    }
}

impl Moves {
    pub(super) fn forget_change(&mut self) {
        (self.change, self.request) = (None, None);
    }

    pub(super) fn note_ended(&mut self, change: ChangeId) {
        self.change.take_if(|(_, own)| *own == change);
    }

    /// The change for a newcomer that has gone or stopped would keep the group awake, and refuse all other changes.
    pub(super) fn drop_silent_newcomer<S: StateMachine>(&mut self, node: &Node<S>, replica: &mut Replica<S>) {
        let is_silent = node.now.since(self.asked).0 > 3 * ASK_TIMEOUTS_MAX * node.timeout().0;
        if let Some((_, change)) = self.change.take_if(|_| is_silent) {
            // If it is too late, the change completes.
            let _ = replica.cancel_change(node.now, change);
        }
    }

    pub(super) fn note_heard(&mut self, envelope: &Envelope) {
        if let Some(wish) = &mut self.wish {
            wish.heard.insert(envelope.from);
            if let Message::Heartbeat(m) | Message::Quiesce(m) = &envelope.message {
                wish.commit.get_or_insert(m.commit);
            }
        }
    }

    pub(super) fn begin_search(&mut self, now: Instant, timeout: Span) {
        let wait = Span(SEARCH_TIMEOUTS[0] * timeout.0);
        self.search = Some((now.plus(wait), wait));
    }

    /// Tells the host what has become of the replica. Returns when it sends its next note.
    pub(super) fn advance<S: StateMachine>(&mut self, node: &mut Node<S>, raft: &Raft) -> Option<Instant> {
        // A leader that has removed itself steps down.
        if raft.is_leader() && self.was_member && self.wish.is_none() && self.search.is_none() {
            return None;
        }
        let (id, me) = (raft.identity().cluster, raft.identity().member);
        self.was_member = self.was_member || raft.was_member();
        let is_met = |wish: &mut Box<Wish>| {
            let has_majority =
                || raft.configuration().is_quorum(|member| member == me || wish.heard.contains(member));
            raft.leader().is_some_and(|leader| {
                if leader == me {
                    has_majority()
                } else {
                    wish.heard.contains(leader)
                        && wish.commit.is_some_and(|told| told <= raft.standing().commit)
                }
            }) && raft.live_configurations().all(|live| target(live, me, wish.instead_of).is_none())
        };
        if self.wish.take_if(is_met).is_some() {
            node.tell(id, Event::Entered);
        }
        let has_left = self.was_member && self.wish.is_none() && raft.is_outside();
        if !core::mem::replace(&mut self.has_left, has_left) && has_left {
            node.tell(id, Event::Left);
        }
        self.search.take_if(|_| has_left || raft.leader().is_some());
        if let Some((at, wait)) = self.search.as_mut().filter(|(at, _)| *at <= node.now) {
            *wait = Span((2 * wait.0).min(SEARCH_TIMEOUTS[1] * node.timeout().0));
            *at = node.now.plus(*wait);
            node.peers.send_note_to_all(id, me.incarnation, Note::Leaderless);
        }
        self.wish.iter().map(|wish| wish.ask_at).chain(self.search.map(|(at, _)| at)).min()
    }
}

impl<S: StateMachine> Group<S> {
    pub(super) fn ask_to_enter(&mut self, node: &mut Node<S>) {
        let Some(wish) = self.moves.wish.as_mut().filter(|wish| wish.ask_at <= node.now) else { return };
        wish.ask_at = node.now.plus(wish.wait);
        wish.wait = Span((2 * wish.wait.0).min(ASK_TIMEOUTS_MAX * node.timeout().0));
        let (me, note) = (self.seat.member, Note::Enter(wish.instead_of));
        node.peers.send_note_to_all(self.seat.group, me.incarnation, note);
        self.handle_note(node, me, note);
        // A leader that was falling quiet at the call has heard nobody since.
        if let Some(running) = self.phase.running().filter(|running| running.replica.raft().is_leader()) {
            running.replica.wake(node.now);
        }
    }

    /// After a refusal, the newcomer asks again.
    pub(super) fn try_request(&mut self, now: Instant) {
        let (Some(request), Some(running)) = (self.moves.request.take(), self.phase.running()) else {
            return;
        };
        let (from, instead_of, until) = *request;
        let Some(target) = target(running.replica.raft().configuration(), from, instead_of) else { return };
        match running.replica.change_membership(now, target) {
            Ok(change) => (self.moves.change, self.moves.asked) = (Some((from, change)), now),
            Err(Refused::Membership(MembershipRefused::NoQuorum)) if now < until => {
                self.moves.request = Some(request)
            }
            Err(_) => {}
        }
    }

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
            Note::Enter(instead_of) => {
                if target(replica.raft().configuration(), from, instead_of).is_none() {
                    return;
                }
                // A newcomer that has gone must not hold up the next one.
                match moves.change {
                    Some((member, _)) if member == from => moves.asked = now,
                    Some((member, change))
                        if member.id != node.id && !node.peers.present.contains(&member.id) =>
                    {
                        _ = replica.cancel_change(now, change)
                    }
                    Some(_) | None => {}
                }
                moves.request = Some(Box::new((from, instead_of, now.plus(node.timeout()))));
                self.try_request(now);
            }
            Note::Leaderless if replica.raft().configuration().names(from) => replica.wake(now),
            Note::Leaderless => {}
            Note::Missing => {
                if let Some((_, change)) = moves.change.filter(|(member, _)| *member == from) {
                    let _ = replica.cancel_change(now, change);
                }
                let is_due = moves.missing.is_none_or(|told| now.since(told) >= node.timeout());
                if is_due && replica.raft().configuration().names(from) {
                    moves.missing = Some(now);
                    node.tell(self.seat.group, Event::Missing(from));
                }
            }
        }
    }
}

/// The members after a newcomer has entered. None if they are the present ones.
fn target(present: &Configuration, newcomer: Member, instead_of: Option<NodeId>) -> Option<Target> {
    let others =
        |set: &MemberSet| set.iter().filter(|it| it.id != newcomer.id && Some(it.id) != instead_of).collect();
    let mut target =
        Target { voters: others(&present.voters), learners: others(&present.learners), ..Target::default() };
    target.voters.insert(newcomer);
    (present.is_joint() || target.voters != present.voters || target.learners != present.learners)
        .then(|| target.without_leftovers())
}

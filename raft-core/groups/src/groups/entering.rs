//! How a replica becomes a voter. The newcomer asks all nodes until the group's leader has carried its call out, or has refused it.
//!
//! A call must take effect at most once, although the newcomer may be cut off for any time, and its requests may arrive late. So each
//! answer gives the newcomer a [`Basis`], which it quotes in its next request. The leader acts only on a basis that it has issued recently,
//! and only if its log shows that the newcomer has not been a voter since.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use raft_core::message::Envelope;
use raft_core::replica::{Replica, StateMachine};
use raft_core::{
    ChangeId, Configuration, Index, Instant, Member, MemberSet, MembershipRefused, NodeId, Raft, Refused,
    Span, Target,
};

use super::Groups;
use super::group::Group;
use super::node::Node;
use crate::action::{Event, GroupId};
use crate::error::{EnterRefusal, GroupError};
use crate::peers::{Answer, Ask, Basis, Note};

/// The wait between two requests doubles from a heartbeat interval to this many election timeouts.
const ASK_TIMEOUTS_MAX: u64 = 2;
/// After this many election timeouts, a basis is too old, and a leader gives up a newcomer that has not asked.
const SILENT_TIMEOUTS: u64 = 3 * ASK_TIMEOUTS_MAX;
/// A late request can begin a change within one such silence, and prolong it within another. After the third, no leader works on it.
const WITHDRAW_TIMEOUTS: u64 = 3 * SILENT_TIMEOUTS;

#[derive(Default)]
pub(super) struct Entering {
    /// The open call of `enter` at this replica.
    call: Option<Box<Call>>,
    /// Until when this replica repeats the withdrawal of a cancelled call, which a leader that was absent has missed.
    withdraws_until: Instant,
    /// At a leader: the requests that wait until a majority has confirmed its leadership.
    requests: Vec<Request>,
    /// At a leader: the change that is under way for a newcomer.
    change: Option<Box<Change>>,
    /// The digest of the state before the first entry, if this replica has started from that state.
    pub(super) initial_digest: Option<u64>,
}

struct Change {
    id: ChangeId,
    newcomer: Member,
    /// When the newcomer last asked.
    asked: Instant,
    /// The node that it replaces.
    replaced: Option<NodeId>,
}

struct Call {
    number: u64,
    instead_of: Option<NodeId>,
    ask_at: Instant,
    wait: Span,
    basis: Option<Basis>,
    /// The first commit index that a leader has reported since the call. An older log may name this replica although it was removed.
    commit: Option<Index>,
}

#[derive(Clone, Copy)]
struct Request {
    from: Member,
    ask: Ask,
    until: Instant,
}

impl<S: StateMachine> Groups<S> {
    /// Makes this node's replica a voter. It replaces the member on the node `instead_of`, if given, and any earlier
    /// member on this node. The replica first catches up as a learner. The call ends in [`Event::Entered`] or
    /// [`Event::NotEntered`] once the group has a leader and a majority. After a restart of the node, call it again.
    ///
    /// To move a replica, call [`join`](Groups::join) and `enter` on the new node, and [`remove`](Groups::remove) on
    /// the old node. A call changes the voters at most once, however long its node is partitioned, and repeating it
    /// after it has succeeded changes nothing.
    ///
    /// The leader refuses the call for the reasons in [`EnterRefusal`]. Any other new replica whose state differs from the
    /// leader's takes the leader's snapshot before it answers or votes.
    ///
    /// The leader gives up on a replica that has been silent for six election timeouts, and resumes when the replica is
    /// back. A change of leader can leave the replica behind as a learner; if its node has another member, the next
    /// `enter` drops it. A pending call takes effect when it first reaches a leader, even if the replica was already a
    /// voter and has been removed in the meantime. So [cancel](Groups::cancel_enter) the call before you remove that
    /// member.
    ///
    /// # Errors
    /// The replica is unknown, removed or stopped. A replica that is still starting is accepted.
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
        group.entering.withdraws_until = Instant(0);
        group.entering.call = Some(Box::new(Call {
            number: node.dice.draw(),
            instead_of,
            ask_at: node.now,
            wait: node.options.replica.raft.heartbeat_interval,
            basis: None,
            commit: None,
        }));
        Ok(())
    }

    /// Ends the pending call of [`enter`](Groups::enter) with [`EnterRefusal::Cancelled`], and asks the leader to undo
    /// the membership change. If the replica has already caught up, it may still become a voter. If no call is pending,
    /// nothing happens.
    ///
    /// # Errors
    /// [`GroupError::Unknown`].
    pub fn cancel_enter(&mut self, now: Instant, group: GroupId) -> Result<(), GroupError> {
        let (group, node) = self.find(now, group)?;
        group.cancel_call(node);
        Ok(())
    }
}

impl Entering {
    /// When the open call next sends a request.
    pub(super) fn asks_at(&self) -> Option<Instant> {
        self.call.as_ref().map(|call| call.ask_at)
    }

    /// A new leader gets the open call at once. Otherwise a replica that is a voter already could be removed before it asks, and enter again.
    pub(super) fn note_leader(&mut self, now: Instant) {
        self.call.iter_mut().for_each(|call| call.ask_at = now);
    }

    /// Whether this replica neither enters nor lets another one enter.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        self.call.is_none()
            && self.change.is_none()
            && self.requests.is_empty()
            && self.withdraws_until <= now
    }

    pub(super) fn forget_requests(&mut self) {
        (self.change, self.requests) = (None, Vec::new());
    }

    pub(super) fn note_ended(&mut self, change: ChangeId) {
        self.change.take_if(|own| own.id == change);
    }

    /// Undoes the change for a newcomer that has gone or stopped. It would keep the group awake, and all other changes would be refused.
    pub(super) fn drop_silent_newcomer<S: StateMachine>(&mut self, node: &Node<S>, replica: &mut Replica<S>) {
        if let Some(&Change { newcomer, asked, .. }) = self.change.as_deref()
            && node.now.since(asked).0 > SILENT_TIMEOUTS * node.timeout().0
        {
            self.give_up(node.now, replica, newcomer);
        }
    }

    /// Undoes the change for this newcomer, if there is one. If it is too late, the change completes.
    pub(super) fn give_up<S: StateMachine>(
        &mut self,
        now: Instant,
        replica: &mut Replica<S>,
        newcomer: Member,
    ) {
        self.requests.retain(|request| request.from != newcomer);
        if let Some(change) = self.change.take_if(|change| change.newcomer == newcomer) {
            let _ = replica.cancel_change(now, change.id);
        }
    }

    /// Call it before the replica gets the message, so that a withdrawal reaches the leader before the answer does.
    pub(super) fn note_heard<S: StateMachine>(&self, node: &mut Node<S>, envelope: &Envelope) {
        if node.now < self.withdraws_until {
            node.peers.send_note(envelope.from.id, envelope.cluster, envelope.to.incarnation, Note::Withdraw);
        }
    }

    /// Ends the open call if the replica has become a voter.
    pub(super) fn review_call<S: StateMachine>(&mut self, node: &mut Node<S>, raft: &Raft) {
        let has_entered = |call: &mut Box<Call>| {
            let is_voter = |live: &Configuration| !live.is_joint() && live.is_voter(raft.identity().member);
            call.commit.is_some_and(|told| told <= raft.status().commit)
                && raft.live_configurations().all(is_voter)
        };
        if self.call.take_if(has_entered).is_some() {
            node.tell(raft.identity().cluster, Event::Entered);
        }
    }

    /// Whether a leader must change the voters for this request, or why it refuses.
    fn judge(&self, raft: &Raft, Request { from, ask, .. }: &Request) -> Result<bool, EnterRefusal> {
        let (present, replaced) = (raft.configuration(), ask.instead_of.filter(|id| *id != from.id));
        let has_member = |id: &NodeId| present.members().any(|member| member.id == *id);
        if present.is_voter(*from) {
            // With a basis, this call has made it a voter, and the other node has entered again since.
            let is_wrong = ask.basis.is_none() && replaced.as_ref().is_some_and(has_member);
            return if is_wrong { Err(EnterRefusal::AlreadyVoter) } else { Ok(false) };
        }
        let is_under_way = self.change.as_ref().is_some_and(|change| change.newcomer == *from);
        if !is_under_way && ask.basis.is_some_and(|basis| may_have_voted(raft, *from, basis.commit)) {
            return Err(EnterRefusal::Outdated);
        }
        if let Some(id) = replaced.filter(|id| !has_member(id)) {
            return Err(EnterRefusal::NoMember(id));
        }
        // A newcomer that gets a snapshot never uses its initial state.
        let differs = self.initial_digest.zip(ask.initial_digest).is_some_and(|(own, theirs)| own != theirs);
        if differs && raft.id_at(Index(1)).is_some() { Err(EnterRefusal::StateDiffers) } else { Ok(true) }
    }
}

impl<S: StateMachine> Group<S> {
    /// Ends the open call, if there is one, and asks the leader to undo its change.
    pub(super) fn cancel_call(&mut self, node: &mut Node<S>) {
        if self.entering.call.take().is_some() {
            self.entering.withdraws_until = node.now.plus(Span(WITHDRAW_TIMEOUTS * node.timeout().0));
            node.peers.send_note_to_all(self.seat.group, self.seat.member.incarnation, Note::Withdraw);
            node.tell(self.seat.group, Event::NotEntered(EnterRefusal::Cancelled));
            self.touch(node);
        }
    }

    /// Sends the request of the open call, if that is due.
    pub(super) fn ask_to_enter(&mut self, node: &mut Node<S>) {
        let entering = &mut self.entering;
        let Some(call) = entering.call.as_mut().filter(|call| call.ask_at <= node.now) else { return };
        call.ask_at = node.now.plus(call.wait);
        call.wait = Span((2 * call.wait.0).min(ASK_TIMEOUTS_MAX * node.timeout().0));
        let Call { number, instead_of, basis, .. } = **call;
        let ask = Ask { call: number, instead_of, initial_digest: entering.initial_digest, basis };
        node.peers.send_note_to_all(self.seat.group, self.seat.member.incarnation, Note::Ask(ask));
        self.handle_request(node, self.seat.member, ask);
    }

    pub(super) fn handle_request(&mut self, node: &mut Node<S>, from: Member, ask: Ask) {
        let (entering, Some(running)) = (&mut self.entering, self.phase.running()) else { return };
        // A quiet follower then finds out whether its leader is still there.
        running.replica.wake(node.now);
        match entering.change.as_deref_mut() {
            // A later call wants another place.
            Some(change) if change.newcomer == from && change.replaced != ask.instead_of => {
                entering.give_up(node.now, &mut running.replica, from)
            }
            Some(change) if change.newcomer == from => change.asked = node.now,
            // A newcomer that has gone must not hold up the next one.
            Some(&mut Change { newcomer, .. })
                if newcomer.id != node.id && !node.peers.present.contains(&newcomer.id) =>
            {
                entering.give_up(node.now, &mut running.replica, newcomer)
            }
            Some(_) | None => {}
        }
        entering.requests.retain(|request| request.from.id != from.id);
        let until = node.now.plus(node.timeout());
        entering.requests.push(Request { from, ask, until });
    }

    /// Answers the requests that wait, and begins the change for one of them. After a refusal of the core, the newcomer asks again.
    pub(super) fn answer_requests(&mut self, node: &mut Node<S>) {
        for request in mem::take(&mut self.entering.requests) {
            let (now, entering, Some(running)) = (node.now, &mut self.entering, self.phase.running()) else {
                return;
            };
            let (raft, Request { from, ask, until }) = (running.replica.raft(), request);
            if !raft.leads_settled_members() {
                let may_lead = raft.is_leader() || raft.configuration().voters.iter().eq([self.seat.member]);
                entering.requests.extend((may_lead && now < until).then_some(request));
                continue;
            }
            let basis = Basis { commit: raft.status().commit, term: raft.term(), issued: now };
            let (verdict, patience) = (entering.judge(raft, &request), SILENT_TIMEOUTS * node.timeout().0);
            if verdict == Ok(true) && basis.renews(ask.basis, patience) {
                let target = target(raft.configuration(), from, ask.instead_of);
                match running.replica.change_membership(now, target) {
                    Ok(id) => {
                        let change = Change { id, newcomer: from, asked: now, replaced: ask.instead_of };
                        entering.change = Some(Box::new(change));
                    }
                    // A leader that was quiet takes no voter away before the remaining ones have answered.
                    Err(Refused::Membership(MembershipRefused::NoQuorum)) if now < until => {
                        entering.requests.push(request);
                        continue;
                    }
                    Err(_) => {}
                }
            }
            let answer = verdict.map(|_| basis);
            if from == self.seat.member {
                self.handle_answer(node, ask.call, answer);
            } else {
                let own = self.seat.member.incarnation;
                node.peers.send_note(from.id, self.seat.group, own, Note::Answer(ask.call, answer));
            }
        }
    }

    pub(super) fn handle_answer(&mut self, node: &mut Node<S>, number: u64, answer: Answer) {
        let Some(call) = self.entering.call.as_mut().filter(|call| call.number == number) else { return };
        match answer {
            Ok(basis) => {
                call.commit.get_or_insert(basis.commit);
                if !basis.renews(call.basis.replace(basis), SILENT_TIMEOUTS * node.timeout().0 / 2) {
                    call.ask_at = node.now;
                }
            }
            // The leader's log no longer shows what has happened. But a replica can't have been a voter without knowing that it was a member.
            Err(EnterRefusal::Outdated) if !self.moves.was_member => {
                (call.basis, call.ask_at) = (None, node.now)
            }
            Err(refusal) => {
                self.entering.call = None;
                node.tell(self.seat.group, Event::NotEntered(refusal));
            }
        }
    }
}

impl Basis {
    /// Whether the same leader has issued `earlier` at most `micros` before this one.
    fn renews(self, earlier: Option<Basis>, micros: u64) -> bool {
        earlier
            .is_some_and(|earlier| earlier.term == self.term && self.issued.since(earlier.issued).0 <= micros)
    }
}

/// Whether a member has been a voter at or after this index, or the log is too short to rule that out.
fn may_have_voted(raft: &Raft, member: Member, since: Index) -> bool {
    let all = raft.configurations();
    let first = all.iter().rposition(|(at, _)| *at <= since);
    first.is_none_or(|first| all[first..].iter().any(|(_, members)| members.is_voter(member)))
}

/// The members after a newcomer has entered.
fn target(present: &Configuration, newcomer: Member, instead_of: Option<NodeId>) -> Target {
    let others =
        |set: &MemberSet| set.iter().filter(|it| it.id != newcomer.id && Some(it.id) != instead_of).collect();
    let mut target =
        Target { voters: others(&present.voters), learners: others(&present.learners), ..Target::default() };
    target.voters.insert(newcomer);
    target.without_leftovers()
}

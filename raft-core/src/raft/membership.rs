//! Changes of the members (Raft §6, thesis §4).
//!
//! The leader takes one step after the other. It appends a configuration only after the one before it is committed:
//!
//! ```text
//!  {old}  ->  {old, newcomers learn}  ->  {old and new}  ->  {new}
//!              they catch up               joint
//! ```
//!
//! A configuration is in force on a node as soon as it is in the node's log, and is rolled back with it. Every change of the voters
//! goes through a joint configuration, even if only one voter comes or goes: see [`Configuration::elects`].
//!
//! At most one configuration is undecided, because a leader appends one only after the previous one, and an entry of
//! its own term, are committed. A change of learners or addresses alone takes a single entry. A later leader completes
//! each joint configuration in its log, but knows nothing of a change that has not got that far.
//!
//! A change must not end the service:
//!
//! - The newcomers and a majority of the target must keep up with the log and be fit (`fitness.rs`), unless no majority
//!   is fit at present. A fit voter, or the leader, is removed only if a fit voter stays.
//! - Each newcomer must have said that its state is the cluster's, because newcomers could outvote the only complete state.
//! - A voter with an intact state must stay, because a damaged state is repaired only by the snapshot of another voter. If that is
//!   not the leader, the voter must say so in answer to a heartbeat that left after the change had begun.
//! - A voter with a slow disk must not become necessary. If a majority acknowledges within an election timeout at
//!   present, a majority of the target must too. The leader uses empty entries to time a voter that was slow or has
//!   been idle for long.
//!
//! A new server votes as soon as any configuration in its log names it, even as a learner, because it may learn late
//! that it became a voter and a candidate may need its vote.
//!
//! A removed voter keeps voting, and even campaigns without counting itself, until it knows that its removal is
//! committed, because it may be the only server with the newest log (thesis §4.2.2). The leader sends it the log until
//! it has answered a heartbeat with the commit index of its removal. A server that was down meanwhile campaigns when it
//! returns, and a member that refuses its pre-vote answers `NotMember` with a committed entry as of which the server is
//! no member. If the server's log has that entry, it has the removal too. If not, the server could not win an election
//! anyway, so it loses nothing by not campaigning.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::leader::Leader;
use super::progress::Progress;
use super::quiescence::WAKE_ROUND;
use super::role::Role;
use super::{Node, Raft};
use crate::action::{Action, ChangeOutcome};
use crate::entry::Payload;
use crate::error::{MembershipRefused, Refused};
use crate::invariant::{Checked, check};
use crate::membership::{Configuration, MemberSet, Target};
use crate::message::{Message, NotMember, VoteDecision};
use crate::types::{ChangeId, FeatureLevel, Index, Instant, LogId, Member, Round};

/// A change that this leader accepted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Change {
    id: ChangeId,
    target: Target,
    /// The feature level that the cluster should have.
    feature_level: FeatureLevel,
    /// The configuration before the change, to which a change returns if it is given up.
    before: Configuration,
    /// The other voters of the target.
    voters: Vec<Voter>,
    /// Since when only voters that stay hold the change back.
    held_since: Option<Instant>,
    /// When the change is given up, unless it has reached its joint configuration.
    deadline: Instant,
    /// A majority must answer this round before the change is done. It matters if there is nothing to commit: another leader may
    /// have changed the members long ago.
    round: Round,
    /// What a voter has said of its state before this round may be outdated.
    states_from: Round,
    /// Why the change is given up. The newcomers are removed again.
    given_up: Option<ChangeOutcome>,
}

/// A voter of the target, new or not, which receives the log in rounds (thesis §4.2.1). A round ends when the voter has the entries
/// that the log had when the round began.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Voter {
    member: Member,
    through: Index,
    began: Instant,
    /// The last round took less than an election timeout beside its round trip, and so has this one so far.
    is_ready: bool,
    /// Its disk may be slow, so this round ends with an entry that came after its beginning.
    is_tried: bool,
    /// So many such rounds in a row were quick.
    quick_tries: u8,
}

/// The last configuration that was committed in this term. Members that it removed must learn that.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Removal {
    committed: Index,
    /// The first round that told members the commit index.
    told: Round,
    since: Instant,
}

/// A removed member receives the log for this many election timeouts at most, so that it learns of its removal.
const REMOVAL_TIMEOUTS: u64 = 8;

/// A voter that was slow is trusted after so many quick rounds in a row. One sync of a slow disk may be quick by chance.
const QUICK_TRIES: u8 = 8;

/// The next step of a change.
enum Step {
    Append(Configuration),
    /// Append an empty entry, by which a voter's round is timed.
    Try,
    Wait,
    End(ChangeOutcome),
}

impl Raft {
    /// Changes the cluster's membership to `target`, if this node is the leader. The target may have any set of voters
    /// and learners.
    ///
    /// New voters first receive the log as learners, for at most [`catch_up_timeout`](crate::Config::catch_up_timeout).
    /// The change ends in exactly one [`Action::ChangeEnded`]. A leader that is not among the new voters completes the
    /// change, and then transfers its leadership.
    ///
    /// The voters change only once the target's responsive voters could elect a leader, and a majority of the target's
    /// voters keeps up with the log and can serve clients. If existing voters that stay in the cluster prevent this for
    /// `proposal_timeout`, the change ends as `TimedOut`.
    ///
    /// A quiescent leader has had no recent replies, so it refuses to remove voters. The refused call wakes the
    /// cluster, so retry it.
    ///
    /// # Errors
    /// [`Refused::NotLeader`], [`Refused::Membership`] with the reason, [`Refused::Busy`] during a leadership transfer,
    /// or [`Refused::Stopped`]. After an error, the membership is unchanged.
    pub fn change_membership(&mut self, now: Instant, mut target: Target) -> Result<ChangeId, Refused> {
        let (node, leader) = self.expect_leader(now)?;
        leader.check_change(node)?;
        let present = node.configuration();
        target.complete(present);
        target.check(present).map_err(Refused::Membership)?;
        // New voters were never heard. They are heard while they catch up.
        let removes = present.voters.iter().any(|voter| !target.voters.contains(voter));
        let is_heard = |member| {
            !present.names(member)
                || if removes { leader.has_answered(node, member) } else { leader.is_heard(node, member) }
        };
        if !target.is_forced && !Configuration::of_voters(&target.voters).is_quorum(is_heard) {
            return Err(Refused::Membership(MembershipRefused::NoQuorum));
        }
        let feature_level = present.feature_level;
        Ok(leader.begin_change(node, target, feature_level))
    }

    /// Cancels a membership change whose new voters are still catching up. The change then ends as
    /// [`Cancelled`](ChangeOutcome::Cancelled).
    ///
    /// # Errors
    /// [`Refused::NotLeader`], [`Refused::Stopped`], or [`MembershipRefused::TooLate`]. `TooLate` means that the change
    /// has already ended, that it does not change the voters, or that its joint configuration is in the log and it will
    /// be completed.
    pub fn cancel_change(&mut self, now: Instant, id: ChangeId) -> Result<(), Refused> {
        let (node, leader) = self.expect_leader(now)?;
        let too_late = Refused::Membership(MembershipRefused::TooLate);
        let change = leader.change.as_mut().filter(|change| change.id == id).ok_or(too_late.clone())?;
        let is_joint_needed = change.target.voters != change.before.voters;
        let present = node.configuration();
        if !is_joint_needed || present.is_joint() || present.voters != change.before.voters {
            return Err(too_late);
        }
        change.given_up.get_or_insert(ChangeOutcome::Cancelled);
        leader.advance_membership(node);
        Ok(())
    }

    /// This node as a leader, at a new reading of the clock.
    pub(super) fn expect_leader(&mut self, now: Instant) -> Result<(&mut Node, &mut Leader), Refused> {
        self.wake(now);
        if self.node.stopped.is_some() {
            return Err(Refused::Stopped);
        }
        let known = self.leader();
        match &mut self.role {
            Role::Leader(leader) => Ok((&mut self.node, leader)),
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => Err(Refused::NotLeader(known)),
        }
    }

    /// Another member refuses a vote or a `Wake` because this node was removed. If the answer has a higher term, it has ended the campaign already,
    /// and this node follows nobody.
    pub(super) fn handle_not_member(&mut self, m: &NotMember) {
        let waits = match &self.role {
            Role::PreCandidate(_) => true,
            Role::Follower(follower) => follower.leader.is_none(),
            Role::Candidate(_) | Role::Leader(_) => false,
        };
        // A node that abstains may have lost a later entry that added it, so it must go on calling.
        let answers_wake = m.round == WAKE_ROUND && !self.node.hard_state.abstaining;
        // From far away, each answer comes after the next question has left.
        if !waits || !(answers_wake || self.node.pre_votes.has(m.round)) {
            return;
        }
        self.node.note_committed(m.committed);
        if !self.node.is_needed_voter() {
            self.become_follower(None);
        }
    }

    /// Ends the change under way, since this node stops: how it ended, and how an earlier one ended that nobody has polled.
    pub(crate) fn take_changes(&mut self) -> Vec<(ChangeId, ChangeOutcome)> {
        if let Role::Leader(leader) = &mut self.role {
            leader.fail_change(&mut self.node);
        }
        let ended = |action: &Action| {
            if let Action::ChangeEnded(id, how) = action { Some((*id, *how)) } else { None }
        };
        self.node.notices.iter().filter_map(ended).collect()
    }
}

impl Leader {
    /// Whether a change can begin now.
    pub(super) fn check_change(&self, node: &Node) -> Result<(), Refused> {
        self.check_handover()?;
        if self.change.is_some() || node.configuration().is_joint() {
            return Err(Refused::Membership(MembershipRefused::UnderWay));
        }
        if node.commit < self.term_start || !node.is_configuration_committed() {
            return Err(Refused::Membership(MembershipRefused::NotReady));
        }
        Ok(())
    }

    pub(super) fn begin_change(
        &mut self,
        node: &mut Node,
        target: Target,
        feature_level: FeatureLevel,
    ) -> ChangeId {
        let (before, deadline) = (node.configuration().clone(), node.now.plus(node.config.catch_up_timeout));
        node.changes += 1;
        let id = ChangeId(node.changes);
        let (voters, held_since, given_up) = (Vec::new(), None, None);
        let mut round = Round(0);
        if (Configuration { feature_level, ..target.configuration(&before) }) == before {
            self.begin_round(node);
            round = self.round;
        }
        let states_from = self.round.next();
        if !target.is_forced && !has_own_state(node, &target.voters) {
            self.begin_round(node);
        }
        self.change = Some(Box::new(Change {
            id,
            target,
            feature_level,
            before,
            voters,
            held_since,
            deadline,
            round,
            states_from,
            given_up,
        }));
        self.advance_membership(node);
        id
    }

    /// Takes the next step to the members that the cluster should have. Does nothing before the last configuration is committed,
    /// and before this term has committed an entry (Raft §6, and the erratum to thesis §4.1).
    pub(super) fn advance_membership(&mut self, node: &mut Node) {
        if self.handover.is_some() || node.commit < self.term_start || !node.is_configuration_committed() {
            return;
        }
        let present = node.configuration();
        if present.is_joint() {
            // Also if an earlier leader entered it.
            let mut next = Configuration { outgoing: MemberSet::default(), ..present.clone() };
            let (voters, learners) = (next.voters.clone(), next.learners.clone());
            next.addresses.retain(|member, _| voters.contains(*member) || learners.contains(*member));
            return self.append_configuration(node, next);
        }
        let Some(mut change) = self.change.take() else { return self.hand_over_if_leaving(node) };
        match change.next_step(node, self) {
            Step::Append(configuration) => {
                self.change = Some(change);
                self.append_configuration(node, configuration);
            }
            Step::Try => {
                self.change = Some(change);
                self.append(node, Payload::Noop);
            }
            Step::Wait => self.change = Some(change),
            Step::End(outcome) => {
                node.notices.push_back(Action::ChangeEnded(change.id, outcome));
                self.hand_over_if_leaving(node);
            }
        }
    }

    fn append_configuration(&mut self, node: &mut Node, configuration: Configuration) {
        let (at, present) = node.configurations.latest();
        assert!(*at <= node.commit, "one configuration at a time is not committed");
        assert!(
            node.log.term_at(node.commit) == Some(node.hard_state.term),
            "a term commits an entry before it changes the members"
        );
        let is_entering = !present.is_joint() && configuration.outgoing == present.voters;
        let keeps_voters = !configuration.is_joint() && configuration.voters == present.voters;
        assert!(is_entering || keeps_voters, "the voters change only through a joint configuration");
        self.append(node, Payload::Configuration(Box::new(configuration)));
        let next = node.log.last().index;
        for member in node.configuration().members() {
            if member != node.identity.member && self.peer(member).is_none() {
                self.peers.push((member, Progress::new(next, node.now, node.room(member))));
            }
        }
        self.hurry_notices(next);
    }

    /// Whether a member answered within an election timeout.
    pub(super) fn is_heard(&self, node: &Node, member: Member) -> bool {
        let is_recent = |peer: &Progress| node.now.since(peer.heard) < node.config.election_timeout;
        member == node.identity.member || self.peer(member).is_some_and(is_recent)
    }

    /// Whether a member has answered this leader within an election timeout of real time. For [`Leader::is_heard`], the time of a
    /// quiet leader stands still, and a new one has heard everybody.
    pub(super) fn has_answered(&self, node: &Node, member: Member) -> bool {
        self.is_heard(node, member) && self.has_round(node, member, self.awake_from)
    }

    fn has_round(&self, node: &Node, member: Member, round: Round) -> bool {
        member == node.identity.member || self.peer(member).map_or(Round(0), |peer| peer.round) >= round
    }

    /// What a member's vote would be worth now.
    fn vote_of(&self, node: &Node, member: Member) -> VoteDecision {
        let may_abstain = |peer: &Progress| peer.matched == Index(0) || peer.is_under_repair();
        if !self.has_answered(node, member) {
            VoteDecision::Refused
        } else if self.peer(member).is_some_and(may_abstain) {
            VoteDecision::GrantedUnchecked
        } else {
            VoteDecision::Granted
        }
    }

    /// Notes that the commit index has passed a configuration. Members that it removed must learn that.
    pub(super) fn note_committed_configuration(&mut self, node: &Node, before: Index) {
        let (at, _) = *node.configurations.latest();
        if before < at && at <= node.commit {
            self.removal = Removal { committed: at, told: self.round.next(), since: node.now };
        }
    }

    /// Ends the replication to removed members. A removed member still receives the log until it has answered a round that told it
    /// the commit index of its removal, or is silent, or takes too long. Later it is told by [`Node::not_member`].
    pub(super) fn drop_removed_peers(&mut self, node: &Node) {
        let Removal { committed, told, since } = self.removal;
        let is_late = node.now.since(since).0 >= REMOVAL_TIMEOUTS * node.config.election_timeout.0;
        let is_named = |member: Member| node.live_configurations().any(|live| live.names(member));
        self.peers.retain(|(member, peer)| {
            let is_told = peer.matched >= committed && peer.round >= told;
            let is_silent = node.now.since(peer.heard) >= node.config.election_timeout;
            is_named(*member) || !(is_told || is_silent || is_late)
        });
    }

    /// Ends the change when this node steps down. It has failed, unless its last entry was committed during a handover.
    pub(super) fn fail_change(&mut self, node: &mut Node) {
        let Some(change) = self.change.take() else { return };
        let present = node.configuration();
        let target =
            Configuration { feature_level: change.feature_level, ..change.target.configuration(present) };
        let is_done = change.round == Round(0) && *present == target && node.is_configuration_committed();
        let outcome = if is_done { ChangeOutcome::Done } else { ChangeOutcome::LeaderChanged };
        node.notices.push_back(Action::ChangeEnded(change.id, outcome));
    }

    /// When the newcomers must have caught up.
    pub(super) fn change_deadline(&self, node: &Node) -> Option<Instant> {
        let change = self.change.as_deref().filter(|change| change.given_up.is_none())?;
        let is_waiting =
            self.handover.is_none() && node.is_configuration_committed() && change.round == Round(0);
        (is_waiting && node.configuration().voters == change.before.voters).then(|| change.ends_at(node))
    }

    pub(super) fn check_change_invariants(&self, node: &Node) -> Checked {
        check(
            self.removal.committed <= node.commit,
            "members are dropped only after their removal is committed",
        )?;
        let Some(change) = &self.change else { return Ok(()) };
        check(
            change.id == ChangeId(node.changes) && change.round <= self.round,
            "the change under way is the last one that was accepted",
        )?;
        check(node.commit >= self.term_start, "a change begins after the term's first commit")?;
        let present = node.configuration();
        let is_old = !present.is_joint() && present.voters == change.before.voters;
        check(
            is_old || present.voters == change.target.voters,
            "the voters are those before a change, or those of its target",
        )?;
        check(is_old || change.given_up.is_none(), "a change is given up only before its joint configuration")
    }
}

/// Whether this node is one of the voters, and its state is intact.
fn has_own_state(node: &Node, voters: &MemberSet) -> bool {
    voters.contains(node.identity.member) && !node.applying.is_damaged()
}

impl Change {
    fn ends_at(&self, node: &Node) -> Instant {
        self.held_since
            .map_or(self.deadline, |since| since.plus(node.config.proposal_timeout).min(self.deadline))
    }

    /// The next step from the present configuration, which is committed and not joint.
    fn next_step(&mut self, node: &Node, leader: &Leader) -> Step {
        let present = node.configuration();
        let members = self.target.configuration(present);
        let target = Configuration { feature_level: self.feature_level, ..members };
        if *present == target {
            let is_confirmed = present.is_quorum(|member| leader.has_round(node, member, self.round));
            return if is_confirmed { Step::End(ChangeOutcome::Done) } else { Step::Wait };
        }
        if present.voters == target.voters {
            // A leader that was quiet has judged by what it heard before its sleep.
            let raises = target.feature_level > present.feature_level;
            return match present.members().find(|member| raises && !leader.has_answered(node, *member)) {
                None => Step::Append(target),
                Some(member) if leader.is_heard(node, member) && node.now < self.deadline => Step::Wait,
                Some(_) => Step::End(ChangeOutcome::TimedOut),
            };
        }
        if self.given_up.is_none() && self.ends_at(node) <= node.now {
            self.given_up = Some(ChangeOutcome::TimedOut);
        }
        if let Some(outcome) = self.given_up {
            let is_undone = *present == self.before;
            return if is_undone { Step::End(outcome) } else { Step::Append(self.before.clone()) };
        }
        if !target.voters.iter().all(|member| present.names(member)) {
            return Step::Append(self.target.with_newcomers(present));
        }
        self.follow_rounds(node, leader);
        let keeps_up = |member| self.voters.iter().all(|voter| voter.member != member || voter.is_ready);
        let is_fit = |member| leader.is_fit(node, member) && leader.has_answered(node, member);
        let serves = |member| keeps_up(member) && (self.target.is_forced || is_fit(member));
        let is_ready = |member| {
            self.target.is_forced || leader.peer(member).is_none_or(|peer| peer.is_ready == Some(true))
        };
        let have_newcomers_come = target
            .voters
            .iter()
            .all(|member| present.voters.contains(member) || (serves(member) && is_ready(member)));
        // Without a fit majority, a cluster serves through its last fit voter, or through its leader.
        let is_spare =
            |voter| target.voters.contains(voter) || (voter != node.identity.member && !is_fit(voter));
        let is_no_worse = || {
            !present.is_quorum(is_fit)
                && target.is_quorum(keeps_up)
                && (target.voters.iter().any(is_fit) || present.voters.iter().all(is_spare))
        };
        let could_elect = self.target.is_forced || target.elects(|member| leader.vote_of(node, member));
        let can_commit = self.target.is_forced || target.is_quorum(serves) || is_no_worse();
        let is_intact = |peer: &Progress| peer.intact_in >= Some(self.states_from);
        let has_state =
            |member| leader.has_answered(node, member) && leader.peer(member).is_some_and(is_intact);
        let keeps_a_state = self.target.is_forced
            || has_own_state(node, &target.voters)
            || target.voters.iter().any(has_state);
        self.held_since = (have_newcomers_come && could_elect).then(|| self.held_since.unwrap_or(node.now));
        if have_newcomers_come && could_elect && can_commit && keeps_a_state {
            Step::Append(self.target.joint(present))
        } else if have_newcomers_come && self.voters.iter().any(|voter| voter.through > node.log.last().index)
        {
            Step::Try
        } else {
            Step::Wait
        }
    }

    /// Ends the rounds that are over, and begins the next ones. The first round of a voter that stays ends with what is committed.
    fn follow_rounds(&mut self, node: &Node, leader: &Leader) {
        let last = node.log.last().index;
        if self.voters.is_empty() {
            let others = self.target.voters.iter().filter(|member| *member != node.identity.member);
            let through =
                |member| if node.configuration().voters.contains(member) { node.commit } else { last };
            self.voters.extend(others.map(|member| Voter {
                member,
                through: through(member),
                began: node.now,
                is_ready: false,
                is_tried: false,
                quick_tries: 0,
            }));
        }
        // A voter with a slow disk has the whole log now and then. It must not take the place of a prompt one in the majority.
        let present = node.configuration();
        let is_prompt = |member| leader.is_prompt(node, member) && leader.has_answered(node, member);
        let is_choosy = !self.target.is_forced && present.is_quorum(is_prompt);
        for voter in &mut self.voters {
            let Some(peer) = leader.peer(voter.member) else { continue };
            let is_quick =
                node.now < voter.began.plus(node.config.election_timeout).plus(peer.round_trip.link());
            if peer.matched < voter.through {
                voter.is_ready &= is_quick;
                continue;
            }
            let quick_tries =
                if is_quick { voter.quick_tries.saturating_add(voter.is_tried.into()) } else { 0 };
            let was_slow = !leader.is_prompt(node, voter.member) && quick_tries < QUICK_TRIES;
            let is_doubted = peer.is_untimed(node) || was_slow || (voter.is_tried && !is_quick);
            let is_tried = is_choosy && is_doubted && present.voters.contains(voter.member);
            *voter = Voter {
                through: if is_tried { last.next() } else { last },
                began: node.now,
                // A next round without entries would take no time.
                is_ready: !is_tried && (is_quick || peer.matched >= last),
                is_tried,
                quick_tries,
                ..*voter
            };
        }
    }
}

impl Node {
    /// The last committed configuration, and all later ones: an election or a commit may still need each of them.
    pub(super) fn live_configurations(&self) -> impl Iterator<Item = &Configuration> {
        self.configurations.since(self.commit).iter().map(|(_, configuration)| configuration)
    }

    fn is_configuration_committed(&self) -> bool {
        self.configurations.latest().0 <= self.commit
    }

    /// Whether this node votes in a configuration that may still be needed. A node whose removal is not committed yet may be the only
    /// one that can be elected (thesis §4.2.2), so it still campaigns, without counting itself.
    pub(super) fn is_needed_voter(&self) -> bool {
        let me = self.identity.member;
        !self.is_removed() && self.live_configurations().any(|live| live.is_voter(me))
    }

    /// Whether this node is a learner that may be the only one that can be elected: see [`may_campaign`](Node::may_campaign).
    pub(super) fn is_needed_learner(&self) -> bool {
        self.has_newer_log && !self.is_outside()
    }

    /// Whether this node alone is a majority. Then no other node can lead.
    pub(super) fn is_sole_voter(&self) -> bool {
        let (me, configuration) = (self.identity.member, self.configuration());
        // The first condition follows from the second, and is cheap: each write asks this.
        configuration.voters.len() == 1 && configuration.is_quorum(|member| member == me)
    }

    /// Whether this node is no member, as far as it knows.
    pub(super) fn is_outside(&self) -> bool {
        let me = self.identity.member;
        self.is_removed() || !self.live_configurations().any(|live| live.names(me))
    }

    fn is_removed(&self) -> bool {
        self.removed_as_of.is_some_and(|committed| self.log.last() < committed)
    }

    /// The answer to a pre-vote or a `Wake` of a server that the committed configuration does not name. Without it, a
    /// server that was down during its removal would campaign for ever. A server that was added lately learns nothing new from it.
    pub(super) fn not_member(&self, from: Member, round: Round) -> Option<Message> {
        let committed = self.log.id_at(self.commit).filter(|committed| committed.index > Index(0))?;
        let members = self.live_configurations().next()?;
        // A server that joined may not know a configuration yet.
        let is_removed = !members.voters.is_empty() && !members.names(from);
        let answer = NotMember { term: self.hard_state.term, round, committed };
        is_removed.then_some(Message::NotMember(answer))
    }

    /// An entry is committed, and this node is no member as of it. Either the log has the entry, and so the removal too; or this node
    /// can't win an election before a leader has sent it the entry, and does not campaign until then.
    fn note_committed(&mut self, committed: LogId) {
        if self.log.holds(committed) {
            self.commit = self.commit.max(committed.index);
        } else {
            self.removed_as_of = self.removed_as_of.max(Some(committed));
        }
    }
}

//! The members of the cluster: changes of them, and the peers that follow.

use raft_core::{
    ChangeId, ChangeOutcome, Configuration, FeatureLevel, Instant, Member, MembershipRefused, NodeId,
    Refused, Span, Target,
};
use tokio::sync::oneshot;

use super::Engine;
use super::amendments::{AMEND, Call};
use crate::clock::is_due;
use crate::contact::Contact;
use crate::error::ChangeError;
use crate::node::FeatureLevels;

/// The first byte of a payload that is for the node and not for its core, whose payloads begin with their version. A node that knows no leader
/// asks who the members are: its leader may have joined while it was away, and then it does not have the leader's key.
pub(super) const ASIDE: u8 = 0xFF;
/// The question. Each answer is a member's record.
const WHO: &str = "who?";
/// The sender's disk is low.
pub(super) const LOW: &str = "low";
/// The sender's own [`Contact`] follows.
const HERE: &str = "here ";
/// How often a node tells its peers how it is reached.
const INTRODUCE_EVERY: Span = Span::from_millis(1_000);
/// The most changes that wait for the voters. Only one of them can succeed.
const ATTEMPTS_MAX: usize = 16;

/// A change of the members that the core has not accepted yet. A leader that is new or was quiet can't tell dead voters from
/// live ones before they have had the time to answer, and refuses until then.
pub(super) struct Attempt {
    /// The configuration that the target was made from.
    before: Configuration,
    target: Target,
    /// From then on a refusal is final.
    pub(super) until: Instant,
    asker: Asker,
}

/// A change of the members or of the feature level under way.
pub(super) struct Change {
    /// The new voters.
    newcomers: Vec<NodeId>,
    asker: Asker,
}

/// Who waits for the end of a change.
pub(super) enum Asker {
    /// A caller of this node.
    Handle(oneshot::Sender<Result<ChangeOutcome, ChangeError>>),
    /// A member that asked for an amendment.
    Call(Call),
}

impl Engine {
    /// Begins a change of the members. The asker is told at its end.
    pub(super) fn begin_change(&mut self, now: Instant, mut target: Target, asker: Asker) {
        let present = self.replica.raft().configuration();
        if let Err(what) = self.peers.complete(&mut target, present) {
            return self.tell(asker, Err(ChangeError::Contact(what)));
        }
        let (before, until) = (present.clone(), now.plus(self.voters_timeout));
        self.try_change(now, Attempt { before, target, until, asker });
    }

    fn tell(&mut self, asker: Asker, result: Result<ChangeOutcome, ChangeError>) {
        match asker {
            Asker::Handle(reply) => drop(reply.send(result)),
            Asker::Call(call) => self.end_amendment(call, result),
        }
    }

    /// Tries the changes again that wait for the voters: all of them if a voter has answered, or else those whose time is over.
    pub(super) fn repeat_changes(&mut self, now: Instant, is_answered: bool) {
        for attempt in std::mem::take(&mut self.attempts) {
            if is_answered || attempt.until <= now {
                self.try_change(now, attempt);
            } else {
                self.attempts.push(attempt);
            }
        }
    }

    fn try_change(&mut self, now: Instant, attempt: Attempt) {
        let raft = self.replica.raft();
        let begun = if raft.is_leader() && *raft.configuration() != attempt.before {
            // The target would undo the change that came in between.
            Err(Refused::Membership(MembershipRefused::UnderWay))
        } else {
            self.replica.change_membership(now, attempt.target.clone())
        };
        let may_wait = now < attempt.until && self.attempts.len() < ATTEMPTS_MAX;
        match begun {
            Ok(id) => {
                let Attempt { before, target, asker, .. } = attempt;
                let newcomers = target.voters.iter().filter(|member| !before.voters.contains(*member));
                let newcomers = newcomers.map(|member| member.id).collect();
                self.changes.insert(id, Change { newcomers, asker });
            }
            Err(Refused::Membership(MembershipRefused::NoQuorum)) if may_wait => self.attempts.push(attempt),
            Err(refused) => self.tell(attempt.asker, Err(ChangeError::Refused(refused))),
        }
    }

    /// Begins a change of the feature level. The reply is sent at its end.
    pub(super) fn begin_level_change(
        &mut self,
        now: Instant,
        level: FeatureLevel,
        reply: oneshot::Sender<Result<ChangeOutcome, ChangeError>>,
    ) {
        match self.replica.change_feature_level(now, level) {
            Ok(id) => {
                drop(self.changes.insert(id, Change { newcomers: Vec::new(), asker: Asker::Handle(reply) }))
            }
            Err(refused) => drop(reply.send(Err(ChangeError::Refused(refused)))),
        }
    }

    /// Answers the caller of a change. The status is published first, so that it shows the result.
    pub(super) fn end_change(&mut self, id: ChangeId, outcome: ChangeOutcome) {
        tracing::info!(%id, %outcome, "membership change");
        self.publish(self.clock.now());
        if let Some(change) = self.changes.remove(&id) {
            self.tell(change.asker, Ok(outcome));
        }
    }

    pub(super) fn feature_levels(&self) -> FeatureLevels {
        let raft = self.replica.raft();
        let (in_force, needed) = (raft.feature_level(), raft.needed_feature_level());
        FeatureLevels { in_force, known: self.known_level, needed }
    }

    /// Gives up the change that brings this voter in.
    pub(super) fn cancel_change(&mut self, now: Instant, newcomer: NodeId) -> Result<(), ChangeError> {
        let change = self.changes.iter().find(|(_, change)| change.newcomers.contains(&newcomer));
        let id = change.map_or(ChangeId(0), |(id, _)| *id);
        self.replica.cancel_change(now, id).map_err(ChangeError::Refused)
    }

    /// Gives the transport its new peers, before the first message to one of them.
    pub(super) fn follow_members(&mut self) {
        let now = self.clock.now();
        for to in self.peers.poll_questions(now, self.replica.raft()) {
            self.send_aside(to, WHO);
        }
        let update = self.peers.update(now, self.replica.raft());
        if self.is_removed != self.peers.is_removed() {
            self.is_removed = !self.is_removed;
            if self.is_removed {
                tracing::warn!(
                    "this node was removed; it does nothing until a change of the members brings it in again"
                );
            }
        }
        let Some(table) = update else { return };
        if let Some(member) = self.peers.unreachable() {
            tracing::error!(%member, "the configuration has no key or no address for a member, and it can't be reached");
        }
        if let Err(error) = self.network.set_peers(&table) {
            tracing::error!(%error, "the members' keys can't be used; the peers stay as they were");
        }
    }

    /// Whether all members know [`LOW`], [`HERE`] and [`AMEND`].
    pub(super) fn has_further_asides(&self) -> bool {
        self.replica.raft().feature_level() >= FeatureLevel::DURABLE_COMMITS
    }

    /// Tells the peers now and then how this node is reached. It may have moved since the log was told.
    pub(super) fn introduce(&mut self, now: Instant) {
        let is_wanted = !self.peers.own_contact().note.is_empty() && self.has_further_asides();
        if is_wanted && is_due(&mut self.introduce_at, now, INTRODUCE_EVERY) {
            let text = format!("{HERE}{}", self.peers.own_contact());
            for peer in self.network.reachable() {
                self.send_aside(peer, &text);
            }
        }
    }

    /// Sends a payload that is for the node at the other end, and not for its core.
    pub(super) fn send_aside(&mut self, to: Member, text: impl AsRef<[u8]>) {
        let payload = [&[ASIDE], text.as_ref()].concat();
        if !self.network.send(to, &payload) {
            tracing::debug!(%to, bytes = payload.len(), "a question or answer about the members can't be sent");
        }
    }

    /// A peer tells of itself, speaks of an amendment, asks who the members are, or answers with one of them.
    pub(super) fn handle_aside(&mut self, from: Member, text: &[u8]) {
        if text == LOW.as_bytes() {
            return self.room.note_low(self.clock.now(), from);
        }
        if let Some(note) = text.strip_prefix(AMEND.as_bytes()) {
            return self.handle_amend(from, note);
        }
        let contact = |text| std::str::from_utf8(text).ok()?.parse::<Contact>().ok();
        if let Some(contact) = text.strip_prefix(HERE.as_bytes()).and_then(contact) {
            let members = self.replica.raft().configuration();
            return self.contacts.send_modify(|contacts| {
                contacts.insert(from, contact);
                contacts.retain(|member, _| members.names(*member));
            });
        }
        if text == WHO.as_bytes() {
            let raft = self.replica.raft();
            let record = self.peers.record(raft.identity(), raft.feature_level());
            for member in &record.members {
                self.send_aside(from, member.to_string());
            }
            return;
        }
        match std::str::from_utf8(text).ok().and_then(|text| text.parse().ok()) {
            // Only who knows no leader has asked.
            Some(told) if self.replica.raft().leader().is_none() => self.peers.note_told(told),
            Some(_) => {}
            None => self.drop_message("wire"),
        }
    }
}

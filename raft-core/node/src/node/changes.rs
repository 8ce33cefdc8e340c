//! Changes of the members and of the feature level, at the leader.
//!
//! An amendment whose caller has left gives way to the next change. It does so sooner if its newcomer is silent too, or is to be removed.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use raft_core::{
    ChangeId, ChangeOutcome, Configuration, FeatureLevel, Instant, Member, MembershipRefused, NodeId,
    Refused, Span, Target,
};

use super::Node;
use super::amendments::Question;
use crate::action::{Action, Call, Notice, Unchanged};

/// The most changes that wait for the voters. Only one of them can succeed.
const ATTEMPTS_MAX: usize = 16;

/// The changes that somebody waits for.
pub(super) struct Changes {
    begun: BTreeMap<ChangeId, Change>,
    attempts: Vec<Attempt>,
    /// How long an attempt waits for the voters.
    voters_timeout: Span,
}

/// A change of the members that the core has not accepted yet. A leader that is new or was quiet can't tell dead voters from
/// live ones before they have had the time to answer, and refuses until then.
struct Attempt {
    /// The configuration that the target was made from.
    before: Configuration,
    target: Target,
    /// From then on a refusal is final.
    until: Instant,
    asker: Asker,
}

/// A change of the members or of the feature level under way.
struct Change {
    /// The new voters.
    newcomers: Vec<Member>,
    asker: Asker,
    /// When a newcomer was last heard.
    heard: Instant,
    gives_way: bool,
}

impl Change {
    fn new(newcomers: Vec<Member>, asker: Asker, now: Instant) -> Change {
        Change { newcomers, asker, heard: now, gives_way: false }
    }
}

/// Who waits for the end of a change.
pub(super) enum Asker {
    /// A caller of this node.
    Host(Call),
    /// A member that asked for an amendment.
    Member(Question),
}

impl Changes {
    pub(super) fn new(voters_timeout: Span) -> Changes {
        Changes { begun: BTreeMap::new(), attempts: Vec::new(), voters_timeout }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.begun.is_empty() && self.attempts.is_empty()
    }

    pub(super) fn note_heard(&mut self, now: Instant, member: Member) {
        let brings = |change: &&mut Change| change.newcomers.contains(&member);
        self.begun.values_mut().filter(brings).for_each(|change| change.heard = now);
    }

    pub(super) fn waiting_targets(&self) -> impl Iterator<Item = &Target> {
        self.attempts.iter().map(|attempt| &attempt.target)
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.attempts.iter().map(|attempt| attempt.until).min()
    }
}

impl Node {
    /// Changes the members, if this node leads. Ends in [`Action::Changed`].
    pub fn change_membership(&mut self, now: Instant, target: Target) -> Call {
        let call = self.next_call();
        self.make_way(now, None);
        self.begin_change(now, target, Asker::Host(call));
        call
    }

    /// Changes the feature level, if this node leads. Ends in [`Action::Changed`].
    pub fn change_feature_level(&mut self, now: Instant, level: FeatureLevel) -> Call {
        let call = self.next_call();
        self.make_way(now, None);
        match self.replica.change_feature_level(now, level) {
            Ok(id) => _ = self.changes.begun.insert(id, Change::new(Vec::new(), Asker::Host(call), now)),
            Err(refused) => self.tell(now, Asker::Host(call), Err(Unchanged::Refused(refused))),
        }
        call
    }

    /// Gives up the change that brings this voter in.
    ///
    /// # Errors
    /// There is no such change, or it is too late.
    pub fn cancel_change(&mut self, now: Instant, newcomer: NodeId) -> Result<(), Refused> {
        let change =
            self.changes.begun.iter().find(|(_, change)| change.newcomers.iter().any(|it| it.id == newcomer));
        self.replica.cancel_change(now, change.map_or(ChangeId(0), |(id, _)| *id))
    }

    /// Whether a change brings in a newcomer that was heard lately.
    pub(super) fn is_joining(&self, now: Instant) -> bool {
        let is_heard = |change: &Change| now.since(change.heard).0 < self.patience.0 / 3;
        self.changes.begun.values().any(|change| !change.newcomers.is_empty() && is_heard(change))
    }

    /// Another change is wanted, which may remove a member. *Silent* is whoever was not heard for a third of a caller's patience.
    pub(super) fn make_way(&mut self, now: Instant, leaving: Option<NodeId>) {
        let is_silent = |heard: Instant| now.since(heard).0 >= self.patience.0 / 3;
        // By then even a caller that is only cut off has given up.
        let is_abandoned = now.since(self.amendments.wanted_at()) >= self.patience;
        for (id, change) in &mut self.changes.begun {
            let is_left = matches!(change.asker, Asker::Member(_)) && is_silent(self.amendments.wanted_at());
            let is_in_vain =
                |newcomer: &Member| is_abandoned || is_silent(change.heard) || leaving == Some(newcomer.id);
            if is_left && !change.gives_way && change.newcomers.iter().any(is_in_vain) {
                change.gives_way = self.replica.cancel_change(now, *id).is_ok();
            }
        }
    }

    /// Begins a change of the members. The asker is told at its end.
    pub(super) fn begin_change(&mut self, now: Instant, mut target: Target, asker: Asker) {
        let present = self.replica.raft().configuration();
        if let Err(what) = self.peers.complete(&mut target, present) {
            return self.tell(now, asker, Err(Unchanged::Contact(what)));
        }
        let for_echoes = if self.leaves_others_alone(&target) { self.reach.patience() } else { Span(0) };
        let (before, until) = (present.clone(), now.plus(self.changes.voters_timeout).plus(for_echoes));
        self.try_change(now, Attempt { before, target, until, asker });
        self.tick_reach(now);
    }

    fn tell(&mut self, now: Instant, asker: Asker, result: Result<ChangeOutcome, Unchanged>) {
        match asker {
            Asker::Host(call) => self.out.push_back(Action::Changed(call, result)),
            Asker::Member(question) => self.end_amendment(now, question, result),
        }
    }

    /// Tries the changes again that wait for the voters: all of them if a voter has answered, or else those whose time is over.
    pub(super) fn repeat_changes(&mut self, now: Instant, is_answered: bool) {
        for attempt in core::mem::take(&mut self.changes.attempts) {
            if is_answered || attempt.until <= now {
                self.try_change(now, attempt);
            } else {
                self.changes.attempts.push(attempt);
            }
        }
    }

    fn try_change(&mut self, now: Instant, attempt: Attempt) {
        let raft = self.replica.raft();
        let begun = if raft.is_leader() && *raft.configuration() != attempt.before {
            // The target would undo the change that came in between.
            Err(Refused::Membership(MembershipRefused::UnderWay))
        } else if self.leaves_others_alone(&attempt.target) && !self.has_successor(&attempt.target) {
            Err(Refused::Membership(MembershipRefused::NoQuorum))
        } else {
            self.replica.change_membership(now, attempt.target.clone())
        };
        let may_wait = now < attempt.until && self.changes.attempts.len() < ATTEMPTS_MAX;
        match begun {
            Ok(id) => {
                let Attempt { before, target, asker, .. } = attempt;
                let newcomers = target.voters.iter().filter(|member| !before.voters.contains(*member));
                self.changes.begun.insert(id, Change::new(newcomers.collect(), asker, now));
            }
            Err(Refused::Membership(MembershipRefused::NoQuorum)) if may_wait => {
                self.changes.attempts.push(attempt)
            }
            Err(refused) => self.tell(now, attempt.asker, Err(Unchanged::Refused(refused))),
        }
    }

    pub(super) fn end_change(&mut self, now: Instant, id: ChangeId, outcome: ChangeOutcome) {
        self.notify(Notice::ChangeEnded(id, outcome));
        if let Some(change) = self.changes.begun.remove(&id) {
            // For a caller that was only cut off, the newcomer has not caught up.
            let has_given_way = change.gives_way && outcome == ChangeOutcome::Cancelled;
            let outcome = if has_given_way { ChangeOutcome::TimedOut } else { outcome };
            self.tell(now, change.asker, Ok(outcome));
        }
    }
}

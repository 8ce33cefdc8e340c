//! Changes of the members and of the feature level, at the leader.
//!
//! An amendment whose caller has left gives way to the next change. It does so sooner if its newcomer is silent too, or is to be removed.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use raft_core::{
    ChangeId, ChangeOutcome, Configuration, Instant, Member, MembershipRefused, NodeId, Refused, Span, Target,
};

use super::amendments::Question;
use super::{Call, ChangeError, Served, Server, Service};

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

    pub(super) fn clear(&mut self) {
        *self = Changes::new(self.voters_timeout);
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.attempts.iter().map(|attempt| attempt.until).min()
    }
}

impl Service {
    /// Changes the members, if this replica leads. Ends in [`Served::Changed`].
    pub(crate) fn change_membership(&mut self, target: Target, server: &mut dyn Server) -> Call {
        let call = self.next_call();
        self.make_way(None, server);
        self.begin_change(target, Asker::Host(call), server);
        call
    }

    /// Waits for a change of the feature level that the host has asked for. Ends in [`Served::Changed`].
    pub(crate) fn follow_change(&mut self, now: Instant, begun: Result<ChangeId, Refused>) -> Call {
        let call = self.next_call();
        match begun {
            Ok(id) => _ = self.changes.begun.insert(id, Change::new(Vec::new(), Asker::Host(call), now)),
            Err(refused) => self.out.push_back(Served::Changed(call, Err(ChangeError::Refused(refused)))),
        }
        call
    }

    /// Notes the members that are known to be alive now.
    pub fn note_heard(&mut self, now: Instant, is_heard: impl Fn(Member) -> bool) {
        let brings = |change: &&mut Change| change.newcomers.iter().any(|it| is_heard(*it));
        self.changes.begun.values_mut().filter(brings).for_each(|change| change.heard = now);
    }

    /// The change that this service has begun, while the replica works on it.
    #[must_use]
    pub fn change(&self) -> Option<ChangeId> {
        self.changes.begun.keys().next_back().copied()
    }

    /// The targets of the changes that wait for the voters.
    pub(crate) fn waiting_targets(&self) -> impl Iterator<Item = &Target> {
        self.changes.attempts.iter().map(|attempt| &attempt.target)
    }

    /// The change that brings this voter in.
    pub(crate) fn change_for(&self, newcomer: NodeId) -> Option<ChangeId> {
        let brings = |change: &Change| change.newcomers.iter().any(|it| it.id == newcomer);
        self.changes.begun.iter().find(|(_, change)| brings(change)).map(|(id, _)| *id)
    }

    /// Whether a change brings in a newcomer that was heard lately.
    pub(crate) fn is_joining(&self, now: Instant) -> bool {
        let is_heard = |change: &Change| now.since(change.heard).0 < self.patience.0 / 3;
        self.changes.begun.values().any(|change| !change.newcomers.is_empty() && is_heard(change))
    }

    /// Another change is wanted, which may remove a member. *Silent* is whoever was not heard for a third of a caller's patience.
    pub fn make_way(&mut self, leaving: Option<NodeId>, server: &mut dyn Server) {
        let now = server.now();
        let is_silent = |heard: Instant| now.since(heard).0 >= self.patience.0 / 3;
        // By then even a caller that is only cut off has given up.
        let is_abandoned = now.since(self.amendments.wanted_at()) >= self.patience;
        for (id, change) in &mut self.changes.begun {
            let is_left = matches!(change.asker, Asker::Member(_)) && is_silent(self.amendments.wanted_at());
            let is_in_vain =
                |newcomer: &Member| is_abandoned || is_silent(change.heard) || leaving == Some(newcomer.id);
            if is_left && !change.gives_way && change.newcomers.iter().any(is_in_vain) {
                change.gives_way = server.cancel_change(*id).is_ok();
            }
        }
    }

    /// Begins a change of the members. The asker is told at its end.
    pub(super) fn begin_change(&mut self, mut target: Target, asker: Asker, server: &mut dyn Server) {
        let prepared = server.prepare_change(&mut target).map_err(ChangeError::Contact);
        let before =
            server.view().map(|view| view.raft.configuration().clone()).map_err(ChangeError::Refused);
        match prepared.and_then(|longer| Ok((longer, before?))) {
            Ok((longer, before)) => {
                let until = server.now().plus(self.changes.voters_timeout).plus(longer);
                self.try_change(Attempt { before, target, until, asker }, server);
            }
            Err(unchanged) => self.tell(asker, Err(unchanged), server),
        }
    }

    fn tell(&mut self, asker: Asker, result: Result<ChangeOutcome, ChangeError>, server: &mut dyn Server) {
        match asker {
            Asker::Host(call) => self.out.push_back(Served::Changed(call, result)),
            Asker::Member(question) => self.end_amendment(question, result, server),
        }
    }

    /// Tries the changes again that wait for the voters: all of them if a voter may have answered, or else those whose time is over.
    pub(crate) fn repeat_changes(&mut self, is_answered: bool, server: &mut dyn Server) {
        for attempt in core::mem::take(&mut self.changes.attempts) {
            if is_answered || attempt.until <= server.now() {
                self.try_change(attempt, server);
            } else {
                self.changes.attempts.push(attempt);
            }
        }
    }

    fn try_change(&mut self, attempt: Attempt, server: &mut dyn Server) {
        let is_outdated = server
            .view()
            .is_ok_and(|view| view.raft.is_leader() && *view.raft.configuration() != attempt.before);
        let begun = if is_outdated {
            // The target would undo the change that came in between.
            Err(Refused::Membership(MembershipRefused::UnderWay))
        } else {
            server.change_membership(&attempt.target)
        };
        let may_wait = server.now() < attempt.until && self.changes.attempts.len() < ATTEMPTS_MAX;
        match begun {
            Ok(id) => {
                let Attempt { before, target, asker, .. } = attempt;
                let newcomers = target.voters.iter().filter(|member| !before.voters.contains(*member));
                self.changes.begun.insert(id, Change::new(newcomers.collect(), asker, server.now()));
            }
            Err(Refused::Membership(MembershipRefused::NoQuorum)) if may_wait => {
                self.changes.attempts.push(attempt)
            }
            Err(refused) => self.tell(attempt.asker, Err(ChangeError::Refused(refused)), server),
        }
    }

    /// The replica has ended a change.
    pub fn handle_change_ended(&mut self, id: ChangeId, outcome: ChangeOutcome, server: &mut dyn Server) {
        if let Some(change) = self.changes.begun.remove(&id) {
            // For a caller that was only cut off, the newcomer has not caught up.
            let has_given_way = change.gives_way && outcome == ChangeOutcome::Cancelled;
            let outcome = if has_given_way { ChangeOutcome::TimedOut } else { outcome };
            self.tell(change.asker, Ok(outcome), server);
        }
    }
}

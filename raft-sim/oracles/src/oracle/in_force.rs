//! Which configuration a member has in force: "a server always uses the latest configuration in its log, regardless of whether
//! the entry is committed" (Raft §6).
//!
//! The oracles know a member's log from its medium and its messages, so they may learn of a configuration later than the leader
//! that appended it. They are never more than one configuration behind: a leader appends a configuration only when a quorum has
//! the one before it on disk. The counts allow for this one:
//! - If it is joint, each of its quorums contains a quorum of the one before it. Nothing needs to be allowed for.
//! - If it ends a joint configuration, its quorums are the quorums of the incoming half alone.

use std::sync::Arc;

use raft_core::{Configuration, Index, LogId, Term};

use super::ghost::Ghost;
use super::image::Log;
use super::member_model::MemberModel;
use super::quorum::quorum_value;

/// A configuration in a log.
#[derive(Clone, Debug)]
pub(crate) struct Appended {
    /// The configuration.
    pub(crate) configuration: Arc<Configuration>,
    /// If it is joint: the configuration that must end it.
    pub(crate) next: Option<Arc<Configuration>>,
    /// The place of the configuration before it in the same log.
    pub(crate) previous: LogId,
    /// The highest index that the configuration before it can have committed while it was in force.
    pub(crate) reached: Index,
}

impl Appended {
    /// A configuration after another one.
    pub(crate) fn new(configuration: &Configuration, previous: LogId, reached: Index) -> Appended {
        let next = (!configuration.outgoing.is_empty())
            .then(|| Arc::new(Configuration::of_voters(&configuration.voters)));
        Appended { configuration: Arc::new(configuration.clone()), next, previous, reached }
    }
}

impl Ghost {
    /// The place of the latest configuration in a log, through `last`. The founding configuration is at index 0.
    pub(crate) fn latest_in(&self, log: &Log, last: LogId) -> LogId {
        let mut known = self.configurations.range(..=last).rev().map(|(id, _)| *id);
        known.find(|id| log.get(id.index).is_some_and(|held| held.term == id.term)).unwrap_or_default()
    }

    /// The place of the latest configuration in a member's durable log, among its entries of terms below `term`. When a member
    /// leads in `term`, this is the configuration that elected it: its log was durable before its campaign, and as a leader it
    /// only appends entries of `term`.
    ///
    /// None for a member that has never received one.
    pub(crate) fn elects_by(&self, model: &MemberModel, term: Term) -> Option<LogId> {
        let latest = self.latest_in(&model.image.log, model.image.log.last_below(term));
        // Only a founding member knows the founding configuration, or one that received a snapshot.
        let is_founding = |founding: &Appended| founding.configuration.names(model.member);
        let is_known = latest.index > Index(0)
            || model.image.snapshot.is_some()
            || self.configurations.get(&latest).is_some_and(is_founding);
        is_known.then_some(latest)
    }

    /// The term of a member's last durable entry, if the member can have led in this term without sending a message, as a sole
    /// voter does. Only its medium shows it: it voted for itself, and nobody else led.
    pub(crate) fn led_silently(&self, model: &MemberModel) -> Option<Term> {
        let term = model.image.log.last().term;
        let is_own = model.image.votes.get(&term) == Some(&model.member);
        let leader = self.leaders.of(term);
        (is_own && leader.is_none_or(|leader| leader == model.member)).then_some(term)
    }

    /// The place of the latest configuration in the log that a member has as the leader of `term`, as far as anybody has seen it.
    pub(crate) fn latest_of_leader(&self, leader: &MemberModel, term: Term) -> Option<LogId> {
        let start = |term| LogId { term, index: Index(0) };
        let own = self.configurations.range(start(term)..start(term.next())).next_back();
        if let Some((id, _)) = own.filter(|(id, _)| id.index > Index(0)) {
            return Some(*id);
        }
        match self.terms.get(&term) {
            Some(of_term) if self.leaders.of(term) == Some(leader.member) => of_term.elected_by,
            Some(_) | None => self.elects_by(leader, term),
        }
    }

    /// The configurations by which the leader of `term` may count at this moment.
    pub(crate) fn in_force(
        &self,
        leader: &MemberModel,
        term: Term,
    ) -> impl Iterator<Item = &Arc<Configuration>> {
        let id = self.latest_of_leader(leader, term);
        let latest = id.and_then(|id| self.configurations.get(&id).map(|appended| (id, appended)));
        let next = latest.and_then(|(id, appended)| {
            let next = appended.next.as_ref()?;
            self.has_committed(leader, term, id, &appended.configuration).then_some(next)
        });
        latest.map(|(_, appended)| &appended.configuration).into_iter().chain(next)
    }

    /// Whether the leader of `term` can have committed its latest configuration, which is at `id`, and an entry of its own term.
    pub(crate) fn has_committed(
        &self,
        leader: &MemberModel,
        term: Term,
        id: LogId,
        configuration: &Configuration,
    ) -> bool {
        let first = self.entries.first_of(term);
        first.is_some_and(|first| self.acknowledged(leader, term, configuration) >= first.max(id.index))
    }

    /// The highest index that a quorum of this configuration has acknowledged to the leader of `term`. The leader itself counts
    /// with its medium, if it is a voter.
    pub(crate) fn acknowledged(
        &self,
        leader: &MemberModel,
        term: Term,
        configuration: &Configuration,
    ) -> Index {
        let of_term = self.terms.get(&term);
        quorum_value(configuration, |voter| {
            if voter == leader.member {
                return leader.last_of(term);
            }
            of_term.and_then(|of_term| of_term.acknowledged.get(&voter)).copied().unwrap_or_default()
        })
    }

    /// The configuration whose quorum lets the leader of `term` commit everything through `index`.
    pub(crate) fn committing(
        &self,
        leader: &MemberModel,
        term: Term,
        index: Index,
    ) -> Option<&Arc<Configuration>> {
        let due = index.max(self.entries.first_of(term)?);
        let mut now = self.in_force(leader, term);
        now.find(|configuration| self.acknowledged(leader, term, configuration) >= due).or_else(|| {
            // The leader may have committed the index before it appended its latest configuration.
            let latest = self.configurations.get(&self.latest_of_leader(leader, term)?)?;
            let before = self.configurations.get(&latest.previous)?;
            (latest.reached >= due).then_some(&before.configuration)
        })
    }
}

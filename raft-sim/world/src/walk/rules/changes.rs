//! A change of the members or of the feature level ends once, with a true outcome, and leaves a cluster that can elect a leader.

use raft_core::message::VoteDecision;
use raft_core::{ChangeId, ChangeOutcome, Configuration, FeatureLevel, Member, Raft, Target, Term};
use raft_sim_oracles::oracle::{elects_with, is_quorum};

use super::{Rules, Verdict, broken, place_of};

pub(in crate::walk) enum Goal {
    Members(Target),
    Level(FeatureLevel),
}

/// A change that a process has accepted.
pub(super) struct Change {
    id: ChangeId,
    goal: Goal,
    term: Term,
    /// The number of configurations that were committed before it.
    before: usize,
    is_cancelled: bool,
    /// The process has had a message since. Without one, it can't know that it still leads.
    pub(super) has_heard: bool,
}

impl Rules {
    /// A leader has agreed to raise the feature level. Each other member must have named that level since its last known start.
    pub(in crate::walk) fn check_raise(
        &self,
        node: usize,
        present: &Configuration,
        to: FeatureLevel,
    ) -> Verdict {
        let is_old =
            |it: &Member| place_of(*it) != node && self.records[node].process.levels[place_of(*it)].1 < to;
        let old = present.members().find(is_old).filter(|_| to > present.feature_level);
        let Some(old) = old else { return Ok(()) };
        let what = format!("raises the feature level, although {old} has not reported support for it");
        broken("feature-level", node, &what)
    }

    pub(in crate::walk) fn change_began(
        &mut self,
        node: usize,
        id: ChangeId,
        goal: Goal,
        term: Term,
        now: u64,
    ) {
        let (process, before) = (&mut self.records[node].process, self.configurations.len());
        process.changes.push(Change { id, goal, term, before, is_cancelled: false, has_heard: false });
        process.called = now;
    }

    pub(in crate::walk) fn change_of(&self, node: usize) -> Option<ChangeId> {
        self.records[node].process.changes.last().map(|change| change.id)
    }

    /// The node has agreed to cancel its last change.
    pub(in crate::walk) fn change_cancelled(&mut self, node: usize) {
        self.records[node].process.changes.last_mut().into_iter().for_each(|it| it.is_cancelled = true);
    }

    pub(in crate::walk) fn change_ended(
        &mut self,
        me: Member,
        id: ChangeId,
        outcome: ChangeOutcome,
    ) -> Verdict {
        let node = place_of(me);
        let changes = &mut self.records[node].process.changes;
        let Some(place) = changes.iter().position(|open| open.id == id) else {
            return broken("change-ended", node, "ends a change that is not under way");
        };
        let Change { goal, term, before, is_cancelled, has_heard, .. } = changes.remove(place);
        let is_reached = self.configurations[before - 1..].iter().any(|(_, it)| {
            let is_goal = match &goal {
                Goal::Members(target) => {
                    !it.is_joint() && (&it.voters, &it.learners) == (&target.voters, &target.learners)
                }
                Goal::Level(level) => return it.feature_level == *level,
            };
            is_goal && (has_heard || is_quorum(it, |voter| voter == me))
        });
        // A leader that was replaced may not know the configurations of its successor.
        let (last, members) = &self.configurations[self.configurations.len() - 1];
        let is_undone = last.term > term || *members == self.configurations[before - 1].1;
        let is_true = match outcome {
            ChangeOutcome::Done => is_reached && !is_cancelled,
            ChangeOutcome::Cancelled | ChangeOutcome::TimedOut => is_undone || !changes.is_empty(),
            ChangeOutcome::LeaderChanged => true,
        };
        if is_true {
            Ok(())
        } else {
            broken("change-ended", node, &format!("wrongly says of a change: {outcome}"))
        }
    }

    /// A leader has appended a configuration. Unless the change is forced, the new voters that have answered it lately must be able
    /// to elect a leader. Otherwise the cluster stands still for as long as the others are down.
    pub(super) fn check_appended(&self, node: usize, raft: &Raft, appended: &Configuration) -> Verdict {
        let process = &self.records[node].process;
        let is_careful = |change: &Change| {
            change.term == raft.term() && matches!(&change.goal, Goal::Members(target) if !target.is_forced)
        };
        if !appended.is_joint() || process.has_bad_clock || !process.changes.last().is_some_and(is_careful) {
            return Ok(());
        }
        let vote = |voter: Member| {
            let other = &self.records[place_of(voter)];
            match process.answers[place_of(voter)]
                .filter(|(_, at)| process.called <= at + 2 * process.election_timeout)
            {
                _ if place_of(voter) == node => VoteDecision::Granted,
                None => VoteDecision::Refused,
                Some((boot, _)) if other.process.abstains_in == Some(boot) && !other.was_rolled_back => {
                    VoteDecision::GrantedUnchecked
                }
                Some(_) => VoteDecision::Granted,
            }
        };
        if elects_with(&Configuration::of_voters(&appended.voters), vote) {
            return Ok(());
        }
        let what = "changes the voters, and those that answer it could not elect a leader";
        broken("membership-change", node, what)
    }
}

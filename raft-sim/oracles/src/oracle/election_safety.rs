//! "At most one leader can be elected in a given term" (Raft figure 3), because a candidate needs "votes from a majority of the
//! servers in the full cluster for the same term" and no server votes twice in a term (§5.2).

use raft_core::message::{VoteAnswer, VoteDecision};
use raft_core::{HardState, Member, Term};

use super::ghost::Ghost;
use super::member_model::MemberModel;
use super::quorum::{Vote, elects};
use super::{Failure, fail, holds, words};

/// A newer hard state is durable. Within a term, the vote must stay the same.
pub(crate) fn replaced(member: Member, old: &HardState, new: &HardState) -> Result<(), Failure> {
    let kept = old.term != new.term || old.vote.is_none() || old.vote == new.vote;
    holds(kept, "vote-once", || {
        let (old, new) = (words::hard_state(old), words::hard_state(new));
        format!("{member} replaces its durable vote: {old} by {new}")
    })
}

/// A vote reaches a candidate.
pub(crate) fn note_vote(model: &mut MemberModel, voter: Member, answer: &VoteAnswer) {
    let vote = match answer.decision {
        VoteDecision::Refused => return,
        VoteDecision::Granted => Vote::Checked,
        VoteDecision::GrantedUnchecked => Vote::Unchecked,
        VoteDecision::GrantedByCopy => Vote::OfCopy,
    };
    // A vote of an older term can't elect the candidate any more.
    let newest = model.votes_heard.last().map_or(answer.term, |(newest, ..)| answer.term.max(*newest));
    model.votes_heard.retain(|(heard, ..)| *heard == newest);
    if answer.term == newest {
        model.votes_heard.insert((answer.term, voter, vote));
    }
}

/// A member sends a leader's message. Returns whether this is the first one in the term.
pub(crate) fn check_leader(ghost: &mut Ghost, model: &MemberModel, term: Term) -> Result<bool, Failure> {
    const NAME: &str = "election-safety";
    let member = model.member;
    if ghost.leaders.of(term).is_some() {
        ghost.leaders.observe(member, term)?;
        return Ok(false);
    }
    let elected_by = ghost.elects_by(model, term);
    let configuration = elected_by.and_then(|id| ghost.configurations.get(&id));
    let configuration = configuration.map(|appended| appended.configuration.clone()).unwrap_or_default();
    let elected = elects(&configuration, |voter| {
        let is_given = ghost.votes.of(voter, term) == Some(member);
        if voter == member {
            return (is_given || model.image.votes.get(&term) == Some(&member)).then_some(Vote::Checked);
        }
        let is_heard = |vote: &Vote| {
            (is_given || *vote == Vote::OfCopy) && model.votes_heard.contains(&(term, voter, *vote))
        };
        [Vote::Checked, Vote::OfCopy, Vote::Unchecked].into_iter().find(is_heard)
    });
    if !elected {
        let voters = model.votes_heard.iter().filter(|(of, ..)| *of == term).map(|(_, voter, _)| voter);
        let (heard, all) = (words::list(voters), words::members(&configuration));
        let what = format!(
            "{member} leads in {term} without a majority: beside itself, {heard} voted for it, of {all}"
        );
        return fail(NAME, what);
    }
    ghost.leaders.observe(member, term)?;
    ghost.term_mut(term).elected_by = elected_by;
    Ok(true)
}

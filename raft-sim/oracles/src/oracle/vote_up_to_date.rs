//! "The voter denies its vote if its own log is more up-to-date than that of the candidate" (Raft §5.4.1).
//!
//! The oracle does not trust the log in the voter's memory, and the log on the medium may differ from it. When the vote leaves,
//! the medium is still good evidence, for these reasons:
//! 1. Writes become durable in order, so a truncation before the decision is durable when the vote is. Entries that are not
//!    synced yet only make the log on the medium older, and then the check demands less of the candidate.
//! 2. After the decision, only a leader of the vote's own term changes the log. Its entries of that term are left out of the
//!    comparison. If the leader is this candidate, its older entries are no newer than the last entry in its request. If the
//!    leader is another member, the logs are not compared, because the vote has no effect.
//! 3. A vote that was durable before this boot may rest on a log whose truncation was not durable.

use raft_core::message::{VoteAnswer, VoteDecision};
use raft_core::{LogId, Member, Term};

use super::ghost::Ghost;
use super::member_model::MemberModel;
use super::{Failure, fail, holds};

const NAME: &str = "vote-up-to-date";

/// A candidate requests votes, and sends its last entry.
pub(crate) fn check_request(
    ghost: &mut Ghost,
    member: Member,
    term: Term,
    last: LogId,
) -> Result<(), Failure> {
    let has_voted = ghost.votes.of(member, term).is_some();
    let of_term = ghost.term_mut(term);
    if !has_voted {
        // This is the first request, or the first after a disk was set back to before a campaign that elected nobody.
        of_term.candidates.insert(member, last);
        return Ok(());
    }
    let earlier = of_term.candidates.get(&member).copied().unwrap_or_default();
    holds(earlier == last, NAME, || {
        format!("{member} asks for votes in {term} with last entry {last}, and asked with {earlier} before")
    })
}

/// A vote is given.
pub(crate) fn check_vote(
    ghost: &Ghost,
    model: &MemberModel,
    candidate: Member,
    answer: &VoteAnswer,
) -> Result<(), Failure> {
    if answer.decision == VoteDecision::GrantedUnchecked {
        return Ok(()); // The voter compared no logs.
    }
    let (member, term) = (model.member, answer.term);
    let of_term = ghost.terms.get(&term);
    let Some(last) = of_term.and_then(|of_term| of_term.candidates.get(&candidate)) else {
        return fail(NAME, format!("{member} votes for {candidate} in {term}, which never asked"));
    };
    let leader = ghost.leaders.of(term);
    let comparable = leader.is_none_or(|leader| leader == candidate)
        && model.vote_at_boot != Some((term, candidate))
        && model.image.term() <= term;
    let own = model.image.log.last_below(term);
    holds(!comparable || *last >= own, NAME, || {
        format!("{member} votes in {term} for {candidate}, whose log ends at {last}; its own has {own}")
    })
}

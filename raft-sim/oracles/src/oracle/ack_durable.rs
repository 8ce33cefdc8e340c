//! "If successful, the follower's log is identical to the leader's own log up through the new entries" (Raft §5.3), and these
//! entries are on stable storage "before responding" (figure 2).

use raft_core::message::{AppendAcknowledgement, Message};
use raft_core::{Index, Member, Term};

use super::ghost::{Ghost, Told};
use super::member_model::MemberModel;
use super::{Failure, fail, holds};

const NAME: &str = "ack-durable";

/// Checks a message that may leave only when its sender's term is durable.
pub(crate) fn gated(model: &MemberModel, message: &Message) -> Result<(), Failure> {
    let durable = model.image.term();
    holds(message.term() <= durable, NAME, || {
        format!("{} says {} in {}; its disk has only {durable}", model.member, message.name(), message.term())
    })
}

/// A follower acknowledges entries. If the term of the acknowledgement is over on the follower's medium, the entries may be
/// truncated by now. They are not checked then.
pub(crate) fn check_acknowledgement(
    ghost: &Ghost,
    model: &MemberModel,
    answer: &AppendAcknowledgement,
) -> Result<(), Failure> {
    let AppendAcknowledgement { term, matched, .. } = *answer;
    if matched == Index(0) {
        return Ok(());
    }
    let member = model.member;
    let told = ghost.leader_entry(term, matched);
    // Every later leader has the committed entries, and snapshots hold no others. A snapshot of an earlier leader that is installed in this
    // term confirms the entries that are on the disk already.
    let is_covered = model.image.snapshot.as_ref().is_some_and(|snapshot| matched <= snapshot.last.index);
    let held = model.image.log.get(matched);
    let is_committed = is_covered || (held.is_some() && held == ghost.committed.get(matched));
    if told == Told::Never && is_committed {
        return Ok(());
    }
    if told == Told::Never {
        let what = format!("{member} acknowledges {matched} in {term}; its leader sent nothing so far");
        return fail(NAME, what);
    }
    check_medium(model, answer, told)
}

/// The acknowledged entry is on the medium, and it is the leader's.
pub(crate) fn check_medium(
    model: &MemberModel,
    answer: &AppendAcknowledgement,
    told: Told,
) -> Result<(), Failure> {
    let AppendAcknowledgement { term, matched, .. } = *answer;
    let member = model.member;
    if model.image.term() > term {
        return Ok(());
    }
    let Some(held) = model.image.log.get(matched) else {
        let end = model.image.log.end();
        return fail(NAME, format!("{member} acknowledges {matched} in {term}; its medium ends at {end}"));
    };
    holds(told == Told::Implied || told == Told::Term(held.term), NAME, || {
        let (theirs, sent) = (held.term, if let Told::Term(sent) = told { sent } else { Term(0) });
        format!(
            "{member} acknowledges {matched} in {term}: on its medium it is of {theirs}, the leader's is of {sent}"
        )
    })
}

/// Stores an acknowledgement as a promise of the member, and as its match index in the leader's term.
pub(crate) fn remember(ghost: &mut Ghost, model: &mut MemberModel, term: Term, matched: Index) {
    let of_term = ghost.term_mut(term).acknowledged.entry(model.member).or_default();
    *of_term = matched.max(*of_term);
    if term > model.acknowledged.term {
        model.acknowledged = raft_core::LogId { term, index: matched };
    } else if term == model.acknowledged.term {
        model.acknowledged.index = matched.max(model.acknowledged.index);
    }
}

/// Whether a leader after `term` sent an entry at `index` whose term is not `of`. Only then may a member discard an acknowledged
/// entry (Raft §5.3).
pub(crate) fn conflicts(ghost: &Ghost, term: Term, index: Index, of: Term) -> Option<Member> {
    ghost
        .terms
        .range(term.next()..)
        .filter(|(_, later)| later.told.get(&index).is_some_and(|told| *told != of))
        .find_map(|(later, _)| ghost.leaders.of(*later))
}

//! A member whose disk lost promised data does not campaign, and marks each vote as given without a comparison of logs, until its
//! log is whole again. Otherwise voters that lost a committed entry could elect a leader without it (protocol-aware recovery,
//! FAST '18). The count of such votes is in `election_safety`.

use raft_core::journal::RecoveryReport;
use raft_core::message::{AbstentionAnswer, Envelope, Message, VoteDecision};
use raft_core::{HardState, Index};

use super::durability::Recovered;
use super::ghost::Ghost;
use super::image::Log;
use super::member_model::MemberModel;
use super::{Failure, holds, words};

const NAME: &str = "abstaining";

/// A vote or a campaign leaves. A vote that compared the logs must wait until the end of the abstention is durable. Messages of a
/// pre-vote wait for less: they may leave once a leader has answered this boot, because the abstention can then have ended in
/// memory.
pub(crate) fn check_sent(ghost: &Ghost, model: &MemberModel, message: &Message) -> Result<(), Failure> {
    let compares = |decision| decision == VoteDecision::Granted;
    let waits = if let Message::VoteAnswer(answer) = message {
        compares(answer.decision)
    } else if let Message::PreVoteAnswer(answer) = message {
        compares(answer.decision) && !is_answered(ghost, model)
    } else if let Message::PreVote(_) = message {
        !is_answered(ghost, model)
    } else {
        matches!(message, Message::RequestVote(_))
    };
    holds(!waits || !model.image.abstaining(), NAME, || {
        format!("{} abstains, and says {} in {}", model.member, message.name(), message.term())
    })
}

/// A leader answers a damaged member with the length of its log.
pub(crate) fn note_answer(ghost: &mut Ghost, envelope: &Envelope, answer: &AbstentionAnswer) {
    let target = ghost.repairs.entry((envelope.to, envelope.to_boot)).or_insert(answer.last);
    *target = answer.last.min(*target);
}

/// A newer hard state is durable. The abstention may end only after a leader answered this boot and the log has reached the
/// answered length. Whatever the leader said, the log must again have the committed entries that it had before the damage, as far as
/// a leader of the member's term or an earlier one committed them.
pub(crate) fn replaced(
    ghost: &Ghost,
    model: &MemberModel,
    old: &HardState,
    new: &HardState,
) -> Result<(), Failure> {
    if !old.abstaining || new.abstaining {
        return Ok(());
    }
    let held = |log: &Log| log.first_lost_in(&ghost.committed).map_or(log.end(), Index::previous);
    let had = model.remembered.iter().map(held).max().unwrap_or_default();
    let lost = had.min(ghost.advances.last_before(new.term.next()).unwrap_or_default().0);
    holds(held(&model.image.log) >= lost, NAME, || {
        let member = model.member;
        format!("{member} ends its abstention, and lacks committed entries through {lost} that it had")
    })?;
    let target = ghost.repairs.get(&(model.member, model.boot));
    holds(target.is_some_and(|target| *target <= model.longest), NAME, || {
        let (member, longest, target) = (model.member, model.longest, words::or_none(target));
        format!("{member} ends its abstention with a log to {longest}; the leader's end: {target}")
    })
}

/// A recovery found damage: the member must abstain before any repair.
pub(crate) fn recovered(found: &Recovered, report: &RecoveryReport) -> Result<(), Failure> {
    holds(report.damaged_at.is_none() || found.state.abstaining, NAME, || {
        let file = words::or_none(report.damaged_at.as_ref().map(|(file, _)| file));
        format!("{} recovers from damage in {file} and does not abstain", found.member)
    })
}

fn is_answered(ghost: &Ghost, model: &MemberModel) -> bool {
    ghost.repairs.contains_key(&(model.member, model.boot))
}

//! "Each server will vote for at most one candidate in a given term" (Raft §5.2), and "updated on stable storage before
//! responding to RPCs" (figure 2): a vote is on the medium before its message leaves.

use raft_core::message::RequestVote;
use raft_core::{Member, Term};

use super::member_model::MemberModel;
use super::{Failure, fail, holds, words};

const NAME: &str = "vote-durable";

/// A candidate requests votes: its own vote and its whole log must be durable. Otherwise it could send the request, crash before
/// the sync, and campaign again in the same term with a shorter log. The votes could then elect a leader that lacks a committed
/// entry.
pub(crate) fn check_request(model: &MemberModel, request: &RequestVote) -> Result<(), Failure> {
    check_vote(model, request.term, model.member)?;
    if model.image.term() > request.term {
        return Ok(()); // The log may have changed in the later term.
    }
    let durable = model.image.log.last();
    holds(durable == request.last, NAME, || {
        let MemberModel { member, .. } = model;
        format!("{member} asks for votes with last entry {}, its medium ends at {durable}", request.last)
    })
}

/// A member votes. A vote of an earlier term counts if it was ever durable, because nothing revokes it.
pub(crate) fn check_vote(model: &MemberModel, term: Term, candidate: Member) -> Result<(), Failure> {
    let member = model.member;
    match model.image.votes.get(&term) {
        Some(vote) if *vote == candidate => Ok(()),
        Some(vote) => fail(
            NAME,
            format!("{member} says its vote in {term} is {candidate}'s; on its medium it is {vote}'s"),
        ),
        None => {
            let hard = words::record(&model.image.hard);
            fail(NAME, format!("{member} votes for {candidate} in {term}; its medium says {hard}"))
        }
    }
}

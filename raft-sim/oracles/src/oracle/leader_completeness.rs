//! The evidence for leader completeness. A candidate requests votes only after its log is durable, so the medium has the leader's
//! log at its election.

use raft_core::{Index, Term};

use super::Failure;
use super::ghost::Ghost;
use super::member_model::MemberModel;

/// A member sends a leader's message for the first time in this term.
pub(crate) fn elected(ghost: &Ghost, model: &MemberModel, term: Term) -> Result<(), Failure> {
    let has =
        |through, ()| model.image.log.slice(Index(1), through) == ghost.committed.slice(Index(1), through);
    Ok(ghost.advances.check_leader(model.member, term, has)?)
}

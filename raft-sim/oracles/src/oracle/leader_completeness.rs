//! "If a log entry is committed in a given term, then that entry will be present in the logs of the leaders for all
//! higher-numbered terms" (Raft figure 3).
//!
//! A candidate requests votes only after its log is durable, so the medium has the leader's log at its election. An entry that a
//! *later* term committed may be missing, because votes can take long to arrive.

use raft_core::{Index, Term};

use super::ghost::Ghost;
use super::member_model::MemberModel;
use super::{Failure, fail, holds};

const NAME: &str = "leader-completeness";

/// A member sends a leader's message for the first time in this term.
pub(crate) fn elected(ghost: &Ghost, model: &MemberModel, term: Term) -> Result<(), Failure> {
    let through = ghost.committed_before(term);
    if through == Index(0) {
        return Ok(());
    }
    let (member, log) = (model.member, &model.image.log);
    let (Some(own), Some(committed)) =
        (log.slice(Index(1), through), ghost.committed.slice(Index(1), through))
    else {
        let last = log.last();
        return fail(NAME, format!("{member} leads in {term} with a log to {last}; {through} is committed"));
    };
    let same = own.iter().zip(committed).take_while(|(own, committed)| own == committed).count();
    holds(same == own.len(), NAME, || {
        format!("{member} leads in {term} and lacks the committed entry i{}", same + 1)
    })
}

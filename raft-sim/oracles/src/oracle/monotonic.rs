//! Values that only grow: the current term ("increases monotonically", Raft figure 2), the commit index that a leader reports,
//! the boot, and the records of hard state on the medium.

use raft_core::message::Message;
use raft_core::{Boot, Index, Term};

use super::ghost::Ghost;
use super::image::HardRecord;
use super::member_model::MemberModel;
use super::{Failure, holds, words};

const NAME: &str = "monotonic";

/// A message that waited for its term to be durable leaves. Terms do not go back, even across restarts.
pub(crate) fn gated(model: &mut MemberModel, message: &Message) -> Result<(), Failure> {
    let (earlier, term) = (model.promised_term, message.term());
    holds(term >= earlier, NAME, || {
        format!("{} says {} in {term}, and was in {earlier} before", model.member, message.name())
    })?;
    model.promised_term = term;
    Ok(())
}

/// A leader reports its commit index. All followers get the same one.
pub(crate) fn reported(
    ghost: &mut Ghost,
    model: &MemberModel,
    term: Term,
    commit: Index,
) -> Result<(), Failure> {
    let last = &mut ghost.term_mut(term).commit;
    let earlier = std::mem::replace(last, commit);
    holds(commit >= earlier, NAME, || {
        format!("{}, leader of {term}, reports commit {commit} after {earlier}", model.member)
    })
}

/// A recovery ends.
pub(crate) fn booted(model: &MemberModel, boot: Boot) -> Result<(), Failure> {
    holds(boot > model.boot, NAME, || format!("{} recovers as {boot} after {}", model.member, model.boot))
}

/// A newer hard state is durable.
pub(crate) fn replaced(model: &MemberModel, old: &HardRecord, new: &HardRecord) -> Result<(), Failure> {
    holds(new.state.term >= old.state.term && new.boot >= old.boot, NAME, || {
        let (old, new) = (words::hard_state(&old.state), words::hard_state(&new.state));
        format!("{} replaces its durable {old} by {new}", model.member)
    })
}

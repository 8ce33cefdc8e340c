//! "Only log entries from the leader's current term are committed by counting replicas; once an entry from the current
//! term has been committed in this way, then all prior entries are committed indirectly" (Raft §5.4.2).

use std::sync::Arc;

use raft_core::{Configuration, Index, Term};

use super::ghost::{Ghost, is_held};
use super::member_model::MemberModel;
use super::{Failure, fail};

const NAME: &str = "commit-quorum";

/// A member treats everything through `commit` as committed: it sends this in a message of `term`, or applies the entries. The
/// commit index must come from an earlier message, or from the member's own count as a leader in this or an earlier term.
pub(crate) fn committed(
    ghost: &mut Ghost,
    models: &[MemberModel],
    speaker: &MemberModel,
    term: Term,
    commit: Index,
) -> Result<(), Failure> {
    if commit <= ghost.committed.end() {
        return Ok(());
    }
    let member = speaker.member;
    let Some((of, by)) = counted(ghost, speaker, term, commit) else {
        let known = ghost.committed.end();
        let what = format!(
            "{member} in {term} takes {commit} as committed (known: {known}) without a quorum that acknowledged \
             an entry of its own term there or above"
        );
        return fail(NAME, what);
    };
    let from = ghost.committed.end().next();
    // A log that was lost may have had other entries there, and together with those that are about to be replaced they may look like a
    // quorum. So the speaker's own disk comes first, and then what is on a disk now.
    let present = std::iter::once(speaker).chain(models).map(|model| &model.image.log);
    let remembered = models.iter().flat_map(|model| &model.remembered);
    let mut candidates = present.chain(remembered).filter_map(|log| log.slice(from, commit));
    let Some(entries) = candidates.find(|entries| is_held(&by, models, from, entries)) else {
        let what = format!("{member} in {term} takes {commit} as committed; no quorum has it on disk");
        return fail(NAME, what);
    };
    for held in entries {
        ghost.committed.push(*held);
    }
    ghost.advances.observe(member, of, commit, ())?;
    ghost.committed_by = by;
    Ok(())
}

/// The term, led by the speaker, whose acknowledgements commit everything through `commit`, and the configuration that they are a
/// quorum of. The commit index outlives a term, so earlier terms count too, but each one with its own acknowledgements only. If the
/// leader of term 4 gets an acknowledgement of an entry of term 2, this does not commit the entry (Raft figure 8).
fn counted(
    ghost: &Ghost,
    speaker: &MemberModel,
    term: Term,
    commit: Index,
) -> Option<(Term, Arc<Configuration>)> {
    let spoken = ghost.leaders.iter().rev().filter(|(of, leader)| *of <= term && *leader == speaker.member);
    let mut led = ghost.led_silently(speaker).into_iter().chain(spoken.map(|(of, _)| of));
    led.find_map(|of| ghost.committing(speaker, of, commit).map(|by| (of, by.clone())))
}

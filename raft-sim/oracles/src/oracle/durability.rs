//! State is on stable storage "before ... responding to RPCs" (Raft figure 2), so a restart finds every promise. Acknowledged
//! entries, votes and terms are there, or the damage is known and the member abstains.

use raft_core::snapshot::SnapshotMeta;
use raft_core::{Boot, HardState, Index, LogId, Member, RestoreError, Term};

use super::ghost::{Ghost, is_held};
use super::image::{Image, Log, last_covered};
use super::member_model::MemberModel;
use super::{Failure, ack_durable, fail, holds, words};

const NAME: &str = "committed-never-lost";

/// The durable log changed from `before` to the model's present log, by writes or by a recovery. Returns the index through which
/// the member's last acknowledgement still binds it.
pub(crate) fn changed(ghost: &Ghost, model: &MemberModel, before: &Log) -> Result<Index, Failure> {
    let (member, acknowledged) = (model.member, model.acknowledged);
    let Some(lost) = before.first_lost_in(&model.image.log) else {
        return Ok(acknowledged.index);
    };
    // A member outside of the quorum that committed the entry may hold it by chance. A late append from a leader before that
    // quorum's term may then rightly replace it. Its own later term may be durable before the replacement is. A leader of that
    // term or a later one never loses the entry. If the member had acknowledged the entry to such a leader, the last rule below
    // finds the loss.
    let term = model.image.hard.map_or(Term(0), |hard| hard.state.term);
    let now = model.image.log.get(lost);
    let is_loss = ghost.advances.term_of_commit(lost).is_some_and(|committing| {
        let has_led = ghost.leaders.iter().any(|(of, leader)| of >= committing && leader == member);
        term >= committing && (has_led || now.is_none_or(|now| now.term >= committing))
    });
    if is_loss && before.get(lost) == ghost.committed.get(lost) {
        return fail(NAME, format!("{member} no longer has the committed {lost} on its medium"));
    }
    if model.image.log.get(lost).is_some_and(|now| ghost.committed.get(lost) == Some(now)) {
        // The committed entry replaced another one.
        return Ok(acknowledged.index.min(lost.previous()));
    }
    let of = before.get(lost).map(|held| held.term).unwrap_or_default();
    let bound = lost <= acknowledged.index;
    if bound && ack_durable::conflicts(ghost, acknowledged.term, lost, of).is_none() {
        let (term, through) = (acknowledged.term, acknowledged.index);
        let what = format!(
            "{member} no longer has {lost} of {of}; it acknowledged {through} in {term}, and no later leader \
             sent another entry there"
        );
        return fail(NAME, what);
    }
    Ok(acknowledged.index.min(lost.previous()))
}

/// The state that a recovery gave to the core.
#[derive(Clone, Debug)]
pub(crate) struct Recovered {
    /// The owner of the disk.
    pub(crate) member: Member,
    /// The new boot.
    pub(crate) boot: Boot,
    /// The hard state.
    pub(crate) state: HardState,
    /// The entry before the first entry of the log.
    pub(crate) base: LogId,
    /// The log, from index 1 on in every case.
    pub(crate) log: Log,
    /// The last entry of the log, as the recovery reports it.
    pub(crate) last: LogId,
    /// The snapshot from which the node starts.
    pub(crate) snapshot: Option<SnapshotMeta>,
}

/// A recovery ends with `found`, and `medium` is the content of the files. Every vote and term must be there, and nothing may
/// depend on bytes that a power loss can destroy.
pub(crate) fn recovered(model: &MemberModel, found: &Recovered, medium: &Image) -> Result<(), Failure> {
    let (member, state) = (model.member, found.state);
    let end = found.log.last();
    holds(end == found.last, NAME, || {
        format!("{member} recovers a log to {}, whose entries end at {end}", found.last)
    })?;
    let term = state.term.max(end.term);
    holds(term >= model.promised_term, NAME, || {
        format!("{member} recovers in {term}, but had sent a message in {}", model.promised_term)
    })?;
    if let Some((voted, candidate)) = model.granted {
        holds(state.term != voted || state.vote == Some(candidate), NAME, || {
            let vote = words::or_none(state.vote);
            format!("{member} recovers in {voted} with the vote {vote}, and voted for {candidate}")
        })?;
    }
    if model.rotted {
        return Ok(());
    }
    holds(found.log == medium.log, NAME, || {
        let durable = medium.log.last();
        format!("{member} recovers with a log to {end}; its medium has one to {durable}, or other entries")
    })?;
    let hard = medium.hard;
    holds(hard.is_some_and(|hard| hard.state == state && hard.boot == found.boot), NAME, || {
        let (state, hard) = (words::hard_state(&state), words::record(&hard));
        format!("{member} recovers as {} with {state}; its medium says {hard}", found.boot)
    })
}

/// A recovery after damage: every acknowledged entry is there, or the member abstains.
pub(crate) fn damaged(ghost: &Ghost, model: &MemberModel, before: &Log) -> Result<Index, Failure> {
    let bound = model.acknowledged.index;
    let Some(lost) = before.first_lost_in(&model.image.log) else {
        return Ok(bound);
    };
    if model.image.abstaining() {
        return Ok(bound.min(lost.previous()));
    }
    changed(ghost, model, before)
}

/// At the end of the run, the medium is read from the beginning. It must have the state that the oracles saw sync by sync.
pub(crate) fn finished(model: &MemberModel, medium: &Image) -> Result<(), Failure> {
    let MemberModel { member, image, .. } = model;
    let same = image.log == medium.log && image.hard == medium.hard && image.snapshot == medium.snapshot;
    holds(same, NAME, || {
        let (seen, found) = (image.log.last(), medium.log.last());
        let (hard, now) = (words::record(&image.hard), words::record(&medium.hard));
        let (snapshot, whole) = (last_covered(&image.snapshot), last_covered(&medium.snapshot));
        format!(
            "{member} synced a log to {seen}, a snapshot of {snapshot} and {hard}; its medium has {found}, \
             {whole} and {now}"
        )
    })
}

/// The medium of a running, undamaged member can't be read.
pub(crate) fn unreadable(model: &MemberModel, error: &RestoreError) -> Result<(), Failure> {
    fail(NAME, format!("the medium of {} can't be read: {error}", model.member))
}

/// Every `stride`-th committed entry, from the last one down, must be with a quorum of the configuration that committed the last
/// one. Members count if they held the entry until a damage that is not repaired.
pub(crate) fn survey(ghost: &Ghost, models: &[MemberModel], stride: u64) -> Result<(), Failure> {
    let end = ghost.committed.end();
    let mut index = end;
    while let Some(held) = ghost.committed.get(index) {
        holds(is_held(&ghost.committed_by, models, index, &[held]), NAME, || {
            format!("the committed {index} is no longer with a quorum (committed: {end})")
        })?;
        index = Index(index.0.saturating_sub(stride));
    }
    Ok(())
}

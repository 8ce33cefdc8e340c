//! A way out when most voters are lost for ever.

use alloc::boxed::Box;
use alloc::vec;
use alloc::vec::Vec;
use core::fmt;

use super::{DiskOp, Journal, StopMarker, Unfinished};
use crate::collections::inserted;
use crate::entry::{Entry, Payload};
use crate::error::RestoreError;
use crate::heard::News;
use crate::membership::Configuration;
use crate::types::{Epoch, Index, LogId, Term};
use crate::write::{HardState, Persist, Restored, Write, WriteNumber};

/// The report of a forced bootstrap from one member's data: what is kept and what may be lost. Show it to the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use = "nothing has changed before the operations are performed"]
pub struct FoundedAnew {
    /// The new epoch.
    pub epoch: Epoch,
    /// The membership before the bootstrap. Wipe the disks of all other members and add them as new members, with the
    /// new epoch in the [`Identity`](crate::Identity) of their new directories.
    pub before: Configuration,
    /// The last entry that is kept. Later entries are lost, even if they were acknowledged to clients.
    pub last: LogId,
    /// The commit index that this member knew. The kept entries after it count as committed from now on, even if
    /// clients were told that they are lost.
    pub known_commit: Index,
    /// Whether the member was abstaining, which has two possible causes. If its disk was damaged or rolled back and not
    /// yet repaired, it may also lack entries below `last`. If it had stopped because its epoch was over
    /// ([`StopReason::EpochOver`](crate::replica::StopReason::EpochOver)), it lacks nothing.
    pub abstained: bool,
    /// The operations to perform on the data directory, in order. After a crash partway through, repeat the forced
    /// bootstrap from the start.
    pub ops: Vec<DiskOp>,
}

impl FoundedAnew {
    /// Whether damage has left no entry and no state. The forced bootstrap would remove the files, and begin an empty cluster.
    #[must_use]
    pub fn has_lost_all(&self) -> bool {
        self.abstained && self.last.index == Index(0)
    }
}

impl fmt::Display for FoundedAnew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let FoundedAnew { epoch, before, last, known_commit, abstained, ops: _ } = self;
        writeln!(f, "a forced bootstrap begins epoch {}, from what this member has", epoch.0)?;
        if self.has_lost_all() {
            writeln!(f, "kept: NOTHING, since no state and no beginning of the log is intact")?;
        } else {
            writeln!(
                f,
                "kept: everything through entry {last}; later writes are lost, though clients may have got answers"
            )?;
        }
        writeln!(
            f,
            "known to be committed: through entry {known_commit}; what comes after it counts as committed from now on"
        )?;
        if *abstained {
            writeln!(f, "this disk was damaged, rolled back or out of date: it may lack earlier writes")?;
        }
        write!(f, "members until now:")?;
        before.members().try_for_each(|member| write!(f, " {}", member.id.0))?;
        write!(f, "; add the others as new members, with new directories")
    }
}

/// Plans a forced bootstrap, which makes this member the only voter of a new epoch. **Acknowledged writes may be
/// lost.**
///
/// Use this only after a majority of the voters is permanently lost, not merely unreachable. Of the surviving members,
/// choose the one whose log has the highest last entry ([`Restored::last`]). Afterwards, add other members as usual
/// with [`change_membership`](crate::Raft::change_membership).
///
/// All members of the cluster must be stopped. `journal` and `restored` come from
/// [`Recovery::salvage`](super::Recovery::salvage), or from an ordinary recovery. Perform the returned operations, and
/// then start the member normally. `random` is a random number, so that two members that are both bootstrapped by
/// mistake get different epochs.
///
/// All sessions expire. This function needs no state machine, which has two drawbacks: **the indexes of lost entries
/// are reused**, and a store that is ahead of its log stays ahead. [`ForcedBootstrap`](crate::replica::ForcedBootstrap) has neither
/// drawback.
///
/// Old members that come back stop as soon as they reach a member of the new epoch, **even if they were healthy and
/// only partitioned**. If the bootstrap was a mistake, shut down the new cluster, and force another bootstrap from the
/// most up-to-date old member. Old members that reach no member of the new epoch can continue as a second cluster if
/// they are a majority of the old cluster. Nothing can prevent that, so wipe their disks.
///
/// # Errors
/// [`RestoreError::NoMember`]. After an error, there are no operations to perform.
pub fn found_anew(journal: Journal, restored: &Restored, random: u64) -> Result<FoundedAnew, RestoreError> {
    let founding = Founding::anew(restored, random)?;
    let payload = Payload::Configuration(Box::new(founding.configuration.clone()));
    let entry = Entry { term: founding.term, index: restored.last().index.next(), payload };
    let ops = founding.ops(journal, restored, Write { append: vec![entry].into(), ..Write::default() });
    Ok(founding.report(restored, ops))
}

/// The term and the members with which a cluster begins, or begins again.
#[derive(Clone, Debug)]
pub(crate) struct Founding {
    pub(crate) term: Term,
    pub(crate) configuration: Configuration,
}

impl Founding {
    /// This member alone, in a new epoch.
    pub(crate) fn anew(restored: &Restored, random: u64) -> Result<Founding, RestoreError> {
        let before = restored.configuration();
        let (me, old) = (restored.identity().member, restored.hard_state());
        // Damage may have taken the configuration that has added it. If it has taken all entries, the report says that nothing is kept.
        if !before.names(me) && !old.abstaining {
            return Err(RestoreError::NoMember);
        }
        let epoch = restored.epoch.max(before.epoch).after(random, old.abstaining);
        let addresses = before.addresses.iter().filter(|(member, _)| **member == me);
        let configuration = Configuration {
            addresses: inserted(addresses.map(|(member, address)| (*member, address.clone()))),
            epoch,
            feature_level: before.feature_level,
            ..Configuration::of_voters([me])
        };
        Ok(Founding { term: old.term.max(restored.last().term).next(), configuration })
    }

    /// The founding members of a new cluster, in about this term. New members accept only terms that are near their own.
    pub(crate) fn first(restored: &Restored, term: Term) -> Founding {
        let term = term.clamp(Term(1), Term(Term::AHEAD_MAX / 2)).max(restored.hard_state().term);
        Founding { term, configuration: restored.configuration().clone() }
    }

    /// The operations that make it durable. `first` has the configuration, in an entry or in a snapshot.
    pub(crate) fn ops(&self, mut journal: Journal, restored: &Restored, first: Write) -> Vec<DiskOp> {
        let at_peace = HardState { term: self.term, ..HardState::default() };
        // A damaged member abstains until it is alone: in the old epoch its vote would be worth nothing.
        let abstaining = restored.hard_state().abstaining;
        let alone = Write { hard_state: Some(HardState { abstaining, ..at_peace }), ..first };
        let at_peace = Write { hard_state: Some(at_peace), ..Write::default() };
        let mut ops = Vec::new();
        for (number, write) in (1..).zip([alone, at_peace]) {
            let news = News { commit: known_commit(restored), heard: Some([].into()), ..News::default() };
            journal.submit(Persist { boot: restored.boot(), number: WriteNumber(number), write, news });
            ops.extend(journal.poll_batch().expect("a write is queued, and no batch is under way").ops);
            let _ = journal.handle_batch_done(); // No node waits for the proof.
        }
        if self.configuration.epoch > restored.epoch {
            super::epoch::write(self.configuration.epoch, &mut ops);
        }
        if journal.has_stop_marker {
            ops.extend(StopMarker::removal());
        }
        ops.extend(journal.unfinished.into_iter().flat_map(Unfinished::end));
        ops
    }

    pub(crate) fn report(&self, restored: &Restored, ops: Vec<DiskOp>) -> FoundedAnew {
        FoundedAnew {
            epoch: self.configuration.epoch,
            before: restored.configuration().clone(),
            last: restored.last(),
            known_commit: known_commit(restored),
            abstained: restored.hard_state().abstaining,
            ops,
        }
    }
}

/// A damaged log may end before the commit index, which must not come to mean the new entries there.
fn known_commit(restored: &Restored) -> Index {
    let covered = restored.snapshot().map_or(Index(0), |snapshot| snapshot.last.index);
    restored.knowledge().commit.min(restored.last().index).max(covered)
}

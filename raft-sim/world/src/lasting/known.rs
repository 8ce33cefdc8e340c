//! Defects that are not mended yet. They narrow nothing: a run that has one fails, and a hunt counts it apart.
//!
//! A failure is put down to a defect if the same plan passes without any one of the circumstances that the defect needs.
//!
//! Each count is therefore an upper bound, and can hide another defect with the same circumstances.

use super::availability::OUTAGE;
use crate::steps::{Fault, Links, Move, Task, Walk};
use crate::world::Walked;

/// A defect that `docs/reference/known-issues.md` lists.
#[derive(Clone, Copy, Debug)]
pub struct KnownDefect {
    /// Its name there. `raft-sim/bugs/defects/lasting/` has a plan of this name that shows it.
    pub name: &'static str,
    /// Each picks the steps that make up one of its circumstances.
    needs: &'static [fn(Move) -> bool],
    /// Whether it can stop the writes at all machines.
    stops_all: bool,
}

/// All of them, the narrowest first.
pub const KNOWN_DEFECTS: &[KnownDefect] = &[
    KnownDefect { name: "slow-leader", needs: &[slows_disk, adds_voter], stops_all: true },
    KnownDefect { name: "out-of-reach", needs: &[strikes_single_links], stops_all: false },
];

fn slows_disk(what: Move) -> bool {
    matches!(what, Move::Fault(Fault::DiskSlow(_) | Fault::DiskNarrow(_)))
}

fn adds_voter(what: Move) -> bool {
    matches!(what, Move::Task(Task::Add | Task::AddAndPromote | Task::Replace(_) | Task::ReplaceInPlace(_)))
}

fn strikes_single_links(what: Move) -> bool {
    let Move::Fault(Fault::Cut(links) | Fault::Delay(links, _)) = what else { return false };
    matches!(links, Links::With(_) | Links::To(_) | Links::Graph(_))
}

/// The known defect that explains the failure of a walk. Only a failure of `availability` can have one.
pub(crate) fn known_defect(
    walk: &Walk,
    failed: &Walked,
    run: &dyn Fn(&Walk) -> Walked,
) -> Option<&'static str> {
    failed.breach.as_ref().filter(|failure| failure.oracle == "availability" && walk.lasting.is_some())?;
    let passes_without = |is_needed: &fn(Move) -> bool| {
        let mut other = walk.clone();
        other.steps.retain(|step| !is_needed(step.what));
        run(&other).breach.is_none()
    };
    let explains = |defect: &&KnownDefect| {
        let has_all = defect.needs.iter().all(|is_needed| walk.steps.iter().any(|step| is_needed(step.what)));
        let fits = defect.stops_all || failed.log.counts.get(OUTAGE) == 0;
        fits && has_all && defect.needs.iter().all(passes_without)
    };
    KNOWN_DEFECTS.iter().find(explains).map(|defect| defect.name)
}

//! Defects that are not mended yet. They narrow nothing: a run that has one fails, and a hunt counts it apart.
//!
//! A failure is put down to a defect if the same plan passes without any one of the circumstances that the defect needs.
//!
//! Each count is therefore an upper bound, and can hide another defect with the same circumstances.

use crate::availability::OUTAGE;
use crate::plan::{Links, Plan, Trouble, Work};
use crate::run::{Report, Runner};

/// A defect that `docs/reference/known-issues.md` lists.
#[derive(Clone, Copy, Debug)]
pub struct KnownDefect {
    /// Its name there. `raft-sim/bugs/defects/outside/` has a plan of this name that shows it.
    pub name: &'static str,
    /// Each takes one of its circumstances out of a plan.
    needs: &'static [fn(&mut Plan)],
    /// Whether it can stop the writes at all machines.
    stops_all: bool,
}

/// All of them, the narrowest first.
pub const KNOWN_DEFECTS: &[KnownDefect] = &[
    KnownDefect { name: "slow-leader", needs: &[without_slow_disks, without_newcomers], stops_all: true },
    KnownDefect { name: "out-of-reach", needs: &[without_faults_of_single_links], stops_all: false },
];

fn without_slow_disks(plan: &mut Plan) {
    plan.faults.retain(|fault| !matches!(fault.what, Trouble::DiskSlow(_) | Trouble::DiskNarrow(_)));
}

fn without_newcomers(plan: &mut Plan) {
    plan.tasks.retain(|task| {
        !matches!(task.what, Work::Add | Work::AddAndPromote | Work::Replace(_) | Work::ReplaceInPlace(_))
    });
}

fn without_faults_of_single_links(plan: &mut Plan) {
    let is_single = |links| matches!(links, Links::With(_) | Links::To(_) | Links::Graph(_));
    plan.faults
        .retain(|fault| !matches!(fault.what, Trouble::Cut(it) | Trouble::Delay(it, _) if is_single(it)));
}

/// The known defect that explains the failure of a plan. Only a failure of `availability` can have one.
#[must_use]
pub fn known_defect(plan: &Plan, report: &Report, run: &Runner<'_>) -> Option<&'static str> {
    report.failure.as_ref().filter(|failure| failure.oracle == "availability")?;
    let explains = |defect: &&KnownDefect| {
        let mut others = vec![plan.clone(); defect.needs.len()];
        others.iter_mut().zip(defect.needs).for_each(|(other, take_out)| take_out(other));
        let fits = defect.stops_all || report.counts.get(OUTAGE) == 0;
        fits && !others.contains(plan) && others.iter().all(|other| run(other).failure.is_none())
    };
    KNOWN_DEFECTS.iter().find(explains).map(|defect| defect.name)
}

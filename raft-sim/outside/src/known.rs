//! Defects that are not mended yet. They narrow nothing: a run that has one fails, and a hunt counts it apart.
//!
//! A failure is put down to a defect if the same plan passes without the circumstance that the defect needs.

use raft_sim_world::subject::Start;

use crate::plan::{Network, Plan};
use crate::world::{Report, run};

/// A defect that `docs/limits.md` lists.
#[derive(Clone, Copy, Debug)]
pub struct KnownDefect {
    /// Its name there. `plans/known/` has a plan of this name that shows it.
    pub name: &'static str,
    /// Takes its circumstance out of a plan.
    remove: fn(&mut Plan),
}

/// All of them.
pub const KNOWN_DEFECTS: &[KnownDefect] = &[KnownDefect {
    name: "flow-control",
    remove: |plan| plan.network = Network { is_stream: plan.network.is_stream, ..Network::FAST },
}];

/// The known defect that explains the failure of a plan. Only a failure of `availability` can have one.
#[must_use]
pub fn known_defect(plan: &Plan, report: &Report, start: &Start<'_>) -> Option<&'static str> {
    report.failure.as_ref().filter(|failure| failure.oracle == "availability")?;
    let mut all = plan.clone();
    let passes = |other: &Plan| other != plan && run(other, start, 0..0).failure.is_none();
    let mut alone = KNOWN_DEFECTS.iter().filter(|defect| {
        let mut without = plan.clone();
        (defect.remove)(&mut without);
        passes(&without)
    });
    if let Some(defect) = alone.next() {
        return Some(defect.name);
    }
    // A plan may have several.
    let mut needed = KNOWN_DEFECTS.iter().filter(|defect| {
        let before = all.clone();
        (defect.remove)(&mut all);
        all != before
    });
    let (first, others) = (needed.next()?, needed.count());
    (others > 0 && passes(&all)).then_some(first.name)
}

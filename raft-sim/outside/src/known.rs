//! Defects that are not mended yet. They narrow nothing: a run that has one fails, and a hunt counts it apart.
//!
//! A failure is put down to a defect if the same plan passes without any one of the circumstances that the defect needs.

use crate::plan::{Links, Network, Plan, Trouble};
use crate::world::{Report, Runner};

/// A defect that `docs/limits.md` lists.
#[derive(Clone, Copy, Debug)]
pub struct KnownDefect {
    /// Its name there. `plans/known/` has a plan of this name that shows it.
    pub name: &'static str,
    /// Each takes one of its circumstances out of a plan.
    needs: &'static [fn(&mut Plan)],
}

/// All of them, the narrowest first.
pub const KNOWN_DEFECTS: &[KnownDefect] = &[
    KnownDefect { name: "out-of-reach", needs: &[without_single_cuts] },
    KnownDefect { name: "far-leader", needs: &[without_late_or_flapping_links, with_a_light_load] },
    KnownDefect { name: "flow-control", needs: &[on_a_fast_network] },
];

fn without_single_cuts(plan: &mut Plan) {
    let is_single = |what| matches!(what, Trouble::Cut(Links::With(_) | Links::To(_) | Links::Graph(_)));
    plan.faults.retain(|fault| !is_single(fault.what));
}

fn without_late_or_flapping_links(plan: &mut Plan) {
    plan.faults.retain(|fault| !matches!(fault.what, Trouble::Delay(..) | Trouble::Flap(..)));
}

fn with_a_light_load(plan: &mut Plan) {
    plan.load.surges.clear();
    plan.load.steady.bytes = plan.load.steady.bytes.min(2_000);
}

fn on_a_fast_network(plan: &mut Plan) {
    plan.network = Network { is_stream: plan.network.is_stream, ..Network::FAST };
}

/// The known defect that explains the failure of a plan. Only a failure of `availability` can have one.
#[must_use]
pub fn known_defect(plan: &Plan, report: &Report, run: &Runner<'_>) -> Option<&'static str> {
    report.failure.as_ref().filter(|failure| failure.oracle == "availability")?;
    let explains = |defect: &&KnownDefect| {
        let mut others = vec![plan.clone(); defect.needs.len()];
        others.iter_mut().zip(defect.needs).for_each(|(other, take_out)| take_out(other));
        !others.contains(plan) && others.iter().all(|other| run(other).failure.is_none())
    };
    KNOWN_DEFECTS.iter().find(explains).map(|defect| defect.name)
}

//! Shrinks a failing run: removes steps, nodes and clients for as long as the *same* rule is still violated.

mod size;
mod walks;

use raft_sim_world::Plan;
use raft_sim_world::run::{FailureReport, RunReport, run_plan};
use raft_sim_world::trace::{counted, plain};
pub use size::Size;
#[doc(hidden)]
pub use walks::shrink_walks;

use crate::story::rule_of;

/// The result of shrinking a failing run.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The size of the run before shrinking.
    pub before: Size,
    /// The smallest run that fails in the same way, with its [plan](RunReport::plan) and its trace.
    pub report: RunReport,
}

/// Shrinks a failing plan until nothing more can be removed, or until `is_over` returns true.
///
/// Passes each smaller run to `on_progress`, without its trace. Returns the smallest run, or `None` if the plan does
/// not fail.
///
/// # Panics
/// If it is a plan of multi-Raft.
#[must_use]
pub fn shrink(
    plan: &Plan,
    is_over: &(dyn Fn() -> bool + Sync),
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    shrink_walks(plan.walks(), &|plan, options| run_plan(&plan.clone().into(), options), is_over, on_progress)
}

/// Whether a failure may show only when the run is over, however early it happened.
fn is_judged_at_end(failure: &FailureReport) -> bool {
    failure.is_of_history() || is_of_machine(failure)
}

/// Whether a user's state machine has failed by itself, or by an invariant. Its log is applied again at the end of a run.
fn is_of_machine(failure: &FailureReport) -> bool {
    let is_users = rule_of(&failure.oracle).is_none_or(|rule| rule.file.starts_with("user/"));
    is_users && failure.oracle != "clients" && !failure.is_of_history()
}

impl Shrunk {
    /// Describes the run before and after shrinking, and its failure.
    #[must_use]
    pub fn paragraph(&self) -> String {
        let (now, failure) = (Size::of(&self.report), failure_line(&self.report));
        format!("before: {}\nnow:    {now}\n{}{failure}", self.before, self.lines_of_plan())
    }

    /// What is left of the plan, as far as the size does not tell it.
    fn lines_of_plan(&self) -> String {
        let Some(walk) = &self.report.trace.walk else { return String::new() };
        format!("the {} walk has {} left\n", walk.schedule_name(), counted(walk.length() as u64, "step"))
    }
}

/// The failure of a run in one line.
#[doc(hidden)]
pub fn failure_line(report: &RunReport) -> String {
    let Some(failure) = &report.failure else { return String::new() };
    format!("[{}] {}: {}", failure.kind.name(), failure.oracle, plain(&failure.what))
}

/// The group and the node at which a run has failed.
#[doc(hidden)]
pub fn place(report: &RunReport) -> String {
    let node = report.culprit().map_or("no single node".to_owned(), |it| format!("node n{}", it.node));
    report.trace.world.group.map_or(node.clone(), |group| format!("group g{group}, {node}"))
}

//! Shrinks a failing run: removes faults, nodes, clients, events and decisions for as long as the *same* rule is still
//! violated.
//!
//! ```text
//! setups.rs      a simpler setup; where the failure needs other decisions then, with other seeds too
//! sketches.rs    one way to a simpler setup: many short runs that are drawn from the parts of a long one
//! decisions.rs   the decisions become a list, and all that the failure does not need get their default answer
//! search.rs      runs candidates on all cores, and says which run is smaller
//! walks.rs       a failure in a walk needs none of that: the walk loses steps
//! candidates.rs  the plans of the other worlds list their own smaller plans
//! size.rs        what is left, in numbers and words
//! ```
//!
//! Simplifying the setup alternates with simplifying the decisions, and each round tries more seeds for a candidate.
//! This gives a good result early, and a better one later. The result does not depend on the number of cores, unless
//! the time limit ends the search.
//!
//! The size of a run is its number of events multiplied by the weight of its setup. A node or a fault may therefore
//! stay if the run would be much longer without it. If more than 48 decisions are left, the file keeps a seed instead
//! of the list. If the failure is a lack of progress, the limits, the timeouts and the pace of the clients are not
//! changed, because even a correct cluster might fail with other values.

pub(crate) mod candidates;
mod decisions;
mod search;
mod setups;
mod size;
mod sketches;
pub(crate) mod walks;

use raft_sim_oracles::failure::{Wanted, wanted};
use raft_sim_world::Plan;
use raft_sim_world::run::{FailureReport, RunOptions, RunReport, WorldKind, run_plan};
use raft_sim_world::trace::plain;
use search::Search;
pub use size::Size;

use crate::story::rule_of;

/// For each turn: how many other seeds a candidate gets.
const SEEDS: [u64; 4] = [1, 7, 31, 127];
/// The first run that is so short gets a list of decisions at once.
const EVENTS_SHORT: u64 = 500;
/// A longer list of decisions tells a person less than a seed does.
const DECISIONS_MAX: usize = 48;
/// More settings than that tell a person nothing.
const SETTINGS_SHOWN: usize = 12;

/// The result of shrinking a failing run.
#[derive(Clone, Debug)]
pub struct Shrunk {
    /// The size of the run before shrinking.
    pub before: Size,
    /// The smallest run that fails in the same way, with its [plan](RunReport::plan) and its trace.
    pub report: RunReport,
}

/// Runs a plan with some options.
#[doc(hidden)]
pub type Run<'a> = &'a (dyn Fn(&Plan, RunOptions) -> RunReport + Sync);

/// Shrinks a failing plan until nothing more can be removed, or until `is_over` returns true.
///
/// Passes each smaller run to `on_progress`, without its trace. Returns the smallest run, or `None` if the plan does
/// not fail.
#[must_use]
pub fn shrink(
    plan: &Plan,
    is_over: &dyn Fn() -> bool,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    shrink_with(&|plan, options| run_plan(plan, &options), plan, is_over, on_progress)
}

/// The same for runs with any state machine.
#[doc(hidden)]
pub fn shrink_with(
    run: Run<'_>,
    plan: &Plan,
    is_over: &dyn Fn() -> bool,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    let traced = |plan: &Plan| run(plan, RunOptions::traced());
    let mut first = traced(plan);
    if first.trace.walk.is_some() && first.failure.is_some() {
        let report = traced(&walks::shrink(run, &first, is_over, on_progress));
        return Some(Shrunk { before: Size::of(&first), report });
    }
    let mut smallest = first.clone();
    first.trace.deployment.has_walks = false; // They would follow each candidate that passes.
    let mut keep = |report: &RunReport| {
        let is_readable = decisions::count(&report.setup).is_none_or(|count| count <= DECISIONS_MAX);
        if is_readable && search::cost(report) < search::cost(&smallest) {
            smallest = report.clone();
            on_progress(report);
        }
    };
    let mut search = Search::new(run, first.clone(), is_over, &mut keep)?;
    // Each other try would cost a whole run, and those of a user's store take long.
    if first.setup.lives == 1 && first.failure.as_ref().is_some_and(is_of_machine) {
        setups::end_early(&mut search);
    }
    let mut branched = None;
    for seeds in SEEDS {
        search.seeds = seeds;
        loop {
            let is_smaller = setups::simplify(&mut search);
            let is_due = !is_smaller || (branched.is_none() && search.best.events <= EVENTS_SHORT);
            if is_due && branched != Some(search.best.plan()) {
                // Other seeds help a setup that still leaves much to chance: the search goes on from there.
                branched = Some(search.best.plan());
                search.branch(decisions::simplify);
            }
            if !is_smaller {
                break;
            }
        }
    }
    // Code that is not deterministic may end otherwise this time.
    let last = Some(traced(&smallest.plan()))
        .filter(|report| search::wanted_of(report) == search::wanted_of(&first));
    Some(Shrunk { before: Size::of(&first), report: last.unwrap_or(first) })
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
    /// Describes the run before and after shrinking, in five lines. A sixth line lists any additions that are left.
    #[must_use]
    pub fn paragraph(&self) -> String {
        let (now, failure) = (Size::of(&self.report), failure_line(&self.report));
        format!("before: {}\nnow:    {now}\n{}{failure}", self.before, self.lines_of_plan())
    }

    /// What is left of the plan, as far as the size does not tell it.
    fn lines_of_plan(&self) -> String {
        if let Some(walk) = &self.report.trace.walk {
            return format!("the walk has {} steps left\n", walk.length());
        }
        if self.report.trace.world.kind != WorldKind::Replica {
            return String::new();
        }
        let setup = &self.report.setup;
        let settings = match &*setup.settings.changed() {
            [] => "none".to_owned(),
            changed if changed.len() > SETTINGS_SHOWN => format!("{} of them", changed.len()),
            changed => changed.join(", "),
        };
        let decisions = match decisions::count(setup) {
            None => format!("those of seed {}", setup.seed),
            Some(0) => "none".to_owned(),
            Some(count) => count.to_string(),
        };
        format!(
            "{}settings that are not the standard: {settings}\ndecisions that are not the default: {decisions}\n",
            self.report.deployment_line(),
        )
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

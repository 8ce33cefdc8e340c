//! Shrinks a failing run: removes steps, faults, nodes and clients for as long as the *same* rule is still violated.
//!
//! ```text
//! walks.rs       a walk loses steps
//! candidates.rs  the plans of the presets `lasting` and `groups` list their own smaller plans
//! setups.rs      a simpler setup for a subject; where the failure needs other decisions then, with other seeds too
//! decisions.rs   its decisions become a list, and all that the failure does not need get their default answer
//! search.rs      runs those candidates on all cores, and says which run is smaller
//! size.rs        what is left, in numbers and words
//! ```
//!
//! For a `Hunt`, simplifying the setup alternates with simplifying the decisions, and each round tries more seeds for a
//! candidate. The size of such a run is its number of events multiplied by the weight of its setup. A node or a fault may
//! therefore stay if the run would be much longer without it. If more than 48 decisions are left, the file keeps a seed
//! instead of the list. The result does not depend on the number of cores, unless the time limit ends the search.

pub(crate) mod candidates;
mod decisions;
mod search;
mod setups;
mod size;
pub(crate) mod walks;

use raft_sim_oracles::failure::{Wanted, wanted};
use raft_sim_world::Plan;
use raft_sim_world::run::{FailureReport, RunOptions, RunReport, WorldKind, run_built_in};
use raft_sim_world::swarm::Setup;
use raft_sim_world::trace::{counted, plain};
use search::{Run, Search};
pub use size::Size;

use crate::story::rule_of;
use crate::worlds::Runner;

/// For each turn: how many other seeds a candidate gets.
const SEEDS: [u64; 4] = [1, 7, 31, 127];
/// The first run that is so short gets a list of decisions at once.
const EVENTS_SHORT: u64 = 500;
/// A longer list of decisions tells a person less than a seed does.
const DECISIONS_MAX: usize = 48;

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
/// If it is the plan of a `Hunt`, which has its own method for this.
#[must_use]
pub fn shrink(
    plan: &Plan,
    is_over: &(dyn Fn() -> bool + Sync),
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    let plan = plan.walks().unwrap_or_else(|error| panic!("{error}"));
    walks::shrink(plan, &|plan, options| run_built_in(plan, &options), is_over, on_progress)
}

/// The same for the run of a subject.
#[doc(hidden)]
pub fn shrink_setup(
    run: &Runner<'_, Setup>,
    setup: &Setup,
    is_over: &dyn Fn() -> bool,
    on_progress: &mut dyn FnMut(&RunReport),
) -> Option<Shrunk> {
    let first = run(setup, RunOptions::traced());
    let mut smallest = Run { setup: setup.clone(), report: first.clone() };
    let start = smallest.clone();
    let mut keep = |found: &Run| {
        let is_readable = decisions::count(&found.setup).is_none_or(|count| count <= DECISIONS_MAX);
        if is_readable && found.cost() < smallest.cost() {
            smallest = found.clone();
            on_progress(&found.report);
        }
    };
    let mut search = Search::new(run, start, is_over, &mut keep)?;
    let mut branched = None;
    for seeds in SEEDS {
        search.seeds = seeds;
        loop {
            let is_smaller = setups::simplify(&mut search);
            let is_due = !is_smaller || (branched.is_none() && search.events() <= EVENTS_SHORT);
            if is_due && branched.as_ref() != Some(search.setup()) {
                // Other seeds help a setup that still leaves much to chance: the search goes on from there.
                branched = Some(search.setup().clone());
                search.branch(decisions::simplify);
            }
            if !is_smaller {
                break;
            }
        }
    }
    // Code that is not deterministic may end otherwise this time.
    let last = Some(run(&smallest.setup, RunOptions::traced()))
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
    /// Describes the run before and after shrinking, and its failure.
    #[must_use]
    pub fn paragraph(&self) -> String {
        let (now, failure) = (Size::of(&self.report), failure_line(&self.report));
        format!("before: {}\nnow:    {now}\n{}{failure}", self.before, self.lines_of_plan())
    }

    /// What is left of the plan, as far as the size does not tell it.
    fn lines_of_plan(&self) -> String {
        let trace = &self.report.trace;
        if let Some(walk) = &trace.walk {
            return format!(
                "the {} walk has {} left\n",
                walk.schedule_name(),
                counted(walk.length() as u64, "step")
            );
        }
        let setup = (trace.world.kind == WorldKind::Replica).then(|| self.report.plan().setup());
        let Some(Ok(setup)) = setup else { return String::new() };
        let decisions = match decisions::count(&setup) {
            None => format!("those of seed {}", setup.seed),
            Some(0) => "none".to_owned(),
            Some(count) => count.to_string(),
        };
        format!("decisions that are not the default: {decisions}\n")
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

//! Runs a subject under faults that last, in a plain `#[test]`.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

pub use raft_sim_outside::Hardship;
use raft_sim_outside::{Plan, Report, run, run_seeds, shrink};
use raft_sim_world::subject::{Capabilities, Start};

use super::panics::quietly;
use super::settings;

/// The count of the requests that had to be done.
const JUDGED: &str = "requests judged: each must be done";

/// Runs a [`Subject`](crate::subject::Subject) under steady load and faults that are never healed, and demands all the time that a healthy
/// majority serves. [`Hunt::lasting`](super::Hunt::lasting) makes one. `docs/availability.md` has the world and its rule.
pub struct Lasting<'s> {
    start: Box<Start<'s>>,
    capabilities: Capabilities,
    seeds: Range<u64>,
    voters: Option<u8>,
    without: Vec<Hardship>,
}

/// A run of [`Lasting`] that has failed. `Display` tells all of it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct LastingFailure {
    /// The seed that has found it.
    pub seed: u64,
    /// The name of the rule, such as `availability`.
    pub rule: String,
    /// What was wrong.
    pub what: String,
    /// The plainest plan that breaks this rule, as JSON for [`Lasting::replay`].
    pub plan: String,
    /// The faults, tasks and leaders of that plan's run, each with its time.
    pub story: Vec<String>,
}

impl<'s> Lasting<'s> {
    pub(super) fn new(
        start: Box<Start<'s>>,
        capabilities: Capabilities,
        seeds: Range<u64>,
        voters: Option<u8>,
    ) -> Lasting<'s> {
        Lasting { start, capabilities, seeds, voters, without: Vec::new() }
    }

    /// Leaves a kind of trouble out. The output says so.
    #[must_use]
    pub fn without(mut self, hardship: Hardship) -> Lasting<'s> {
        self.without.push(hardship);
        self
    }

    /// Runs the seeds on all processors, and prints one line that says what was run.
    ///
    /// # Panics
    /// If a run fails, or no request of any run had to be done.
    pub fn run(&self) {
        let (seeds, mut judged) = (settings::seeds(&self.seeds), 0);
        if let Some(failure) = self.search(seeds.clone(), &mut judged) {
            panic!("{failure}\nTo repeat it: RAFT_SIM_START={} RAFT_SIM_SEEDS=1", failure.seed);
        }
        assert!(judged > 0, "no run had a healthy majority for long enough; run more seeds");
        let without =
            if self.without.is_empty() { String::new() } else { format!(" without {:?}", self.without) };
        println!(
            "{} seeds passed under faults that last{without}: {judged} requests had to be done",
            seeds.end - seeds.start
        );
    }

    /// Runs the seeds until one fails, and returns the first one that does. For a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<LastingFailure> {
        self.search(settings::seeds(&self.seeds), &mut 0)
    }

    /// Runs the JSON of a plan. Returns its failure, if it has one.
    ///
    /// # Errors
    /// What is wrong with the plan, and where.
    pub fn replay(&self, plan: &str) -> Result<Option<LastingFailure>, String> {
        Ok(self.failure_of(&Plan { is_bare: true, ..Plan::from_json(plan.trim_start_matches('\u{feff}'))? }))
    }

    fn search(&self, seeds: Range<u64>, judged: &mut u64) -> Option<LastingFailure> {
        let plan = |seed| Plan::for_subject(seed, &self.capabilities, self.voters, &self.without);
        let mut failed = BTreeMap::new();
        run_seeds(seeds, &|seed| quietly(|| run(&plan(seed), &*self.start, 0..0)), &mut |seed, report| {
            *judged += report.counts.get(JUDGED).unwrap_or(&0);
            failed.extend(report.failure.map(|failure| (seed, failure)));
            failed.is_empty()
        });
        let (seed, first) = failed.pop_first()?;
        let small = quietly(|| shrink(&plan(seed), &*self.start)).and_then(|small| self.failure_of(&small));
        Some(small.unwrap_or_else(|| LastingFailure {
            seed,
            rule: "determinism".to_owned(),
            what: format!("the run has failed ({}), and passes when it is repeated; take time and chance only from `Io`", first.what),
            plan: plan(seed).to_json(),
            story: Vec::new(),
        }))
    }

    fn failure_of(&self, plan: &Plan) -> Option<LastingFailure> {
        let Report { failure, story, .. } = quietly(|| run(plan, &*self.start, 0..0));
        failure.map(|it| LastingFailure {
            seed: plan.seed,
            rule: it.oracle,
            what: it.what,
            plan: plan.to_json(),
            story,
        })
    }
}

impl fmt::Display for LastingFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let LastingFailure { seed, rule, what, plan, story } = self;
        write!(
            f,
            "seed {seed} breaks the rule {rule}: {what}\n\n{}\n\nThe plan, for `replay`:\n{plan}",
            story.join("\n")
        )
    }
}

impl fmt::Debug for Lasting<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Lasting")
            .field("seeds", &self.seeds)
            .field("without", &self.without)
            .finish_non_exhaustive()
    }
}

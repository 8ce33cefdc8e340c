//! Runs a state machine or a subject under faults that last, in a plain `#[test]`.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;

pub use raft_sim_outside::Hardship;
use raft_sim_outside::{Plan, Report, Runner, known_defect, run, run_seeds, shrink};
use raft_sim_world::subject::{Capabilities, Start};

use super::panics::quietly;
use super::settings;

/// The count of the requests that had to be done.
const JUDGED: &str = "requests judged: each must be done";
/// The count that is 1 if a rule that is turned off has ended the run.
pub(super) const ENDED_BY_RULE_OFF: &str = "ended by a rule that is turned off";

/// The plan of a seed, without some hardships.
type Planner<'s> = dyn Fn(u64, &[Hardship]) -> Plan + Sync + 's;

/// Runs a cluster under steady load and faults that are never healed, and demands all the time that a healthy majority serves.
/// [`Check::lasting`](super::Check::lasting) and [`Hunt::lasting`](super::Hunt::lasting) make one. `docs/availability.md` has the world and
/// its rule.
pub struct Lasting<'s> {
    plan: Box<Planner<'s>>,
    run: Box<Runner<'s>>,
    seeds: Range<u64>,
    without: Vec<Hardship>,
    /// The known defects of this project's node are counted, and fail no test of a user.
    is_in_our_node: bool,
}

/// What the runs that passed have shown.
#[derive(Default)]
struct Tally {
    judged: u64,
    known: u64,
    off: u64,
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
    pub(super) fn new(plan: Box<Planner<'s>>, run: Box<Runner<'s>>, seeds: Range<u64>) -> Lasting<'s> {
        Lasting { plan, run, seeds, without: Vec::new(), is_in_our_node: false }
    }

    pub(super) fn in_our_node(self) -> Lasting<'s> {
        Lasting { is_in_our_node: true, ..self }
    }

    pub(super) fn of_subject(
        start: Box<Start<'s>>,
        can: Capabilities,
        seeds: Range<u64>,
        wishes: raft_sim_world::swarm::Wishes,
    ) -> Lasting<'s> {
        let plan = move |seed, without: &[Hardship]| Plan::for_subject(seed, &can, &wishes, without);
        let run = move |plan: &Plan| run(&Plan { is_bare: true, ..plan.clone() }, &*start, 0..0);
        Lasting::new(Box::new(plan), Box::new(run), seeds)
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
        let (seeds, mut tally) = (settings::seeds(&self.seeds), Tally::default());
        if let Some(failure) = self.search(seeds.clone(), &mut tally) {
            panic!("{failure}\nTo repeat it: RAFT_SIM_START={} RAFT_SIM_SEEDS=1", failure.seed);
        }
        let Tally { judged, known, off } = tally;
        assert!(judged > 0, "no run had a healthy majority for long enough; run more seeds");
        let without =
            if self.without.is_empty() { String::new() } else { format!(" without {:?}", self.without) };
        let known = if known > 0 {
            format!("; {known} runs ended early at a known defect of the node")
        } else {
            String::new()
        };
        let off = if off > 0 {
            format!("; a rule that is turned off ended {off} runs early")
        } else {
            String::new()
        };
        println!(
            "{} seeds passed under faults that last{without}: {judged} requests had to be done{known}{off}",
            seeds.end - seeds.start
        );
    }

    /// Runs the seeds until one fails, and returns the first one that does. For a test that expects a failure.
    #[must_use]
    pub fn first_failure(&self) -> Option<LastingFailure> {
        self.search(settings::seeds(&self.seeds), &mut Tally::default())
    }

    /// Runs the JSON of a plan. Returns its failure, if it has one.
    ///
    /// # Errors
    /// What is wrong with the plan, and where.
    pub fn replay(&self, plan: &str) -> Result<Option<LastingFailure>, String> {
        Ok(self.failure_of(&Plan::from_json(plan.trim_start_matches('\u{feff}'))?))
    }

    fn search(&self, seeds: Range<u64>, tally: &mut Tally) -> Option<LastingFailure> {
        let (plan, mut failed) = (|seed| (self.plan)(seed, &self.without), BTreeMap::new());
        run_seeds(seeds, &|seed| self.judge(&plan(seed)), &mut |seed, (report, is_known)| {
            tally.judged += report.counts.get(JUDGED).unwrap_or(&0);
            tally.off += report.counts.get(ENDED_BY_RULE_OFF).unwrap_or(&0);
            tally.known += u64::from(is_known);
            failed.extend(report.failure.map(|failure| (seed, failure)));
            failed.is_empty()
        });
        let (seed, first) = failed.pop_first()?;
        let small = shrink(&plan(seed), &|plan| self.judge(plan).0).and_then(|small| self.failure_of(&small));
        Some(small.unwrap_or_else(|| LastingFailure {
            seed,
            rule: "determinism".to_owned(),
            what: format!("the run has failed ({}), and passes when it is repeated; it depends on a clock, on chance, on the order of a hash or on a global value", first.what),
            plan: plan(seed).to_json(),
            story: Vec::new(),
        }))
    }

    /// Runs a plan. Also returns whether a known defect has ended the run, which then has no failure.
    fn judge(&self, plan: &Plan) -> (Report, bool) {
        let run = |plan: &Plan| quietly(|| (self.run)(plan));
        let mut report = run(plan);
        let is_known = self.is_in_our_node && known_defect(plan, &report, &run).is_some();
        report.failure.take_if(|_| is_known);
        (report, is_known)
    }

    fn failure_of(&self, plan: &Plan) -> Option<LastingFailure> {
        let Report { failure, story, .. } = self.judge(plan).0;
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

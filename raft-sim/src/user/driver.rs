//! The driver of all tests: runs the seeds of a world, checks that a run can be repeated, and reports a failure or what has passed.
//!
//! It is not generic, so a user's crate does not compile it again for each state machine.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use raft_sim_inspect::shrink::{failure_line, place};
use raft_sim_inspect::simulation::{Simulation, notes_on};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::Plan;
use raft_sim_world::plan::{Walks, Wishes};
use raft_sim_world::run::{RunOptions, RunReport};
use raft_sim_world::seeds::{cores, sweep};

use super::failed::{self, Small};
use super::{Summary, leaks, process, settings};

/// The events of the run that is repeated in a new process.
const REPEATED_EVENTS: u64 = 3_000;
/// The most seeds that are added to a test in which every run was exempt.
const EXTRA_SEEDS_MAX: u64 = 20;

/// Makes the world of a test, in which seeds follow these wishes.
pub(super) type Worlds<'a> = &'a dyn Fn(Wishes) -> Simulation<'a>;

/// The settings of a test that are the same in each world.
#[derive(Clone, Debug)]
pub(super) struct Driver {
    pub(super) seeds: Range<u64>,
    pub(super) wishes: Wishes,
    pub(super) shrinking: Duration,
    /// The names of the rules that are turned off.
    pub(super) off: Vec<String>,
    /// A hash of the empty state machine of a `Check`. None for a subject.
    machine: Option<u64>,
}

/// What the seeds of a test have shown.
#[derive(Default)]
struct Swept {
    summary: Summary,
    /// Whether any run has neither an exemption nor a known defect.
    is_conclusive: bool,
    /// The runs that a rule has ended which is turned off.
    ended_early: u64,
    /// By caveat: the number of runs that have it.
    caveats: BTreeMap<String, u64>,
    /// The lowest seed that fails.
    failed: Option<RunReport>,
}

impl Swept {
    fn caveats_in_words(&self) -> String {
        self.caveats.iter().map(|(caveat, runs)| format!("; in {runs} of the runs, {caveat}")).collect()
    }
}

impl Driver {
    pub(super) fn new(machine: Option<u64>, has_store: bool) -> Driver {
        let wishes = Wishes { has_store, ..Wishes::default() };
        Driver { seeds: 0..20, wishes, shrinking: Duration::from_secs(15), off: Vec::new(), machine }
    }

    /// Runs the test, and panics if it fails. `mode` follows "passed" in the line of success.
    pub(super) fn run(&self, worlds: Worlds<'_>, mode: &str) -> Summary {
        let replay = settings::replay();
        let Some(check) = process::begin_check(replay.is_some()) else { return Summary::default() };
        let world = &worlds(self.wishes.clone());
        if let Some((file, text)) = replay {
            return self.replay_file(world, (&file, &text), check, mode);
        }
        let (seeds, shrinking) = (settings::seeds(&self.seeds), settings::shrinking(self.shrinking));
        let mut swept = self.sweep(world, seeds.clone());
        if self.machine.is_none() {
            let run = |seed| self.excused(world.run_seed(seed, &RunOptions::default()));
            let mut report = swept.failed.take().unwrap_or_else(|| run(seeds.start));
            report.compare(&run(report.seed));
            swept.failed = Some(report).filter(|report| report.failure.is_some());
        }
        let depends =
            |plan: &Walks| self.machine.and_then(|machine| leaks::advice(machine, world, plan, check));
        let off = self.off.join(", ");
        if let Some(report) = &swept.failed {
            let is_undetermined = report.failure.iter().any(|it| it.kind == FailureKind::Nondeterminism);
            let advice = is_undetermined.then(|| depends(report.plan().walks())).flatten();
            let text = Small::of(world, report, shrinking).describe(world, advice, check);
            panic!("{text}{}", if off.is_empty() { off } else { format!("\noff:    {off}") });
        }
        self.assert_conclusive(&swept);
        // A short run will do. It comes last, when much has run before, and has a seed that has not run yet.
        let short = worlds(Wishes { events: Some(REPEATED_EVENTS), ..self.wishes.clone() });
        if let Some(advice) = depends(&(short.draw)(seeds.end)).filter(|_| !self.is_off("repeatable-run")) {
            panic!("[nondeterminism] repeatable-run: {advice}");
        }
        println!("{}", self.line_of_success(&swept, mode));
        swept.summary
    }

    /// The run of the lowest seed that fails. Panics if there is none because nothing was tested.
    pub(super) fn first_failure(&self, world: &Simulation<'_>) -> Option<RunReport> {
        let swept = self.sweep(world, settings::seeds(&self.seeds));
        self.assert_conclusive(&swept);
        swept.failed
    }

    /// Runs the plan of a file with a trace, and prints the notes on that plan.
    pub(super) fn replay(world: &Simulation<'_>, file: &Path, plan: &Plan) -> Result<RunReport, String> {
        notes_on(plan).iter().for_each(|note| println!("{note}"));
        world.check(file, plan.walks()).map(|()| (world.run)(plan.walks(), &RunOptions::traced()))
    }

    /// Removes a failure that fails no test.
    pub(super) fn excused(&self, mut report: RunReport) -> RunReport {
        if !self.fails(&report) {
            report.failure = None;
        }
        report
    }

    /// Neither a rule that is off nor a known defect of this project fails a test.
    fn fails(&self, report: &RunReport) -> bool {
        report.failure.iter().any(|it| !self.is_off(&it.oracle)) && report.trace.world.known_defect.is_none()
    }

    fn is_off(&self, rule: &str) -> bool {
        self.off.iter().any(|off| off == rule)
    }

    /// Runs the seeds up to the first failure. If chance has made all their runs exempt, it continues with the next seeds.
    fn sweep(&self, world: &Simulation<'_>, seeds: Range<u64>) -> Swept {
        let mut swept = Swept::default();
        let run = |seed| world.run_seed(seed, &RunOptions::default());
        let extra = seeds.end..seeds.end.saturating_add(EXTRA_SEEDS_MAX);
        sweep(cores(), seeds, &run, &|report| self.fails(report), &mut |report| self.add(&mut swept, report));
        if self.is_vacuous(&swept) {
            let is_last = |report: &RunReport| self.fails(report) || is_conclusive(report);
            sweep(cores(), extra, &run, &is_last, &mut |report| self.add(&mut swept, report));
        }
        swept
    }

    fn is_vacuous(&self, swept: &Swept) -> bool {
        swept.failed.is_none() && !swept.is_conclusive && !self.is_off("vacuity")
    }

    fn assert_conclusive(&self, swept: &Swept) {
        let Summary { seeds, operations, .. } = swept.summary;
        assert!(
            !self.is_vacuous(swept),
            "[gate] vacuity: none of {seeds} runs tested your code fully: {operations} operations answered{}. \
             Make sure that clients send commands and get answers, or use longer runs or fewer faults",
            swept.caveats_in_words()
        );
    }

    fn add(&self, swept: &mut Swept, report: RunReport) {
        swept.ended_early += u64::from(report.failure.iter().any(|it| self.is_off(&it.oracle)));
        let report = self.excused(report);
        swept.summary.add(&report);
        swept.is_conclusive |= is_conclusive(&report);
        caveats(&report).for_each(|caveat| *swept.caveats.entry(caveat).or_default() += 1);
        swept.failed = Some(report).filter(|report| report.failure.is_some());
    }

    /// Runs the file of `RAFT_SIM_REPLAY` in place of the seeds, and writes its page.
    fn replay_file(
        &self,
        world: &Simulation<'_>,
        (file, text): (&Path, &str),
        check: u32,
        mode: &str,
    ) -> Summary {
        let mut swept = Swept::default();
        let plan = Plan::parse(file, text).unwrap_or_else(|error| panic!("{}={error}", settings::REPLAY));
        // The first check of this test has accepted the file, so it was meant for that one.
        if check > 1 && !process::is_check_named() && plan.walks().preset() != world.kind {
            println!("check {check} of this test is skipped: the replayed file is from another mode");
            return swept.summary;
        }
        let report =
            Driver::replay(world, file, &plan).unwrap_or_else(|error| panic!("{}={error}", settings::REPLAY));
        process::answer_if_asked(self.machine, &report);
        let page = failed::write_page(file, &report, None);
        let page = page.map_or_else(|error| error, |page| format!("page:   {}", page.display()));
        assert!(!self.fails(&report), "{}\nwhere:  {}\n{page}", failure_line(&report), place(&report));
        self.add(&mut swept, report);
        println!("{}\n{page}", self.line_of_success(&swept, mode));
        swept.summary
    }

    fn line_of_success(&self, swept: &Swept, mode: &str) -> String {
        let Summary { seeds, operations, crashes, .. } = swept.summary;
        let mut line = failed::test_name().map(|test| format!("{test}: ")).unwrap_or_default();
        // Only walks count the snapshots of a state machine.
        line += &match self.machine.is_some() && mode.is_empty() {
            true => swept.summary.to_string(),
            false => {
                format!("{seeds} seeds passed{mode}: {operations} operations answered, {crashes} crashes")
            }
        };
        if !self.off.is_empty() {
            let (off, ended) = (self.off.join(", "), swept.ended_early);
            line += &format!("; turned off: {off}, which ended {ended} of the runs early");
            if ended > 0 && self.machine.is_some() {
                line += ", without `Clients::check`";
            }
        }
        line + &swept.caveats_in_words()
    }
}

fn is_conclusive(report: &RunReport) -> bool {
    report.operations().0 > 0 && report.trace.world.is_conclusive()
}

/// What a run could not apply or check.
fn caveats(report: &RunReport) -> impl Iterator<Item = String> {
    let world = &report.trace.world;
    let known = world.known_defect.map(|name| format!("the node's known defect {name} ended the run early"));
    world.caveats.iter().map(ToString::to_string).chain(known)
}

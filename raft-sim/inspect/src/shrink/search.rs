//! Runs candidates, and keeps the first one that fails in the same way at a lower cost.
//!
//! The cost of a run is its number of events times the weight of its plan. So a simpler plan may take somewhat longer to fail, and since the
//! cost only falls, the search ends. A candidate is cut off at the event from which it would cost more.

use std::ops::Range;

use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::run::{FailureReport, RunOptions, RunReport};
use raft_sim_world::seeds::{cores, sweep};
use raft_sim_world::swarm::Setup;

use super::{DECISIONS_MAX, Wanted, decisions, setups, wanted};
use crate::worlds::Runner;

/// Candidates with about so many events run between two looks at the time.
const BATCH_EVENTS: u64 = 20_000;

/// A setup, and the report of its run.
#[derive(Clone)]
pub(super) struct Run {
    pub(super) setup: Setup,
    pub(super) report: RunReport,
}

/// A search for smaller runs.
pub(super) struct Search<'a> {
    run: &'a Runner<'a, Setup>,
    wanted: Wanted,
    is_over: &'a dyn Fn() -> bool,
    on_smaller: &'a mut dyn FnMut(&Run),
    cores: usize,
    /// The run from which the search goes on.
    best: Run,
    /// How many other seeds a candidate gets.
    pub(super) seeds: u64,
    /// No candidate may have more events.
    events_max: u64,
    /// The last seed that was tried.
    seed: u64,
}

/// A seed weighs as much as the longest list of decisions that a person would read.
fn weight(setup: &Setup) -> u64 {
    setups::weight(setup) + 3 * decisions::count(setup).unwrap_or(DECISIONS_MAX) as u64
}

impl Run {
    /// Of two runs with the same cost, the one with the weaker faults counts as smaller.
    pub(super) fn cost(&self) -> (u64, u64) {
        (self.report.events * weight(&self.setup), setups::strength(&self.setup))
    }
}

pub(super) fn wanted_of(report: &RunReport) -> Option<Wanted> {
    report.failure.as_ref().map(|failure| wanted(failure.kind, &failure.oracle, &failure.what))
}

impl<'a> Search<'a> {
    /// A search that begins at a run. None if the run does not fail.
    pub(super) fn new(
        run: &'a Runner<'a, Setup>,
        best: Run,
        is_over: &'a dyn Fn() -> bool,
        on_smaller: &'a mut dyn FnMut(&Run),
    ) -> Option<Search<'a>> {
        let (wanted, seed, events_max) = (wanted_of(&best.report)?, best.setup.seed, best.report.events);
        Some(Search { run, wanted, is_over, on_smaller, cores: cores(), best, seeds: 0, events_max, seed })
    }

    /// The setup of the best run.
    pub(super) fn setup(&self) -> &Setup {
        &self.best.setup
    }

    /// The number of its events.
    pub(super) fn events(&self) -> u64 {
        self.best.report.events
    }

    pub(super) fn failure(&self) -> &FailureReport {
        self.best.report.failure.as_ref().expect("a search keeps only runs that fail")
    }

    /// Whether the failure is a lack of progress.
    pub(super) fn is_liveness(&self) -> bool {
        self.wanted.0 == FailureKind::Liveness
    }

    /// Tries a change with so many other seeds, in runs of so many events at most. Returns whether it was kept.
    pub(super) fn try_within(&mut self, seeds: u64, events: u64, change: impl FnOnce(&mut Setup)) -> bool {
        let before = (self.seeds, self.events_max);
        (self.seeds, self.events_max) = (seeds, self.events_max.min(events));
        let is_kept = self.try_change(change);
        (self.seeds, self.events_max) = before;
        is_kept
    }

    /// Goes on with the decisions of the best run as a list, without other seeds and without much longer runs. Then the search is where it was.
    pub(super) fn branch(&mut self, simplify: fn(&mut Search<'_>) -> bool) {
        if self.setup().lives > 1 || (self.is_over)() {
            return;
        }
        let mut report =
            (self.run)(self.setup(), RunOptions { lists_decisions: true, ..RunOptions::default() });
        if wanted_of(&report).as_ref() != Some(&self.wanted) {
            return;
        }
        let listed =
            Run { setup: Setup { decisions: report.decisions.take(), ..self.setup().clone() }, report };
        let before = (std::mem::replace(&mut self.best, listed), self.seeds, self.events_max);
        (self.seeds, self.events_max) = (0, self.events_max.min(self.events() * 3 / 2));
        while simplify(self) {}
        (self.best, self.seeds, self.events_max) = before;
    }

    /// Tries a change of the setup: first with the same decisions, then with other seeds. Returns whether it was kept.
    pub(super) fn try_change(&mut self, change: impl FnOnce(&mut Setup)) -> bool {
        if (self.is_over)() {
            return false;
        }
        let mut setup = self.setup().clone();
        change(&mut setup);
        setup != *self.setup() && self.try_seeds(&setup, 0..self.seeds + 1)
    }

    /// Makes a change again and again, as long as it is kept.
    pub(super) fn repeat(&mut self, change: impl Fn(&mut Setup)) -> bool {
        std::iter::from_fn(|| self.try_change(&change).then_some(())).count() > 0
    }

    /// Tries the same setup with so many other seeds: they may lead to the failure sooner.
    pub(super) fn try_other_seeds(&mut self, count: u64) -> bool {
        self.try_seeds(&self.setup().clone(), 1..count + 1)
    }

    /// Leaves parts away: first all together, then fewer and fewer, then each one alone.
    pub(super) fn leave_away(
        &mut self,
        parts: fn(&Setup) -> usize,
        remove: fn(&mut Setup, Range<usize>),
    ) -> bool {
        let mut is_smaller = false;
        let mut count = parts(self.setup());
        while count > 0 {
            // From the end, since a change there leaves all that comes before as it is.
            let mut to = parts(self.setup());
            while to > 0 && !(self.is_over)() {
                let from = to.saturating_sub(count);
                is_smaller |= self.try_change(|setup| remove(setup, from..to));
                to = from.min(parts(self.setup()));
            }
            count = (count / 2).min(parts(self.setup()));
        }
        is_smaller
    }

    /// Number 0 is the setup as it is. Each further number gives it a seed that was not tried yet.
    fn try_seeds(&mut self, setup: &Setup, numbers: Range<u64>) -> bool {
        if setup.validate().is_err() {
            return false;
        }
        let last = self.seed;
        self.seed = last.wrapping_add(numbers.end - 1);
        let candidate = |number: u64| {
            let mut setup = setup.clone();
            if number > 0 {
                (setup.seed, setup.decisions) = (last.wrapping_add(number), None);
            }
            setup
        };
        let events_max = (self.best.cost().0 / weight(setup)).clamp(1, self.events_max.max(1));
        self.try_all(numbers.map(candidate), events_max)
    }

    /// Keeps the first candidate that is smaller. Returns whether there is one.
    fn try_all(&mut self, mut candidates: impl Iterator<Item = Setup>, events_max: u64) -> bool {
        let size = self.cores.max((BATCH_EVENTS / events_max) as usize);
        let found = std::iter::repeat_with(|| Vec::from_iter(candidates.by_ref().take(size)))
            .take_while(|batch| !batch.is_empty() && !(self.is_over)())
            .find_map(|batch| self.first_smaller(&batch, events_max));
        let Some(smaller) = found else { return false };
        self.best = smaller;
        (self.on_smaller)(&self.best);
        true
    }

    /// The first candidate in their order that is smaller, whichever run ended first.
    fn first_smaller(&self, candidates: &[Setup], events_max: u64) -> Option<Run> {
        let (run, wanted, cost_now) = (self.run, &self.wanted, self.best.cost());
        let attempt = |place: u64| {
            let setup = &candidates[place as usize];
            let lists_decisions = setup.decisions.is_some();
            let mut report = run(
                setup,
                RunOptions { events_max: Some(events_max), lists_decisions, ..RunOptions::default() },
            );
            // Decisions that the run did not ask for are gone.
            let found = Run { setup: Setup { decisions: report.decisions.take(), ..setup.clone() }, report };
            (wanted_of(&found.report).as_ref() == Some(wanted) && found.cost() < cost_now).then_some(found)
        };
        let mut found = None;
        sweep(self.cores, 0..candidates.len() as u64, &attempt, &Option::is_some, &mut |it| found = it);
        found
    }
}

//! Finds the event after which a failing run was likely to fail.
//!
//! The analysis continues the run from many of its events, with different random decisions. Such a continuation is a
//! *future*. The run is *lost* at the event after which most futures fail. The fraction of failing futures may have its
//! largest rise earlier, at the crash or the partition that leads to that event.
//!
//! A shrunk run leaves little to chance, so different decisions alone would repeat it. It would seem lost as soon as
//! its last fault is certain to come, long before anything is wrong. Each future is therefore also disturbed: it omits
//! some of the remaining faults, pauses some nodes, and loses messages that are in flight. Disturbances cannot undo a
//! mistake that has already happened. They are not used for a failure that they could cause themselves, such as a
//! needless election.
//!
//! A future of a walk keeps the remaining steps, and draws other random numbers for them: other nodes, delays and losses.
//!
//! The search goes backwards from the failure, so the long futures of early events are tried last, when the [`Jump`] is
//! already known.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::mpsc;

use raft_sim_world::Plan;
use raft_sim_world::moment::Moment;
use raft_sim_world::run::{FailureReport, RunOptions, RunReport, run_plan};

use crate::shrink::walks;

/// For the plot and the earlier rise, the run is divided into so many parts.
const PARTS: u64 = 12;
/// So many events before the failure are tried one by one: the message that it depends on may be on its way for only one of them.
const LAST_EVENTS: u64 = 64;
/// If so many futures of an event all end alike, no more are tried. With an even chance, that happens once in 32,768 times.
const FUTURES_FIRST: u64 = 16;
/// The share must rise by so many percent. Less may be chance.
const RISE_MIN: u64 = 25;
/// [`memories`] looks at about so many events at most: each look takes long, and longer as the logs grow.
const LOOKS_MAX: u64 = 600;

/// How many futures (random continuations) from one event fail in the same way as the original run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The event from which the random continuations start.
    pub event: u64,
    /// The futures that were tried: [`Why::futures`], or fewer if the first ones leave no doubt.
    pub tried: u64,
    /// Those of them that fail.
    pub failed: u64,
}

impl Share {
    /// The percentage of the futures that fail.
    #[must_use]
    pub fn percent(&self) -> u64 {
        self.failed * 100 / self.tried.max(1)
    }
}

/// The result of [`why`]: how likely the failure was after each event that was tried.
#[derive(Clone, Debug)]
pub struct Why {
    /// The failure. Event numbers restart with each new cluster of the run.
    pub failure: FailureReport,
    /// The maximum number of futures that were tried from one event.
    pub futures: u64,
    /// The result for each event that was tried, in order. The last one is the failure itself.
    pub shares: Vec<Share>,
    /// False if the time ran out before the analysis knew whether there is a jump.
    pub is_complete: bool,
    /// False if the time ran out before the events before the jump were tried. [`Why::earlier_rise`] then returns
    /// `None`.
    pub is_surveyed: bool,
}

/// Why the analysis gave no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoAnswer {
    /// The run does not fail.
    Passes,
    /// The time ran out before the first event was tried.
    NoTime,
}

/// The point in a run at which the fraction of failing futures rises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jump {
    /// The last event before it.
    pub from: u64,
    /// The first event after it.
    pub to: u64,
    /// The percentage of futures that fail before the jump.
    pub percent_before: u64,
    /// The percentage of futures that fail after the jump.
    pub percent_after: u64,
}

impl Why {
    /// The point at which the run was lost: from each later event, most futures fail. Returns `None` if the time ran
    /// out, or if no event was decisive.
    #[must_use]
    pub fn jump(&self) -> Option<Jump> {
        let place = self.last_chance()?;
        // Shares that stay near one half cross it by chance.
        let lowest = self.shares[..=place].iter().map(Share::percent).min()?;
        let jump = between(&self.shares[place..=place], &self.shares[place + 1..]);
        (self.is_complete && jump.percent_after >= lowest + RISE_MIN).then_some(jump)
    }

    /// The largest rise before the [`jump`](Why::jump), if there is one. It shows what made the failure likely.
    #[must_use]
    pub fn earlier_rise(&self) -> Option<Jump> {
        self.largest_rise().filter(|_| self.is_surveyed)
    }

    fn largest_rise(&self) -> Option<Jump> {
        let place = self.last_chance().filter(|place| *place > 0 && self.jump().is_some())?;
        let shares = &self.shares[..=place];
        let (before, after) = shares.split_at(jump_of(shares) + 1);
        Some(between(before, after)).filter(|rise| rise.percent_after >= rise.percent_before + RISE_MIN)
    }

    /// The last place at which half of the futures pass, or more.
    fn last_chance(&self) -> Option<usize> {
        self.shares.iter().rposition(|share| 2 * share.failed <= share.tried)
    }
}

/// The jump from some shares to others.
fn between(before: &[Share], after: &[Share]) -> Jump {
    let percent = |shares: &[Share]| shares.iter().map(Share::percent).sum::<u64>() / shares.len() as u64;
    let (from, to) = (before[before.len() - 1].event, after[0].event);
    Jump { from, to, percent_before: percent(before), percent_after: percent(after) }
}

/// Between this place and the next one, the shares fall best into lower ones before and higher ones after. A single share says little, since
/// it counts few futures.
fn jump_of(shares: &[Share]) -> usize {
    let sum = |shares: &[Share]| shares.iter().map(|share| u128::from(share.percent())).sum::<u128>();
    let contrast = |place: &usize| {
        let (before, after) = shares.split_at(place + 1);
        let (low, high) = (before.len() as u128, after.len() as u128);
        // The square of the difference of the means, times the numbers of both; scaled, since there are only integers.
        let rise = (sum(after) * low).saturating_sub(sum(before) * high);
        rise * rise / (low * high)
    };
    (0..shares.len() - 1).max_by_key(contrast).unwrap_or(0)
}

/// Finds the event at which a failing run was lost, and stops early if `is_over` returns true.
///
/// It tries at most `futures` continuations from each event, on `jobs` threads. For both numbers, 0 counts as 1.
///
/// # Errors
/// If the run does not fail, or the time runs out before the first event is tried.
#[allow(clippy::disallowed_methods, reason = "each run is one thread, and these are several runs")]
pub fn why(
    plan: &Plan,
    futures: u64,
    jobs: u64,
    is_over: &(dyn Fn() -> bool + Sync),
) -> Result<Why, NoAnswer> {
    let report = run_plan(plan, &RunOptions::default());
    if report.trace.walk.is_some() {
        return search_walk(&report, futures.max(1), &|plan| run_plan(plan, &RunOptions::default()), is_over);
    }
    let (failure, node) = (report.failure.ok_or(NoAnswer::Passes)?, report.trace.culprit.map(|it| it.node));
    let (futures, jobs, failure) = (futures.max(1), jobs.max(1), &failure);
    std::thread::scope(|scope| {
        // A world stays on its thread, so each thread runs to the moments by itself.
        let spawn = |job: u64| {
            let ((ask, asked), (tell, told)) = (mpsc::channel::<(u64, Range<u64>)>(), mpsc::channel());
            scope.spawn(move || {
                let mut moments = Moments::new(Moment::of_store(plan, failure.life));
                for (event, Range { start, end }) in asked {
                    let mut own = (start + job..end).step_by(jobs as usize);
                    let moment = moments.reach(event, failure);
                    let _ = tell.send(
                        moment.map_or(Some(0), |at| count_failing(at, failure, node, &mut own, is_over)),
                    );
                }
            });
            (ask, told)
        };
        let threads: Vec<_> = (0..jobs).map(spawn).collect();
        search(Moment::of_store(plan, failure.life), failure, futures, &|moment, futures| {
            threads.iter().for_each(|(ask, _)| _ = ask.send((moment.event(), futures.clone())));
            let counts: Vec<_> = threads.iter().map(|(_, told)| told.recv().unwrap_or(Some(0))).collect();
            counts.into_iter().sum()
        })
    })
}

/// Returns the number of each event in `events`, with a hash of the memory of all nodes after that event.
///
/// Only the run's first life (its first cluster) is covered. A long range is sampled at a few hundred evenly spaced
/// events. If you compare two versions of the core, the first hash that differs shows where the changed code first gave
/// a different result, even if the trace does not show it.
pub fn memories(plan: &Plan, events: Range<u64>) -> impl Iterator<Item = (u64, u64)> + use<> {
    let mut moment = Moment::of_store(plan, 0);
    let step = events.end.saturating_sub(events.start) / LOOKS_MAX + 1;
    let memory_after = |event| {
        let goes_on = moment.go_on(event).is_none() && moment.event() >= event;
        goes_on.then(|| (event, moment.memory()))
    };
    // Collected, since callers may send the result to another thread, and a world stays on its own.
    Vec::from_iter(events.step_by(step as usize).map_while(memory_after)).into_iter()
}

/// The moments of a run that are kept, by event.
struct Moments<'s>(BTreeMap<u64, Moment<'s>>);

impl<'s> Moments<'s> {
    fn new(first: Moment<'s>) -> Moments<'s> {
        Moments(BTreeMap::from([(0, first)]))
    }

    /// Keeps the moment of an event, or of a later one if one step had several events. None if the run has failed by then.
    fn reach(&mut self, event: u64, failure: &FailureReport) -> Option<&Moment<'s>> {
        let (_, before) = self.0.range(..=event).next_back().expect("the first moment is kept");
        let mut moment = before.clone();
        if moment.go_on(event).is_some() || moment.event() >= failure.event {
            return None;
        }
        Some(self.0.entry(moment.event()).or_insert(moment))
    }
}

/// How many of these futures fail as the run did, which failed at `node`. None if the time is over before all are tried.
#[doc(hidden)]
pub fn count_failing(
    moment: &Moment<'_>,
    failure: &FailureReport,
    node: Option<u8>,
    futures: &mut dyn Iterator<Item = u64>,
    is_over: &dyn Fn() -> bool,
) -> Option<u64> {
    futures
        .map(|future| (!is_over()).then(|| u64::from(moment.clone().fails_alike(failure, node, future))))
        .sum()
}

/// Counts those of some futures of a moment that fail, until the time is over.
type Failing<'a, 's> = &'a dyn Fn(&Moment<'s>, Range<u64>) -> Option<u64>;

/// Finds out when the run that begins at `first` was lost.
#[doc(hidden)]
pub fn search<'s>(
    first: Moment<'s>,
    failure: &FailureReport,
    futures: u64,
    failing: Failing<'_, 's>,
) -> Result<Why, NoAnswer> {
    find(&mut Timed { moments: Moments::new(first), failing, failure }, failure, futures)
}

/// Finds out when the walk of a report was lost. `run` runs a plan.
#[doc(hidden)]
pub fn search_walk(
    report: &RunReport,
    futures: u64,
    run: &dyn Fn(&Plan) -> RunReport,
    is_over: &dyn Fn() -> bool,
) -> Result<Why, NoAnswer> {
    let failure = report.failure.as_ref().ok_or(NoAnswer::Passes)?;
    find(&mut Shuffled { plan: walks::alone(report), run, failure, is_over }, failure, futures)
}

/// A failed run that can be continued from its events.
trait Continued {
    /// Prepares the futures of an event, and returns its number. That is a later one if one step had several events, and None if the
    /// run has failed by then.
    fn reach(&mut self, event: u64) -> Option<u64>;

    /// Whether the futures of an event that was reached may lose the messages that are in flight.
    fn disturbs(&self, event: u64) -> bool;

    /// How many of these futures of an event fail as the run did. None if the time is over.
    fn failing(&self, event: u64, futures: Range<u64>) -> Option<u64>;
}

/// Under the timed schedule, a future begins with a copy of the world.
struct Timed<'a, 's> {
    moments: Moments<'s>,
    failing: Failing<'a, 's>,
    failure: &'a FailureReport,
}

impl Continued for Timed<'_, '_> {
    fn reach(&mut self, event: u64) -> Option<u64> {
        self.moments.reach(event, self.failure).map(|moment| moment.event())
    }

    fn disturbs(&self, event: u64) -> bool {
        !self.moments.0[&event].needs_calm(self.failure)
    }

    fn failing(&self, event: u64, futures: Range<u64>) -> Option<u64> {
        (self.failing)(&self.moments.0[&event], futures)
    }
}

/// A walk is short, so a future repeats it from its beginning.
struct Shuffled<'a> {
    plan: Plan,
    run: &'a dyn Fn(&Plan) -> RunReport,
    failure: &'a FailureReport,
    is_over: &'a dyn Fn() -> bool,
}

impl Continued for Shuffled<'_> {
    fn reach(&mut self, event: u64) -> Option<u64> {
        Some(event).filter(|event| *event < self.failure.event)
    }

    fn disturbs(&self, _: u64) -> bool {
        false
    }

    fn failing(&self, event: u64, futures: Range<u64>) -> Option<u64> {
        let fails = |future| {
            let mut plan = self.plan.clone();
            plan.deployment.walk = plan.deployment.walk.map(|walk| walk.forked(event, future));
            (self.run)(&plan).failure.is_some_and(|failure| failure.oracle == self.failure.oracle)
        };
        futures.map(|future| (!(self.is_over)()).then(|| u64::from(fails(future)))).sum()
    }
}

fn find(run: &mut dyn Continued, failure: &FailureReport, futures: u64) -> Result<Why, NoAnswer> {
    let shares = vec![Share { event: failure.event, tried: futures, failed: futures }];
    let why = Why { failure: failure.clone(), futures, shares, is_complete: false, is_surveyed: false };
    let mut search = Search { run, why };
    search.why.is_complete = search.find_jump().is_some();
    if search.why.shares.len() == 1 && !search.why.is_complete {
        return Err(NoAnswer::NoTime);
    }
    search.why.is_surveyed = search.why.is_complete && search.survey().is_some();
    // Shares that seem flat may have been lower earlier.
    search.why.is_complete = search.why.is_surveyed || search.why.jump().is_some();
    Ok(search.why)
}

/// A search under way. The methods that measure return None if the time is over.
struct Search<'a> {
    run: &'a mut dyn Continued,
    why: Why,
}

impl Search<'_> {
    /// Goes back in ever longer steps to an event that had a chance, and from there to the last one.
    fn find_jump(&mut self) -> Option<()> {
        let failure = self.why.failure.clone();
        let doubling = (0..u64::BITS).map(|power| failure.event.saturating_sub(1 << power));
        let mut events: BTreeSet<u64> = doubling.collect();
        // In the order of the run, which is so run only once.
        let last = events.iter().filter_map(|event| self.run.reach(*event)).max().unwrap_or(0);
        // A wrong history shows long after its cause, and a calm future loses no message.
        if !failure.is_of_history() && self.run.disturbs(last) {
            events.extend(failure.event.saturating_sub(LAST_EVENTS)..failure.event);
        }
        while let Some(event) = events.pop_last().filter(|_| self.why.last_chance().is_none()) {
            self.measure(event)?;
        }
        self.narrow(|why| {
            why.last_chance().map(|place| (why.shares[place].event, why.shares[place + 1].event))
        })
    }

    /// Adds the shares of the run before the jump, the cheapest first.
    fn survey(&mut self) -> Option<()> {
        let end = self.why.last_chance().map_or(0, |place| self.why.shares[place].event);
        (0..PARTS).rev().try_for_each(|part| self.measure(end * part / PARTS))?;
        self.narrow(|why| why.largest_rise().map(|rise| (rise.from, rise.to)))
    }

    /// Looks ever closer between two events, until nothing lies between them.
    fn narrow(&mut self, events: fn(&Why) -> Option<(u64, u64)>) -> Option<()> {
        while let Some((from, to)) = events(&self.why) {
            let known = self.why.shares.len();
            self.measure(u64::midpoint(from, to))?;
            if self.why.shares.len() == known {
                break;
            }
        }
        Some(())
    }

    /// Adds the share of an event, unless it is known.
    fn measure(&mut self, event: u64) -> Option<()> {
        if let Some(event) = self.run.reach(event)
            && let Err(place) = self.why.shares.binary_search_by_key(&event, |share| share.event)
        {
            let mut tried = self.why.futures.min(FUTURES_FIRST);
            let mut failed = self.run.failing(event, 0..tried)?;
            if (1..tried).contains(&failed) {
                failed += self.run.failing(event, tried..self.why.futures)?;
                tried = self.why.futures;
            }
            self.why.shares.insert(place, Share { event, tried, failed });
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use raft_sim_world::swarm::{Setup, draw};

    use raft_sim_oracles::failure::{Failure, FailureKind};

    use super::*;
    use crate::length::short_or_full;

    /// The control: whatever a future leaves away or pauses, a correct core keeps each rule for which futures are disturbed.
    #[test]
    fn long_no_future_of_a_healthy_run_fails() {
        for seed in 0..short_or_full(6, 40) {
            let plan = Plan::of_seed(seed);
            let mut moment = Moment::of_store(&plan, 0);
            for event in (0..2_000).step_by(250) {
                assert!(moment.go_on(event).is_none());
                let mut future = moment.clone();
                future.diverge(event, true);
                let failure =
                    future.go_on(event + 1_000).map(|it| FailureReport::of(it.into_failure(), event, 0));
                assert!(
                    failure
                        .as_ref()
                        .is_none_or(|it| it.kind == FailureKind::Liveness && moment.needs_calm(it)),
                    "seed {seed}: {failure:?}"
                );
            }
        }
    }

    /// A run that was lost at event 4,900 of 5,000, with time for so many shares.
    fn lost_late(shares: u64) -> Why {
        let setup = draw(8, &mut raft_sim_world::choices::Choices::seeded(8));
        let plan = Plan::from(Setup { lives: 1, events: 6_000, horizon: 3 * setup.horizon, ..setup });
        let first = Moment::of_store(&plan, 0);
        let failure =
            FailureReport::of(Failure::new(FailureKind::Liveness, "standstill", String::new()), 5_000, 0);
        let left = std::cell::Cell::new(shares);
        let found = search(first, &failure, 64, &|moment, futures| {
            left.set(left.get().checked_sub(1)?);
            Some(if moment.event() < 4_900 { 0 } else { futures.count() as u64 })
        });
        found.expect("there is time for a share")
    }

    #[test]
    fn the_jump_is_found_before_any_long_future_is_tried() {
        let ends = |why: Why| (why.shares[0].event, why.jump().map(|jump| jump.to), why.is_complete);
        assert_eq!(ends(lost_late(8)), (4_872, None, false), "what was not measured is no jump");
        assert_eq!(ends(lost_late(14)), (4_872, Some(4_900), true));
        assert_eq!(ends(lost_late(100)), (0, Some(4_900), true));
    }

    /// The events of the earlier rise and of the jump, if so many of ten futures fail at each event.
    fn named(failed: &[u64]) -> [Option<u64>; 2] {
        let shares =
            (0..).zip(failed).map(|(event, failed)| Share { event, tried: 10, failed: *failed }).collect();
        let (kind, oracle, what) = (FailureKind::Invariant, String::new(), String::new());
        let failure = FailureReport { kind, oracle, what, event: failed.len() as u64 - 1, time: 0, life: 0 };
        let why = Why { failure, futures: 10, shares, is_complete: true, is_surveyed: true };
        [why.earlier_rise(), why.jump()].map(|jump| Some(jump?.to))
    }

    #[test]
    fn a_jump_is_where_the_shares_rise_for_good() {
        assert_eq!(named(&[2, 7, 1, 3, 9, 8, 10, 9, 10]), [None, Some(4)], "one high share is chance");
        assert_eq!(named(&[0, 10]), [None, Some(1)]);
        assert_eq!(named(&[0, 0, 8, 9, 8, 2, 10, 10]), [Some(2), Some(6)], "a message could still be lost");
    }

    #[test]
    fn flat_shares_have_no_jump() {
        assert_eq!(named(&[9, 10, 8, 10]), [None; 2]);
        assert_eq!(named(&[6, 5, 6, 5, 6, 6, 6, 6, 10]), [None; 2]);
        assert_eq!(named(&[10]), [None; 2]);
    }
}

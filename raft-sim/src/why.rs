//! Finds the event at which a failing run was lost.
//!
//! The run goes on from many of its events, each time with other decisions. It is *lost* at the event from which on most of these futures
//! fail. The largest rise of their share may come earlier, at the crash or the cut that leads there.
//!
//! A small run leaves little to chance, so other decisions alone would repeat it, and it would seem lost long before anything is wrong.
//! Therefore a future also drops some of the faults that are still to come, pauses some nodes, and loses messages that are on their way. A lack
//! of progress is the exception: that would cause it.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::failure::{Failure, FailureKind};
use crate::kv::Kv;
use crate::machine::Machine;
use crate::run::{FailureReport, RunOptions, advance, panic_message, run_seed};
use crate::shrink::wanted;
use crate::swarm::Setup;
use crate::trace::Trace;
use crate::workload::Workload;
use crate::workload::kv::KvWorkload;
use crate::world::World;

/// The first look divides the run into so many parts.
const PARTS: u64 = 12;
/// A future fails if it does so before it is longer than the run by this part of it.
const LONGER: u64 = 4;
/// So many events before the failure are tried one by one: the message that it depends on may be on its way for only one of them.
const LAST_EVENTS: u64 = 64;
/// The share must rise by so many percent. Less may be chance.
const RISE_MIN: u64 = 25;

/// How many futures of an event fail as the run did.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Share {
    /// The event from which everything is decided anew.
    pub event: u64,
    /// The futures that fail, of [`Why::futures`].
    pub failed: u64,
}

/// When a run was lost.
#[derive(Clone, Debug)]
pub struct Why {
    /// The failure. Its events are counted in its life.
    pub failure: FailureReport,
    /// How many futures each event had.
    pub futures: u64,
    /// By event, in their order. The last one is the failure itself.
    pub shares: Vec<Share>,
    /// False if the time was over first. Then a part of the run has no shares, and no jump is named.
    pub is_complete: bool,
}

/// Why there is no [`Why`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoAnswer {
    /// The run does not fail.
    Passes,
    /// The time was over before the first event was tried.
    NoTime,
}

/// The place in a run at which the share of failing futures rises.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Jump {
    /// The last event before it.
    pub from: u64,
    /// The first event after it.
    pub to: u64,
    /// How many percent of the futures fail before it.
    pub percent_before: u64,
    /// How many percent of them fail after it.
    pub percent_after: u64,
}

impl Why {
    /// When the run was lost: most futures of each later event fail. None if the time was over, or if no event decided it.
    #[must_use]
    pub fn jump(&self) -> Option<Jump> {
        let place = self.last_chance()?;
        // Shares that stay near one half cross it by chance.
        let lowest = self.shares[..=place].iter().map(|share| share.failed * 100 / self.futures).min()?;
        let jump = self.between(&self.shares[place..=place], &self.shares[place + 1..]);
        (self.is_complete && jump.percent_after >= lowest + RISE_MIN).then_some(jump)
    }

    /// The largest rise before the [`jump`](Why::jump), if there is one: what made the failure likely.
    #[must_use]
    pub fn earlier_rise(&self) -> Option<Jump> {
        let place = self.last_chance().filter(|place| *place > 0 && self.jump().is_some())?;
        let shares = &self.shares[..=place];
        let (before, after) = shares.split_at(jump_of(shares) + 1);
        Some(self.between(before, after)).filter(|rise| rise.percent_after >= rise.percent_before + RISE_MIN)
    }

    /// The last place at which half of the futures pass, or more.
    fn last_chance(&self) -> Option<usize> {
        self.shares.iter().rposition(|share| 2 * share.failed <= self.futures)
    }

    fn between(&self, before: &[Share], after: &[Share]) -> Jump {
        let percent = |shares: &[Share]| {
            shares.iter().map(|share| share.failed).sum::<u64>() * 100 / (self.futures * shares.len() as u64)
        };
        let (from, to) = (before[before.len() - 1].event, after[0].event);
        Jump { from, to, percent_before: percent(before), percent_after: percent(after) }
    }
}

/// Between this place and the next one, the shares fall best into lower ones before and higher ones after. A single share says little, since
/// it counts few futures.
fn jump_of(shares: &[Share]) -> usize {
    let sum = |shares: &[Share]| shares.iter().map(|share| u128::from(share.failed)).sum::<u128>();
    let contrast = |place: &usize| {
        let (before, after) = shares.split_at(place + 1);
        let (low, high) = (before.len() as u128, after.len() as u128);
        // The square of the difference of the means, times the numbers of both; scaled, since there are only integers.
        let rise = (sum(after) * low).saturating_sub(sum(before) * high);
        rise * rise / (low * high)
    };
    (0..shares.len() - 1).max_by_key(contrast).unwrap_or(0)
}

/// The run at an event.
#[derive(Clone)]
pub(crate) struct Moment<S: Machine, W> {
    world: World<S, W>,
    steps: u64,
}

impl<S: Machine, W: Workload<S>> Moment<S, W> {
    /// A life of a run before its first event.
    pub(crate) fn first(setup: &Setup, life: u32, prototype: S, workload: W) -> Self {
        let mut choices = setup.choices();
        choices.begin_life(life);
        Moment {
            world: World::new(setup.of_life(life), choices, prototype, workload, Trace::default()),
            steps: 0,
        }
    }

    /// Goes on to an event. Returns the failure, if there is one before.
    fn go_on(&mut self, event: u64) -> Option<Failure> {
        while self.world.events < event {
            // After a panic, the world is not used any more.
            let ended = catch_unwind(AssertUnwindSafe(|| advance(&mut self.world, &mut self.steps)));
            match ended {
                Ok(Ok(true)) => {}
                Ok(Ok(false)) => return None,
                Ok(Err(failure)) => return Some(failure),
                Err(panic) => {
                    return Some(Failure::new(FailureKind::Panic, "panic", panic_message(panic.as_ref())));
                }
            }
        }
        None
    }

    /// How many of these futures fail as the run did. None if the time is over before all are tried.
    pub(crate) fn failing(
        &self,
        failure: &FailureReport,
        mut futures: impl Iterator<Item = u64>,
        is_over: &dyn Fn() -> bool,
    ) -> Option<u64> {
        let longer = failure.event / LONGER;
        // What clients saw is judged at the end of a run, whenever that is.
        let end = if failure.is_of_history() { u64::MAX } else { failure.event + longer };
        let same = wanted(failure.kind, &failure.oracle, &failure.what);
        // A healed cluster that is disturbed may fail for a lack of progress, before its history is judged.
        let needs_progress =
            failure.kind == FailureKind::Liveness || (failure.is_of_history() && self.world.is_closing());
        let fails = |future: u64| {
            let mut moment = self.clone();
            // Any other numbers do; the same ones for each event, so that neighbours can be compared.
            moment.world.decide_anew(future + 1);
            moment.world.prolong(longer);
            if !needs_progress {
                moment.world.disturb();
            }
            let found = moment.go_on(end).map(|found| moment.world.explain(found));
            found.is_some_and(|it| wanted(it.kind, &it.oracle, &it.what) == same)
        };
        futures.try_fold(0, |count, future| (!is_over()).then(|| count + u64::from(fails(future))))
    }
}

/// Finds out when a run was lost, until `is_over` says that it is enough. Each event gets so many `futures`, on so many threads; 0 counts as 1.
///
/// # Errors
/// There is nothing to find, or there was too little time.
#[allow(clippy::disallowed_methods, reason = "each run is one thread, and these are several runs")]
pub fn why(
    setup: &Setup,
    futures: u64,
    jobs: u64,
    is_over: &(dyn Fn() -> bool + Sync),
) -> Result<Why, NoAnswer> {
    let options = RunOptions { setup: Some(setup.clone()), ..RunOptions::default() };
    let failure = run_seed(setup.seed, &options).failure.ok_or(NoAnswer::Passes)?;
    let first = Moment::first(setup, failure.life, Kv::default(), KvWorkload::new(&setup.load));
    let (futures, jobs) = (futures.max(1), jobs.max(1));
    search(first, &failure, futures, &|moment| {
        let count = |job: u64| moment.failing(&failure, (job..futures).step_by(jobs as usize), is_over);
        std::thread::scope(|scope| {
            let counts: Vec<_> = (0..jobs).map(|job| scope.spawn(move || count(job))).collect();
            counts.into_iter().map(|count| count.join().unwrap_or(Some(0))).sum()
        })
    })
}

/// For each event of the first life up to `last`: its number, and a hash over the memory of all nodes after it. Between two versions of the core, the
/// first hash that differs is where the changed code first had another result, whether or not a trace shows that.
pub fn memories(setup: &Setup, last: u64) -> impl Iterator<Item = (u64, u64)> {
    let mut moment = Moment::first(setup, 0, Kv::default(), KvWorkload::new(&setup.load));
    std::iter::from_fn(move || {
        let next = moment.world.events + 1;
        let goes_on = next <= last && moment.go_on(next).is_none() && moment.world.events >= next;
        goes_on.then(|| (moment.world.events, moment.world.memory()))
    })
}

/// Counts the futures of a moment that fail, until the time is over.
type Failing<'a, S, W> = &'a dyn Fn(&Moment<S, W>) -> Option<u64>;

/// Finds out when the run that begins at `first` was lost.
pub(crate) fn search<S: Machine, W: Workload<S>>(
    first: Moment<S, W>,
    failure: &FailureReport,
    futures: u64,
    failing: Failing<'_, S, W>,
) -> Result<Why, NoAnswer> {
    let shares = vec![Share { event: failure.event, failed: futures }];
    let why = Why { failure: failure.clone(), futures, shares, is_complete: false };
    let mut search = Search { moments: BTreeMap::from([(0, first)]), failing, why };
    search.measure(0).ok_or(NoAnswer::NoTime)?;
    search.why.is_complete = search.find_jump().is_some();
    // The jump is known, so the time may end during this.
    search.narrow(|why| why.earlier_rise().map(|rise| (rise.from, rise.to)));
    Ok(search.why)
}

/// A search under way. Its methods return None if the time is over.
struct Search<'a, S: Machine, W> {
    /// By event.
    moments: BTreeMap<u64, Moment<S, W>>,
    failing: Failing<'a, S, W>,
    why: Why,
}

impl<S: Machine, W: Workload<S>> Search<'_, S, W> {
    fn find_jump(&mut self) -> Option<()> {
        let end = self.why.failure.event;
        (0..PARTS).try_for_each(|part| self.measure(end * part / PARTS))?;
        // A wrong history and a lack of progress show long after their cause.
        let is_late = self.why.failure.is_of_history() || self.why.failure.kind == FailureKind::Liveness;
        for event in (end.saturating_sub(if is_late { 0 } else { LAST_EVENTS })..end).rev() {
            if self.why.last_chance().is_some_and(|place| self.why.shares[place].event >= event) {
                break;
            }
            self.measure(event)?;
        }
        self.narrow(|why| {
            why.last_chance().map(|place| (why.shares[place].event, why.shares[place + 1].event))
        })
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
        let (_, before) = self.moments.range(..=event).next_back().expect("the first moment is kept");
        let mut moment = before.clone();
        let has_failed = moment.go_on(event).is_some();
        // One step may be several events.
        let event = moment.world.events;
        if let Err(place) = self.why.shares.binary_search_by_key(&event, |share| share.event)
            && !has_failed
            && event < self.why.failure.event
        {
            let failed = (self.failing)(&moment)?;
            self.why.shares.insert(place, Share { event, failed });
            self.moments.insert(event, moment);
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The control: whatever a future leaves away or pauses, a correct core stays safe.
    #[test]
    fn no_future_of_a_healthy_run_is_unsafe() {
        for seed in 0..8 {
            let setup = crate::swarm::draw(seed, &mut crate::choices::Choices::seeded(seed));
            let mut moment = Moment::first(&setup, 0, Kv::default(), KvWorkload::new(&setup.load));
            for event in (0..2_000).step_by(250) {
                assert!(moment.go_on(event).is_none());
                let mut future = moment.clone();
                future.world.decide_anew(event);
                future.world.disturb();
                let failure = future.go_on(event + 1_000);
                assert!(
                    failure.as_ref().is_none_or(|it| it.kind == FailureKind::Liveness),
                    "seed {seed}: {failure:?}"
                );
            }
        }
    }

    /// The events of the earlier rise and of the jump, if so many of ten futures fail at each event.
    fn named(failed: &[u64]) -> [Option<u64>; 2] {
        let shares = (0..).zip(failed).map(|(event, failed)| Share { event, failed: *failed }).collect();
        let (kind, oracle, what) = (FailureKind::Invariant, String::new(), String::new());
        let failure = FailureReport { kind, oracle, what, event: failed.len() as u64 - 1, time: 0, life: 0 };
        let why = Why { failure, futures: 10, shares, is_complete: true };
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

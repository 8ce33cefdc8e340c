//! Finds the event at which a failing run was lost.
//!
//! The run goes on from many of its events, each time with other decisions. Before the mistake, few of these futures fail; after it, nearly
//! all do. The event at which the share jumps is the one to look at.
//!
//! A small run leaves little to chance, so other decisions alone would repeat it, and it would seem lost long before anything is wrong.
//! Therefore a future also drops some of the faults that are still to come, and pauses some nodes. A lack of progress is the exception: a
//! pause would cause it.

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

/// The first look divides the run into so many parts, and each closer look the part with the jump.
const PARTS: u64 = 12;
/// A future fails if it does so before it is longer than the run by this part of it.
const LONGER: u64 = 4;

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

/// The place in a run at which the share of failing futures rises for good.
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
    /// When the run was lost. None if the time was over, or if no event decided it: about as many futures fail before each event as after it.
    #[must_use]
    pub fn jump(&self) -> Option<Jump> {
        let place = jump_of(&self.shares);
        let percent = |shares: &[Share]| {
            shares.iter().map(|share| share.failed).sum::<u64>() * 100 / (self.futures * shares.len() as u64)
        };
        let (before, after) = self.shares.split_at(place + 1);
        let (from, to) = (self.shares[place].event, self.shares[place + 1].event);
        let jump = Jump { from, to, percent_before: percent(before), percent_after: percent(after) };
        (self.is_complete && jump.percent_after >= jump.percent_before + RISE_MIN).then_some(jump)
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
        // What clients saw is judged at the end of a run, whenever that is.
        let is_at_end = failure.kind == FailureKind::Linearizability;
        let end = if is_at_end { u64::MAX } else { failure.event + failure.event / LONGER };
        let same = wanted(failure.kind, &failure.oracle, &failure.what);
        let fails = |future: u64| {
            let mut moment = self.clone();
            // Any other numbers do; the same ones for each event, so that neighbours can be compared.
            moment.world.decide_anew(future + 1);
            if failure.kind != FailureKind::Liveness {
                moment.world.disturb();
            }
            let found = moment.go_on(end).map(|found| moment.world.explain(found));
            found.is_some_and(|it| wanted(it.kind, &it.oracle, &it.what) == same)
        };
        futures.try_fold(0, |count, future| (!is_over()).then(|| count + u64::from(fails(future))))
    }
}

/// Finds out when a run was lost, until `is_over` says that it is enough. Each event gets so many `futures`, on so many threads.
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
    let jobs = jobs.max(1);
    search(first, &failure, futures, |moment| {
        let count = |job: u64| moment.failing(&failure, (job..futures).step_by(jobs as usize), is_over);
        std::thread::scope(|scope| {
            let counts: Vec<_> = (0..jobs).map(|job| scope.spawn(move || count(job))).collect();
            counts.into_iter().map(|count| count.join().unwrap_or(Some(0))).sum()
        })
    })
}

/// Looks ever closer at the place of the jump. `failing` counts the futures of a moment that fail, until the time is over.
pub(crate) fn search<S: Machine, W: Workload<S>>(
    first: Moment<S, W>,
    failure: &FailureReport,
    futures: u64,
    failing: impl Fn(&Moment<S, W>) -> Option<u64>,
) -> Result<Why, NoAnswer> {
    let mut moments = vec![first];
    let share = |moment: &Moment<S, W>| Some(Share { event: moment.world.events, failed: failing(moment)? });
    let first = share(&moments[0]).ok_or(NoAnswer::NoTime)?;
    let mut shares = vec![first, Share { event: failure.event, failed: futures }];
    let mut place = 0;
    while shares[place + 1].event > shares[place].event + 1 {
        let (from, to) = (shares[place].event, shares[place + 1].event);
        let part = (to - from).div_ceil(PARTS);
        let mut moment = moments[place].clone();
        for event in (1..PARTS).map(|number| from + number * part).take_while(|event| *event < to) {
            let has_failed = moment.go_on(event).is_some();
            // One step may be several events.
            if has_failed || moment.world.events >= to {
                break;
            }
            let Some(share) = share(&moment) else {
                return Ok(Why { failure: failure.clone(), futures, shares, is_complete: false });
            };
            place += 1;
            shares.insert(place, share);
            moments.insert(place, moment.clone());
        }
        let next = jump_of(&shares);
        if (shares[next].event, shares[next + 1].event) == (from, to) {
            break;
        }
        place = next;
    }
    Ok(Why { failure: failure.clone(), futures, shares, is_complete: true })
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

    #[test]
    fn a_jump_is_where_the_shares_rise_for_good() {
        let shares = |failed: &[u64]| -> Vec<Share> {
            (0..).zip(failed).map(|(event, failed)| Share { event, failed: *failed }).collect()
        };
        assert_eq!(jump_of(&shares(&[2, 7, 1, 3, 9, 8, 10, 9, 10])), 3, "one high share is chance");
        assert_eq!(jump_of(&shares(&[0, 10])), 0);
    }
}

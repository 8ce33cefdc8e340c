//! Finds the event after which a failing run was likely to fail.
//!
//! The analysis continues the run from many of its events, with different random numbers. Such a continuation is a
//! *future*. The run is *lost* at the event after which most futures fail. The fraction of failing futures may have its
//! largest rise earlier, at the crash or the partition that leads to that event.
//!
//! A future repeats the walk up to its event, keeps the remaining steps, and draws other random numbers for them: other nodes, delays and losses.
//!
//! The search goes backwards from the failure, so the long futures of early events are tried last, when the [`Jump`] is
//! already known.

use std::ops::Range;

use raft_sim_world::plan::Walk;
use raft_sim_world::run::{FailureReport, RunOptions, RunReport};
use raft_sim_world::seeds::{cores, sweep};

use crate::simulation::{IsOver, Runner};

/// For the plot and the earlier rise, the run is divided into so many parts.
const PARTS: u64 = 12;
/// If so many futures of an event all end alike, no more are tried. With an even chance, that happens once in 32,768 times.
const FUTURES_FIRST: u64 = 16;
/// The share must rise by so many percent. Less may be chance.
const RISE_MIN: u64 = 25;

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
    /// The failure. Events are counted from the beginning of its walk.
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

/// Finds the event at which the failing walk of a report was lost, and stops early if `is_over` returns true.
///
/// It tries at most `futures` continuations from each event, on all cores. `run` runs a plan as the report's plan was run.
///
/// # Errors
/// If no walk of the run fails, or the time runs out before the first event is tried.
pub fn why(report: &RunReport, futures: u64, run: &Runner<'_>, is_over: IsOver<'_>) -> Result<Why, NoAnswer> {
    let (Some(failure), Some(walk)) = (&report.failure, &report.trace.walk) else {
        return Err(NoAnswer::Passes);
    };
    let plan = report.plan();
    let plan = plan.walks();
    let fails = |walk: Walk| {
        let again = run(&plan.with_only(walk), &RunOptions::default()).failure;
        again.is_some_and(|again| again.oracle == failure.oracle)
    };
    let failing = |event: u64, futures: Range<u64>| {
        let mut sum = Some(0);
        let attempt = |future| (!is_over()).then(|| u64::from(fails(walk.forked(event, future))));
        sweep(cores(), futures, &attempt, &Option::is_none, &mut |failed| {
            sum = sum.zip(failed).map(|(a, b)| a + b)
        });
        sum
    };
    find(&failing, failure, futures.max(1))
}

/// Counts those of some futures of an event that fail as the run did. None if the time is over.
type Failing<'a> = &'a dyn Fn(u64, Range<u64>) -> Option<u64>;

fn find(failing: Failing<'_>, failure: &FailureReport, futures: u64) -> Result<Why, NoAnswer> {
    let shares = vec![Share { event: failure.event, tried: futures, failed: futures }];
    let why = Why { failure: failure.clone(), futures, shares, is_complete: false, is_surveyed: false };
    let mut search = Search { failing, why };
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
    failing: Failing<'a>,
    why: Why,
}

impl Search<'_> {
    /// Goes back in ever longer steps to an event that had a chance, and from there to the last one.
    fn find_jump(&mut self) -> Option<()> {
        for power in 0..u64::BITS {
            if self.why.last_chance().is_none() {
                self.measure(self.why.failure.event.saturating_sub(1 << power))?;
            }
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
        if let Err(place) = self.why.shares.binary_search_by_key(&event, |share| share.event) {
            let mut tried = self.why.futures.min(FUTURES_FIRST);
            let mut failed = (self.failing)(event, 0..tried)?;
            if (1..tried).contains(&failed) {
                failed += (self.failing)(event, tried..self.why.futures)?;
                tried = self.why.futures;
            }
            self.why.shares.insert(place, Share { event, tried, failed });
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use raft_sim_oracles::failure::{Failure, FailureKind};

    use super::*;

    /// A run that was lost at event 4,900 of 5,000, with time for so many shares.
    fn lost_late(shares: u64) -> Why {
        let failure =
            FailureReport::of(Failure::new(FailureKind::Liveness, "liveness", String::new()), 5_000, 0);
        let left = std::cell::Cell::new(shares);
        let failing = |event, futures: Range<u64>| {
            left.set(left.get().checked_sub(1)?);
            Some(if event < 4_900 { 0 } else { futures.count() as u64 })
        };
        find(&failing, &failure, 64).expect("there is time for a share")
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
        let failure = FailureReport { kind, oracle, what, event: failed.len() as u64 - 1, time: 0 };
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

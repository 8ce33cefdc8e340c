//! Whether the answers that clients got are linearizable.
//!
//! A search for an order of the operations takes exponential time at worst. Here no search is needed, because the order is known: the
//! commands took effect in the order of the log. So it is enough to run the object once in this order, and to see that
//! 1. each command answered its client what the object answers there;
//! 2. the order agrees with the clock: no command stands after one that was called only when it had returned;
//! 3. each query fits at one point between its call and its return, and no query goes back behind one that had returned before its call.
//!
//! This takes one run of the object, is never undecided, and holds for any object, also for one that uses the indexes of the log. It is
//! also the right question for a specification: if the object fails in the order of the log, it fails too when one client sends the same
//! commands alone, one after the other.

use raft_check::{Outcome, Stamp};
use raft_core::replica::{Now, StateMachine};
use raft_sim_world::machine::Machine;
use raft_sim_world::workload::{Answer, AnswerOf, Ask, AskOf};

use super::clients::Operation;
use super::history::Log;
use super::watched::Step;

/// An object that one client uses alone: it says what may be answered.
pub(crate) trait Sequential<S: Machine> {
    /// Applies the next command of the log. The answer is unknown if its client got none.
    ///
    /// # Errors
    /// The answer is wrong; why, in words.
    fn apply(&mut self, step: &Step<S>, answer: Option<&S::Response>) -> Result<(), String>;

    /// Takes the time of an entry.
    fn advance(&mut self, _now: Now) {}

    /// Checks the answer to a query in the present state.
    ///
    /// # Errors
    /// The answer is wrong; why, in words.
    fn query(&self, query: &S::Query, answer: &S::Answer) -> Result<(), String>;
}

/// The state machine itself as the object.
pub(crate) struct Itself<S>(pub(crate) S);

impl<S: Machine> Sequential<S> for Itself<S> {
    fn apply(&mut self, step: &Step<S>, answer: Option<&S::Response>) -> Result<(), String> {
        let due = self.0.apply(step.index, step.command.clone());
        if answer.is_none_or(|answer| *answer == due) {
            Ok(())
        } else {
            Err(format!("the right answer is {due:?}"))
        }
    }

    fn advance(&mut self, now: Now) {
        self.0.advance(now);
    }

    fn query(&self, query: &S::Query, answer: &S::Answer) -> Result<(), String> {
        let due = self.0.query(query.clone());
        if due == *answer { Ok(()) } else { Err(format!("the right answer is {due:?}")) }
    }
}

/// Applies an operation to the state of a specification, and says whether its answer is right.
type Judge<'a, S, T> = &'a dyn Fn(&mut T, &AskOf<S>, Option<&AnswerOf<S>>) -> bool;

/// A specification of the user.
pub(crate) struct Specified<'a, S: StateMachine, T> {
    pub(crate) state: T,
    pub(crate) step: Judge<'a, S, T>,
}

impl<S: Machine, T: Clone> Sequential<S> for Specified<'_, S, T> {
    fn apply(&mut self, step: &Step<S>, answer: Option<&S::Response>) -> Result<(), String> {
        let answer = answer.cloned().map(Answer::Response);
        let is_right = (self.step)(&mut self.state, &Ask::Command(step.command.clone()), answer.as_ref());
        if is_right { Ok(()) } else { Err("the specification refuses that".to_owned()) }
    }

    fn query(&self, query: &S::Query, answer: &S::Answer) -> Result<(), String> {
        let answer = Answer::Answer(answer.clone());
        let is_right = (self.step)(&mut self.state.clone(), &Ask::Query(query.clone()), Some(&answer));
        if is_right { Ok(()) } else { Err("the specification refuses that".to_owned()) }
    }
}

/// An operation that does not fit.
pub(crate) struct Misfit {
    /// Its number, and then that of the operation which it contradicts, if there is one.
    pub(crate) operations: Vec<u64>,
    pub(crate) what: String,
}

fn misfit<T>(operations: &[u64], what: String) -> Result<T, Misfit> {
    Err(Misfit { operations: operations.to_vec(), what })
}

/// A query that was answered. Positions count the commands of the log that took effect before.
struct Read<'a, S: StateMachine> {
    operation: u64,
    query: &'a S::Query,
    answer: &'a S::Answer,
    called: Stamp,
    returned: Stamp,
    /// The clock allows these positions.
    first: usize,
    last: usize,
    /// The answer is right at these positions.
    fits: Vec<usize>,
    /// Why the answer is wrong elsewhere.
    due: String,
}

/// Checks the operations of the clients against an object, in the order of the log.
///
/// # Errors
/// The operation that does not fit, in words.
pub(super) fn check_order<S: Machine>(
    operations: &[Operation<S>],
    Log { steps: log, after, .. }: &Log<S>,
    object: impl Sequential<S>,
) -> Result<(), Misfit> {
    let places = places(operations, log)?;
    check_clock(operations, log)?;
    let mut reads = reads(operations, &places, log.len());
    run(operations, (log, after), object, &mut reads)?;
    place_reads(&reads)
}

/// By operation: its place in the log, from 1 on; 0 if it is not there.
fn places<S: Machine>(operations: &[Operation<S>], log: &[Step<S>]) -> Result<Vec<usize>, Misfit> {
    let mut places = vec![0; operations.len()];
    for (place, step) in (1..).zip(log) {
        let Some(slot) = places.get_mut(step.operation as usize) else { continue };
        let (command, index) = (&step.command, step.index.0);
        let outcome = &operations[step.operation as usize].outcome;
        if std::mem::replace(slot, place) != 0 {
            return misfit(
                &[step.operation],
                format!(
                    "the command {command:?} of one client took effect twice, the second time at index {index}"
                ),
            );
        }
        if matches!(outcome, Outcome::Failed) {
            return misfit(
                &[step.operation],
                format!(
                    "the command {command:?} took effect at index {index}; its client was told that it had none"
                ),
            );
        }
    }
    for (number, (place, operation)) in (0..).zip(places.iter().zip(operations)) {
        if let (0, Ask::Command(command), Outcome::Ok { answer, .. }) =
            (place, &operation.operation, &operation.outcome)
        {
            return misfit(
                &[number],
                format!("the command {command:?} was answered with {answer:?}, and never took effect"),
            );
        }
    }
    Ok(places)
}

/// The order of the log agrees with the clock.
fn check_clock<S: Machine>(operations: &[Operation<S>], log: &[Step<S>]) -> Result<(), Misfit> {
    let mut latest: Option<(Stamp, &Step<S>)> = None;
    for step in log {
        let Some(operation) = operations.get(step.operation as usize) else { continue };
        if let (Outcome::Ok { at, .. }, Some((called, other))) = (&operation.outcome, latest)
            && *at < called
        {
            return misfit(
                &[step.operation, other.operation],
                format!(
                    "the command {:?} took effect after {:?}, which was called only when the first had returned",
                    step.command, other.command
                ),
            );
        }
        latest = latest.filter(|(called, _)| *called >= operation.call).or(Some((operation.call, step)));
    }
    Ok(())
}

/// The queries that were answered, and the positions that the commands leave them.
fn reads<'a, S: Machine>(operations: &'a [Operation<S>], places: &[usize], end: usize) -> Vec<Read<'a, S>> {
    // The commands by return, each with the highest place so far; and by call, each with the lowest place from there on.
    let commands = || operations.iter().zip(places).filter(|(_, place)| **place > 0);
    let mut returns: Vec<(Stamp, usize)> = commands()
        .filter_map(|(one, place)| match one.outcome {
            Outcome::Ok { at, .. } => Some((at, *place)),
            Outcome::Open | Outcome::Failed | Outcome::Unknown => None,
        })
        .collect();
    returns.sort_unstable();
    let mut highest = 0;
    returns.iter_mut().for_each(|(_, place)| {
        highest = highest.max(*place);
        *place = highest;
    });
    let mut calls: Vec<(Stamp, usize)> = commands().map(|(one, place)| (one.call, *place)).collect();
    calls.sort_unstable();
    let mut lowest = end + 1;
    calls.iter_mut().rev().for_each(|(_, place)| {
        lowest = lowest.min(*place);
        *place = lowest;
    });
    let read = |(operation, one): (u64, &'a Operation<S>)| {
        let (Ask::Query(query), Outcome::Ok { answer: Answer::Answer(answer), at }) =
            (&one.operation, &one.outcome)
        else {
            return None;
        };
        let before = returns.partition_point(|(returned, _)| *returned < one.call);
        let after = calls.partition_point(|(called, _)| *called <= *at);
        let first = before.checked_sub(1).map_or(0, |last| returns[last].1);
        let last = calls.get(after).map_or(end, |(_, place)| place - 1);
        let (called, returned) = (one.call, *at);
        Some(Read {
            operation,
            query,
            answer,
            called,
            returned,
            first,
            last,
            fits: Vec::new(),
            due: String::new(),
        })
    };
    (0..).zip(operations).filter_map(read).collect()
}

/// Runs the object once through the log, checks the answers to the commands, and notes where each query fits.
fn run<S: Machine>(
    operations: &[Operation<S>],
    (log, after): (&[Step<S>], &[Now]),
    mut object: impl Sequential<S>,
    reads: &mut [Read<'_, S>],
) -> Result<(), Misfit> {
    reads.sort_by_key(|read| read.first);
    let (mut next, mut open) = (0, Vec::new());
    for position in 0..=log.len() {
        if let Some(step) = position.checked_sub(1).map(|place| &log[place]) {
            let told = operations.get(step.operation as usize).and_then(|one| one.outcome.answer());
            let told = told.and_then(|answer| match answer {
                Answer::Response(response) => Some(response),
                Answer::Answer(_) => None,
            });
            object.apply(step, told).or_else(|due| {
                let (command, index) = (&step.command, step.index.0);
                let told = told.map_or_else(|| "nothing".to_owned(), |told| format!("{told:?}"));
                misfit(
                    &[step.operation],
                    format!("the command {command:?} at index {index} answered {told}; {due}"),
                )
            })?;
        }
        while reads.get(next).is_some_and(|read| read.first <= position) {
            open.push(next);
            next += 1;
        }
        open.retain(|read| reads[*read].last >= position);
        // The time may move the state between two commands. That of the next command's own entry comes with the command.
        let next = log.get(position);
        let times = next.map_or(after, |next| &next.before).iter().copied().map(Some);
        for now in [None].into_iter().chain(times) {
            now.into_iter().for_each(|now| object.advance(now));
            for read in open.iter().filter(|_| now.zip(next).is_none_or(|(now, next)| now.index < next.index))
            {
                let read = &mut reads[*read];
                match object.query(read.query, read.answer) {
                    Ok(()) => read.fits.push(position),
                    Err(due) => read.due = due,
                }
            }
        }
    }
    Ok(())
}

/// Gives each query the earliest position that fits. Then the queries after it have the most positions left.
fn place_reads<S: Machine>(reads: &[Read<'_, S>]) -> Result<(), Misfit> {
    // At equal stamps calls come first: operations that touch are concurrent.
    let calls = reads.iter().enumerate().map(|(read, one)| (one.called, false, read));
    let returns = reads.iter().enumerate().map(|(read, one)| (one.returned, true, read));
    let mut events: Vec<(Stamp, bool, usize)> = calls.chain(returns).collect();
    events.sort_unstable();
    let mut at_least = vec![0; reads.len()];
    let mut reached = 0;
    for (_, is_return, read) in events {
        if !is_return {
            at_least[read] = reached;
            continue;
        }
        let Read { operation, query, answer, fits, due, .. } = &reads[read];
        let Some(position) = fits.iter().find(|position| **position >= at_least[read]) else {
            let why = match fits.is_empty() {
                true => format!("no moment between its call and its return fits: {due}"),
                false => "an earlier query had already seen a later state".to_owned(),
            };
            return misfit(&[*operation], format!("the query {query:?} answered {answer:?}; {why}"));
        };
        reached = reached.max(*position);
    }
    Ok(())
}

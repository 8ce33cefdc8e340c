//! Applies the log of a run again, alone, to find out whether the state machine is one.
//!
//! Two fresh replicas apply the same commands side by side, and further ones go on from snapshots of them. All must answer the same, and
//! have the same state after each command.

use std::fmt::{Debug, Display};
use std::time::Duration;

use raft_core::Index;
use raft_core::replica::store::Mark;
use raft_core::replica::{Now, Time};
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::machine::{Machine, Unread};

use super::calls::call;
use super::watched::{Step, digest_of, snapshot_of};

/// The name of the failure if two replicas do not answer the same.
const DETERMINISM: &str = "deterministic-apply";
/// The name of the failure if a restored replica differs from others.
const SNAPSHOT: &str = "snapshot-restores-state";
/// The name of the failure if a state changes while another one is used.
const SHARED: &str = "separate-states";

/// Replays a log. After every `stride`-th command, states are compared and restored anew, and the queries are asked. This takes long for
/// long states. Rules that are off are left out.
///
/// # Errors
/// What is wrong with the state machine, and what to do.
pub(crate) fn replay<S: Machine>(
    prototype: &S,
    log: &[Step<S>],
    queries: &[S::Query],
    stride: usize,
    is_off: &dyn Fn(&str) -> bool,
) -> Result<(), Failure> {
    let (mut one, mut other) = (prototype.clone(), prototype.clone());
    // One is restored again and again. Another one goes on for long, in case that the first commands after a snapshot hide a difference.
    let copy = |one: &S| (!is_off(SNAPSHOT)).then(|| restored(prototype, one)).transpose();
    let (mut fresh, mut old) = (copy(&one)?, copy(&one)?);
    let heed = |failure: Failure| if is_off(&failure.oracle) { Ok(()) } else { Err(failure) };
    for (place, step) in (1usize..).zip(log) {
        let is_due = place.is_multiple_of(stride) || place == log.len();
        let apply = |machine: &mut S| step.take(machine);
        let (response, again) = (apply(&mut one), apply(&mut other));
        let digest = is_due.then(|| digest_of(&one));
        let different_state = |other: &S| {
            digest.filter(|digest| *digest != digest_of(other)).map(|_| states(prototype, &one, other))
        };
        let of_command = |differs| format!("the command {:?} {differs}", step.command);
        let differs = difference(&response, &again)
            .or_else(|| difference(&response, &step.response))
            .or_else(|| different_state(&other))
            .map(of_command);
        if let Some(now) = step.before.last().filter(|now| one.time() != Some(now.time)) {
            heed(forgotten_time(&one, now.time))?;
        }
        if let Some(differs) = differs {
            heed(undetermined(prototype, step, &differs))?;
            // Such a machine differs from its copies too.
            (fresh, old) = (None, None);
        }
        for copy in fresh.iter_mut().chain(&mut old) {
            let again = apply(copy);
            let queries = if is_due { queries } else { &[] };
            let differs = difference(&response, &again)
                .map(of_command)
                .or_else(|| different_answer(&one, copy, queries))
                .or_else(|| different_state(copy).map(of_command));
            if let Some(differs) = differs {
                let failure = if is_determined(prototype, &log[..place]) {
                    unrestored(prototype, &one, copy, &differs)
                } else {
                    undetermined(prototype, step, &differs)
                };
                heed(failure)?;
                (fresh, old) = (None, None);
                break;
            }
        }
        if let Some(fresh) = fresh.as_mut().filter(|_| is_due) {
            *fresh = restored(prototype, &one)?;
            if let Some(time) = one.time().filter(|time| fresh.time() != Some(*time)) {
                heed(forgotten_time(fresh, time))?;
            }
        }
        if let Some(old) = old.as_mut().filter(|_| place.is_power_of_two()) {
            *old = restored(prototype, &one)?;
        }
    }
    check_wake_up(&mut one, log.last().map_or(Index(0), |step| step.index), log.len() as u64).or_else(heed)
}

/// A wake-up that is due gets done. A machine may do a part of it in each call of `advance`.
fn check_wake_up<S: Machine>(machine: &mut S, last: Index, commands: u64) -> Result<(), Failure> {
    /// A later wake-up means "never".
    const CENTURY: Duration = Duration::from_secs(100 * 365 * 24 * 3_600);
    // Each command may have left work.
    let calls = 1_000 + 100 * commands;
    let wake_at = |machine: &S| call("wake_at", || machine.wake_at());
    let Some((time, first)) =
        machine.time().zip(wake_at(machine)).filter(|(time, at)| at.since(*time) < CENTURY)
    else {
        return Ok(());
    };
    for number in 1..=calls {
        let now = Now::new(Index(last.0 + number), time.max(first) + Duration::from_micros(number));
        call("advance", || machine.advance(now));
        if wake_at(machine).is_none_or(|due| due > now.time) {
            return Ok(());
        }
    }
    let what = format!(
        "`wake_at` still returns a time that has come, after {calls} calls of `advance`. The leader would write one entry after the other \
         for ever: let `advance` remove what is due, or let `wake_at` return a later time. If it does need more calls, use \
         `without_rule(\"wake-up\")`"
    );
    Err(Failure::new(FailureKind::Invariant, "wake-up", what))
}

fn is_on_disk<S: Machine>(prototype: &S) -> bool {
    prototype.clone().store().is_some()
}

/// Whether the same commands give the same answers and the same state each time. Two replicas that toss a coin may agree for a while.
pub(super) fn is_determined<S: Machine>(prototype: &S, log: &[Step<S>]) -> bool {
    // A store takes long, and a long log gives chance many tries.
    let times = if is_on_disk(prototype) { (1_024 / log.len().max(1)).clamp(4, 32) } else { 32 };
    let run = || {
        let mut machine = prototype.clone();
        let answers = log.iter().map(|step| step.take(&mut machine));
        (answers.collect::<Vec<_>>(), snapshot_of(&machine))
    };
    let first = run();
    (1..times).all(|_| run() == first)
}

fn difference<T: PartialEq + Debug>(one: &T, other: &T) -> Option<String> {
    (one != other).then(|| format!("answers {} on one replica and {} on another", short(one), short(other)))
}

/// A store can't be printed.
fn states<S: Machine>(prototype: &S, one: &S, other: &S) -> String {
    if is_on_disk(prototype) {
        return "leaves different data in the stores of two replicas".to_owned();
    }
    format!("leads to the state {} on one replica and to {} on another", short(one), short(other))
}

fn different_answer<S: Machine>(one: &S, other: &S, queries: &[S::Query]) -> Option<String> {
    queries.iter().find_map(|query| {
        let answer = |machine: &S| call("query", || machine.query(query.clone()));
        let differs = difference(&answer(one), &answer(other))?;
        Some(format!("the query {query:?} {differs}"))
    })
}

/// A value in words. Long ones are cut.
pub(crate) fn short(value: &impl Debug) -> String {
    const SHOWN: usize = 200;
    let text = format!("{value:?}");
    match text.char_indices().nth(SHOWN) {
        None => text,
        Some((end, _)) => format!("{}...", &text[..end]),
    }
}

fn forgotten_time<S: Machine>(machine: &S, due: Time) -> Failure {
    let what = format!(
        "`time` must return that of the last `advance`, also after a snapshot: it is {:?}, and not {due:?}",
        machine.time()
    );
    Failure::new(FailureKind::Invariant, "time", what)
}

/// Two replicas that applied the same commands differ.
fn undetermined<S: Machine>(prototype: &S, step: &Step<S>, differs: &str) -> Failure {
    let (one, mut other) = (prototype.clone(), prototype.clone());
    let before = snapshot_of(&one);
    step.take(&mut other);
    if snapshot_of(&one) != before {
        let what = format!(
            "a clone of the state machine changes when the original applies the command {:?}: they share memory, through an Arc, an Rc or a static. \
             Replicas run on different machines, so keep the whole state in the value itself",
            step.command
        );
        return Failure::new(FailureKind::Nondeterminism, SHARED, what);
    }
    let what = format!(
        "`apply` is not deterministic: after the same commands, {differs}. It may use nothing but the state, the index and the \
         command: no clock, no random number, no order of a HashMap, no static. Put any value that varies between calls into the command"
    );
    Failure::new(FailureKind::Nondeterminism, DETERMINISM, what)
}

/// A replica that was restored from a snapshot differs from the one that wrote it.
fn unrestored<S: Machine>(prototype: &S, one: &S, copy: &S, differs: &str) -> Failure {
    let sorted = |machine: &S| {
        let mut bytes = snapshot_of(machine);
        bytes.sort_unstable();
        bytes
    };
    let is_reordered = snapshot_of(one) != snapshot_of(copy) && sorted(one) == sorted(copy);
    let what = if is_reordered {
        "equal states write the same bytes in another order into their snapshots, so nobody can tell whether replicas differ. Use a \
         BTreeMap or BTreeSet in the place of a HashMap or HashSet, or implement `digest`"
            .to_owned()
    } else {
        let restore = if is_on_disk(prototype) { "install" } else { "restore" };
        format!(
            "a snapshot does not restore the state that it was taken of: {differs}, after the same commands. `write` must write all that \
             `apply` and `query` use, and `{restore}` must read it back"
        )
    };
    Failure::new(FailureKind::Invariant, SNAPSHOT, what)
}

/// The state that a snapshot of this one gives back.
fn restored<S: Machine>(prototype: &S, machine: &S) -> Result<S, Failure> {
    let (bytes, mut copy) = (snapshot_of(machine), prototype.clone());
    let refused = |method: &str, error: &dyn Display| {
        Failure::new(
            FailureKind::Invariant,
            SNAPSHOT,
            format!("`{method}` refuses what `write` wrote: {error}"),
        )
    };
    let Some(store) = copy.store() else {
        return call("restore", || S::restore(&mut Unread(&bytes)))
            .map_err(|error| refused("restore", &error));
    };
    let installed = call("install", || store.install(&mut Unread(&bytes), &Mark::at(Index(0))));
    installed.map(|()| copy).map_err(|error| refused("install", &error))
}

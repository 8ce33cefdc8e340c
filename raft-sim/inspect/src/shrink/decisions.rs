//! The ways in which a list of decisions becomes shorter. A decision that leaves the list has its default answer: the datagram arrives, the
//! process goes on, the delay is the usual one. All other decisions keep their stream and their number.
//!
//! A shrunk run lists its decisions instead of deriving them from a seed. A single random crash can then be removed, and the file keeps
//! its meaning when a probability changes.

use std::collections::BTreeSet;
use std::ops::Range;

use raft_sim_world::swarm::Setup;

use super::search::Search;
use super::{DECISIONS_MAX, setups};

/// With more decisions than that, a try for each one takes longer than a simpler setup does.
const SINGLY_MAX: usize = 1_000;

/// How many decisions a setup lists. None if its seed decides.
pub(super) fn count(setup: &Setup) -> Option<usize> {
    Some(setup.decisions.as_ref()?.values().map(|answers| answers.len()).sum())
}

/// Tries each way once. Returns whether the run became smaller.
pub(super) fn simplify(search: &mut Search<'_>) -> bool {
    let listed = |setup: &Setup| count(setup).unwrap_or(0);
    let mut is_smaller = fewer_streams(search);
    if listed(search.setup()) > SINGLY_MAX {
        return is_smaller;
    }
    is_smaller |= search.leave_away(listed, remove);
    if listed(search.setup()) <= 2 * DECISIONS_MAX {
        is_smaller |= sooner(search) | shorter(search);
    }
    // With few decisions, a change of the setup leaves much more as it was.
    is_smaller | setups::simplify(search)
}

fn streams(setup: &Setup) -> Vec<String> {
    setup.decisions.iter().flatten().map(|(stream, _)| stream.clone()).collect()
}

/// Leaves away all streams, then those of a kind (all links, all disks), then each one.
fn fewer_streams(search: &mut Search<'_>) -> bool {
    let streams = streams(search.setup());
    let kinds: BTreeSet<&str> =
        streams.iter().filter_map(|stream| stream.split_inclusive(' ').next()).collect();
    let mut is_smaller = false;
    for prefix in [""].into_iter().chain(kinds).chain(streams.iter().map(String::as_str)) {
        is_smaller |= search.try_change(|setup| {
            setup.decisions.iter_mut().for_each(|all| all.retain(|stream, _| !stream.starts_with(prefix)));
        });
    }
    is_smaller
}

/// Removes decisions, counted through all streams.
fn remove(setup: &mut Setup, places: Range<usize>) {
    let mut is_kept = (0..).map(|place| !places.contains(&place));
    for (_, answers) in setup.decisions.iter_mut().flatten() {
        answers.retain(|_, _| is_kept.next() == Some(true));
    }
}

/// Gives a decision a lower number, and with it the later ones of its stream: the crash strikes an earlier write, the client leaves
/// operations out. A datagram takes two decisions and an operation some more, so small distances are tried one by one.
fn sooner(search: &mut Search<'_>) -> bool {
    let mut is_smaller = false;
    for stream in streams(search.setup()) {
        let listed = search
            .setup()
            .decisions
            .as_ref()
            .and_then(|all| all.get(&stream))
            .map_or(0, |answers| answers.len());
        for place in 0..listed {
            for by in [256, 64, 32, 16].into_iter().chain((1..=10).rev()) {
                is_smaller |= search.repeat(|setup| _ = shift(setup, &stream, place, by));
            }
        }
    }
    is_smaller
}

/// Makes each answer lower: a delay or a pause gets shorter, and fewer heartbeats fit into it.
fn shorter(search: &mut Search<'_>) -> bool {
    let mut is_smaller = false;
    for place in 0..count(search.setup()).unwrap_or(0) {
        for eighths in [1, 4, 6, 7] {
            is_smaller |= search.repeat(|setup| {
                let mut all =
                    setup.decisions.iter_mut().flatten().flat_map(|(_, answers)| answers.values_mut());
                all.nth(place).into_iter().for_each(|answer| *answer = *answer / 8 * eighths);
            });
        }
    }
    is_smaller
}

/// Removes so many decisions of a stream before a listed one, whether they are listed or not.
fn shift(setup: &mut Setup, stream: &str, place: usize, by: u64) -> Option<()> {
    let answers = setup.decisions.as_mut()?.get_mut(stream)?;
    let from = *answers.keys().nth(place)?;
    let to = from.checked_sub(by)?;
    let later = answers.split_off(&from);
    answers.retain(|number, _| *number < to);
    answers.extend(later.into_iter().map(|(number, answer)| (number - by, answer)));
    Some(())
}

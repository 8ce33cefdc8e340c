//! The steps of a walk. They are drawn without a look at the cluster, and each is possible at any time. So any part of a walk is a walk.

mod words;

use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::dice::Dice;

/// A walk has so many rounds, of about so many steps and a calm.
const ROUNDS: u64 = 3;
const STEPS: u64 = 64;
/// One walk in so many has a further round, with a flood in its middle.
const FLOODS: u64 = 12;

/// One walk of a cluster in this many loses the cluster in its last round.
const LOSSES: u64 = 3;

/// One walk in so many is that of two links.
const PAIRS: u64 = 10;

/// All that decides a walk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Walk {
    pub(crate) is_of_pair: bool,
    pub(crate) settings: Dice,
    pub(crate) steps: Vec<Step>,
}

impl Walk {
    /// The walk with this number, of a seed.
    pub(crate) fn of(seed: u64, number: u64) -> Walk {
        let d = &mut Dice(Dice(Dice(seed).roll() ^ number).roll());
        let is_of_pair = d.one_in(PAIRS);
        Walk { is_of_pair, settings: d.split(), steps: draw(is_of_pair, d) }
    }

    /// The number of its steps.
    #[must_use]
    pub fn length(&self) -> usize {
        self.steps.len()
    }

    /// Removes the steps at these places, as far as there are any.
    pub fn leave_out(&mut self, places: Range<usize>) {
        self.steps.drain(places.start.min(self.length())..places.end.min(self.length()));
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Step {
    pub(crate) what: Move,
    pub(crate) at: Place,
    /// Only so many inputs are handled afterwards, and not all that are due.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) inputs: Option<u64>,
    /// For all that is left to chance until the next step.
    pub(crate) dice: Dice,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Place {
    Focus,
    Leader,
    Any,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Move {
    /// The node becomes the focus, and other kinds of input are delayed, lost and doubled.
    Weather,
    /// All faults end, and the cluster must settle and serve.
    Calm,
    /// A heartbeat interval passes, or a part of it.
    Beat,
    /// Several of them pass, one by one or at once.
    Wait,
    ClockBack,
    /// Some delayed inputs are due.
    Release,
    /// Old messages come again.
    Echo,
    Pause,
    Isolate,
    /// The node becomes the focus, is cut off, and takes many requests.
    Strand,
    /// The same with dozens of requests, since a follower paces its repeats only if it has many forwards open.
    Swamp,
    CutLink,
    Mend,
    Link,
    Commands,
    Retry,
    Query,
    Open,
    Close,
    Snapshot,
    Backup,
    Transfer,
    /// The others are told that the node is gone, and get the time for an election.
    Depose,
    Members,
    /// All servers become voters.
    Join,
    Cancel,
    Level,
    Limits,
    Seal,
    Scrub,
    DiskLow,
    Crash,
    FailDisk,
    FailStore,
    DamageState,
    Rot,
    /// Rot, and a crash.
    Decay,
    LoseStore,
    Wipe,
    CopyDisk,
    RollBack,
    /// Those two, with a heartbeat interval between them.
    Rewind,
    /// One move is made dozens or thousands of times.
    Flood,
    /// A calm, after which one feature must have its effect.
    Checkup,
    /// The cluster is lost, and a new one begins from this node.
    Refound,
    /// A minority gets a lasting fault, all other faults end, and the majority must serve.
    Outage,
}

use Move::*;
use Place::{Any, Focus, Leader};

/// Steps that follow each other, with any others between them.
type Phrase = &'static [(Move, Place)];

/// One round in so many has a phrase, with a multiple of this weight.
const PHRASES: [(u64, u64, Phrase); 47] = [
    (1, 8, &[(Beat, Any)]),
    (2, 2, &[(Wait, Any)]),
    (6, 2, &[(ClockBack, Focus)]),
    (8, 2, &[(Beat, Any), (ClockBack, Leader)]),
    (1, 3, &[(Release, Focus)]),
    (6, 2, &[(Echo, Focus)]),
    (6, 2, &[(Echo, Leader)]),
    (4, 2, &[(Pause, Focus)]),
    (3, 2, &[(Isolate, Focus)]),
    (4, 2, &[(CutLink, Any)]),
    (1, 3, &[(Mend, Any)]),
    (4, 3, &[(Link, Focus)]),
    (1, 3, &[(Commands, Leader)]),
    (1, 3, &[(Commands, Focus)]),
    (2, 3, &[(Retry, Any)]),
    (2, 6, &[(Query, Focus)]),
    (3, 3, &[(Query, Any)]),
    (2, 1, &[(Open, Any)]),
    (4, 1, &[(Close, Any)]),
    (2, 3, &[(Snapshot, Leader)]),
    (2, 4, &[(Snapshot, Focus)]),
    (8, 1, &[(Backup, Any)]),
    (3, 3, &[(Transfer, Leader)]),
    (3, 4, &[(Members, Leader)]),
    (4, 2, &[(Cancel, Leader)]),
    (4, 3, &[(Level, Leader)]),
    (6, 2, &[(Limits, Any)]),
    (3, 2, &[(Seal, Focus)]),
    (4, 3, &[(Scrub, Focus)]),
    (6, 2, &[(DiskLow, Focus)]),
    (3, 2, &[(Crash, Focus)]),
    (6, 2, &[(Crash, Any)]),
    (6, 2, &[(FailDisk, Focus)]),
    (6, 2, &[(FailStore, Focus)]),
    (3, 4, &[(DamageState, Focus)]),
    (6, 1, &[(Rot, Focus)]),
    (5, 2, &[(Decay, Focus)]),
    (8, 1, &[(LoseStore, Focus)]),
    (3, 2, &[(Wipe, Any)]),
    (3, 2, &[(CopyDisk, Focus)]),
    (5, 2, &[(RollBack, Focus)]),
    (8, 2, &[(Pause, Leader), (Depose, Leader), (Commands, Leader)]),
    // A follower needs a snapshot.
    (2, 4, &[(Isolate, Focus), (Commands, Leader), (Snapshot, Leader), (Mend, Any), (Beat, Any)]),
    // The state is replaced while snapshots are taken.
    (
        6,
        3,
        &[(DamageState, Focus), (Commands, Leader), (Snapshot, Leader), (Snapshot, Focus), (Query, Focus)],
    ),
    (6, 2, &[(Swamp, Focus), (Beat, Any), (Seal, Focus), (Beat, Any), (Mend, Any)]),
    (2, 3, DIVERGE),
    (4, 2, &[(Depose, Leader)]),
];

/// A leader is cut off with entries that nobody else gets, and is replaced. One of the `SEQUELS` follows.
const DIVERGE: Phrase = &[(Strand, Leader), (Depose, Leader)];

/// What happens to a node with a stale end of its log. Many mistakes compare only indexes, and show only if that end is the longer one.
const SEQUELS: [Phrase; 6] = [
    &[(Commands, Leader), (Mend, Any), (Beat, Any)],
    &[(Snapshot, Leader), (Mend, Any), (Beat, Any), (Beat, Any), (Crash, Focus)],
    &[(Members, Leader), (Beat, Any), (Mend, Any), (Wait, Any)],
    &[(Mend, Any), (Beat, Any), (Beat, Any), (Decay, Focus), (Beat, Any)],
    &[(Mend, Any), (Beat, Any), (Transfer, Leader), (Commands, Leader), (Strand, Leader)],
    &[(CopyDisk, Focus), (Mend, Any), (Beat, Any), (Commands, Leader), (RollBack, Focus)],
];

/// The moves that mean something to a pair of links.
const OF_PAIRS: [Move; 9] = [Beat, Wait, Release, Isolate, CutLink, Mend, Link, Commands, Crash];

fn draw(is_of_pair: bool, d: &mut Dice) -> Vec<Step> {
    let mut steps = Vec::new();
    for round in 0..=ROUNDS {
        if round == ROUNDS && !d.one_in(FLOODS) {
            break;
        }
        let (first, mut sum) = (steps.len(), 0);
        let sums = PHRASES.map(|(odds, weight, phrase)| {
            let is_on =
                d.one_in(odds) && (!is_of_pair || phrase.iter().all(|(what, _)| OF_PAIRS.contains(what)));
            sum += if is_on { weight * d.octaves(if odds == 1 { 3 } else { 4 }) } else { 0 };
            sum
        });
        let (haste, end) = (d.pick(&[2, 4, 16]), steps.len() as u64 + STEPS / 4 + d.below(3 * STEPS / 2));
        let mut to_come = vec![(Weather, Any)];
        if steps.is_empty() && !is_of_pair && d.one_in(2) {
            // A member that has joined knows less than a founder.
            to_come.extend([(Beat, Any), (Join, Leader), (Calm, Any)]);
        }
        while let Some((what, at)) = to_come.pop().filter(|_| (steps.len() as u64) < end) {
            let inputs = d.one_in(haste).then(|| d.octaves(4) - 1);
            steps.push(Step { what, at: if d.one_in(12) { Any } else { at }, inputs, dice: d.split() });
            if to_come.is_empty() || d.one_in(4) {
                let drawn = d.below(sum);
                let phrase = PHRASES[sums.partition_point(|sum| *sum <= drawn)].2;
                let sequel = if phrase == DIVERGE { d.pick(&SEQUELS) } else { &[] };
                to_come.extend(phrase.iter().chain(sequel).rev());
            }
        }
        if round == ROUNDS {
            let flood = Step { what: Flood, at: d.pick(&[Focus, Leader]), inputs: None, dice: d.split() };
            steps.insert(first.midpoint(steps.len()), flood);
        }
        if round == ROUNDS - 1 && !is_of_pair && d.one_in(LOSSES) {
            let loss = [(Refound, Focus), (Weather, Any), (Join, Leader)];
            let middle = first.midpoint(steps.len());
            steps.splice(
                middle..middle,
                loss.map(|(what, at)| Step { what, at, inputs: None, dice: d.split() }),
            );
        }
        steps.push(Step { what: Calm, at: Focus, inputs: None, dice: d.split() });
    }
    if !is_of_pair {
        steps.push(Step { what: Checkup, at: Any, inputs: None, dice: d.split() });
        let outage = Step { what: Outage, at: d.pick(&[Leader, Leader, Any]), inputs: None, dice: d.split() };
        // The last two steps heal all faults.
        steps.insert(steps.len() - 2, outage);
    }
    steps
}

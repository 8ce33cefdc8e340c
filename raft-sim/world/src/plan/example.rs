//! The first walk of seed 0. It is the first run that a newcomer replays, so it is fixed, and small enough to read from end to end.

use crate::dice::Dice;
use crate::steps::Move::{Beat, Call, Calm, Checkup, Isolate, Kill, Mend, PowerLoss, Wait};
use crate::steps::Place::{Any, Leader};
use crate::steps::{Move, Place, Step, Timing, Walk};

pub(super) const CLIENTS: u32 = 2;
/// This seed draws three machines, and limits that the few commands of this walk do not reach.
const SETTINGS: Dice = Dice(88);

/// The leader is killed, the next one is partitioned from the others, and the third one loses power.
const STEPS: [(Move, Place); 23] = [
    (Calm, Any),
    (Call, Leader),
    (Beat, Any),
    (Call, Any),
    (Kill, Leader),
    (Call, Any),
    (Calm, Any),
    (Call, Leader),
    (Beat, Any),
    (Isolate, Leader),
    (Call, Leader),
    (Wait, Any),
    (Call, Any),
    (Wait, Any),
    (Mend, Any),
    (Calm, Any),
    (Call, Leader),
    (Beat, Any),
    (PowerLoss, Leader),
    (Call, Any),
    (Calm, Any),
    (Call, Any),
    (Checkup, Any),
];

pub(super) fn walk() -> Walk {
    let step = |(number, (what, at))| {
        let times = if what == Call { CLIENTS.into() } else { 1 };
        Step { times, ..Step::new(what, at, &mut Dice(number)) }
    };
    Walk::timed(SETTINGS, 3, Timing::fast(), (0..).zip(STEPS).map(step).collect())
}

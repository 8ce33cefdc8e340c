//! Steps come between the inputs, and hardly ever meet a window of one or two of them. So a *reflex* makes a move right after a rare
//! thing has happened to a node. The more often that thing has happened in the walk, the less likely this is.

use super::inputs::KINDS;
use super::{Event, World};
use crate::dice::Dice;
use crate::steps::Move::{self, *};

/// Each weather has three of these.
const MOVES: [Move; 32] = [
    Calm,
    Calm,
    Wait,
    ClockBack,
    Release,
    Release,
    Pause,
    Isolate,
    Link,
    Commands,
    Query,
    Call,
    Read,
    Shutdown,
    Snapshot,
    Transfer,
    Depose,
    Members,
    Cancel,
    Level,
    DiskLow,
    Crash,
    Crash,
    FailDisk,
    DamageState,
    Rot,
    Decay,
    Decay,
    Echo,
    CopyDisk,
    Rewind,
    Rewind,
];
/// The changes of a node that count as rare things, beside the rare kinds of input.
const CHANGES: usize = 5;

/// A rare thing that has happened to a node.
#[derive(Clone, Copy)]
pub enum Trigger {
    /// An input of this kind.
    Input(usize),
    /// One of up to five changes that a host tells apart, such as a truncation of the log.
    Change(usize),
}

pub(super) struct Reflexes {
    /// None during a reflex.
    moves: Option<[Move; 3]>,
    seen: [u8; KINDS + CHANGES],
}

impl Reflexes {
    pub(super) fn new() -> Reflexes {
        Reflexes { moves: None, seen: [0; KINDS + CHANGES] }
    }

    pub(super) fn change(&mut self, d: &mut Dice) {
        self.moves = (!d.one_in(4)).then(|| [(); 3].map(|()| d.pick(&MOVES)));
    }

    /// The move that follows a trigger, if one does. No further reflex begins until [`resume`](Reflexes::resume) gets the second part.
    pub(super) fn draw(&mut self, trigger: Trigger, d: &mut Dice) -> Option<(Move, [Move; 3])> {
        let (seen, rarity) = match trigger {
            Trigger::Input(kind) => (&mut self.seen[kind], 4),
            Trigger::Change(change) => (&mut self.seen[KINDS + change], 1),
        };
        *seen = seen.saturating_add(1);
        let odds = u64::from(*seen) * rarity + 1;
        let moves = self.moves.take_if(|_| d.one_in(odds))?;
        Some((d.pick(&moves), moves))
    }

    pub(super) fn resume(&mut self, moves: [Move; 3]) {
        self.moves = Some(moves);
    }
}

impl<E: Event> World<E> {
    /// Whether a host should look for triggers in the next input.
    pub(crate) fn has_reflexes(&self) -> bool {
        self.reflexes.moves.is_some() && !self.inputs.is_calm()
    }
}

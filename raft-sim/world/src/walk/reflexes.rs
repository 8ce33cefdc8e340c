//! Steps come between the inputs, and hardly ever meet a window of one or two of them. So a *reflex* makes a move right after a rare
//! thing has happened to a node. The more often that thing has happened in the walk, the less likely this is.

use raft_core::{Index, Status};

use super::host::Cluster;
use super::inputs::{Input, KINDS};
use super::rules::Verdict;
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
}

impl Cluster<'_> {
    /// Handles an input, and perhaps reacts to it.
    pub(super) fn watch(&mut self, node: usize, input: Input) -> Verdict {
        let Some(moves) = self.reflexes.moves.filter(|_| !self.inputs.is_calm()) else {
            return self.handle(node, input);
        };
        let (kind, before) = (input.is_rare().then(|| input.kind()), self.look_at(node));
        self.handle(node, input)?;
        let change = before.zip(self.look_at(node)).and_then(|((had, of_members), (has, at))| {
            let is_cut =
                had.last != has.last && self.replica(node)?.raft().id_at(had.last.index) != Some(had.last);
            let changes: [bool; CHANGES] = [
                is_cut,
                had.abstaining != has.abstaining,
                had.commit < at && at <= has.commit,
                of_members != at,
                had.role != has.role,
            ];
            changes.iter().position(|has_changed| *has_changed)
        });
        let Some(thing) = change.map(|change| KINDS + change).or(kind) else { return Ok(()) };
        let seen = &mut self.reflexes.seen[thing];
        *seen = seen.saturating_add(1);
        if !self.dice.one_in(u64::from(*seen) * if change.is_some() { 1 } else { 4 } + 1) {
            return Ok(());
        }
        let what = self.dice.pick(&moves);
        self.log.step(node, what);
        self.reflexes.moves = None;
        self.make(what, node)?;
        self.reflexes.moves = Some(moves);
        self.inputs.end_calm();
        Ok(())
    }

    /// With the index of its latest configuration.
    fn look_at(&self, node: usize) -> Option<(Status, Index)> {
        let raft = self.replica(node)?.raft();
        Some((raft.status(), raft.configurations().last()?.0))
    }
}

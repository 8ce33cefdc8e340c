//! Rehearsals: at a rare fact, a [copy of the process](Rehearsal) gets a few calls of any kind, and is thrown away.
//!
//! A cluster needs hundreds of events to get over a stop or a foolish order, and never gets over a peer that lies. A copy bears all of
//! that, in states that only a whole run reaches.

use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use raft_core::message::{Envelope, Message};
use raft_core::wire::{from_bytes, to_bytes};
use raft_core::{Boot, Configuration, FeatureLevel, MemberSet, Span, Target};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, load};
use crate::choices::{Choices, Draw, Stream};
use crate::cluster::ByNode;
use crate::cluster::rehearsal::{Rehearsal, Step, Stimulus};
use crate::machine::Padded;
use crate::machine::model::Failing;
use crate::replicas::host::filler;
use crate::schedule::{MESSAGE_KINDS, message_kind, nodes_of};

/// A rehearsal draws so many stimuli at most.
const STIMULI_MAX: u64 = 8;
/// A short snapshot in one piece gets so many rehearsals. No other message has so many numbers, or leads to so much.
const OF_SNAPSHOT: u64 = 32;
/// A long wait has so many ticks, and at the end so many jobs may follow each other.
const TICKS: u64 = 6;
/// A command that is too long is tried only under a lower limit than this.
const PADDING_MAX: u64 = 16 << 10;
/// An encoded envelope has so many numbers before the term of its message.
const BEFORE_TERM: u64 = 9;

/// The rehearsals that are due.
#[derive(Clone, Debug)]
pub(crate) struct Rehearsals {
    stream: Stream,
    /// The seed of the one that a node has when its actions are performed, or 0.
    nodes: ByNode<u64>,
    /// The same for the next receiver of each kind of message, just before it arrives.
    kinds: [u64; MESSAGE_KINDS as usize],
}

impl Rehearsals {
    pub(super) fn new(choices: &mut Choices) -> Rehearsals {
        let (nodes, kinds) = Default::default();
        Rehearsals { stream: choices.stream("rehearsals", 0, 0), nodes, kinds }
    }

    /// Picks a fact with this chance.
    pub(super) fn consider(&mut self, choices: &mut Choices, node: usize, fact: Fact<'_>, ppm: u32) {
        match (choices.rare_seed(self.stream, ppm), fact) {
            (0, _) => {}
            (seed, Fact::Sent { envelope, .. }) => {
                self.kinds[usize::from(message_kind(&envelope.message))] = seed
            }
            (seed, _) => self.nodes[node] = seed,
        }
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    let due = &mut host.faults.rehearsals;
    let (seed, node, envelope) = match cue {
        Cue::Drained { node, .. } => (&mut due.nodes[node], node, None),
        Cue::Takes { node, envelope } => {
            (&mut due.kinds[usize::from(message_kind(&envelope.message))], node, Some(envelope))
        }
        _ => return Ok(()),
    };
    match std::mem::take(seed) {
        0 => Ok(()),
        seed => {
            let times = if envelope.is_some_and(is_short_snapshot) { OF_SNAPSHOT } else { 1 };
            (0..times).try_for_each(|number| rehearse(host, node, envelope, seed.wrapping_add(number)))
        }
    }
}

fn is_short_snapshot(envelope: &Envelope) -> bool {
    let Message::SnapshotChunk(piece) = &envelope.message else { return false };
    piece.bytes.len() as u64 == piece.snapshot.length && piece.snapshot.length < PADDING_MAX
}

#[cold]
fn rehearse(
    host: &mut Host<'_, '_>,
    node: usize,
    envelope: Option<&Envelope>,
    seed: u64,
) -> Result<(), Breach> {
    let Some(mut copy) = Rehearsal::of(&host.cluster().nodes[node], host.scene().reading(node)) else {
        return Ok(());
    };
    // With this, no timer is overdue at the next step.
    take(host, node, &mut copy, Stimulus::Tick, true)?;
    let mut choices = Choices::seeded(seed);
    let stream = choices.stream("rehearsal", 0, 0);
    let d = &mut Draw::new(&mut choices, stream);
    // A new member can do little else.
    let is_new = copy.replica.raft().boot() == Boot(1) && copy.replica.raft().term().0 == 0;
    for number in 0..d.between(2, STIMULI_MAX) {
        let is_polled = d.below(4) < 3;
        if let Some(envelope) = envelope.filter(|_| d.below(4) < if number < 2 { 3 } else { 1 }) {
            let forged = (d.below(4) > 0).then(|| forge(envelope, d)).flatten();
            let (is_forged, envelope) = (forged.is_some(), forged.unwrap_or_else(|| envelope.clone()));
            take(host, node, &mut copy, Stimulus::Message { envelope, is_forged }, is_polled)?;
        } else if d.below(if is_new { 2 } else { 24 }) == 1 {
            for _ in 0..TICKS {
                take(host, node, &mut copy, Stimulus::Finish(u8::MAX), true)?;
                take(host, node, &mut copy, Stimulus::Wait, true)?;
            }
        } else {
            let stimulus = draw(host, node, &copy, d);
            take(host, node, &mut copy, stimulus, is_polled)?;
        }
    }
    for _ in 0..TICKS {
        if copy.has_jobs() || copy.steps.last().is_some_and(|step| !step.is_polled) {
            take(host, node, &mut copy, Stimulus::Finish(u8::MAX), true)?;
        }
    }
    host.tell(Fact::RehearsalEnded { node, copy: &copy }).inspect_err(|_| trace(host, node, &copy))
}

fn take<'s>(
    host: &mut Host<'_, 's>,
    node: usize,
    copy: &mut Rehearsal<'s>,
    stimulus: Stimulus<'s>,
    is_polled: bool,
) -> Result<(), Breach> {
    let disk = &host.env.machines[node].disk;
    if let Err(panic) = catch_unwind(AssertUnwindSafe(|| copy.take(&stimulus, is_polled, disk))) {
        trace(host, node, copy);
        host.env.trace(Some(node), "rehearsal", || format!("{stimulus:?}"));
        resume_unwind(panic);
    }
    host.tell(Fact::Rehearsed { node, copy }).inspect_err(|_| trace(host, node, copy))
}

/// The trace has only a rehearsal that fails.
fn trace(host: &mut Host<'_, '_>, node: usize, copy: &Rehearsal<'_>) {
    for Step { stimulus, is_polled, .. } in &copy.steps {
        let poll = if *is_polled { "" } else { ", without a poll" };
        host.env.trace(Some(node), "rehearsal", || format!("{stimulus:?}{poll}"));
    }
}

fn draw<'s>(host: &Host<'_, 's>, node: usize, copy: &Rehearsal<'s>, d: &mut Draw<'_>) -> Stimulus<'s> {
    let raft = copy.replica.raft();
    let (command, query) = load::known_requests(host);
    // Only a leader does anything for most orders.
    let kind = d.below(if raft.is_leader() { 36 } else { 27 });
    let number = d.below(1 << 48);
    let (members, limit) = (&host.cluster().members, host.env.setup.settings.command_bytes_max);
    let one = (number >> 32) as usize % members.len();
    let set =
        |bits: u64| -> MemberSet { nodes_of(bits as u16 & host.env.all()).map(|it| members[it]).collect() };
    match kind {
        0..5 => Stimulus::Finish(!(number & number >> 8) as u8),
        5..7 => Stimulus::Wait,
        7..9 => Stimulus::ClockBack(Span(1 + number % host.cluster().nodes[node].election_timeout)),
        9..11 => {
            let padding = filler(if number % 4 == 1 && limit < PADDING_MAX { limit } else { 0 });
            command
                .map_or(Stimulus::Open, |command| Stimulus::Command(Padded { command, attempt: 0, padding }))
        }
        11..15 => query.map_or(Stimulus::Close, Stimulus::Query),
        15 => Stimulus::Open,
        16 => Stimulus::Close,
        17 => Stimulus::Wake,
        18 => Stimulus::TakeSnapshot,
        19 => Stimulus::RequestSnapshot,
        20 | 21 if copy.replica.is_on_disk() && number & 3 > 0 => {
            Stimulus::FailStore(Failing::drawn(0, number >> 2))
        }
        20 => Stimulus::FailDisk,
        21 if copy.replica.is_detached() => Stimulus::FailApplier,
        21 => Stimulus::FailSnapshot,
        22 => Stimulus::Cancel,
        23 => Stimulus::Transfer((number % 2 == 1).then_some(members[one].id)),
        24 => Stimulus::StepDown,
        25 | 27 | 28 => Stimulus::Level(if number % 4 == 1 { FeatureLevel(0) } else { FeatureLevel::LATEST }),
        29 => {
            let Configuration { voters, learners, .. } = raft.configuration().clone();
            Stimulus::Members(Target { voters, learners, ..Target::default() })
        }
        30..34 => Stimulus::Members(Target::of_voters([members[one]])),
        _ => Stimulus::Members(Target {
            voters: set(number),
            learners: set(number >> 16 & number >> 32),
            ..Target::default()
        }),
    }
}

/// The same message with another value for one of its numbers, if a decoder would let that through.
fn forge(envelope: &Envelope, d: &mut Draw<'_>) -> Option<Envelope> {
    let bytes = to_bytes(envelope);
    // In postcard, each number ends with a byte below 128.
    let numbers = || bytes.split_inclusive(|byte| *byte < 0x80);
    let fields = numbers().take(48).count() as u64 - BEFORE_TERM;
    let place = match d.below(8) {
        0 => BEFORE_TERM,
        1 | 2 => d.below(BEFORE_TERM),
        // The first fields say where the rest belongs.
        3..6 => BEFORE_TERM + d.below(fields.min(5)),
        _ => BEFORE_TERM + d.below(fields),
    };
    let (head, rest) = bytes.split_at(numbers().take(place as usize).map(<[u8]>::len).sum());
    let (old, tail) = postcard::take_from_bytes::<u64>(rest).ok()?;
    let new = match d.below(8) {
        0..3 => old.wrapping_sub(1),
        3 => old.wrapping_add(1),
        4 => d.below(old.max(1)),
        5 => old.wrapping_add(d.log_uniform(2, 1 << 16)),
        6 => d.log_uniform(1, u64::MAX - 1),
        _ => u64::MAX - d.below(2),
    };
    let mut forged = postcard::to_extend(&new, head.to_vec()).ok()?;
    forged.extend_from_slice(tail);
    from_bytes(&forged).ok()
}

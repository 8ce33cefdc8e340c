//! The queue of all inputs that are on their way to a node, and the faults that delay, lose and duplicate them.
//!
//! Each input is due at a *turn*. Under the shuffled schedule, each input that is handled is a turn, and no clock moves for it. So a
//! message can be overtaken by a whole snapshot or election, while the request that waits for it does not time out. Under the timed
//! schedule, the turn is the time in microseconds, and the [`Hardware`] says when an input is due.

use std::collections::VecDeque;

use raft_core::journal::{DiskOp, Scrubbed, WrittenSnapshot};
use raft_core::message::{Envelope, Message};
use raft_core::replica::erased::Erased;
use raft_core::replica::{LoadJob, LoadOutcome, Work, Worked};
use raft_core::{Index, Member, Wanted};

use super::settings::{MACHINES_MAX, Settings};
use super::timing::Hardware;
use crate::dice::Dice;
use crate::schedule::{MESSAGE_KINDS, message_kind};

/// A step counts as so many turns.
const STEP_TURNS: u64 = 4;
/// Under the timed schedule, a fault delays an input by this many microseconds where the shuffled one delays it by a turn.
const TURN_US: u64 = 2_000;
/// Inputs that have nothing to do with the focus suffer so many times less often.
const ELSEWHERE: u64 = 8;
/// One message in so many may come again at any later time.
const KEPT: u64 = 4;
/// A delay, in turns, that is longer than any walk. Such an input stays queued until it is released or the faults are healed.
const NEVER: u64 = 1 << 40;
pub(super) const KINDS: usize = MESSAGE_KINDS as usize + 15;

/// A job is two inputs, since much can happen between its effect and its report.
pub(super) enum Input {
    Message(Envelope),
    /// With its sender.
    Datagram(Member, Box<[u8]>),
    Start,
    Tick,
    Poll,
    Batch(Vec<DiskOp>),
    BatchDone,
    Receive(Vec<DiskOp>),
    /// With the number of the operations that had room, unless all had.
    Received(Option<usize>),
    Write(Vec<DiskOp>, Box<WrittenSnapshot>),
    /// None if there was no room.
    Written(Option<Box<WrittenSnapshot>>),
    Load(Box<LoadJob>),
    Loaded(Box<LoadOutcome>),
    Work(Work<Erased>),
    Worked(Box<Worked<Erased>>),
    Scrubbed(Box<Scrubbed>),
}

impl Input {
    /// Whether it is no part of steady replication, or of each start.
    pub(super) fn is_rare(&self) -> bool {
        match self {
            Input::Message(Envelope { message, .. }) => !matches!(
                message,
                Message::Append(_)
                    | Message::AppendAcknowledgement(_)
                    | Message::Heartbeat(_)
                    | Message::HeartbeatAnswer(_)
                    | Message::PreVote(_)
                    | Message::Recall(_)
                    | Message::StateDigest(_)
                    | Message::DigestRequest(_)
            ),
            Input::Work(work) => work.is_restore(),
            Input::Tick
            | Input::Datagram(..)
            | Input::Poll
            | Input::Batch(_)
            | Input::BatchDone
            | Input::Worked(_) => false,
            Input::Start
            | Input::Receive(_)
            | Input::Received(_)
            | Input::Write(..)
            | Input::Written(_)
            | Input::Load(_)
            | Input::Loaded(_)
            | Input::Scrubbed(_) => true,
        }
    }

    pub(super) fn kind(&self) -> usize {
        match self {
            Input::Message(envelope) => 15 + usize::from(message_kind(&envelope.message)),
            // All datagrams have the fates of one kind of message.
            Input::Datagram(..) => 15,
            Input::Start => 0,
            Input::Tick => 1,
            Input::Poll => 2,
            Input::Batch(_) => 3,
            Input::BatchDone => 4,
            Input::Receive(_) => 5,
            Input::Received(_) => 6,
            Input::Write(..) => 7,
            Input::Written(_) => 8,
            Input::Load(_) => 9,
            Input::Loaded(_) => 10,
            Input::Work(work) if work.is_restore() => 14,
            Input::Work(_) => 11,
            Input::Worked(_) => 12,
            Input::Scrubbed(_) => 13,
        }
    }

    pub(super) fn words(&self) -> String {
        match self {
            Input::Message(envelope) => format!("gets {}", envelope.message.name()),
            Input::Datagram(from, bytes) => format!("gets a datagram of {} bytes from {from}", bytes.len()),
            Input::Start => "starts".to_owned(),
            Input::Tick => "ticks".to_owned(),
            Input::Poll => "is polled late".to_owned(),
            Input::Batch(_) => "performs a batch".to_owned(),
            Input::BatchDone => "learns that its batch is done".to_owned(),
            Input::Receive(_) => "stores an incoming snapshot".to_owned(),
            Input::Received(None) => "learns that the incoming pieces are stored".to_owned(),
            Input::Received(Some(_)) => "learns that the incoming snapshot has no room".to_owned(),
            Input::Write(_, written) => {
                format!("writes its snapshot of {}", written.meta().last)
            }
            Input::Written(Some(_)) => "learns that its snapshot is written".to_owned(),
            Input::Written(None) => "learns that its snapshot has no room".to_owned(),
            Input::Load(job) => match &job.request().wanted {
                Wanted::Entries { from, .. } => format!("reads its log from index {} on", from.0),
                Wanted::Chunk { snapshot, offset, .. } => {
                    format!("reads its snapshot of {} from byte {offset} on", snapshot.last)
                }
            },
            Input::Loaded(_) => "learns what was read".to_owned(),
            Input::Work(work) if work.is_restore() => "restores its state from a snapshot".to_owned(),
            Input::Work(_) => "runs its state machine".to_owned(),
            Input::Worked(_) => "learns that its work is done".to_owned(),
            Input::Scrubbed(_) => "learns what its scrubber has read".to_owned(),
        }
    }
}

/// Of 16 inputs of a rare kind, or 64 of a frequent one, so many suffer each fate. Only messages are lost or doubled.
#[derive(Clone, Copy, Default)]
struct Fates {
    delayed: u8,
    lost: u8,
    doubled: u8,
}

/// Each piece of a snapshot names a wrong index as the snapshot's last one. Answers get the real index back, so that the transfer goes on.
#[derive(Clone, Copy)]
pub(super) struct Forgery {
    pub(super) named: Index,
    pub(super) real: Index,
}

/// Faults that last until the next calm. Each `u8` has a bit for each node.
#[derive(Clone, Copy, Default)]
pub(super) struct Lasting {
    /// Entries and pieces of snapshots do not reach it, while short messages do.
    pub(super) loses_entries: u8,
    pub(super) hung_disks: u8,
    /// Its batches wait for [`Inputs::finish_slow_batches`].
    pub(super) slow_disks: u8,
    /// No snapshot finds room.
    pub(super) full_disks: u8,
    /// Picks the kinds of message that never arrive.
    pub(super) loses: Option<fn(&Message) -> bool>,
}

pub(super) struct Inputs {
    due: VecDeque<(usize, Input)>,
    /// With their turns, the earliest last.
    delayed: Vec<(u64, usize, Input)>,
    turn: u64,
    /// None under the shuffled schedule.
    pub(super) hardware: Option<Hardware>,
    /// Copies of some messages of any age, with their receivers.
    kept: Vec<(usize, Envelope)>,
    weather: [Fates; KINDS],
    /// The weather has no effect.
    is_calm: bool,
    is_shuffled: bool,
    /// Appends are short, so a calm does not shuffle them. A follower accepts only the first few of a shuffled window, and a backlog of
    /// hundreds would outlast the calm.
    keeps_append_order: bool,
    /// Other files often take the room that a snapshot needs.
    pub(super) is_cramped: bool,
    pub(super) focus: usize,
    /// By sender: the receivers that it does not reach, as bits.
    pub(super) cuts: [u8; MACHINES_MAX],
    pub(super) forgery: Option<Forgery>,
    pub(super) lasting: Lasting,
    /// By node: it handles nothing before this turn.
    pauses: [u64; MACHINES_MAX],
}

impl Inputs {
    pub(super) fn new(settings: &Settings) -> Inputs {
        let (due, delayed, turn, is_shuffled, is_cramped, focus, cuts, pauses) = Default::default();
        Inputs {
            due,
            delayed,
            turn,
            hardware: settings.timing.map(Hardware::new),
            weather: [Fates::default(); KINDS],
            is_calm: true,
            kept: Vec::new(),
            forgery: None,
            lasting: Lasting::default(),
            is_shuffled,
            keeps_append_order: settings.may_have_short_appends(),
            is_cramped,
            focus,
            cuts,
            pauses,
        }
    }

    pub(super) fn change_weather(&mut self, focus: usize, d: &mut Dice) {
        let (delays, losses, doubles) = (d.pick(&[2, 3, 6]), d.pick(&[4, 12, 64]), d.pick(&[2, 6, 64]));
        let mut share = |odds| if d.one_in(odds) { 2 << d.below(4) } else { 0 };
        let fates = |()| Fates { delayed: share(delays), lost: share(losses), doubled: share(doubles) / 2 };
        (self.weather, self.is_calm) = ([(); KINDS].map(fates), false);
        (self.focus, self.is_shuffled, self.is_cramped) = (focus, d.one_in(2), d.one_in(4));
    }

    /// No new input suffers anything, and all old ones are due.
    pub(super) fn calm(&mut self) {
        self.is_calm = true;
        (self.cuts, self.pauses, self.lasting) = Default::default();
        if self.hardware.is_some() {
            self.due.extend(self.delayed.drain(..).rev().map(|(_, node, input)| (node, input)));
        }
        self.turn = self.delayed.first().map_or(0, |(turn, ..)| *turn).max(self.turn);
    }

    /// The clocks have moved. Only the timed schedule takes note of that.
    pub(super) fn set_time(&mut self, now: u64) {
        if self.hardware.is_some() {
            self.turn = now;
        }
    }

    /// The turn of the earliest input that is not due yet.
    pub(super) fn next_due(&self) -> Option<u64> {
        self.delayed.last().map(|(turn, ..)| *turn)
    }

    pub(super) fn is_calm(&self) -> bool {
        self.is_calm
    }

    pub(super) fn end_calm(&mut self) {
        self.is_calm = false;
    }

    /// New inputs suffer no faults again. Those that are delayed stay so.
    pub(super) fn resume_calm(&mut self) {
        self.is_calm = true;
    }

    /// The messages that were kept for a node, the latest first.
    pub(super) fn kept_for(&self, node: usize) -> impl Iterator<Item = &Envelope> {
        self.kept.iter().rev().filter(move |(to, _)| *to == node).map(|(_, envelope)| envelope)
    }

    pub(super) fn count_step(&mut self) {
        self.turn += STEP_TURNS * u64::from(self.hardware.is_none());
    }

    pub(super) fn isolate(&mut self, node: usize) {
        self.cuts.fill(1 << node);
        self.cuts[node] = u8::MAX;
    }

    pub(super) fn pause(&mut self, node: usize, d: &mut Dice) {
        self.pauses[node] = self.after(8 * d.octaves(5));
    }

    /// Some inputs that are delayed are due now.
    pub(super) fn release(&mut self, d: &mut Dice) {
        for _ in 0..(d.octaves(3) as usize).min(self.delayed.len()) {
            let (_, node, input) = self.delayed.remove(d.place(self.delayed.len()));
            self.due.push_back((node, input));
        }
    }

    /// The slow disks that do not hang finish their batches.
    pub(super) fn finish_slow_batches(&mut self) {
        let is_slow = |(_, node, _): &mut (u64, usize, Input)| self.lasting.hung_disks >> *node & 1 == 0;
        self.due.extend(self.delayed.extract_if(.., is_slow).map(|(_, node, input)| (node, input)));
    }

    /// Some old messages reach a node again.
    pub(super) fn echo(&mut self, node: usize, d: &mut Dice) {
        for _ in 0..(4 * d.octaves(3) as usize).min(self.kept.len()) {
            let (to, envelope) = &self.kept[d.place(self.kept.len())];
            self.due.extend((*to == node).then(|| (node, Input::Message(envelope.clone()))));
        }
    }

    /// The latest of the messages that were kept for a node reaches it again.
    pub(super) fn echo_latest(&mut self, node: usize) {
        let latest = self.kept.iter().rfind(|(to, _)| *to == node);
        self.due.extend(latest.map(|(_, envelope)| (node, Input::Message(envelope.clone()))));
    }

    /// No message that a node has sent so far arrives, and none that was sent to it.
    pub(super) fn end_sessions(&mut self, member: Member) {
        let is_its = |envelope: &Envelope| envelope.from == member || envelope.to == member;
        self.kept.retain(|(_, envelope)| !is_its(envelope));
        self.take(&mut |_, input| matches!(input, Input::Message(envelope) if is_its(envelope)));
    }

    pub(super) fn send(&mut self, from: usize, to: usize, mut input: Input, d: &mut Dice) {
        let loses_entries = self.lasting.loses_entries >> to & 1 == 1;
        if let Input::Message(envelope) = &mut input {
            match (&mut envelope.message, &mut self.forgery) {
                (message, _) if self.lasting.loses.is_some_and(|loses| loses(message)) => return,
                (Message::SnapshotChunk(_), _) if loses_entries => return,
                (Message::Append(append), _) if loses_entries && !append.entries.is_empty() => return,
                (Message::SnapshotChunk(chunk), Some(Forgery { named, real })) => {
                    *real = std::mem::replace(&mut chunk.snapshot.last.index, *named)
                }
                (Message::SnapshotChunkAnswer(answer), Some(Forgery { real, .. })) => {
                    answer.snapshot.index = *real
                }
                _ => {}
            }
        }
        if let (true, Input::Message(envelope)) = (d.one_in(KEPT), &input) {
            self.kept.push((to, envelope.clone()));
        }
        let (fates, luck) = self.fates(&input, from == self.focus || to == self.focus, d);
        if self.cuts[from] >> to & 1 == 1 || luck[0] < fates.lost {
            return;
        }
        if let (true, Input::Message(envelope)) = (luck[1] < fates.doubled, &input) {
            self.delay(self.after(2 * turns(d)), to, Input::Message(envelope.clone()));
        }
        if luck[2] < fates.delayed {
            return self.delay(self.after(turns(d)), to, input);
        }
        let Some(hardware) = &mut self.hardware else { return self.due.push_back((to, input)) };
        let arrival = hardware.arrival(self.turn, (from, to), &input, (!self.is_calm).then_some(d));
        self.delay(arrival, to, input);
    }

    /// Returns the input, unless it is delayed.
    pub(super) fn pass(&mut self, node: usize, input: Input, d: &mut Dice) -> Option<Input> {
        let Lasting { hung_disks, slow_disks, .. } = self.lasting;
        if matches!(input, Input::Batch(_)) && (hung_disks | slow_disks) >> node & 1 == 1 {
            self.delay(self.turn + NEVER, node, input);
            return None;
        }
        let (fates, luck) = self.fates(&input, node == self.focus, d);
        let turn = if luck[0] < fates.delayed {
            self.after(turns(d))
        } else {
            self.turn + self.hardware.map_or(0, |hardware| hardware.duration(&input, d))
        };
        if turn == self.turn {
            return Some(input);
        }
        self.delay(turn, node, input);
        None
    }

    pub(super) fn add(&mut self, node: usize, input: Input, d: &mut Dice) {
        if let Some(input) = self.pass(node, input, d) {
            self.due.push_back((node, input));
        }
    }

    pub(super) fn next(&mut self, d: &mut Dice) -> Option<(usize, Input)> {
        loop {
            while let Some((_, node, input)) = self.delayed.pop_if(|(turn, ..)| *turn <= self.turn) {
                self.due.push_back((node, input));
            }
            let is_shuffled = self.is_shuffled && self.hardware.is_none();
            let place = if is_shuffled { d.place(self.due.len()) } else { 0 };
            let (_, drawn) = self.due.get(place)?;
            let is_append = matches!(drawn, Input::Message(Envelope { message: Message::Append(_), .. }));
            let is_in_order = is_append && self.is_calm && self.keeps_append_order;
            let (node, input) = self.due.remove(if is_in_order { 0 } else { place })?;
            if self.pauses[node] <= self.turn {
                self.turn += u64::from(self.hardware.is_none());
                return Some((node, input));
            }
            self.delay(self.pauses[node], node, input);
        }
    }

    /// Whether a job of a node, or its report, is on its way.
    pub(super) fn has_job(&self, node: usize) -> bool {
        let delayed = self.delayed.iter().map(|(_, of, input)| (*of, input));
        let mut all = self.due.iter().map(|(of, input)| (*of, input)).chain(delayed);
        all.any(|(of, input)| {
            of == node && !matches!(input, Input::Message(_) | Input::Datagram(..) | Input::Tick)
        })
    }

    /// Takes the inputs out that `is_taken` picks.
    pub(super) fn take(&mut self, is_taken: &mut dyn FnMut(usize, &Input) -> bool) {
        self.due.retain(|(node, input)| !is_taken(*node, input));
        self.delayed.retain(|(_, node, input)| !is_taken(*node, input));
    }

    /// The fates of such an input, and numbers to compare them with.
    fn fates(&self, input: &Input, is_of_focus: bool, d: &mut Dice) -> (Fates, [u8; 8]) {
        if self.is_calm {
            return Default::default();
        }
        let luck = d.roll();
        let fates = if is_of_focus || (luck >> 32).is_multiple_of(ELSEWHERE) {
            self.weather[input.kind()]
        } else {
            Fates::default()
        };
        (fates, (luck & if input.is_rare() { 0x0f0f_0f0f } else { 0x3f3f_3f3f }).to_le_bytes())
    }

    /// The turn until which a fault delays an input.
    fn after(&self, turns: u64) -> u64 {
        self.turn + if self.hardware.is_some() { TURN_US * turns } else { turns }
    }

    fn delay(&mut self, turn: u64, node: usize, input: Input) {
        self.delayed.insert(self.delayed.partition_point(|(other, ..)| *other > turn), (turn, node, input));
    }
}

/// From a few inputs to half a round.
fn turns(d: &mut Dice) -> u64 {
    6 * d.octaves(6) - d.below(5)
}

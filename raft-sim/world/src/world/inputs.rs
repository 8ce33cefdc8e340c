//! The queue of all inputs that are on their way to a process, and the faults that delay, lose and duplicate them.
//!
//! Each input is due at a *turn*. Under the shuffled schedule, each input that is handled is a turn, and no clock moves for it. So a
//! message can be overtaken by a whole snapshot or election, while the request that waits for it does not time out. Under the timed
//! schedule, the turn is the time in microseconds, and the [`Hardware`] says when an input is due.

use std::collections::VecDeque;

use super::{Cost, ELECTION_TIMEOUT, Faults, Hardware, Log, MACHINES_MAX};
use crate::dice::Dice;
use crate::steps::{Fault, Timing};
use crate::trace::Loss;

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
/// The most datagrams that wait for a paused process. Its socket drops further ones.
const SOCKET_DATAGRAMS_MAX: u32 = 4_096;

/// The [kinds](Event::kind) from this one on are those of messages.
pub const FIRST_MESSAGE_KIND: usize = 15;
pub const MESSAGE_KINDS: usize = 27;
pub(super) const KINDS: usize = FIRST_MESSAGE_KIND + MESSAGE_KINDS;

/// What the engine knows of the input of a process.
pub trait Event: Sized {
    /// All inputs of one kind suffer from the same weather.
    fn kind(&self) -> usize;

    fn class(&self) -> Class;

    /// Whether it is no part of steady replication. The weather strikes a greater share of such inputs.
    fn is_rare(&self) -> bool;

    /// What a job needs before it is due, under the timed schedule.
    fn cost(&self, timing: &Timing) -> Option<Cost>;

    /// The length of a message on the wire.
    fn wire_bytes(&self) -> u64;

    /// A message as it arrives for the second time.
    fn copy(&self) -> Option<Self>;

    /// Whether the weather doubles it, and `Echo` delivers it again.
    fn is_echoed(&self) -> bool;

    /// Whether a calm must not shuffle it, in a walk with short appends.
    fn needs_order(&self) -> bool {
        false
    }

    /// The number of a message in the trace, if its loss is to be recorded.
    fn number(&self) -> Option<u32> {
        None
    }
}

/// Decides which lasting faults affect an input.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Class {
    Start,
    /// With its sender.
    Message(usize),
    Disk,
    StateMachine,
    Other,
}

/// Of 16 inputs of a rare kind, or 64 of a frequent one, so many suffer each fate. Only messages are lost or doubled.
#[derive(Clone, Copy, Default)]
struct Fates {
    delayed: u8,
    lost: u8,
    doubled: u8,
}

pub struct Inputs<E> {
    due: VecDeque<(usize, E)>,
    /// With their turns, the earliest last.
    delayed: VecDeque<(u64, usize, E)>,
    /// Those that wait for the end of a lasting fault, and by node the number of datagrams among them.
    parked: Vec<(usize, E)>,
    unread: [u32; MACHINES_MAX],
    turn: u64,
    /// None under the shuffled schedule.
    pub hardware: Option<Hardware>,
    pub faults: Faults,
    /// As bits, the machines on which the operator starts no process.
    off: u8,
    /// Copies of some messages of any age, with their receivers.
    kept: Vec<(usize, E)>,
    weather: [Fates; KINDS],
    /// The weather has no effect.
    is_calm: bool,
    is_shuffled: bool,
    /// Appends are short, so a calm does not shuffle them. A follower accepts only the first few of a shuffled window, and a backlog of
    /// hundreds would outlast the calm.
    pub(crate) keeps_order: bool,
    /// Other files often take the room that a snapshot needs.
    pub(crate) is_cramped: bool,
    pub focus: usize,
    /// By sender: the receivers that it does not reach, as bits.
    pub(crate) cuts: [u8; MACHINES_MAX],
    /// By node: it handles nothing before this turn.
    pub(crate) pauses: [u64; MACHINES_MAX],
}

impl<E: Event> Inputs<E> {
    pub fn new(timing: Option<Timing>) -> Inputs<E> {
        Inputs {
            due: VecDeque::new(),
            delayed: VecDeque::new(),
            parked: Vec::new(),
            unread: [0; MACHINES_MAX],
            turn: 0,
            hardware: timing.map(Hardware::new),
            faults: Faults::default(),
            off: 0,
            kept: Vec::new(),
            weather: [Fates::default(); KINDS],
            is_calm: true,
            is_shuffled: false,
            keeps_order: false,
            is_cramped: false,
            focus: 0,
            cuts: [0; MACHINES_MAX],
            pauses: [0; MACHINES_MAX],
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
        (self.cuts, self.pauses) = Default::default();
        if self.hardware.is_some() {
            self.due.extend(self.delayed.drain(..).rev().map(|(_, node, input)| (node, input)));
        }
        self.turn = self.delayed.front().map_or(0, |(turn, ..)| *turn).max(self.turn);
    }

    /// The clocks have moved. Only the timed schedule takes note of that.
    pub(crate) fn set_time(&mut self, now: u64) {
        if self.hardware.is_some() {
            self.turn = now;
        }
    }

    /// The turn of the earliest input that is not due yet.
    pub(super) fn next_due(&self) -> Option<u64> {
        self.delayed.back().map(|(turn, ..)| *turn)
    }

    pub fn is_calm(&self) -> bool {
        self.is_calm
    }

    pub(crate) fn end_calm(&mut self) {
        self.is_calm = false;
    }

    /// New inputs suffer no faults again. Those that are delayed stay so.
    pub(crate) fn resume_calm(&mut self) {
        self.is_calm = true;
    }

    /// The messages that were kept for a node, the latest first.
    pub(crate) fn kept_for(&self, node: usize) -> impl Iterator<Item = &E> {
        self.kept.iter().rev().filter(move |(to, _)| *to == node).map(|(_, input)| input)
    }

    pub(super) fn count_step(&mut self) {
        self.turn += STEP_TURNS * u64::from(self.hardware.is_none());
    }

    pub(crate) fn isolate(&mut self, node: usize) {
        self.cuts.fill(1 << node);
        self.cuts[node] = u8::MAX;
    }

    pub(super) fn pause(&mut self, node: usize, d: &mut Dice) {
        self.pauses[node] = self.after(8 * d.octaves(5));
    }

    /// The operator switches a machine off or on. That does not end a process that runs.
    pub(crate) fn set_off(&mut self, node: usize, is_off: bool) {
        let before = self.off;
        self.off = before & !(1 << node) | u8::from(is_off) << node;
        if self.off < before {
            self.resume();
        }
    }

    pub(crate) fn is_off(&self, node: usize) -> bool {
        self.off >> node & 1 == 1
    }

    /// Some inputs that are delayed are due now.
    pub(super) fn release(&mut self, d: &mut Dice) {
        for _ in 0..(d.octaves(3) as usize).min(self.delayed.len()) {
            let released = self.delayed.remove(d.place(self.delayed.len()));
            self.due.extend(released.map(|(_, node, input)| (node, input)));
        }
    }

    /// All delayed inputs are due now.
    pub(crate) fn release_all(&mut self) {
        self.due.extend(self.delayed.drain(..).map(|(_, node, input)| (node, input)));
    }

    /// Some old messages reach a node again.
    pub(super) fn echo(&mut self, node: usize, d: &mut Dice) {
        for _ in 0..(4 * d.octaves(3) as usize).min(self.kept.len()) {
            let (to, input) = &self.kept[d.place(self.kept.len())];
            self.due.extend((*to == node).then(|| Some((node, input.copy()?))).flatten());
        }
    }

    /// The latest message that was kept for a node reaches it again.
    pub(crate) fn echo_latest(&mut self, node: usize) {
        let latest = self.kept_for(node).find_map(E::copy);
        self.due.extend(latest.map(|input| (node, input)));
    }

    /// The messages that `is_lost` picks never arrive, not even as an echo.
    pub(crate) fn forget(&mut self, is_lost: impl Fn(&E) -> bool) {
        self.kept.retain(|(_, input)| !is_lost(input));
        self.take(&mut |_, input| is_lost(input));
    }

    /// Sends a message. Returns why it is lost, if that happens at once.
    pub fn send(&mut self, (from, to): (usize, usize), input: E, d: &mut Dice) -> Option<Loss> {
        if d.one_in(KEPT) && input.is_echoed() {
            self.kept.extend(input.copy().map(|copy| (to, copy)));
        }
        let (fates, luck) = self.fates(&input, from == self.focus || to == self.focus, d);
        if self.cuts[from] >> to & 1 == 1 {
            return Some(Loss::Partition);
        }
        if luck[0] < fates.lost {
            return Some(Loss::Link);
        }
        if luck[1] < fates.doubled && input.is_echoed() {
            self.double(self.after(2 * turns(d)), to, &input);
        }
        if luck[2] < fates.delayed {
            self.delay(self.after(turns(d)), to, input);
            return None;
        }
        self.transmit((from, to), input, d)
    }

    /// The message has escaped the weather. It meets the hardware, and the lasting faults of its link.
    fn transmit(&mut self, (from, to): (usize, usize), input: E, d: &mut Dice) -> Option<Loss> {
        let mut late_us = self.faults.delay(from, to);
        if self.faults.has(from, Fault::Lossy) || self.faults.has(to, Fault::Lossy) {
            match d.below(10) {
                0 | 1 => return Some(Loss::Link),
                2 => self.double(self.after(d.below(3 * ELECTION_TIMEOUT / TURN_US)), to, &input),
                3 => late_us += 1_000 * d.octaves(10),
                _ => {}
            }
        }
        let Some(hardware) = &mut self.hardware else {
            match late_us / TURN_US {
                0 => self.due.push_back((to, input)),
                turns => self.delay(self.turn + turns, to, input),
            }
            return None;
        };
        let departure = hardware.departure(self.turn, (from, to), input.wire_bytes(), &self.faults);
        let Some(departure) = departure else { return Some(Loss::Queue) };
        let [first, second] = hardware.arrivals(departure + late_us, (from, to), !self.is_calm, d);
        second.into_iter().for_each(|turn| self.double(turn, to, &input));
        let Some(turn) = first else { return Some(Loss::Link) };
        self.delay(turn, to, input);
        None
    }

    fn double(&mut self, turn: u64, to: usize, input: &E) {
        input.copy().into_iter().for_each(|copy| self.delay(turn, to, copy));
    }

    /// Returns the input, unless it is delayed.
    pub(crate) fn pass(&mut self, node: usize, input: E, d: &mut Dice) -> Option<E> {
        let cost = self.hardware.as_ref().and_then(|hardware| input.cost(&hardware.timing));
        self.pass_at_cost(node, input, cost, d)
    }

    fn pass_at_cost(&mut self, node: usize, input: E, cost: Option<Cost>, d: &mut Dice) -> Option<E> {
        let (fates, luck) = self.fates(&input, node == self.focus, d);
        let turn = if luck[0] < fates.delayed {
            self.after(turns(d))
        } else if let (Some(hardware), Some(cost)) = (&mut self.hardware, cost) {
            hardware.end_of(self.turn, node, (input.class(), cost), &self.faults, d)
        } else {
            self.turn
        };
        if turn == self.turn {
            return Some(input);
        }
        self.delay(turn, node, input);
        None
    }

    pub fn add(&mut self, node: usize, input: E, d: &mut Dice) {
        let due = self.pass(node, input, d);
        self.due.extend(due.map(|input| (node, input)));
    }

    /// The same for a job whose cost only the host knows.
    pub fn add_at_cost(&mut self, node: usize, input: E, cost: Cost, d: &mut Dice) {
        let due = self.pass_at_cost(node, input, Some(cost), d);
        self.due.extend(due.map(|input| (node, input)));
    }

    /// Queues an input that is due after this many microseconds, or the turns that stand for them.
    pub fn add_after(&mut self, node: usize, input: E, span: u64) {
        self.delay(self.turn + if self.hardware.is_some() { span } else { span / TURN_US }, node, input);
    }

    /// Queues an input that is due only when it is released.
    pub(crate) fn hold(&mut self, node: usize, input: E) {
        self.delay(self.turn + NEVER, node, input);
    }

    /// The input waits until a lasting fault ends.
    pub(super) fn park(&mut self, node: usize, input: E) {
        let is_datagram = matches!(input.class(), Class::Message(_));
        self.unread[node] += u32::from(is_datagram);
        if !is_datagram || self.unread[node] <= SOCKET_DATAGRAMS_MAX {
            self.parked.push((node, input));
        }
    }

    /// The parked inputs are due, ahead of all others. Those that must still wait are parked again.
    pub fn resume(&mut self) {
        self.parked.drain(..).rev().for_each(|parked| self.due.push_front(parked));
        self.unread.fill(0);
    }

    pub(super) fn next(&mut self, d: &mut Dice, log: &mut Log) -> Option<(usize, E)> {
        loop {
            while let Some((_, node, input)) = self.delayed.pop_back_if(|(turn, ..)| *turn <= self.turn) {
                self.due.push_back((node, input));
            }
            let is_shuffled = self.is_shuffled && self.hardware.is_none();
            let place = if is_shuffled { d.place(self.due.len()) } else { 0 };
            let is_in_order = self.due.get(place)?.1.needs_order() && self.is_calm && self.keeps_order;
            let (node, input) = self.due.remove(if is_in_order { 0 } else { place })?;
            if self.pauses[node] > self.turn {
                self.delay(self.pauses[node], node, input);
            } else if let Some(input) = self.meet_faults(node, input, log) {
                self.turn += u64::from(self.hardware.is_none());
                return Some((node, input));
            }
        }
    }

    /// Returns an input that is due, unless a lasting fault drops it or makes it wait. A cut also drops what was already on its way.
    fn meet_faults(&mut self, node: usize, input: E, log: &mut Log) -> Option<E> {
        if self.faults.is_empty() && self.off == 0 {
            return Some(input);
        }
        let class = input.class();
        if let Class::Message(from) = class
            && self.faults.is_cut(from, node, log.now)
        {
            log.lost(from, input.number(), Loss::Partition);
        } else if self.faults.blocks(node, class) || (class == Class::Start && self.is_off(node)) {
            self.park(node, input);
        } else {
            return Some(input);
        }
        None
    }

    /// Whether an input that `is_wanted` picks is on its way to a node.
    pub(crate) fn has(&self, node: usize, is_wanted: impl Fn(&E) -> bool) -> bool {
        let delayed = self.delayed.iter().map(|(_, of, input)| (*of, input));
        let mut all = self.due.iter().chain(&self.parked).map(|(of, input)| (*of, input)).chain(delayed);
        all.any(|(of, input)| of == node && is_wanted(input))
    }

    /// Takes the inputs out that `is_taken` picks.
    pub fn take(&mut self, is_taken: &mut dyn FnMut(usize, &E) -> bool) {
        self.due.retain(|(node, input)| !is_taken(*node, input));
        self.delayed.retain(|(_, node, input)| !is_taken(*node, input));
        self.parked.retain(|(node, input)| !is_taken(*node, input));
    }

    /// The fates of such an input, and numbers to compare them with.
    fn fates(&self, input: &E, is_of_focus: bool, d: &mut Dice) -> (Fates, [u8; 8]) {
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

    fn delay(&mut self, turn: u64, node: usize, input: E) {
        self.delayed.insert(self.delayed.partition_point(|(other, ..)| *other > turn), (turn, node, input));
    }
}

/// From a few inputs to half a round.
fn turns(d: &mut Dice) -> u64 {
    6 * d.octaves(6) - d.below(5)
}

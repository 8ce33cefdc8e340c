//! A walk of two hosts without replicas. In a cluster, Raft repeats whatever a link loses or holds back, and so hides its mistakes.
//!
//! Here any messages go both ways, while datagrams are lost, doubled and kept for long, and hosts start again.
//! Only what was sent may arrive. After a calm, each lane must deliver all, once and in order.
//!
//! A loss must be repaired only on a round trip below 200 ms. A calm allows 100 election timeouts, so it finds a link that is stuck, and
//! not one that is slow.

use raft_core::journal::{self, Files, JournalConfig, OnDamage, Recovery};
use raft_core::message::{Append, Envelope, Forward, Heartbeat, Message, ReadIndex, SnapshotChunk};
use raft_core::snapshot::SnapshotMeta;
use raft_core::wire::{DATAGRAM_BYTES_MIN, Links, WireConfig};
use raft_core::{
    Boot, ClusterId, Config, Configuration, Entry, Epoch, Identity, Index, Instant, LogId, Payload, Raft,
    Round, Term,
};

use super::host::member;
use super::rules::{Verdict, broken};
use super::settings::{HEARTBEAT, filler};
use crate::counts;
use crate::dice::Dice;
use crate::steps::{Move, Step};
use crate::world::Log;

const CLUSTER: ClusterId = ClusterId(1);

/// The kinds of message: those of the three lanes, one that is repaired, and one that is not.
const LANES: usize = 3;
const URGENT: usize = 4;
/// Links get so many heartbeat intervals to find each other after the faults, and at most so many to carry a few messages.
const CALM_BEATS: u64 = 40;
const BEATS_MAX: u64 = 1_000;
/// In some calms, so many bursts follow each other, and the path is never empty.
const STREAM_BURSTS: u64 = 20;
/// More datagrams and timers in one step are a loop.
const EVENTS_MAX: u64 = 200_000;

pub(super) struct Pair<'l> {
    hosts: [Host; 2],
    /// Datagrams with their times and receivers, the earliest last.
    under_way: Vec<(u64, usize, Vec<u8>)>,
    /// Copies that may arrive at any time.
    kept: Vec<(usize, Vec<u8>)>,
    path: Path,
    /// By the number in its `to_boot`.
    sent: Vec<Envelope>,
    arrived: Vec<usize>,
    dice: Dice,
    log: &'l mut Log,
}

#[derive(Clone, Copy, Default)]
struct Path {
    latency: u64,
    jitter: u64,
    /// Of 64 datagrams.
    lost: u64,
    kept: u64,
    /// By sender.
    is_cut: [bool; 2],
}

struct Host {
    files: Files,
    boot: Boot,
    config: WireConfig,
    links: Links,
    /// What its core would know.
    has_link: bool,
}

impl Host {
    fn start(node: usize, mut files: Files, d: &mut Dice) -> Host {
        if files.is_empty() {
            let identity = Identity { cluster: CLUSTER, epoch: Epoch(0), member: member(node) };
            journal::perform(&mut files, &journal::initialise(identity, &Configuration::default()));
        }
        let journal = JournalConfig { segment_bytes: 2_048, ..JournalConfig::default() };
        let recovery = Recovery::start(journal, &files, OnDamage::Refuse).expect("the files are whole");
        journal::perform(&mut files, recovery.ops());
        let raft = Raft::new(Config::default(), recovery.finish().1, Instant(0), d.roll())
            .expect("the defaults are valid");
        let datagram_bytes_max = DATAGRAM_BYTES_MIN + d.octaves(10) as usize - 1;
        let config = WireConfig { datagram_bytes_max, message_bytes_max: 40 << 10 };
        let mut links = Links::new(config.clone(), &raft);
        links.expect_loss(d.pick(&[0, 0, 10, 25])).expect("that loss is allowed");
        Host { files, boot: raft.boot(), config, links, has_link: false }
    }
}

impl Pair<'_> {
    pub(super) fn new(mut dice: Dice, log: &mut Log) -> Pair<'_> {
        let hosts = [0, 1].map(|node| Host::start(node, Files::new(), &mut dice));
        let (under_way, kept, path, sent, arrived) = Default::default();
        Pair { hosts, under_way, kept, path, sent, arrived, dice, log }
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "no other move is drawn for a pair")]
    pub(super) fn take(&mut self, step: &Step) -> Verdict {
        self.dice = self.log.dice_of_step(step.dice);
        let (node, d) = (self.dice.place(2), &mut self.dice.split());
        self.log.step(node, step.what);
        let host = &mut self.hosts[node];
        match step.what {
            Move::Weather => {
                let (latency, lost, kept) = (64 * d.octaves(15), d.octaves(5) - 1, d.octaves(4));
                let jitter = latency * d.pick(&[0, 1, 8, 32]) / 8;
                self.path = Path { latency, jitter, lost, kept, is_cut: [false; 2] };
            }
            Move::Calm => return self.calm(node),
            Move::Beat => self.beat(HEARTBEAT >> d.below(4))?,
            Move::Wait => (0..3).try_for_each(|_| self.beat(HEARTBEAT * d.octaves(6)))?,
            Move::Release => {
                for _ in 0..(d.octaves(3) as usize).min(self.kept.len()) {
                    let (to, datagram) = self.kept.swap_remove(d.place(self.kept.len()));
                    self.receive(to, &datagram)?;
                }
            }
            Move::Isolate => self.path.is_cut = [true; 2],
            Move::CutLink => self.path.is_cut[node] = true,
            Move::Mend => self.path.is_cut = [false; 2],
            Move::Link => host.links.retain_peers(&|_| false),
            Move::Crash => *host = Host::start(node, std::mem::take(&mut host.files), d),
            Move::Commands => {
                let octaves = if d.one_in(16) { 15 } else { 10 };
                (0..d.octaves(3))
                    .try_for_each(|_| self.send(node, d.place(URGENT + 1), d.octaves(octaves)))?;
            }
            Move::Flood => self.flood(node, d)?,
            _ => {}
        }
        self.poll(node)?;
        self.pass(self.path.latency * step.inputs.unwrap_or(u64::MAX).min(16) / 4)
    }

    /// Many messages of one kind, or a few of the longest.
    fn flood(&mut self, node: usize, d: &mut Dice) -> Verdict {
        let (kind, is_long) = (d.place(URGENT + 1), d.one_in(2));
        self.log.counts.hit(counts::WALK_FLOODS);
        for _ in 0..if is_long { d.octaves(3) } else { super::floods::count(6, d) } {
            self.send(node, kind, if is_long { (39 << 10) - d.octaves(15) } else { d.octaves(10) })?;
        }
        Ok(())
    }

    fn calm(&mut self, node: usize) -> Verdict {
        (self.path.lost, self.path.jitter, self.path.is_cut) = Default::default();
        self.pass(self.under_way.first().map_or(0, |(at, ..)| at - self.log.now))?;
        (0..CALM_BEATS / 4).try_for_each(|_| self.beat(4 * (HEARTBEAT + self.path.latency)))?;
        self.wait_for(node, "has no link to its peer", &|pair| pair.hosts[node].has_link)?;
        self.wait_for(node, "keeps messages for ever", &|pair| pair.queue_bytes() == 0)?;
        self.arrived.clear();
        // A link repairs the loss of a burst. On a long path, that may take longer than it waits.
        self.path.lost = if self.path.latency < HEARTBEAT { 16 } else { 0 };
        let first = self.sent.len();
        for bursts in (0..self.dice.pick(&[1, 1, 1, STREAM_BURSTS])).rev() {
            for kind in (0..2 * LANES).map(|number| number % LANES) {
                let bytes = self.dice.octaves(if bursts == 0 { 11 } else { 6 });
                self.send(node, kind, bytes)?;
            }
            self.poll(node)?;
            self.path.lost = 0;
            self.pass(self.path.latency)?;
        }
        // Heartbeats would show a loss. Without them, only the timers of the link can.
        if self.dice.one_in(2) {
            self.pass(BEATS_MAX * HEARTBEAT)?;
        }
        let asked = first..self.sent.len();
        self.wait_for(node, "does not get its messages through", &|pair| {
            asked.clone().all(|it| pair.arrived.contains(&it))
        })?;
        self.arrived.retain(|number| asked.contains(number));
        let is_in_order =
            |lane| self.arrived.iter().filter(|it| *it % LANES == lane).is_sorted_by(|one, next| one < next);
        if !(0..LANES).all(is_in_order) {
            return broken("link", 1 - node, "gets a message of a lane twice, or too early");
        }
        self.log.counts.hit("calms in which a pair of links delivered all");
        Ok(())
    }

    fn wait_for(&mut self, node: usize, lack: &str, is_done: &dyn Fn(&Pair<'_>) -> bool) -> Verdict {
        for _ in 0..BEATS_MAX {
            if is_done(self) {
                return Ok(());
            }
            self.beat(HEARTBEAT + self.path.latency)?;
        }
        broken("liveness", node, &format!("{lack}, on a path without faults"))
    }

    fn queue_bytes(&self) -> u64 {
        let links = self.hosts.iter().map(|host| &host.links);
        links.flat_map(Links::figures).map(|(_, it)| it.queue_bytes).sum()
    }

    fn beat(&mut self, span: u64) -> Verdict {
        (0..2).try_for_each(|node| self.send(node, URGENT, 0).and_then(|()| self.poll(node)))?;
        self.pass(span)
    }

    fn pass(&mut self, span: u64) -> Verdict {
        let end = self.log.now + span;
        for _ in 0..EVENTS_MAX {
            let tick = |node: usize| Some((self.hosts[node].links.next_tick()?.0, node));
            let (due, node) = (0..2).filter_map(tick).min().unwrap_or((u64::MAX, 0));
            if let Some((at, to, datagram)) = self.under_way.pop_if(|(at, ..)| *at <= due.min(end)) {
                self.log.now = at;
                self.receive(to, &datagram)?;
            } else if due <= end {
                self.log.now = due.max(self.log.now);
                self.poll(node)?;
            } else {
                self.log.now = end;
                return self.hosts.iter().enumerate().try_for_each(|(node, host)| {
                    let checked = host.links.check_invariants();
                    checked.or_else(|what| broken("core", node, &format!("breaks an invariant: {what}")))
                });
            }
        }
        broken("busy-loop", 0, "and its peer have datagrams or timers without end")
    }

    fn send(&mut self, node: usize, kind: usize, bytes: u64) -> Verdict {
        let (number, host) = (self.sent.len() as u64, &mut self.hosts[node]);
        let (from, to, message) = (member(node), member(1 - node), message(kind, number, bytes));
        let (from_boot, to_boot) = (host.boot, Boot(number));
        let envelope = Envelope { cluster: CLUSTER, epoch: Epoch(0), from, from_boot, to, to_boot, message };
        let result = host.links.send(Instant(self.log.now), &envelope);
        self.log
            .note(node, &|| format!("sends message {number}: {} of {bytes} bytes", envelope.message.name()));
        self.sent.push(envelope);
        result.or_else(|error| broken("message-size", node, &format!("can't send {bytes} bytes: {error}")))
    }

    fn transmit(&mut self, node: usize, datagram: Vec<u8>) -> Verdict {
        if datagram.len() > self.hosts[node].config.datagram_bytes_max {
            return broken("message-size", node, &format!("sends a datagram of {} bytes", datagram.len()));
        }
        let (path, d) = (self.path, &mut self.dice);
        if d.below(64) < path.kept {
            self.kept.push((1 - node, datagram.clone()));
        }
        if !path.is_cut[node] && d.below(64) >= path.lost {
            let at = self.log.now + 1 + path.latency + d.below(path.jitter);
            self.under_way
                .insert(self.under_way.partition_point(|(other, ..)| *other > at), (at, 1 - node, datagram));
        }
        Ok(())
    }

    fn receive(&mut self, node: usize, datagram: &[u8]) -> Verdict {
        self.log.inputs += 1;
        let (now, host) = (Instant(self.log.now), &mut self.hosts[node]);
        if let Err(error) = host.links.handle_datagram(now, member(1 - node), datagram) {
            return broken("intact-datagram", node, &format!("refuses a datagram: {error}"));
        }
        self.poll(node)
    }

    fn deliver(&mut self, node: usize, envelope: &Envelope) -> Verdict {
        let number = envelope.to_boot.0 as usize;
        self.log.note(node, &|| format!("gets message {number}"));
        self.arrived.push(number);
        if self.sent.get(number) == Some(envelope) {
            Ok(())
        } else {
            broken("link", node, "gets a message that nobody has sent")
        }
    }

    fn poll(&mut self, node: usize) -> Verdict {
        for _ in 0..EVENTS_MAX {
            let Host { links, has_link, .. } = &mut self.hosts[node];
            if let Some((_, room)) = links.poll_room() {
                *has_link = room.is_some();
                self.log.note(node, &|| format!("has {} link", if room.is_some() { "a" } else { "no" }));
            } else if let Some(envelope) = links.poll_message() {
                self.deliver(node, &envelope)?;
            } else if let Some(datagram) =
                links.poll_transmit(Instant(self.log.now)).map(|(_, it)| it.to_vec())
            {
                self.transmit(node, datagram)?;
            } else {
                return Ok(());
            }
        }
        broken("busy-loop", node, "has datagrams without end")
    }
}

/// Each one goes on after those before it: a link drops what a leader sends again.
fn message(kind: usize, number: u64, bytes: u64) -> Message {
    let (term, round, commit, bytes) = (Term(1), Round(number), Index(0), filler(bytes));
    let previous = LogId { term, index: Index(number + 1) };
    match kind {
        0 => {
            let entries =
                vec![Entry { term, index: previous.index.next(), payload: Payload::Command(bytes) }].into();
            Message::Append(Append { term, round, previous, entries, commit })
        }
        1 => {
            let configuration = Configuration::default();
            let snapshot =
                Box::new(SnapshotMeta { last: previous, configuration, length: 1 << 40, digest: 0 });
            Message::SnapshotChunk(SnapshotChunk { term, round, snapshot, offset: number << 16, bytes })
        }
        2 => Message::Forward(Forward { term, request: number, command: Some(bytes) }),
        URGENT => Message::Heartbeat(Heartbeat { term, round, commit }),
        _ => Message::ReadIndex(ReadIndex { term, round }),
    }
}

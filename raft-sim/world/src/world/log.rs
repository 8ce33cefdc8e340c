//! The clock of a walk, its counts and its trace.

use raft_core::message::Envelope;
use raft_core::{Index, Payload, Raft};
use xxhash_rust::xxh3::xxh3_64;

use super::{first_machines, machines_of, place_of};
use crate::counts::{self, Counts};
use crate::dice::Dice;
use crate::steps::{Fault, Fork, Move};
use crate::trace::{Arrival, Facts, Fingerprint, Loss, OperationEnd, Record, Trace, What};

pub struct Log {
    /// In microseconds.
    pub now: u64,
    /// The inputs that were handled.
    pub inputs: u64,
    /// The commands and queries that were answered.
    pub served: u64,
    /// A hash of the time, the node and the kind of each input.
    pub fingerprint: Fingerprint,
    fork: Option<Fork>,
    /// The walk has clients whose operations are recorded.
    pub has_clients: bool,
    /// The node whose state machine or process is running. A panic is blamed on it.
    pub running: Option<usize>,
    pub counts: Counts,
    pub trace: Trace,
    /// If there is a trace: each message, by its number there.
    sent: Vec<Envelope>,
    /// If there is a trace: the links that are cut, and the place of that fault among the records.
    partition: Option<(Vec<u8>, usize)>,
}

impl Log {
    pub(super) fn new(is_traced: bool, fork: Option<Fork>) -> Log {
        Log {
            now: 0,
            inputs: 0,
            served: 0,
            fingerprint: Fingerprint::default(),
            fork,
            has_clients: false,
            running: None,
            counts: Counts::default(),
            trace: Trace::new(is_traced),
            sent: Vec::new(),
            partition: None,
        }
    }

    /// Counts an input that is about to be handled. At the fork, the rest of the present step gets other random numbers.
    pub(crate) fn count_input(&mut self, node: usize, kind: usize, dice: &mut Dice) {
        self.fingerprint.add(self.now << 12 | (kind as u64) << 4 | node as u64);
        if let Some(fork) = self.fork.filter(|fork| fork.event == self.inputs) {
            *dice = Dice(dice.roll() ^ fork.future).split();
        }
        self.inputs += 1;
    }

    /// The random numbers of a step that begins now. They are those of the plan, unless the run has passed its fork.
    pub(crate) fn dice_of_step(&self, planned: Dice) -> Dice {
        let fork = self.fork.filter(|fork| fork.event <= self.inputs);
        fork.map_or(planned, |fork| Dice(planned.0 ^ Dice(fork.future).roll()))
    }

    #[inline(never)]
    pub fn record(&mut self, node: Option<usize>, what: &dyn Fn() -> What) {
        if self.trace.is_on() {
            let node = node.map(|node| node as u8 + 1);
            self.trace.add(Record { event: self.inputs, time: self.now, node, what: what() });
        }
    }

    pub(crate) fn step(&mut self, node: usize, what: Move) {
        self.counts.sometimes(
            "partitions",
            matches!(what, Move::Isolate | Move::Strand | Move::Swamp | Move::CutLink),
        );
        self.record(Some(node), &|| What::Note { about: "step", detail: what.words().to_owned() });
    }

    /// Counts and records a fault that has struck a node, and that has no duration.
    pub(crate) fn fault(&mut self, node: usize, name: &'static str) {
        self.counts.hit(name);
        self.begin_fault(name, &[node]);
    }

    fn begin_fault(&mut self, name: &str, nodes: &[usize]) {
        let (until, numbers) = (self.now, || nodes.iter().map(|node| *node as u8 + 1).collect());
        self.record(None, &|| What::Fault {
            name: name.to_owned(),
            nodes: numbers(),
            until,
            operator: false,
        });
    }

    /// Counts and records a fault that lasts, with the links that it strikes. Returns the place of its record.
    pub(super) fn lasting_fault(&mut self, node: usize, fault: Fault, links: &[u8]) -> Option<usize> {
        self.counts.hit(fault.name());
        let place = self.trace.is_on().then_some(self.trace.records.len())?;
        self.begin_fault(fault.words(), &[node]);
        if fault.links().is_some() {
            let all = first_machines(links.len());
            let of = |(from, set): (usize, &u8)| machines_of(*set & all).map(move |to| (from + 1, to + 1));
            let pairs = links.iter().enumerate().flat_map(of);
            let words: String = pairs.map(|(from, to)| format!(" n{from}>n{to}")).collect();
            self.record(None, &|| What::Note { about: "fault", detail: format!("its links:{words}") });
        }
        Some(place)
    }

    /// The fault with this record has lasted until now.
    pub(super) fn extend_fault(&mut self, place: Option<usize>) {
        if let Some(What::Fault { until, .. }) = place.map(|place| &mut self.trace.records[place].what) {
            *until = self.now;
        }
    }

    /// Counts an operation of a client that has ended.
    pub fn count_operation(&mut self, outcome: OperationEnd) {
        match outcome {
            OperationEnd::Ok => self.served += 1,
            OperationEnd::Failed => self.counts.hit(counts::OPERATIONS_WITHOUT_EFFECT),
            OperationEnd::Unknown => self.counts.hit(counts::OPERATIONS_UNKNOWN),
        }
    }

    /// Counts a message that is lost, and records that if it has a number.
    pub fn lost(&mut self, from: usize, message: Option<u32>, why: Loss) {
        self.counts.hit(match why {
            Loss::Link => "datagrams lost",
            Loss::Queue => counts::LOST_AT_FULL_QUEUE,
            Loss::Partition => "datagrams dropped by a cut link",
            Loss::Down => "datagrams to a node that was down",
        });
        message.into_iter().for_each(|message| self.record(Some(from), &|| What::Lost { message, why }));
    }

    /// Keeps the record of a partition up to date. For each node, `cuts` has a bit for each node that its messages do not reach.
    pub(crate) fn note_partition(&mut self, cuts: &[u8]) {
        if !self.trace.is_on() {
            return;
        }
        self.extend_fault(self.partition.as_ref().map(|(_, place)| *place));
        self.partition.take_if(|(before, _)| before != cuts);
        let is_cut = |from: usize, to: usize| from != to && cuts[from] >> to & 1 == 1;
        let nodes = || 0..cuts.len();
        let lost = |node| nodes().filter(|other| is_cut(node, *other) || is_cut(*other, node)).count();
        let most = nodes().map(lost).max().unwrap_or(0);
        if self.partition.is_none() && most > 0 {
            // These are an isolated node, or the ends of a cut link.
            self.begin_fault("partition", &Vec::from_iter(nodes().filter(|node| lost(*node) == most)));
            self.partition = Some((cuts.to_vec(), self.trace.records.len() - 1));
        }
    }

    pub(crate) fn note(&mut self, node: usize, words: &dyn Fn() -> String) {
        self.record(Some(node), &|| What::Note { about: "host", detail: words() });
    }

    pub(crate) fn sent(&mut self, node: usize, envelope: &Envelope) {
        if self.trace.is_on() {
            let (message, to) = (self.sent.len() as u32, place_of(envelope.to) as u8 + 1);
            self.record(Some(node), &|| What::Sent { message, to, facts: Facts::of(&envelope.message) });
            self.sent.push(envelope.clone());
        }
    }

    /// The number of a message in the trace, if there is a trace.
    pub(crate) fn number_of(&self, envelope: &Envelope) -> Option<u32> {
        self.sent.iter().rposition(|sent| sent == envelope).map(|number| number as u32)
    }

    pub(crate) fn received(&mut self, node: usize, envelope: &Envelope) {
        if let Some(message) = self.number_of(envelope) {
            let from = place_of(envelope.from) as u8 + 1;
            self.record(Some(node), &|| What::Received { message, from, how: Arrival::OnTime });
        }
    }

    /// Records the entries after `before` that a state machine has applied.
    pub(crate) fn applied(&mut self, node: usize, raft: &Raft, before: Index, last: Option<Index>) {
        for index in before.0 + 1..=last.filter(|_| self.trace.is_on()).unwrap_or(before).0 {
            let command = match raft.entries(Index(index)).next().map(|entry| &entry.payload) {
                Some(Payload::Command(bytes)) => bytes.as_ref(),
                Some(Payload::Noop | Payload::Configuration(_)) | None => &[],
            };
            self.record(Some(node), &|| What::Applied {
                index,
                command: format!("{:016x}", xxh3_64(command)),
            });
        }
    }

    /// Records what has changed in a core.
    pub(crate) fn look(&mut self, node: usize, raft: &Raft) {
        if self.trace.is_on() {
            for what in self.trace.changes(node, raft) {
                self.record(Some(node), &|| what.clone());
            }
        }
    }
}

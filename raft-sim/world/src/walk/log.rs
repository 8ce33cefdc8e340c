//! The clock of a walk, its counts and its trace.

use raft_core::Raft;
use raft_core::message::Envelope;

use crate::counts::Counts;
use crate::steps::Move;
use crate::trace::{Arrival, Facts, Record, Trace, What};

pub(crate) struct Log {
    /// In microseconds.
    pub(crate) now: u64,
    /// The inputs that were handled.
    pub(crate) inputs: u64,
    pub(crate) counts: Counts,
    pub(crate) trace: Trace,
    /// If there is a trace: each message, by its number there.
    sent: Vec<Envelope>,
}

impl Log {
    pub(super) fn new(is_traced: bool) -> Log {
        Log { now: 0, inputs: 0, counts: Counts::default(), trace: Trace::new(is_traced), sent: Vec::new() }
    }

    #[inline(never)]
    pub(crate) fn record(&mut self, node: Option<usize>, what: &dyn Fn() -> What) {
        if self.trace.is_on() {
            let node = node.map(|node| node as u8 + 1);
            self.trace.add(Record { event: self.inputs, time: self.now, node, what: what() }, 0);
        }
    }

    pub(super) fn step(&mut self, node: usize, what: Move) {
        self.record(Some(node), &|| What::Note { about: "step", detail: format!("{what:?}") });
    }

    pub(super) fn note(&mut self, node: usize, words: &dyn Fn() -> String) {
        self.record(Some(node), &|| What::Note { about: "host", detail: words() });
    }

    pub(super) fn sent(&mut self, node: usize, envelope: &Envelope) {
        if self.trace.is_on() {
            let (message, to) = (self.sent.len() as u32, envelope.to.id.0 as u8);
            self.record(Some(node), &|| What::Sent { message, to, facts: Facts::of(&envelope.message) });
            self.sent.push(envelope.clone());
        }
    }

    pub(super) fn received(&mut self, node: usize, envelope: &Envelope) {
        if let Some(message) = self.sent.iter().rposition(|sent| sent == envelope) {
            let (message, from) = (message as u32, envelope.from.id.0 as u8);
            self.record(Some(node), &|| What::Received { message, from, how: Arrival::OnTime });
        }
    }

    /// Records what has changed in a core.
    pub(super) fn look(&mut self, node: usize, raft: &Raft) {
        if self.trace.is_on() {
            for what in self.trace.changes(node, raft) {
                self.record(Some(node), &|| what.clone());
            }
        }
    }
}

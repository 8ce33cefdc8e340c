//! The user's clients and rules for one Raft group, in a simulation that decides itself when requests come.

use std::any::Any;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use raft_check::{Outcome, Stamp};
use raft_sim_oracles::failure::{Breach, Failure};
use raft_sim_world::draw::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::workload::{AnswerOf, AskOf, OperationHandle};

use super::kit::{Kit, words};
use super::watched::Watched;
use super::{Check, Clients};

/// The caveat of a run with a state on disk.
#[cfg(any(feature = "outside", feature = "groups"))]
pub(super) const STORE_NEVER_FAILS: &str = "the store's disk could lose power, but not fail or fill up";

/// A pool of clients, each with at most one open request.
pub(super) struct Pool<S: Machine, C> {
    pub(super) kit: Kit<S, C>,
    idle: BTreeSet<u32>,
    /// Further clients, which join when all others are busy.
    reserve: Range<u32>,
    /// By request: its client and its operation.
    open: BTreeMap<u64, (u32, OperationHandle, AskOf<Watched<S>>)>,
    /// Once the faults are over: by client, how many of its closing operations were answered.
    closing: Option<BTreeMap<u32, u32>>,
    /// By client: a closing operation that has got no answer.
    unanswered: BTreeMap<u32, AskOf<Watched<S>>>,
    /// By client: its process in the history. After an unknown outcome, the client goes on as a new process.
    processes: BTreeMap<u32, u64>,
    /// By node: its last state, if invariants need it.
    states: BTreeMap<usize, Watched<S>>,
    keeps_states: bool,
    events: u64,
}

impl<S: Machine, C: Clients<S>> Pool<S, C> {
    /// The clients below `reserve` take part from the beginning.
    pub(super) fn new(check: &Check<S, C>, reserve: Range<u32>, scale: u64) -> Pool<S, C> {
        Pool {
            kit: check.kit(scale),
            idle: (0..reserve.start).collect(),
            reserve,
            open: BTreeMap::new(),
            closing: None,
            unanswered: BTreeMap::new(),
            processes: BTreeMap::new(),
            states: BTreeMap::new(),
            keeps_states: !check.rules.invariants.is_empty() && !check.driver.wishes.has_store,
            events: 0,
        }
    }

    /// Lets an idle client begin its next operation as request `id`. None if no client has anything to do.
    pub(super) fn ask(&mut self, draw: &mut Draw<'_>, now: u64, id: u64) -> Option<&AskOf<Watched<S>>> {
        if self.idle.is_empty() && self.closing.is_none() {
            self.idle.extend(self.reserve.next());
        }
        let (client, ask) = loop {
            let client = *self.idle.iter().nth(draw.below(self.idle.len().max(1) as u64) as usize)?;
            self.idle.remove(&client);
            let Some(closing) = &mut self.closing else { break (client, self.kit.ask(draw, client)) };
            let step = *closing.entry(client).or_default();
            if let Some(ask) = self.unanswered.remove(&client) {
                break (client, self.kit.repeat(client, ask));
            }
            // A client without a further closing operation has finished, and is never idle again.
            if let Some(ask) = self.kit.closing(draw, client, step) {
                break (client, ask);
            }
        };
        let at = self.at(now);
        let operation = self.kit.invoked(*self.processes.entry(client).or_insert(id), &ask, at);
        Some(&self.open.entry(id).or_insert((client, operation, ask)).2)
    }

    /// The client of an open request.
    pub(super) fn client_of(&self, id: u64) -> u32 {
        self.open[&id].0
    }

    /// The operation of an open request.
    pub(super) fn asked(&self, id: u64) -> &AskOf<Watched<S>> {
        &self.open[&id].2
    }

    /// The client of an open request, and its operation in words.
    pub(super) fn words(&self, id: u64, answer: Option<&AnswerOf<S>>) -> (u32, String) {
        let (client, _, ask) = &self.open[&id];
        (*client, words::<S>(ask, answer))
    }

    /// Ends a request. Without an answer, `is_refused` says that it had no effect.
    pub(super) fn end(&mut self, now: u64, id: u64, answer: Option<AnswerOf<S>>, is_refused: bool) {
        let (client, operation, ask) = self.open.remove(&id).expect("each request ends once");
        self.idle.insert(client);
        // An operation from before the closing stage does not count: its client has no entry yet.
        let step = self.closing.as_mut().and_then(|closing| closing.get_mut(&client));
        match step {
            Some(step) if answer.is_some() => *step += 1,
            Some(_) => _ = self.unanswered.insert(client, ask),
            None => {}
        }
        let outcome = match answer {
            Some(answer) => Outcome::Ok { answer, at: self.at(now) },
            None if is_refused => Outcome::Failed,
            None => {
                self.processes.remove(&client);
                Outcome::Unknown
            }
        };
        self.kit.end(operation, outcome);
    }

    /// From now on, clients send their closing operations, and repeat each one until it is answered.
    pub(super) fn begin_closing(&mut self) {
        self.closing.get_or_insert_default();
    }

    /// Whether all closing operations were answered.
    pub(super) fn is_closed(&self) -> bool {
        self.closing.is_some() && self.idle.is_empty() && self.open.is_empty()
    }

    /// Records what the state machine of a node has applied, and checks the invariants.
    pub(super) fn worked(&mut self, node: usize, state: &mut dyn Any) -> Result<(), Failure> {
        let own: &mut Watched<S> = state.downcast_mut().expect("the adapter has made this state machine");
        self.states.remove(&node);
        let mut all: Vec<_> = self.states.iter_mut().map(|(node, state)| (*node, state)).collect();
        all.insert(all.partition_point(|(other, _)| *other < node), (node, &mut *own));
        self.kit.applied(node, all.into_iter())?;
        self.states.extend(self.keeps_states.then(|| (node, own.clone())));
        Ok(())
    }

    /// The process of a node has ended, so invariants do not get its state until it has started again.
    pub(super) fn forget(&mut self, node: usize) {
        self.states.remove(&node);
    }

    /// Judges the history. `Clients::check` may rely on the closing operations, so it needs them answered.
    pub(super) fn verdict(&self) -> Result<(), Failure> {
        self.kit.verdict(self.is_closed())
    }

    /// The mistake of the state machine behind a failure, or that failure itself.
    pub(super) fn explain(&self, breach: &Breach) -> Breach {
        let Failure { kind, oracle, what } = self.kit.explain(breach.clone().into_failure());
        Breach { kind, oracle, what, ..breach.clone() }
    }

    fn at(&mut self, time: u64) -> Stamp {
        self.events += 1;
        Stamp { time, sequence: self.events }
    }
}

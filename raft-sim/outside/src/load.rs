//! When and where clients ask. [`Operations`] say what.

use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::choices::{Choices, Draw, Stream};
use raft_sim_world::subject::{Reply, Request};

use crate::availability::{Asked, Kind};
use crate::plan::{Plan, Requests, Surge};
use crate::world::{Call, Event, World};
use crate::{SECOND, machines_of, time_for};

const KEYS: u64 = 16;
/// The commands of the past come within this time.
const PAST_MS: u64 = 6_000;
/// What a request costs on the way to one member beside its bytes: itself, the news of its commit, and its answer.
const MESSAGE_BYTES: u64 = 400;

/// What clients ask, and whether the answers are right. Times are in microseconds.
pub trait Operations {
    /// The next request: whether it is a write, and its bytes. None if no client is free.
    fn ask(&mut self, now: u64, id: u64, wish: Wish, draw: &mut Draw<'_>) -> Option<(bool, Vec<u8>)>;

    /// That request ends.
    ///
    /// # Errors
    /// The reply can't be one to it.
    fn end(&mut self, now: u64, id: u64, reply: &Reply) -> Result<(), String>;

    /// The failure of the run, given the one that has ended it.
    fn verdict(&mut self, failure: Option<Breach>) -> Option<Breach>;

    /// For the trace: the key of an open request if it has one, and the request in words, with the answer if a reply is given.
    fn words(&self, id: u64, _reply: Option<&Reply>) -> (Option<String>, String) {
        (None, format!("request {id}"))
    }

    /// For the page: the history in the format that `raft-sim check` reads, with the operations in the order in which they were asked.
    fn history(&self) -> Option<String> {
        None
    }
}

/// What the plan would ask for.
#[derive(Clone, Copy, Debug)]
pub struct Wish {
    pub(crate) key: u64,
    pub(crate) is_write: bool,
    pub(crate) bytes: u64,
}

pub(crate) struct Clients<'p> {
    pub(crate) operations: &'p mut dyn Operations,
    /// The requests that have arrived, whether or not they were sent.
    arrivals: u64,
    streams: Vec<(Surge, Stream)>,
    /// By the id of the present try.
    pub(crate) open: BTreeMap<u64, Open>,
    last_id: u64,
}

pub(crate) struct Open {
    /// The id of the first try.
    pub(crate) first: u64,
    pub(crate) since: u64,
    pub(crate) machine: usize,
    pub(crate) is_write: bool,
    /// For another try, if the world makes them.
    pub(crate) request: Option<Request>,
}

/// For how many microseconds a request of so many bytes keeps the busiest part of the cluster busy: the leader's line, a disk or a state
/// machine. The operator may add a member. A bare subject may sync three times for each request.
pub(crate) fn cost(plan: &Plan, bytes: u64) -> u64 {
    let line = time_for(
        (bytes + bytes / 8 + MESSAGE_BYTES) * (u64::from(plan.voters) + 1),
        plan.network.bytes_per_second,
    );
    line.max(time_for(bytes, plan.hardware.disk_bytes_per_second))
        .max(plan.hardware.command_us)
        .max(u64::from(plan.is_bare) * 3 * plan.hardware.sync_us)
}

impl<'p> Clients<'p> {
    pub(crate) fn new(plan: &Plan, operations: &'p mut dyn Operations, choices: &mut Choices) -> Clients<'p> {
        let whole = |at_ms, for_ms, requests| Surge { at_ms, for_ms, requests, target: None, is_once: false };
        let past =
            Requests { per_second: (plan.load.past * 1_000).div_ceil(PAST_MS), reads_percent: 0, bytes: 0 };
        let first = [
            whole(0, plan.seconds * 1_000, plan.load.steady),
            whole(1_000, PAST_MS * plan.load.past.min(1), past),
        ];
        let all = first.iter().chain(&plan.load.surges);
        let streams =
            all.map(|surge| (*surge, choices.stream("load", surge.at_ms, surge.requests.bytes))).collect();
        Clients { operations, arrivals: 0, streams, open: BTreeMap::new(), last_id: 0 }
    }

    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

impl World<'_> {
    pub(crate) fn begin_load(&mut self) {
        for stream in 0..self.clients.streams.len() {
            self.plan_event(self.clients.streams[stream].0.at_ms * 1_000, Event::Asks(stream));
        }
        for founder in machines_of(self.operator.voters).filter(|_| self.plan.load.past > 0) {
            self.plan_call((PAST_MS + 2_000) * 1_000, founder, Call::Request(Request::Snapshot));
        }
    }

    /// Sends the next request of a stream.
    pub(crate) fn ask(&mut self, number: usize) {
        let (Surge { at_ms, for_ms, requests, target, is_once }, stream) = self.clients.streams[number];
        if self.now >= (at_ms + for_ms) * 1_000 {
            return;
        }
        if self.now == at_ms * 1_000 {
            self.availability.note_more_load();
        }
        let pause = 1 + self.choices.below(stream, 2 * SECOND / requests.per_second);
        self.plan_event(self.now + pause, Event::Asks(number));
        let [place, key, kind] = [self.operator.voters.count_ones().into(), KEYS, 100]
            .map(|count| self.choices.below(stream, count));
        let arrival = self.clients.arrivals;
        self.clients.arrivals += 1;
        if self.plan.load.only.as_ref().is_some_and(|only| !only.contains(&arrival)) {
            return;
        }
        let machine =
            target.map(|target| self.find(target)).or(machines_of(self.operator.voters).nth(place as usize));
        let Some(machine) = machine.filter(|machine| self.machines[*machine].is_running) else { return };
        let wish = Wish { key, is_write: kind >= requests.reads_percent, bytes: requests.bytes };
        // Each request has decisions of its own, so that it stays the same when shrinking leaves others out.
        let mut choices = Choices::seeded(self.plan.seed);
        let stream = choices.stream("operation", arrival, 0);
        let (id, draw) = (self.clients.next_id(), &mut Draw::new(&mut choices, stream).at(self.now));
        let Some((is_write, bytes)) = self.clients.operations.ask(self.now, id, wish, draw) else { return };
        let length = if is_write { bytes.len() as u64 } else { 0 };
        let request = if is_write {
            self.health.written.commands += 1;
            self.health.written.bytes += length + MESSAGE_BYTES / 4;
            if is_once { Request::Once { id, bytes } } else { Request::Command { id, bytes } }
        } else {
            Request::Query { id, bytes }
        };
        if is_write && self.plan.has_readers {
            self.readers.note_write(id, key);
        }
        let again = self.plan.is_bare.then(|| request.clone());
        self.clients.open.insert(id, Open { first: id, since: self.now, machine, is_write, request: again });
        let cost = cost(self.plan, length);
        self.availability.note_request(
            id,
            Asked { at: self.now, machine, kind: Kind::of_load(is_write), is_once: is_once && is_write },
            cost,
        );
        self.request(machine, request);
    }

    pub(crate) fn end_request(&mut self, id: u64, reply: &Reply) {
        if *reply == Reply::Refused && self.try_again(id) {
            return;
        }
        let Some(Open { first: id, machine, is_write, .. }) = self.clients.open.remove(&id) else {
            return;
        };
        if let Err(why) = self.clients.operations.end(self.now, id, reply) {
            return self.fail(Breach::new(
                FailureKind::Invariant,
                "outcome",
                format!("n{} {why}", machine + 1),
            ));
        }
        let name = if matches!(reply, Reply::Done(_)) {
            "requests done"
        } else if *reply == Reply::Refused {
            "requests refused"
        } else {
            "requests with an unknown outcome"
        };
        self.count(name);
        self.readers.note_end(self.now, id, reply);
        self.judge_reply(id, Kind::of_load(is_write), reply);
    }

    /// The process of a machine has ended.
    pub(crate) fn lose_requests(&mut self, machine: usize) {
        let lost: Vec<u64> =
            self.clients.open.iter().filter(|(_, open)| open.machine == machine).map(|(id, _)| *id).collect();
        lost.into_iter().for_each(|id| self.end_request(id, &Reply::Unknown));
    }
}

//! When and where clients ask. [`Operations`] say what.

use std::collections::{BTreeMap, BTreeSet};

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::choices::{Choices, Draw, Stream};
use raft_sim_world::counts;
use raft_sim_world::subject::{Reply, Request};
use raft_sim_world::trace::{OperationEnd, What};

use crate::availability::{Asked, Kind};
use crate::plan::{Plan, Requests, Surge};
use crate::world::{Call, Event, World};
use crate::{SECOND, machines_of, time_for};

const KEYS: u64 = 16;
/// The commands of the past come within this time.
const PAST_MS: u64 = 6_000;
/// What a request costs on the way to one member beside its bytes: itself, the news of its commit, and its answer.
const MESSAGE_BYTES: u64 = 400;
/// The closing operations must be answered within this time after the end of the faults.
const CLOSING_MS: u64 = 60_000;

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

    /// Whether a rule of these clients is broken. The run then ends, and [`verdict`](Operations::verdict) names the failure.
    fn has_failed(&self) -> bool {
        false
    }

    /// The plan is over. From now on, [`ask`](Operations::ask) returns only closing operations.
    fn begin_closing(&mut self) {}

    /// Whether all closing operations are answered. Until then the run goes on, without faults.
    fn is_closed(&self) -> bool {
        true
    }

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
    /// The operations that were sent.
    sent: u64,
    /// The page of a run draws each open operation in a lane of its own. So many lanes were needed, and these are free.
    pub(crate) lanes: u32,
    free_lanes: BTreeSet<u32>,
}

pub(crate) struct Open {
    /// The id of the first try.
    pub(crate) first: u64,
    pub(crate) since: u64,
    pub(crate) machine: usize,
    pub(crate) is_write: bool,
    /// Its lane, and its place in the history.
    pub(crate) shown_as: (u32, u64),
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
        let closing = Requests { per_second: 100, ..past };
        let first = [
            whole(0, plan.seconds * 1_000, plan.load.steady),
            whole(1_000, PAST_MS * plan.load.past.min(1), past),
            whole(plan.seconds * 1_000 + 1, CLOSING_MS, closing),
        ];
        let all = first.iter().chain(&plan.load.surges);
        let streams =
            all.map(|surge| (*surge, choices.stream("load", surge.at_ms, surge.requests.bytes))).collect();
        let (open, free_lanes) = Default::default();
        Clients { operations, arrivals: 0, streams, open, last_id: 0, sent: 0, lanes: 0, free_lanes }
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
        let usual = 2 * SECOND / requests.per_second;
        let longest = self.plan.load.idle_ms.filter(|_| number == 0).map_or(usual, |ms| 2_000 * ms);
        let pause = 1 + self.env().choices.below(stream, longest);
        self.plan_event(self.now + pause, Event::Asks(number));
        let [place, key, kind] = [self.operator.voters.count_ones().into(), KEYS, 100]
            .map(|count| self.cluster.env().choices.below(stream, count));
        let arrival = self.clients.arrivals;
        self.clients.arrivals += 1;
        let is_left_out = self.plan.load.only.as_ref().is_some_and(|only| !only.contains(&arrival));
        if is_left_out && self.now < self.plan.seconds * SECOND {
            return;
        }
        let machine =
            target.map(|target| self.find(target)).or(machines_of(self.operator.voters).nth(place as usize));
        let Some(machine) = machine.filter(|machine| self.machines()[*machine].is_running) else { return };
        let wish = Wish { key, is_write: kind >= requests.reads_percent, bytes: requests.bytes };
        // Each request has decisions of its own, so that it stays the same when shrinking leaves others out.
        let mut choices = Choices::seeded(self.plan.seed);
        let (id, draw) = (self.clients.next_id(), &mut choices.open("operation", arrival).at(self.now));
        let Some((is_write, bytes)) = self.clients.operations.ask(self.now, id, wish, draw) else { return };
        let shown_as = self.record_call(id, machine);
        let length = if is_write { bytes.len() as u64 } else { 0 };
        let request = if is_write {
            self.health.written.commands += 1;
            self.health.written.bytes += length + MESSAGE_BYTES / 4;
            if is_once { Request::Once { id, bytes } } else { Request::Command { id, bytes } }
        } else {
            Request::Query { id, bytes }
        };
        if self.plan.has_readers {
            self.readers.note_request(id, machine, is_write, key);
        }
        let again = self.plan.is_bare.then(|| request.clone());
        self.clients
            .open
            .insert(id, Open { first: id, since: self.now, machine, is_write, shown_as, request: again });
        let asked =
            Asked { at: self.now, machine, kind: Kind::of_load(is_write), is_once: is_once && is_write };
        self.availability.note_request(id, asked, cost(self.plan, length));
        self.request(machine, request);
    }

    /// Returns the lane of the operation, and its place in the history.
    fn record_call(&mut self, id: u64, machine: usize) -> (u32, u64) {
        let (clients, env) = (&mut self.clients, self.cluster.env());
        let (client, operation) = (clients.free_lanes.pop_first().unwrap_or(clients.lanes), clients.sent);
        (clients.lanes, clients.sent) = (clients.lanes.max(client + 1), operation + 1);
        if env.trace.is_on() {
            let (key, asks) = clients.operations.words(id, None);
            env.record(None, || What::Called { client, operation, key, asks: asks.clone() });
            env.record(Some(machine), || What::Requested { client, asks });
        }
        (client, operation)
    }

    /// The plan is over. Returns whether the run is over too, because the clients have the answers to their closing operations.
    pub(crate) fn close(&mut self) -> bool {
        let end = self.plan.seconds * SECOND;
        if self.now == end {
            self.clients.operations.begin_closing();
        }
        let is_closed = self.clients.operations.is_closed();
        if !is_closed && self.now >= end + CLOSING_MS * 1_000 {
            let what =
                format!("all faults have ended, and {CLOSING_MS} ms later a closing operation has no answer");
            self.fail(Breach::new(FailureKind::Liveness, "liveness", what));
        }
        is_closed
    }

    pub(crate) fn end_request(&mut self, id: u64, reply: &Reply) {
        if *reply == Reply::Refused && self.try_again(id) {
            return;
        }
        let Some(Open { first: id, since, machine, is_write, shown_as: (client, operation), .. }) =
            self.clients.open.remove(&id)
        else {
            return;
        };
        let (name, counter, outcome) = match reply {
            Reply::Done(_) => ("requests done", counts::OPERATIONS_ANSWERED, OperationEnd::Ok),
            Reply::Refused => ("requests refused", counts::OPERATIONS_WITHOUT_EFFECT, OperationEnd::Failed),
            Reply::Unknown | _ => {
                ("requests with an unknown outcome", counts::OPERATIONS_UNKNOWN, OperationEnd::Unknown)
            }
        };
        self.count(name);
        if let Reply::Done(_) = reply {
            let now = self.now;
            self.rig().meter.note_done(now, since);
        }
        self.clients.free_lanes.insert(client);
        let (operations, env) = (&mut self.clients.operations, self.cluster.env());
        env.counts.hit(counter);
        env.record(None, || What::Ended {
            client,
            operation,
            outcome,
            answer: operations.words(id, Some(reply)).1,
        });
        if let Err(why) = operations.end(self.now, id, reply) {
            let what = format!("n{} {why}", machine + 1);
            return self.fail(Breach::new(FailureKind::Invariant, "outcome", what).at(machine));
        }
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

//! The requests of clients, and their history.

use std::collections::BTreeMap;

use raft_check::kv::{Answer, KvHistory, KvModel, Operation};
use raft_check::{Budget, OperationId, ProcessId, Verdict};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::choices::{Choices, Stream};
use raft_sim_world::kv::{Command, Key, Query, Response, Versioned};
use raft_sim_world::subject::{Reply, Request};

use crate::availability::Asked;
use crate::plan::{Plan, Requests, Surge};
use crate::world::{Call, Event, World};
use crate::{SECOND, machines_of, time_for};

const KEYS: u64 = 16;
/// The commands of the past come within this time.
const PAST_MS: u64 = 6_000;
/// What a request costs on the way to one member beside its bytes: itself, the news of its commit, and its answer.
const MESSAGE_BYTES: u64 = 400;

pub(crate) struct Clients {
    streams: Vec<(Surge, Stream)>,
    /// By the id of the present try.
    pub(crate) open: BTreeMap<u64, Open>,
    last_id: u64,
    history: KvHistory,
}

pub(crate) struct Open {
    /// The id of the first try.
    pub(crate) first: u64,
    pub(crate) since: u64,
    pub(crate) machine: usize,
    pub(crate) operation: OperationId,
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

impl Clients {
    pub(crate) fn new(plan: &Plan, choices: &mut Choices) -> Clients {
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
        Clients { streams, open: BTreeMap::new(), last_id: 0, history: KvHistory::new() }
    }

    pub(crate) fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    pub(crate) fn check_history(&self) -> Result<(), Breach> {
        let (kind, what) = match raft_check::check(KvModel::new(), &self.history, Budget::default()).verdict {
            Verdict::Linearizable { .. } => return Ok(()),
            Verdict::Violation(counterexample) => (FailureKind::Linearizability, counterexample.to_string()),
            Verdict::Unknown { partition, .. } => {
                (FailureKind::Undecided, format!("the history of {partition} is too hard"))
            }
        };
        Err(Breach::new(kind, "linearizability", what))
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
        let machine =
            target.map(|target| self.find(target)).or(machines_of(self.operator.voters).nth(place as usize));
        let Some(machine) = machine.filter(|machine| self.machines[*machine].is_running) else { return };
        let (id, is_write) = (self.clients.next_id(), kind >= requests.reads_percent);
        let (operation, request) = if is_write {
            let mut bytes = encode(&Command::Put { key: Key(key as u32), value: id as i64 });
            bytes.resize(bytes.len().max(requests.bytes as usize), 0);
            self.health.written.commands += 1;
            self.health.written.bytes += bytes.len() as u64 + MESSAGE_BYTES / 4;
            let request = if is_once { Request::Once { id, bytes } } else { Request::Command { id, bytes } };
            (Operation::put(key.to_string(), id.to_string()), request)
        } else {
            (
                Operation::get(key.to_string()),
                Request::Query { id, bytes: encode(&Query::Get { key: Key(key as u32) }) },
            )
        };
        let operation =
            self.clients.history.invoke_next(ProcessId(id), operation).expect("each request has a process");
        let again = self.plan.is_bare.then(|| request.clone());
        self.clients
            .open
            .insert(id, Open { first: id, since: self.now, machine, operation, is_write, request: again });
        let cost = cost(self.plan, if is_write { requests.bytes } else { 0 });
        self.availability.note_request(
            id,
            Asked { at: self.now, machine, is_write, is_once: is_once && is_write },
            cost,
        );
        self.request(machine, request);
    }

    pub(crate) fn end_request(&mut self, id: u64, reply: &Reply) {
        if *reply == Reply::Refused && self.try_again(id) {
            return;
        }
        let Some(Open { first: id, machine, operation, is_write, .. }) = self.clients.open.remove(&id) else {
            return;
        };
        let history = &mut self.clients.history;
        let (noted, name) = if let Reply::Done(bytes) = reply {
            let Some(answer) = answer_of(bytes, is_write, id) else {
                let what = format!(
                    "n{} replies with bytes that the store did not return for this request",
                    machine + 1
                );
                return self.fail(Breach::new(FailureKind::Invariant, "outcome", what));
            };
            (history.ok_next(operation, answer), "requests done")
        } else if *reply == Reply::Refused {
            (history.fail(operation), "requests refused")
        } else {
            (history.unknown(operation), "requests with an unknown outcome")
        };
        noted.expect("each request ends once");
        self.count(name);
        self.judge_reply(id, is_write, reply);
    }

    /// The process of a machine has ended.
    pub(crate) fn lose_requests(&mut self, machine: usize) {
        let lost: Vec<u64> =
            self.clients.open.iter().filter(|(_, open)| open.machine == machine).map(|(id, _)| *id).collect();
        lost.into_iter().for_each(|id| self.end_request(id, &Reply::Unknown));
    }
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_allocvec(value).expect("numbers can be encoded")
}

fn answer_of(bytes: &[u8], is_write: bool, id: u64) -> Option<Answer> {
    if is_write {
        let Response::Changed(held) = postcard::from_bytes(bytes).ok()? else { return None };
        return (held.value == Some(id as i64)).then(Answer::done);
    }
    let held: Versioned = postcard::from_bytes(bytes).ok()?;
    Some(Answer::got(held.value.map(|value| value.to_string()).as_deref()))
}

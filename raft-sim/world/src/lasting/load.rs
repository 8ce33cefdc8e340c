//! When and where clients ask. The application says what.

use std::collections::BTreeMap;

use raft_node::Ask;
use raft_sim_oracles::failure::{Breach, FailureKind};

use super::availability::{Asked, Kind};
use super::{LOOK_EVERY, Lasting, Planned};
use crate::dice::Dice;
use crate::steps::{Deployment, Place, Requests, Timing, Walk};
use crate::world::{Answered, Failed, Host, Order, SECOND, Server, Verdict, Wish, machines_of, time_for};

/// What a request costs on the way to one member beside its bytes: itself, the news of its commit, and its answer.
const MESSAGE_BYTES: u64 = 400;
/// The closing operations arrive at this rate, and must be answered within `CLOSING_MS` after the end of the faults.
const CLOSING: Requests = Requests { interval_us: SECOND / 100, reads_percent: 0, bytes: 0, is_once: false };
const CLOSING_MS: u64 = 60_000;
/// The ids of the operator's and the readers' calls begin here, far above the numbers of operations.
const FIRST_OTHER_ID: u64 = 1 << 48;

/// What the machines of a walk can take, in real bytes.
#[derive(Clone, Copy)]
pub(crate) struct Capacity {
    pub(super) timing: Timing,
    pub(super) deployment: Deployment,
    founders: u64,
    is_bare: bool,
}

impl Capacity {
    pub(crate) fn of(walk: &Walk, is_bare: bool) -> Capacity {
        let (Some(timing), Some(deployment), Some(voters)) = (walk.timing, walk.lasting, walk.voters) else {
            unreachable!("a valid walk of this preset has all three")
        };
        Capacity { timing, deployment, founders: voters.into(), is_bare }
    }

    /// For how many microseconds a request of so many bytes keeps the busiest part of the cluster busy: the leader's line, a disk or
    /// a state machine. The operator may add a member. A bare subject may sync three times for each request.
    pub(crate) fn cost(&self, bytes: u64) -> u64 {
        let sent = (bytes + bytes / 8 + MESSAGE_BYTES) * (self.founders + 1);
        time_for(sent, self.timing.bytes_per_second)
            .max(time_for(bytes, self.timing.disk_bytes_per_second))
            .max(self.deployment.command_us)
            .max(u64::from(self.is_bare) * 3 * self.timing.sync_us)
    }
}

#[derive(Default)]
pub(super) struct Clients {
    streams: Vec<Stream>,
    /// By the number of the operation.
    pub(super) open: BTreeMap<u64, Open>,
    other_ids: u64,
}

/// Each stream has its own dice, so that it stays the same when shrinking deletes other steps.
struct Stream {
    requests: Requests,
    at: Place,
    until: u64,
    dice: Dice,
}

pub(super) struct Open {
    pub(super) since: u64,
    pub(super) machine: usize,
    is_write: bool,
    /// For another try, if the simulator makes them: the call, and the length of its command.
    pub(super) again: Option<(Ask, u64)>,
}

impl Clients {
    /// The id of a call that is no operation of the application.
    pub(super) fn next_id(&mut self) -> u64 {
        self.other_ids += 1;
        FIRST_OTHER_ID + self.other_ids
    }
}

impl<S: Server> Lasting<'_, S> {
    pub(super) fn begin_stream(&mut self, requests: Requests, at: Place, for_ms: Option<u64>) {
        let (until, dice) = (for_ms.map_or(u64::MAX, |ms| self.now + 1_000 * ms), self.world().dice.split());
        self.clients.streams.push(Stream { requests, at, until, dice });
        self.availability.note_more_load();
        self.ask(self.clients.streams.len() - 1);
    }

    /// Sends the next request of a stream.
    pub(super) fn ask(&mut self, number: usize) {
        let Stream { requests, at, until, ref mut dice } = self.clients.streams[number];
        if self.now >= until {
            return;
        }
        let (pause, seed) = (1 + dice.below(2 * requests.interval_us), dice.roll());
        let voter =
            machines_of(self.operator.voters).nth(dice.place(self.operator.voters.count_ones() as usize));
        let wish =
            if dice.below(100) < requests.reads_percent { Wish::Read } else { Wish::Write(requests.bytes) };
        self.plan(self.now + pause, Planned::Request(number));
        let machine = voter.filter(|_| at == Place::Any).unwrap_or_else(|| self.find(at));
        if !self.machines[machine].is_running {
            return;
        }
        let (world, application) = self.server.parts();
        world.log.now += 1;
        let Some((id, ask)) = world.begin_operation(application, machine, (seed, wish)) else { return };
        let (is_write, bytes) = (matches!(ask, Ask::Command(..)), application.length(id).unwrap_or(0));
        if is_write {
            self.health.written.commands += 1;
            self.health.written.bytes += bytes + MESSAGE_BYTES / 4;
        }
        self.readers.iter_mut().for_each(|readers| readers.note_request(id, machine, &ask));
        let again = S::IS_BARE.then(|| (super::bare::copy(&ask), bytes));
        self.clients.open.insert(id, Open { since: self.now, machine, is_write, again });
        let is_once = requests.is_once && is_write;
        let asked = Asked { at: self.now, machine, kind: Kind::of_load(is_write), is_once };
        self.availability.note_request(id, asked, self.capacity.cost(bytes));
        self.server.order(machine, Order::Call { id, ask, bytes, is_once });
    }

    /// All faults, streams and further tasks end, and the clients must get the answers to their closing operations.
    pub(super) fn close(&mut self) -> Verdict {
        self.clients.streams.iter_mut().for_each(|stream| stream.until = 0);
        self.operator.tasks.clear();
        let (world, application) = self.server.parts();
        world.end_faults(|_| true);
        world.operations.is_closing = true;
        application.begin_closing();
        self.follow_faults()?;
        let end = self.now + 1_000 * CLOSING_MS;
        if !self.server.parts().1.is_closed() {
            self.begin_stream(CLOSING, Place::Any, None);
        }
        while !self.server.parts().1.is_closed() {
            if self.now >= end {
                let what = format!(
                    "all faults have ended, and {CLOSING_MS} ms later a closing operation has no answer"
                );
                return Err(Breach::new(FailureKind::Liveness, "liveness", what).into());
            }
            self.pass(LOOK_EVERY)?;
        }
        Ok(())
    }

    pub(super) fn end_request(&mut self, id: u64, reply: Result<Answered, Failed>) {
        if matches!(reply, Err(Failed::Refused)) && self.try_again(id) {
            return;
        }
        let Some(Open { since, is_write, .. }) = self.clients.open.remove(&id) else { return };
        let outcome = reply.as_ref().map(drop).map_err(|failed| *failed);
        if outcome.is_ok() {
            self.meter.note_done(self.now, since);
        }
        self.readers.iter_mut().for_each(|readers| readers.note_end(self.now, id, &reply));
        let (world, application) = self.server.parts();
        world.end_operation(application, id, reply);
        self.judge_reply(id, Kind::of_load(is_write), outcome);
    }

    /// The process of a machine has ended.
    pub(super) fn lose_requests(&mut self, machine: usize) {
        let open = self.clients.open.iter().filter(|(_, open)| open.machine == machine);
        let lost: Vec<u64> = open.map(|(id, _)| *id).collect();
        lost.into_iter().for_each(|id| self.end_request(id, Err(Failed::Unknown)));
    }
}

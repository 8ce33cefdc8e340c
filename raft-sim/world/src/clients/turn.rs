//! Clients send requests, wait, try again at other nodes, and record the answers.
//!
//! | answer | meaning | next step |
//! |---|---|---|
//! | done | it happened | ok |
//! | refused | this attempt has no effect | try again, if attempts are left |
//! | unknown, none in time | it may still happen | repeat a query, and give a command up |
//!
//! A client that gives up records "failed" if no attempt can have had an effect, else "unknown". After "unknown" it changes its
//! name.

use super::client::{Asking, Doing};
use super::records::{record_called, record_ended, record_reply};
use super::{Clients, Outcome, Request, Servers};
use crate::choices::{Draw, Stream};
use crate::counts;
use crate::env::{Env, Event, Period};
use crate::kv::Kv;
use crate::trace::OperationEnd;
use crate::workload::{AnswerOf, Ask, AskOf, At};

/// How often the timeout of a client doubles at most.
const DOUBLINGS_MAX: u32 = 6;

/// The clients while one of them acts.
pub(super) struct Turn<'a> {
    pub(super) clients: &'a mut Clients,
    pub(super) env: &'a mut Env,
    pub(super) servers: Servers,
}

impl Turn<'_> {
    fn at(&self) -> At {
        At { time: self.env.now, sequence: self.env.events }
    }

    /// A client's timer ran out: the client has paused long enough, or waited too long for an answer.
    pub(super) fn client_timer(&mut self, client: usize) {
        if matches!(self.env.period, Period::Outage { .. }) {
            let (later, token) =
                (self.env.now + self.env.setup.election_timeout, self.clients.all[client].token);
            return self.env.plan(later, Event::Client { client: client as u32, token });
        }
        let doing = std::mem::replace(&mut self.clients.all[client].doing, Doing::Thinking);
        match doing {
            Doing::Thinking => self.next_operation(client),
            Doing::Asking(mut asking) => {
                if asking.resting {
                    asking.resting = false;
                    self.attempt(client, asking);
                } else {
                    self.env.counts.hit("attempts without an answer in time");
                    self.clients.all[client].vain += 1;
                    asking.maybe = true;
                    self.again_or_give_up(client, asking, false);
                }
            }
        }
    }

    fn next_operation(&mut self, client: usize) {
        if self.env.is_closing() {
            return self.next_closing(client);
        }
        let mut draw = Draw::new(&mut self.env.choices, self.clients.all[client].stream);
        let ask = self.clients.workload.ask(&mut draw);
        self.begin(client, ask, false);
    }

    fn next_closing(&mut self, client: usize) {
        let clients = self.clients.all.len() as u32;
        match self.clients.workload.closing(client as u32, clients, self.clients.all[client].closing) {
            Some(ask) => self.begin(client, ask, true),
            None => self.clients.all[client].finished = true,
        }
    }

    fn begin(&mut self, client: usize, ask: AskOf<Kv>, closing: bool) {
        let at = self.at();
        let one = &mut self.clients.all[client];
        let operation = self.clients.workload.invoked(one.process, &ask, at);
        record_called(self.env, client, operation, &ask);
        let asking = Asking { ask, operation, attempts: 0, maybe: false, resting: false, closing };
        self.attempt(client, Box::new(asking));
    }

    fn attempt(&mut self, client: usize, mut asking: Box<Asking>) {
        asking.attempts += 1;
        if asking.attempts > 1 {
            self.env.counts.hit("attempts beyond the first");
        }
        let ask = asking.ask.clone();
        self.clients.all[client].doing = Doing::Asking(asking);
        self.ask_node(client, ask);
    }

    fn ask_node(&mut self, client: usize, ask: AskOf<Kv>) {
        let stream = self.clients.all[client].stream;
        let stay = self.env.choices.below(stream, 4) != 3 || self.clients.all[client].sticks;
        let nodes = self.servers.0;
        let node = if stay && nodes >> self.clients.all[client].node & 1 == 1 {
            self.clients.all[client].node
        } else {
            let all: Vec<usize> = crate::schedule::nodes_of(nodes).collect();
            self.env.choices.pick(stream, &all)
        };
        let token = self.clients.all[client].next_token();
        self.clients.all[client].node = node;
        let padding = self.padding(stream);
        let asker = (client as u32, token);
        let id = self.clients.requests.insert(Request { asker, node, ask, padding });
        let latency = 1 + self.env.choices.below(stream, self.env.setup.load.latency + 1);
        self.env.plan(self.env.now + latency, Event::Request { id });
        // Once the run is closing, a client that gets no answer in time waits longer for the next one. If clients sent requests
        // as fast as before, they would request more than a slow cluster can do, for ever.
        let doublings =
            if self.env.is_closing() { self.clients.all[client].vain.min(DOUBLINGS_MAX) } else { 0 };
        let timeout = self.env.now + (self.env.setup.load.timeout << doublings);
        self.env.plan(timeout, Event::Client { client: client as u32, token });
    }

    /// Half of the requests have no padding. The others have up to the limit of the run.
    fn padding(&mut self, stream: Stream) -> Vec<u8> {
        let most = self.env.setup.load.padding;
        let length = self.env.choices.below(stream, 2 * most + 1);
        // Zeros look like a sector that was never written. A log must distinguish the two.
        let byte = if length.is_multiple_of(2) { 0 } else { 0xa5 };
        vec![byte; length.saturating_sub(most) as usize]
    }

    pub(super) fn reply_arrives(&mut self, id: u32) {
        let Some(reply) = self.clients.replies.remove(id) else { return };
        let (client, token) = (reply.asker.0 as usize, reply.asker.1);
        if self.clients.all[client].token != token {
            return;
        }
        record_reply(self.env, &reply);
        // The awaited answer has arrived, so the client's timer is void.
        self.clients.all[client].next_token();
        let doing = std::mem::replace(&mut self.clients.all[client].doing, Doing::Thinking);
        let Doing::Asking(mut asking) = doing else { return };
        match reply.outcome {
            Outcome::Done(answer) => return self.succeeded(client, &asking, &answer),
            Outcome::Refused | Outcome::Down => {
                self.env.counts.hit("answers: refused");
                self.leave(client);
            }
            Outcome::Unknown => {
                self.env.counts.hit("answers: unknown");
                asking.maybe = true;
            }
        }
        self.again_or_give_up(client, asking, true);
    }

    fn succeeded(&mut self, client: usize, asking: &Asking, answer: &AnswerOf<Kv>) {
        self.env.counts.hit(counts::OPERATIONS_ANSWERED);
        self.clients.all[client].vain = 0;
        self.clients.workload.answered(asking.operation, answer, self.at());
        record_ended(self.env, client, asking, OperationEnd::Ok, Some(answer));
        if asking.closing {
            self.clients.all[client].closing += 1;
        }
        self.clients.think(self.env, client);
    }

    /// Tries again now or after a rest, or gives up.
    fn again_or_give_up(&mut self, client: usize, mut asking: Box<Asking>, rest: bool) {
        let most = if self.env.is_closing() { u32::MAX } else { self.env.setup.load.attempts };
        let is_query = matches!(asking.ask, Ask::Query(_));
        // A second attempt of a command could be a second effect.
        let may_repeat = is_query || !asking.maybe;
        if !may_repeat || asking.attempts >= most {
            return self.give_up(client, &asking);
        }
        if !rest {
            self.leave(client);
            return self.attempt(client, asking);
        }
        asking.resting = true;
        self.clients.all[client].doing = Doing::Asking(asking);
        let token = self.clients.all[client].next_token();
        let stream = self.clients.all[client].stream;
        let timeout = self.env.setup.election_timeout;
        let span = 1 + timeout / 64 + self.env.choices.exponential(stream, timeout / 8);
        self.env.plan(self.env.now + span, Event::Client { client: client as u32, token });
    }

    fn give_up(&mut self, client: usize, asking: &Asking) {
        if asking.maybe && matches!(asking.ask, Ask::Command(_)) {
            self.env.counts.hit(counts::OPERATIONS_UNKNOWN);
            self.clients.workload.unknown(asking.operation);
            record_ended(self.env, client, asking, OperationEnd::Unknown, None);
            self.clients.all[client].process = self.clients.processes;
            self.clients.processes += 1;
        } else {
            self.env.counts.hit(counts::OPERATIONS_WITHOUT_EFFECT);
            self.clients.workload.failed(asking.operation);
            record_ended(self.env, client, asking, OperationEnd::Failed, None);
        }
        self.clients.think(self.env, client);
    }

    /// The client sends its next request to another node.
    fn leave(&mut self, client: usize) {
        if self.clients.all[client].sticks && !self.env.is_closing() {
            return;
        }
        let stream = self.clients.all[client].stream;
        let others: Vec<usize> = crate::schedule::nodes_of(self.servers.0)
            .filter(|node| *node != self.clients.all[client].node)
            .collect();
        // The default choice is the next node. So a client tries all nodes with default choices too.
        let next = others.iter().position(|node| *node > self.clients.all[client].node).unwrap_or(0);
        if !others.is_empty() {
            let step = self.env.choices.below(stream, others.len() as u64) as usize;
            self.clients.all[client].node = others[(next + step) % others.len()];
        }
    }
}

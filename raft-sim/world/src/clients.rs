//! The clients of a subject's run, what is on its way between them and the nodes, and the history of what they saw.
//!
//! Clients stop using a key after a few operations with unknown outcomes, because the checker's work grows exponentially with those.

mod client;
mod records;
mod slab;
mod turn;

use client::{Client, Doing};
use slab::Slab;
use turn::Turn;

use crate::choices::Stream;
use crate::env::{Env, Event};
use crate::kv::Kv;
use crate::kv::clients::KvWorkload;
use crate::trace::counted;
use crate::workload::{AnswerOf, AskOf};

/// A node's answer to a client.
#[derive(Clone, Debug)]
pub(crate) enum Outcome {
    Done(AnswerOf<Kv>),
    /// The request has no effect.
    Refused,
    /// The same, because no process listens on the machine.
    Down,
    /// The request may still take effect.
    Unknown,
}

/// A client, and the number of the answer that it waits for.
pub(crate) type Asker = (u32, u32);

/// All clients.
#[derive(Clone, Debug)]
pub(crate) struct Clients {
    all: Vec<Client>,
    /// How many process names the clients have used in the history so far.
    processes: u64,
    /// Requests on their way to nodes.
    requests: Slab<Request>,
    /// Answers on their way to clients.
    replies: Slab<Reply>,
    /// For answers on their way.
    stream: Stream,
    pub(crate) workload: KvWorkload,
}

/// All that is outside of the processes, while they handle an event.
pub(crate) struct Context<'a> {
    pub(crate) env: &'a mut Env,
    pub(crate) clients: &'a mut Clients,
}

/// The nodes that receive requests, as bits.
#[derive(Clone, Copy)]
pub(crate) struct Servers(pub(crate) u16);

/// A client's request on its way.
#[derive(Clone, Debug)]
pub(crate) struct Request {
    pub(crate) asker: Asker,
    node: usize,
    pub(crate) ask: AskOf<Kv>,
    /// The padding of a command.
    pub(crate) padding: Vec<u8>,
}

/// A node's answer on its way.
#[derive(Clone, Debug)]
pub(crate) struct Reply {
    pub(crate) asker: Asker,
    pub(crate) node: usize,
    pub(crate) outcome: Outcome,
}

impl Clients {
    pub(crate) fn new(env: &mut Env) -> Clients {
        let Env { setup, choices, .. } = env;
        let mut all = Vec::new();
        for client in 0..setup.load.clients {
            let stream = choices.stream("client", client.into(), 0);
            // In saved plans, the decisions of a client begin with number 1.
            choices.below(stream, 1);
            let sticks = choices.chance(stream, setup.load.sticking_ppm);
            let mut one = Client::new(stream, client.into(), sticks);
            if sticks {
                one.node = choices.below(stream, setup.voters.into()) as usize;
            }
            all.push(one);
        }
        Clients {
            processes: all.len() as u64,
            all,
            requests: Slab::default(),
            replies: Slab::default(),
            stream: choices.stream("client-network", 0, 0),
            workload: KvWorkload::new(setup.load.keys, setup.load.weights),
        }
    }

    /// Plans the first operation of each client.
    pub(crate) fn begin(&self, env: &mut Env) {
        for (client, one) in (0..).zip(&self.all) {
            let at = env.choices.below(one.stream, env.setup.load.think + 1);
            env.plan(at, Event::Client { client, token: 0 });
        }
    }

    /// A client's timer ran out, unless the client waits for another one by now.
    pub(crate) fn handle_timer(&mut self, env: &mut Env, servers: Servers, (client, token): Asker) {
        if self.all[client as usize].token == token {
            env.count_event(env.present, token.into());
            Turn { clients: self, env, servers }.client_timer(client as usize);
        }
    }

    /// An answer reaches its client.
    pub(crate) fn handle_reply(&mut self, env: &mut Env, servers: Servers, id: u32) {
        env.count_event(env.present, 0);
        Turn { clients: self, env, servers }.reply_arrives(id);
    }

    /// The node to which a request is on its way.
    pub(crate) fn receiver_of(&self, id: u32) -> Option<usize> {
        self.requests.get(id).map(|request| request.node)
    }

    /// A request reaches its node.
    pub(crate) fn hand_over(&mut self, env: &mut Env, id: u32) -> Option<Request> {
        let request = self.requests.remove(id)?;
        env.count_event(env.present, u64::from(request.asker.0) << 32 | u64::from(request.asker.1));
        records::record_request(env, &request);
        Some(request)
    }

    /// No process listens on a node. Half of the time its machine says so.
    pub(crate) fn bounce(&mut self, env: &mut Env, node: usize, asker: Asker) {
        if env.choices.below(self.stream, 2) == 1 {
            self.answer(env, Reply { asker, node, outcome: Outcome::Down });
        }
    }

    /// A node answers.
    pub(crate) fn answer(&mut self, env: &mut Env, reply: Reply) {
        let id = self.replies.insert(reply);
        let latency = 1 + env.choices.below(self.stream, env.setup.load.latency + 1);
        env.plan(env.now + latency, Event::Reply { id });
    }

    fn think(&mut self, env: &mut Env, client: usize) {
        let one = &mut self.all[client];
        one.doing = Doing::Thinking;
        let token = one.next_token();
        let stream = one.stream;
        let load = &env.setup.load;
        let mut span = 1;
        if one.burst > 0 {
            one.burst -= 1;
        } else {
            span += env.choices.exponential(stream, load.think);
            if env.choices.chance(stream, load.burst_ppm) {
                one.burst = env.choices.below(stream, u64::from(load.burst) + 1) as u32;
            }
        }
        env.plan(env.now + span, Event::Client { client: client as u32, token });
    }

    /// Clients that pause go on at once, and make no more pauses.
    pub(crate) fn wake(&mut self, env: &mut Env) {
        for client in 0..self.all.len() {
            self.all[client].burst = u32::MAX;
            if matches!(self.all[client].doing, Doing::Thinking) {
                self.think(env, client);
            }
        }
    }

    /// Clients wait no longer for answers than at first.
    pub(crate) fn forget_waits(&mut self) {
        self.all.iter_mut().for_each(|client| client.vain = 0);
    }

    /// The clients begin their closing operations again, once they are woken.
    pub(crate) fn close_again(&mut self) {
        self.all.iter_mut().for_each(|client| (client.finished, client.closing) = (false, 0));
    }

    pub(crate) fn are_finished(&self) -> bool {
        self.all.iter().all(|client| client.finished)
    }

    /// The clients that are not finished, in words.
    pub(crate) fn unfinished(&self) -> String {
        let waiting = self.all.iter().enumerate().filter(|(_, client)| !client.finished);
        let one = |(number, client): (usize, &Client)| {
            let doing = match &client.doing {
                Doing::Thinking => "has not asked for anything yet".to_owned(),
                Doing::Asking(asking) => {
                    let tries = counted(asking.attempts.into(), "attempt");
                    format!("waits for the answer to operation {}, after {tries}", asking.operation)
                }
            };
            format!("client {number} at n{} {doing}", client.node + 1)
        };
        waiting.map(one).collect::<Vec<_>>().join("; ")
    }
}

//! The clients of a run, what is on its way between them and the nodes, and the history of what they saw.
//!
//! Clients stop using a key after a few operations with unknown outcomes, because the checker's work grows exponentially with those.

mod client;
mod records;
mod slab;
mod turn;

use bytes::Bytes;
use client::{Client, Doing};
use raft_core::replica::{Outcome, SessionId, SessionRequest};
use raft_sim_oracles::failure::Breach;
use slab::Slab;
use turn::Turn;

use crate::choices::Stream;
use crate::env::{Env, Event};
use crate::erased::{AnyWorkload, AskOf, Value};
use crate::trace::counted;

/// A node's answer to a client.
pub(crate) type OutcomeOf<'s> = Outcome<Value<'s>, Value<'s>>;

/// A client, and the number of the answer that it waits for.
pub(crate) type Asker = (u32, u32);

/// All clients. `'s` is the lifetime of the state machine's types.
#[derive(Clone, Debug)]
pub(crate) struct Clients<'s> {
    all: Vec<Client<'s>>,
    /// How many process names the clients have used in the history so far.
    processes: u64,
    /// Requests on their way to nodes.
    requests: Slab<Request<'s>>,
    /// Answers on their way to clients.
    replies: Slab<Reply<'s>>,
    /// For answers on their way.
    stream: Stream,
    pub(crate) workload: Box<dyn AnyWorkload + 's>,
    /// A client has sent a command to a follower of the healed core, and to its leader.
    has_written: [bool; 2],
    /// The history was judged when writes were lost, or a wrong state answered.
    is_history_cut: bool,
}

/// All that is outside of the processes, while they handle an event.
pub(crate) struct Context<'a, 's> {
    pub(crate) env: &'a mut Env,
    pub(crate) clients: &'a mut Clients<'s>,
}

/// What clients know of the nodes, and what they tell the rules.
pub(crate) trait Servers {
    /// The nodes that receive requests, as bits.
    fn addressed(&self) -> u16;

    /// Whether a node says that it leads.
    fn leads(&self, node: usize) -> bool;

    /// Whether clients send no requests, even if they have operations left.
    fn want_rest(&self) -> bool {
        false
    }

    /// A client sends a command. Returns the number of the attempt.
    fn note_attempt(&mut self, _: Asker, _: Option<SessionRequest>) -> u64 {
        0
    }
}

/// A client's request on its way.
#[derive(Clone, Debug)]
pub(crate) struct Request<'s> {
    pub(crate) asker: Asker,
    node: usize,
    pub(crate) body: Body<'s>,
    /// The padding of a command.
    pub(crate) padding: Bytes,
    /// See [`Servers::note_attempt`]; 0 for other requests than commands.
    pub(crate) attempt: u64,
}

#[derive(Clone, Debug)]
pub(crate) enum Body<'s> {
    Open,
    Close(SessionId),
    Ask(AskOf<'s>, Option<SessionRequest>),
}

/// A node's answer on its way.
#[derive(Clone, Debug)]
pub(crate) struct Reply<'s> {
    pub(crate) asker: Asker,
    pub(crate) node: usize,
    /// None if no process listens on the machine.
    pub(crate) outcome: Option<OutcomeOf<'s>>,
    pub(crate) from_leader: bool,
}

impl<'s> Clients<'s> {
    pub(crate) fn new(env: &mut Env, workload: Box<dyn AnyWorkload + 's>) -> Clients<'s> {
        let Env { setup, choices, .. } = env;
        let mut all = Vec::new();
        for client in 0..setup.load.clients {
            let stream = choices.stream("client", client.into(), 0);
            let sessionless = choices.chance(stream, setup.load.sessionless_ppm);
            let sticks = choices.chance(stream, setup.load.sticking_ppm);
            let mut one = Client::new(stream, client.into(), sessionless, sticks);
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
            workload,
            has_written: [false; 2],
            is_history_cut: false,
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
    pub(crate) fn handle_timer(&mut self, env: &mut Env, servers: &mut dyn Servers, (client, token): Asker) {
        if self.all[client as usize].token == token {
            env.count_event(env.present, token.into());
            Turn { clients: self, env, servers }.client_timer(client as usize);
        }
    }

    /// An answer reaches its client.
    pub(crate) fn handle_reply(&mut self, env: &mut Env, servers: &mut dyn Servers, id: u32) {
        env.count_event(env.present, 0);
        Turn { clients: self, env, servers }.reply_arrives(id);
    }

    /// The node to which a request is on its way.
    pub(crate) fn receiver_of(&self, id: u32) -> Option<usize> {
        self.requests.get(id).map(|request| request.node)
    }

    /// A request reaches its node.
    pub(crate) fn hand_over(&mut self, env: &mut Env, id: u32) -> Option<Request<'s>> {
        let request = self.requests.remove(id)?;
        env.count_event(env.present, u64::from(request.asker.0) << 32 | u64::from(request.asker.1));
        self.record_request(env, &request);
        Some(request)
    }

    /// No process listens on a node. Half of the time its machine says so.
    pub(crate) fn bounce(&mut self, env: &mut Env, node: usize, asker: Asker) {
        if env.choices.below(self.stream, 2) == 1 {
            self.answer(env, Reply { asker, node, outcome: None, from_leader: false });
        }
    }

    /// A node answers.
    pub(crate) fn answer(&mut self, env: &mut Env, reply: Reply<'s>) {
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

    /// So many clients begin their closing operations again, once they are woken.
    pub(crate) fn close_again(&mut self, clients: usize) {
        self.all.iter_mut().take(clients).for_each(|client| (client.finished, client.closing) = (false, 0));
    }

    pub(crate) fn are_finished(&self) -> bool {
        self.all.iter().all(|client| client.finished)
    }

    /// The clients that are not finished, in words.
    pub(crate) fn unfinished(&self) -> String {
        let waiting = self.all.iter().enumerate().filter(|(_, client)| !client.finished);
        let one = |(number, client): (usize, &Client<'_>)| {
            let doing = match &client.doing {
                Doing::Thinking => "has not asked for anything yet".to_owned(),
                Doing::Opening => "waits for a session".to_owned(),
                Doing::Closing => "waits until its session is closed".to_owned(),
                Doing::Asking(asking) => {
                    let tries = counted(asking.attempts.into(), "attempt");
                    format!("waits for the answer to operation {}, after {tries}", asking.operation)
                }
            };
            format!("client {number} at n{} {doing}", client.node + 1)
        };
        waiting.map(one).collect::<Vec<_>>().join("; ")
    }

    /// Judges what the clients saw, and what the nodes reported. An operation that is still open may or may not have had its effect.
    pub(crate) fn check_history(&self, env: &mut Env) -> Result<(), Breach> {
        if !self.is_history_cut {
            let witnessed = self.workload.verdict(!env.setup.skips_healing && self.are_finished())?;
            env.counts.add("reads that saw another client's write", witnessed.reads_of_others);
        }
        env.violation.take().map_or(Ok(()), Err)
    }

    /// The history is never judged again.
    pub(crate) fn cut_history(&mut self) {
        self.is_history_cut = true;
    }
}

//! Clients send requests, wait, try again at other nodes, and record the answers.
//!
//! | answer | meaning | next step |
//! |---|---|---|
//! | done, answer, opened | it happened | ok |
//! | refused, lost | this attempt has no effect | try again, if attempts are left |
//! | unknown, none in time | it may still happen | try again under the same number; without a session, give up |
//! | expired | this attempt has no effect, an earlier one may have had one | give up, open a new session |
//!
//! A client that gives up records "failed" if no attempt can have had an effect, else "unknown". After "unknown" it changes its
//! name.

use bytes::Bytes;
use raft_core::replica::{Outcome, SessionId, SessionRequest};
use raft_core::{Limit, ReadBasis, Refused};

use super::client::{Asking, Doing};
use super::records::record_reply;
use super::{Body, Clients, OutcomeOf, Reply, Request, Servers};
use crate::choices::{Draw, Stream};
use crate::counts::{self, Counter};
use crate::env::{Env, Event, Period};
use crate::erased::{AnswerOf, AskOf};
use crate::swarm::USUAL_PADDING;
use crate::trace::OperationEnd;
use crate::workload::{Answer, Ask, At};

const TIMEOUTS: Counter = "attempts without an answer in time";

/// How often the timeout of a client doubles at most.
const DOUBLINGS_MAX: u32 = 6;

/// One time in so many a client closes its session instead of the next operation, and opens another one.
const CLOSES: u64 = 32;

/// The clients while one of them acts.
pub(super) struct Turn<'a, 's> {
    pub(super) clients: &'a mut Clients<'s>,
    pub(super) env: &'a mut Env,
    pub(super) servers: &'a mut dyn Servers,
}

impl<'s> Turn<'_, 's> {
    fn at(&self) -> At {
        At { time: self.env.now, sequence: self.env.events }
    }

    /// A client's timer ran out: the client has paused long enough, or waited too long for an answer.
    pub(super) fn client_timer(&mut self, client: usize) {
        if matches!(self.env.period, Period::Outage { .. }) || self.servers.want_rest() {
            let (later, token) =
                (self.env.now + self.env.setup.settings.election_timeout, self.clients.all[client].token);
            return self.env.plan(later, Event::Client { client: client as u32, token });
        }
        let doing = std::mem::replace(&mut self.clients.all[client].doing, Doing::Thinking);
        match doing {
            Doing::Thinking => self.next_operation(client),
            Doing::Opening => {
                self.env.counts.hit(TIMEOUTS);
                self.clients.think(self.env, client);
            }
            Doing::Closing => {
                self.env.counts.hit(TIMEOUTS);
                self.clients.all[client].session = None;
                self.clients.think(self.env, client);
            }
            Doing::Asking(mut asking) => {
                if asking.resting {
                    asking.resting = false;
                    self.attempt(client, asking);
                } else {
                    self.env.counts.hit(TIMEOUTS);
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
        let one = &self.clients.all[client];
        if !one.sessionless && one.session.is_none() && !self.share_session(client) {
            self.clients.all[client].doing = Doing::Opening;
            return self.ask_node(client, Body::Open);
        }
        let one = &self.clients.all[client];
        let mut draw = Draw::new(&mut self.env.choices, one.stream).at(self.env.now);
        if let Some(session) = one.session.filter(|_| draw.below(CLOSES) == CLOSES - 1) {
            self.clients.all[client].doing = Doing::Closing;
            return self.ask_node(client, Body::Close(session));
        }
        let ask = self.clients.workload.ask(&mut draw, client as u32);
        self.begin(client, ask, false);
    }

    fn next_closing(&mut self, client: usize) {
        let clients = self.clients.all.len() as u32;
        let one = &self.clients.all[client];
        let mut draw = Draw::new(&mut self.env.choices, one.stream).at(self.env.now);
        match self.clients.workload.closing(&mut draw, client as u32, clients, one.closing) {
            Some(ask) => self.begin(client, ask, true),
            None => self.clients.all[client].finished = true,
        }
    }

    fn begin(&mut self, client: usize, ask: AskOf<'s>, closing: bool) {
        let at = self.at();
        let one = &mut self.clients.all[client];
        let operation = self.clients.workload.invoked(one.process, &ask, at);
        self.clients.record_called(self.env, client, operation, &ask);
        let session = self.clients.all[client].session.filter(|_| matches!(ask, Ask::Command(_)) && !closing);
        let request = session.map(|session| self.next_request(session));
        let asking = Asking { ask, operation, request, attempts: 0, maybe: false, resting: false, closing };
        self.attempt(client, Box::new(asking));
    }

    /// The next number in a session, and the lowest one for which one of its clients still waits.
    fn next_request(&mut self, session: SessionId) -> SessionRequest {
        let (mut sequence, mut unanswered) = (0, u64::MAX);
        for one in &mut self.clients.all {
            if one.session == Some(session) {
                one.sequence += 1;
                sequence = one.sequence;
            }
            if let Doing::Asking(asking) = &one.doing
                && let Some(request) = asking.request.filter(|request| request.session == session)
            {
                unanswered = unanswered.min(request.sequence);
            }
        }
        self.env.counts.sometimes(
            "commands sent before an earlier one of their session was answered",
            unanswered < sequence,
        );
        SessionRequest { session, sequence, unanswered: unanswered.min(sequence) }
    }

    /// A client without a session may take that of another one, as the tasks of one program do. Returns whether it has.
    fn share_session(&mut self, client: usize) -> bool {
        if !self.env.setup.shares_sessions {
            return false;
        }
        let all = &mut self.clients.all;
        let other = self.env.choices.below(all[client].stream, all.len() as u64) as usize;
        (all[client].session, all[client].sequence) = (all[other].session, all[other].sequence);
        all[client].session.is_some()
    }

    fn attempt(&mut self, client: usize, mut asking: Box<Asking<'s>>) {
        asking.attempts += 1;
        if asking.attempts > 1 {
            self.env.counts.hit("attempts beyond the first");
        }
        let body = Body::Ask(asking.ask.clone(), asking.request);
        self.clients.all[client].doing = Doing::Asking(asking);
        self.ask_node(client, body);
    }

    fn ask_node(&mut self, client: usize, body: Body<'s>) {
        let stream = self.clients.all[client].stream;
        let stay = self.env.choices.below(stream, 4) != 3 || self.clients.all[client].sticks;
        let nodes = self.servers.addressed();
        let node = if stay && nodes >> self.clients.all[client].node & 1 == 1 {
            self.clients.all[client].node
        } else {
            let all: Vec<usize> = crate::schedule::nodes_of(nodes).collect();
            self.env.choices.pick(stream, &all)
        };
        let token = self.clients.all[client].next_token();
        self.clients.all[client].node = node;
        let padding = self.padding(stream, node, matches!(body, Body::Ask(Ask::Command(_), _)));
        let asker = (client as u32, token);
        let attempt = match &body {
            Body::Ask(Ask::Command(_), request) => self.servers.note_attempt(asker, *request),
            Body::Open | Body::Close(_) | Body::Ask(..) => 0,
        };
        let id = self.clients.requests.insert(Request { asker, node, body, padding, attempt });
        let latency = 1 + self.env.choices.below(stream, self.env.setup.load.latency + 1);
        self.env.plan(self.env.now + latency, Event::Request { id });
        // Once the run is closing, a client that gets no answer in time waits longer for the next one. If clients sent requests
        // as fast as before, they would request more than a slow cluster can do, for ever.
        let doublings =
            if self.env.is_closing() { self.clients.all[client].vain.min(DOUBLINGS_MAX) } else { 0 };
        let timeout = self.env.now + (self.env.setup.load.timeout << doublings);
        self.env.plan(timeout, Event::Client { client: client as u32, token });
    }

    /// Half of the requests have no padding. The others have up to the limit of the run. If long ones are rare, the first command in the
    /// healed core is the longest, at its leader and at a follower: there it must get through.
    fn padding(&mut self, stream: Stream, node: usize, is_command: bool) -> Bytes {
        let (longest, long_ppm) = (self.env.setup.load.padding, self.env.setup.long_ppm);
        let leads = usize::from(self.servers.leads(node));
        let is_first = is_command
            && self.env.is_healed()
            && !std::mem::replace(&mut self.clients.has_written[leads], true);
        if long_ppm > 0 && (is_first || self.env.choices.chance(stream, long_ppm)) {
            let length =
                if is_first { longest } else { self.env.choices.between(stream, longest / 2, longest) };
            self.env.long_commands += 1;
            return Bytes::from(vec![0xa5; length as usize]);
        }
        let most = if long_ppm > 0 { longest.min(USUAL_PADDING) } else { longest };
        let length = self.env.choices.below(stream, 2 * most + 1);
        // Zeros look like a sector that was never written. A journal must distinguish the two.
        let byte = if length.is_multiple_of(2) { 0 } else { 0xa5 };
        Bytes::from(vec![byte; length.saturating_sub(most) as usize])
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
        match doing {
            Doing::Thinking => {}
            Doing::Opening => self.opened(client, reply.outcome.as_ref()),
            Doing::Closing => self.closed(client, reply.outcome.as_ref()),
            Doing::Asking(asking) => self.answered(client, asking, reply),
        }
    }

    fn opened(&mut self, client: usize, outcome: Option<&OutcomeOf<'s>>) {
        if let Some(Outcome::Opened(session)) = outcome {
            self.env.counts.hit("sessions opened");
            self.clients.all[client].session = Some(*session);
            self.clients.all[client].sequence = 0;
        } else {
            self.leave(client);
        }
        self.clients.think(self.env, client);
    }

    /// A client does not care whether its session is closed, or expires some day.
    fn closed(&mut self, client: usize, outcome: Option<&OutcomeOf<'s>>) {
        let is_closed = matches!(outcome, Some(Outcome::Closed));
        self.env.counts.sometimes("sessions closed", is_closed);
        self.clients.all[client].session = None;
        self.clients.think(self.env, client);
    }

    fn answered(&mut self, client: usize, mut asking: Box<Asking<'s>>, reply: Reply<'s>) {
        let Some(outcome) = reply.outcome else { return self.refused(client, asking) };
        match outcome {
            Outcome::Done(response) => {
                self.env.counts.sometimes("commands that a follower answered", !reply.from_leader);
                self.succeeded(client, &asking, &Answer::Response(response));
            }
            Outcome::Answer(answer, basis) => {
                self.env.counts.sometimes(
                    "reads that a leader answered alone, under a lease",
                    basis == ReadBasis::Lease,
                );
                if !reply.from_leader {
                    self.env.counts.hit("reads answered by a node that does not lead");
                }
                self.succeeded(client, &asking, &Answer::Answer(answer));
            }
            Outcome::Lost => {
                self.env.counts.hit("answers: lost");
                self.again_or_give_up(client, asking, true);
            }
            Outcome::Refused(why) => {
                let is_below = matches!(why, Refused::Busy(Limit::DiskReserve));
                self.env
                    .counts
                    .sometimes("commands refused because only the reserve of a disk was left", is_below);
                if let (Ask::Command(_), Refused::NotLeader(Some(leader))) = (&asking.ask, why)
                    && self.env.setup.settings.forwarding
                {
                    let what = format!(
                        "client {client} was redirected to {leader}, although its command should have been forwarded"
                    );
                    self.env.note_violation(None, || what);
                }
                self.refused(client, asking);
            }
            Outcome::Unknown => {
                self.env.counts.hit("answers: unknown");
                asking.maybe = true;
                self.again_or_give_up(client, asking, true);
            }
            Outcome::Expired => {
                self.env.counts.hit("answers: session expired");
                // The others of its session learn that from it.
                let session = self.clients.all[client].session;
                self.clients
                    .all
                    .iter_mut()
                    .for_each(|one| _ = one.session.take_if(|own| Some(*own) == session));
                self.give_up(client, &asking);
            }
            Outcome::Reused => {
                self.env.note_violation(None, || {
                    format!("a retry of client {client} was taken for another command")
                });
            }
            Outcome::ResponseLost(why) => {
                self.env.note_violation(None, || {
                    format!("a retry of client {client} got no response, because {why}")
                });
            }
            Outcome::Opened(_) | Outcome::Closed => {
                let what = format!(
                    "a session was opened or closed for client {client}, which asked for something else"
                );
                self.env.note_violation(None, || what);
            }
        }
    }

    /// The request has no effect: the node refused it, or no process listens.
    fn refused(&mut self, client: usize, asking: Box<Asking<'s>>) {
        self.env.counts.hit("answers: refused");
        self.leave(client);
        self.again_or_give_up(client, asking, true);
    }

    fn succeeded(&mut self, client: usize, asking: &Asking<'s>, answer: &AnswerOf<'s>) {
        self.env.counts.hit(counts::OPERATIONS_ANSWERED);
        self.clients.all[client].vain = 0;
        if asking.request.is_none() && matches!(asking.ask, Ask::Command(_)) {
            self.env.counts.hit("mutations without a session answered");
        }
        self.clients.workload.answered(asking.operation, answer, self.at());
        self.clients.record_ended(self.env, client, asking, OperationEnd::Ok, Some(answer));
        if asking.closing {
            self.clients.all[client].closing += 1;
        }
        self.clients.think(self.env, client);
    }

    /// Tries again now or after a rest, or gives up.
    fn again_or_give_up(&mut self, client: usize, mut asking: Box<Asking<'s>>, rest: bool) {
        let most = if self.env.is_closing() { u32::MAX } else { self.env.setup.load.attempts };
        let is_query = matches!(asking.ask, Ask::Query(_));
        // Without a session, a second attempt could be a second effect.
        let may_repeat = is_query || asking.request.is_some() || !asking.maybe;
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
        let timeout = self.env.setup.settings.election_timeout;
        let span = 1 + timeout / 64 + self.env.choices.exponential(stream, timeout / 8);
        self.env.plan(self.env.now + span, Event::Client { client: client as u32, token });
    }

    fn give_up(&mut self, client: usize, asking: &Asking<'s>) {
        if asking.maybe && matches!(asking.ask, Ask::Command(_)) {
            self.env.counts.hit(counts::OPERATIONS_UNKNOWN);
            self.clients.workload.unknown(asking.operation);
            self.clients.record_ended(self.env, client, asking, OperationEnd::Unknown, None);
            self.clients.all[client].process = self.clients.processes;
            self.clients.processes += 1;
        } else {
            self.env.counts.hit(counts::OPERATIONS_WITHOUT_EFFECT);
            self.clients.workload.failed(asking.operation);
            self.clients.record_ended(self.env, client, asking, OperationEnd::Failed, None);
        }
        self.clients.think(self.env, client);
    }

    /// The client sends its next request to another node.
    fn leave(&mut self, client: usize) {
        if self.clients.all[client].sticks && !self.env.is_closing() {
            return;
        }
        let stream = self.clients.all[client].stream;
        let others: Vec<usize> = crate::schedule::nodes_of(self.servers.addressed())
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

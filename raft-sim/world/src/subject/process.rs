//! The processes of a subject on the machines of a run: they start, get their calls, and end.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};
use raft_sim_oracles::sorted::Map;

use super::closing::Closing;
use super::driven::{Deed, Rig, Start};
use super::machine::{End, Port};
use super::old_datagrams::{Datagram, OldDatagrams};
use super::operator::Operator;
use super::store::encode;
use super::{Capabilities, Io, Reply, Request, Subject};
use crate::clients::{self, Asker, Context, Outcome, Servers};
use crate::counts;
use crate::disk_ops::interrupt;
use crate::env::{Crash, Env, Event};
use crate::kv::{Response, Versioned};
use crate::rules::raft::{Rules, View};
use crate::schedule::{Fault, FaultKind};
use crate::trace::What;
use crate::workload::{Answer, Ask};

/// A timer is looked at again after so many election timeouts. So an idle cluster does not jump to the end of time.
const TIMER_TIMEOUTS_MAX: u64 = 4;
/// A process may catch up on so many ticks in a row after a pause. More than this is a loop.
const OVERDUE_MAX: u32 = 10_000;

/// The processes of a subject, and what is known of them.
pub(crate) struct Subjects<'a, 's> {
    start: &'a Start<'s>,
    pub(super) capabilities: &'a Capabilities,
    /// By node.
    pub(super) processes: Vec<Option<Process<'s>>>,
    rules: Rules,
    pub(super) view: View,
    /// The requests that processes have got and not ended, by id.
    pub(super) open: Map<u64, Open>,
    last_id: u64,
    /// The nodes that were members once, as bits.
    pub(super) known: u16,
    pub(super) operator: Operator,
    pub(super) old: OldDatagrams,
    pub(super) closing: Option<Closing>,
    /// Present if another crate [drives](super::driven) the world.
    pub(super) rig: Option<Box<dyn Rig>>,
}

pub(super) struct Process<'s> {
    /// None until its start has returned.
    subject: Option<Box<dyn Subject + 's>>,
    port: Port,
    /// When the event of its timer is due.
    timer_at: Option<u64>,
    /// How often in a row its timer was due again at once.
    overdue: u32,
}

/// A request that a process has got.
pub(super) struct Open {
    pub(super) node: usize,
    pub(super) since: u64,
    pub(super) is_query: bool,
    asker: Asker,
}

impl<'a, 's> Subjects<'a, 's> {
    pub(crate) fn new(
        env: &Env,
        start: &'a Start<'s>,
        capabilities: &'a Capabilities,
        rig: Option<Box<dyn Rig>>,
    ) -> Self {
        Subjects {
            start,
            capabilities,
            processes: env.machines.iter().map(|_| None).collect(),
            rules: Rules::default(),
            view: View::new(env.machines.len()),
            open: Map::new(),
            last_id: 0,
            known: (1 << env.setup.voters) - 1,
            operator: Operator::default(),
            old: OldDatagrams::default(),
            closing: None,
            rig,
        }
    }

    /// Starts the process of a node that has none.
    pub(super) fn launch(&mut self, context: &mut Context<'_>, node: usize) -> Result<(), Breach> {
        let env = &mut *context.env;
        env.counts.sometimes(counts::RESTARTS, env.machines[node].generation > 0);
        env.record(Some(node), || What::Started { torn: 0, damaged: None });
        self.processes[node] =
            Some(Process { subject: None, port: Port::new(env, node), timer_at: None, overdue: 0 });
        let (start, mut refusal) = (self.start, None);
        self.run(context, node, |subject, io| match start(io) {
            Ok(started) => *subject = Some(started),
            Err(_) if io.port.has_failed => io.exit(),
            Err(error) => refusal = Some(format!("n{} can't start: {error}", node + 1)),
        })?;
        refusal.map_or(Ok(()), |what| {
            Err(Breach::new(FailureKind::Invariant, "recovery-refused", what).at(node))
        })
    }

    /// Hands a request to a process, if there is one.
    pub(super) fn ask(
        &mut self,
        context: &mut Context<'_>,
        node: usize,
        request: Request,
    ) -> Result<(), Breach> {
        self.call(context, node, |subject, io| subject.handle_request(io, request))
    }

    pub(super) fn call(
        &mut self,
        context: &mut Context<'_>,
        node: usize,
        call: impl FnOnce(&mut dyn Subject, &mut Io<'_>),
    ) -> Result<(), Breach> {
        self.run(context, node, |subject, io| {
            if let Some(subject) = subject {
                call(&mut **subject, io);
            }
        })
    }

    /// Runs code of the subject, and then does what it has left to do.
    fn run(
        &mut self,
        context: &mut Context<'_>,
        node: usize,
        code: impl FnOnce(&mut Option<Box<dyn Subject + 's>>, &mut Io<'_>),
    ) -> Result<(), Breach> {
        let Subjects { processes, rules, view, capabilities, rig, .. } = self;
        let Some(Process { subject, port, .. }) = &mut processes[node] else { return Ok(()) };
        let env = &mut *context.env;
        let is_uncounted = matches!(env.present, Event::Tick { .. });
        let mut io = Io { env, node, port, rules, view, capabilities, rig, is_uncounted, acts: 0 };
        let ended = catch_unwind(AssertUnwindSafe(|| code(subject, &mut io)));
        let replies = std::mem::take(&mut port.replies);
        let crash = match ended.map_err(|panic| panic.downcast::<End>().map(|end| *end)) {
            Ok(()) => None,
            Err(Ok(End::Crash(crash))) => Some(crash),
            Err(Ok(End::Breach(breach))) => return Err(breach),
            Err(Err(panic)) => {
                let what = format!("n{}: {}", node + 1, panic_message(&*panic));
                return Err(Breach::new(FailureKind::Panic, "panic", what).at(node));
            }
        };
        self.known |= self.view.nodes[node].members.map_or(0, |members| members.all()) & env.all();
        replies.into_iter().try_for_each(|(id, reply)| self.reply(context, node, id, reply))?;
        match crash {
            Some(crash) => self.end(context.env, node, crash),
            None => self.arm_timer(context.env, node),
        }
        if let (Some(rig), Some(_)) = (&mut self.rig, crash) {
            rig.hear(context.env, node, Deed::Exit);
        }
        Ok(())
    }

    pub(crate) fn arm_timer(&mut self, env: &mut Env, node: usize) {
        let Some(process) = &mut self.processes[node] else { return };
        let machine = &env.machines[node];
        let latest = env.now + TIMER_TIMEOUTS_MAX * env.setup.election_timeout;
        let at = process.port.timer.map(|due| machine.clock.when(due).clamp(env.now + 1, latest));
        if let Some(at) = at.filter(|at| process.timer_at.is_none_or(|planned| *at < planned)) {
            process.timer_at = Some(at);
            env.plan(at, Event::Tick { node: node as u8, generation: machine.generation });
        }
    }

    fn tick(&mut self, context: &mut Context<'_>, node: usize) -> Result<(), Breach> {
        let env = &mut *context.env;
        // An earlier event may have replaced this one.
        let is_planned = |process: &&mut Process<'_>| process.timer_at == Some(env.now);
        let Some(process) = self.processes[node].as_mut().filter(is_planned) else { return Ok(()) };
        process.timer_at = env.put_off(node);
        let shown = env.machines[node].clock.at(env.now);
        if process.timer_at.is_some() {
            Ok(())
        } else if process.port.timer.take_if(|due| *due <= shown).is_some() {
            self.call(context, node, |subject, io| subject.handle_timer(io))?;
            let Some(process) = &mut self.processes[node] else { return Ok(()) };
            process.overdue =
                if process.port.timer.is_some_and(|due| due <= shown) { process.overdue + 1 } else { 0 };
            if process.overdue < OVERDUE_MAX {
                return Ok(());
            }
            let what = format!("n{} keeps setting its timer to a time in the past", node + 1);
            Err(Breach::new(FailureKind::Liveness, "busy-loop", what).at(node))
        } else {
            self.arm_timer(env, node);
            Ok(())
        }
    }

    fn reply(&mut self, context: &mut Context<'_>, node: usize, id: u64, reply: Reply) -> Result<(), Breach> {
        let Some(&Open { asker, is_query, .. }) = self.open.get(&id).filter(|open| open.node == node) else {
            return Ok(());
        };
        self.open.remove(&id);
        self.view.asked.remove(&id);
        let outcome = match reply {
            Reply::Refused => Outcome::Refused,
            Reply::Unknown => Outcome::Unknown,
            Reply::Done(bytes) => self.done(is_query, &bytes).ok_or_else(|| {
                let what = format!(
                    "n{} replies with bytes that the store did not return for such a request",
                    node + 1
                );
                Breach::new(FailureKind::Invariant, "outcome", what).at(node)
            })?,
        };
        let reply = clients::Reply { asker, node, outcome };
        context.clients.answer(context.env, reply);
        Ok(())
    }

    /// Reads what the store returned, and notes of which entry the client learns.
    fn done(&mut self, is_query: bool, bytes: &[u8]) -> Option<Outcome> {
        let (Versioned { version, .. }, answer) = if is_query {
            let held = postcard::from_bytes(bytes).ok()?;
            (held, Answer::Answer(held))
        } else {
            let response @ (Response::Changed(held) | Response::Mismatch(held)) =
                postcard::from_bytes(bytes).ok()?;
            (held, Answer::Response(response))
        };
        self.view.told = self.view.told.max(version.0);
        Some(Outcome::Done(answer))
    }

    /// Ends the process of a node, if there is one, and plans its next start.
    pub(crate) fn end(&mut self, env: &mut Env, node: usize, crash: Crash) {
        let (loses_power, down) = env.draw_crash(node, crash);
        let process = self.processes[node].take();
        if process.is_none() && !loses_power {
            return;
        }
        for op in process.iter().flat_map(|process| process.port.jobs.values()).filter_map(|ops| ops.front())
        {
            interrupt(env, node, op);
        }
        env.end_process(node, loses_power, down);
        self.view.forget(node);
        self.open.retain(|_, open| open.node != node);
        self.view.asked.retain(|id, _| self.open.contains_key(id));
    }
}

impl Subjects<'_, '_> {
    /// The nodes that receive requests.
    pub(crate) fn addressed(&self) -> Servers {
        Servers(if self.closing.is_some() { self.members() } else { self.known })
    }

    /// The node that says that it leads; that of the highest term, if there are several.
    pub(crate) fn leader(&self) -> Option<usize> {
        self.view.leader()
    }

    pub(crate) fn is_down(&self, node: usize) -> bool {
        self.processes[node].is_none()
    }

    /// Performs the part of a fault that is a request to the processes.
    pub(crate) fn strike(
        &mut self,
        context: &mut Context<'_>,
        number: u32,
        fault: &Fault,
    ) -> Result<(), Breach> {
        if let (FaultKind::OldAnswers, Some(leader)) = (&fault.what, self.view.leader()) {
            self.old.begin(context.env, number, leader);
        }
        self.order(context, number, fault)
    }

    /// A process starts, unless there is one.
    pub(crate) fn start(&mut self, context: &mut Context<'_>, node: usize) -> Result<(), Breach> {
        // A driver starts the processes itself.
        let is_abandoned = context.env.machines[node].condition.abandoned;
        if is_abandoned || self.processes[node].is_some() || self.rig.is_some() {
            return Ok(());
        }
        self.launch(context, node)
    }

    /// A datagram reaches a machine.
    pub(crate) fn receive(&mut self, context: &mut Context<'_>, node: usize, id: u32) -> Result<(), Breach> {
        let env = &mut *context.env;
        let packet = env.network.packet(id);
        let datagram =
            Datagram { from: packet.from.into(), message: packet.message, bytes: packet.bytes.clone() };
        let is_again = packet.duplicate;
        if self.processes[node].is_some() {
            env.counts.hit(counts::DATAGRAMS_DELIVERED);
            env.counts.sometimes(counts::DUPLICATES_DELIVERED, is_again);
            env.record_received(node, id);
        } else {
            env.counts.hit(counts::LOST_AT_DOWN_NODE);
            env.record_fate(id, counts::LOST_AT_DOWN_NODE);
        }
        env.network.release(id);
        self.call(context, node, |subject, io| subject.handle_datagram(io, &datagram.bytes))?;
        self.old.keep(node, datagram);
        Ok(())
    }

    /// A client's request reaches a process.
    pub(crate) fn request(
        &mut self,
        context: &mut Context<'_>,
        node: usize,
        request: clients::Request,
    ) -> Result<(), Breach> {
        let ask = &request.ask;
        self.last_id += 1;
        let (id, is_query) = (self.last_id, matches!(ask, Ask::Query(_)));
        self.open.insert(id, Open { node, since: context.env.now, is_query, asker: request.asker });
        self.view.asked.insert(id, self.view.told);
        let request = match ask {
            Ask::Command(command) => {
                let bytes = [&encode(command), &request.padding[..]].concat();
                Request::Command { id, bytes }
            }
            Ask::Query(query) => Request::Query { id, bytes: encode(query) },
        };
        self.ask(context, node, request)
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the others are not planned here")]
    pub(crate) fn handle(&mut self, context: &mut Context<'_>, event: Event) -> Result<(), Breach> {
        let env = &mut *context.env;
        match event {
            Event::Tick { node, generation } if env.machines[usize::from(node)].generation == generation => {
                self.tick(context, node.into())
            }
            Event::JobDone { node, generation, job } if env.is_op_over(node.into(), generation) => {
                env.count_event(event, job.into());
                self.run(context, node.into(), |subject, io| {
                    if let Some(subject) = subject
                        && let Some(result) = io.continue_job(job)
                    {
                        subject.handle_disk(io, job.into(), result);
                    }
                })
            }
            Event::FaultGoesOn { fault } if self.old.is_due(fault) => self.deliver_old(context, fault),
            Event::FaultGoesOn { fault } => self.operate(context, fault),
            _ => Ok(()),
        }
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self, context: &mut Context<'_>) -> Result<(), Breach> {
        self.closing = Some(Closing::begin(context, &self.view));
        Ok(())
    }

    /// Whether the healed nodes have done all that they must.
    pub(crate) fn has_settled(&mut self, context: &mut Context<'_>) -> Result<bool, Breach> {
        self.retire_outsiders(context.env);
        self.advance_closing(context)
    }

    /// Nothing is planned. Returns whether the time goes on nevertheless.
    pub(crate) fn pass_idle_time(&mut self, Context { env, .. }: &mut Context<'_>) -> bool {
        env.now += u64::from(env.is_healed()) * env.setup.election_timeout / 16;
        env.is_healed()
    }
}

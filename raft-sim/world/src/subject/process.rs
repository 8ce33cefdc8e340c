//! The host of a subject: its processes start, get their calls, and end.

use std::collections::{BTreeMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_node::Ask;
use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};

use super::inputs::{Datagram, Input};
use super::machine::{Machine, Port, Settings, Unwind};
use super::moves::Change;
use super::store::encode;
use super::{Capabilities, Io, Reply, Request, Start, Subject};
use crate::disk::{Loss, VirtualDisk};
use crate::disk_ops::interrupt;
use crate::kv::{Command, Kv, Query, Response, Versioned};
use crate::rules::raft::{Rules, View};
use crate::steps::{Fault, Move, Step, Variety, Walk};
use crate::trace::{self, Arrival, What};
use crate::workload::{Answer, AnswerOf};
use crate::world::Walked;
use crate::world::{
    Answered, Application, Drift, Failed, Host, Inputs, MACHINES_MAX, Notice, Order, Server, Trigger,
    Verdict, Wish, World, broken, machines_of,
};
use crate::{counts, lasting};

/// A process may catch up on so many ticks in a row after a pause. More than this is a loop.
const OVERDUE_MAX: u32 = 10_000;
/// A machine remembers this many datagrams for the faults that deliver them again: those of a few rounds.
const RECEIVED_MAX: usize = 32;
/// In two walks of three, commands are padded by up to 2 to this power of bytes.
const PADDING_OCTAVES: u64 = 11;

pub(super) struct Subjects<'a, 's> {
    pub(super) world: &'a mut World<Input>,
    application: &'a mut dyn Application,
    start: &'a Start<'s>,
    pub(super) settings: Settings<'a>,
    pub(super) machines: Vec<Machine>,
    pub(super) processes: Vec<Option<Process<'s>>>,
    rules: Rules,
    pub(super) view: View,
    /// By id: the requests that processes have got and not ended.
    pub(super) open: BTreeMap<u64, Open>,
    last_id: u64,
    /// The nodes that were members once, as bits.
    pub(super) known: u8,
    pub(super) change: Option<Change>,
    padding: u64,
}

pub(super) struct Process<'s> {
    /// None until its start has returned.
    subject: Option<Box<dyn Subject + 's>>,
    port: Port,
    /// The requests that wait for it.
    requests: VecDeque<Request>,
    awaits_tick: bool,
    /// How often in a row its timer was due again at once.
    overdue: u32,
}

/// A request that a process has got.
pub(super) struct Open {
    pub(super) node: usize,
    pub(super) is_query: bool,
    operation: u64,
    /// When its client gives up.
    deadline: u64,
}

/// Runs a walk of a subject, whose clients are those of this application.
pub fn run(
    walk: &Walk,
    (start, capabilities): (&Start<'_>, &Capabilities),
    application: &mut dyn Application,
    is_traced: bool,
) -> Walked {
    let ran = World::run(walk, is_traced, |world| {
        let walk = &*walk.in_real_bytes();
        let mut subjects = Subjects::new(world, walk, (start, capabilities), application);
        match walk.lasting {
            Some(_) => lasting::run(walk, &mut subjects),
            None => walk.steps.iter().try_for_each(|step| subjects.take(step)),
        }
    });
    let mut walked = Walked::of(ran, Some(application));
    walked.log.trace.is_of_subject = true;
    walked
}

impl<'a, 's> Subjects<'a, 's> {
    fn new(
        world: &'a mut World<Input>,
        walk: &Walk,
        (start, capabilities): (&'a Start<'s>, &'a Capabilities),
        application: &'a mut dyn Application,
    ) -> Self {
        let (d, founders) = (&mut world.dice, usize::from(walk.voters.unwrap_or(3)));
        let has_spares = capabilities.changes_members && walk.lasting.is_none() && d.one_in(2);
        let spares = if has_spares { 1 + d.place(3) } else { 0 };
        let settings = Settings {
            capabilities,
            seed: walk.settings.0,
            variety: walk.lasting.map_or(Variety::Uniform, |deployment| deployment.settings),
            founders,
            drift: walk.timing.map(|timing| Drift::draw(timing.drift_ppm, d)).unwrap_or_default(),
            crash_odds: None,
        };
        let padding = if d.one_in(3) { 0 } else { d.octaves(PADDING_OCTAVES) };
        world.found((founders + spares).min(MACHINES_MAX), founders);
        world.inputs = Inputs::new(walk.timing);
        let mut subjects = Subjects {
            known: world.voters,
            world,
            application,
            start,
            settings,
            machines: Vec::new(),
            processes: Vec::new(),
            rules: Rules::default(),
            view: View::new(MACHINES_MAX),
            open: BTreeMap::new(),
            last_id: 0,
            change: None,
            padding,
        };
        (0..subjects.world.machines).for_each(|_| subjects.add_machine(0, 0));
        subjects
    }

    fn launch(&mut self, node: usize) -> Verdict {
        self.world.notify(|| Notice::Started(node));
        self.world.log.record(Some(node), &|| What::Started { torn: 0, damaged: None });
        self.world.log.counts.sometimes("restarts", self.machines[node].starts > 0);
        self.machines[node].starts += 1;
        let port = Port::new(self.world.dice.roll());
        self.processes[node] =
            Some(Process { subject: None, port, requests: VecDeque::new(), awaits_tick: false, overdue: 0 });
        let is_full = self.world.inputs.faults.free_bytes(node, &self.machines[node].disk).is_some();
        let (start, mut refusal) = (self.start, None);
        self.run(node, |subject, io| match start(io) {
            Ok(started) => *subject = Some(started),
            Err(_) if io.port.has_failed || is_full => io.exit(),
            Err(error) => refusal = Some(format!("can't start: {error}")),
        })?;
        refusal.map_or(Ok(()), |what| broken("recovery-refused", node, &what))
    }

    /// Queues a request for a process, if there is one.
    pub(super) fn ask(&mut self, node: usize, request: Request) {
        let Some(process) = &mut self.processes[node] else { return };
        process.requests.push_back(request);
        if process.requests.len() == 1 {
            self.world.add(node, Input::Request);
        }
    }

    fn call_subject(&mut self, node: usize, call: impl FnOnce(&mut dyn Subject, &mut Io<'_>)) -> Verdict {
        self.run(node, |subject, io| subject.as_mut().map_or((), |subject| call(&mut **subject, io)))
    }

    /// Runs code of the subject, and then does what it has left to do.
    fn run(
        &mut self,
        node: usize,
        code: impl FnOnce(&mut Option<Box<dyn Subject + 's>>, &mut Io<'_>),
    ) -> Verdict {
        let Subjects { world, settings, machines, processes, rules, view, .. } = self;
        let Some(Process { subject, port, .. }) = &mut processes[node] else { return Ok(()) };
        let mut io = Io { world, settings, node, machine: &mut machines[node], port, rules, view, acts: 0 };
        let ended = catch_unwind(AssertUnwindSafe(|| code(subject, &mut io)));
        let replies = std::mem::take(&mut port.replies);
        let crash = match ended.map_err(|panic| panic.downcast::<Unwind>().map(|why| *why)) {
            Ok(()) => None,
            Err(Ok(Unwind::Crash(loses_power))) => Some(loses_power),
            Err(Ok(Unwind::Breach(breach))) => return Err(breach.into()),
            Err(Err(panic)) => {
                let what = format!("n{}: {}", node + 1, panic_message(&*panic));
                return Err(Breach::new(FailureKind::Panic, "panic", what).at(node).into());
            }
        };
        self.known |= self.view.nodes[node].members.map_or(0, |members| members.all()) & self.all();
        replies.into_iter().try_for_each(|(id, reply)| self.reply(node, id, reply))?;
        self.request_tick(node);
        crash.map_or(Ok(()), |loses_power| self.end_process(node, loses_power))
    }

    /// All machines, as bits.
    pub(super) fn all(&self) -> u8 {
        crate::world::first_machines(self.machines.len())
    }

    fn request_tick(&mut self, node: usize) {
        let shown = self.settings.reading(node, &self.machines[node], self.world.log.now);
        let is_due = |it: &&mut Process<'_>| !it.awaits_tick && it.port.timer.is_some_and(|due| due <= shown);
        if let Some(process) = self.processes[node].as_mut().filter(is_due) {
            process.awaits_tick = true;
            self.world.add(node, Input::Tick);
        }
    }

    fn tick(&mut self, node: usize) -> Verdict {
        let shown = self.settings.reading(node, &self.machines[node], self.world.log.now);
        let Some(process) = &mut self.processes[node] else { return Ok(()) };
        process.awaits_tick = false;
        // A call since the request of this tick may have set the timer anew.
        if process.port.timer.take_if(|due| *due <= shown).is_none() {
            return Ok(());
        }
        self.call_subject(node, |subject, io| subject.handle_timer(io))?;
        let Some(process) = &mut self.processes[node] else { return Ok(()) };
        process.overdue = if process.awaits_tick { process.overdue + 1 } else { 0 };
        if process.overdue < OVERDUE_MAX {
            return Ok(());
        }
        broken("busy-loop", node, "keeps setting its timer to a time in the past")
    }

    fn receive(&mut self, node: usize, datagram: Datagram) -> Verdict {
        let Datagram { from, message, is_copy, ref bytes, .. } = datagram;
        if self.processes[node].is_none() {
            self.world.log.lost(from, Some(message), trace::Loss::Down);
            return Ok(());
        }
        let log = &mut self.world.log;
        let is_astray = matches!(log.trace.sent(message), Some((sent, _)) if !matches!(sent.what, What::Sent { to, .. } if usize::from(to) == node + 1));
        let how = if is_astray {
            Arrival::Astray
        } else if is_copy {
            Arrival::Again
        } else {
            Arrival::OnTime
        };
        log.record(Some(node), &|| What::Received { message, from: from as u8 + 1, how });
        log.counts.sometimes("duplicates delivered to a live node", is_copy);
        log.fingerprint.add(xxhash_rust::xxh3::xxh3_64(bytes));
        self.call_subject(node, |subject, io| subject.handle_datagram(io, bytes))?;
        let received = &mut self.machines[node].received;
        if received.len() == RECEIVED_MAX {
            received.pop_front();
        }
        received.push_back(datagram);
        Ok(())
    }

    fn take_request(&mut self, node: usize) -> Verdict {
        let Some(process) = &mut self.processes[node] else { return Ok(()) };
        let Some(request) = process.requests.pop_front() else { return Ok(()) };
        if !process.requests.is_empty() {
            self.world.add(node, Input::Request);
        }
        self.call_subject(node, |subject, io| subject.handle_request(io, request))
    }

    /// Queues a command, which is padded to at least `bytes`, or a query.
    #[allow(clippy::wildcard_enum_match_arm, reason = "clients make no other calls")]
    fn submit(&mut self, node: usize, operation: u64, ask: Ask, bytes: u64, deadline: u64) {
        self.last_id += 1;
        let (id, is_query) = (self.last_id, matches!(ask, Ask::Query(_)));
        self.open.insert(id, Open { node, is_query, operation, deadline });
        self.view.asked.insert(id, self.view.told);
        let request = match ask {
            Ask::Command(_, command) => {
                let mut encoded = encode(command.content::<Command>());
                encoded.resize(encoded.len().max(bytes as usize), 0);
                Request::Command { id, bytes: encoded }
            }
            Ask::Query(query) => Request::Query { id, bytes: encode(&query.open::<Query>()) },
            _ => unreachable!("an operation is a command or a query"),
        };
        self.ask(node, request);
    }

    fn reply(&mut self, node: usize, id: u64, reply: Reply) -> Verdict {
        let Some(is_query) = self.open.get(&id).filter(|open| open.node == node).map(|open| open.is_query)
        else {
            return Ok(());
        };
        let result = match reply {
            Reply::Refused => Err(Failed::Refused),
            Reply::Unknown => Err(Failed::Unknown),
            Reply::Done(bytes) if let Some(answer) = self.decode(is_query, &bytes) => {
                Ok(Answered::Subject(Box::new(answer)))
            }
            Reply::Done(_) => {
                return broken(
                    "outcome",
                    node,
                    "replies with bytes that the store did not return for such a request",
                );
            }
        };
        self.end_request(id, result);
        Ok(())
    }

    fn end_request(&mut self, id: u64, result: Result<Answered, Failed>) {
        self.view.asked.remove(&id);
        if let Some(open) = self.open.remove(&id) {
            self.world.reply(self.application, open.operation, result);
        }
    }

    /// Reads what the store returned, and notes of which entry the client learns.
    fn decode(&mut self, is_query: bool, bytes: &[u8]) -> Option<AnswerOf<Kv>> {
        let (Versioned { version, .. }, answer) = if is_query {
            let held = postcard::from_bytes(bytes).ok()?;
            (held, Answer::Answer(held))
        } else {
            let response @ (Response::Changed(held) | Response::Mismatch(held)) =
                postcard::from_bytes(bytes).ok()?;
            (held, Answer::Response(response))
        };
        self.view.told = self.view.told.max(version.0);
        Some(answer)
    }
}

impl Host for Subjects<'_, '_> {
    type Input = Input;

    fn world(&mut self) -> &mut World<Input> {
        self.world
    }

    fn deliver(&mut self, node: usize, input: Input) -> Verdict {
        let look = |view: &View| (view.nodes[node].members, view.nodes[node].role, view.nodes[node].restored);
        let before = look(&self.view);
        match input {
            Input::Start if self.processes[node].is_none() => self.launch(node)?,
            Input::Start => {}
            Input::Tick => self.tick(node)?,
            Input::Request => self.take_request(node)?,
            Input::Datagram(datagram) => self.receive(node, datagram)?,
            Input::Operation(job) => self.call_subject(node, |subject, io| {
                io.finish_operation(job)
                    .into_iter()
                    .for_each(|result| subject.handle_disk(io, job.into(), result));
            })?,
        }
        let after = look(&self.view);
        let change =
            [before.0 != after.0, before.1 != after.1, before.2 != after.2].iter().position(|it| *it);
        let change = change.filter(|_| self.world.has_reflexes() && self.processes[node].is_some());
        change.map_or(Ok(()), |change| self.react(node, Trigger::Change(change)))
    }

    fn next_timer(&self) -> Option<u64> {
        let timer = |(node, process): (usize, &Option<Process<'_>>)| {
            let due = process.as_ref().filter(|it| !it.awaits_tick)?.port.timer?;
            Some(self.settings.drift.when(node, due.saturating_sub(self.machines[node].clock)))
        };
        self.processes.iter().enumerate().filter_map(timer).min()
    }

    fn wake(&mut self, _: Option<u64>) -> Verdict {
        (0..self.machines.len()).for_each(|node| self.request_tick(node));
        // Under the preset `lasting`, clients never give up, and thousands of requests may be open.
        let open = self.open.iter().take_while(|(_, open)| open.deadline < u64::MAX);
        let expired =
            Vec::from_iter(open.filter(|(_, open)| open.deadline <= self.world.log.now).map(|(id, _)| *id));
        expired.into_iter().for_each(|id| self.end_request(id, Err(Failed::Unknown)));
        self.pursue_change();
        Ok(())
    }

    fn leader(&self) -> Option<usize> {
        self.view.leader()
    }

    fn disk(&self, node: usize) -> &VirtualDisk {
        &self.machines[node].disk
    }

    fn end_process(&mut self, node: usize, loses_power: Option<bool>) -> Verdict {
        let (world, disk) = (&mut *self.world, &mut self.machines[node].disk);
        let (process, d) = (self.processes[node].take(), &mut world.dice);
        let jobs = process.iter().flat_map(|process| process.port.jobs.values());
        jobs.filter_map(VecDeque::front).for_each(|op| interrupt(disk, op, d));
        // Now and then, all unsynced data is lost, or none. If each sector were drawn alone, long losses would be rare.
        let kept = d.pick(&[0, 1, 1, 2]);
        let loss =
            loses_power.unwrap_or_else(|| d.one_in(2)).then(|| disk.power_loss(&mut || d.below(2) < kept));
        world.log.counts.hit(if loss.is_some() { counts::POWER_LOSSES } else { counts::KILLS });
        world.log.record(Some(node), &|| {
            loss.map_or(What::Killed, |Loss { sectors, names }| What::PowerLost { sectors, names })
        });
        world.inputs.take(&mut |of, input| of == node && input.datagram().is_none());
        world.inputs.pauses[node] = 0;
        // A process that ends itself at each start, as on a full disk, must not keep the time from passing.
        let down = 1_000 * (1 + world.dice.octaves(9));
        world.inputs.add_after(node, Input::Start, down);
        self.view.forget(node);
        self.open.retain(|_, open| open.node != node);
        self.view.asked.retain(|id, _| self.open.contains_key(id));
        self.world.lose_operations(self.application, node);
        Ok(())
    }

    fn make(&mut self, what: Move, node: usize) -> Verdict {
        self.make_move(what, node)
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "only `Call` has a number of times")]
    fn perform(&mut self, step: &Step, node: usize) -> Verdict {
        match step.what {
            Move::Call => self.operate(self.addressed(node), step.times),
            what => self.make(what, node),
        }
    }

    fn strike(&mut self, node: usize, fault: Fault) -> Verdict {
        if fault == Fault::StateDamaged {
            self.order(node, Order::FetchSnapshot);
        }
        if fault == Fault::Stop { self.end_process(node, Some(false)) } else { Ok(()) }
    }

    fn is_hindered(&mut self, node: usize, _: &Input) -> bool {
        self.processes[node].as_mut().is_some_and(|Process { port, .. }| {
            port.is_stuck &= self.world.inputs.faults.has(node, Fault::DiskHung);
            port.is_stuck
        })
    }

    fn request(&mut self, node: usize) -> Verdict {
        self.operate_once(self.addressed(node), Wish::Any)
    }
}

impl Server for Subjects<'_, '_> {
    const IS_BARE: bool = true;

    fn view(&self) -> &World<Input> {
        self.world
    }

    fn parts(&mut self) -> (&mut World<Input>, &mut dyn Application) {
        (self.world, self.application)
    }

    fn takes_requests(&self, node: usize) -> bool {
        self.processes[node].is_some()
    }

    fn call(&mut self, node: usize, id: u64, ask: Ask, limit: u64) {
        let bytes = self.world.dice.below(self.padding + 1);
        self.submit(node, id, ask, bytes, self.world.log.now + limit);
    }

    fn flush(&mut self, _: usize) -> Verdict {
        Ok(())
    }

    /// Without the fact `Role`, the members take turns.
    fn entry_for_commands(&self, first: usize) -> usize {
        let turn = first + self.last_id as usize + (self.world.log.now / 1_000) as usize;
        let members = machines_of(self.members());
        self.leader().or(members.clone().nth(turn % members.count())).unwrap_or(first)
    }

    fn check_survivable(&self) -> Verdict {
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "a subject has no call for the others")]
    fn order(&mut self, node: usize, order: Order) {
        let can = self.settings.capabilities;
        let request = match order {
            Order::Call { id, .. } if self.processes[node].is_none() => {
                return self.world.reply(self.application, id, Err(Failed::Refused));
            }
            Order::Call { id, ask, bytes, .. } => return self.submit(node, id, ask, bytes, u64::MAX),
            Order::Voters(voters) if can.changes_members => Change::request(voters, 0),
            Order::Transfer(Some(to)) if can.transfers => Request::Transfer { to: to as u64 + 1 },
            Order::Snapshot if can.snapshots => Request::Snapshot,
            Order::FetchSnapshot if can.fetches_snapshots => Request::FetchSnapshot,
            _ => return,
        };
        self.ask(node, request);
    }

    fn add_machine(&mut self, _: u64, _: u8) {
        self.world.add(self.machines.len(), Input::Start);
        self.machines.push(Machine { clock: self.world.dice.below(1 << 40), ..Machine::default() });
        self.processes.push(None);
    }

    fn standing(&self, node: usize) -> Option<(u64, [u8; 2])> {
        let own = &self.view.nodes[node];
        own.members.map(|members| (own.term, [members.voters, members.outgoing]))
    }

    fn span_at(&self, node: usize, span: u64) -> u64 {
        self.settings.drift.local(node, span)
    }
}

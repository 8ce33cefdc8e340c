//! The user's state machine in the whole node, under faults that last. The bytes of a request or a reply only name a value in a table.

use std::any::Any;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Mutex, PoisonError};

use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyMachine, AnyQuery, AnyResponse};
use raft_sim_oracles::failure::{Breach, Failure, FailureKind, panic_message};
use raft_sim_outside::whole_node::{Detach, Detached, News, Service, start_with};
use raft_sim_outside::{Hardship, Operations, Plan, Report, Wish, run_with};
use raft_sim_world::choices::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::store::Disk;
use raft_sim_world::subject::{Io, Reply};
use raft_sim_world::workload::{Answer, AnswerOf, Ask, AskOf, At, OperationHandle, Workload};

use super::kit::Kit;
use super::panics::quietly;
use super::watched::Watched;
use super::{Check, Clients, Lasting, sizes};

/// The number of clients, unless the user gives one.
const CLIENTS: u32 = 48;

impl<S, C> Check<S, C>
where
    S: Machine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
    C: Clients<S>,
{
    /// The same state machine, clients, rules and seeds in the whole node that raft-net ships, under faults that last. It needs the feature
    /// `outside`.
    ///
    /// Such a run has no end of its faults, so [`Clients::closing`] and [`Clients::check`] are not called. [`events`](Check::events),
    /// [`faults`](Check::faults) and [`shrink_for`](Check::shrink_for) have no effect on it: a plan is shrunk to its end.
    #[must_use]
    pub fn lasting<'c>(self) -> Lasting<'c>
    where
        C: 'c,
    {
        let rehearse = || sizes::rehearse(self.prototype.clone(), self.clients.clone(), 1).1;
        let state =
            (quietly(|| catch_unwind(AssertUnwindSafe(rehearse))).unwrap_or(0), self.wishes.has_store);
        let (seeds, wishes, check) = (self.seeds.clone(), self.wishes.clone(), Mutex::new(self));
        let plan = move |seed, without: &[Hardship]| Plan::for_machine(seed, state, &wishes, without);
        let run = move |plan: &Plan| {
            // The lock is not held while the run may panic.
            let check = check.lock().unwrap_or_else(PoisonError::into_inner).clone();
            check.run_lasting(&Plan { is_bare: false, byte_weight: 1, ..plan.clone() })
        };
        Lasting::new(Box::new(plan), Box::new(run), seeds).in_our_node()
    }

    fn run_lasting(self, plan: &Plan) -> Report {
        let (has_invariants, off) = (!self.rules.invariants.is_empty(), self.rules.off.clone());
        let hosted = Hosted(RefCell::new(Run {
            keeps_states: has_invariants && !self.wishes.has_store,
            idle: (0..self.wishes.clients.unwrap_or(CLIENTS)).collect(),
            kit: Kit::new(self.prototype.clone(), self.clients, self.rules, 1),
            prototype: self.prototype,
            open: BTreeMap::new(),
            answers: Vec::new(),
            disks: BTreeMap::new(),
            states: BTreeMap::new(),
            events: 0,
            failure: None,
        }));
        let mut report = run_with(plan, &|io| start_with(io, &hosted), &mut &hosted, 0..0);
        let is_off = report.failure.take_if(|failure| off.contains(&failure.oracle)).is_some();
        report.counts.insert(super::lasting::ENDED_BY_RULE_OFF, is_off.into());
        report
    }
}

struct Hosted<S: Machine, C>(RefCell<Run<S, C>>);

struct Run<S: Machine, C> {
    prototype: S,
    kit: Kit<S, C>,
    idle: BTreeSet<u32>,
    /// By request: its client and its operation.
    open: BTreeMap<u64, (u32, OperationHandle, AskOf<Watched<S>>)>,
    answers: Vec<AnswerOf<S>>,
    /// By machine: the disk of its store.
    disks: BTreeMap<u64, Disk>,
    /// By machine: its last state, if invariants need it.
    states: BTreeMap<usize, Watched<S>>,
    keeps_states: bool,
    events: u64,
    /// The first rule of the user that is broken. No client asks after that.
    failure: Option<Failure>,
}

impl<S: Machine, C: Clients<S>> Run<S, C> {
    fn at(&mut self, time: u64) -> At {
        self.events += 1;
        At { time, sequence: self.events }
    }

    /// Runs code of the user outside of any process.
    fn guard<T>(&mut self, code: impl FnOnce(&mut Kit<S, C>) -> Result<T, Failure>) -> Option<T> {
        if self.failure.is_some() {
            return None;
        }
        let result = catch_unwind(AssertUnwindSafe(|| code(&mut self.kit))).unwrap_or_else(|panic| {
            Err(Failure::new(FailureKind::Panic, "panic", panic_message(panic.as_ref())))
        });
        result.map_err(|failure| self.failure = Some(self.kit.explain(failure))).ok()
    }

    fn asked(&self, bytes: &[u8]) -> AskOf<Watched<S>> {
        self.open[&number_in(bytes)].2.clone()
    }

    fn keep(&mut self, answer: AnswerOf<S>) -> Vec<u8> {
        self.answers.push(answer);
        (self.answers.len() as u64 - 1).to_le_bytes().to_vec()
    }
}

fn number_in(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().expect("the bytes begin with a number"))
}

impl<S: Machine, C: Clients<S>> Operations for &Hosted<S, C> {
    fn ask(&mut self, now: u64, id: u64, _: Wish, draw: &mut Draw<'_>) -> Option<(bool, Vec<u8>)> {
        let run = &mut *self.0.borrow_mut();
        let client = *run.idle.iter().nth(draw.below(run.idle.len().max(1) as u64) as usize)?;
        let (ask, at) = (run.guard(|kit| Ok(kit.ask(draw, client)))?, run.at(now));
        let length = if let Ask::Command(command) = &ask { Some(sizes::length(command)) } else { None };
        let mut bytes = id.to_le_bytes().to_vec();
        bytes.resize(bytes.len().max(length.unwrap_or(0) as usize), 0);
        run.idle.remove(&client);
        run.open.insert(id, (client, run.kit.invoked(id, &ask, at), ask));
        Some((length.is_some(), bytes))
    }

    fn end(&mut self, now: u64, id: u64, reply: &Reply) -> Result<(), String> {
        let run = &mut *self.0.borrow_mut();
        let ((client, operation, _), at) =
            (run.open.remove(&id).expect("each request ends once"), run.at(now));
        let answer =
            if let Reply::Done(bytes) = reply { run.answers.get(number_in(bytes) as usize) } else { None };
        let answer = answer.cloned();
        run.idle.insert(client);
        run.guard(|kit| {
            match answer {
                Some(answer) => kit.answered(operation, &answer, at),
                None if *reply == Reply::Refused => kit.failed(operation),
                None => kit.unknown(operation),
            }
            Ok(())
        });
        Ok(())
    }

    fn verdict(&mut self, failure: Option<Breach>) -> Option<Breach> {
        let run = &mut *self.0.borrow_mut();
        run.guard(|kit| match failure {
            // A wrong answer counts more than a late one.
            Some(Breach { kind, oracle, what, .. }) => {
                if kind == FailureKind::Liveness {
                    kit.verdict(false)?;
                }
                Err(Failure { kind, oracle, what })
            }
            None => kit.verdict(false),
        });
        run.failure.take().map(|Failure { kind, oracle, what }| Breach::new(kind, &oracle, what))
    }
}

impl<S, C> Service for Hosted<S, C>
where
    S: Machine<Command: Send, Response: Send, Query: Send, Answer: Send> + Send + 'static,
    C: Clients<S>,
{
    fn open(&self, io: &mut Io<'_>, detach: Detach<'_>) -> Detached {
        let has_lost_power = raft_sim_outside::whole_node::take_power_loss(io);
        let (id, mut survives) = (io.id(), || io.random().is_multiple_of(2));
        let run = &mut *self.0.borrow_mut();
        let disk = run.disks.entry(id).or_default();
        *disk = disk.for_next_process(has_lost_power.then_some(&mut survives));
        disk.lend(|| detach(AnyMachine::new(Watched::new(run.prototype.clone()))))
    }

    fn command(&self, bytes: Vec<u8>) -> AnyCommand {
        let Ask::Command(command) = self.0.borrow().asked(&bytes) else { unreachable!("it is a write") };
        AnyCommand::new::<Watched<S>>(command)
    }

    fn query(&self, bytes: Vec<u8>) -> AnyQuery {
        let Ask::Query(query) = self.0.borrow().asked(&bytes) else { unreachable!("it is a read") };
        AnyQuery::new::<Watched<S>>(query)
    }

    fn response(&self, response: AnyResponse) -> Vec<u8> {
        self.0.borrow_mut().keep(Answer::Response(response.open()))
    }

    fn answer(&self, answer: AnyAnswer) -> Vec<u8> {
        self.0.borrow_mut().keep(Answer::Answer(answer.open()))
    }

    fn news(&self, machine: u64, state: &mut dyn Any) -> News {
        let (run, node) = (&mut *self.0.borrow_mut(), machine as usize - 1);
        let own: &mut Watched<S> = state.downcast_mut().expect("this service has made it");
        let applied = own.commands().map(|(index, operation)| (index.0, operation.to_le_bytes().to_vec()));
        let news = News { applied: applied.collect(), durable: None };
        let mut others = std::mem::take(&mut run.states);
        others.remove(&node);
        let mut states: Vec<_> = others.iter_mut().map(|(node, state)| (*node, state)).collect();
        states.insert(states.partition_point(|(other, _)| *other < node), (node, &mut *own));
        run.guard(|kit| kit.applied(node, states.into_iter()));
        others.extend(run.keeps_states.then(|| (node, own.clone())));
        run.states = others;
        news
    }
}

//! The user's state machine in the whole node, under faults that last. The bytes of a request or a reply only name a value in a table.

use std::any::Any;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyMachine, AnyQuery, AnyResponse};
use raft_sim_oracles::failure::{Breach, FailureKind, panic_message};
use raft_sim_outside::whole_node::{Detach, Detached, News, Service, start_with, take_power_loss};
use raft_sim_outside::{Operations, Plan, Report, Wish, report, run_recorded};
use raft_sim_world::choices::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::run::{RunOptions, RunReport};
use raft_sim_world::store::Disk;
use raft_sim_world::subject::{Io, Reply};
use raft_sim_world::workload::{Answer, AnswerOf, Ask};

use super::panics::quietly;
use super::pool::{Pool, STORE_NEVER_FAILS};
use super::watched::Watched;
use super::{Check, Clients, Lasting, sizes};

/// Unless the user gives a number, a run begins with 3 clients, and adds more while all are busy, up to 48. So a small run has few
/// closing operations.
const CLIENTS: std::ops::Range<u32> = 3..48;

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// Moves this check into the complete node that raft-net ships, under faults that persist: `check.lasting().run()`. It needs
    /// the feature `outside`.
    ///
    /// All settings and rules apply. The faults end only after the last second of a run, for [`Clients::closing`] and
    /// [`Clients::check`]. [`Lasting`] describes these runs and their limits.
    #[must_use]
    pub fn lasting<'c>(self) -> Lasting<'c>
    where
        C: 'c,
    {
        let (driver, has_store) = (self.driver.clone(), self.driver.wishes.has_store);
        let (sample, copy) = (self.clone().copier(), self.copier());
        let run = move |plan: &Plan, options: RunOptions| {
            let plan = Plan { is_bare: false, byte_weight: 1, ..plan.clone() };
            let mut report = copy().requiring_commands(|check| {
                let copy = check.copier();
                report(&plan, options.trace, &|plan, trace| copy().run_lasting(plan, trace))
            });
            report.trace.world.caveats.extend(has_store.then_some(STORE_NEVER_FAILS));
            report
        };
        Lasting {
            driver,
            plan: Box::new(move |seed, wishes, without| {
                Plan::for_machine(seed, (sample().sizes(1).1, has_store), wishes, without)
            }),
            run: Box::new(run),
            without: Vec::new(),
        }
    }

    fn run_lasting(self, plan: &Plan, trace: bool) -> (RunReport, Report) {
        let hosted = Hosted(RefCell::new(Run {
            pool: Pool::new(&self, self.driver.wishes.clients.map_or(CLIENTS, |count| count..count), 1),
            prototype: self.prototype,
            answers: Vec::new(),
            disks: BTreeMap::new(),
            failure: None,
        }));
        quietly(|| run_recorded(plan, &|io| start_with(io, &hosted), Some(&mut &hosted), trace))
    }
}

struct Hosted<S: Machine, C>(RefCell<Run<S, C>>);

struct Run<S: Machine, C> {
    prototype: S,
    pool: Pool<S, C>,
    answers: Vec<AnswerOf<S>>,
    /// By machine: the disk of its store.
    disks: BTreeMap<u64, Disk>,
    /// The first rule of the user that is broken. The run ends there.
    failure: Option<Breach>,
}

impl<S: Machine, C: Clients<S>> Run<S, C> {
    /// Runs code of the user outside of any process.
    fn guard<T>(&mut self, code: impl FnOnce(&mut Pool<S, C>) -> Result<T, Breach>) -> Option<T> {
        if self.failure.is_some() {
            return None;
        }
        let result = catch_unwind(AssertUnwindSafe(|| code(&mut self.pool))).unwrap_or_else(|panic| {
            Err(Breach::new(FailureKind::Panic, "panic", panic_message(panic.as_ref())))
        });
        result.map_err(|breach| self.failure = Some(self.pool.explain(&breach))).ok()
    }

    fn keep(&mut self, answer: AnswerOf<S>) -> Vec<u8> {
        self.answers.push(answer);
        (self.answers.len() as u64 - 1).to_le_bytes().to_vec()
    }

    fn answer_in(&self, reply: &Reply) -> Option<&AnswerOf<S>> {
        if let Reply::Done(bytes) = reply { self.answers.get(number_in(bytes) as usize) } else { None }
    }
}

fn number_in(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(*bytes.first_chunk().expect("the bytes begin with a number"))
}

impl<S: Machine, C: Clients<S>> Operations for &Hosted<S, C> {
    fn ask(&mut self, now: u64, id: u64, _: Wish, draw: &mut Draw<'_>) -> Option<(bool, Vec<u8>)> {
        let ask = self.0.borrow_mut().guard(|pool| Ok(pool.ask(draw, now, id).cloned()))??;
        let length = if let Ask::Command(command) = &ask { Some(sizes::length(command)) } else { None };
        let mut bytes = id.to_le_bytes().to_vec();
        bytes.resize(bytes.len().max(length.unwrap_or(0) as usize), 0);
        Some((length.is_some(), bytes))
    }

    fn words(&self, id: u64, reply: Option<&Reply>) -> (Option<String>, String) {
        let run = self.0.borrow();
        (None, run.pool.words(id, reply.and_then(|reply| run.answer_in(reply))).1)
    }

    fn end(&mut self, now: u64, id: u64, reply: &Reply) -> Result<(), String> {
        let run = &mut *self.0.borrow_mut();
        let answer = run.answer_in(reply).cloned();
        run.guard(|pool| {
            pool.end(now, id, answer, *reply == Reply::Refused);
            Ok(())
        });
        Ok(())
    }

    fn begin_closing(&mut self) {
        self.0.borrow_mut().pool.begin_closing();
    }

    fn is_closed(&self) -> bool {
        self.0.borrow().pool.is_closed()
    }

    fn has_failed(&self) -> bool {
        self.0.borrow().failure.is_some()
    }

    fn verdict(&mut self, failure: Option<Breach>) -> Option<Breach> {
        let run = &mut *self.0.borrow_mut();
        run.guard(|pool| {
            // A wrong answer counts more than a late one.
            if failure.as_ref().is_none_or(|it| it.kind == FailureKind::Liveness) {
                pool.verdict()?;
            }
            failure.map_or(Ok(()), Err)
        });
        run.failure.take()
    }
}

impl<S: Machine, C: Clients<S>> Service for Hosted<S, C> {
    fn open(&self, io: &mut Io<'_>, detach: Detach<'_>) -> Detached {
        let has_lost_power = take_power_loss(io);
        let (id, mut survives) = (io.id(), || io.random().is_multiple_of(2));
        let run = &mut *self.0.borrow_mut();
        let disk = run.disks.entry(id).or_default();
        *disk = disk.for_next_process(has_lost_power.then_some(&mut survives));
        disk.lend(|| detach(AnyMachine::new(Watched::new(run.prototype.clone()))))
    }

    fn command(&self, bytes: Vec<u8>) -> AnyCommand {
        let Ask::Command(command) = self.0.borrow().pool.asked(number_in(&bytes)) else {
            unreachable!("it is a write")
        };
        AnyCommand::new::<Watched<S>>(command)
    }

    fn query(&self, bytes: Vec<u8>) -> AnyQuery {
        let Ask::Query(query) = self.0.borrow().pool.asked(number_in(&bytes)) else {
            unreachable!("it is a read")
        };
        AnyQuery::new::<Watched<S>>(query)
    }

    fn response(&self, response: AnyResponse) -> Vec<u8> {
        self.0.borrow_mut().keep(Answer::Response(response.open()))
    }

    fn answer(&self, answer: AnyAnswer) -> Vec<u8> {
        self.0.borrow_mut().keep(Answer::Answer(answer.open()))
    }

    fn news(&self, machine: u64, state: &mut dyn Any) -> News {
        let (own, node) =
            (state.downcast_ref::<Watched<S>>().expect("this service has made it"), machine as usize - 1);
        let applied = own.commands().map(|(index, operation)| (index.0, operation.to_le_bytes().to_vec()));
        let news = News { applied: applied.collect(), durable: None };
        self.0.borrow_mut().guard(|pool| pool.worked(node, state).map_err(|it| Breach::from(it).at(node)));
        news
    }
}

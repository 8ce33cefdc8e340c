//! Performs the runs of a [`Check`]: draws a plan for a seed, runs it under both schedules, and explains a failure.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use raft_sim_inspect::story::rule_of;
use raft_sim_inspect::why::{self, Why};
use raft_sim_inspect::worlds::{self, World};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::Plan;
use raft_sim_world::choices::Choices;
use raft_sim_world::machine::Machine;
use raft_sim_world::moment::Moment;
use raft_sim_world::run::{RunOptions, RunReport, run_both_schedules, run_with};
use raft_sim_world::swarm::{Mode, Wishes, draw_as, scale_of};

use super::kit::Kit;
use super::panics::quietly;
use super::pool::Pool;
use super::watched::Watched;
use super::{Check, Clients, sizes};

/// Unless the user gives a number, a walk adds clients while all are busy, up to this many.
const CLIENTS_IN_WALKS: u32 = 48;

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// The lengths of the longest command and of the final state, when so many clients take turns. If that panics, a run will tell more.
    pub(super) fn sizes(&self, clients: u32) -> (u64, u64) {
        let rehearse = || sizes::rehearse(self.prototype.clone(), self.clients.clone(), clients);
        quietly(|| catch_unwind(AssertUnwindSafe(rehearse))).unwrap_or_default()
    }

    /// How much longer commands and states are than usual: see `swarm/scale.rs`.
    pub(super) fn scale(&self) -> u64 {
        let (longest, state) = self.sizes(1);
        scale_of(longest, state)
    }

    pub(super) fn run_plan(&self, plan: &Plan, options: RunOptions) -> RunReport {
        let (setup, prototype) = (&plan.setup, Watched::new(self.prototype.clone()));
        let timed = |options: &RunOptions| {
            run_with(setup.seed, Some(plan), options, prototype.clone(), |_| self.kit(setup.scale))
        };
        let clients = setup.load.clients..self.driver.wishes.clients.unwrap_or(CLIENTS_IN_WALKS);
        let application = || Box::new(Pool::new(self, clients.clone(), setup.scale)) as _;
        quietly(|| run_both_schedules(Some(plan), &options, &timed, Some(&application)))
    }

    /// Performs one run. It is exempt unless a command was answered, because queries alone never change the state.
    pub(super) fn requiring_commands(mut self, run: impl FnOnce(Self) -> RunReport) -> RunReport {
        self.rules.has_response = Arc::default();
        let has_response = Arc::clone(&self.rules.has_response);
        let mut report = run(self);
        if !has_response.load(Ordering::Relaxed) {
            report.trace.world.caveats.push("no command was answered");
            report.trace.world.is_exempt = true;
        }
        report
    }

    pub(super) fn kit(&self, scale: u64) -> Kit<S, C> {
        Kit::new(self.prototype.clone(), self.clients.clone(), self.rules.clone(), scale)
    }

    /// Finds the event that made a failure likely. Code that is not deterministic has no such event, and a timed cluster with open
    /// stores can't be copied.
    pub(super) fn why(&self, report: &RunReport, is_over: &dyn Fn() -> bool) -> Option<Why> {
        const FUTURES: u64 = 32;
        let failure =
            report.failure.as_ref().filter(|failure| failure.kind != FailureKind::Nondeterminism)?;
        if report.trace.walk.is_some() {
            let run = |plan: &Plan| self.run_plan(plan, RunOptions::default());
            return why::search_walk(report, FUTURES, &run, is_over).ok();
        }
        if self.driver.wishes.has_store {
            return None;
        }
        // Every replica applies the command that breaks an invariant of the user, so it does not matter which one is first.
        let node = report.culprit().filter(|_| rule_of(&failure.oracle).is_some()).map(|it| it.node);
        let first = Moment::first(
            &report.plan(),
            failure.life,
            Watched::new(self.prototype.clone()),
            self.kit(report.setup.scale),
        );
        quietly(|| {
            why::search(first, failure, FUTURES, &|moment, mut futures| {
                why::count_failing(moment, failure, node, &mut futures, is_over)
            })
        })
        .ok()
    }

    /// Only drawing a plan measures the sizes. A new process that repeats a run must not have called the state machine before.
    pub(super) fn world(&self, wishes: Wishes) -> Box<dyn World + '_> {
        let (sample, copy) = (self.clone().copier(), self.clone().copier());
        worlds::new(
            move |seed| plan_of(seed, &wishes, sample().scale()),
            move |plan, options| copy().requiring_commands(|check| check.run_plan(plan, options)),
        )
    }

    /// Gives each run a copy of the check, on any thread: the user's types need not be `Sync`.
    pub(super) fn copier(self) -> impl Fn() -> Check<S, C> + Sync {
        let check = Mutex::new(self);
        move || check.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// The world of a seed, for commands and states of this scale.
pub(super) fn plan_of(seed: u64, wishes: &Wishes, scale: u64) -> Plan {
    let Plan { setup, mut deployment } = draw_as(seed, &mut Choices::seeded(seed), wishes);
    // Walks consist of faults.
    deployment.has_walks = setup.mode != Mode::Control;
    Plan { setup: setup.scaled(scale), deployment }
}

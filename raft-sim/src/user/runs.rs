//! Performs the runs of a [`Check`]: draws a plan for a seed, runs its walks, and explains a failure.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, PoisonError};

use raft_sim_inspect::simulation::Simulation;
use raft_sim_world::machine::Machine;
use raft_sim_world::plan::Wishes;
use raft_sim_world::plan::{Walks, scale_of};
use raft_sim_world::run::{RunOptions, RunReport, WorldKind, run_application};

use super::kit::Kit;
use super::panics::quietly;
use super::pool::Pool;
use super::{Check, Clients, sizes};

/// Unless the user gives a number, a walk adds clients while all are busy, up to this many.
const CLIENTS_IN_WALKS: u32 = 48;

impl<S: Machine, C: Clients<S>> Check<S, C> {
    /// The lengths of the longest command and of the final state, when so many clients take turns. If that panics, a run will tell more.
    pub(super) fn sizes(&self, clients: u32) -> (u64, u64) {
        let rehearse = || sizes::rehearse(self.prototype.clone(), self.clients.clone(), clients);
        quietly(|| catch_unwind(AssertUnwindSafe(rehearse))).unwrap_or_default()
    }

    /// How much longer commands and states are than usual.
    pub(super) fn scale(&self) -> u64 {
        let (longest, state) = self.sizes(1);
        scale_of(longest, state)
    }

    pub(super) fn run_plan(&self, plan: &Walks, options: &RunOptions) -> RunReport {
        assert!(plan.preset() != WorldKind::Groups, "only `InGroups::replay` runs a plan of multi-Raft");
        let clients = plan.clients..self.driver.wishes.clients.unwrap_or(CLIENTS_IN_WALKS);
        quietly(|| run_application(plan, options, || Pool::new(self, clients.clone(), plan.scale)))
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

    /// Only drawing a plan measures the sizes. A new process that repeats a run must not have called the state machine before.
    pub(super) fn world(&self, wishes: Wishes) -> Simulation<'_> {
        let (sample, copy) = (self.clone().copier(), self.clone().copier());
        Simulation::new(
            WorldKind::Replica,
            move |seed| Walks::of_check(seed, &wishes, sample().scale()),
            move |plan, options| copy().requiring_commands(|check| check.run_plan(plan, options)),
        )
    }

    /// Gives each run a copy of the check, on any thread: the user's types need not be `Sync`.
    pub(super) fn copier(self) -> impl Fn() -> Check<S, C> + Sync {
        let check = Mutex::new(self);
        move || check.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

//! Our own `Replica` on each machine, with the simulator as its host.
//!
//! ```text
//!   closing/            ->  faults/              ->  host/              -- facts -->  observers/
//!   the stages after        what only a replica      runs the replicas                judge, count
//!   the healing             can suffer                                                and record
//! ```
//!
//! Each folder names only those to its right. This file joins them to the world.

mod closing;
mod faults;
mod host;
mod observers;

use std::rc::Rc;

use closing::{Stages, healing};
use faults::{Faults, capacity};
use host::{Cue, State};
use raft_core::replica::SessionRequest;
use raft_sim_oracles::failure::Breach;

use crate::clients::{Asker, Context, Request, Servers};
use crate::cluster::node::Node;
use crate::cluster::phase::{Phase, Stage};
use crate::env::{Crash, Env, Event};
use crate::erased::Program;
use crate::faults::Processes;
use crate::rules::fact::Fact;
use crate::schedule::Fault;
use crate::world::{Findings, Hosts};

/// The replicas of a run, with their host, their faults and their rules.
#[derive(Clone, Debug)]
pub(crate) struct Replicas<'s> {
    state: State<'s, Faults<'s>>,
    stages: Stages,
}

impl<'s> Replicas<'s> {
    /// Initialises the directory of each node.
    pub(crate) fn new(env: &mut Env, program: Rc<dyn Program + 's>) -> Replicas<'s> {
        let faults = Faults::new(env);
        Replicas { state: State::new(env, program, faults), stages: Stages::new(&mut env.choices) }
    }

    /// A hash over all that the code under test keeps in memory.
    pub(crate) fn memory(&self) -> u64 {
        self.state.memory()
    }
}

impl Servers for Replicas<'_> {
    fn addressed(&self) -> u16 {
        self.state.cluster().addressed()
    }

    fn leads(&self, node: usize) -> bool {
        self.state.cluster().leads(node)
    }

    fn want_rest(&self) -> bool {
        matches!(self.state.cluster().phase, Phase::Closing { stage: Stage::Resting { .. }, .. })
    }

    fn note_attempt(&mut self, asker: Asker, request: Option<SessionRequest>) -> u64 {
        self.state.observers.rules.outcomes.attempt(asker, request)
    }
}

impl<'s> Processes<'s> for Replicas<'s> {
    fn leader(&self) -> Option<usize> {
        self.state.cluster().leader()
    }

    fn is_down(&self, node: usize) -> bool {
        self.state.cluster().nodes[node].is_down()
    }

    fn crash(&mut self, context: &mut Context<'_, 's>, node: usize, crash: Crash) -> Result<(), Breach> {
        self.state.host(context).crash(node, crash)
    }

    fn clock_jumped(&mut self, context: &mut Context<'_, 's>, node: usize) -> Result<(), Breach> {
        let mut host = self.state.host(context);
        host.excuse_office(node);
        // Ticks that were planned by the old clock are late now.
        host.drain(node)
    }

    fn strike(&mut self, context: &mut Context<'_, 's>, number: u32, fault: &Fault) -> Result<(), Breach> {
        let (duration, until) = (fault.duration, context.env.now + fault.duration);
        self.state.host(context).cue(Cue::Begins { what: &fault.what, number, duration, until })
    }
}

impl<'s> Hosts<'s> for Replicas<'s> {
    fn begin(&mut self, context: &mut Context<'_, 's>) {
        self.state.host(context).cue(Cue::Deployed).expect("no process runs yet, so no rule can be broken");
    }

    fn begin_event(&mut self) {
        self.state.observers.watch.marks.begin_event();
    }

    fn start(&mut self, context: &mut Context<'_, 's>, node: usize) -> Result<(), Breach> {
        self.state.host(context).start(node)
    }

    fn listens(&self, node: usize) -> bool {
        self.state.cluster().nodes[node].running().is_some()
    }

    fn receive(&mut self, context: &mut Context<'_, 's>, node: usize, packet: u32) -> Result<(), Breach> {
        self.state.host(context).receive(node, packet)
    }

    fn request(
        &mut self,
        context: &mut Context<'_, 's>,
        node: usize,
        request: Request<'s>,
    ) -> Result<(), Breach> {
        self.state.host(context).take_request(node, request)
    }

    fn handle(&mut self, context: &mut Context<'_, 's>, event: Event) -> Result<(), Breach> {
        self.state.host(context).handle(event)
    }

    fn look(&mut self, context: &mut Context<'_, 's>) -> Result<(), Breach> {
        let mut host = self.state.host(context);
        host.note(Fact::Listened);
        capacity::enlarge_disks(&mut host);
        host.retry_snapshots()?;
        host.tell(Fact::LookedInChaos)?;
        host.cue(Cue::Looked)
    }

    fn heal(&mut self, context: &mut Context<'_, 's>) -> Result<(), Breach> {
        healing::heal(&mut self.state.host(context))
    }

    fn has_settled(&mut self, context: &mut Context<'_, 's>) -> Result<bool, Breach> {
        let mut host = self.state.host(context);
        let has_settled = closing::advance_closing(&mut host, &mut self.stages)?;
        if has_settled {
            host.tell(Fact::Finished)?;
        }
        Ok(has_settled)
    }

    fn has_wake_up_after(&self, span: u64) -> bool {
        let mut running = self.state.cluster().nodes.iter().filter_map(Node::running);
        running.any(|running| running.replica.wakes_in() > Some(span))
    }

    fn pass_idle_time(&mut self, context: &mut Context<'_, 's>) -> bool {
        self.state.host(context).pass_quiet_time()
    }

    fn excuses(&mut self, context: &mut Context<'_, 's>, breach: &Breach) -> bool {
        self.state.host(context).excuses(breach)
    }

    fn findings(self, env: &mut Env) -> Findings {
        let phase = self.state.cluster().phase.clone();
        self.state.observers.findings(env, &phase)
    }
}

//! The faults of the schedule that strike any subject. They act on the environment. Of the processes they know only which one says
//! that it leads.

#![allow(clippy::wildcard_enum_match_arm, reason = "each file has a few kinds of many")]

mod crashes;
mod disks;
mod links;
mod stale_leader;
mod time;

use raft_sim_oracles::failure::Breach;

use crate::clients::Clients;
use crate::env::{Crash, Env, number};
use crate::schedule::{Fault, FaultKind, Target, nodes_of};
use crate::trace::What;

/// Each of these strikes if the fault is one of its kinds.
const FAULTS: &[Kind] = &[crashes::strike, time::strike, disks::strike, links::strike, stale_leader::strike];

type Kind = fn(&mut Strike<'_, '_>) -> Result<(), Breach>;

/// The processes of a run, as faults see them.
pub(crate) trait Processes<'s> {
    /// The node that says that it leads; that of the highest term, if there are several.
    fn leader(&self) -> Option<usize>;

    fn is_down(&self, node: usize) -> bool;

    /// Ends a node's process, if there is one, and plans its next start.
    fn crash(
        &mut self,
        env: &mut Env,
        clients: &mut Clients<'s>,
        node: usize,
        crash: Crash,
    ) -> Result<(), Breach>;

    /// The clock of a node has jumped ahead.
    fn clock_jumped(&mut self, env: &mut Env, clients: &mut Clients<'s>, node: usize) -> Result<(), Breach>;

    /// Strikes if the fault is of a kind that only these processes can have, or a request of their operator.
    fn strike(
        &mut self,
        env: &mut Env,
        clients: &mut Clients<'s>,
        number: u32,
        fault: &Fault,
    ) -> Result<(), Breach>;
}

/// A fault that begins now.
struct Strike<'a, 's> {
    /// Its place in the schedule.
    number: u32,
    fault: &'a Fault,
    until: u64,
    env: &'a mut Env,
    clients: &'a mut Clients<'s>,
    processes: &'a mut dyn Processes<'s>,
}

impl Strike<'_, '_> {
    fn targets(&self, target: Target) -> Vec<usize> {
        targets(self.env, self.processes.leader(), target)
    }
}

/// The nodes that a target means now.
pub(crate) fn targets(env: &Env, leader: Option<usize>, target: Target) -> Vec<usize> {
    match target {
        Target::Nodes(mask) => nodes_of(mask & env.all()).collect(),
        Target::Leader => vec![leader.unwrap_or(env.now as usize % env.machines.len())],
    }
}

/// A fault of the schedule begins, unless the run is closing.
pub(crate) fn begin<'s>(
    env: &mut Env,
    clients: &mut Clients<'s>,
    processes: &mut dyn Processes<'s>,
    place: u32,
) -> Result<(), Breach> {
    if env.is_closing() {
        return Ok(());
    }
    let fault = env.setup.faults[place as usize].clone();
    let until = env.now + fault.duration;
    env.struck = env.struck.max(until);
    if env.trace.is_on() {
        let nodes = fault.what.target().map(|target| targets(env, processes.leader(), target));
        let nodes = nodes.into_iter().flatten().map(number).collect();
        env.add_record(
            None,
            What::Fault { name: fault.what.words(), nodes, until, operator: fault.what.is_operation() },
        );
    }
    let pauses: Vec<u64> = env.machines.iter().map(|machine| machine.condition.paused_until).collect();
    let mut strike = Strike { number: place, fault: &fault, until, env, clients, processes };
    FAULTS.iter().try_for_each(|kind| kind(&mut strike))?;
    processes.strike(env, clients, place, &fault)?;
    for (node, before) in pauses.into_iter().enumerate() {
        let until = env.machines[node].condition.paused_until;
        if until > before && !processes.is_down(node) {
            env.record(Some(node), || What::Paused { until });
        }
    }
    Ok(())
}

/// What a fault did to the links ends.
pub(crate) fn end(env: &mut Env, place: u32) {
    env.network.mend(place);
    if matches!(env.setup.faults[place as usize].what, FaultKind::Losses(_)) {
        env.network.set_loss(env.setup.network.loss_ppm);
    }
}

//! A world of subjects that another crate drives. That crate brings the load, the faults and the rules of progress; the loop, the links,
//! the machines, the processes and the rules of any Raft are those of every other run. Nodes are counted from 0.

use std::any::Any;
use std::error::Error;

use raft_sim_oracles::failure::Breach;

use super::{Capabilities, DiskOp, Fact, Io, Reply, Subject, Subjects};
use crate::choices::Choices;
use crate::env::Event;
pub use crate::env::{Clock, Crash, Env};
use crate::swarm::Setup;
use crate::trace::Trace;
use crate::world::World;

/// A datagram with this name is left out of the trace. A copy of a large state has hundreds of thousands.
pub const UNTRACED: &str = "(untraced)";

/// Starts the process of a machine from its disk.
pub type Start<'s> = dyn Fn(&mut Io<'_>) -> Result<Box<dyn Subject + 's>, Box<dyn Error>> + 's;

/// The part of the driver that takes part in the calls of a process: it says how long the hardware needs, and hears what processes do.
pub trait Rig: Any {
    /// When a datagram that is sent now has left its machine; none if the queue of the machine is full.
    fn departure(&mut self, env: &Env, from: usize, to: usize, bytes: usize) -> Option<u64>;

    /// How long an operation takes that begins now, beside `others` on the same disk. An empty job has no operation.
    fn disk_time(&mut self, env: &mut Env, node: usize, op: Option<&DiskOp>, others: usize) -> u64;

    /// Whether the seed chooses the values of [`Io::setting`]. Otherwise each setting has its first value.
    fn draws_settings(&self) -> bool;

    /// A process has done something.
    fn hear(&mut self, env: &mut Env, node: usize, deed: Deed<'_>);
}

/// What a driver hears of a process.
#[derive(Debug)]
pub enum Deed<'a> {
    /// It has reported a new fact, which breaks no rule of Raft.
    Fact(Fact<'a>),
    /// It has ended a request.
    Reply(u64, Reply),
    /// It is the first process of the run, and has chosen a setting.
    Setting(&'a str),
    /// It has ended itself.
    Exit,
}

/// A world without clients and faults of its own, which is never healed. `R` is the type of its rig wherever it appears.
pub struct Driven<'a, 's>(World<'a, 's>);

impl<'a, 's> Driven<'a, 's> {
    /// A world before its first event. No process starts until the driver says so.
    pub fn new(
        setup: &Setup,
        trace: bool,
        (start, capabilities): (&'a Start<'s>, &'a Capabilities),
        rig: impl FnOnce(&mut Env) -> Box<dyn Rig>,
    ) -> Self {
        let mut env = Env::new(setup.clone(), Choices::seeded(setup.seed), Trace::new(trace));
        // A stream must stay in order while its receiver is paused.
        env.wake_spread = 1;
        let rig = rig(&mut env);
        Driven(World::new(env, |env| Subjects::new(env, start, capabilities, Some(rig))))
    }

    /// Handles the next event. Returns its number if the driver has planned it with [`Env::plan_cue`].
    pub fn step(&mut self) -> Result<Option<u32>, Breach> {
        self.0.step()?;
        let Event::Cue { number } = self.0.env.present else { return Ok(None) };
        self.0.env.count_event(self.0.env.present, 0);
        Ok(Some(number))
    }

    /// Starts the process of a machine that has none.
    pub fn start(&mut self, node: usize) -> Result<(), Breach> {
        self.0.with_hosts(|hosts, context| hosts.launch(context, node))
    }

    /// Calls the process of a machine, if it has one.
    pub fn call(
        &mut self,
        node: usize,
        call: impl FnOnce(&mut dyn Subject, &mut Io<'_>),
    ) -> Result<(), Breach> {
        self.0.with_hosts(|hosts, context| hosts.call(context, node, call))
    }

    /// Ends the process of a machine, if it has one.
    pub fn end(&mut self, node: usize, crash: Crash) {
        self.0.hosts.end(&mut self.0.env, node, crash);
    }

    /// The environment.
    pub fn env(&mut self) -> &mut Env {
        &mut self.0.env
    }

    /// The rig.
    pub fn rig<R: Rig>(&self) -> &R {
        self.0.hosts.rig.as_deref().and_then(|rig| (rig as &dyn Any).downcast_ref()).expect(HAS_RIG)
    }

    /// The environment and the rig, to change them.
    pub fn parts<R: Rig>(&mut self) -> (&mut Env, &mut R) {
        (&mut self.0.env, downcast(&mut self.0.hosts.rig))
    }

    /// The node that says that it leads, in the highest term.
    pub fn leader(&self) -> Option<usize> {
        self.0.hosts.leader()
    }

    /// The term that a node has reported, and as bits its voters and its outgoing voters.
    pub fn standing(&self, node: usize) -> (u64, Option<(u16, u16)>) {
        let own = &self.0.hosts.view.nodes[node];
        (own.term, own.members.map(|members| (members.voters, members.outgoing)))
    }
}

const HAS_RIG: &str = "only the crate that has made the rig asks for it";

pub(super) fn downcast<R: Rig>(rig: &mut Option<Box<dyn Rig>>) -> &mut R {
    rig.as_deref_mut().and_then(|rig| (rig as &mut dyn Any).downcast_mut()).expect(HAS_RIG)
}

//! The host of our replicas: it performs their actions, keeps the [`Cluster`] up to date, and tells the observers what happens.
//!
//! Architecture Invariant: it judges, counts and records nothing. It names no stage.
//! Two things come near: it ends a run if a call fails without which it can't go on, and it withholds a stale answer where clocks
//! break the bound of leases.

mod actions;
mod applying;
mod configurations;
mod damage;
mod datagrams;
mod disks;
mod epochs;
mod hooks;
mod lifecycle;
mod links;
mod operations;
mod quiescence;
mod receiving;
mod releases;
mod requests;
mod room;
mod scrubbing;
mod settings;
mod snapshots;
mod stops;
mod stores;

use std::rc::Rc;

use raft_core::{Configuration, Epoch, Incarnation, Member, NodeId};
use raft_sim_oracles::failure::Breach;
use raft_sim_oracles::oracle::Oracles;
use xxhash_rust::xxh3::xxh3_64;

use super::observers::Observers;
use crate::clients::{Clients, Context};
use crate::cluster::changes::OpenChanges;
use crate::cluster::node::{Node, Process, initialised};
use crate::cluster::phase::Phase;
use crate::cluster::roll::Roll;
use crate::cluster::versions::Versions;
use crate::cluster::{Cluster, Scene};
use crate::env::{Env, Event};
use crate::erased::Program;
use crate::kv::release::{self, Release};
use crate::rules::Rules;
use crate::schedule::{Target, nodes_of};
use crate::swarm::{Further, Spec};

pub(super) use crate::rules::fact::{Fact, OldDisk, Order, Until};
pub(super) use hooks::{Cue, Hooks, Window};
pub(super) use settings::filler;

/// The id of the first learner that never runs.
pub(super) const ABSENT: u64 = 100;

/// What the host keeps from one event to the next.
#[derive(Clone, Debug)]
pub(super) struct State<'s, F> {
    cluster: Cluster<'s>,
    faults: F,
    pub(super) observers: Observers,
    /// Starts replicas with the empty state machine.
    program: Rc<dyn Program + 's>,
}

/// The replicas while an event is handled.
pub(super) struct Host<'a, 's, F> {
    pub(super) env: &'a mut Env,
    pub(super) clients: &'a mut Clients<'s>,
    pub(super) faults: &'a mut F,
    cluster: &'a mut Cluster<'s>,
    observers: &'a mut Observers,
    program: &'a (dyn Program + 's),
    release: release::Running,
}

/// The member that a server is until its disk is lost.
pub(super) fn first_member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(0x100 + id) }
}

/// The address of a member, which only the configuration has.
pub(super) fn address_of(member: Member, setup: &Spec) -> String {
    format!("{:0>1$}", format!("10.0.0.{}:7000", member.id.0), setup.address_bytes as usize)
}

impl<'s, F> State<'s, F> {
    /// Initialises the directory of each node.
    pub(super) fn new(env: &mut Env, program: Rc<dyn Program + 's>, faults: F) -> Self {
        let Env { setup, machines, .. } = env;
        let (voters, count) = (usize::from(setup.voters), usize::from(setup.nodes()));
        let members: Vec<Member> = (1..=count as u64).map(first_member).collect();
        let mut founding = Configuration::of_voters(members[..voters].iter().copied());
        founding.feature_level = Versions::new(setup.old_version).of(0);
        let learners = nodes_of(setup.learners).filter(|node| (voters..count).contains(node));
        let absent = (0..setup.absent_learners).map(|number| first_member(ABSENT + u64::from(number)));
        founding.learners = learners.map(|node| members[node]).chain(absent).collect();
        if setup.address_bytes > 0 {
            founding.addresses =
                founding.members().map(|member| (member, address_of(member, setup))).collect();
        }
        for (machine, member) in machines.iter_mut().zip(&members) {
            // A node that joins knows of no member.
            let known = if founding.names(*member) { founding.clone() } else { Configuration::default() };
            machine.disk = initialised(setup, Epoch(0), *member, &known);
        }
        let mut oracles = Oracles::new(&founding, &members);
        oracles.limit_sessions(setup.settings.sessions_max);
        let has_releases = setup.further.iter().any(|fault| fault.what == Further::NextRelease);
        let cluster = Cluster {
            nodes: vec![Node::new(setup); count],
            roll: Roll::new(&founding, &members),
            members,
            versions: Versions::new(setup.old_version),
            changes: OpenChanges::default(),
            oracles,
            phase: Phase::Faults,
            lost_quorum: None,
            carried: Default::default(),
            epochs: vec![Epoch(0)],
            has_diverged: false,
            has_two_histories: false,
            has_raised_limit: false,
            skips_recall: false,
            ballast: filler(setup.state_bytes),
            release: if has_releases { Release::Earlier } else { Release::Only },
        };
        State { cluster, faults, observers: Observers::new(count), program }
    }

    pub(super) fn cluster(&self) -> &Cluster<'s> {
        &self.cluster
    }

    /// A hash over all that the code under test keeps in memory.
    pub(super) fn memory(&self) -> u64 {
        let text = |node: &Node<'_>| match &node.process {
            Process::Down => String::new(),
            Process::Recovering(recovery) => format!("{recovery:?}"),
            Process::Running(running) => format!("{:?}", running.replica),
        };
        xxh3_64(self.cluster.nodes.iter().map(text).collect::<String>().as_bytes())
    }

    pub(super) fn host<'a>(&'a mut self, context: &'a mut Context<'_, 's>) -> Host<'a, 's, F> {
        let (State { cluster, faults, observers, program }, Context { env, clients }) = (self, context);
        let release = release::Running::new(cluster.release);
        Host { env, clients, faults, cluster, observers, program: &**program, release }
    }
}

impl<'a, 's, F: Hooks<'s>> Host<'a, 's, F> {
    pub(super) fn cluster(&self) -> &Cluster<'s> {
        self.cluster
    }

    /// For the verdicts that the stages after the healing wait for.
    pub(super) fn rules(&self) -> &Rules {
        &self.observers.rules
    }

    /// A stage after the healing begins, or goes on.
    pub(super) fn enter(&mut self, phase: Phase) {
        self.cluster.phase = phase;
    }

    #[inline(always)]
    pub(super) fn cue(&mut self, cue: Cue<'_>) -> Result<(), Breach> {
        F::cue(self, cue)
    }

    pub(super) fn scene(&self) -> Scene<'_> {
        Scene { env: self.env, cluster: self.cluster }
    }

    /// Tells a fact that most events have. Each call has its own copy of the observers, without all that ignores the fact.
    #[inline(always)]
    fn tell_often(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        self.observers.of(self.env, self.clients, self.cluster).see(fact)
    }

    /// Tells any other fact.
    #[inline(never)]
    pub(super) fn tell(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        self.tell_often(fact)
    }

    /// The same, where the host can't stop: no rule fails on such a fact. If a new one does, the panic fails the run.
    pub(super) fn note(&mut self, fact: Fact<'_>) {
        self.tell(fact).expect("no rule fails on a fact that is only noted");
    }

    /// Whether an exemption covers this failure. It is counted then.
    pub(super) fn excuses(&mut self, failure: &Breach) -> bool {
        self.observers.of(self.env, self.clients, self.cluster).excuses(failure)
    }

    /// Whether the exemption `short-timeout` covers all rules of progress.
    pub(super) fn has_short_timeout(&self) -> bool {
        self.observers.excuses.is_advised
    }

    /// Whether an exemption would cover that the cluster never converges.
    pub(super) fn is_broken(&self) -> bool {
        let has_no_leader = self.observers.excuses.is_quorum_lost && self.cluster.leader().is_none();
        self.cluster.has_two_histories
            || (has_no_leader && !self.scene().can_elect_among(self.scene().reachable()))
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the world handles the others")]
    pub(super) fn handle(&mut self, event: Event) -> Result<(), Breach> {
        match event {
            Event::DiskDone { node, generation } => self.disk_done(node.into(), generation),
            Event::WritingDone { node, generation } => self.writing_done(node.into(), generation),
            Event::ReceivingDone { node, generation } => self.receiving_done(node.into(), generation),
            Event::ReadDone { node, generation, read } => self.read_done(node.into(), generation, read),
            Event::WorkDone { node, generation } => self.work_done(node.into(), generation),
            Event::Scrub { node, generation } => self.scrub(node.into(), generation),
            Event::Links { node, generation } => self.tick_links(node.into(), generation),
            Event::Tick { node, generation } => self.tick(node.into(), generation),
            Event::FaultGoesOn { .. } | Event::Further { .. } | Event::Compact { .. } => {
                self.env.count_event(event, 0);
                self.cue(Cue::Due(event))
            }
            Event::FaultEnds { .. } | Event::Load { .. } | Event::Reads => self.cue(Cue::Due(event)),
            _ => Ok(()),
        }
    }

    /// The nodes that a target means now.
    pub(super) fn targets(&self, target: Target) -> Vec<usize> {
        crate::faults::targets(self.env, self.cluster.leader(), target)
    }
}

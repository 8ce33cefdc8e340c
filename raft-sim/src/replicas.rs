//! Our own `Replica` on each machine, with the simulator as its host.

mod actions;
mod closing;
mod configurations;
mod datagrams;
mod disks;
mod excuses;
mod faults;
mod lifecycle;
mod quiescence;
mod receiving;
mod records;
mod requests;
mod room;
mod settings;
mod snapshots;
mod stops;

use std::rc::Rc;

use raft_core::replica::SessionRequest;
use raft_core::{Configuration, Epoch, Incarnation, Member, NodeId};
use xxhash_rust::xxh3::xxh3_64;

use crate::clients::{Asker, Clients, Request, Servers};
use crate::cluster::changes::OpenChanges;
use crate::cluster::node::{Node, Process, initialised};
use crate::cluster::phase::{Phase, Stage};
use crate::cluster::roll::Roll;
use crate::cluster::versions::Versions;
use crate::cluster::{Cluster, Scene};
use crate::counts::Effect;
use crate::env::{Crash, Env, Event};
use crate::erased::Program;
use crate::exemptions::Exemption;
use crate::failure::Breach;
use crate::faults::Processes;
use crate::marks::Watch;
use crate::oracle::Oracles;
use crate::rules::Rules;
use crate::rules::fact::Fact;
use crate::rules::notes::Figures;
use crate::schedule::{Fault, Target, nodes_of};
use crate::swarm;
use crate::swarm::Deployment;
use crate::workload::OperationHandle;
use crate::world::{Findings, Hosts};
use closing::{Stages, healing};
use excuses::Excuses;
use faults::{Cue, Faults, capacity};

/// The id of the first learner that never runs.
const ABSENT: u64 = 100;

/// The replicas of a run, with their host, their faults and their rules.
#[derive(Clone, Debug)]
pub(crate) struct Replicas<'s> {
    cluster: Cluster<'s>,
    rules: Rules,
    faults: Faults<'s>,
    stages: Stages,
    /// What has struck that no Raft can survive.
    excuses: Excuses,
    watch: Watch,
    /// Starts replicas with the empty state machine.
    program: Rc<dyn Program + 's>,
}

/// The replicas while an event is handled.
struct Host<'a, 's> {
    env: &'a mut Env,
    clients: &'a mut Clients<'s>,
    cluster: &'a mut Cluster<'s>,
    rules: &'a mut Rules,
    faults: &'a mut Faults<'s>,
    stages: &'a mut Stages,
    excuses: &'a mut Excuses,
    watch: &'a mut Watch,
    program: &'a (dyn Program + 's),
}

/// The member that a server is until its disk is lost.
fn first_member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(0x100 + id) }
}

/// The address of a member, which only the configuration has.
fn address_of(member: Member, deployment: &Deployment) -> String {
    format!("{:0>1$}", format!("10.0.0.{}:7000", member.id.0), deployment.address_bytes as usize)
}

impl<'s> Replicas<'s> {
    /// Initialises the directory of each node.
    pub(crate) fn new(env: &mut Env, program: Rc<dyn Program + 's>) -> Replicas<'s> {
        let Env { setup, deployment, choices, machines, .. } = env;
        let (voters, count) = (usize::from(setup.voters), usize::from(setup.nodes()));
        let members: Vec<Member> = (1..=count as u64).map(first_member).collect();
        let mut founding = Configuration::of_voters(members[..voters].iter().copied());
        founding.feature_level = Versions::new(setup.old_version).of(0);
        let learners = nodes_of(deployment.learners).filter(|node| (voters..count).contains(node));
        let absent = (0..deployment.absent_learners).map(|number| first_member(ABSENT + u64::from(number)));
        founding.learners = learners.map(|node| members[node]).chain(absent).collect();
        if deployment.address_bytes > 0 {
            founding.addresses =
                founding.members().map(|member| (member, address_of(member, deployment))).collect();
        }
        for (machine, member) in machines.iter_mut().zip(&members) {
            // A node that joins knows of no member.
            let known = if founding.names(*member) { founding.clone() } else { Configuration::default() };
            machine.disk = initialised(setup, Epoch(0), *member, &known);
        }
        let mut oracles = Oracles::new(&founding, &members);
        oracles.limit_sessions(setup.settings.sessions_max, setup.settings.session_bytes_max);
        let (faults, stages) = (Faults::new(deployment, choices), Stages::new(choices));
        let cluster = Cluster {
            nodes: vec![Node::new(setup); count],
            roll: Roll::new(&founding, &members),
            members,
            versions: Versions::new(setup.old_version),
            changes: OpenChanges::default(),
            oracles,
            phase: Phase::Faults,
            lost_quorum: None,
            epochs: vec![Epoch(0)],
            has_diverged: false,
            has_raised_limit: false,
        };
        Replicas {
            cluster,
            rules: Rules::default(),
            faults,
            stages,
            excuses: Excuses::default(),
            watch: Watch::new(count),
            program,
        }
    }

    /// A hash over all that the code under test keeps in memory.
    pub(crate) fn memory(&self) -> u64 {
        let text = |node: &Node<'_>| match &node.process {
            Process::Down => String::new(),
            Process::Recovering(recovery) => format!("{recovery:?}"),
            Process::Running(running) => format!("{:?}", running.replica),
        };
        xxh3_64(self.cluster.nodes.iter().map(text).collect::<String>().as_bytes())
    }

    fn host<'a>(&'a mut self, env: &'a mut Env, clients: &'a mut Clients<'s>) -> Host<'a, 's> {
        let Replicas { cluster, rules, faults, stages, excuses, watch, program } = self;
        Host { env, clients, cluster, rules, faults, stages, excuses, watch, program: &**program }
    }
}

impl Host<'_, '_> {
    fn scene(&self) -> Scene<'_> {
        Scene { env: self.env, cluster: self.cluster }
    }

    /// Shows a fact to the rules.
    #[inline(always)]
    fn check(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        self.rules.check(fact, Scene { env: self.env, cluster: self.cluster }, self.watch)
    }

    /// The same, for a fact that breaks no rule by itself.
    #[inline(always)]
    fn note(&mut self, fact: Fact<'_>) {
        self.rules.note(fact, Scene { env: self.env, cluster: self.cluster }, self.watch);
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the world handles the others")]
    fn handle(&mut self, event: Event) -> Result<(), Breach> {
        match event {
            Event::DiskDone { node, generation } => self.disk_done(node.into(), generation, event),
            Event::WritingDone { node, generation } => self.writing_done(node.into(), generation, event),
            Event::ReceivingDone { node, generation } => self.receiving_done(node.into(), generation, event),
            Event::ReadDone { node, generation, read } => {
                self.read_done(node.into(), generation, read, event)
            }
            Event::Tick { node, generation } => self.tick(node.into(), generation, event),
            Event::FaultGoesOn { .. } | Event::Further { .. } | Event::Compact { .. } => {
                self.env.count_event(event, 0);
                self.cue(Cue::Due(event))
            }
            Event::FaultEnds { .. } | Event::Load { .. } | Event::Reads => self.cue(Cue::Due(event)),
            _ => Ok(()),
        }
    }

    /// The nodes that a target means now.
    fn targets(&self, target: Target) -> Vec<usize> {
        crate::faults::targets(self.env, self.cluster.leader(), target)
    }
}

impl Servers for Replicas<'_> {
    fn addressed(&self) -> u16 {
        self.cluster.addressed()
    }

    fn leads(&self, node: usize) -> bool {
        self.cluster.nodes[node].running().is_some_and(|running| running.leads)
    }

    fn want_rest(&self) -> bool {
        matches!(self.cluster.phase, Phase::Closing { stage: Stage::Resting { .. }, .. })
    }

    fn note_attempt(
        &mut self,
        asker: Asker,
        operation: OperationHandle,
        request: Option<SessionRequest>,
    ) -> u64 {
        self.rules.note_attempt(asker, operation, request)
    }

    fn note_answered(&mut self, env: &Env) {
        self.rules.note(Fact::ClientAnswered, Scene { env, cluster: &self.cluster }, &mut self.watch);
    }
}

impl<'s> Processes<'s> for Replicas<'s> {
    fn leader(&self) -> Option<usize> {
        self.cluster.leader()
    }

    fn is_down(&self, node: usize) -> bool {
        self.cluster.nodes[node].is_down()
    }

    fn crash(
        &mut self,
        env: &mut Env,
        clients: &mut Clients<'s>,
        node: usize,
        crash: Crash,
    ) -> Result<(), Breach> {
        self.host(env, clients).crash(node, crash)
    }

    fn clock_jumped(&mut self, env: &mut Env, clients: &mut Clients<'s>, node: usize) -> Result<(), Breach> {
        let mut host = self.host(env, clients);
        host.excuse_office(node);
        // Ticks that were planned by the old clock are late now.
        host.drain(node)
    }

    fn strike(
        &mut self,
        env: &mut Env,
        clients: &mut Clients<'s>,
        number: u32,
        fault: &Fault,
    ) -> Result<(), Breach> {
        let (duration, until) = (fault.duration, env.now + fault.duration);
        self.host(env, clients).cue(Cue::Begins { what: &fault.what, number, duration, until })
    }
}

impl<'s> Hosts<'s> for Replicas<'s> {
    fn begin(&mut self, env: &mut Env, clients: &mut Clients<'s>) {
        self.host(env, clients).cue(Cue::Deployed).expect("no process runs yet, so no rule can be broken");
    }

    fn begin_event(&mut self) {
        self.watch.marks.begin_event();
    }

    fn start(&mut self, env: &mut Env, clients: &mut Clients<'s>, node: usize) -> Result<(), Breach> {
        self.host(env, clients).start(node)
    }

    fn listens(&self, node: usize) -> bool {
        self.cluster.nodes[node].running().is_some()
    }

    fn receive(
        &mut self,
        env: &mut Env,
        clients: &mut Clients<'s>,
        node: usize,
        packet: u32,
    ) -> Result<(), Breach> {
        self.host(env, clients).receive(node, packet)
    }

    fn request(
        &mut self,
        env: &mut Env,
        clients: &mut Clients<'s>,
        node: usize,
        request: Request<'s>,
    ) -> Result<(), Breach> {
        self.host(env, clients).take_request(node, request)
    }

    fn handle(&mut self, env: &mut Env, clients: &mut Clients<'s>, event: Event) -> Result<(), Breach> {
        self.host(env, clients).handle(event)
    }

    fn look(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> Result<(), Breach> {
        let mut host = self.host(env, clients);
        host.note_advice();
        capacity::enlarge_disks(&mut host);
        host.retry_snapshots()?;
        host.check(Fact::LookedInChaos)?;
        host.cue(Cue::Looked)
    }

    fn heal(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> Result<(), Breach> {
        healing::heal(&mut self.host(env, clients))
    }

    fn has_settled(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> Result<bool, Breach> {
        let mut host = self.host(env, clients);
        if closing::advance_closing(&mut host)? {
            closing::finish(&mut host).map(|()| true)
        } else {
            Ok(false)
        }
    }

    fn pass_idle_time(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> bool {
        self.host(env, clients).pass_quiet_time()
    }

    fn excuses(&mut self, env: &mut Env, clients: &mut Clients<'s>, breach: &Breach) -> bool {
        self.host(env, clients).excuses(breach)
    }

    fn findings(self, env: &mut Env) -> Findings {
        let (transfers, counts) = (self.watch.transfers, &mut env.counts);
        let Figures { counts: of_rules, exemptions, measures, longest_still } = self.rules.into_figures();
        counts.add_all(&of_rules);
        exemptions.into_iter().for_each(|exemption| counts.exempt(exemption));
        counts.add_many(Effect::TransfersOfTen, transfers.begun);
        counts.add_many(Effect::TransfersInterrupted, transfers.interrupted);
        counts.add_many(Effect::TransfersFinished, transfers.finished);
        if counts.get(Effect::StaleReads) > 0 {
            counts.exempt(Exemption::ClocksBeyondBound);
        }
        swarm::pairs::tally(counts);
        let took = match self.cluster.phase {
            Phase::Faults => 0,
            Phase::Closing { since, converged, .. } => converged.unwrap_or(env.now) - since,
        };
        let converged_in = took * 100 / env.setup.settings.election_timeout;
        Findings { marks: self.watch.marks, measures, longest_still, converged_in }
    }
}

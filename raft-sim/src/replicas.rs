//! Our own `Replica` on each machine, with the simulator as its host.

mod actions;
mod aimed;
mod answers;
mod bad_link;
mod capacity;
mod changes;
mod datagrams;
mod disks;
mod divergence;
mod elections;
mod excuses;
mod faults;
mod flaky;
mod foreign;
mod founding;
mod further;
mod growth;
mod handover;
mod headway;
mod healing;
mod hosts;
mod late_news;
mod leases;
mod lifecycle;
mod liveness;
mod load;
mod lost_quorum;
mod memory;
mod node;
mod office;
mod operator;
mod outcomes;
mod physics;
mod priority;
mod promises;
mod quiescence;
mod receiving;
mod records;
mod refusals;
mod rejoining;
mod requests;
mod reserve;
mod roll;
mod room;
mod rot;
mod rounds;
mod set_back;
mod snapshots;
mod stalls;
mod state_damage;
mod succession;
mod throughput;
mod timers;
mod twin;
mod versions;
mod view;
mod waste;
mod wipe;

use std::collections::BTreeMap;
use std::rc::Rc;

use raft_core::replica::SessionRequest;
use raft_core::{Configuration, Epoch, Incarnation, Index, Instant, Member, MemberSet, NodeId};
use xxhash_rust::xxh3::xxh3_64;

use crate::choices::Stream;
use crate::clients::{Asker, Clients, Request, Servers};
use crate::counts::Effect;
use crate::disk::VirtualDisk;
use crate::env::{Crash, Env, Event};
use crate::erased::Program;
use crate::exemptions::Exemption;
use crate::failure::Breach;
use crate::faults::Processes;
use crate::marks::Watch;
use crate::measures::Measures;
use crate::oracle::Oracles;
use crate::schedule::{Fault, nodes_of};
use crate::swarm::{self, Deployment};
use crate::workload::OperationHandle;
use crate::world::{Findings, Hosts};

use aimed::Again;
use elections::Elections;
use excuses::Excuses;
use late_news::LateNews;
use liveness::{Phase, Stage};
use load::Load;
use lost_quorum::LostQuorum;
use node::{Node, Process, initialised};
use operator::Operator;
use outcomes::Outcomes;
use roll::Roll;
use set_back::Copy;
use throughput::Throughput;
use twin::Twin;
use versions::Versions;
use waste::Waste;

/// The id of the first learner that never runs.
const ABSENT: u64 = 100;

/// The replicas of a run, and what is known of them.
#[derive(Clone, Debug)]
pub(crate) struct Cluster<'s> {
    /// For the bad link of the healed core.
    bad_link_stream: Stream,
    /// For the messages of another cluster.
    foreign_stream: Stream,
    /// The fault that made a node's clock slow, and the node.
    slow_clock: Option<(u32, usize)>,
    /// The leader whose old answers are to be delivered again.
    old_answers: Option<Again>,
    /// The active fault that gives each leader a different uncommitted suffix.
    tails: Option<u32>,
    /// The fault that cuts a node off, and later connects it only to nodes with decayed disks; and the node.
    forgotten: Option<(u32, usize)>,
    nodes: Vec<Node<'s>>,
    /// Copies of disks, which replace the disks later.
    copies: Vec<Copy>,
    /// Clones of nodes, each the last one of its node.
    twins: Vec<Twin>,
    /// By node: its present member. A node that lost its disk is a new member.
    members: Vec<Member>,
    roll: Roll,
    versions: Versions,
    operator: Operator,
    /// For what the operator decides.
    operator_stream: Stream,
    oracles: Oracles,
    watch: Watch,
    phase: Phase,
    elections: Elections,
    waste: Waste,
    throughput: Throughput,
    measures: Measures,
    /// When a snapshot was last sent or restored.
    snapshot_at: u64,
    /// Starts replicas with the empty state machine.
    program: Rc<dyn Program + 's>,
    late_news: LateNews,
    /// The members that were lost for ever, once the cluster goes on without them.
    lost_quorum: Option<LostQuorum>,
    /// The epochs of the cluster so far, the present one last.
    epochs: Vec<Epoch>,
    /// What has struck that no Raft can survive.
    excuses: Excuses,
    outcomes: Outcomes,
    load: Load<'s>,
    /// Nodes start with `recall_timeout` 0.
    skips_recall: bool,
    /// The operator has raised the deployment's limit for snapshots.
    has_raised_limit: bool,
    /// The operator of the healed core has asked for one more voter.
    has_grown: bool,
    /// The longest snapshot that a node has written.
    longest_snapshot: u64,
    /// A link of the healed core was bad.
    had_bad_link: bool,
    /// The state of a node was wrong once.
    has_diverged: bool,
    /// By index and digest: the members that have spoken for a wrong state with the right to count.
    wrong_witnesses: BTreeMap<(Index, u64), MemberSet>,
    comparisons: Vec<divergence::Comparisons>,
    /// By node: how many digests it had taken when the core was healed.
    digests_before: Vec<u64>,
    /// When a quiet node last woke.
    woken: u64,
    /// The longest time for which a healthy node made no progress, in hundredths of the bound.
    longest_still: u64,
}

/// The replicas while an event is handled.
struct Host<'a, 's> {
    env: &'a mut Env,
    clients: &'a mut Clients<'s>,
    cluster: &'a mut Cluster<'s>,
}

/// The member that a server is until its disk is lost.
fn first_member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(0x100 + id) }
}

/// The address of a member, which only the configuration has.
fn address_of(member: Member, deployment: &Deployment) -> String {
    format!("{:0>1$}", format!("10.0.0.{}:7000", member.id.0), deployment.address_bytes as usize)
}

impl<'s> Cluster<'s> {
    /// Initialises the directory of each node.
    pub(crate) fn new(env: &mut Env, program: Rc<dyn Program + 's>) -> Cluster<'s> {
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
        Cluster {
            epochs: vec![Epoch(0)],
            excuses: Excuses::default(),
            outcomes: Outcomes::default(),
            load: Load::new(deployment, choices),
            skips_recall: false,
            has_raised_limit: false,
            has_grown: false,
            longest_snapshot: 0,
            operator_stream: choices.stream("operator", 1, 0),
            bad_link_stream: choices.stream("bad-link", 0, 0),
            foreign_stream: choices.stream("foreign", 0, 0),
            slow_clock: None,
            old_answers: None,
            tails: None,
            forgotten: None,
            copies: Vec::new(),
            twins: Vec::new(),
            nodes: vec![Node::new(setup); count],
            oracles,
            operator: Operator::default(),
            roll: Roll::new(&founding, &members),
            versions: Versions::new(setup.old_version),
            members,
            watch: Watch::new(count),
            phase: Phase::Faults,
            elections: Elections::default(),
            waste: Waste::default(),
            throughput: Throughput::default(),
            measures: Measures::default(),
            snapshot_at: 0,
            program,
            late_news: LateNews::default(),
            lost_quorum: None,
            had_bad_link: false,
            has_diverged: false,
            wrong_witnesses: BTreeMap::new(),
            comparisons: vec![divergence::Comparisons::default(); count],
            digests_before: Vec::new(),
            woken: 0,
            longest_still: 0,
        }
    }

    /// A hash over all that the code under test keeps in memory.
    pub(crate) fn memory(&self) -> u64 {
        let text = |node: &Node<'_>| match &node.process {
            Process::Down => String::new(),
            Process::Recovering(recovery) => format!("{recovery:?}"),
            Process::Running(running) => format!("{:?}", running.replica),
        };
        xxh3_64(self.nodes.iter().map(text).collect::<String>().as_bytes())
    }

    fn host<'a>(&'a mut self, env: &'a mut Env, clients: &'a mut Clients<'s>) -> Host<'a, 's> {
        Host { env, clients, cluster: self }
    }
}

impl Host<'_, '_> {
    /// What the clock of a node shows now.
    fn reading(&self, node: usize) -> Instant {
        Instant(self.env.machines[node].clock.at(self.env.now))
    }

    /// The disks of all nodes, for the final checks of the oracles.
    fn disks(&self) -> Vec<&VirtualDisk> {
        self.env.machines.iter().map(|machine| &machine.disk).collect()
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
            Event::FaultEnds { fault } => {
                (0..self.cluster.nodes.len()).for_each(|node| self.tell_room(node));
                self.end_tails(fault);
                self.set_disks_back(fault)?;
                self.end_slow_clock(fault)
            }
            Event::FaultGoesOn { fault } => {
                self.env.count_event(event, 0);
                self.old_answers_go_on(fault)?;
                self.operate(fault)?;
                self.forget(fault)
            }
            Event::Further { fault } => {
                self.env.count_event(event, 0);
                self.further_fault(fault)
            }
            Event::Load { round } => self.offer_load(round, event),
            Event::Reads => self.offer_reads(),
            Event::Compact { fault } => {
                self.env.count_event(event, 0);
                self.compact(fault)
            }
            _ => Ok(()),
        }
    }
}

impl Servers for Cluster<'_> {
    fn addressed(&self) -> u16 {
        Cluster::addressed(self)
    }

    fn leads(&self, node: usize) -> bool {
        self.nodes[node].running().is_some_and(|running| running.leads)
    }

    fn want_rest(&self) -> bool {
        matches!(self.phase, Phase::Closing { stage: Stage::Resting { .. }, .. })
    }

    fn note_attempt(
        &mut self,
        asker: Asker,
        operation: OperationHandle,
        request: Option<SessionRequest>,
    ) -> u64 {
        self.outcomes.attempt(asker, operation, request)
    }

    fn note_answered(&mut self, env: &Env) {
        self.note_throughput(env);
    }
}

impl<'s> Processes<'s> for Cluster<'s> {
    fn leader(&self) -> Option<usize> {
        Cluster::leader(self)
    }

    fn is_down(&self, node: usize) -> bool {
        self.nodes[node].is_down()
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
        self.host(env, clients).strike(number, fault)
    }
}

impl<'s> Hosts<'s> for Cluster<'s> {
    fn begin(&mut self, env: &mut Env, clients: &mut Clients<'s>) {
        self.host(env, clients).deploy();
    }

    fn begin_event(&mut self) {
        self.watch.marks.begin_event();
    }

    fn start(&mut self, env: &mut Env, clients: &mut Clients<'s>, node: usize) -> Result<(), Breach> {
        self.host(env, clients).start(node)
    }

    fn listens(&self, node: usize) -> bool {
        self.nodes[node].running().is_some()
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
        host.enlarge_disks();
        host.retry_snapshots()?;
        host.check_calm()?;
        host.part_laggard();
        host.want_late_news()
    }

    fn heal(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> Result<(), Breach> {
        self.host(env, clients).heal()
    }

    fn has_settled(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> Result<bool, Breach> {
        let mut host = self.host(env, clients);
        if host.advance_closing()? { host.finish().map(|()| true) } else { Ok(false) }
    }

    fn pass_idle_time(&mut self, env: &mut Env, clients: &mut Clients<'s>) -> bool {
        self.host(env, clients).pass_quiet_time()
    }

    fn excuses(&mut self, env: &mut Env, clients: &mut Clients<'s>, breach: &Breach) -> bool {
        self.host(env, clients).excuses(breach)
    }

    fn findings(self, env: &mut Env) -> Findings {
        let (transfers, counts) = (self.watch.transfers, &mut env.counts);
        counts.add_many(Effect::TransfersOfTen, transfers.begun);
        counts.add_many(Effect::TransfersInterrupted, transfers.interrupted);
        counts.add_many(Effect::TransfersFinished, transfers.finished);
        if counts.get(Effect::StaleReads) > 0 {
            counts.exempt(Exemption::ClocksBeyondBound);
        }
        swarm::pairs::tally(counts);
        let took = match self.phase {
            Phase::Faults => 0,
            Phase::Closing { since, converged, .. } => converged.unwrap_or(env.now) - since,
        };
        let converged_in = took * 100 / env.setup.settings.election_timeout;
        Findings {
            marks: self.watch.marks,
            measures: self.measures,
            longest_still: self.longest_still,
            converged_in,
        }
    }
}

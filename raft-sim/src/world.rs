//! The world: one queue of events, ordered by time, and then by the order in which they were planned.
//!
//! ```text
//!   deliver | disk operation done | tick due | request, answer, client's timer | fault begins, ends
//! ```
//!
//! Nothing happens between two events, so idle time costs nothing. The file of each subject handles the events of that subject.

mod actions;
mod aimed;
pub(crate) mod answers;
mod bad_link;
mod capacity;
mod changes;
mod clients;
mod datagrams;
mod disks;
mod divergence;
mod elections;
mod events;
mod excuses;
mod faults;
mod flaky;
mod foreign;
mod founding;
mod further;
mod futures;
mod growth;
pub(crate) mod handover;
pub(crate) mod headway;
mod healing;
mod hosts;
mod late_news;
mod leases;
mod lifecycle;
mod liveness;
mod load;
mod lost_quorum;
mod memory;
pub(crate) mod office;
mod operator;
mod outcomes;
mod physics;
mod priority;
pub(crate) mod promises;
mod quiescence;
mod receiving;
mod records;
mod refusals;
pub(crate) mod rejoining;
mod reserve;
mod roll;
mod room;
mod rot;
pub(crate) mod rounds;
pub(crate) mod set_back;
mod slab;
mod snapshots;
pub(crate) mod stalls;
mod state_damage;
mod succession;
mod throughput;
mod timers;
mod twin;
mod versions;
mod view;
mod waste;
mod wipe;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use raft_core::{Configuration, Epoch, Incarnation, Index, Member, MemberSet, NodeId};

use crate::choices::{Choices, Stream};
use crate::client::Client;
use crate::counts::{Counts, Effect};
use crate::disk::VirtualDisk;
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::marks::Watch;
use crate::measures::Measures;
use crate::network::Network;
use crate::node::Node;
use crate::oracle::Oracles;
use crate::schedule::{FaultKind, nodes_of};
use crate::swarm::{Deployment, Setup};
use crate::trace::{Fingerprint, Trace};
use crate::workload::Workload;

use aimed::Again;
use clients::{Reply, Request};
use elections::Elections;
use events::{Event, Planned};
use excuses::Excuses;
use late_news::LateNews;
use liveness::Phase;
use load::Load;
use lost_quorum::LostQuorum;
use operator::Operator;
use outcomes::Outcomes;
use roll::Roll;
use set_back::Copy;
use slab::Slab;
use throughput::Throughput;
use twin::Twin;
use versions::Versions;
use waste::Waste;

/// The most events at one moment. A burst of clients makes some hundreds, and more than this is a loop.
const STEPS_AT_ONCE_MAX: u64 = 100_000;
/// Events that waited for a paused process reach it within this many microseconds.
const WAKE_SPREAD: u64 = 4;
/// The id of the first learner that never runs.
const ABSENT: u64 = 100;

/// The whole state of a run. A clone continues exactly as the original does.
#[derive(Clone, Debug)]
pub(crate) struct World<S: Machine, W> {
    setup: Setup,
    deployment: Deployment,
    /// Virtual time, in microseconds.
    pub(crate) now: u64,
    /// Events so far at this moment.
    steps_at_now: u64,
    /// Events handled.
    pub(crate) events: u64,
    /// Extra events in the fault phase.
    overtime: u64,
    queue: BinaryHeap<Reverse<Planned>>,
    /// The event that is being handled, or was handled last.
    present: Event,
    /// Events planned so far.
    planned: u64,
    choices: Choices,
    /// For faults that pick something when they strike.
    fault_stream: Stream,
    /// For the order in which a resumed process handles the events that waited for it.
    wake_stream: Stream,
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
    /// For answers on their way to clients.
    client_stream: Stream,
    nodes: Vec<Node<S>>,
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
    network: Network,
    clients: Vec<Client<S>>,
    /// How many process names the clients have used in the history so far.
    processes: u64,
    /// Requests on their way to nodes.
    requests: Slab<Request<S>>,
    /// Answers on their way to clients.
    replies: Slab<Reply<S>>,
    workload: W,
    oracles: Oracles,
    pub(crate) counts: Counts,
    pub(crate) watch: Watch,
    pub(crate) fingerprint: Fingerprint,
    pub(crate) trace: Trace,
    phase: Phase,
    elections: Elections,
    waste: Waste,
    throughput: Throughput,
    pub(crate) measures: Measures,
    /// When a snapshot was last sent or restored.
    snapshot_at: u64,
    /// The empty state machine, with which each process begins.
    prototype: S,
    /// When a fault last struck a node. For a fault with a duration, when it ends.
    struck: u64,
    late_news: LateNews,
    /// The members that were lost for ever, once the cluster goes on without them.
    lost_quorum: Option<LostQuorum>,
    /// The epochs of the cluster so far, the present one last.
    epochs: Vec<Epoch>,
    /// What has struck that no Raft can survive.
    excuses: Excuses,
    outcomes: Outcomes,
    load: Load<S>,
    /// Nodes start with `recall_timeout` 0.
    skips_recall: bool,
    /// The operator has raised the deployment's limit for snapshots.
    has_raised_limit: bool,
    /// The operator of the healed core has asked for one more voter.
    has_grown: bool,
    /// A client has sent a command to a follower of the healed core, and to its leader.
    has_written: [bool; 2],
    /// How many of the rare long commands were sent.
    long_commands: u64,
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
    pub(crate) longest_still: u64,
    /// The first report of something impossible. It fails the run at the end, if no oracle failed before.
    violation: Option<String>,
}

/// The member that a server is until its disk is lost.
fn first_member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(0x100 + id) }
}

/// The address of a member, which only the configuration has.
fn address_of(member: Member, deployment: &Deployment) -> String {
    format!("{:0>1$}", format!("10.0.0.{}:7000", member.id.0), deployment.address_bytes as usize)
}

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// A world before its first event.
    pub(crate) fn new(
        setup: Setup,
        deployment: Deployment,
        mut choices: Choices,
        prototype: S,
        workload: W,
        trace: Trace,
    ) -> Self {
        let (voters, count) = (usize::from(setup.voters), usize::from(setup.nodes()));
        let members: Vec<Member> = (1..=count as u64).map(first_member).collect();
        let mut founding = Configuration::of_voters(members[..voters].iter().copied());
        founding.feature_level = Versions::new(setup.old_version).of(0);
        let learners = nodes_of(deployment.learners).filter(|node| (voters..count).contains(node));
        let absent = (0..deployment.absent_learners).map(|number| first_member(ABSENT + u64::from(number)));
        founding.learners = learners.map(|node| members[node]).chain(absent).collect();
        if deployment.address_bytes > 0 {
            founding.addresses =
                founding.members().map(|member| (member, address_of(member, &deployment))).collect();
        }
        let mut nodes = Vec::with_capacity(count);
        for (number, member) in (0..).zip(&members) {
            // A node that joins knows of no member.
            let known = if founding.names(*member) { founding.clone() } else { Configuration::default() };
            nodes.push(Node::new(&setup, &mut choices, number, *member, &known));
        }
        let keeps = setup.faults.iter().any(|fault| fault.what == FaultKind::OldAnswers);
        let network = Network::new(setup.network.clone(), count, keeps, &mut choices);
        let mut clients = Vec::new();
        for client in 0..setup.load.clients {
            let stream = choices.stream("client", client.into(), 0);
            let sessionless = choices.chance(stream, setup.load.sessionless_ppm);
            let sticks = choices.chance(stream, setup.load.sticking_ppm);
            let mut one = Client::new(stream, client.into(), sessionless, sticks);
            if sticks {
                one.node = choices.below(stream, voters as u64) as usize;
            }
            clients.push(one);
        }
        let load = Load::new(&deployment, &mut choices);
        let mut world = World {
            deployment,
            epochs: vec![Epoch(0)],
            excuses: Excuses::default(),
            outcomes: Outcomes::default(),
            load,
            skips_recall: false,
            has_raised_limit: false,
            has_grown: false,
            has_written: [false; 2],
            long_commands: 0,
            longest_snapshot: 0,
            now: 0,
            steps_at_now: 0,
            events: 0,
            overtime: 0,
            queue: BinaryHeap::new(),
            present: Event::Compact { fault: 0 },
            planned: 0,
            fault_stream: choices.stream("fault", 0, 0),
            operator_stream: choices.stream("operator", 1, 0),
            wake_stream: choices.stream("wake", 0, 0),
            bad_link_stream: choices.stream("bad-link", 0, 0),
            foreign_stream: choices.stream("foreign", 0, 0),
            slow_clock: None,
            old_answers: None,
            tails: None,
            forgotten: None,
            copies: Vec::new(),
            twins: Vec::new(),
            client_stream: choices.stream("client-network", 0, 0),
            choices,
            nodes,
            oracles: Oracles::new(&founding, &members),
            operator: Operator::default(),
            roll: Roll::new(&founding, &members),
            versions: Versions::new(setup.old_version),
            members,
            network,
            processes: clients.len() as u64,
            clients,
            requests: Slab::default(),
            replies: Slab::default(),
            workload,
            counts: Counts::default(),
            watch: Watch::new(count),
            fingerprint: Fingerprint::default(),
            trace,
            phase: Phase::Chaos,
            elections: Elections::default(),
            waste: Waste::default(),
            throughput: Throughput::default(),
            measures: Measures::default(),
            snapshot_at: 0,
            prototype,
            struck: 0,
            late_news: LateNews::default(),
            lost_quorum: None,
            had_bad_link: false,
            has_diverged: false,
            wrong_witnesses: BTreeMap::new(),
            comparisons: vec![divergence::Comparisons::default(); usize::from(setup.nodes())],
            digests_before: Vec::new(),
            woken: 0,
            longest_still: 0,
            violation: None,
            setup,
        };
        world
            .oracles
            .limit_sessions(world.setup.settings.sessions_max, world.setup.settings.session_bytes_max);
        world.plan_beginnings();
        world.deploy();
        world
    }

    /// The parts that outlive the world: the source of decisions, and the trace.
    pub(crate) fn into_records(self) -> (Choices, Trace) {
        (self.choices, self.trace)
    }

    fn plan_beginnings(&mut self) {
        for node in 0..self.nodes.len() {
            self.plan(0, Event::Start { node: node as u8, generation: 0 });
        }
        for client in 0..self.clients.len() {
            let stream = self.clients[client].stream;
            let at = self.choices.below(stream, self.setup.load.think + 1);
            self.plan(at, Event::Client { client: client as u32, token: 0 });
        }
        for fault in 0..self.setup.faults.len() {
            self.plan(self.setup.faults[fault].at, Event::FaultBegins { fault: fault as u32 });
        }
    }

    fn plan(&mut self, at: u64, event: Event) {
        self.planned += 1;
        self.queue.push(Reverse(Planned { at: at.max(self.now), sequence: self.planned, event }));
    }

    /// Whether it is time to end the chaos.
    pub(crate) fn is_chaos_over(&self) -> bool {
        self.events >= self.setup.events + self.overtime || self.now >= self.setup.horizon
    }

    /// Handles the next event. Returns false if there is none.
    ///
    /// # Errors
    /// An oracle or a check failed.
    pub(crate) fn step(&mut self) -> Result<bool, Failure> {
        let Some(Reverse(planned)) = self.queue.pop() else { return Ok(self.pass_quiet_time()) };
        assert!(planned.at >= self.now, "time never goes back");
        self.steps_at_now = if planned.at == self.now { self.steps_at_now + 1 } else { 0 };
        if self.steps_at_now > STEPS_AT_ONCE_MAX {
            let what = format!("{STEPS_AT_ONCE_MAX} events at one moment");
            return Err(Failure::new(FailureKind::Liveness, "busy-loop", what));
        }
        self.now = planned.at;
        self.handle(planned.event)?;
        Ok(true)
    }

    fn handle(&mut self, event: Event) -> Result<(), Failure> {
        self.present = event;
        self.watch.marks.begin_event();
        match event {
            Event::Deliver { packet } => self.deliver(packet),
            Event::DiskDone { node, generation } => self.disk_done(node.into(), generation, event),
            Event::WritingDone { node, generation } => self.writing_done(node.into(), generation, event),
            Event::ReceivingDone { node, generation } => self.receiving_done(node.into(), generation, event),
            Event::ReadDone { node, generation, read } => {
                self.read_done(node.into(), generation, read, event)
            }
            Event::Tick { node, generation } => self.tick(node.into(), generation, event),
            Event::Start { node, generation } => {
                if self.nodes[usize::from(node)].generation != generation {
                    return Ok(());
                }
                self.count_event(event, 0);
                self.start(node.into())
            }
            Event::PowerLoss { node } => {
                self.count_event(event, 0);
                self.late_power_loss(node.into())
            }
            Event::Request { id } => self.request_arrives(id, event),
            Event::Reply { id } => {
                self.count_event(event, 0);
                self.reply_arrives(id);
                Ok(())
            }
            Event::Client { client, token } => {
                if self.clients[client as usize].token == token {
                    self.count_event(event, token.into());
                    self.client_timer(client as usize);
                }
                Ok(())
            }
            Event::FaultBegins { fault } => {
                self.count_event(event, 0);
                self.fault_begins(fault)
            }
            Event::FaultEnds { fault } => {
                self.count_event(event, 0);
                self.network.mend(fault);
                if matches!(self.setup.faults[fault as usize].what, FaultKind::Losses(_)) {
                    self.network.set_loss(self.setup.network.loss_ppm);
                }
                (0..self.nodes.len()).for_each(|node| self.tell_room(node));
                self.end_tails(fault);
                self.set_disks_back(fault)?;
                self.end_slow_clock(fault)
            }
            Event::FaultGoesOn { fault } => {
                self.count_event(event, 0);
                self.old_answers_go_on(fault)?;
                self.operate(fault)?;
                self.forget(fault)
            }
            Event::Further { fault } => {
                self.count_event(event, 0);
                self.further_fault(fault)
            }
            Event::Load { round } => self.offer_load(round, event),
            Event::Reads => self.offer_reads(),
            Event::Compact { fault } => {
                self.count_event(event, 0);
                self.compact(fault)
            }
        }
    }

    /// Every event that has an effect passes here once.
    fn count_event(&mut self, event: Event, payload: u64) {
        let (kind, subject) = event.number();
        self.events += 1;
        self.fingerprint.add(kind << 56 ^ subject << 40 ^ self.now);
        self.fingerprint.add(payload);
    }

    /// Puts an event off if its node is paused, and returns the new time. The events reach the node in any order, because a
    /// resumed process finds its timers, its socket and its clients at once.
    fn put_off(&mut self, node: usize, event: Event) -> Option<u64> {
        let until = self.nodes[node].condition.paused_until;
        if self.now >= until {
            return None;
        }
        self.counts.add(Effect::Pauses);
        let at = until + self.choices.below(self.wake_stream, WAKE_SPREAD);
        self.plan(at, event);
        Some(at)
    }

    fn tick(&mut self, node: usize, generation: u32, event: Event) -> Result<(), Failure> {
        let (now, clock) = (self.now, self.nodes[node].clock);
        if self.nodes[node].generation != generation {
            return Ok(());
        }
        match self.nodes[node].running_mut() {
            Some(running) if running.tick_at == Some(now) => {}
            // An earlier tick replaced this one, or this one was put off.
            Some(_) | None => return Ok(()),
        }
        if let Some(until) = self.put_off(node, event) {
            if let Some(running) = self.nodes[node].running_mut() {
                running.tick_at = Some(until);
            }
            return Ok(());
        }
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        running.tick_at = None;
        // A host seals its journal after the disk was idle for a while.
        let sealed_at = running.seal_from.map(|from| from + self.setup.settings.election_timeout);
        let is_sealed = sealed_at.is_some_and(|at| at <= now);
        if is_sealed {
            running.seal_from = None;
            running.writes.ask_for_seal();
            running.replica.seal();
            self.counts.add(Effect::Seals);
        }
        let is_set_back = std::mem::take(&mut running.is_set_back);
        let due = is_set_back || running.replica.next_tick().is_some_and(|due| due <= clock.at(now));
        if due {
            let before = running.replica.status();
            running.replica.tick(clock.at(now));
            self.watch.ticked(&before, &running.replica.status());
            self.count_event(event, 0);
        }
        self.drain(node)?;
        if due {
            self.check_overdue_tick(node)?;
            self.check_outstayed(node)?;
            self.check_stalled_leader(node)?;
            self.check_stepped_down(node)?;
        }
        if is_sealed { self.check_sealed(node) } else { Ok(()) }
    }

    /// The disks of all nodes, for the final checks of the oracles.
    fn disks(&self) -> Vec<&VirtualDisk> {
        self.nodes.iter().map(|node| &node.disk).collect()
    }
}

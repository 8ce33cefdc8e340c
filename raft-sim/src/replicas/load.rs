//! Steady and open load: commands come at a fixed rate, whether or not the earlier ones were answered. They belong to no session that
//! exists, so they take the whole way through log, links and disks, change no state, and must end as expired.
//!
//! Some runs have such load during the chaos. Others have a stage after the healing that is measured against physics. A follower is
//! down until only a snapshot can bring it back, or until it lacks a long log, and the clients never rest.
//!
//! | what | what links and disks allow | what is demanded |
//! |---|---|---|
//! | writes | one window in each [cycle](Host::cycle) | a quarter of that is offered, and three quarters of the offer are committed |
//! | a snapshot | the pieces in flight in each cycle | a quarter of that speed, from one snapshot for each leader |
//! | the log, alone or after it | one window in each cycle | a quarter of that speed, beside the new writes |
//!
//! A link carries less in a cycle if its rate or its queue says so, and repairs one lost datagram in each cycle.

use bytes::Bytes;
use raft_core::Index;
use raft_core::replica::{SessionId, SessionRequest};

use super::Host;
use super::requests::STEADY;
use crate::choices::{Choices, Draw, PPM, Stream};
use crate::counts::{Effect, Tally};
use crate::env::Crash;
use crate::env::Event;
use crate::erased::Value;
use crate::failure::{Breach, FailureKind};
use crate::machine::Padded;
use crate::schedule::nodes_of;
use crate::swarm::Deployment;
use crate::workload::Ask;

/// The part of what links and disks allow that is offered and demanded.
const SHARE: u64 = 4;
/// Cycles for probes, for the disks at both ends, and to learn what the link carries.
const SPARE_CYCLES: u64 = 16;
/// Priorities, lost heartbeats and damage that is found late explain so many elections in the stage.
const ELECTIONS_MAX: u64 = 8;
/// The padding of a command of the stage.
const COMMAND_BYTES: u64 = 1_000;
/// The entry of such a command.
const ENTRY_BYTES: u64 = COMMAND_BYTES + 64;
/// The stage offers at most about so many bytes while the snapshot travels, and so many in a second. More would only take longer.
const OFFER_BYTES_MAX: u64 = 4 << 20;

/// The steady load of a run.
#[derive(Clone, Debug)]
pub(super) struct Load<'s> {
    stream: Stream,
    /// Any command of the state machine, and any query.
    command: Option<Value<'s>>,
    query: Option<Value<'s>>,
    /// Counts the loads. The events of an earlier one are void.
    round: u32,
    /// So many commands with this padding come so often.
    rate: (u64, Bytes, u64),
    offered: u64,
    /// The ballast of snapshots.
    pub(super) filler: Bytes,
    stage: Option<CatchUp>,
    is_done: bool,
}

/// The stage after the healing.
#[derive(Clone, Copy, Debug)]
struct CatchUp {
    follower: usize,
    step: Step,
    /// What was committed at its beginning, and how many elections were won.
    committed: Index,
    elections: u64,
    /// The follower has found its disk damaged, and needs the earlier entries too. Some of them may be long.
    is_rebuilt: bool,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The follower is down, until the log has grown beyond what is kept behind a snapshot.
    Writing,
    /// The others take snapshots.
    Compacting { deadline: u64 },
    /// The follower is back. It has caught up if by `mark.0` it has applied `mark.1`.
    Back { deadline: u64, mark: (u64, Index), has_state: bool },
}

impl<'s> Load<'s> {
    pub(super) fn new(deployment: &Deployment, choices: &mut Choices) -> Load<'s> {
        let (stream, filler) = (choices.stream("load", 0, 0), filler(deployment.state_bytes));
        let rate = (1 + u64::from(deployment.steady_more), Bytes::new(), deployment.steady);
        Load {
            stream,
            command: None,
            query: None,
            round: 0,
            rate,
            offered: 0,
            filler,
            stage: None,
            is_done: false,
        }
    }
}

fn filler(bytes: u64) -> Bytes {
    Bytes::from(vec![0x5a; bytes as usize])
}

impl<'s> Host<'_, 's> {
    /// The load of the chaos, if there is one.
    pub(super) fn begin_steady_load(&mut self) {
        if self.env.deployment.steady > 0 {
            self.env.plan(self.env.deployment.steady, Event::Load { round: 0 });
        }
        if self.env.deployment.steady_reads > 0 {
            self.env.plan(self.env.deployment.steady_reads, Event::Reads);
        }
    }

    /// Each node gets a query, whether or not it has answered the earlier ones. The oracles judge the answers.
    pub(super) fn offer_reads(&mut self) -> Result<(), Breach> {
        if self.env.is_closing() {
            return Ok(());
        }
        self.env.count_event(Event::Reads, 0);
        self.env.plan(self.env.now + self.env.deployment.steady_reads, Event::Reads);
        self.learn_requests();
        for node in nodes_of(self.cluster.addressed()) {
            let (now, is_awake) =
                (self.reading(node), self.env.now >= self.env.machines[node].condition.paused_until);
            if let (true, Some(running), Some(query)) =
                (is_awake, self.cluster.nodes[node].running_mut(), &self.cluster.load.query)
            {
                let ticket = running.replica.query(now, query);
                running.tickets.insert(ticket, (STEADY, 0));
                self.cluster.oracles.read_asked(node, ticket);
                self.env.counts.tally(Tally::SteadyQueries);
                self.drain(node)?;
            }
        }
        Ok(())
    }

    /// Whether the run has a steady load, in the chaos or after it.
    pub(super) fn has_load(&self) -> bool {
        self.env.deployment.steady > 0 || self.env.deployment.catch_up_bytes > 0
    }

    /// Commands come to a leader that is about to hand over, if the run has had a load.
    pub(super) fn begin_load_in_transfer(&mut self) -> Result<(), Breach> {
        if !self.has_load() {
            return Ok(());
        }
        self.env.counts.tally(Tally::TransfersUnderLoad);
        let round = self.cluster.load.round + 1;
        (self.cluster.load.round, self.cluster.load.rate) =
            (round, (1, Bytes::new(), self.env.setup.settings.election_timeout.div_ceil(32)));
        self.offer_load(round, Event::Load { round })
    }

    /// The next commands come: to any member in the chaos, and to the leader in the stage.
    pub(super) fn offer_load(&mut self, round: u32, event: Event) -> Result<(), Breach> {
        if round != self.cluster.load.round || (round == 0 && self.env.is_closing()) {
            return Ok(());
        }
        self.env.count_event(event, 0);
        let (count, padding, interval) = self.cluster.load.rate.clone();
        self.env.plan(self.env.now + interval, event);
        self.cluster.load.offered += count;
        let members: Vec<usize> = nodes_of(self.cluster.addressed()).collect();
        let any = (round == 0 && !members.is_empty())
            .then(|| self.env.choices.pick(self.cluster.load.stream, &members));
        let leader = self.cluster.leader().filter(|leader| members.contains(leader));
        let is_awake = |node: &usize| self.env.now >= self.env.machines[*node].condition.paused_until;
        let (Some(node), Some(command)) = (any.or(leader).filter(is_awake), self.any_command()) else {
            return Ok(());
        };
        let now = self.reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        for _ in 0..count {
            let request = SessionRequest { session: SessionId(0), sequence: 1, unanswered: 1 };
            let padded = Padded { command: command.clone(), attempt: 0, padding: padding.clone() };
            let ticket = running.replica.propose(now, Some(request), padded);
            running.tickets.insert(ticket, (STEADY, 0));
        }
        self.env.counts.tally_many(Tally::SteadyCommands, count);
        self.drain(node)
    }

    fn any_command(&mut self) -> Option<Value<'s>> {
        if self.cluster.load.command.is_none() {
            self.learn_requests();
        }
        self.cluster.load.command.clone()
    }

    /// Copies a request of a client, until there is a command and a query.
    fn learn_requests(&mut self) {
        if self.cluster.load.command.is_some() && self.cluster.load.query.is_some() {
            return;
        }
        match self
            .clients
            .workload
            .clone()
            .ask(&mut Draw::new(&mut self.env.choices, self.cluster.load.stream), 0)
        {
            Ask::Command(command) => self.cluster.load.command = Some(command),
            Ask::Query(query) => self.cluster.load.query = Some(query),
        }
    }

    /// The bytes that a link carries in a cycle, if a sender has so many under way.
    fn carried(&self, under_way: u64) -> u64 {
        let (network, noise) = (&self.env.setup.network, &self.env.setup.network.noise);
        let late = u64::from(noise.loss_ppm + noise.spike_ppm + noise.reorder_ppm);
        let between_losses = (self.env.setup.settings.datagram_bytes_max * PPM).checked_div(late);
        let limited = network.bytes_per_second > 0;
        let link = limited.then(|| network.queue_bytes.min(network.bytes_per_second * self.cycle() / PPM));
        [between_losses, link].into_iter().flatten().fold(under_way, u64::min).max(1)
    }

    /// The bytes of entries that a link carries in a cycle.
    fn window(&self) -> u64 {
        self.carried(self.env.setup.settings.window_bytes_max)
    }

    /// The cycles that the snapshot needs.
    fn transfer_cycles(&self) -> u64 {
        let settings = &self.env.setup.settings;
        let under_way = settings.chunk_bytes_max.saturating_mul(settings.chunks_in_flight_max);
        self.env.deployment.catch_up_bytes.div_ceil(self.carried(under_way))
    }

    /// The core has nothing to do. Begins the stage, if the run has one and the leader can do without a follower.
    pub(super) fn begin_catching_up(&mut self, members: u16, leader: usize) -> Result<bool, Breach> {
        let is_spared = |node: &usize| *node != leader && self.can_elect_among(members & !(1 << *node));
        let is_due = self.env.deployment.catch_up_bytes > 0 && !self.cluster.load.is_done;
        let Some(follower) = nodes_of(members).find(is_spared).filter(|_| is_due) else { return Ok(false) };
        let cycle = self.cycle().max(1);
        let allowed = self.window() / SHARE;
        let offer = allowed.min(OFFER_BYTES_MAX / self.transfer_cycles()).min(OFFER_BYTES_MAX * cycle / PPM);
        // Eight arrivals a cycle, or fewer of one command each.
        let commands = (offer / ENTRY_BYTES).max(1);
        let count = commands.div_ceil(8);
        let load = &mut self.cluster.load;
        load.rate = (count, filler(COMMAND_BYTES), (cycle * count / commands).max(1));
        (load.round, load.offered, load.is_done) = (load.round + 1, 0, true);
        load.filler = filler(self.env.deployment.catch_up_bytes);
        let (committed, elections) =
            (self.cluster.oracles.committed(), self.env.counts.get(Effect::Elections));
        load.stage = Some(CatchUp { follower, step: Step::Writing, committed, elections, is_rebuilt: false });
        (0..self.cluster.nodes.len()).for_each(|node| self.prepare_state(node));
        self.env.trace(Some(follower), "steady writes", || format!("{commands} commands in {cycle} us"));
        self.env.machines[follower].condition.abandoned = true;
        self.crash(follower, Crash::Kill { down: None })?;
        self.env.plan(self.env.now, Event::Load { round: self.cluster.load.round });
        Ok(true)
    }

    /// Takes the next step of the stage. Returns whether it is over.
    pub(super) fn has_caught_up(&mut self, members: u16) -> Result<bool, Breach> {
        let Some(mut stage) = self.cluster.load.stage else { return Ok(true) };
        let (follower, cycle, committed) = (stage.follower, self.cycle(), self.cluster.oracles.committed());
        let (written, offered) = (committed.0 - stage.committed.0, self.cluster.load.offered);
        let timeout = self.env.setup.settings.election_timeout;
        // What is under way, and what comes while a leader is elected, is no shortfall.
        let elections = self.env.counts.get(Effect::Elections) - stage.elections;
        let spare =
            SPARE_CYCLES * cycle + (elections + 1) * 16 * timeout * u64::from(self.has_reason_to_elect());
        if 4 * (written
            + spare * self.cluster.load.rate.0 / self.cluster.load.rate.2
            + self.cluster.load.rate.0)
            < 3 * offered
        {
            return Err(
                self.too_slow(members, &format!("{written} of {offered} steady writes are committed"))
            );
        }
        if elections > ELECTIONS_MAX * u64::from(self.has_reason_to_elect()) {
            return Err(self.too_slow(members, &format!("steady writes have caused {elections} elections")));
        }
        let others = members & !(1 << follower);
        match stage.step {
            Step::Writing
                if written > self.env.setup.settings.trailing_entries + 2 * self.cluster.load.rate.0 =>
            {
                let deadline = self.bound() + self.state_span();
                stage.step = Step::Compacting { deadline };
            }
            Step::Writing => {}
            Step::Compacting { deadline } => {
                let has_log = |node: &usize| {
                    let running = self.cluster.nodes[*node].running();
                    running.is_some_and(|running| running.replica.raft().id_at(stage.committed).is_some())
                };
                let by_log = self.env.deployment.catches_up_by_log;
                let behind: Vec<usize> = nodes_of(others).filter(|node| !by_log && has_log(node)).collect();
                if let Some(node) = behind.first().filter(|_| self.env.now > deadline) {
                    let what =
                        format!("n{} takes snapshots under steady writes, and keeps its log", node + 1);
                    return Err(self.too_slow(members, &what));
                }
                behind.iter().try_for_each(|node| self.ask_for_snapshot(*node))?;
                if behind.is_empty() {
                    let allowed = (SHARE * self.transfer_cycles() + SPARE_CYCLES) * cycle
                        + 3 * timeout
                        + self.state_span()
                        + if by_log { self.log_span(written) } else { 0 };
                    let (deadline, mark) = (self.env.now + allowed, (self.env.now, committed));
                    stage.step = Step::Back { deadline, mark, has_state: by_log };
                    self.bring_up(follower);
                    self.env.struck = self.env.now;
                }
            }
            Step::Back { mut deadline, mut mark, mut has_state } => {
                let replica = self.cluster.nodes[follower]
                    .running()
                    .map(|running| (running.replica.applied(), running.copied.0));
                let (applied, snapshots) = replica.unwrap_or_default();
                if snapshots > 1 + elections && !self.is_under_repair(follower) {
                    return Err(self.too_slow(
                        members,
                        &format!("n{} needs {snapshots} snapshots in a row", follower + 1),
                    ));
                }
                if applied >= mark.1 {
                    self.env.counts.tally(if snapshots == 0 {
                        Tally::CaughtUpByLog
                    } else {
                        Tally::CaughtUp
                    });
                    (self.cluster.load.stage, self.cluster.load.round) = (None, self.cluster.load.round + 1);
                    return Ok(true);
                }
                if snapshots > 0 && !std::mem::replace(&mut has_state, true) {
                    let log = self.log_span(committed.0.saturating_sub(applied.0));
                    deadline = self.env.now + log + SPARE_CYCLES * cycle + 3 * timeout;
                }
                stage.is_rebuilt |= self.is_under_repair(follower);
                let earlier = self.entries_span(u64::from(stage.is_rebuilt) * stage.committed.0);
                if self.env.now
                    > deadline + earlier + elections * (SHARE * self.transfer_cycles() * cycle + spare)
                {
                    return Err(self.too_slow(
                        members,
                        &format!("n{} has not caught up under steady writes", follower + 1),
                    ));
                }
                if self.env.now > mark.0 {
                    mark = (self.env.now + 2 * cycle + timeout / 3, committed);
                }
                stage.step = Step::Back { deadline, mark, has_state };
            }
        }
        self.cluster.load.stage = Some(stage);
        Ok(false)
    }

    /// The time for a follower to make up so many entries.
    fn log_span(&self, entries: u64) -> u64 {
        SHARE * (entries * ENTRY_BYTES).div_ceil(self.window()) * self.cycle()
    }

    /// The time that the disks need for the state: it is read, written and read again, with a sync for each piece.
    fn state_span(&self) -> u64 {
        let (disk, bytes) = (&self.env.setup.disk, self.env.deployment.catch_up_bytes);
        let piece = 2 * (disk.sync_latency + disk.sync_steady + disk.write_latency) + disk.read_latency;
        let moved = (4 * bytes * PPM).checked_div(disk.bytes_per_second).unwrap_or(0);
        SHARE * (moved + piece * bytes.div_ceil(self.env.setup.settings.chunk_bytes_max))
    }

    /// Whether links, priorities or earlier damage can end a leadership in the healed core.
    fn has_reason_to_elect(&self) -> bool {
        let setup = &self.env.setup;
        setup.network.noise != crate::swarm::Noise::default()
            || setup.network.bytes_per_second > 0
            || !setup.priorities.is_empty()
            || self.cluster.has_diverged
            || self.env.counts.get(Effect::RotUnnoticed) + self.env.counts.get(Effect::SetBacks) > 0
    }

    fn too_slow(&self, members: u16, what: &str) -> Breach {
        let what = format!("{what}; a cycle takes {} us: {}", self.cycle(), self.state_of(members));
        Breach::new(FailureKind::Liveness, "catching-up", what)
    }
}

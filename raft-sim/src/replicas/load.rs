//! Steady and open load: commands come at a fixed rate, whether or not the earlier ones were answered. They belong to no session that
//! exists, so they take the whole way through log, links and disks, change no state, and must end as expired.
//!
//! Some runs have such load during the chaos. Others have a stage after the healing that is measured against physics. A follower is
//! down until only a snapshot can bring it back, or until it lacks a long log, and the clients never rest.

use bytes::Bytes;
use raft_core::replica::{SessionId, SessionRequest};

use super::Host;
use super::requests::STEADY;
use crate::choices::{Choices, Draw, PPM, Stream};
use crate::counts::Tally;
use crate::env::{Crash, Event};
use crate::erased::Value;
use crate::failure::Breach;
use crate::machine::Padded;
use crate::rules::progress::catching_up::{
    COMMAND_BYTES, CatchUp, ENTRY_BYTES, Needs, SHARE, transfer_cycles, window,
};
use crate::schedule::nodes_of;
use crate::swarm::Deployment;
use crate::workload::Ask;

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
                (self.scene().reading(node), self.env.now >= self.env.machines[node].condition.paused_until);
            if let (true, Some(running), Some(query)) =
                (is_awake, self.cluster.nodes[node].running_mut(), &self.faults.load.query)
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

    /// Commands come to a leader that is about to hand over, if the run has had a load.
    pub(super) fn begin_load_in_transfer(&mut self) -> Result<(), Breach> {
        if !self.scene().has_load() {
            return Ok(());
        }
        self.env.counts.tally(Tally::TransfersUnderLoad);
        let round = self.faults.load.round + 1;
        (self.faults.load.round, self.faults.load.rate) =
            (round, (1, Bytes::new(), self.env.setup.settings.election_timeout.div_ceil(32)));
        self.offer_load(round, Event::Load { round })
    }

    /// The next commands come: to any member in the chaos, and to the leader in the stage.
    pub(super) fn offer_load(&mut self, round: u32, event: Event) -> Result<(), Breach> {
        if round != self.faults.load.round || (round == 0 && self.env.is_closing()) {
            return Ok(());
        }
        self.env.count_event(event, 0);
        let (count, padding, interval) = self.faults.load.rate.clone();
        self.env.plan(self.env.now + interval, event);
        self.faults.load.offered += count;
        let members: Vec<usize> = nodes_of(self.cluster.addressed()).collect();
        let any = (round == 0 && !members.is_empty())
            .then(|| self.env.choices.pick(self.faults.load.stream, &members));
        let leader = self.cluster.leader().filter(|leader| members.contains(leader));
        let is_awake = |node: &usize| self.env.now >= self.env.machines[*node].condition.paused_until;
        let (Some(node), Some(command)) = (any.or(leader).filter(is_awake), self.any_command()) else {
            return Ok(());
        };
        let now = self.scene().reading(node);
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
        if self.faults.load.command.is_none() {
            self.learn_requests();
        }
        self.faults.load.command.clone()
    }

    /// Copies a request of a client, until there is a command and a query.
    fn learn_requests(&mut self) {
        if self.faults.load.command.is_some() && self.faults.load.query.is_some() {
            return;
        }
        match self
            .clients
            .workload
            .clone()
            .ask(&mut Draw::new(&mut self.env.choices, self.faults.load.stream), 0)
        {
            Ask::Command(command) => self.faults.load.command = Some(command),
            Ask::Query(query) => self.faults.load.query = Some(query),
        }
    }

    /// The core has nothing to do. Begins the stage, if the run has one and the leader can do without a follower.
    pub(super) fn begin_catching_up(&mut self, members: u16, leader: usize) -> Result<bool, Breach> {
        let is_spared =
            |node: &usize| *node != leader && self.scene().can_elect_among(members & !(1 << *node));
        let is_due = self.env.deployment.catch_up_bytes > 0 && !self.faults.load.is_done;
        let Some(follower) = nodes_of(members).find(is_spared).filter(|_| is_due) else { return Ok(false) };
        let cycle = self.scene().cycle().max(1);
        let allowed = window(self.scene()) / SHARE;
        let offer =
            allowed.min(OFFER_BYTES_MAX / transfer_cycles(self.scene())).min(OFFER_BYTES_MAX * cycle / PPM);
        // Eight arrivals a cycle, or fewer of one command each.
        let commands = (offer / ENTRY_BYTES).max(1);
        let count = commands.div_ceil(8);
        let load = &mut self.faults.load;
        load.rate = (count, filler(COMMAND_BYTES), (cycle * count / commands).max(1));
        (load.round, load.offered, load.is_done) = (load.round + 1, 0, true);
        load.filler = filler(self.env.deployment.catch_up_bytes);
        self.faults.load.stage = Some(CatchUp::new(self.scene(), follower));
        (0..self.cluster.nodes.len()).for_each(|node| self.prepare_state(node));
        self.env.trace(Some(follower), "steady writes", || format!("{commands} commands in {cycle} us"));
        self.env.machines[follower].condition.abandoned = true;
        self.crash(follower, Crash::Kill { down: None })?;
        self.env.plan(self.env.now, Event::Load { round: self.faults.load.round });
        Ok(true)
    }

    /// Takes the next step of the stage. Returns whether it is over.
    pub(super) fn has_caught_up(&mut self, members: u16) -> Result<bool, Breach> {
        let Load { stage: Some(mut stage), offered, rate: (count, _, interval), .. } = self.faults.load
        else {
            return Ok(true);
        };
        match stage.advance(self.scene(), members, offered, (count, interval))? {
            Needs::Time => {}
            Needs::Snapshots(nodes) => nodes.iter().try_for_each(|node| self.ask_for_snapshot(*node))?,
            Needs::Follower(follower) => {
                self.bring_up(follower);
                self.env.struck = self.env.now;
            }
            Needs::Nothing { snapshots } => {
                self.env.counts.tally(if snapshots == 0 { Tally::CaughtUpByLog } else { Tally::CaughtUp });
                (self.faults.load.stage, self.faults.load.round) = (None, self.faults.load.round + 1);
                return Ok(true);
            }
        }
        self.faults.load.stage = Some(stage);
        Ok(false)
    }
}

//! Runs without a choice: all clocks agree, and each message arrives at once. One opens a scripted world. Another one begins in each of
//! its states, and shows whether the cluster recovers once the faults are over. All that was under way is lost then.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use raft_core::message::Envelope;
use raft_core::{Epoch, LogId, wire};

use super::ledger::Ledger;
use super::script::{Opening, Script, Situation};
use super::server::{Fact, Hosting, INTERVALS, Server};
use super::{Bounds, Broken, Cue, Event};

/// A cluster must have recovered after so many election timeouts. A leader without a state takes eight to give up.
const TIMEOUTS_MAX: u64 = 30;
/// With more elections in one run, the leadership goes round for ever.
const ELECTIONS_MAX: u32 = 8;
/// With more messages at one instant, the servers never stop answering each other.
const MESSAGES_MAX: usize = 1_000;

/// The servers of a run.
pub(super) struct Calm<'a> {
    script: &'a Script,
    bounds: Bounds,
    pub(super) servers: Vec<Server>,
    pub(super) ledger: Ledger,
    pub(super) reached: BTreeSet<Situation>,
    network: VecDeque<Envelope>,
    away: Vec<usize>,
    is_cut: bool,
    elections: u32,
    /// The commands of this run, each with its epoch.
    commands: Vec<(Epoch, LogId)>,
}

impl<'a> Calm<'a> {
    pub(super) fn new(script: &'a Script, bounds: Bounds, servers: Vec<Server>, ledger: Ledger) -> Calm<'a> {
        let (reached, network, away, commands) = Default::default();
        Calm {
            script,
            bounds,
            servers,
            ledger,
            reached,
            network,
            away,
            is_cut: false,
            elections: 0,
            commands,
        }
    }

    /// Founds the cluster, elects n1, and plays the opening.
    pub(super) fn open(script: &'a Script, hosting: &Arc<Hosting>) -> Result<Calm<'a>, Broken> {
        let bounds = hosting.bounds;
        let mut calm = Calm::new(script, bounds, Server::found_all(hosting)?, Ledger::default());
        let starts = bounds.servers().map(|number| Opening::Do(number + 1, Cue::Tick));
        for step in starts.chain([Opening::Do(1, Cue::Timer)]).chain(script.opening.iter().copied()) {
            match step {
                Opening::Do(server, cue) if calm.cue(server - 1, cue)? => {}
                Opening::Do(server, cue) => {
                    return Err(Broken::new("vacuity", format!("not possible at n{server}: {cue}")));
                }
                Opening::Away(server) => calm.away.push(server - 1),
                Opening::Pass(intervals) => (0..intervals).try_for_each(|_| calm.pass())?,
            }
        }
        Ok(calm)
    }

    /// Lets time pass until one cluster is left, and all its members are whole and have applied a new command.
    pub(super) fn recover(&mut self) -> Result<(), Broken> {
        self.is_cut = self.script.stays_cut;
        if let Some(last) = self.up().last().filter(|_| self.script.has_client) {
            self.cue(last, Cue::Wake)?;
        }
        for _ in 0..TIMEOUTS_MAX * INTERVALS {
            for number in self.bounds.servers() {
                let raft = &self.servers[number].raft;
                let is_own =
                    |(epoch, id): &(Epoch, LogId)| (*epoch, id.term) == (raft.identity().epoch, raft.term());
                // The client does not know the leader: it must be woken by its followers.
                if raft.is_leader() && !raft.is_quiet() && !self.commands.iter().any(is_own) {
                    self.cue(number, Cue::Propose)?;
                }
            }
            if self.has_recovered() {
                return Ok(());
            }
            self.pass()?;
        }
        let committing = self.up().filter(|number| self.has_command(*number));
        let epochs: BTreeSet<Epoch> = committing.map(|number| self.servers[number].epoch()).collect();
        if epochs.len() > 1 {
            return Err(Broken::new("epoch", "two clusters keep running, and both commit".to_owned()));
        }
        let waits = self
            .up()
            .map(|number| format!("n{} waits for {}", number + 1, self.servers[number].raft.waits_for()));
        let waits = waits.collect::<Vec<_>>().join(", ");
        let what = format!("the cluster has not recovered after {TIMEOUTS_MAX} election timeouts: {waits}");
        Err(Broken::new("liveness", what))
    }

    fn up(&self) -> impl Iterator<Item = usize> {
        self.bounds.servers().filter(|number| !self.servers[*number].is_down)
    }

    fn has_command(&self, number: usize) -> bool {
        let server = &self.servers[number];
        let (log, applied) = (server.log(), server.applied());
        self.commands.iter().any(|(epoch, id)| {
            *epoch == server.epoch()
                && applied >= Some(id.index)
                && log.get(id.index.0 as usize - 1) == Some(&id.term)
        })
    }

    fn has_recovered(&self) -> bool {
        let mut up = self.up().map(|number| &self.servers[number].raft);
        let Some(leader) = up.find(|raft| raft.is_leader()) else { return false };
        let members = leader.configuration();
        // A member that is down keeps its cluster awake.
        let is_up = |member| self.up().any(|number| self.servers[number].raft.identity().member == member);
        let must_sleep = self.script.quiesces && members.members().all(is_up);
        let is_whole = |number: usize| {
            let raft = &self.servers[number].raft;
            let is_removed = !members.names(raft.identity().member);
            let is_done =
                self.has_command(number) && !raft.status().abstaining && (raft.is_quiet() || !must_sleep);
            raft.identity().epoch == leader.identity().epoch && (is_removed || is_done)
        };
        !members.is_joint() && members.is_voter(leader.identity().member) && self.up().all(is_whole)
    }

    /// A heartbeat interval passes.
    fn pass(&mut self) -> Result<(), Broken> {
        for cue in [Cue::Wait, Cue::Tick] {
            for number in self.bounds.servers() {
                if !self.away.contains(&number) {
                    self.cue(number, cue)?;
                }
            }
        }
        Ok(())
    }

    /// A cue, and all messages that follow. Returns whether it was possible.
    fn cue(&mut self, number: usize, cue: Cue) -> Result<bool, Broken> {
        let is_possible = self.step(number, Event::Cue(cue))?;
        for _ in 0..MESSAGES_MAX {
            let Some(envelope) = self.network.pop_front() else { return Ok(is_possible) };
            let Some(to) = self.bounds.number_of(envelope.to) else { continue };
            let is_lost = self.away.contains(&to) || (self.is_cut && self.script.cuts(&envelope));
            if !is_lost {
                self.step(to, Event::Receive(&wire::to_bytes(&envelope)))?;
            }
        }
        Err(Broken::new("busy-loop", format!("the servers send {MESSAGES_MAX} messages, and no time passes")))
    }

    fn step(&mut self, number: usize, event: Event<&[u8]>) -> Result<bool, Broken> {
        let Some((server, effects)) = self.servers[number].step(event)? else {
            return Ok(false);
        };
        let log = if effects.facts.is_empty() { Vec::new() } else { server.log() };
        for fact in &effects.facts {
            self.ledger.note_in(server.epoch(), number, &log, fact)?;
            self.elections += u32::from(matches!(fact, Fact::Elected(_)));
            if let Fact::Proposed(index) = *fact {
                self.commands.push((server.epoch(), LogId { term: server.raft.term(), index }));
            }
        }
        if self.elections > ELECTIONS_MAX {
            let what = format!("the leader keeps changing: {} elections without a fault", self.elections);
            return Err(Broken::new("needless-election", what));
        }
        self.servers[number] = server;
        self.reached.extend(effects.reached);
        if !self.away.contains(&number) {
            self.network.extend(effects.sent);
        }
        Ok(true)
    }
}

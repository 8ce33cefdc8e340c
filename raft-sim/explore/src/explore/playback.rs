//! Plays the steps that a search found: again, one after the other, and with a record of everything that happens.

use std::collections::BTreeSet;

use raft_core::message::Envelope;
use raft_core::{Term, wire};
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::run::RunReport;
use raft_sim_world::trace::{Arrival, Facts, Record, Trace, What};
use serde::{Deserialize, Serialize};

use super::ledger::{Ledger, check_logs};
use super::search::Found;
use super::server::{Effects, Fact, Hosting, Server};
use super::{Act, Bounds, Broken, Event};

/// Microseconds between two steps in the record. The clocks of the servers have no common time.
const BETWEEN_STEPS: u64 = 1_000;

/// The sequence of steps that leads to a state that a search found. `cargo xtask explore` writes it as JSON, and
/// `cargo xtask replay` reads it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Path {
    /// The bounds of the search that found the path.
    pub explored: Bounds,
    /// The steps, in their order.
    pub steps: Vec<Step>,
}

/// One step of a path.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Step {
    /// The server to which it happens, counted from 1.
    pub server: u8,
    /// What happens. Messages are numbered from 0 in the order in which they were sent.
    pub event: Event<u32>,
}

impl Path {
    /// The path to a violation. The search gives some answers at once and has no steps for them; those that the path needs become steps.
    pub(super) fn to(found: &Found, bounds: &Bounds) -> Result<Path, Broken> {
        let mut stage = Stage::new(*bounds, false)?;
        // Each step with the messages that it sent, and whether it is an answer.
        let mut taken = Vec::new();
        for (server, act) in &found.steps {
            let Act::Event(event) = act else { unreachable!("only a script has cues") };
            let before = stage.sent.len();
            // The last step breaks a rule.
            let _ = stage.take(*server, event.clone().map(|message| stage.number_of(*server, &message)));
            taken.push((*server, event.clone(), stage.letters(before), false));
            while let Some((server, message)) = stage.unanswered() {
                let before = stage.sent.len();
                stage.take(server, Event::Receive(stage.number_of(server, &message)))?;
                taken.push((server, Event::Receive(message), stage.letters(before), true));
            }
        }
        let mut needed = BTreeSet::new();
        let mut kept = Vec::new();
        for (server, event, sent, is_answer) in taken.into_iter().rev() {
            if !is_answer || sent.iter().any(|letter| needed.contains(letter)) {
                if let Event::Receive(message) = &event {
                    needed.insert((server, message.clone()));
                }
                kept.push((server, event));
            }
        }
        let mut stage = Stage::new(*bounds, false)?;
        let mut steps = Vec::new();
        for (server, event) in kept.into_iter().rev() {
            let event = event.map(|message| stage.number_of(server, &message));
            steps.push(Step { server: server as u8 + 1, event });
            let _ = stage.take(server, event);
        }
        Ok(Path { explored: *bounds, steps })
    }

    /// Replays the steps, and returns a report with the trace.
    ///
    /// # Errors
    /// If a step is not possible, because the file was edited or the core has changed since the search.
    pub fn replay(&self) -> Result<RunReport, String> {
        self.explored.validate()?;
        let mut stage = Stage::new(self.explored, true).map_err(|broken| broken.what)?;
        let mut failure = None;
        for (number, step) in (1..).zip(&self.steps) {
            let impossible = |why: &str| {
                format!("step {number} is not possible any more: {why}; search again with `explore`")
            };
            let server = usize::from(step.server).wrapping_sub(1);
            if !self.explored.servers().contains(&server) {
                return Err(impossible("there is no such server"));
            }
            if let Event::Receive(message) = step.event
                && stage.sent.get(message as usize).is_none_or(|sent| sent.to != server)
            {
                return Err(impossible(&format!("message {message} was not sent to n{}", step.server)));
            }
            match stage.take(server, step.event) {
                Ok(true) => {}
                Ok(false) => return Err(impossible(&format!("n{} can't do that there", step.server))),
                Err(Broken { oracle, what }) => {
                    let kind = if oracle == "panic" { FailureKind::Panic } else { FailureKind::Invariant };
                    failure = Some(Failure::new(kind, oracle, what));
                    break;
                }
            }
        }
        Ok(stage.report(failure))
    }
}

#[cfg(test)]
impl Path {
    /// The digests of the servers at the end.
    pub(super) fn digests(&self) -> Result<Vec<u128>, Broken> {
        let mut stage = Stage::new(self.explored, false)?;
        for step in &self.steps {
            stage.take(usize::from(step.server) - 1, step.event)?;
        }
        Ok(stage.servers.iter().map(Server::digest).collect())
    }
}

/// A message: its receiver, and its bytes.
type Letter = (usize, Vec<u8>);

/// A message that was sent.
struct Sent {
    from: usize,
    to: usize,
    bytes: Vec<u8>,
    is_received: bool,
}

/// The servers, while steps are taken.
#[derive(Default)]
struct Stage {
    bounds: Bounds,
    servers: Vec<Server>,
    ledger: Ledger,
    sent: Vec<Sent>,
    steps: u64,
    trace: Trace,
}

impl Stage {
    fn new(bounds: Bounds, is_recorded: bool) -> Result<Stage, Broken> {
        let servers = Server::found_all(&bounds, &Hosting::new(&bounds, None))?;
        Ok(Stage { bounds, servers, trace: Trace::new(is_recorded), ..Stage::default() })
    }

    /// The number of a message that was sent.
    fn number_of(&self, to: usize, bytes: &[u8]) -> u32 {
        let place = self.sent.iter().position(|sent| sent.to == to && sent.bytes == bytes);
        place.expect("it was sent before it is received") as u32
    }

    /// The messages that were sent since there were so many, with their receivers.
    fn letters(&self, since: usize) -> Vec<Letter> {
        self.sent[since..].iter().map(|sent| (sent.to, sent.bytes.clone())).collect()
    }

    /// A message whose receiver would answer something new, and would be the same as before.
    fn unanswered(&self) -> Option<Letter> {
        let known: BTreeSet<Letter> = self.letters(0).into_iter().collect();
        for (to, message) in &known {
            let server = &self.servers[*to];
            // Whoever breaks a rule gives no answer.
            let Ok(Some((after, effects))) = server.step(Act::Event(Event::Receive(message)), &self.bounds)
            else {
                continue;
            };
            let is_new = |envelope: &Envelope| {
                let letter = |to| (to, wire::to_bytes(envelope));
                self.bounds.number_of(envelope.to).is_some_and(|to| !known.contains(&letter(to)))
            };
            let is_answer = effects.facts.is_empty() && effects.sent.iter().any(is_new);
            if is_answer && after.digest() == server.digest() {
                return Some((*to, message.clone()));
            }
        }
        None
    }

    /// Takes a step. Returns false if the server can't take it.
    fn take(&mut self, number: usize, event: Event<u32>) -> Result<bool, Broken> {
        self.steps += 1;
        self.record_event(number, event);
        let before = self.servers[number].clone();
        let stepped =
            before.step(Act::Event(event.map(|message| &*self.sent[message as usize].bytes)), &self.bounds);
        let Some((after, effects)) = stepped? else { return Ok(false) };
        self.servers[number] = after;
        if event.is_start() {
            self.ledger.restarted(number);
            self.record_start(number);
        }
        self.record_effects(number, &effects);
        let log = self.servers[number].log();
        if log != before.log() {
            let others = self.bounds.servers().filter(|other| *other != number);
            others.into_iter().try_for_each(|other| check_logs(&log, &self.servers[other].log()))?;
        }
        effects.facts.iter().try_for_each(|fact| self.ledger.note(number, &log, fact))?;
        if self.bounds.keeps_copies() {
            let logs: Vec<Vec<Term>> = self.servers.iter().map(Server::log).collect();
            self.ledger.check_copies(logs.iter().map(Vec::as_slice))?;
        }
        Ok(true)
    }

    fn record(&mut self, number: usize, what: What) {
        if self.trace.is_on() {
            let (event, node) = (self.steps, Some(number as u8 + 1));
            self.trace.add(Record { event, time: event * BETWEEN_STEPS, node, what });
        }
    }

    fn record_event(&mut self, number: usize, event: Event<u32>) {
        let note = |about| What::Note { about, detail: String::new() };
        let asks = |asks: &str| What::Requested { client: 0, asks: asks.to_owned() };
        let what = match event {
            Event::Receive(message) => {
                let sent = &mut self.sent[message as usize];
                let how = if sent.is_received { Arrival::Again } else { Arrival::OnTime };
                sent.is_received = true;
                What::Received { message, from: sent.from as u8 + 1, how }
            }
            Event::Timer => note("its next timer ends"),
            Event::Silence => note("it has heard no leader for an election timeout"),
            Event::Propose => asks("a command"),
            Event::Read => asks("a read"),
            Event::Change => note("an operator changes the members"),
            Event::Synced => note("its disk has synced what was under way"),
            Event::Damage(sector) | Event::Blank(sector) => {
                let place = self.servers[number].place_of(sector);
                let detail = place.map(|(file, offset)| format!("{file} at byte {offset}"));
                What::Note { about: "a sector of its disk is damaged", detail: detail.unwrap_or_default() }
            }
            Event::Restart(kept) => {
                let (sectors, names) = self.servers[number].lost_by_crash(kept);
                What::PowerLost { sectors, names }
            }
        };
        self.record(number, what);
    }

    fn record_start(&mut self, number: usize) {
        self.trace.forget(number);
        let status = self.servers[number].raft().status();
        let boot = self.servers[number].raft().boot().0;
        self.record(number, What::Started { torn: 0, damaged: None });
        self.record(number, What::Recovered { boot, term: status.term.0, last: status.last.index.0 });
    }

    fn record_effects(&mut self, number: usize, effects: &Effects) {
        if self.trace.is_on() {
            for change in self.trace.changes(number, self.servers[number].raft()) {
                self.record(number, change);
            }
        }
        for fact in &effects.facts {
            match fact {
                Fact::Applied(index, digest) => {
                    let command = format!("{digest:016x}");
                    self.record(number, What::Applied { index: index.0, command });
                }
                Fact::Answered(_, index) => {
                    let answer = format!("the state after entry {index}");
                    self.record(number, What::Answered { client: 0, answer });
                }
                Fact::Lost(entry) => {
                    let answer = format!("the command at {entry} is lost");
                    self.record(number, What::Answered { client: 0, answer });
                }
                Fact::Elected(_)
                | Fact::Committed(..)
                | Fact::Asked(_)
                | Fact::Restored(_)
                | Fact::Proposed(_)
                | Fact::Met => {}
            }
        }
        for envelope in &effects.sent {
            let Some(to) = self.bounds.number_of(envelope.to) else { continue };
            let message = self.sent.len() as u32;
            let facts = Facts::of(&envelope.message);
            self.record(number, What::Sent { message, to: to as u8 + 1, facts });
            self.sent.push(Sent { from: number, to, bytes: wire::to_bytes(envelope), is_received: false });
        }
    }

    fn report(mut self, failure: Option<Failure>) -> RunReport {
        if let Some(Failure { kind, oracle, what }) = &failure {
            let what = What::Failed { failure: *kind, oracle: oracle.clone(), found: what.clone() };
            let event = self.steps;
            self.trace.add(Record { event, time: event * BETWEEN_STEPS, node: None, what });
        }
        let spares = self.bounds.servers().len() as u8 - self.bounds.voters;
        RunReport::of_steps((self.bounds.voters, spares), self.trace, failure)
    }
}

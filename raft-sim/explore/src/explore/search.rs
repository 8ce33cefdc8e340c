//! The search: breadth first, so that the first violation that it finds needs the fewest steps.
//!
//! Servers share nothing, and a step of one depends on its state and the event alone. So the production core performs each distinct step
//! once, and its result is kept. A state of the cluster is a few numbers: which state each server is in, which messages were sent to it, and
//! what the rules remember.
//!
//! Messages stay in the network for ever. They may arrive at any moment, any number of times, in any order, or never. So the search needs no
//! steps that lose, repeat or delay one, and three facts make it small:
//!
//! - More messages never make less possible. So a state is skipped if one with the same servers, and with all its messages, is known.
//! - Servers that have changed places can do the same as before: see `symmetry.rs`.
//! - A server that answers a message, and is then the same as before, loses nothing. So all such answers are given at once. They are no steps,
//!   and appear in a counterexample only where a server receives them.

mod cues;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use indexmap::{IndexMap, IndexSet};
use raft_core::message::{Envelope, Message};
use raft_core::{Term, wire};
use raft_sim_world::trace::Facts;

use super::calm::Calm;
use super::ledger::{Ledger, check_logs};
use super::script::{Script, Situation};
use super::server::{Fact, Hosting, Server};
use super::symmetry::{IDENTITY, Permutation, permutations};
use super::{Bounds, Broken, Cue, Event, SERVERS_MAX};

type Hasher = foldhash::fast::FixedState;
type Set<T> = IndexSet<T, Hasher>;
type Map<K, V> = IndexMap<K, V, Hasher>;

/// A set of messages to one server, by number in [`Search::inboxes`]. Number 0 is the empty one.
type Inbox = u32;
/// The same for the names of messages: see [`Search::view`].
type NamedInbox = Inbox;

/// A server's state, by number in [`Search::servers`], and the messages sent to it so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Place {
    server: u32,
    inbox: Inbox,
}

/// A state of the cluster.
#[derive(Clone, Copy, Debug)]
struct State {
    places: [Place; SERVERS_MAX],
    /// By number in [`Search::ledgers`].
    ledger: u32,
}

/// A state of the cluster without its messages: the names of the servers, and the ledger.
type Shape = ([u32; SERVERS_MAX], u32);
/// A state of the cluster, whatever places its servers have: the shape, and the names of the messages to each server.
type View = (Shape, [NamedInbox; SERVERS_MAX]);

/// A step of one server, and all that it changes.
#[derive(Debug)]
struct Step {
    event: Event<u32>,
    from: u32,
    to: u32,
    /// The messages that it sent to each server.
    sent: [Inbox; SERVERS_MAX],
    facts: Vec<Fact>,
    reached: Vec<Situation>,
}

/// One distinct state of a server.
#[derive(Debug)]
struct Known {
    server: Server,
    log: Vec<Term>,
    /// Its name after each way to change places.
    names: Vec<u32>,
}

/// What a server can do with its messages.
#[derive(Clone, Debug, Default)]
struct Options {
    /// The steps that change it, by number in [`Search::steps`].
    steps: Vec<u32>,
    /// What it answers without a change, to each server.
    answers: [Inbox; SERVERS_MAX],
    /// A message with which it breaks a rule.
    broken: Option<(u32, Broken)>,
}

/// How the search came to a state: from which one, and by which step of which server.
#[derive(Clone, Copy, Debug)]
struct Origin {
    state: u32,
    server: u8,
    event: Event<u32>,
}

/// A search under way.
#[derive(Default)]
pub(super) struct Search {
    bounds: Bounds,
    hosting: Arc<Hosting>,
    /// The situations that some step has reached.
    pub(super) reached: BTreeSet<Situation>,
    /// The servers, and the number of committed entries, from which a calm run has succeeded.
    calmed: Set<([u32; SERVERS_MAX], usize)>,
    /// By the hash of each state.
    servers: Map<u128, Known>,
    /// Messages as they are on the wire. For each one, its name after each way to change places.
    messages: Map<Vec<u8>, Vec<u32>>,
    /// Numbers of messages, ascending.
    inboxes: Set<Vec<u32>>,
    unions: Map<(Inbox, Inbox), Inbox>,
    ledgers: Set<Ledger>,
    steps: Vec<Step>,
    /// The step of a server, by its state and the event. None if the event has no effect, or leads out of the bounds.
    performed: Map<(u32, Event<u32>), Result<Option<u32>, Broken>>,
    options: Map<Place, Options>,
    /// In the order in which they were found.
    states: Vec<State>,
    /// For each shape, the messages in each of its states.
    shapes: Map<Shape, Vec<[NamedInbox; SERVERS_MAX]>>,
    /// The ways in which the servers may change places.
    permutations: Vec<Permutation>,
    /// The digests of servers and messages, which do not depend on the places of servers. A name is a number in this set.
    names: Set<u128>,
    /// By inbox and way to change places.
    named_inboxes: Map<(Inbox, usize), NamedInbox>,
    /// By ledger and way to change places.
    permuted_ledgers: Map<(u32, usize), u32>,
    origins: Vec<Origin>,
    expanded: usize,
    /// The number of steps to the states that are expanded now, and the first state that needs one more.
    depth: u32,
    next_depth: usize,
}

/// A shortest path to a state that violates a rule, or from which the cluster does not recover. `Display` lists its steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The rule.
    pub broken: Broken,
    /// The events after the opening of a script, each with its server. Messages are as on the wire.
    steps: Vec<(usize, Event<Vec<u8>>)>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (number, (server, event)) in (1..).zip(&self.steps) {
            let what = match event {
                Event::Cue(cue) => cue.to_string(),
                Event::Receive(bytes) => {
                    let envelope = wire::from_bytes(bytes).expect("the search has encoded it");
                    format!("from n{}: {}", envelope.from.id.0, Facts::of(&envelope.message).phrase())
                }
            };
            writeln!(f, "{number:>4}  n{}  {what}", server + 1)?;
        }
        write!(f, "      {}: {}", self.broken.oracle, self.broken.what)
    }
}

/// The progress of a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Distinct states of the cluster.
    pub states: usize,
    /// The number of states whose successors are all known.
    pub expanded: usize,
    /// The fewest steps from the beginning to a state that is not expanded.
    pub depth: u32,
    /// Distinct states of single servers.
    pub servers: usize,
    /// Distinct steps of single servers that have an effect. The production core performs each of them once.
    pub steps: usize,
    /// Distinct messages.
    pub messages: usize,
    /// About how much memory the search takes.
    pub bytes: usize,
}

/// Bytes for each state of the cluster, each state of a server, and each step of the core, as measured.
const BYTES: (usize, usize, usize) = (110, 2_500, 400);

/// How often a search says how far it is, in states.
const REPORT_EVERY: usize = 256;

impl Search {
    /// A search that begins with new servers, or after the opening of a script.
    pub(super) fn new(bounds: Bounds, script: Option<Script>) -> Result<Search, Broken> {
        let hosting = Hosting::new(bounds, script);
        let (servers, ledger, permutations) = match &hosting.script {
            None => (Server::found_all(&hosting)?, Ledger::default(), permutations(&bounds)),
            Some(script) => {
                let Calm { servers, ledger, .. } = Calm::open(script, &hosting)?;
                // A script gives each server a part of its own, so there is no symmetry.
                (servers, ledger, vec![IDENTITY])
            }
        };
        let mut search = Search { bounds, hosting, permutations, next_depth: 1, ..Search::default() };
        search.inboxes.insert(Vec::new());
        search.ledgers.insert(ledger);
        let mut state = State { places: [Place::default(); SERVERS_MAX], ledger: 0 };
        for (number, server) in servers.into_iter().enumerate() {
            state.places[number].server = search.know(server);
        }
        search.add(state, Origin { state: 0, server: 0, event: Event::Cue(Cue::Timer) });
        Ok(search)
    }

    /// Expands all states. Returns false if `goes_on` has stopped that.
    pub(super) fn run(&mut self, goes_on: &mut dyn FnMut(&Progress) -> bool) -> Result<bool, Counterexample> {
        while self.advance()? {
            if self.expanded.is_multiple_of(REPORT_EVERY) && !goes_on(&self.progress()) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn progress(&self) -> Progress {
        Progress {
            states: self.states.len(),
            expanded: self.expanded,
            depth: self.depth,
            servers: self.servers.len(),
            steps: self.steps.len(),
            messages: self.messages.len(),
            bytes: self.states.len() * BYTES.0 + self.servers.len() * BYTES.1 + self.steps.len() * BYTES.2,
        }
    }

    /// Expands one state. Returns false after the last one.
    pub(super) fn advance(&mut self) -> Result<bool, Counterexample> {
        let Some(state) = self.states.get(self.expanded).copied() else { return Ok(false) };
        if self.expanded == self.next_depth {
            (self.depth, self.next_depth) = (self.depth + 1, self.states.len());
        }
        let is_midway = self.follow_script(&state)?;
        for number in self.bounds.servers().filter(|_| !is_midway) {
            let options = self.options_of(state.places[number]).clone();
            if let Some((message, broken)) = options.broken {
                return Err(self.found(broken, number, Event::Receive(message)));
            }
            for step in options.steps {
                self.take(&state, number, step, None)?;
            }
            for cue in self.cues_within_bounds(&state, number) {
                self.take_event(&state, number, Event::Cue(cue), None)?;
            }
        }
        self.expanded += 1;
        Ok(true)
    }

    /// The cues that the bounds still allow. A scripted model has none.
    fn cues_within_bounds(&self, state: &State, number: usize) -> Vec<Cue> {
        let server = self.server(state, number);
        let mut cues = vec![Cue::Timer, Cue::LeaderTimeout, Cue::Propose, Cue::Read, Cue::Replace];
        cues.extend(server.is_writing().then_some(Cue::Synced));
        cues.extend(server.crash_points().map(Cue::Restart));
        if self.bounds.damages > 0 {
            cues.extend(server.sectors().flat_map(|sector| [Cue::Damage(sector), Cue::Blank(sector)]));
        }
        let (spent, most) = (self.ledgers[state.ledger as usize].spent, self.bounds.budgets());
        cues.retain(|cue| cue.budget().is_none_or(|budget| spent[budget] < most[budget]));
        cues
    }

    fn server(&self, state: &State, number: usize) -> &Server {
        &self.servers[state.places[number].server as usize].server
    }

    /// Adds the state after an event, if the event has an effect.
    fn take_event(
        &mut self,
        state: &State,
        number: usize,
        event: Event<u32>,
        part: Option<usize>,
    ) -> Result<(), Counterexample> {
        let step = self
            .step(state.places[number].server, event)
            .map_err(|broken| self.found(broken, number, event))?;
        step.map_or(Ok(()), |step| self.take(state, number, step, part))
    }

    /// What a server can do with its messages.
    fn options_of(&mut self, place: Place) -> &Options {
        if !self.options.contains_key(&place) {
            let mut options = Options::default();
            for message in self.inboxes[place.inbox as usize].clone() {
                let step = match self.step(place.server, Event::Receive(message)) {
                    Ok(Some(step)) => step,
                    Ok(None) => continue,
                    Err(broken) => {
                        options.broken = Some((message, broken));
                        break;
                    }
                };
                let Step { to, sent, ref facts, .. } = self.steps[step as usize];
                if to != place.server || !facts.is_empty() {
                    options.steps.push(step);
                    continue;
                }
                for (answers, sent) in options.answers.iter_mut().zip(sent) {
                    *answers = self.union(*answers, sent);
                }
            }
            self.options.insert(place, options);
        }
        &self.options[&place]
    }

    /// The step of a server at an event. None if the event has no effect, or leads out of the bounds.
    fn step(&mut self, server: u32, event: Event<u32>) -> Result<Option<u32>, Broken> {
        let key = (server, event);
        if !self.performed.contains_key(&key) {
            let step = self.perform(server, event);
            self.performed.insert(key, step);
        }
        self.performed[&key].clone()
    }

    /// Lets the core perform a step.
    fn perform(&mut self, from: u32, event: Event<u32>) -> Result<Option<u32>, Broken> {
        let server = &self.servers[from as usize].server;
        let stepped = server.step(event.map(|message| self.bytes_of(message)));
        let Some((server, effects)) = stepped? else { return Ok(None) };
        let is_beyond = |envelope: &Envelope| matches!(&envelope.message, Message::Heartbeat(m) if m.round.0 > self.bounds.rounds.into());
        if server.raft.term().0 > self.bounds.terms.into() || effects.sent.iter().any(is_beyond) {
            return Ok(None);
        }
        let to = self.know(server);
        let mut sent = [0; SERVERS_MAX];
        for envelope in &effects.sent {
            self.post(envelope, &mut sent);
        }
        // A script must get past its cue, even if that changes nothing.
        let is_scripted = self.hosting.script.is_some() && matches!(event, Event::Cue(_));
        if !is_scripted && to == from && sent == [0; SERVERS_MAX] && effects.facts.is_empty() {
            return Ok(None);
        }
        self.steps.push(Step { event, from, to, sent, facts: effects.facts, reached: effects.reached });
        Ok(Some(self.steps.len() as u32 - 1))
    }

    /// The number of a server's state.
    fn know(&mut self, server: Server) -> u32 {
        let entry = self.servers.entry(server.digest_at(IDENTITY));
        let number = entry.index();
        entry.or_insert_with(|| {
            let digests = self.permutations.iter().map(|permutation| server.digest_at(*permutation));
            let names = digests.map(|digest| self.names.insert_full(digest).0 as u32).collect();
            Known { log: server.log(), names, server }
        });
        number as u32
    }

    fn bytes_of(&self, message: u32) -> &[u8] {
        self.messages.get_index(message as usize).expect("a number is given to a known message").0
    }

    fn post(&mut self, envelope: &Envelope, sent: &mut [Inbox; SERVERS_MAX]) {
        let is_cut = self.hosting.script.as_ref().is_some_and(|script| script.cuts(envelope));
        if let Some(to) = self.bounds.number_of(envelope.to).filter(|_| !is_cut) {
            let entry = self.messages.entry(wire::to_bytes(envelope));
            let message = entry.index() as u32;
            entry.or_insert_with(|| {
                let digests =
                    self.permutations.iter().map(|places| self.hosting.message_digest_at(envelope, *places));
                digests.map(|digest| self.names.insert_full(digest).0 as u32).collect()
            });
            let alone = self.inboxes.insert_full(vec![message]).0 as Inbox;
            sent[to] = self.union(sent[to], alone);
        }
    }

    fn union(&mut self, one: Inbox, other: Inbox) -> Inbox {
        if one == other || other == 0 {
            return one;
        }
        if let Some(known) = self.unions.get(&(one, other)) {
            return *known;
        }
        let mut messages = [&*self.inboxes[one as usize], &*self.inboxes[other as usize]].concat();
        messages.sort_unstable();
        messages.dedup();
        let union = self.inboxes.insert_full(messages).0 as Inbox;
        self.unions.insert((one, other), union);
        union
    }

    /// Adds the state after a step of one server. `part` is the part of the script whose cue it is.
    fn take(
        &mut self,
        state: &State,
        number: usize,
        step: u32,
        part: Option<usize>,
    ) -> Result<(), Counterexample> {
        let event = self.steps[step as usize].event;
        let mut next = *state;
        next.places[number].server = self.steps[step as usize].to;
        self.deliver(&mut next, self.steps[step as usize].sent);
        next.ledger =
            self.check(&next, number, step, part).map_err(|broken| self.found(broken, number, event))?;
        self.reached.extend(&self.steps[step as usize].reached);
        self.answer(&mut next);
        self.add(next, Origin { state: self.expanded as u32, server: number as u8, event });
        Ok(())
    }

    /// Adds a state, unless a known one can do all that it can. The known one needs no more steps for it, because it was found earlier.
    fn add(&mut self, state: State, origin: Origin) {
        let (shape, inboxes) = self.view(&state);
        let mut same = std::mem::take(self.shapes.entry(shape).or_default());
        let is_known = same.iter().any(|known| {
            let mut pairs = known.iter().zip(inboxes);
            pairs.all(|(known, new)| self.union(*known, new) == *known)
        });
        if !is_known {
            same.push(inboxes);
            self.states.push(state);
            self.origins.push(origin);
        }
        self.shapes[&shape] = same;
    }

    /// How a state looks from the place that makes it smallest. So two states in which the servers only have other places look alike.
    fn view(&mut self, state: &State) -> View {
        let shapes: Vec<Shape> = (0..self.permutations.len()).map(|way| self.shape_at(state, way)).collect();
        let smallest = shapes.iter().min().copied().unwrap_or_default();
        let ways = (0..shapes.len()).filter(|way| shapes[*way] == smallest);
        let views = ways.map(|way| (smallest, self.inboxes_at(state, way)));
        views.min().unwrap_or_default()
    }

    /// The shape of a state whose servers have changed places in this way.
    fn shape_at(&mut self, state: &State, way: usize) -> Shape {
        let mut names = [0; SERVERS_MAX];
        for number in self.bounds.servers() {
            let server = &self.servers[state.places[number].server as usize];
            names[usize::from(self.permutations[way][number])] = server.names[way];
        }
        let key = (state.ledger, way);
        if !self.permuted_ledgers.contains_key(&key) {
            let ledger = self.ledgers[state.ledger as usize].permuted(&self.permutations[way]);
            self.permuted_ledgers.insert(key, self.ledgers.insert_full(ledger).0 as u32);
        }
        (names, self.permuted_ledgers[&key])
    }

    /// The messages to each server, if all have changed places in this way.
    fn inboxes_at(&mut self, state: &State, way: usize) -> [NamedInbox; SERVERS_MAX] {
        let mut named = [0; SERVERS_MAX];
        for number in self.bounds.servers() {
            named[usize::from(self.permutations[way][number])] = self.named(state.places[number].inbox, way);
        }
        named
    }

    fn named(&mut self, inbox: Inbox, way: usize) -> NamedInbox {
        let key = (inbox, way);
        if !self.named_inboxes.contains_key(&key) {
            let messages = &self.inboxes[inbox as usize];
            let mut names: Vec<u32> = messages.iter().map(|it| self.messages[*it as usize][way]).collect();
            names.sort_unstable();
            self.named_inboxes.insert(key, self.inboxes.insert_full(names).0 as Inbox);
        }
        self.named_inboxes[&key]
    }

    /// Puts messages into the inboxes. Returns whether any of them is new.
    fn deliver(&mut self, state: &mut State, sent: [Inbox; SERVERS_MAX]) -> bool {
        let before = state.places;
        for (place, sent) in state.places.iter_mut().zip(sent) {
            place.inbox = self.union(place.inbox, sent);
        }
        state.places != before
    }

    /// Lets all servers answer what leaves them as they are, until there is nothing new to answer.
    fn answer(&mut self, state: &mut State) {
        let mut is_new = true;
        while is_new {
            is_new = false;
            for number in self.bounds.servers() {
                let answers = self.options_of(state.places[number]).answers;
                is_new |= self.deliver(state, answers);
            }
        }
    }

    /// Checks the rules after a step. Returns what they remember now.
    fn check(&mut self, next: &State, number: usize, step: u32, part: Option<usize>) -> Result<u32, Broken> {
        let Step { event, from, to, ref facts, .. } = self.steps[step as usize];
        let log = &self.servers[to as usize].log;
        let log_of = |number: usize| &*self.servers[next.places[number].server as usize].log;
        let is_log_new = *log != self.servers[from as usize].log;
        let epoch_of = |number: usize| self.server(next, number).epoch();
        let epoch = epoch_of(number);
        if is_log_new {
            let mut others =
                self.bounds.servers().filter(|other| *other != number && epoch_of(*other) == epoch);
            others.try_for_each(|other| check_logs(log, log_of(other)))?;
        }
        let mut ledger = Cow::Borrowed(&self.ledgers[next.ledger as usize]);
        if let Some(part) = part {
            ledger.to_mut().cued[part] += 1;
        } else if let Event::Cue(cue) = event
            && let Some(budget) = cue.budget()
        {
            ledger.to_mut().spent[budget] += 1;
        }
        if event.is_start() {
            ledger.to_mut().restarted(number);
        }
        facts.iter().try_for_each(|fact| ledger.to_mut().note_in(epoch, number, log, fact))?;
        if (is_log_new || !facts.is_empty()) && self.bounds.keeps_copies() && self.hosting.script.is_none() {
            ledger.check_copies(self.bounds.servers().map(log_of))?;
        }
        match ledger {
            Cow::Borrowed(_) => Ok(next.ledger),
            Cow::Owned(ledger) => Ok(self.ledgers.insert_full(ledger).0 as u32),
        }
    }

    /// The steps from the beginning through this event, which breaks a rule.
    fn found(&self, broken: Broken, server: usize, event: Event<u32>) -> Counterexample {
        let mut found = self.found_here(broken);
        found.steps.push((server, event.map(|message| self.bytes_of(message).to_vec())));
        found
    }

    /// The steps from the beginning to the state that is expanded now.
    fn found_here(&self, broken: Broken) -> Counterexample {
        let bytes = |message: u32| self.bytes_of(message).to_vec();
        let mut steps = Vec::new();
        let mut at = self.expanded;
        while at != 0 {
            let Origin { state, server, event } = self.origins[at];
            steps.push((server.into(), event.map(bytes)));
            at = state as usize;
        }
        steps.reverse();
        Counterexample { broken, steps }
    }
}

#[cfg(test)]
mod tests;

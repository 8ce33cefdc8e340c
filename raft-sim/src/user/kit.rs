//! The user's clients and rules in a run: records what clients see and what replicas apply, and judges it.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raft_check::{Outcome, ProcessId, Stamp};
use raft_core::replica::erased::{check_response, check_types, encode_command};
use raft_sim_oracles::failure::panic_message;
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::draw::Draw;
use raft_sim_world::machine::Machine;
use raft_sim_world::workload::{Answer, AnswerOf, Ask, AskOf, OperationHandle};

use super::calls::{call, take_panicked};
use super::clients::{Clients, Operation};
use super::history::Log;
use super::order::{Itself, Misfit, Specified, check_order};
use super::panics::place;
use super::replay::{is_determined, replay, short};
use super::watched::{Numbered, Seen, Step, Watched};

/// How many different queries are asked again when a log is replayed.
const QUERIES: usize = 8;

/// A copy of a store takes long, so a replay makes so many times fewer.
const STORE_STRIDE: usize = 64;

/// A rule about the states of all replicas. The reason in its error may be empty.
pub(super) type Invariant<S> = Arc<dyn Fn(&[&S]) -> Result<(), String> + Send + Sync>;

/// Checks what clients saw against a specification.
pub(super) type Specification<S> = Arc<dyn Fn(&[Operation<S>], &Log<S>) -> Result<(), Misfit> + Send + Sync>;

/// The rules of the user, by name.
#[derive(Clone)]
pub(super) struct Rules<S: Machine> {
    pub(super) invariants: Vec<(String, Invariant<S>)>,
    pub(super) specifications: Vec<Specification<S>>,
    /// The names of the rules that are turned off, of the user or of the simulator.
    pub(super) off: Vec<String>,
    /// Becomes true when a client gets the response to a command. Each run has its own: see `Check::requiring_commands`.
    pub(super) has_response: Arc<AtomicBool>,
}

impl<S: Machine> Rules<S> {
    pub(super) fn none() -> Rules<S> {
        Rules {
            invariants: Vec::new(),
            specifications: Vec::new(),
            off: Vec::new(),
            has_response: Arc::default(),
        }
    }

    pub(super) fn is_off(&self, name: &str) -> bool {
        self.off.iter().any(|off| off == name)
    }

    /// A verdict, unless its rule is off.
    fn heed(&self, verdict: Result<(), Failure>) -> Result<(), Failure> {
        verdict.or_else(|failure| if self.is_off(&failure.oracle) { Ok(()) } else { Err(failure) })
    }
}

/// A specification from its first state, and a function that says whether an answer is right.
pub(super) fn specification<S: Machine, T: Clone + Send + Sync + 'static>(
    state: T,
    step: impl Fn(&mut T, &AskOf<S>, Option<&AnswerOf<S>>) -> bool + Send + Sync + 'static,
) -> Specification<S> {
    Arc::new(move |operations, log| {
        check_order(operations, log, Specified::<S, T> { state: state.clone(), step: &step })
    })
}

/// The clients' side of a run with the user's state machine.
#[derive(Clone)]
pub(super) struct Kit<S: Machine, C> {
    pub(super) prototype: S,
    pub(super) has_store: bool,
    clients: C,
    rules: Rules<S>,
    /// How much longer commands and states are than usual.
    scale: u64,
    /// The client that asks at present.
    asking: u32,
    /// By operation: its client.
    callers: Vec<u32>,
    operations: Vec<Operation<S>>,
    log: Log<S>,
}

impl<S: Machine, C: Clients<S>> Kit<S, C> {
    pub(super) fn new(mut prototype: S, clients: C, rules: Rules<S>, scale: u64) -> Kit<S, C> {
        Kit {
            has_store: prototype.store().is_some(),
            prototype,
            clients,
            rules,
            scale,
            asking: 0,
            callers: Vec::new(),
            operations: Vec::new(),
            log: Log::new(),
        }
    }

    fn numbered(&self, ask: AskOf<S>) -> AskOf<Watched<S>> {
        match ask {
            Ask::Command(command) => {
                Ask::Command(Numbered { operation: self.operations.len() as u64, command })
            }
            Ask::Query(query) => Ask::Query(query),
        }
    }

    /// A client sends an operation again, as a new one.
    pub(super) fn repeat(&mut self, client: u32, ask: AskOf<Watched<S>>) -> AskOf<Watched<S>> {
        self.asking = client;
        self.numbered(match ask {
            Ask::Command(Numbered { command, .. }) => Ask::Command(command),
            Ask::Query(query) => Ask::Query(query),
        })
    }

    pub(super) fn end(&mut self, operation: OperationHandle, outcome: Outcome<AnswerOf<S>>) {
        let place = operation as usize;
        if matches!(outcome.answer(), Some(Answer::Response(_))) {
            self.rules.has_response.store(true, Ordering::Relaxed);
        }
        self.operations[place].outcome = outcome;
        call("Clients::ended", || self.clients.ended(self.callers[place], &self.operations[place]));
    }

    fn check_invariants(&self, node: usize, states: &[&S], step: &Step<S>) -> Result<(), Failure> {
        for (name, holds) in self.rules.invariants.iter().filter(|(name, _)| !self.rules.is_off(name)) {
            let why = match catch_unwind(AssertUnwindSafe(|| holds(states))) {
                Ok(Ok(())) => continue,
                Ok(Err(reason)) => reason,
                Err(panic) => panic_message(panic.as_ref()),
            };
            let why = if why.is_empty() { why } else { format!(": {why}") };
            let applied = format!("applied {:?} at index {}{why}", step.command, step.index.0);
            let what = if self.has_store {
                format!("does not hold after a store has {applied}")
            } else {
                let states = states.iter().map(short).collect::<Vec<_>>().join("; ");
                format!("does not hold after n{} {applied}. The states: {states}", node + 1)
            };
            return Err(Failure::new(FailureKind::Invariant, name, what));
        }
        Ok(())
    }

    /// Replays the log alone, to find what is wrong with the state machine itself.
    fn replay(&self) -> Result<(), Failure> {
        for operation in self.operations.iter().filter(|operation| operation.outcome.answer().is_none()) {
            if let Ask::Command(command) = &operation.operation {
                check_encoding::<S>(command)?;
            }
        }
        let types = call("restore", || check_types(&mut self.prototype.clone()));
        types.map_err(|what| Failure::new(FailureKind::Invariant, "unreadable-type", what))?;
        for step in &self.log.steps {
            check_response::<S>(&step.response).map_err(|why| {
                let what = format!("a retry would not get the response {}: {why}", short(&step.response));
                Failure::new(FailureKind::Invariant, "unreadable-type", what)
            })?;
        }
        let mut queries: Vec<S::Query> = Vec::new();
        let mut known: Vec<String> = Vec::new();
        for operation in self.operations.iter().rev() {
            let Ask::Query(query) = &operation.operation else { continue };
            let words = format!("{query:?}");
            if !known.contains(&words) {
                known.push(words);
                queries.push(query.clone());
            }
            if queries.len() == QUERIES {
                break;
            }
        }
        let stride = self.scale as usize * if self.has_store { STORE_STRIDE } else { 1 };
        // A store that came back wrong gives other answers too, and so looks like one that is not deterministic.
        let stores = self.rules.heed(self.log.check_stores(&self.prototype));
        if stores.is_ok() || !is_determined(&self.prototype, &self.log.steps) {
            replay(&self.prototype, &self.log.steps, &queries, stride, &|rule| self.rules.is_off(rule))?;
        }
        stores
    }

    /// The states of stores can't be copied after each command. So their invariants are checked on one store that applies the log.
    fn check_invariants_alone(&self) -> Result<(), Failure> {
        if self.rules.invariants.is_empty() || !self.has_store {
            return Ok(());
        }
        let mut alone = self.prototype.clone();
        self.log.steps.iter().try_for_each(|step| {
            step.take(&mut alone);
            self.check_invariants(0, &[&alone], step)
        })
    }

    /// A client's next operation.
    pub(super) fn ask(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<Watched<S>> {
        self.asking = client;
        let ask = call("Clients::next", || self.clients.next(draw, client));
        self.numbered(ask)
    }

    /// A client's final operations, which are numbered from 0.
    pub(super) fn closing(
        &mut self,
        draw: &mut Draw<'_>,
        client: u32,
        step: u32,
    ) -> Option<AskOf<Watched<S>>> {
        self.asking = client;
        let ask = call("Clients::closing", || self.clients.closing(draw, client, step))?;
        Some(self.numbered(ask))
    }

    /// Records that a process sends the operation that was drawn last.
    pub(super) fn invoked(&mut self, process: u64, ask: &AskOf<Watched<S>>, call: Stamp) -> OperationHandle {
        let operation = match ask {
            Ask::Command(Numbered { command, .. }) => Ask::Command(command.clone()),
            Ask::Query(query) => Ask::Query(query.clone()),
        };
        let process = ProcessId(process);
        self.operations.push(Operation::<S> { process, operation, call, outcome: Outcome::Open });
        self.callers.push(self.asking);
        self.operations.len() as u64 - 1
    }

    /// A node has applied commands. `states` has the state of each node that runs, this one included.
    pub(super) fn applied<'a>(
        &mut self,
        node: usize,
        states: impl Iterator<Item = (usize, &'a mut Watched<S>)>,
    ) -> Result<(), Failure>
    where
        S: 'a,
    {
        let has_invariants = !self.rules.invariants.is_empty();
        let (mut steps, mut machines, mut own) = (Vec::new(), Vec::new(), 0);
        for (number, state) in states {
            if number == node {
                (steps, own) = (state.take_seen(has_invariants), machines.len());
            }
            machines.push(&*state);
        }
        steps.iter().try_for_each(|seen| self.log.note(node, seen))?;
        if !has_invariants {
            return Ok(());
        }
        let mut machines: Vec<&S> = machines.into_iter().map(Watched::machine).collect();
        for seen in &steps {
            if let Seen::Command(step @ Step { state: Some(state), .. }) = seen {
                machines[own] = state;
                self.check_invariants(node, &machines, step)?;
            }
        }
        Ok(())
    }

    /// Checks the answers against the state machine itself, and then against each specification. An error has the name of the rule.
    fn check_answers(&self) -> Result<(), (&'static str, Misfit)> {
        if !self.rules.is_off("linearizability") {
            let itself = Itself(self.prototype.clone());
            check_order(&self.operations, &self.log, itself).map_err(|misfit| ("linearizability", misfit))?;
        }
        for specification in self.rules.specifications.iter().filter(|_| !self.rules.is_off("specification"))
        {
            call("specification", || specification(&self.operations, &self.log))
                .map_err(|misfit| ("specification", misfit))?;
        }
        Ok(())
    }

    /// The operations that show why an answer is wrong.
    pub(super) fn wrong_operations(&self) -> Vec<u64> {
        self.check_answers().err().map(|(_, misfit)| misfit.operations).unwrap_or_default()
    }

    /// Checks the history after the run. `is_whole` is false if the final operations were not answered.
    pub(super) fn verdict(&self, is_whole: bool) -> Result<(), Failure> {
        self.replay()?;
        self.check_invariants_alone()?;
        self.check_answers()
            .map_err(|(rule, misfit)| Failure::new(FailureKind::Linearizability, rule, misfit.what))?;
        if is_whole {
            let seen = call("Clients::check", || self.clients.check(&self.operations));
            self.rules.heed(seen.map_err(|what| Failure::new(FailureKind::Invariant, "clients", what)))?;
        }
        Ok(())
    }

    /// A state machine that is none wakes many oracles. This finds the reason behind all of them.
    pub(super) fn explain(&self, failure: Failure) -> Failure {
        if let Some(function) = take_panicked().filter(|_| failure.kind == FailureKind::Panic) {
            return panicked(function, &failure.what);
        }
        // A rule that is off ends the run, and what has happened until then is judged.
        let is_off = self.rules.is_off(&failure.oracle);
        match catch_unwind(AssertUnwindSafe(|| if is_off { self.verdict(false) } else { self.replay() })) {
            Ok(Ok(())) => failure,
            Ok(Err(cause)) => cause,
            Err(panic) => panicked(take_panicked().unwrap_or("apply"), &panic_message(panic.as_ref())),
        }
    }
}

/// An operation in words, with its answer if there is one.
pub(super) fn words<S: Machine>(ask: &AskOf<Watched<S>>, answer: Option<&AnswerOf<Watched<S>>>) -> String {
    let asked = match ask {
        Ask::Command(Numbered { command, .. }) => short(command),
        Ask::Query(query) => short(query),
    };
    match answer {
        None => asked,
        Some(Answer::Response(response)) => format!("{asked} -> {}", short(response)),
        Some(Answer::Answer(answer)) => format!("{asked} -> {}", short(answer)),
    }
}

/// A replica refuses a command that does not come back from its bytes, as often as its client tries.
fn check_encoding<S: Machine>(command: &S::Command) -> Result<(), Failure> {
    encode_command::<S>(command).map(drop).map_err(|refused| {
        let what = format!("every replica refuses {}, because {refused}", short(command));
        Failure::new(FailureKind::Invariant, "unencodable-command", what)
    })
}

/// The user's own code panicked.
fn panicked(function: &str, message: &str) -> Failure {
    let advice = match function {
        "apply" => {
            ". Every replica that applies this command panics, again after each restart, and the cluster is lost: return an error as the \
             response instead"
        }
        _ => "",
    };
    let place = place().map(|place| format!(" at {place}")).unwrap_or_default();
    let what = format!("`{function}` of your code panicked{place}: {message}{advice}");
    Failure::new(FailureKind::Panic, "panic", what)
}

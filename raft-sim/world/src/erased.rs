//! Hides the types of a state machine from the world, so that the world is compiled once, and not again for each user.
//!
//! Only this file is generic over the state machine. Its types need not be `'static`, so `Any` can't carry them. Instead, all typed
//! ends of a run share a [`Desk`]: a [`Value`] puts a copy of its content there, and the other end takes it.

mod remembered;
mod replica;

use std::cell::{Cell, RefCell};
use std::fmt::{self, Debug};
use std::rc::Rc;

use raft_sim_oracles::failure::Failure;

use crate::choices::Draw;
use crate::machine::Machine;
use crate::workload::{self, Answer, Ask, At, OperationHandle, Witnessed, Workload};

pub(crate) use remembered::Remembered;
pub(crate) use replica::{Action, AnyReplica, Frozen, Home, Program};

/// A command, a query, a response or an answer of some state machine.
#[derive(Clone)]
pub(crate) struct Value<'s>(Rc<dyn Fn() + 's>);

pub(crate) type AskOf<'s> = Ask<Value<'s>, Value<'s>>;
pub(crate) type AnswerOf<'s> = Answer<Value<'s>, Value<'s>>;

impl Debug for Value<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Value")
    }
}

/// Turns one type into values and back.
pub(crate) struct Slot<T>(Rc<Cell<Option<T>>>);

impl<'s, T: Clone + 's> Slot<T> {
    fn new() -> Slot<T> {
        Slot(Rc::default())
    }

    pub(crate) fn wrap(&self, content: T) -> Value<'s> {
        let slot = Rc::clone(&self.0);
        Value(Rc::new(move || slot.set(Some(content.clone()))))
    }

    pub(crate) fn content(&self, value: &Value<'_>) -> T {
        value.0();
        self.0.take().expect("a value is opened by the slot that made it")
    }
}

/// What the typed ends of one run share. It holds nothing between two calls, so clones of a world may share it too.
pub(crate) struct Desk<S: Machine> {
    pub(crate) commands: Slot<S::Command>,
    pub(crate) queries: Slot<S::Query>,
    pub(crate) responses: Slot<S::Response>,
    pub(crate) answers: Slot<S::Answer>,
    /// The empty state machine, with which each process begins.
    prototype: S,
    has_store: bool,
    /// By node: its state while the workload looks at it, and otherwise an empty one that stands in for it meanwhile.
    states: RefCell<Vec<S>>,
}

impl<'s, S: Machine + 's> Desk<S> {
    pub(crate) fn new(mut prototype: S) -> Rc<Desk<S>> {
        let has_store = prototype.store().is_some();
        let (commands, queries, responses, answers) = (Slot::new(), Slot::new(), Slot::new(), Slot::new());
        let states = RefCell::default();
        Rc::new(Desk { commands, queries, responses, answers, prototype, has_store, states })
    }

    /// The clients' side of the run.
    pub(crate) fn workload(self: &Rc<Self>, workload: impl Workload<S> + 's) -> Box<dyn AnyWorkload + 's> {
        Box::new(Typed { inner: workload, desk: Rc::clone(self) })
    }

    /// The replicas' side of the run.
    pub(crate) fn program(self: &Rc<Self>) -> Rc<dyn Program + 's> {
        Rc::new(Typed { inner: (), desk: Rc::clone(self) })
    }

    fn wrap_ask(&self, ask: workload::AskOf<S>) -> AskOf<'s> {
        match ask {
            Ask::Command(command) => Ask::Command(self.commands.wrap(command)),
            Ask::Query(query) => Ask::Query(self.queries.wrap(query)),
        }
    }

    fn ask(&self, ask: &AskOf<'_>) -> workload::AskOf<S> {
        match ask {
            Ask::Command(command) => Ask::Command(self.commands.content(command)),
            Ask::Query(query) => Ask::Query(self.queries.content(query)),
        }
    }

    fn answer(&self, answer: &AnswerOf<'_>) -> workload::AnswerOf<S> {
        match answer {
            Answer::Response(response) => Answer::Response(self.responses.content(response)),
            Answer::Answer(answer) => Answer::Answer(self.answers.content(answer)),
        }
    }
}

/// A typed end of a run.
#[derive(Clone)]
struct Typed<S: Machine, T> {
    inner: T,
    desk: Rc<Desk<S>>,
}

/// A [`Workload`] for any state machine. The methods are those of that trait.
pub(crate) trait AnyWorkload {
    fn fork<'s>(&self) -> Box<dyn AnyWorkload + 's>
    where
        Self: 's;
    fn ask<'s>(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<'s>
    where
        Self: 's;
    fn closing<'s>(&mut self, draw: &mut Draw<'_>, client: u32, clients: u32, step: u32) -> Option<AskOf<'s>>
    where
        Self: 's;
    fn invoked(&mut self, process: u64, ask: &AskOf<'_>, at: At) -> OperationHandle;
    fn answered(&mut self, operation: OperationHandle, answer: &AnswerOf<'_>, at: At);
    fn failed(&mut self, operation: OperationHandle);
    fn unknown(&mut self, operation: OperationHandle);
    /// The states of the nodes in `running`, as bits, are on the desk.
    fn applied(&mut self, node: usize, running: u16) -> Result<(), Failure>;
    fn explain(&self, failure: Failure) -> Failure;
    fn words(&self, ask: &AskOf<'_>, answer: Option<&AnswerOf<'_>>) -> (Option<String>, String);
    fn history(&self) -> Option<String>;
    fn verdict(&self, is_whole: bool) -> Result<Witnessed, Failure>;
}

impl<S: Machine, W: Workload<S>> AnyWorkload for Typed<S, W> {
    fn fork<'s>(&self) -> Box<dyn AnyWorkload + 's>
    where
        Self: 's,
    {
        Box::new(self.clone())
    }

    fn ask<'s>(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<'s>
    where
        Self: 's,
    {
        self.desk.wrap_ask(self.inner.ask(draw, client))
    }

    fn closing<'s>(&mut self, draw: &mut Draw<'_>, client: u32, clients: u32, step: u32) -> Option<AskOf<'s>>
    where
        Self: 's,
    {
        self.inner.closing(draw, client, clients, step).map(|ask| self.desk.wrap_ask(ask))
    }

    fn invoked(&mut self, process: u64, ask: &AskOf<'_>, at: At) -> OperationHandle {
        self.inner.invoked(process, &self.desk.ask(ask), at)
    }

    fn answered(&mut self, operation: OperationHandle, answer: &AnswerOf<'_>, at: At) {
        self.inner.answered(operation, &self.desk.answer(answer), at);
    }

    fn failed(&mut self, operation: OperationHandle) {
        self.inner.failed(operation);
    }

    fn unknown(&mut self, operation: OperationHandle) {
        self.inner.unknown(operation);
    }

    fn applied(&mut self, node: usize, running: u16) -> Result<(), Failure> {
        let mut states = self.desk.states.borrow_mut();
        self.inner.applied(node, states.iter_mut().enumerate().filter(|(node, _)| running >> node & 1 == 1))
    }

    fn explain(&self, failure: Failure) -> Failure {
        self.inner.explain(failure)
    }

    fn words(&self, ask: &AskOf<'_>, answer: Option<&AnswerOf<'_>>) -> (Option<String>, String) {
        self.inner.words(&self.desk.ask(ask), answer.map(|answer| self.desk.answer(answer)).as_ref())
    }

    fn history(&self) -> Option<String> {
        self.inner.history()
    }

    fn verdict(&self, is_whole: bool) -> Result<Witnessed, Failure> {
        self.inner.verdict(is_whole)
    }
}

impl Clone for Box<dyn AnyWorkload + '_> {
    fn clone(&self) -> Self {
        (**self).fork()
    }
}

impl Debug for dyn AnyWorkload + '_ {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Workload")
    }
}

/// Commands were applied on a node. Shows the states of all replicas that run to the workload.
pub(crate) fn show_states<'a, 's: 'a>(
    workload: &mut dyn AnyWorkload,
    node: usize,
    replicas: impl Iterator<Item = (usize, &'a mut Remembered<'s>)>,
) -> Result<(), Failure> {
    let mut replicas: Vec<_> = replicas.collect();
    let running = replicas.iter().fold(0, |mask, (node, _)| mask | 1 << node);
    replicas.iter_mut().for_each(|(node, replica)| replica.swap_with_desk(*node));
    let verdict = workload.applied(node, running);
    replicas.iter_mut().for_each(|(node, replica)| replica.swap_with_desk(*node));
    verdict
}

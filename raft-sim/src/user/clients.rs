//! The clients of the user's state machine: what they ask, and what they must see.

use raft_check::Record;
use raft_core::replica::StateMachine;
use raft_sim_world::draw::Draw;
use raft_sim_world::workload::{AnswerOf, Ask, AskOf};

/// One operation of a client: the request, its outcome, and the true simulated times of its call and its return.
pub type Operation<S> = Record<AskOf<S>, AnswerOf<S>>;

/// How many operations each client has after the faults, unless the user says otherwise. All of them must be answered.
const CLOSING: u32 = 3;

/// Your own model of the clients, for operations that depend on earlier answers and for checks of what clients see.
///
/// If your operations are simply random, a closure is enough: see [`Check::new`](super::Check::new).
///
/// A single value of this type models all the clients of a run. Each client has at most one operation in progress.
///
/// # Example
/// ```
/// use std::collections::BTreeMap;
/// # #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
/// # struct Counter(u64);
/// # impl raft_sim::PlainMachine for Counter {
/// #     type Command = u64;
/// #     type Response = u64;
/// #     type Query = ();
/// #     type Answer = u64;
/// #     fn apply(&mut self, add: u64) -> u64 { self.0 += add; self.0 }
/// #     fn query(&self, (): ()) -> u64 { self.0 }
/// # }
/// use raft_sim::{Answer, Ask, Check, Clients, Draw, Operation, Plain};
///
/// /// Each client must never see the sum go down.
/// #[derive(Clone, Default)]
/// struct Readers {
///     seen: BTreeMap<u32, u64>,
///     wrong: Option<String>,
/// }
///
/// impl Clients<Plain<Counter>> for Readers {
///     fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> Ask<u64, ()> {
///         // What a client knows decides what it asks.
///         if self.seen.get(&client) < Some(&100) { Ask::Command(draw.below(10)) } else { Ask::Query(()) }
///     }
///
///     fn ended(&mut self, client: u32, operation: &Operation<Plain<Counter>>) {
///         let Some(Answer::Response(sum) | Answer::Answer(sum)) = operation.outcome.answer() else { return };
///         let before = self.seen.insert(client, *sum);
///         if before > Some(*sum) {
///             self.wrong = Some(format!("client {client} saw {before:?} and then {sum}"));
///         }
///     }
///
///     fn check(&self, _operations: &[Operation<Plain<Counter>>]) -> Result<(), String> {
///         self.wrong.clone().map_or(Ok(()), Err)
///     }
/// }
///
/// Check::with_clients(Plain(Counter::default()), Readers::default()).seeds(0..2).run();
/// ```
pub trait Clients<S: StateMachine>: Clone + Send {
    /// The next operation of a client. The clients are numbered from 0.
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<S>;

    /// Called when an operation ends: it was answered, it had no effect, or its outcome is unknown.
    fn ended(&mut self, _client: u32, _operation: &Operation<S>) {}

    /// Returns a client's final operations, which it sends after the faults have ended. `number` counts from 0, and `None` ends the list.
    ///
    /// Each final operation is retried until it is answered, so [`check`](Clients::check) can rely on a final read. By default these are
    /// three more operations from [`next`](Clients::next).
    fn closing(&mut self, draw: &mut Draw<'_>, client: u32, number: u32) -> Option<AskOf<S>> {
        (number < CLOSING).then(|| self.next(draw, client))
    }

    /// Checks at the end of a run what all clients saw. The operations are in the order in which they were called.
    ///
    /// # Errors
    /// Return a description of what is wrong, to fail the run.
    fn check(&self, _operations: &[Operation<S>]) -> Result<(), String> {
        Ok(())
    }
}

/// The [`Clients`] of [`Check::new`](super::Check::new): one closure generates each operation.
#[derive(Clone, Debug)]
pub struct Drawn<F>(pub(super) F);

impl<S, F> Clients<S> for Drawn<F>
where
    S: StateMachine,
    F: FnMut(&mut Draw<'_>, u32) -> AskOf<S> + Clone + Send,
{
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> AskOf<S> {
        (self.0)(draw, client)
    }
}

/// The [`Clients`] of [`Check::mixed`](super::Check::mixed), which send a command or a query with equal probability.
/// One closure generates the commands, and another generates the queries.
#[derive(Clone, Debug)]
pub struct Mixed<F, G> {
    pub(super) command: F,
    pub(super) query: G,
}

impl<S, F, G> Clients<S> for Mixed<F, G>
where
    S: StateMachine,
    F: FnMut(&mut Draw<'_>) -> S::Command + Clone + Send,
    G: FnMut(&mut Draw<'_>) -> S::Query + Clone + Send,
{
    fn next(&mut self, draw: &mut Draw<'_>, _client: u32) -> AskOf<S> {
        match draw.below(2) {
            0 => Ask::Command((self.command)(draw)),
            _ => Ask::Query((self.query)(draw)),
        }
    }
}

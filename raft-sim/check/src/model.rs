//! The interface between a model and the checker.

use std::fmt;

/// One operation as a model sees it. An operation of unknown outcome has no answer.
#[derive(Debug)]
pub struct Call<'a, O, A> {
    /// The operation.
    pub operation: &'a O,
    /// The answer, if there was one.
    pub answer: Option<&'a A>,
}

impl<O, A> Clone for Call<'_, O, A> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<O, A> Copy for Call<'_, O, A> {}

/// The sequential specification of an object: the result of each operation when no other operation runs.
///
/// Only `parts`, `initial`, `step` and `describe` are required. `read_only` and `register` are hints that make the check faster.
/// The order that the checker finds is always replayed through `step`, so a wrong hint cannot make a bad history pass.
///
/// # Example
/// ```
/// use raft_check::{Budget, Call, History, Model, ProcessId, check};
///
/// /// An operation adds a number, and its answer is the new total.
/// struct Counter;
///
/// impl Model for Counter {
///     type Operation = u64;
///     type Answer = u64;
///     type State = u64;
///     type Part = String;
///
///     fn parts(&self, _: &u64) -> Vec<String> {
///         Vec::new() // Every operation touches the entire object.
///     }
///     fn initial(&self) -> u64 {
///         0
///     }
///     fn step(&self, total: &mut u64, call: Call<'_, u64, u64>) -> bool {
///         *total += call.operation;
///         call.answer.is_none_or(|answer| answer == total)
///     }
///     fn describe(&self, call: Call<'_, u64, u64>) -> String {
///         format!("add {} -> {:?}", call.operation, call.answer)
///     }
/// }
///
/// // The two additions overlap, so the second may take effect first.
/// let mut history = History::new();
/// let one = history.invoke_next(ProcessId(1), 1)?;
/// let ten = history.invoke_next(ProcessId(2), 10)?;
/// history.ok_next(one, 11)?;
/// history.ok_next(ten, 10)?;
/// assert!(check(Counter, &history, Budget::default()).verdict.is_linearizable());
/// # Ok::<(), raft_check::HistoryError>(())
/// ```
pub trait Model {
    /// The operations of the object.
    type Operation: Ord;
    /// The answers of the object.
    type Answer: Ord;
    /// The object's state.
    type State: Clone + Ord;
    /// The name of an independent part of the object, such as a key.
    type Part: Ord + fmt::Display;

    /// Gives the whole history to the model once, before all other calls.
    fn prepare(&mut self, _calls: &[Call<'_, Self::Operation, Self::Answer>]) {}

    /// Returns the parts that the operation touches. Two parts are checked separately unless operations connect them.
    /// An empty list means that the operation touches the entire object.
    fn parts(&self, operation: &Self::Operation) -> Vec<Self::Part>;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// Applies one operation to `state`. Returns false if the call's answer is impossible in this state, in which case
    /// `state` is no longer used.
    ///
    /// A call without an answer has an unknown outcome. Apply the effect that the operation would have in this state.
    /// The checker also tries orders that omit the operation.
    fn step(&self, state: &mut Self::State, call: Call<'_, Self::Operation, Self::Answer>) -> bool;

    /// Whether the operation changes nothing in *every* state in which it is legal.
    fn read_only(&self, _call: Call<'_, Self::Operation, Self::Answer>) -> bool {
        false
    }

    /// Describes the operations of one part as accesses to a register, or returns `None` if some operation is not such
    /// an access.
    ///
    /// The result must have one access for each call, in the same order, and must allow exactly the orders that `step`
    /// allows.
    fn register(&self, _calls: &[Call<'_, Self::Operation, Self::Answer>]) -> Option<Register> {
        None
    }

    /// The operation and its answer in a few words, for people.
    fn describe(&self, call: Call<'_, Self::Operation, Self::Answer>) -> String;
}

/// One part of the object, as a register that holds a token.
///
/// A token is one distinguishable state of the register: a value, or a value with its version. Tokens are numbered from 0, the
/// initial token. A *kind* groups the tokens that some operation can't distinguish (one value with different versions).
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Register {
    /// One access for each call.
    pub accesses: Vec<Access>,
    /// The kind of each token.
    pub kinds: Vec<u32>,
}

/// The token that an operation needs in the register, and the token that it leaves there.
///
/// A get has `seen` without `left`, a put has `left` only, and a successful compare-and-set has both.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Access {
    /// The token that the register must hold.
    pub seen: Seen,
    /// The token that the register holds afterwards; `None` if the operation changes nothing.
    pub left: Option<u32>,
}

/// The token that an operation needs in the register.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Seen {
    /// Any token.
    Anything,
    /// This token.
    Token(u32),
    /// Any token of this kind.
    Kind(u32),
    /// Any token except those of this kind. Use it for a failed compare-and-set that does not report the value that it
    /// found.
    NotKind(u32),
}

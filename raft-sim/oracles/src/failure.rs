//! The kinds of failure of a run.

use serde::{Deserialize, Serialize};

use crate::invariants::Violated;
use crate::oracle;

/// The kinds of failure. Each has an [exit code](FailureKind::exit_code).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FailureKind {
    /// An oracle saw something that Raft forbids.
    Invariant,
    /// No order of the operations explains the answers of the clients.
    Linearizability,
    /// A healed quorum did not make progress.
    Liveness,
    /// The same calls gave other results.
    Nondeterminism,
    /// A panic, as from an assertion of the code under test.
    Panic,
    /// Something that must happen in a run did not happen, so the run proves nothing.
    Gate,
    /// The linearizability checker used up its budget before it reached a verdict.
    Undecided,
}

impl FailureKind {
    /// The exit code of a program that ends with this failure.
    #[must_use]
    pub fn exit_code(self) -> u8 {
        match self {
            FailureKind::Invariant => 3,
            FailureKind::Linearizability => 4,
            FailureKind::Liveness => 5,
            FailureKind::Nondeterminism => 6,
            FailureKind::Panic => 7,
            FailureKind::Gate => 8,
            FailureKind::Undecided => 9,
        }
    }

    /// Its name in reports.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            FailureKind::Invariant => "invariant",
            FailureKind::Linearizability => "linearizability",
            FailureKind::Liveness => "liveness",
            FailureKind::Nondeterminism => "nondeterminism",
            FailureKind::Panic => "panic",
            FailureKind::Gate => "gate",
            FailureKind::Undecided => "undecided",
        }
    }
}

/// One failure: its kind, the oracle or check that found it, and a description.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The kind.
    pub kind: FailureKind,
    /// The oracle or the check that found it.
    pub oracle: String,
    /// What happened, and to which node.
    pub what: String,
}

impl Failure {
    /// A failure of a kind.
    #[must_use]
    pub fn new(kind: FailureKind, oracle: &str, what: String) -> Failure {
        Failure { kind, oracle: oracle.to_owned(), what }
    }
}

impl From<oracle::Failure> for Failure {
    fn from(failure: oracle::Failure) -> Failure {
        Failure::new(FailureKind::Invariant, failure.oracle, failure.what)
    }
}

/// A [`Failure`] while its run goes on. It has further fields.
#[derive(Clone, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub struct Breach {
    pub kind: FailureKind,
    /// The rule that is broken.
    pub oracle: String,
    pub what: String,
    /// The node that broke it, counted from 0; none if the rule is about the whole cluster.
    pub node: Option<usize>,
    /// What the node did, if one act broke the rule.
    pub act: Option<Box<Act>>,
}

/// The node at which a run failed: see `RunReport::culprit`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Culprit {
    /// The node, counted from 1.
    pub node: u8,
    /// What it did. None if the rule is about a span of time, or about something that the node did not do.
    pub act: Option<Act>,
}

/// What a node did when it broke a rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Act {
    /// Its kind, such as `sent`, `received`, `applied`, `recovered` or `role`.
    pub name: &'static str,
    /// The kind of the message that it sent or received.
    pub message: Option<&'static str>,
    /// The other node involved, counted from 1: the peer of the message or the vote, or the node that this one
    /// contradicts.
    pub other: Option<u64>,
    /// The term.
    pub term: Option<u64>,
    /// The entry that it is about.
    pub index: Option<u64>,
}

impl Act {
    #[doc(hidden)]
    pub fn new(name: &'static str) -> Act {
        Act { name, ..Act::default() }
    }

    #[doc(hidden)]
    pub fn other(self, other: u64) -> Act {
        Act { other: Some(other), ..self }
    }

    #[doc(hidden)]
    pub fn term(self, term: u64) -> Act {
        Act { term: Some(term), ..self }
    }

    #[doc(hidden)]
    pub fn index(self, index: u64) -> Act {
        Act { index: Some(index), ..self }
    }
}

impl Breach {
    pub fn new(kind: FailureKind, oracle: &str, what: String) -> Breach {
        Failure::new(kind, oracle, what).into()
    }

    /// The same, with the node that broke the rule.
    pub fn at(self, node: usize) -> Breach {
        Breach { node: Some(node), ..self }
    }

    /// The same, with what that node did.
    pub fn by(self, act: Act) -> Breach {
        Breach { act: Some(Box::new(act)), ..self }
    }

    pub fn culprit(&self) -> Option<Culprit> {
        Some(Culprit { node: self.node? as u8 + 1, act: self.act.as_deref().copied() })
    }

    /// What a report says of it.
    pub fn into_failure(self) -> Failure {
        Failure { kind: self.kind, oracle: self.oracle, what: self.what }
    }
}

impl From<Failure> for Breach {
    fn from(Failure { kind, oracle, what }: Failure) -> Breach {
        Breach { kind, oracle, what, node: None, act: None }
    }
}

impl From<oracle::Failure> for Breach {
    fn from(failure: oracle::Failure) -> Breach {
        Failure::from(failure).into()
    }
}

impl<N> From<Violated<N>> for Breach {
    fn from(violated: Violated<N>) -> Breach {
        oracle::Failure::from(violated).into()
    }
}

/// The words of a panic.
#[doc(hidden)]
pub fn panic_message(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    text.unwrap_or("a panic without a message").to_owned()
}

//! The result of a check.

use std::fmt;

use super::counterexample::Counterexample;
use super::history::{EventKind, History, OperationId, Outcome};

/// Whether a history is linearizable.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// The history is linearizable, and `witness` has an order that proves it.
    Linearizable {
        /// The order, already replayed through the model.
        witness: Witness,
    },
    /// The history is not linearizable, as the counterexample shows.
    Violation(Box<Counterexample>),
    /// The budget or the memory ran out before the checker could decide. This is never a pass.
    Unknown {
        /// The number of configurations that were explored, summed over all parts.
        spent: u64,
        /// The first part that is undecided.
        partition: String,
    },
}

impl Verdict {
    /// Whether an order was found.
    pub fn is_linearizable(&self) -> bool {
        matches!(self, Verdict::Linearizable { .. })
    }

    /// The counterexample, if there is one.
    pub fn violation(&self) -> Option<&Counterexample> {
        match self {
            Verdict::Violation(counterexample) => Some(counterexample),
            Verdict::Linearizable { .. } | Verdict::Unknown { .. } => None,
        }
    }

    /// The exit code of the command `check`: 0 if linearizable, 4 for a violation, and 9 if undecided. The code 2 is
    /// reserved for malformed input.
    pub fn exit_code(&self) -> u8 {
        match self {
            Verdict::Linearizable { .. } => 0,
            Verdict::Violation(_) => 4,
            Verdict::Unknown { .. } => 9,
        }
    }
}

/// The proof that a history is linearizable: a valid order of the operations of each part.
///
/// Failed operations are omitted, and so are operations with an unknown outcome that need not have taken effect.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Witness {
    /// The name of each part, and its operations in that order.
    pub parts: Vec<(String, Vec<OperationId>)>,
}

/// Statistics that show how much a history can prove. A history without concurrency or without answers passes any
/// check.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct HistoryStats {
    /// All operations.
    pub operations: u64,
    /// Operations that were answered.
    pub ok: u64,
    /// Operations that certainly had no effect.
    pub failed: u64,
    /// Operations of unknown outcome, or still open.
    pub pending: u64,
    /// The most operations open at one time, in the order of recording. An operation of unknown outcome counts until its client gave up.
    pub concurrency_max: u64,
}

impl HistoryStats {
    /// Computes the statistics of a history.
    pub fn of<O, A>(history: &History<O, A>) -> HistoryStats {
        let mut stats = HistoryStats { operations: history.len() as u64, ..HistoryStats::default() };
        let mut open = 0;
        for event in history.events() {
            match event.kind {
                EventKind::Invoke => open += 1,
                EventKind::End => open -= 1,
            }
            stats.concurrency_max = stats.concurrency_max.max(open);
        }
        for record in history.records() {
            match record.outcome {
                Outcome::Ok { .. } => stats.ok += 1,
                Outcome::Failed => stats.failed += 1,
                Outcome::Open | Outcome::Unknown => stats.pending += 1,
            }
        }
        stats
    }
}

impl fmt::Display for HistoryStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} operations: {} ok, {} failed, {} pending; at most {} at a time",
            self.operations, self.ok, self.failed, self.pending, self.concurrency_max
        )
    }
}

/// A verdict with its statistics. `Display` is meant for people.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Report {
    /// The verdict.
    pub verdict: Verdict,
    /// The names of the independent parts of the object, such as its keys.
    pub parts: Vec<String>,
    /// How many of the parts needed the general search. The fast path for unique values decided the others.
    pub searched: usize,
    /// How much the history can prove.
    pub stats: HistoryStats,
    /// The configurations that all searches saw.
    pub spent: u64,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.stats)?;
        let (all, Report { searched, spent, .. }) = (self.parts.len(), self);
        let zones = all.saturating_sub(*searched);
        writeln!(f, "{all} parts: {zones} by zones, {searched} by search ({spent} configurations)")?;
        match &self.verdict {
            Verdict::Linearizable { .. } => writeln!(f, "linearizable"),
            Verdict::Violation(counterexample) => {
                writeln!(f, "NOT linearizable")?;
                writeln!(f)?;
                write!(f, "{counterexample}")
            }
            Verdict::Unknown { spent, partition } => writeln!(
                f,
                "UNDECIDED after {spent} configurations, at least in part {partition}; \
                 raise the budget or make the values unique"
            ),
        }
    }
}

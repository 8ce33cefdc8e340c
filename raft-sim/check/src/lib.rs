//! A linearizability checker for the histories that clients of a concurrent or distributed system record.
//!
//! A history is *linearizable* if its operations can be put in a single order that respects real time, and in which a
//! sequential model gives the same answers. Record the calls and answers in a [`History`], and pass it to [`check`]:
//!
//! ```
//! use raft_check::kv::{Answer, KvHistory, KvModel, Operation};
//! use raft_check::{Budget, ProcessId, check};
//!
//! // One client writes a key. After the write has returned, another client reads the key and finds nothing.
//! let mut history = KvHistory::new();
//! let put = history.invoke_next(ProcessId(1), Operation::put("color", "red"))?;
//! history.ok_next(put, Answer::done())?;
//! let get = history.invoke_next(ProcessId(2), Operation::get("color"))?;
//! history.ok_next(get, Answer::got(None))?;
//!
//! let report = check(KvModel::new(), &history, Budget::default());
//! assert!(report.verdict.violation().is_some(), "the read is stale");
//! println!("{report}");
//! # Ok::<(), raft_check::HistoryError>(())
//! ```
//!
//! [`kv::KvModel`] models a key-value store. For another kind of object, implement [`Model`]. To check a file that Jepsen
//! wrote, use [`HistoryFile`]. This crate depends on neither raft-core nor the simulator.
//!
//! # How it decides
//!
//! Independent parts of the object, such as keys, are checked separately, each by the first algorithm that applies:
//!
//! | part | algorithm | time |
//! |---|---|---|
//! | a register whose values (or versions) are unique | zones | O(n log n) |
//! | anything else | search | exponential at worst; bounded by a [`Budget`] |
//!
//! A verdict comes with evidence: either an order that was replayed through the model, or a minimal counterexample. It depends
//! only on the history, and never on the speed of the machine. An operation with an unknown outcome may take effect at any time
//! after its call, or never. If the budget runs out, the verdict is [`Verdict::Unknown`], which is not a pass.

// Architecture Invariant: this crate depends on neither raft-core nor the simulator.

mod counterexample;
mod explain;
mod files;
mod history;
pub mod kv;
mod model;
mod multi_register;
mod part;
mod problem;
mod report;
mod search;
mod zones;

// For the page of a history, which the simulator draws.
#[doc(hidden)]
pub use {files::Content, multi_register::MultiRegister};

pub use counterexample::{Counterexample, ShownOperation};
pub use files::{HistoryFile, HistoryModel, InputError, InputProblem, export, export_edn, read_history};
pub use history::{Event, EventKind, History, HistoryError, OperationId, Outcome, ProcessId, Record, Stamp};
pub use model::{Access, Call, Model, Register, Seen};
pub use report::{HistoryStats, Report, Verdict, Witness};

use explain::explain;
use part::{Part, parts};
use problem::Decision;

/// The limit on the work of a search.
///
/// It counts *configurations* instead of time, so that the verdict is the same on every machine. A configuration is one
/// node of the search: a set of operations that have been ordered, and the resulting state of the model.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Budget {
    /// The maximum number of configurations, summed over all parts. A configuration takes about 50 bytes of memory.
    pub configurations: u64,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget { configurations: 10_000_000 }
    }
}

/// The share of each undecided part in the first round. Each further round doubles it.
const ROUND_FIRST: u64 = 4096;

/// Decides whether a history is linearizable with respect to a model.
///
/// The [front page](crate) has an example with the key-value model, and [`Model`] has an example with a model of your own.
/// The budget is shared among the undecided parts in rounds, so a part that is hard to decide cannot hide an easy violation.
///
/// # Panics
/// If the order that the checker found does not replay through the model. Then either the model's `register` or `read_only`
/// contradicts its `step`, or the checker has a bug.
pub fn check<M: Model>(mut model: M, history: &History<M::Operation, M::Answer>, budget: Budget) -> Report {
    let calls: Vec<_> = part::possible_calls(history).collect();
    model.prepare(&calls);
    drop(calls);
    let mut parts = parts(&model, history);
    let searched = parts.iter().filter(|part| matches!(part.decision, Decision::Open)).count();
    let spent = decide_all(&model, &mut parts, budget);
    let verdict = verdict(&model, history, &parts, spent);
    let parts = parts.into_iter().map(|part| part.name).collect();
    Report { verdict, parts, searched, stats: HistoryStats::of(history), spent }
}

/// Decides the parts, or spends the budget. Stops after the round that finds a violation.
fn decide_all<M: Model>(model: &M, parts: &mut [Part<'_, M>], budget: Budget) -> u64 {
    let is_open = |part: &Part<'_, M>| matches!(part.decision, Decision::Open);
    let is_illegal = |part: &Part<'_, M>| matches!(part.decision, Decision::Illegal { .. });
    let (mut spent, mut share) = (0, ROUND_FIRST);
    while spent < budget.configurations && parts.iter().any(is_open) && !parts.iter().any(is_illegal) {
        for part in parts.iter_mut() {
            if is_open(part) && spent < budget.configurations {
                spent += part.search(model, share.min(budget.configurations - spent));
            }
        }
        share = share.saturating_mul(2);
    }
    spent
}

fn verdict<M: Model>(
    model: &M,
    history: &History<M::Operation, M::Answer>,
    parts: &[Part<'_, M>],
    spent: u64,
) -> Verdict {
    let mut undecided = None;
    let mut orders = Vec::with_capacity(parts.len());
    for part in parts {
        match &part.decision {
            Decision::Legal(order) => {
                part.certify(model, order);
                let ids = order.iter().map(|index| part.source_id(part.problem.ops[*index as usize].source));
                orders.push((part.name.clone(), ids.collect()));
            }
            Decision::Illegal { hint, at_least } => {
                return Verdict::Violation(Box::new(explain(model, history, part, hint, *at_least)));
            }
            Decision::Open | Decision::Exhausted => {
                undecided = undecided.or(Some(part.name.clone()));
            }
        }
    }
    match undecided {
        Some(partition) => Verdict::Unknown { spent, partition },
        None => Verdict::Linearizable { witness: Witness { parts: orders } },
    }
}

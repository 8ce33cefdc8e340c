//! The safety properties of Raft (figure 3 of the paper), which all simulations share.
//!
//! The types here keep the history that a property needs, and do not care where an observation comes from. The
//! [oracles](crate::oracle) observe messages and disks. Other observers read the status of a simulated node, the events that
//! another Raft library reports, or the states of the model checker. Each observer has a history of its own, so a node that
//! misleads one observer cannot mislead the others.
//!
//! The parameter `N` names a server in the way that the observer knows it.

mod applied;
mod committed;
mod entries;
mod leaders;
mod votes;

pub use self::applied::{AppliedCommands, check_apply_order};
pub use self::committed::CommittedLog;
pub use self::entries::{KnownEntries, Observed};
pub use self::leaders::Leaders;
pub use self::votes::Votes;

/// A property that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violated<N> {
    /// The name of the rule.
    pub rule: &'static str,
    /// What happened, beginning with the name of the server that did it.
    pub what: String,
    /// The server whose earlier action it contradicts.
    pub other: Option<N>,
}

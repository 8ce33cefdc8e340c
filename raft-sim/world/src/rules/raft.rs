//! The rules of any Raft. They see the [facts](Fact) that a subject reports, and name no type of raft-core.
//!
//! A subject may report only some kinds of fact. [`Fact`] says which of them belong together.

#![allow(clippy::wildcard_enum_match_arm, reason = "each rule needs a few kinds of fact")]

mod apply;
mod commit;
mod election_safety;
mod fact;
mod log_matching;
mod promises;
mod stale_read;
#[cfg(test)]
mod tests;
mod view;

use std::fmt::Debug;

use raft_sim_oracles::failure::{Act, Breach, FailureKind};

pub use fact::Fact;
pub(crate) use view::{Members, View};

/// A rule of any Raft.
trait Rule: Debug {
    /// A node reports a fact. The view does not show it yet.
    fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach>;
}

/// All rules.
#[derive(Debug)]
pub(crate) struct Rules(Vec<Box<dyn Rule>>);

impl Default for Rules {
    fn default() -> Rules {
        Rules(vec![
            Box::new(election_safety::Leaders::default()),
            Box::new(promises::Promises::default()),
            Box::new(log_matching::Entries::default()),
            Box::new(commit::Committed::default()),
            Box::new(apply::Applied::default()),
            Box::new(stale_read::Reads),
        ])
    }
}

impl Rules {
    /// A node reports a fact. The view does not show it yet.
    pub(crate) fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach> {
        self.0.iter_mut().try_for_each(|rule| rule.check(node, fact, view)).map_err(|breach| {
            let mut act = fact.act();
            act.other = breach.act.as_ref().and_then(|act| act.other).or(act.other);
            breach.by(act)
        })
    }
}

/// `does` follows the name of the node.
fn broken(rule: &str, node: usize, does: &str) -> Result<(), Breach> {
    Err(Breach::new(FailureKind::Invariant, rule, format!("n{} {does}", node + 1)).at(node))
}

/// The same, if the node contradicts another one.
fn contradicts(rule: &str, (node, other): (usize, usize), does: &str) -> Result<(), Breach> {
    broken(rule, node, does).map_err(|breach| breach.by(Act::default().other(other as u64 + 1)))
}

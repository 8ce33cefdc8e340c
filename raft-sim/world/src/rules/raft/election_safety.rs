//! At most one leader is elected in a term (Raft figure 3).

use std::collections::BTreeMap;

use raft_sim_oracles::failure::Breach;

use super::{Fact, Rule, View, contradicts};
use crate::trace::Role;

/// By term: its leader.
#[derive(Debug, Default)]
pub(super) struct Leaders(BTreeMap<u64, usize>);

impl Rule for Leaders {
    fn check(&mut self, node: usize, fact: &Fact<'_>, _: &View) -> Result<(), Breach> {
        let Fact::Role { role: Role::Leader, term } = *fact else { return Ok(()) };
        match *self.0.entry(term).or_insert(node) {
            first if first == node => Ok(()),
            first => {
                let does = format!("leads in term {term}, as n{} did", first + 1);
                contradicts("election-safety", (node, first), &does)
            }
        }
    }
}

//! No two servers apply different entries at one index (Raft figure 3), and each applies them in the order of the log.

use std::collections::BTreeMap;

use raft_sim_oracles::failure::Breach;
use xxhash_rust::xxh3::xxh3_64;

use super::{Fact, Rule, View, broken, contradicts};

/// By index: a hash of the entry, and the node that applied it first.
#[derive(Debug, Default)]
pub(super) struct Applied(BTreeMap<u64, (u64, usize)>);

impl Rule for Applied {
    fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach> {
        let Fact::Applied { index, content } = *fact else { return Ok(()) };
        let (before, digest) = (view.nodes[node].applied, xxh3_64(content));
        if index <= before {
            return broken("apply-order", node, &format!("applies entry {index} after entry {before}"));
        }
        if let Some((skipped, (_, other))) = self.0.range(before + 1..index).next() {
            let does = format!("leaves entry {skipped} out, which n{} applied", other + 1);
            return contradicts("apply-order", (node, *other), &does);
        }
        match *self.0.entry(index).or_insert((digest, node)) {
            (first, _) if first == digest => Ok(()),
            (_, other) => {
                let does = format!("applies another entry at {index} than n{} did", other + 1);
                contradicts("state-machine-safety", (node, other), &does)
            }
        }
    }
}

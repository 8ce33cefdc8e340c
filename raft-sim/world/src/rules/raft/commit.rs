//! A committed entry is never replaced, and the leaders of all later terms have it (Raft figure 3, §5.4).

use std::collections::BTreeMap;

use raft_sim_oracles::failure::Breach;

use super::view::Entry;
use super::{Fact, Rule, View, broken};
use crate::trace::Role;

/// By index: the entry, and the term in which it was committed at the latest.
#[derive(Debug, Default)]
pub(super) struct Committed(BTreeMap<u64, (Entry, u64)>);

impl Rule for Committed {
    fn check(&mut self, node: usize, fact: &Fact<'_>, view: &View) -> Result<(), Breach> {
        let own = &view.nodes[node];
        match *fact {
            Fact::Committed { through } if through > own.commit => {
                for (index, entry) in own.log.range(own.commit + 1..=through) {
                    let (first, _) = *self.0.entry(*index).or_insert((*entry, own.term.max(entry.term)));
                    if first != *entry {
                        let (new, old) = (entry.term, first.term);
                        let does = format!(
                            "commits entry {index} of term {new}, and another one of term {old} was committed"
                        );
                        return broken("committed-never-lost", node, &does);
                    }
                }
                Ok(())
            }
            Fact::Appended { index, .. } if index <= own.commit && own.log.contains_key(&index) => {
                let does = format!("replaces entry {index}, which it has committed");
                broken("committed-never-lost", node, &does)
            }
            Fact::Restored { index, term }
                if self.0.get(&index).is_some_and(|(entry, _)| entry.term != term) =>
            {
                let does = format!(
                    "restores a snapshot through entry {index} of term {term}, and another entry was committed"
                );
                broken("committed-never-lost", node, &does)
            }
            // By log matching, the last such entry stands for all.
            Fact::Role { role: Role::Leader, term } if own.last() > 0 => {
                match self.0.iter().rfind(|(_, (_, committed_in))| *committed_in < term) {
                    Some((index, (entry, _)))
                        if *index > own.restored && own.log.get(index) != Some(entry) =>
                    {
                        let does =
                            format!("leads in term {term} without entry {index}, which was committed before");
                        broken("leader-completeness", node, &does)
                    }
                    Some(_) | None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

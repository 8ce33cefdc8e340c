//! Servers that have the same part in a world may change places. If one state of the cluster becomes another one by that, the search needs
//! only one of them (symmetry reduction: Ip and Dill, "Better verification through symmetry", 1996).
//!
//! That is sound if the core treats all servers alike, whatever their numbers are. A test in `search.rs` shows it, step by step.

use raft_core::NodeId;

use super::ledger::Ledger;
use super::{Bounds, SERVERS_MAX};

/// For each server, by number, the one whose place it takes.
pub(super) type Permutation = [u8; SERVERS_MAX];

/// Nobody changes places.
pub(super) const IDENTITY: Permutation = [0, 1, 2, 3, 4];

/// All ways to change places, [`IDENTITY`] first. Who votes from the beginning stays a founder, and who votes in the end stays in the target.
pub(super) fn permutations(bounds: &Bounds) -> Vec<Permutation> {
    // With a change, the first founder gives way, and the last server is new.
    let alike = usize::from(bounds.changes > 0)..usize::from(bounds.voters);
    let mut all = vec![IDENTITY];
    for place in alike.clone() {
        for earlier in 0..all.len() {
            for other in place + 1..alike.end {
                let mut swapped = all[earlier];
                swapped.swap(place, other);
                all.push(swapped);
            }
        }
    }
    all
}

impl Ledger {
    /// The same past with servers that changed places.
    pub(super) fn permuted(&self, permutation: &Permutation) -> Ledger {
        let mut ledger = self.clone();
        ledger.leaders.rename(|leader| NodeId(u64::from(permutation[leader.0 as usize - 1]) + 1));
        ledger.reads.iter_mut().for_each(|(server, ..)| *server = permutation[*server].into());
        ledger.reads.sort_unstable();
        ledger
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn those_with_the_same_part_change_places() {
        let count = |voters, changes| {
            let all = permutations(&Bounds { voters, changes, ..Bounds::default() });
            assert_eq!(all[0], IDENTITY);
            let distinct: BTreeSet<Permutation> = all.iter().copied().collect();
            assert_eq!(distinct.len(), all.len(), "each is there once");
            all.len()
        };
        assert_eq!([1, 2, 3, 4, 5].map(|voters| count(voters, 0)), [1, 2, 6, 24, 120]);
        assert_eq!([1, 2, 3, 4].map(|voters| count(voters, 1)), [1, 1, 2, 6], "one leaves, and one comes");
    }
}

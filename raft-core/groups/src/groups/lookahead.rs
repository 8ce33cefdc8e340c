//! Lets a host handle a list of calls or finished jobs without waiting for the memory of each group in turn. It changes no result.

use core::array;

use raft_core::replica::StateMachine;

use super::Groups;
use super::visit::{CACHED_GROUPS, prefetch_groups};
use crate::action::GroupId;

/// The number of groups that are prefetched together. They fit into the processor's second-level cache many times.
#[doc(hidden)]
pub const LOOKAHEAD: usize = 16;

#[doc(hidden)]
impl<S: StateMachine> Groups<S> {
    /// Prefetches the first [`LOOKAHEAD`] of these groups. Each step needs what the one before has loaded, so it is taken for all of them.
    pub fn prefetch(&self, mut ids: impl Iterator<Item = GroupId>) {
        if self.groups.len() <= CACHED_GROUPS {
            return;
        }
        let groups: [_; LOOKAHEAD] = array::from_fn(|_| Some(&**self.groups.get(&ids.next()?)?));
        groups.iter().for_each(|group| prefetch_groups([None, None, *group]));
        groups.iter().for_each(|group| prefetch_groups([None, *group, None]));
        groups.iter().for_each(|group| prefetch_groups([*group, None, None]));
    }

    /// The number of groups that wait for [`poll_turns`](Groups::poll_turns).
    #[must_use]
    pub fn turns_waiting(&self) -> usize {
        self.node.ready.len()
    }
}

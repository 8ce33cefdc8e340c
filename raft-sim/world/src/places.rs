//! Which machine a member runs on.

use raft_core::{Incarnation, Member, NodeId};

/// The machine of a member is the one before its id, unless the last byte of its incarnation follows this tag.
const PLACE_TAG: u64 = 0x5eed;

/// A member whose id says nothing about its machine, because a new machine may take the id of another one.
pub(crate) fn member_at(node: usize, id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(PLACE_TAG << 8 | node as u64) }
}

/// The machine on which a member runs.
pub(crate) fn place_of(Member { id, incarnation }: Member) -> usize {
    if incarnation.0 >> 8 == PLACE_TAG { usize::from(incarnation.0 as u8) } else { id.0 as usize - 1 }
}

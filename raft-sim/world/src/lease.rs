//! A leader is seldom cut off just while its lease is too long. So the rules for leases ask copies of its followers what they would do.

use raft_core::message::{Envelope, Message, RequestVote};
use raft_core::{Boot, Identity, Instant, Raft};

/// Whether a follower would consider a candidate at the time `later`, if its host said `now` that the leader is gone and nothing else
/// happened until then. Both times are readings of the follower's clock.
#[must_use]
pub fn would_vote(follower: &Raft, leader: &Raft, now: Instant, later: Instant) -> bool {
    let (Identity { cluster, epoch, member: from }, mut copy) = (leader.identity(), follower.clone());
    copy.handle_leader_gone(now, from);
    copy.tick(later);
    let term = copy.term().max(leader.term()).next();
    let message = Message::RequestVote(RequestVote { term, last: copy.status().last, transfer: false });
    let (from_boot, to, to_boot) = (leader.boot(), copy.identity().member, Boot(0));
    _ = copy.handle_message(later, Envelope { cluster, epoch, from, from_boot, to, to_boot, message });
    copy.term() == term
}

//! The turns to send or to receive snapshots, divided among the peers that want them.
//!
//! With a single queue, ten large snapshots for a peer behind a slow line would hold up a small one that another group needs for its
//! majority. So a group first waits for one of its peer's turns, and only then for one of the node's.

use alloc::collections::BTreeMap;

use raft_core::{Instant, NodeId, Span};

use crate::action::GroupId;
use crate::turns::Turns;

#[derive(Debug)]
pub(crate) struct Transfers {
    all: Turns,
    /// The turns of each peer that has lately wanted a transfer, and when it last did.
    by_peer: BTreeMap<NodeId, (Turns, Instant)>,
    lasts: Span,
}

impl Transfers {
    pub(crate) fn new(most: usize, lasts: Span) -> Transfers {
        Transfers { all: Turns::new(most, lasts), by_peer: BTreeMap::new(), lasts }
    }

    /// Notes that a transfer with `peer` is wanted, and returns whether `ask` succeeds both with the peer's turns and with the node's.
    pub(crate) fn ask(&mut self, now: Instant, peer: NodeId, ask: &dyn Fn(&mut Turns) -> bool) -> bool {
        let (turns, wanted) = self.by_peer.entry(peer).or_insert_with(|| (Turns::new(1, self.lasts), now));
        *wanted = now;
        ask(turns) && ask(&mut self.all)
    }

    /// Gives each peer an equal share, and at least one turn. A group beyond its peer's share can't renew the node's turn, which then
    /// expires and passes on. Its transfer continues later from where it has stopped.
    pub(crate) fn divide(&mut self, now: Instant) {
        self.by_peer.retain(|_, (turns, wanted)| turns.has_line() || now.since(*wanted) < self.lasts);
        let share = (self.all.most() / self.by_peer.len().max(1)).max(1);
        self.by_peer.values_mut().for_each(|(turns, _)| turns.limit(share));
    }

    pub(crate) fn turns(&mut self) -> impl Iterator<Item = &mut Turns> {
        self.by_peer.values_mut().map(|(turns, _)| turns).chain([&mut self.all])
    }

    /// Ends the group's turns, if its transfers are over.
    #[inline]
    pub(crate) fn end_if(&mut self, group: GroupId, is_over: impl Fn() -> bool) {
        self.turns().for_each(|turns| turns.end_if(group, &is_over));
    }
}

#[cfg(test)]
mod tests {
    use raft_core::ClusterId;

    use super::*;

    #[test]
    fn two_busy_peers_leave_one_of_four_turns_to_a_third() {
        let mut transfers = Transfers::new(4, Span(900));
        let is_served = (0..10_000).step_by(100).map(Instant).any(|now| {
            transfers.turns().for_each(|turns| turns.expire(now));
            transfers.divide(now);
            while transfers.turns().find_map(|turns| turns.poll(now)).is_some() {}
            let mut ask =
                |peer, group| transfers.ask(now, NodeId(peer), &|turns| turns.take(now, ClusterId(group)));
            for (peer, group) in [(1, 10), (1, 11), (2, 20), (2, 21)] {
                ask(peer, group);
            }
            now > Instant(1_000) && ask(3, 30)
        });
        assert!(is_served);
    }
}

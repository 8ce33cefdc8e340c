//! The turns to send or to receive snapshots, divided among the peers that want them.
//!
//! With a single queue, ten large snapshots for a peer behind a slow line would hold up a small one that another group needs for its
//! majority. So a group first waits for one of its peer's turns, and only then for one of the node's.
//!
//! Voters and newcomers have separate turns. So the repair of a voter, which a majority may need, never waits for a rebalancing.
//!
//! A group that sends to several peers at once waits for a turn of the first peer.

use alloc::collections::BTreeMap;

use raft_core::{Instant, NodeId, Span};

use crate::action::GroupId;
use crate::turns::Turns;

/// The other node of a transfer, and whether the replica that receives the snapshot is a voter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) peer: NodeId,
    pub(crate) is_for_voter: bool,
}

#[derive(Debug)]
pub(crate) struct Transfers {
    /// The node's turns for newcomers, and those for voters.
    all: [Turns; 2],
    /// The turns of each route that has lately wanted a transfer, and when it last did.
    by_route: BTreeMap<Route, (Turns, Instant)>,
    lasts: Span,
}

impl Transfers {
    pub(crate) fn new(most: usize, lasts: Span) -> Transfers {
        Transfers { all: [(); 2].map(|()| Turns::new(most, lasts)), by_route: BTreeMap::new(), lasts }
    }

    /// Notes that a transfer is wanted, and returns whether `ask` succeeds both with the turns of its route and with the node's.
    pub(crate) fn ask(&mut self, now: Instant, route: Route, ask: &dyn Fn(&mut Turns) -> bool) -> bool {
        let (turns, wanted) = self.by_route.entry(route).or_insert_with(|| (Turns::new(1, self.lasts), now));
        *wanted = now;
        ask(turns) && ask(&mut self.all[usize::from(route.is_for_voter)])
    }

    /// Gives each peer an equal share, and at least one turn. A group beyond its peer's share can't renew the node's turn, which then
    /// expires and passes on. Its transfer continues later from where it has stopped.
    pub(crate) fn divide(&mut self, now: Instant) {
        let is_in_use = |turns: &Turns| turns.has_line() || turns.is_kept();
        self.by_route.retain(|_, (turns, wanted)| is_in_use(turns) || now.since(*wanted) < self.lasts);
        let for_voters = self.by_route.keys().filter(|route| route.is_for_voter).count();
        let peers = [self.by_route.len() - for_voters, for_voters];
        for (route, (turns, _)) in &mut self.by_route {
            turns.limit((self.all[0].most() / peers[usize::from(route.is_for_voter)]).max(1));
        }
    }

    pub(crate) fn turns(&mut self) -> impl Iterator<Item = &mut Turns> {
        self.by_route.values_mut().map(|(turns, _)| turns).chain(&mut self.all)
    }

    /// Ends the group's turns, if its transfers are over.
    #[inline]
    pub(crate) fn end_if(&mut self, group: GroupId, is_over: impl Fn() -> bool) {
        if !self.by_route.is_empty() {
            self.turns().for_each(|turns| turns.end_if(group, &is_over));
        }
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
            let mut ask = |peer, group| {
                transfers.ask(now, Route { peer: NodeId(peer), is_for_voter: true }, &|turns| {
                    turns.take(now, ClusterId(group))
                })
            };
            for (peer, group) in [(1, 10), (1, 11), (2, 20), (2, 21)] {
                ask(peer, group);
            }
            now > Instant(1_000) && ask(3, 30)
        });
        assert!(is_served);
    }
}

//! The rule for leases. Nodes start with leases on or off, as they do during a rolling restart.

use raft_core::Member;
use raft_sim_oracles::oracle::is_quorum;
use raft_sim_world::lease::would_vote;

use super::Cluster;
use crate::judge::node_of;

impl Cluster<'_> {
    /// While a leader has a lease, a majority must refuse to vote, even if its node suddenly counts as absent.
    pub(super) fn check_lease(&mut self, leader: usize, group: usize) {
        let view = |node: usize| {
            let now = self.machines[node].process.as_ref()?.clock.at(self.env.now());
            Some((self.raft(node, group)?, now))
        };
        let Some((raft, _)) = view(leader).filter(|(raft, now)| raft.has_lease(*now)) else { return };
        let deserts = |voter: Member| {
            let node = node_of(voter);
            // A disk that was rolled back may have lost any promise.
            node != leader
                && self.judge.seat(group, node).is_some_and(|seat| seat.member == voter && !seat.is_suspect)
                && view(node).is_some_and(|(follower, now)| would_vote(follower, raft, now, now))
        };
        let holds = is_quorum(raft.configuration(), |voter| !deserts(voter));
        let what = || "holds a lease, but no majority would refuse to vote until it expires".to_owned();
        self.judge.groups[group].demand(&mut self.env, holds, "lease", leader, what);
    }
}

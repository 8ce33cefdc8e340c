//! A state becomes wrong, and its node does not know: `apply` was not deterministic, or a bit of the memory has flipped.
//!
//! The difference is in the digest and in each snapshot, and not in the answers. A node that a majority contradicts must stop, and
//! must record that on its disk, so that no supervisor starts it again. The walk ends there, because only an operator can go on.

use raft_core::journal::StopMarker;
use raft_core::replica::StopReason;
use raft_core::{Raft, Target};

use super::{TIMEOUT_BEATS, Voters};
use crate::walk::host::Cluster;
use crate::walk::ledger::Ledger;
use crate::walk::rules::{End, Goal, Verdict, broken};
use crate::world::Host;

/// Members compare their states four election timeouts after a write. This is the time for three such rounds.
const COMPARISON_BEATS: u64 = 3 * 4 * TIMEOUT_BEATS;

impl Cluster<'_> {
    pub(super) fn make_state_wrong(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let leader = self.restart_all(*leader)?;
        let node = self.world.dice.pick(&[leader, followers[0]]);
        self.diverge(node)?;
        self.wait_for(COMPARISON_BEATS, &|it| it.has_stopped_for_difference(node))?;
        self.check_stopped(node, "has another state than all others, and goes on")
    }

    /// One voter does not outvote another. The digests of the learners count as soon as those are voters, without a new comparison.
    pub(super) fn make_state_wrong_among_learners(
        &mut self,
        Voters { leader, followers }: &Voters,
    ) -> Verdict {
        let (node, learners) = (followers[0], self.members_at(followers[1..].iter().copied()));
        let voters = Target::of_voters(self.members_at([*leader, node]));
        self.insist_on_members(&Target { learners: learners.into_iter().collect(), ..voters })?;
        // Either voter may lead after the restart.
        let voters = [*leader, node];
        let leader = &self.restart_all(*leader)?;
        let node = voters.into_iter().find(|voter| voter != leader).unwrap_or(node);
        self.diverge(node)?;
        self.wait(COMPARISON_BEATS)?;
        if self.has_stopped_for_difference(node) {
            return broken("divergence", node, "stops, although only one of two voters has another state");
        }
        let (now, elapsed, all) =
            (self.reading(*leader), self.elapsed(*leader), self.members_at(0..self.nodes.len()));
        let Some(replica) = self.replica_mut(*leader) else { return Err(End::Finished) };
        let target = Target::of_voters(all);
        let Ok(id) = replica.change_membership(now, target.clone()) else { return Err(End::Finished) };
        let term = replica.raft().term();
        self.rules.change_began(*leader, id, Goal::Members(target), term, elapsed);
        self.poll_soon(*leader)?;
        let knows = |it: &Self| {
            let voters = |raft: &Raft| (raft.configuration().is_joint(), raft.configuration().voters.len());
            it.replica(node).is_none_or(|replica| voters(replica.raft()) == (false, it.nodes.len()))
        };
        self.flow(u64::MAX)?;
        if !self.wait_for(TIMEOUT_BEATS, &knows)? {
            return Err(End::Finished);
        }
        self.wait(1)?;
        self.check_stopped(node, "goes on, although the new voters have told it that they have another state")
    }

    /// A copy of a leader's state does not count before it was compared a few times, and a restart ends that. Returns the new leader.
    fn restart_all(&mut self, entry: usize) -> Result<usize, End> {
        (0..self.nodes.len()).try_for_each(|node| self.crash(node))?;
        self.come_to_rest(entry)?;
        self.wait(COMPARISON_BEATS / 2)?;
        // A member that was behind may have got a new copy since.
        let has_copy = self.nodes.iter().flat_map(|it| &it.process).any(|it| it.copied_through.is_some());
        self.leader().filter(|_| !has_copy).ok_or(End::Finished)
    }

    /// Changes the state of a node, and writes, so that the members have a reason to compare their states.
    fn diverge(&mut self, node: usize) -> Verdict {
        self.widen_limits();
        let process = self.nodes[node].process.as_mut().ok_or(End::Finished)?;
        process.was_damaged = true;
        if !Ledger::of(&mut process.applier).is_some_and(Ledger::diverge) {
            return Err(End::Finished);
        }
        self.rules.diverged(node);
        self.world.log.fault(node, "wrong state");
        self.oracles.0 = None;
        let commands = self.rules.requests.commands();
        for _ in 0..TIMEOUT_BEATS {
            self.write()?;
        }
        // The leader may have refused them all.
        if self.rules.requests.commands() > commands { Ok(()) } else { Err(End::Finished) }
    }

    fn has_stopped_for_difference(&self, node: usize) -> bool {
        matches!(self.nodes[node].last_stop, Some(StopReason::Differs { .. }))
    }

    fn check_stopped(&self, node: usize, otherwise: &str) -> Verdict {
        if !self.has_stopped_for_difference(node) {
            return broken("divergence", node, otherwise);
        }
        if self.nodes[node].disk.durable(StopMarker::FILE).is_none() {
            return broken(
                "stopped",
                node,
                "reports a stop that needs an operator, and has not recorded it on its disk",
            );
        }
        Err(End::Finished)
    }
}

//! What a change of the members may do. A refusal is always safe; these rules find a leader that should have refused or waited.
//!
//! 1. Unless the change is forced, the voters change only if those of the target that have answered the leader lately could elect a
//!    leader. Otherwise the cluster stands still for as long as the others are down.
//! 2. A change is not done if a later leader had committed entries before it was asked for: its members may be other ones.

use raft_core::Configuration;
use raft_core::message::VoteDecision;

use super::Host;
use crate::failure::{Breach, FailureKind};
use crate::oracle::elects_with;

/// "Lately", in election timeouts. A leader's clock may be slow.
const LATELY_TIMEOUTS: u64 = 2;

impl Host<'_, '_> {
    /// A leader has appended a joint configuration.
    pub(super) fn check_joint(&mut self, leader: usize) -> Result<(), Breach> {
        let target = Configuration::of_voters(&self.cluster.roll.latest[leader].1.voters);
        let since =
            self.env.now.saturating_sub(LATELY_TIMEOUTS * self.cluster.nodes[leader].election_timeout);
        let Some(running) = self.cluster.nodes[leader].running() else { return Ok(()) };
        let Some(office) = running.office.as_ref().filter(|office| !office.is_excused && !running.lost_time)
        else {
            self.note_quorum();
            return Ok(());
        };
        let known_vote = |member| {
            // A member whose disk was lost a moment ago has answered like any other.
            let Some(node) = self.cluster.members.iter().position(|present| *present == member) else {
                return VoteDecision::Granted;
            };
            let answer = office.last_answer(node).filter(|(_, at)| *at >= since);
            let boot = self.cluster.nodes[node].running().map(|running| running.replica.raft().boot());
            let is_under_repair = self.cluster.nodes[node].abstained
                && !self.cluster.nodes[node].repeats_boots
                && self.cluster.oracles.abstains(node);
            match answer {
                _ if node == leader => VoteDecision::Granted,
                None => VoteDecision::Refused,
                Some((heard, _)) if is_under_repair && Some(heard) == boot => VoteDecision::GrantedUnchecked,
                Some(_) => VoteDecision::Granted,
            }
        };
        if !self.cluster.operator.forces(leader) && !elects_with(&target, known_vote) {
            let what = format!(
                "n{} changes the voters to {:?}, and those that answer it can't elect anybody",
                leader + 1,
                target.voters
            );
            return Err(broken(what));
        }
        self.note_quorum();
        Ok(())
    }
}

/// A leader that was replaced before it took a change says that it is done.
pub(super) fn done_by_old_leader(node: usize) -> Breach {
    broken(format!(
        "n{} says that a change is done, and another leader had committed entries before it began",
        node + 1
    ))
}

fn broken(what: String) -> Breach {
    Breach::new(FailureKind::Invariant, "membership-change", what)
}

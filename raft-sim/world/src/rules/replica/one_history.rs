//! After a loss that nobody could notice, a new leader may lack what a follower has applied. Then there are two histories, and no rule can
//! demand otherwise. But the follower must not answer linearizable queries from its own one, as if that leader had confirmed them.

use raft_core::replica::{Outcome, Ticket};
use raft_core::{Raft, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::node::Node;
use crate::cluster::{ByNode, Scene};
use crate::counts::Tally;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The queries that began in the present term of their node.
#[derive(Clone, Debug, Default)]
pub(crate) struct OneHistory {
    /// The first request of that term.
    first: ByNode<Option<(Term, Ticket)>>,
}

impl OneHistory {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.first[node] = None,
            Fact::Asked { node, ticket, .. } if scene.cluster.has_two_histories => {
                let term = raft_of(&scene.cluster.nodes[node]).map(Raft::term);
                let known = self.first[node].filter(|(of, _)| Some(*of) == term);
                self.first[node] = known.or(term.map(|term| (term, ticket)));
            }
            Fact::Replied { node, ticket, outcome: Outcome::Answer(..) }
                if scene.cluster.has_two_histories =>
            {
                self.check_answer(scene, node, ticket, notes)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn check_answer(
        &self,
        scene: Scene<'_>,
        node: usize,
        ticket: Ticket,
        notes: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running().filter(|running| !running.leads) else {
            return Ok(());
        };
        let (raft, applied) = (running.replica.raft(), running.replica.applied());
        let leads = |other: &&Raft| {
            other.is_leader() && (other.term(), Some(other.identity().member)) == (raft.term(), raft.leader())
        };
        let is_of_term = self.first[node].is_some_and(|(term, first)| term == raft.term() && first <= ticket);
        let leader = scene.cluster.nodes.iter().filter_map(raft_of).find(leads).filter(|_| is_of_term);
        // If a term had two leaders, equal ids say nothing: docs/limits.md has that case.
        let ours = raft.id_at(applied).filter(|ours| ours.term < raft.term());
        notes.tally_many(Tally::ReadsAfterLoss, leader.is_some().into());
        let Some((leader, ours)) = leader.zip(ours) else { return Ok(()) };
        if leader.id_at(applied).map_or(applied <= leader.standing().last.index, |theirs| theirs == ours) {
            return Ok(());
        }
        let what = format!(
            "n{} answers a query from a state with the entry {ours}, which its leader lacks",
            node + 1
        );
        Err(Breach::new(FailureKind::Invariant, "one-history", what))
    }
}

fn raft_of<'a>(node: &'a Node<'_>) -> Option<&'a Raft> {
    node.running().map(|running| running.replica.raft())
}

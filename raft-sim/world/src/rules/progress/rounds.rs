//! A follower answers each round of its leader at once: the answer waits until the term is durable, and for no other write. If
//! followers answered only when their disks have time, leaders would step down again and again.
//!
//! The check works from outside: a node that answered once in a term has this term on its disk.

use raft_core::message::{Envelope, Message};
use raft_core::{Member, Round, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The rounds that a process received and answered.
#[derive(Clone, Copy, Debug, Default)]
struct Rounds {
    /// The last message that the process handled, if it was a heartbeat. The check takes it.
    asked: Option<(Member, Term, Round)>,
    /// The newest round that was answered.
    answered: (Term, Round),
}

impl Rounds {
    /// The sender, term and round of a heartbeat, if its term is known to be on the disk.
    fn heartbeat(&self, envelope: &Envelope) -> Option<(Member, Term, Round)> {
        let (Message::Heartbeat(m) | Message::Quiesce(m)) = &envelope.message else { return None };
        (self.answered.0 == m.term).then_some((envelope.from, m.term, m.round))
    }

    /// The process sends a message.
    fn spoke(&mut self, message: &Message) {
        if let Some(round) = message.confirmed_round() {
            self.answered = self.answered.max((message.term(), round));
        }
    }
}

/// The rounds of each process.
#[derive(Clone, Debug, Default)]
pub(crate) struct RoundAnswers {
    nodes: ByNode<Rounds>,
}

impl RoundAnswers {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.nodes[node] = Rounds::default(),
            Fact::Sent { node, envelope } => self.nodes[node].spoke(&envelope.message),
            Fact::Took { node, envelope, result, .. } => {
                let heartbeat = self.nodes[node].heartbeat(envelope);
                self.nodes[node].asked = heartbeat.filter(|_| result.is_ok() && !scene.is_foreign(envelope));
            }
            Fact::Handled { node } => self.check_rounds(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A node handled a message and performed all its actions: it must have answered the round.
    fn check_rounds(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some((leader, term, round)) = self.nodes[node].asked.take() else { return Ok(()) };
        let answered = self.nodes[node].answered;
        let follows = scene.view(node).is_some_and(|view| (view.term, view.leader) == (term, Some(leader)));
        if !follows || answered >= (term, round) {
            return Ok(());
        }
        let what = format!(
            "n{} has not answered {round:?} of {leader} in {term}, though it has answered {:?} in it",
            node + 1,
            answered.1
        );
        Err(Breach::new(FailureKind::Liveness, "late-answer", what))
    }
}

#[cfg(test)]
mod tests {
    use raft_core::message::{AppendAcknowledgement, Heartbeat, HeartbeatAnswer};
    use raft_core::{Boot, ClusterId, Epoch, FeatureLevel, Incarnation, Index, NodeId};

    use super::*;

    #[test]
    fn a_heartbeat_counts_once_its_term_is_known_to_be_on_the_disk() {
        let member = |id| Member { id: NodeId(id), incarnation: Incarnation(1) };
        let heartbeat = |term, round| Envelope {
            cluster: ClusterId(1),
            epoch: Epoch(0),
            from: member(1),
            to: member(2),
            from_boot: Boot(1),
            to_boot: Boot(0),
            message: Message::Heartbeat(Heartbeat { term, round, commit: Index(0) }),
        };
        let mut rounds = Rounds::default();
        assert_eq!(rounds.heartbeat(&heartbeat(Term(3), Round(1))), None);
        rounds.spoke(&Message::HeartbeatAnswer(HeartbeatAnswer {
            term: Term(3),
            round: Round(1),
            is_quiet: false,
            feature_level: FeatureLevel::LATEST,
        }));
        let asked = rounds.heartbeat(&heartbeat(Term(3), Round(2)));
        assert_eq!(asked, Some((member(1), Term(3), Round(2))));
        assert_eq!(rounds.heartbeat(&heartbeat(Term(4), Round(1))), None);
        let matched = Index(7);
        let answer = AppendAcknowledgement {
            term: Term(3),
            round: Round(2),
            matched,
            feature_level: FeatureLevel::LATEST,
        };
        rounds.spoke(&Message::AppendAcknowledgement(answer));
        assert_eq!(rounds.answered, (Term(3), Round(2)), "any answer will do");
    }
}

//! A node asks the others what they have heard of it.
//!
//! - If its disk was set back and remembers that members use the rollback check, it asks before it goes on.
//! - No node knows that its disk is the newest one. So if a member that has not answered turns out to be up, it asks that one before it votes.

use raft_core::Nonce;
use raft_core::message::{Envelope, Message};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The rollback checks that are due.
#[derive(Clone, Debug, Default)]
pub(crate) struct RollbackChecks {
    /// Its disk remembers that a member has used the rollback check, and its process has asked nobody yet.
    must_ask: ByNode<bool>,
    /// By the node that asks, and by the member.
    questions: ByNode<ByNode<Question>>,
}

/// What a process has done to hear from one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Question {
    #[default]
    Unasked,
    /// The time of the last question. The member has been silent.
    Open(u64),
    /// The member is up, and was last asked long before.
    Due,
    Settled,
}

impl RollbackChecks {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Recovered { node, restored, .. } => {
                let is_used = restored.knowledge().heard.iter().any(|(_, heard)| heard.nonce != Nonce(0));
                // A sole voter needs nobody.
                self.must_ask[node] =
                    is_used && !restored.configuration().voters.iter().eq([scene.cluster.members[node]]);
            }
            Fact::SentAfterRollback { node, message } => self.check_asked(node, message)?,
            Fact::Started { node, .. } => self.questions[node] = ByNode::default(),
            Fact::Took {
                from, node, envelope: Envelope { message: Message::RecallAnswer(_), .. }, ..
            } => {
                self.questions[node][from] = Question::Settled;
            }
            // Who has left is asked no more, even if it is added again.
            Fact::Took { from, node, envelope, result, .. } if !scene.env.has_changes => {
                if let Question::Open(at) = self.questions[node][from] {
                    let is_up = result.is_ok()
                        && matches!(
                            envelope.message,
                            Message::Recall(_) | Message::PreVote(_) | Message::RequestVote(_)
                        );
                    let is_long_ago = scene.env.now > at + scene.cluster.nodes[node].election_timeout;
                    self.questions[node][from] =
                        if is_up && is_long_ago { Question::Due } else { Question::Settled };
                }
            }
            Fact::Sent { node, envelope } => self.check_sent(scene, node, envelope)?,
            _ => {}
        }
        Ok(())
    }

    #[inline(always)]
    fn check_sent(&mut self, scene: Scene<'_>, node: usize, envelope: &Envelope) -> Result<(), Breach> {
        match &envelope.message {
            Message::Recall(_) => self.note_question(scene, node, envelope),
            Message::RequestVote(_) => self.check_vote(scene, node)?,
            Message::VoteAnswer(answer) if answer.decision.is_granted() => self.check_vote(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    fn note_question(&mut self, scene: Scene<'_>, node: usize, envelope: &Envelope) {
        let Some(to) = scene.cluster.members.iter().position(|member| *member == envelope.to) else { return };
        let question = &mut self.questions[node][to];
        *question = match question {
            Question::Unasked | Question::Open(_) => Question::Open(scene.env.now),
            Question::Due | Question::Settled => Question::Settled,
        };
    }

    fn check_vote(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let is_due = |other: &usize| self.questions[node][*other] == Question::Due;
        let Some(other) = (0..scene.cluster.nodes.len()).find(is_due) else { return Ok(()) };
        let what = format!(
            "n{} votes, and has not asked n{} what is known of it, although that one is up and has never answered",
            node + 1,
            other + 1
        );
        Err(Breach::new(FailureKind::Invariant, "recall-first", what))
    }

    /// A node on an old copy of its disk sends a message. Anything but the rollback check shows that it goes on.
    fn check_asked(&mut self, node: usize, message: &Message) -> Result<(), Breach> {
        self.must_ask[node] &= !matches!(message, Message::Recall(_));
        if !self.must_ask[node] || matches!(message, Message::RecallAnswer(_) | Message::StateDigest(_)) {
            return Ok(());
        }
        let what =
            format!("the disk of n{} was rolled back, and it goes on without having asked anybody", node + 1);
        Err(Breach::new(FailureKind::Invariant, "set-back", what))
    }
}

//! A node asks the others what they have heard of it.
//!
//! - If its disk was set back and remembers that members use the rollback check, it asks before it goes on.
//! - No node knows that its disk is the newest one. So if a member that has not answered turns out to be up, it asks that one before it votes.
//! - If it goes on without the answer of a member to which an earlier process has acknowledged entries, that one tells it unasked.
//!
//! Nothing is demanded of what a member had heard before its own restart, and what a node could have learned is not judged where the
//! members may change.

use raft_core::message::{Envelope, Message};
use raft_core::{Boot, Member, Nonce};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;

/// The rollback checks that are due.
#[derive(Clone, Debug, Default)]
pub(crate) struct RollbackChecks {
    /// Its disk remembers that a member has used the rollback check, and its process has asked nobody yet.
    must_ask: ByNode<bool>,
    /// By the node that asks, and by the member.
    questions: ByNode<ByNode<Question>>,
    /// By process: its settings have the check, and the members stay.
    is_on: ByNode<bool>,
    /// By process, and by member: the boot that has acknowledged entries to it, until another one speaks.
    promised: ByNode<ByNode<Option<Boot>>>,
    /// By process: the member that it must tell before it rests.
    untold: ByNode<Option<Member>>,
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
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        self.check_told(fact, scene)?;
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
    fn check_told(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, config } => {
                (self.promised[node], self.untold[node]) = Default::default();
                self.is_on[node] = config.recall_timeout.0 > 0 && !scene.env.has_changes;
            }
            Fact::Reconfigured { node, config } => self.is_on[node] &= config.recall_timeout.0 > 0,
            Fact::Took { node, from, envelope, result: Ok(()), .. } if self.is_on[node] => {
                self.note_boot(scene, (from, node), envelope)
            }
            Fact::Sent {
                node,
                envelope: Envelope { to, to_boot, message: Message::RecallAnswer(_), .. },
            } => {
                self.untold[node].take_if(|untold| untold == to);
                // The sign of that start may have been a message that ended in an error.
                let place = scene.node_of(*to);
                place.and_then(|place| self.promised[node][place].take_if(|boot| *boot < *to_boot));
            }
            Fact::Rests { node, .. } => {
                let runs = |_: &Member| scene.running(node).is_some_and(|it| it.replica.stopping().is_none());
                if let Some(member) = self.untold[node].take().filter(runs) {
                    let what = format!(
                        "n{} sees that {member} has restarted, and does not remind it of the entries that it had acknowledged",
                        node + 1
                    );
                    return Err(Breach::new(FailureKind::Invariant, "set-back", what));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn note_boot(&mut self, scene: Scene<'_>, (from, node): (usize, usize), envelope: &Envelope) {
        let Some(running) = scene.running(node) else { return };
        // A node drops what was meant for an earlier start of it, except for a digest, which stays true.
        let is_old = ![Boot(0), running.replica.raft().boot()].contains(&envelope.to_boot);
        if (is_old && !matches!(envelope.message, Message::StateDigest(_) | Message::DigestRequest(_)))
            || scene.cluster.epochs.len() > 1
        {
            return;
        }
        let promised = &mut self.promised[node][from];
        if promised.take_if(|boot| *boot < envelope.from_boot).is_some() {
            self.untold[node] = (!matches!(envelope.message, Message::Recall(_))).then_some(envelope.from);
        } else if running.leads && matches!(envelope.message, Message::AppendAcknowledgement(_)) {
            *promised = Some(envelope.from_boot).max(*promised);
        }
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
        let Some(to) = scene.node_of(envelope.to) else { return };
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
            "n{} votes without repeating its rollback check at n{}, which is running and has never answered it",
            node + 1,
            other + 1
        );
        Err(Breach::new(FailureKind::Invariant, "recall-first", what))
    }

    /// A node on an old copy of its disk sends a message. Anything but the rollback check shows that it goes on.
    fn check_asked(&mut self, node: usize, message: &Message) -> Result<(), Breach> {
        self.must_ask[node] &= !matches!(message, Message::Recall(_));
        if !self.must_ask[node]
            || matches!(
                message,
                Message::RecallAnswer(_) | Message::StateDigest(_) | Message::DigestRequest(_)
            )
        {
            return Ok(());
        }
        let what =
            format!("the disk of n{} was rolled back, and the node runs without a rollback check", node + 1);
        Err(Breach::new(FailureKind::Invariant, "set-back", what))
    }
}

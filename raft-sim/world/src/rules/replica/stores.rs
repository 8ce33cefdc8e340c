//! How a store is called, and what it opens with.
//!
//! - The calls keep the contract of `DiskMachine`: each batch is committed with its last entry, and an error stops the node.
//! - The log is cut only behind what a store has made durable. So a store opens with all that its checkpoint covers, unless a fault
//!   has taken it. Other members repair a store that lacks more, and so no other rule would notice.
//! - A store has committed entries only. If it has more than the log, the log has lost them, and says nothing about a candidate.

use raft_core::Index;
use raft_core::message::{Message, VoteDecision};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::erased::AnyReplica;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// What stores open with.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stores {
    /// The index of the state with which a process began, until its log is that long.
    opened: ByNode<Option<Index>>,
}

impl Stores {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.opened[node] = None,
            Fact::Opened { node, index, checkpoint, .. } => {
                self.opened[node] = Some(index);
                checkpoint.map_or(Ok(()), |checkpoint| check_durable(scene, node, index, checkpoint))?;
            }
            Fact::Worked { node } | Fact::Exhausted { node } if scene.env.setup.is_on_disk => {
                if let Some(running) = scene.cluster.nodes[node].running() {
                    check_calls(
                        node,
                        &*running.replica,
                        running.work.is_some() || matches!(fact, Fact::Worked { .. }),
                    )?;
                }
            }
            Fact::Sent { node, envelope } if self.opened[node].is_some() => {
                self.check_vote(scene, node, &envelope.message)?;
            }
            _ => {}
        }
        Ok(())
    }

    fn check_vote(&mut self, scene: Scene<'_>, node: usize, message: &Message) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let last = running.replica.raft().standing().last.index;
        self.opened[node].take_if(|state| *state <= last);
        // A leader that lacks the entries too may have declared the log whole.
        self.opened[node].take_if(|_| matches!(message, Message::AppendAcknowledgement(_)));
        let compares = matches!(message, Message::RequestVote(_))
            || matches!(message, Message::VoteAnswer(answer) if answer.decision == VoteDecision::Granted);
        let Some(state) = self.opened[node].filter(|_| compares) else { return Ok(()) };
        let what = format!(
            "the store of n{} has the entries through {state}, its log ends at {last}, and it sends {} by that log",
            node + 1,
            message.name()
        );
        Err(Breach::new(FailureKind::Invariant, "set-back", what))
    }
}

/// Judges the calls of the simulator's store. `has_work`: the replica may not know of the last ones.
pub(super) fn check_calls(node: usize, replica: &dyn AnyReplica, has_work: bool) -> Result<(), Breach> {
    let Some(model) = &replica.observations().model else { return Ok(()) };
    let (marked, applied) = (model.stored.index(), replica.state_index());
    let does = match model.misuse {
        Some(call) => format!("calls {call:?} of its store in a batch, or after an error"),
        None if has_work || replica.stopped().is_some() => return Ok(()),
        None if model.has_failed => "goes on after an error of its store".to_owned(),
        None if marked != applied => {
            format!("has applied the entries through {applied}, and marks its store with {marked}")
        }
        None => return Ok(()),
    };
    Err(Breach::new(FailureKind::Invariant, "store-calls", format!("n{} {does}", node + 1)))
}

fn check_durable(scene: Scene<'_>, node: usize, index: Index, checkpoint: Index) -> Result<(), Breach> {
    if index >= checkpoint || scene.cluster.nodes[node].has_lost_store {
        return Ok(());
    }
    let what = format!(
        "the store of n{} opens at {index}, and the log was cut as if it were durable through {checkpoint}",
        node + 1
    );
    Err(Breach::new(FailureKind::Invariant, "store-durable", what))
}

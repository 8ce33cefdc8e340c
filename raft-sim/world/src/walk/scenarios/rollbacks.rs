//! The rollback check, in which a node that starts asks the other members what they have heard of it.

use raft_core::Raft;
use raft_core::journal::{OnDamage, Recovery};
use raft_core::message::Message;
use raft_core::replica::StopReason;

use super::{TIMEOUT_BEATS, Voters};
use crate::walk::ghosts::messages_of;
use crate::walk::host::{Cluster, place_of};
use crate::walk::inputs::Input;
use crate::walk::rules::{Loss, Verdict, broken};
use crate::world::Host;

/// Within this many election timeouts, a node repeats its rollback check at a member that has not answered.
const ASKS_AGAIN_TIMEOUTS: u64 = 9;

impl Cluster<'_> {
    /// A virtual machine is cloned, so two processes take one boot number. The members hear the clone first, and must stop the other.
    pub(super) fn clone_disk(&mut self, voters: &Voters) -> Verdict {
        let node = voters.followers[0];
        self.crash(node)?;
        let Ok(recovery) =
            Recovery::start(self.settings.journal.clone(), &self.nodes[node].disk, OnDamage::Refuse)
        else {
            return Ok(());
        };
        let (config, seed) = (self.settings.replica.raft.clone(), self.world.dice.roll());
        let Ok(mut clone) = Raft::new(config, recovery.finish().1, self.reading(node), seed) else {
            return Ok(());
        };
        self.lose(node, Loss::Clone);
        for envelope in messages_of(&mut clone) {
            self.handle(place_of(envelope.to), Input::Message(envelope))?;
        }
        self.nodes[node].last_stop = None;
        self.flow(u64::MAX)?;
        self.rules.recalled(node);
        if self.has_noticed_rollback(node) {
            return self.come_to_rest(node);
        }
        broken("set-back", node, "does not notice that a clone has used its boot number")
    }

    /// No node knows that its disk is the newest one. So it asks a member that has not answered, as soon as that member is up.
    pub(super) fn restart_beside_late_member(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let (node, late) = (followers[0], followers[1]);
        (self.world.inputs.cuts[node], self.world.inputs.cuts[late]) = (1 << late, 1 << node);
        self.crash(node)?;
        self.wake_up(*leader)?;
        self.wait(2 * TIMEOUT_BEATS)?;
        self.world.inputs.cuts = Default::default();
        self.rules.forget_questions(node);
        self.crash(late)?;
        self.flow(u64::MAX)?;
        if self.rules.has_asked(node, late) {
            return Ok(());
        }
        broken(
            "recall-first",
            node,
            &format!("does not repeat its rollback check when n{} turns up", late + 1),
        )
    }

    /// Only the leader knows what the node had acknowledged, and the node's rollback check does not reach it. The leader must
    /// tell it as soon as it answers, which the invariant `set-back` checks.
    pub(super) fn roll_back_beside_late_witness(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let node = followers[0];
        self.nodes[node].copy = None;
        self.copy_disk(node);
        let before = self.at(node).raft().status().last;
        self.write()?;
        if self.at(node).raft().status().last == before || !self.replace_by_copy(node)? {
            return Ok(());
        }

        self.world.inputs.cuts[node] = 1 << leader;
        self.wake_up(*leader)?;
        self.wait(TIMEOUT_BEATS)?;
        self.world.inputs.cuts = Default::default();
        // The node would also learn of its rollback by asking again.
        self.aimed.loses = Some(|message| matches!(message, Message::Recall(_)));
        self.wake_up(*leader)?;
        self.wait(TIMEOUT_BEATS)?;
        self.rules.recalled(node);
        // A leader that has handed over meanwhile tells nothing. The loss then counts until the node has asked again.
        if !self.has_noticed_rollback(node) && !self.replica(*leader).is_some_and(|it| it.raft().is_leader())
        {
            self.end_faults()?;
            self.wait(ASKS_AGAIN_TIMEOUTS * TIMEOUT_BEATS)?;
        }
        self.come_to_rest(node)
    }

    fn has_noticed_rollback(&self, node: usize) -> bool {
        matches!(self.nodes[node].last_stop, Some(StopReason::SetBack { .. }))
            || self.rules.has_started_abstaining(node)
    }
}

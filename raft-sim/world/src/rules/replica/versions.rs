//! No node uses a feature level that its own version or that of another member does not know.

use raft_core::message::{Envelope, Message};
use raft_core::{Configuration, FeatureLevel, Index, Member, Raft};
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::versions::{EARLIER, level_of};
use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The rules about feature levels.
#[derive(Clone, Debug, Default)]
pub(crate) struct Levels {
    /// By leader: the nodes whose last answer or rollback check was one of the earlier version, as bits.
    earlier: ByNode<u16>,
}

impl Levels {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Sent { node, envelope } => check_level(scene, node, &envelope.message)?,
            Fact::LevelAccepted { node, present, to } => self.check_raise(scene, node, present, to)?,
            Fact::Elected { node, .. } => self.earlier[node] = 0,
            Fact::Took { node, from, envelope, result: Ok(()), before }
                if envelope.message.term() == before.term =>
            {
                self.note_answer(scene, (from, node), envelope)
            }
            _ => {}
        }
        Ok(())
    }

    fn note_answer(&mut self, scene: Scene<'_>, (from, node): (usize, usize), envelope: &Envelope) {
        let level = match &envelope.message {
            Message::AppendAcknowledgement(answer) => answer.feature_level,
            Message::HeartbeatAnswer(answer) => answer.feature_level,
            Message::Recall(_)
                if scene.cluster.versions.of(from) == EARLIER && is_first_use(scene, from, envelope) =>
            {
                EARLIER
            }
            _ => return,
        };
        let is_earlier = level == EARLIER && scene.cluster.members[from] == envelope.from;
        self.earlier[node] = self.earlier[node] & !(1 << from) | u16::from(is_earlier) << from;
    }

    /// A leader has accepted to change the feature level of this configuration.
    pub(super) fn check_raise(
        &self,
        scene: Scene<'_>,
        leader: usize,
        present: &Configuration,
        to: FeatureLevel,
    ) -> Result<(), Breach> {
        // A member that is on no node has lost its disk, or has never run.
        let is_old = |member: &Member| match scene.cluster.members.iter().position(|own| own == member) {
            Some(node) => {
                scene.cluster.versions.once >> node & 1 == 0 || self.earlier[leader] >> node & 1 == 1
            }
            None => scene.cluster.members.iter().all(|own| own.id != member.id),
        };
        let Some(member) = present.members().filter(|_| to > present.feature_level).find(is_old) else {
            return Ok(());
        };
        let what = format!("n{} raises the level, and {member} does not know it", leader + 1);
        Err(Breach::new(FailureKind::Invariant, "feature-level", what))
    }
}

/// Whether a message is of a node's present process, whose boot no earlier one has had.
fn is_first_use(scene: Scene<'_>, node: usize, envelope: &Envelope) -> bool {
    let one = &scene.cluster.nodes[node];
    !one.repeats_boots
        && one.running().is_some_and(|running| running.replica.raft().boot() == envelope.from_boot)
}

/// Nobody may send what the earlier version does not know, unless its log has the newer level. And the earlier version does not go on with
/// a log that got the newer level.
fn check_level(scene: Scene<'_>, node: usize, message: &Message) -> Result<(), Breach> {
    let known = scene.cluster.versions.of(node);
    // A damaged node may begin with the founding configuration although the level was lowered since.
    let is_newer = |raft: &Raft| {
        let later = raft.configurations().iter().filter(|(at, _)| *at > Index(0));
        later.into_iter().any(|(_, configuration)| configuration.feature_level > known)
    };
    if known == EARLIER
        && scene.cluster.nodes[node].running().is_some_and(|running| is_newer(running.replica.raft()))
    {
        let what = format!("n{} knows {known}, and goes on with a log that needs more", node + 1);
        return Err(Breach::new(FailureKind::Invariant, "feature-level", what));
    }
    let level = level_of(message);
    let has_level = |raft: &Raft| raft.configurations().iter().any(|(_, known)| known.feature_level >= level);
    if level == EARLIER
        || scene.cluster.nodes[node].running().is_none_or(|running| has_level(running.replica.raft()))
    {
        return Ok(());
    }
    let what = format!("n{} sends {}, which the earlier version does not know", node + 1, message.name());
    Err(Breach::new(FailureKind::Invariant, "feature-level", what))
}

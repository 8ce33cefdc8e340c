//! Replicas whose state is wrong, and nobody knows it: `apply` was not deterministic, or a bit of the memory flipped.
//!
//! The difference is in the digest and in each snapshot of the state, so restarts keep it and leaders spread it. In some runs the data
//! are wrong too, and so the answers, which no Raft could make right. Once a majority has compared its digests with those of the node, the
//! node must stop at once, and a node whose state is right never does. The operator restarts a node that stops, and removes its snapshots if
//! it stops again.

use super::Host;
use crate::cluster::node::Running;
use crate::counts::{Effect, Tally};
use crate::disk_ops::SNAPSHOTS;
use crate::env::Crash;
use crate::exemptions::Exemption;
use crate::failure::Breach;
use crate::rules::fact::Fact;
use crate::schedule::{Target, nodes_of};

impl Host<'_, '_> {
    /// The state of a node differs from now on.
    pub(super) fn diverge(&mut self, target: Target, number: u64) {
        for node in self.targets(target).into_iter().take(1) {
            if let Some(running) = self.cluster.nodes[node].running_mut() {
                running.replica.observations_mut().diverge(number | 1);
                if self.env.deployment.has_wrong_answers {
                    running.replica.lose_data();
                }
                self.env.counts.add(Effect::Divergences);
                (self.cluster.has_diverged, self.cluster.nodes[node].has_differed) = (true, false);
                self.note(Fact::Diverged { node });
                self.env.trace(Some(node), "diverged", String::new);
            }
        }
    }

    /// A node has stopped because its state differs from that of a majority.
    pub(super) fn stopped_for_difference(&mut self, node: usize) -> Result<(), Breach> {
        let is_outvoted =
            |running: &Running<'_>| self.rules.divergence.is_outvoted_by_right(&*running.replica);
        if !self.scene().differs(node) && self.cluster.nodes[node].running().is_some_and(is_outvoted) {
            self.excuse_all(Exemption::WrongMajority);
        }
        self.check(Fact::StoppedForDifference { node })?;
        self.env.counts.add(Effect::DivergencesNoticed);
        self.crash(node, Crash::Kill { down: None })?;
        let (one, disk) = (&mut self.cluster.nodes[node], &mut self.env.machines[node].disk);
        if std::mem::replace(&mut one.has_differed, true) {
            let snapshots: Vec<String> =
                disk.names().filter(|name| name.starts_with(SNAPSHOTS)).map(str::to_owned).collect();
            if snapshots.iter().filter(|name| disk.lose(name)).count() > 0 {
                one.rot_unread = true;
                self.rotted(node, Effect::FilesGone, "the operator removes its snapshots");
            }
        }
        Ok(())
    }

    /// A node answers a client from its state. If that is wrong, the history is judged up to this answer.
    pub(super) fn note_answer_from_state(&mut self, node: usize) -> Result<(), Breach> {
        if !self.scene().is_really_wrong(self.scene().differs(node)) {
            return Ok(());
        }
        self.env.counts.tally(Tally::WrongAnswers);
        self.cut_history(Exemption::WrongAnswers)
    }

    /// The state of the leader becomes wrong, and so many followers ask for it that they are a majority with it.
    pub(super) fn spread_wrong_state(&mut self) -> Result<(), Breach> {
        let Some(leader) = self.cluster.leader() else { return Ok(()) };
        self.env.counts.tally(Tally::WrongLeaders);
        let number = self.env.choices.below(self.env.fault_stream, u64::MAX);
        self.diverge(Target::Leader, number);
        let members = self.cluster.members_of(self.env.all());
        let mut followers = nodes_of(members & !(1 << leader)).take(members.count_ones() as usize / 2);
        followers.try_for_each(|node| self.damage_one_state(node, self.env.setup.settings.election_timeout))
    }
}

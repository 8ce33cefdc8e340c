//! A quorum that is lost for ever. At the end of some runs all members but one lose their machines, and the operator founds the cluster
//! anew from what the one has, in a new epoch ([`found_anew`]). It must go on alone. Then the others come back from the dead. Among
//! themselves they have a majority, but they must not go on: each of them reaches the one, learns that its epoch is over, and stops.
//!
//! In a run whose members change, the operator gives some of the lost nodes empty disks and makes them voters of the new epoch. Processes
//! crash and machines lose power meanwhile, clients write, and the others come back in the middle of it.

use raft_core::replica::StopReason;

use super::Host;
use super::liveness::STAY_TIMEOUTS;
use crate::cluster::phase::{Leadership, LostQuorum, Stage};
use crate::counts::{Effect, Tally};
use crate::env::Crash;
use crate::exemptions::Exemption;
use crate::failure::{Breach, FailureKind};
use crate::rules::fact::Fact;
use crate::rules::replica::epoch::have_stopped;
use crate::schedule::{Change, nodes_of};

/// The number of the order for the voters of the new epoch. The faults of a schedule have lower ones.
pub(super) const REGROWTH: u32 = u32::MAX - 2;
/// While the cluster grows again, a process of it ends at one look in so many, and the others come back at another one.
const DISTURBED: u64 = 32;

impl Host<'_, '_> {
    /// The core had nothing to do for a while. Returns the stage of the liveness phase that follows, if this run loses its quorum.
    ///
    /// # Errors
    /// A member of the old epoch goes on.
    pub(super) fn lose_quorum(
        &mut self,
        members: u16,
        leadership: Leadership,
    ) -> Result<Option<Stage>, Breach> {
        let Some(known @ LostQuorum { lost, back, .. }) = self.cluster.lost_quorum else {
            let Some(left) = self.draw_survivor(members) else { return Ok(None) };
            self.found_anew(members, left)?;
            return Ok(Some(Stage::Asking { deadline: self.scene().bound() }));
        };
        let Some(back) = back else {
            self.hide_founder(members, lost);
            self.bring_back(known);
            let until = self.env.now + STAY_TIMEOUTS * self.scene().longest_timeout();
            return Ok(Some(Stage::Staying { until, leadership }));
        };
        // A member recovers, asks the others, and writes what it has learned.
        let until = back + STAY_TIMEOUTS * self.scene().longest_timeout() + 3 * self.scene().cycle();
        Ok((!have_stopped(self.scene(), lost, until)?).then_some(Stage::Staying { until, leadership }))
    }

    /// The lost members start from their old disks.
    fn bring_back(&mut self, known: LostQuorum) {
        self.cluster.lost_quorum = Some(LostQuorum { back: Some(self.env.now), ..known });
        let asks_first = self.config(0).raft.recall_timeout.0 > 0;
        if !asks_first || self.env.round_trip() > self.env.setup.settings.election_timeout {
            self.excuse_all(Exemption::TwoEpochs);
        }
        nodes_of(known.lost).for_each(|node| self.bring_up(node));
    }

    /// If the new epoch has other members than its founder, only they reach the lost ones. Those know them by their earlier disks.
    fn hide_founder(&mut self, members: u16, lost: u16) {
        let Some(founder) =
            self.cluster.lost_quorum.map(|lost| lost.founder).filter(|_| members.count_ones() > 1)
        else {
            return;
        };
        self.env.counts.tally(Tally::ReturnsWithoutFounder);
        for node in nodes_of(lost) {
            self.env.network.sever(node, founder);
            self.env.network.sever(founder, node);
        }
    }

    /// Some of the lost nodes get empty disks, and the operator wants them as voters.
    fn grow_again(&mut self, left: usize, lost: u16) -> Result<(), Breach> {
        let most = self.env.choices.below(self.env.fault_stream, u64::from(lost.count_ones()) + 1);
        let renewed = nodes_of(lost).take(most as usize).fold(0, |mask, node| mask | 1u16 << node);
        if renewed == 0 || !self.env.setup.has_changes() {
            return Ok(());
        }
        for node in nodes_of(renewed) {
            self.replace_disk(node);
            self.bring_up(node);
        }
        if let Some(known) = self.cluster.lost_quorum.as_mut() {
            known.lost &= !renewed;
        }
        self.env.counts.add(Effect::GrownAgain);
        let change = Change::To { voters: 1 << left | renewed, learners: 0 };
        self.order_change(REGROWTH, change, u64::MAX)
    }

    /// While the cluster of the new epoch grows, its processes end, until the lost members are back.
    pub(super) fn disturb_regrowth(&mut self, members: u16) -> Result<(), Breach> {
        let growing = self.faults.operator.wants(REGROWTH);
        let Some(lost) = self.cluster.lost_quorum.filter(|lost| growing && lost.back.is_none()) else {
            return Ok(());
        };
        let all: Vec<usize> = nodes_of(members).collect();
        let is_there = |node: &usize| self.cluster.nodes[*node].running().is_some();
        match self.env.choices.below(self.env.fault_stream, DISTURBED) {
            0 => {
                // Those who come back may find nobody who tells them that their epoch is over.
                if !all.iter().all(is_there) {
                    self.excuse_all(Exemption::TwoEpochs);
                }
                self.bring_back(lost);
            }
            1 => {
                let node = self.env.choices.pick(self.env.fault_stream, &all);
                self.crash(node, Crash::Drawn)?;
            }
            _ => {}
        }
        Ok(())
    }

    /// The member that is left, if the run loses its quorum. Its disk is whole.
    fn draw_survivor(&mut self, members: u16) -> Option<usize> {
        let voters = self.cluster.configuration_of(members).voters.len();
        // Without the rollback check, those who come back may elect a leader before they ask anybody.
        let is_careful = self.config(0).raft.recall_timeout.0 == 0 && !self.env.deployment.is_reckless;
        if !self.env.setup.loses_quorum || is_careful || voters < 2 {
            return None;
        }
        let whole: Vec<usize> = nodes_of(members).filter(|node| !self.cluster.nodes[*node].damaged).collect();
        let which = self.env.choices.below(self.env.fault_stream, whole.len().max(1) as u64);
        whole.get(which as usize).copied()
    }

    /// One member is left, and the cluster goes on with what it has.
    fn found_anew(&mut self, members: u16, left: usize) -> Result<(), Breach> {
        let lost = members & !(1 << left);
        for node in nodes_of(members) {
            self.note(Fact::Outside { node });
            self.env.machines[node].condition.abandoned = node != left;
            self.crash(node, Crash::Kill { down: None })?;
        }
        let Some(anew) = self.found_on(left, false) else {
            let what = format!("no cluster can be founded on the disk of n{}, which is a member", left + 1);
            return Err(Breach::new(FailureKind::Invariant, "epoch", what).at(left));
        };
        self.cluster.oracles.founded_anew(left, anew.epoch);
        self.cluster.lost_quorum = Some(LostQuorum { epoch: anew.epoch, lost, founder: left, back: None });
        self.clients.close_again(1);
        self.grow_again(left, lost)
    }

    /// Whether a node of the old epoch stopped because it is over. Half of the time its supervisor starts it again.
    pub(super) fn note_end_of_epoch(&mut self, node: usize, reason: &StopReason) -> bool {
        let is_over = |lost: &LostQuorum| *reason == StopReason::EpochOver { epoch: lost.epoch };
        if !self.cluster.lost_quorum.as_ref().is_some_and(is_over) {
            return false;
        }
        self.env.counts.add(Effect::EpochsOver);
        self.env.machines[node].condition.abandoned = self.env.choices.below(self.env.fault_stream, 2) == 0;
        self.cluster.nodes[node].damaged = true; // Its disk is marked.
        true
    }
}

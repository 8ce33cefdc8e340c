//! A stage of the liveness phase: the operator makes a spare a voter, and drops the members that are gone for ever. During the chaos a change
//! may fail for many reasons, so only this stage finds a core whose new voters never count as caught up.

use super::Host;
use super::lost_quorum::REGROWTH;
use crate::counts::Tally;
use crate::failure::Breach;
use crate::schedule::{Change, nodes_of};

impl Host<'_, '_> {
    /// The core has nothing to do. Orders the change, once in a run, if the core has a node that does not vote. Returns whether it has.
    pub(super) fn begin_growth(&mut self, core: u16) -> Result<bool, Breach> {
        if std::mem::replace(&mut self.faults.has_grown, true) || !self.scene().is_managed() {
            return Ok(false);
        }
        let votes = |node: &usize| self.cluster.configuration_of(core).is_voter(self.cluster.members[*node]);
        let Some(spare) = nodes_of(core).find(|node| !votes(node)) else { return Ok(false) };
        let voters = nodes_of(core).filter(votes).fold(1 << spare, |voters, node| voters | 1 << node);
        self.env.counts.tally(Tally::GrownAtLast);
        self.order_change(REGROWTH, Change::To { voters, learners: 0 }, u64::MAX)?;
        Ok(true)
    }
}

//! The last stage of runs with transfers of leadership: nothing strikes any more, and the leader is asked to hand over to a healthy
//! voter. That voter must lead the very next term. During the chaos, a transfer may fail for many reasons, so only this stage finds a
//! core whose transfers never work (thesis §3.10). In runs with a steady load, the load goes on meanwhile.

use super::Host;
use crate::cluster::phase::{Leadership, Succession};
use crate::counts::Effect;
use crate::exemptions::Exemption;
use crate::failure::Breach;
use crate::rules::progress::succession::{Transfer, check_failed_transfer, check_succession};
use crate::schedule::{FaultKind, nodes_of};

/// The longest time for a transfer, in election timeouts.
const TIMEOUTS_MAX: u64 = 3;

impl Host<'_, '_> {
    /// Asks the leader to hand over, if this run has transfers and the leader has a healthy successor.
    pub(super) fn begin_succession(
        &mut self,
        members: u16,
        before: Leadership,
    ) -> Result<Option<Succession>, Breach> {
        let has_transfers =
            self.env.setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::Transfer(_)));
        let voters = &self.cluster.configuration_of(members).voters;
        let is_healthy = |node: &usize| {
            let votes = voters.contains(self.cluster.members[*node]);
            votes
                && *node != before.leader
                && !self.cluster.nodes[*node].damaged
                && self.scene().is_at_peace(*node)
        };
        let Some(to) = nodes_of(members).find(is_healthy).filter(|_| has_transfers) else { return Ok(None) };
        self.begin_load_in_transfer()?;
        let (id, now) = (self.cluster.members[to].id, self.scene().reading(before.leader));
        if let Some(running) = self.cluster.nodes[before.leader].running_mut()
            && let Err(why) = running.replica.transfer_leadership(now, Some(id))
        {
            let what = format!("n{} does not hand over to n{}: {why}", before.leader + 1, to + 1);
            check_failed_transfer(self.scene(), before.leader, what, false)?;
            self.env.counts.exempt(Exemption::SlowTransfer);
            return Ok(None);
        }
        self.note_handover(before.leader);
        self.env.trace(Some(before.leader), "last transfer", || format!("to {id}"));
        self.drain(before.leader)?;
        let deadline = self.env.now
            + TIMEOUTS_MAX * (self.scene().longest_timeout() + self.env.round_trip())
            + self.scene().entry_span();
        Ok(Some(Succession { to, before, deadline }))
    }

    /// Whether the transfer is over.
    pub(super) fn has_succeeded(&mut self, members: u16, succession: Succession) -> Result<bool, Breach> {
        match check_succession(self.scene(), members, succession)? {
            Transfer::UnderWay => return Ok(false),
            Transfer::Done => self.env.counts.add(Effect::Successions),
            Transfer::Excused => self.env.counts.exempt(Exemption::SlowTransfer),
        }
        Ok(true)
    }
}

//! The last stage of runs with transfers of leadership: nothing strikes any more, and the leader is asked to hand over to a healthy
//! voter. That voter must lead the very next term. During the chaos, a transfer may fail for many reasons, so only this stage finds a
//! core whose transfers never work (thesis §3.10). In runs with a steady load, the load goes on meanwhile.

use super::Host;
use super::liveness::Leadership;
use crate::counts::Effect;
use crate::exemptions::Exemption;
use crate::failure::{Breach, FailureKind};
use crate::schedule::{FaultKind, nodes_of};

/// The longest time for a transfer, in election timeouts.
const TIMEOUTS_MAX: u64 = 3;
/// Four syncs with random times take longer than this many times their average once in 300,000 transfers.
const SYNCS: u64 = 20;

/// A transfer that must succeed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Succession {
    to: usize,
    before: Leadership,
    deadline: u64,
}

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
            votes && *node != before.leader && !self.cluster.nodes[*node].damaged && self.is_at_peace(*node)
        };
        let Some(to) = nodes_of(members).find(is_healthy).filter(|_| has_transfers) else { return Ok(None) };
        self.begin_load_in_transfer()?;
        let (id, now) = (self.cluster.members[to].id, self.reading(before.leader));
        if let Some(running) = self.cluster.nodes[before.leader].running_mut()
            && let Err(why) = running.replica.transfer_leadership(now, Some(id))
        {
            let what = format!("n{} does not hand over to n{}: {why}", before.leader + 1, to + 1);
            return self.fail_transfer(what, false).map(|()| None);
        }
        self.note_handover(before.leader, now);
        self.env.trace(Some(before.leader), "last transfer", || format!("to {id}"));
        self.drain(before.leader)?;
        let deadline = self.env.now
            + TIMEOUTS_MAX * (self.longest_timeout() + self.env.round_trip())
            + self.entry_span();
        Ok(Some(Succession { to, before, deadline }))
    }

    /// Whether one election can succeed: the successor writes its vote, and then the voters write theirs, two syncs each. With slower
    /// disks or longer links the first attempt may fail.
    pub(super) fn can_vote_in_time(&self) -> bool {
        let (disk, timeout) = (&self.env.setup.disk, self.env.setup.settings.election_timeout);
        let synced = SYNCS * (disk.sync_latency + disk.write_latency) + 4 * disk.sync_steady;
        synced + self.env.round_trip() < timeout
    }

    /// Whether the successor leads.
    pub(super) fn has_succeeded(&mut self, members: u16, succession: Succession) -> Result<bool, Breach> {
        let Succession { to, before, deadline } = succession;
        let present = self.leadership(members);
        if present == Some(before.next(to)) {
            self.env.counts.add(Effect::Successions);
            return Ok(true);
        }
        if self.env.now <= deadline {
            return Ok(false);
        }
        let what = format!("n{} was to succeed n{}: {}", to + 1, before.leader + 1, self.state_of(members));
        let is_batch_slow = self.cycle() > self.env.round_trip() + self.env.setup.settings.election_timeout;
        self.fail_transfer(what, self.has_load() && is_batch_slow).map(|()| true)
    }

    /// A transfer has failed. Only links and disks that are too slow for the election timeout explain that.
    fn fail_transfer(&mut self, what: String, waits_for_batch: bool) -> Result<(), Breach> {
        if self.can_vote_in_time() && !waits_for_batch {
            return Err(Breach::new(FailureKind::Liveness, "transfer", what));
        }
        self.env.counts.exempt(Exemption::SlowTransfer);
        Ok(())
    }
}

//! The last stage of runs with transfers of leadership: nothing strikes any more, and the leader is asked to hand over to a healthy
//! voter. That voter must lead the very next term. During the chaos, a transfer may fail for many reasons, so only this stage finds a
//! core whose transfers never work (thesis §3.10). In runs with a steady load, the load goes on meanwhile.

use raft_sim_oracles::failure::Breach;

use crate::cluster::phase::{Leadership, Succession};
use crate::exemptions::Exemption;
use crate::replicas::faults::Host;
use crate::replicas::faults::load;
use crate::rules::progress::succession::{Transfer, check_failed_transfer, check_succession};
use crate::schedule::{FaultKind, nodes_of};

/// The longest time for a transfer, in election timeouts.
const TIMEOUTS_MAX: u64 = 3;

/// Asks the leader to hand over, if this run has transfers and the leader has a healthy successor.
pub(super) fn begin_succession(
    host: &mut Host<'_, '_>,
    members: u16,
    before: Leadership,
) -> Result<Option<Succession>, Breach> {
    let has_transfers =
        host.env.setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::Transfer(_)));
    let voters = &host.cluster().configuration_of(members).voters;
    let is_healthy = |node: &usize| {
        let votes = voters.contains(host.cluster().members[*node]);
        votes
            && *node != before.leader
            && !host.cluster().nodes[*node].damaged
            && host.scene().is_at_peace(*node)
    };
    let Some(to) = nodes_of(members).find(is_healthy).filter(|_| has_transfers) else { return Ok(None) };
    load::begin_load_in_transfer(host)?;
    let id = host.cluster().members[to].id;
    if let Some(Err(why)) = host.transfer_leadership(before.leader, Some(id)) {
        let what = format!("n{} does not hand over to n{}: {why}", before.leader + 1, to + 1);
        check_failed_transfer(host.scene(), before.leader, what, false)?;
        host.env.counts.exempt(Exemption::SlowTransfer);
        return Ok(None);
    }
    host.env.trace(Some(before.leader), "last transfer", || format!("to {id}"));
    host.drain(before.leader)?;
    let deadline = host.env.now
        + TIMEOUTS_MAX * (host.scene().longest_timeout() + host.env.round_trip())
        + host.scene().entry_span();
    Ok(Some(Succession { to, before, deadline }))
}

/// Whether the transfer is over.
pub(super) fn has_succeeded(
    host: &mut Host<'_, '_>,
    members: u16,
    succession: Succession,
) -> Result<bool, Breach> {
    match check_succession(host.scene(), members, succession)? {
        Transfer::UnderWay => return Ok(false),
        Transfer::Done => {
            host.env.counts.hit("leaders of the healed core that handed over to the wanted successor")
        }
        Transfer::Excused => host.env.counts.exempt(Exemption::SlowTransfer),
    }
    Ok(true)
}

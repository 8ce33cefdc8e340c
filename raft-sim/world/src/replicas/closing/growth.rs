//! A stage of the liveness phase: the operator makes a spare a voter, and drops the members that are gone for ever. During the chaos a change
//! may fail for many reasons, so only this stage finds a core whose new voters never count as caught up.

use raft_sim_oracles::failure::Breach;

use crate::counts::Tally;
use crate::replicas::faults::Host;
use crate::replicas::faults::operator;
use crate::replicas::faults::operator::REGROWTH;
use crate::schedule::{Change, nodes_of};

/// The stage, which a run has once at most.
#[derive(Clone, Debug, Default)]
pub(crate) struct Growth {
    /// The operator of the healed core has asked for one more voter.
    has_grown: bool,
}

/// The core has nothing to do. Orders the change, once in a run, if the core has a node that does not vote. Returns whether it has.
pub(super) fn begin_growth(host: &mut Host<'_, '_>, own: &mut Growth, core: u16) -> Result<bool, Breach> {
    if std::mem::replace(&mut own.has_grown, true) || !host.scene().is_managed() {
        return Ok(false);
    }
    let votes = |node: &usize| host.cluster().configuration_of(core).is_voter(host.cluster().members[*node]);
    let Some(spare) = nodes_of(core).find(|node| !votes(node)) else { return Ok(false) };
    let voters = nodes_of(core).filter(votes).fold(1 << spare, |voters, node| voters | 1 << node);
    host.env.counts.tally(Tally::GrownAtLast);
    operator::order_change(host, REGROWTH, Change::To { voters, learners: 0 }, u64::MAX)?;
    Ok(true)
}

//! A leader is cut off until only a snapshot can bring it up to date.

use raft_sim_oracles::failure::Breach;

use super::tails::TAIL;
use super::{Cue, Host};
use crate::env::Event;
use crate::schedule::{FaultKind, Shape, Target};

/// How often the other nodes take snapshots while a leader is overtaken.
const COMPACTIONS: u64 = 40;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::Overtake, number, duration, .. } => overtake(host, number, duration)?,
        Cue::Due(Event::Compact { fault }) => compact(host, fault)?,
        _ => {}
    }
    Ok(())
}

/// Cuts the leader off with a tail. The others compact until only a snapshot can bring the leader up to date.
fn overtake(host: &mut Host<'_, '_>, number: u32, duration: u64) -> Result<(), Breach> {
    let cut = host.env.apart(&host.targets(Target::Leader));
    let alone = (0..cut.len()).find(|node| cut[*node].count_ones() > 1);
    host.env.network.cut(number, Shape::Overtake, cut, u32::MAX);
    if let Some(alone) = alone {
        let (until, disk) = (host.env.now + 2 * duration, host.env.choices.below(host.env.fault_stream, 5));
        let one = &mut host.env.machines[alone];
        if disk > 2 {
            // The leader's disk stalls too, so that the tail is not written yet when the snapshot arrives.
            one.condition.stalled_until = until;
        } else if disk > 0 {
            // The disk has no room for the snapshot.
            one.fill_disk(until, 0);
        }
        if disk > 0 {
            host.env.struck = host.env.struck.max(until);
        }
        host.grow_tail(alone, TAIL)?;
    }
    for step in 1..=COMPACTIONS {
        let at = host.env.now + duration * step / (COMPACTIONS + 1);
        host.env.plan(at, Event::Compact { fault: number });
    }
    host.env.plan(host.env.now + duration, Event::FaultEnds { fault: number });
    Ok(())
}

/// The nodes that a cut-off leader does not reach take snapshots. The cut ends as soon as the entries that the leader lacks
/// are only in a snapshot. Later, the leader's tail would be the shorter log.
fn compact(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let others: Vec<usize> = (0..host.cluster().nodes.len())
        .filter(|node| host.env.network.is_one_of_many(fault, *node))
        .collect();
    if host.env.is_closing() || others.is_empty() {
        return Ok(());
    }
    for node in &others {
        host.ask_for_snapshot(*node)?;
    }
    let view = |node: usize| host.scene().view(node);
    let alone = (0..host.cluster().nodes.len()).find(|node| !others.contains(node)).and_then(view);
    let leader = host.cluster().leader().filter(|leader| others.contains(leader)).and_then(view);
    if let (Some(alone), Some(leader)) = (alone, leader)
        && leader.first > alone.commit.next()
    {
        host.env.network.mend(fault);
    }
    Ok(())
}

//! A node that lags behind reaches only nodes whose disks have lost what it lacks.

use raft_sim_oracles::failure::Breach;

use super::rot::OF_LAST_WRITES;
use super::{Cue, Host, old_answers, rot};
use crate::env::Event;
use crate::schedule::{FaultKind, Shape, Target};

/// The node that lags behind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Forgotten {
    /// The fault that cuts a node off, and later connects it only to nodes with decayed disks; and the node.
    active: Option<(u32, usize)>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::Forgotten, number, duration, .. } => {
            begin_forgetting(host, number, duration)
        }
        Cue::Due(Event::FaultGoesOn { fault }) => forget(host, fault)?,
        _ => {}
    }
    Ok(())
}

/// A node is cut off while the others write: see [`FaultKind::Forgotten`].
///
/// [`FaultKind::Forgotten`]: crate::schedule::FaultKind::Forgotten
fn begin_forgetting(host: &mut Host<'_, '_>, fault: u32, span: u64) {
    let Some(leader) = host.cluster().leader().filter(|_| host.faults.forgotten.active.is_none()) else {
        return;
    };
    let lagging = old_answers::partner(host, leader);
    host.faults.forgotten.active = Some((fault, lagging));
    host.env.network.cut(fault, Shape::Isolate, host.env.apart(&[lagging]), u32::MAX);
    host.env.plan(host.env.now + span / 4, Event::FaultGoesOn { fault });
    host.env.plan(host.env.now + 2 * span, Event::FaultEnds { fault });
    host.env.struck = host.env.struck.max(host.env.now + 2 * span);
}

/// Half of the disks decay, and the lagging node reaches only the nodes with these disks.
fn forget(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let Some((_, lagging)) = host.faults.forgotten.active.take_if(|(of, _)| *of == fault) else {
        return Ok(());
    };
    if host.env.is_closing() {
        return Ok(());
    }
    host.env.network.mend(fault);
    let leader = host.cluster().leader();
    let others = (0..host.cluster().nodes.len()).filter(|node| *node != lagging && Some(*node) != leader);
    let forgetting: Vec<usize> = others.take(host.cluster().nodes.len() / 2).collect();
    let mask = forgetting.iter().fold(0, |mask, node| mask | 1 << node);
    let pick = OF_LAST_WRITES | host.env.choices.below(host.env.fault_stream, 1 << 32) << 24;
    rot::rot(host, Target::Nodes(mask), pick, host.env.setup.settings.election_timeout / 8)?;
    let side = [forgetting, vec![lagging]].concat();
    host.env.network.cut(fault, Shape::Halves, host.env.apart(&side), u32::MAX);
    Ok(())
}

//! The cluster is founded anew in the middle of the chaos, from whatever one disk has: it may lag, have entries that were never committed,
//! or be damaged. All other servers get empty disks, the operator makes the voters among them members again, and the chaos goes on. Clients
//! keep their sessions. `closing/lost_quorum.rs` has the members that come back from the dead.

use raft_core::journal::{FoundedAnew, OnDamage, Recovery, found_anew};
use raft_sim_oracles::failure::Breach;

use super::{Fact, Host, operator};
use crate::disk_ops::{SNAPSHOTS, perform};
use crate::env::Crash;
use crate::schedule::Change;

/// The number of the order for the voters of the new epoch, less the number of epochs. The faults of a schedule have lower ones.
const ORDERS: u32 = u32::MAX - 3;

/// Founds the cluster anew on the disk of a node that is down. None if the disk is of no use for that.
pub(in crate::replicas) fn found_on(
    host: &mut Host<'_, '_>,
    node: usize,
    lacks_snapshots: bool,
) -> Option<FoundedAnew> {
    let mut disk = host.env.machines[node].disk.clone();
    let lost =
        host.env.machines[node].disk.names().filter(|name| lacks_snapshots && name.starts_with(SNAPSHOTS));
    lost.for_each(|name| _ = disk.lose(name));
    // The operator tries a start first. Walks salvage at once.
    let config = host.env.setup.settings.journal();
    let recovery = Recovery::start(config.clone(), &disk, OnDamage::Abstain)
        .or_else(|_| Recovery::salvage(config, &disk))
        .ok()?;
    let mut perform_all = |ops: &[_]| {
        ops.iter().try_for_each(|op| perform(&mut disk, op)).expect("a healthy disk takes it");
    };
    perform_all(recovery.ops());
    let (journal, restored) = recovery.finish();
    let anew = found_anew(journal, &restored, host.env.choices.below(host.env.fault_stream, 1 << 32)).ok()?;
    perform_all(&anew.ops);
    host.env.machines[node].disk = disk;
    if lacks_snapshots {
        host.note(Fact::LogLost { node });
    }
    host.note_epoch(anew.epoch);
    host.env.counts.hit("clusters founded anew from one member, since the others were lost");
    host.env.trace(Some(node), "founded anew", || format!("epoch {}", anew.epoch.0));
    Some(anew)
}

/// All disks but that of this node are lost.
pub(super) fn found_in_chaos(host: &mut Host<'_, '_>, left: usize) -> Result<(), Breach> {
    if !host.env.has_changes {
        return Ok(()); // It has no operator.
    }
    host.crash(left, Crash::Kill { down: None })?;
    let lacks_snapshots = host.env.choices.below(host.env.fault_stream, 3) == 2;
    let Some(anew) = found_on(host, left, lacks_snapshots) else { return Ok(()) };
    host.env.counts.hit("clusters founded anew in the chaos");
    for node in (0..host.cluster().nodes.len()).filter(|node| *node != left) {
        host.crash(node, Crash::Kill { down: None })?;
        host.replace_disk(node);
    }
    host.begin_epoch(left)?;
    host.faults.operator.forget();
    host.faults.set_back.drop_copies();
    host.env.plan_start(left, 1);
    let voters = anew.before.voters.iter().fold(1 << left, |voters, voter| voters | 1u16 << (voter.id.0 - 1));
    let order = ORDERS - host.cluster().epochs.len() as u32;
    operator::order_change(host, order, Change::To { voters, learners: 0 }, host.env.setup.horizon)
}

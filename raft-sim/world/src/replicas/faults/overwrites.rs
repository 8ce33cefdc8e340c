//! Where a log was overwritten. Damage there, or a copy of the disk from just before, brings entries of a deposed leader back: the log is
//! then as long as it should be, and wrong. Damage at a drawn place, or a copy at a drawn time, hardly ever does that.

use raft_core::journal::DiskOp;

use raft_sim_oracles::failure::Breach;

use super::{Fact, Host, rot, set_back};
use crate::cluster::ByNode;
use crate::counts::Tally;
use crate::disk::{SECTOR, VirtualDisk};
use crate::disk_ops::SEGMENTS;
use crate::replicas::host::Input;
use crate::swarm::catalogue::Kind;

/// The first sectors of a segment are its header.
const HEADER_SECTORS: u64 = 2;

/// A storm comes back to one overwrite so often.
const USES: u8 = 4;

/// The latest overwrite of each node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Overwrites(ByNode<Overwrite>);

#[derive(Clone, Debug, Default)]
struct Overwrite {
    /// The log in memory is cut, and no segment has that yet.
    is_due: bool,
    /// A batch has begun since then.
    is_in_batch: bool,
    /// The disk at the cut, and after each later operation but the write itself. None if it was damaged.
    before: Option<VirtualDisk>,
    /// The segment and the first sector of that write.
    place: Option<(String, u64)>,
    uses: u8,
}

impl Overwrites {
    /// The place of the write that has cut a node's log. A start copies the last segment, and the sector keeps its number.
    pub(super) fn place(&self, node: usize, disk: &VirtualDisk) -> Option<(String, u64)> {
        let (file, sector) = self.0[node].place.as_ref()?;
        let file = disk.durable_names().find(|name| name.starts_with(SEGMENTS) && *name >= &**file)?;
        Some((file.to_owned(), *sector))
    }
}

/// Undoes an overwrite of this node or a later one, as a number says: in a drill, by damage, or by a rollback.
pub(super) fn undo(host: &mut Host<'_, '_>, first: usize, number: u64) -> Result<(), Breach> {
    let (nodes, all) = (host.cluster().nodes.len(), &mut host.faults.overwrites);
    let is_fresh = |node: &usize| all.0[*node].place.is_some() && all.0[*node].uses < USES;
    let Some(node) = (first..first + nodes).map(|node| node % nodes).find(is_fresh) else { return Ok(()) };
    all.0[node].uses += 1;
    let is_whole = !host.cluster().nodes[node].damaged;
    match number % 4 {
        1 | 2 if is_whole && Kind::SetBack.is_admitted(&host.env.setup) => {
            let before = host.faults.overwrites.0[node].before.take();
            before.map_or(Ok(()), |disk| set_back::set_back(host, node, disk, false))
        }
        2 | 3 if Kind::Rot.is_admitted(&host.env.setup) => {
            let place = host.faults.overwrites.place(node, &host.env.machines[node].disk);
            place.map_or(Ok(()), |(file, sector)| rot::rot_at(host, node, &file, sector))
        }
        _ => Ok(()),
    }?;
    host.env
        .counts
        .tally_many(Tally::OverwritesUndone, (is_whole && host.cluster().nodes[node].damaged).into());
    Ok(())
}

#[inline(always)]
pub(super) fn see(host: &mut Host<'_, '_>, fact: Fact<'_>) {
    match fact {
        Fact::Took { node, before, .. } | Fact::Moved { node, by: Input::ReceiveDone, before }
            if host.env.storm.is_some() =>
        {
            let raft = host.cluster().nodes[node].running().map(|running| running.replica.raft());
            if before.last.index > before.commit
                && raft.is_some_and(|raft| raft.id_at(before.last.index) != Some(before.last))
            {
                note_cut(host, node);
            }
        }
        Fact::Performed { node, op, .. } if host.faults.overwrites.0[node].is_due => note_op(host, node, op),
        Fact::BatchBegun { node, .. } => host.faults.overwrites.0[node].is_in_batch = true,
        Fact::Crashed { node } => host.faults.overwrites.0[node].is_due = false,
        // No old disk returns to a new member, or to a damaged one as if it were whole.
        Fact::Replaced { node } | Fact::Damaged { node, .. } | Fact::RolledBack { node, .. } => {
            host.faults.overwrites.0[node] = Overwrite::default()
        }
        Fact::Founded => host.faults.overwrites = Overwrites::default(),
        _ => {}
    }
}

#[cold]
fn note_cut(host: &mut Host<'_, '_>, node: usize) {
    let before = (!host.cluster().nodes[node].damaged).then(|| host.env.machines[node].disk.clone());
    host.faults.overwrites.0[node] = Overwrite { is_due: true, before, ..Overwrite::default() };
}

#[cold]
fn note_op(host: &mut Host<'_, '_>, node: usize, op: &DiskOp) {
    let one = &mut host.faults.overwrites.0[node];
    match op {
        DiskOp::Write { file, offset, .. }
            if one.is_in_batch && file.starts_with(SEGMENTS) && *offset >= HEADER_SECTORS * SECTOR as u64 =>
        {
            (one.is_due, one.place) = (false, Some((file.clone(), offset / SECTOR as u64)))
        }
        _ => one.before.iter_mut().for_each(|disk| disk.clone_from(&host.env.machines[node].disk)),
    }
}

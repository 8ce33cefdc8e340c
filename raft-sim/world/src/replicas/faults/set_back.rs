//! Nodes whose whole disk is set back to an older state, as by a restored backup or a virtual machine's snapshot.
//! If the files were copied one by one, the host notices that, and the run gets no exemption.

use raft_core::Member;
use raft_core::message::VoteDecision;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, twin};
use crate::counts::Counter;
use crate::disk::VirtualDisk;
use crate::env::{Crash, Event};
use crate::replicas::host::OldDisk;
use crate::schedule::{FaultKind, Target};

const SKIPPED: Counter = "set-backs left out because of damaged disks or a replaced member";

/// Of this many disks, one is cloned, one gets copies of its files, and the others are set back as a whole.
const KINDS: u64 = 4;

/// A copy of a node's disk.
#[derive(Clone, Debug)]
struct Copy {
    fault: u32,
    node: usize,
    member: Member,
    disk: VirtualDisk,
    is_damaged: bool,
}

/// The disks that are set back, or will be.
#[derive(Clone, Debug, Default)]
pub(crate) struct SetBacks {
    /// Copies of disks, which replace the disks later.
    copies: Vec<Copy>,
}

impl SetBacks {
    /// No copy that was made so far replaces a disk.
    pub(super) fn drop_copies(&mut self) {
        self.copies.clear();
    }
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::SetBack(target), number, until, .. } => {
            copy_disks(host, number, *target, until)
        }
        Cue::Due(Event::FaultEnds { fault }) => set_disks_back(host, fault)?,
        _ => {}
    }
    Ok(())
}

/// Copies the disks of these nodes. The copies replace the disks when the fault ends.
fn copy_disks(host: &mut Host<'_, '_>, fault: u32, target: Target, until: u64) {
    for node in host.targets(target) {
        if !host.scene().may_damage(node) {
            host.env.counts.hit(SKIPPED);
            continue;
        }
        let (member, disk) = (host.cluster().members[node], host.env.machines[node].disk.clone());
        let is_damaged = host.cluster().nodes[node].damaged;
        host.faults.set_back.copies.push(Copy { fault, node, member, disk, is_damaged });
    }
    host.env.plan(until, Event::FaultEnds { fault });
}

/// The copies of this fault replace the disks of their nodes.
fn set_disks_back(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let ours: Vec<Copy> = host.faults.set_back.copies.extract_if(.., |copy| copy.fault == fault).collect();
    for Copy { node, member, disk, is_damaged, .. } in ours {
        if host.cluster().members[node] == member {
            set_back(host, node, disk, is_damaged)?;
        } else {
            host.env.counts.hit(SKIPPED);
        }
    }
    Ok(())
}

/// An older copy replaces the disk of a node, unless the others could not do without that.
pub(super) fn set_back(
    host: &mut Host<'_, '_>,
    node: usize,
    disk: VirtualDisk,
    is_damaged: bool,
) -> Result<(), Breach> {
    let is_spared =
        host.scene().may_damage(node) && host.scene().may_strike(node, VoteDecision::GrantedUnchecked);
    if host.env.is_closing() || !is_spared || host.env.machines[node].condition.abandoned {
        host.env.counts.hit(SKIPPED);
        return Ok(());
    }
    host.crash(node, Crash::Kill { down: None })?;
    // Mostly, copying a disk takes longer than any datagram.
    if !host.scene().is_reckless() {
        host.env.network.silence(node);
    }
    let kind = host.env.choices.below(host.env.fault_stream, KINDS);
    let (is_cloned, is_file_copy) = (kind == 0 && !host.cluster().nodes[node].damaged, kind == 1);
    host.env.trace(Some(node), if is_cloned { "cloned" } else { "set back" }, String::new);
    host.env.counts.hit("disks set back to an older state");
    host.env.counts.sometimes("damaged disks replaced by an older copy", host.cluster().nodes[node].damaged);
    let old = if is_cloned {
        OldDisk::Cloned(twin::start_twin(host, node)?)
    } else {
        host.env.machines[node].disk = disk;
        host.env.counts.sometimes("disks replaced by a damaged copy", is_damaged);
        host.env.counts.sometimes("set-backs by copies of the files, which the host notices", is_file_copy);
        OldDisk::Restored { is_damaged, is_file_copy }
    };
    host.note(Fact::RolledBack { node, old });
    Ok(())
}

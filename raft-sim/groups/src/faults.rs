//! The faults that strike the disk of a multi-Raft node once, and the lasting faults that stages draw.

mod damage;

use raft_groups::Groups;
use raft_sim_world::disk::VirtualDisk;
use raft_sim_world::plan::StormFault::{self, FullDisk, Machine, State, Threads};
use raft_sim_world::steps::{Fault, Links, Move};
use raft_sim_world::world::{Host, Verdict};

pub(crate) use self::damage::{damage_end_of_log, damage_entry, uncover};
use crate::cluster::{Cluster, Fuse, Mishap, Work};
use crate::judge::DiskRecord;
use crate::run::Run;

/// No run reaches this time. A healing through it ends the lasting fault of a node, and not those of groups.
pub(crate) const NODE_FAULT_ENDS: u64 = u64::MAX - 1;

/// The kinds of fault that can last.
const LASTING: [StormFault; 5] = [Machine, FullDisk, Threads, StormFault::Links, State];

#[derive(Default)]
pub(crate) struct DiskFaults {
    /// The move that waits for a moment without a batch at its node: the judge must have read all that it changes.
    waiting: Option<(Move, usize)>,
    copy: Option<DiskCopy>,
}

/// The disk of a node at an earlier time.
pub(crate) struct DiskCopy {
    node: usize,
    files: VirtualDisk,
    number: u64,
    /// The files were copies already, and no recovery had recorded that.
    is_copy: bool,
    record: DiskRecord,
}

impl DiskCopy {
    /// The node must be between two batches.
    pub(crate) fn take(cluster: &Cluster<'_>, node: usize) -> DiskCopy {
        let (disk, record) = (&cluster.machines[node].disk, cluster.judge.disks[node].clone());
        DiskCopy { node, files: disk.files.clone(), number: disk.number, is_copy: disk.is_copy, record }
    }

    /// Kills the node, and puts the whole disk back, or each of its files.
    pub(crate) fn put_back(self, cluster: &mut Cluster<'_>, is_file_copy: bool) {
        let DiskCopy { node, files, number, is_copy, record } = self;
        cluster.crash(node, Mishap::Kill);
        let what = if is_file_copy {
            "fault: the files are replaced by old copies"
        } else {
            "fault: a disk is rolled back"
        };
        cluster.env.note(None, node, what);
        let disk = &mut cluster.machines[node].disk;
        (disk.files, disk.number, disk.is_copy) = (files, number, is_copy || is_file_copy);
        cluster.judge.replaced(&mut cluster.env, node, Some(record), disk.is_copy);
    }
}

impl DiskFaults {
    #[allow(
        clippy::wildcard_enum_match_arm,
        reason = "the other moves have no effect on a disk of multi-Raft"
    )]
    pub(crate) fn make(&mut self, cluster: &mut Cluster<'_>, what: Move, node: usize) {
        let dice = &mut cluster.env.world.dice;
        match what {
            Move::FailWrite => {
                let work =
                    dice.pick(&[Work::Batch, Work::Batch, Work::Collection, Work::Job, Work::Recovery]);
                let end = dice.pick(&[Mishap::Kill, Mishap::PowerLoss]);
                let mishap = dice.pick(&[end, Mishap::PowerLoss, Mishap::Error]);
                cluster.machines[node].disk.fuse = Some(Fuse { work, after: dice.below(16), mishap });
                if work == Work::Recovery {
                    cluster.crash(node, end);
                }
            }
            Move::FailRead => cluster.machines[node].disk.refuses_read = true,
            Move::Rot | Move::CopyDisk => self.waiting = Some((what, node)),
            Move::BadSector if dice.one_in(2) => self.waiting = Some((what, node)),
            Move::Decay | Move::BadSector => {
                cluster.crash(node, Mishap::PowerLoss);
                damage::strike(cluster, node, what == Move::BadSector);
            }
            Move::RollBack | Move::CopyFiles => {
                self.copy.take().into_iter().for_each(|copy| copy.put_back(cluster, what == Move::CopyFiles));
            }
            _ => {}
        }
    }

    /// Makes the move that waits, if its node has no batch now.
    pub(crate) fn resume(&mut self, cluster: &mut Cluster<'_>) {
        match self.waiting.take_if(|(_, node)| cluster.machines[*node].is_between_batches()) {
            Some((Move::CopyDisk, node)) => self.copy = Some(DiskCopy::take(cluster, node)),
            Some((what, node)) => damage::strike(cluster, node, what == Move::BadSector),
            None => {}
        }
    }
}

impl Run<'_> {
    /// Until the next healing, one node has a fault, and some groups are stuck on all nodes, in a command or in a snapshot.
    pub(crate) fn begin_lasting_faults(&mut self) -> Verdict {
        let nodes = self.cluster.nodes();
        let (node, fault) = (self.world().dice.place(nodes), self.draw_fault());
        self.begin_fault(node, fault, NODE_FAULT_ENDS)?;
        let hung = self.world().dice.pick(&[12, 3]);
        for group in 0..self.cluster.judge.groups.len() {
            if self.world().dice.one_in(6) {
                (0..nodes).try_for_each(|node| self.begin_fault(node, Fault::Stuck(group), u64::MAX))?;
            } else if self.world().dice.one_in(hung) {
                for node in 0..nodes {
                    self.begin_fault(node, Fault::HungWriter(group), u64::MAX)?;
                    self.cluster.command(node, group, &Groups::take_snapshot);
                }
            }
        }
        Ok(())
    }

    /// Gives each of two nodes a fault until the next healing. Half of the time, the first one loses its links to half of the other
    /// nodes. The second fault is then often one that keeps a voter of `group` from appending.
    pub(crate) fn begin_two_faults(&mut self, group: usize, [first, second]: [usize; 2]) -> Verdict {
        let (nodes, [one, other]) = (self.cluster.nodes(), [(); 2].map(|()| self.draw_fault()));
        let dice = &mut self.world().dice;
        let start = dice.place(nodes);
        let far =
            (start..start + nodes).map(|node| node % nodes).filter(|node| ![first, second].contains(node));
        let bits = far.take((nodes - 1) / 2).fold(0, |bits, node| bits | 1 << node);
        let one = dice.pick(&[one, Fault::Cut(Links::Machines { to: bits, from: bits })]);
        let other = dice.pick(&[other, other, Fault::DiskLow, Fault::DiskHung, Fault::Stuck(group)]);
        self.begin_fault(first, one, u64::MAX)?;
        self.begin_fault(second, other, u64::MAX)
    }

    fn draw_fault(&mut self) -> Fault {
        let (groups, timing) = (self.cluster.judge.groups.len(), *self.cluster.env.timing());
        let dice = &mut self.world().dice;
        dice.pick(&LASTING).draw(groups, &timing, dice).expect("these kinds last")
    }
}

//! Draws the faults. Each run has some kinds of them, at a pace of its own.

mod damage;

use raft_groups::{Groups, JobKind};
use raft_sim_world::disk::VirtualDisk;

pub(crate) use self::damage::{damage_end_of_log, uncover};
use crate::cluster::{Cluster, Fuse, Mishap, Trouble, Work};
use crate::judge::DiskRecord;
use crate::plan::{Kind, Rate, TIMEOUT};

/// No run reaches this time. A healing through it ends the lasting fault of a node, and not those of groups.
pub(crate) const NODE_FAULT_ENDS: u64 = u64::MAX - 1;

/// The kinds of fault that can last.
const LASTING: [Kind; 5] = [Kind::Machine, Kind::FullDisk, Kind::Threads, Kind::Links, Kind::State];

pub(crate) struct Faults {
    /// Most damage is at this node, so that most groups keep a majority.
    frail: usize,
    /// What waits for a moment without a batch at its node: the judge must have read all that it changes.
    waiting: Option<(Kind, usize)>,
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

impl Faults {
    pub(crate) fn new(cluster: &mut Cluster<'_>) -> Faults {
        Faults { frail: cluster.env.dice.place(cluster.plan.nodes()), waiting: None, copy: None }
    }

    pub(crate) fn round(&mut self, cluster: &mut Cluster<'_>) {
        match self.waiting.take_if(|(_, node)| cluster.machines[*node].is_between_batches()) {
            Some((Kind::Rollback, node)) => self.copy = Some(DiskCopy::take(cluster, node)),
            Some((kind, node)) => damage::strike(cluster, node, kind == Kind::BadSector),
            None => {}
        }
        let (dice, nodes) = (&mut cluster.env.dice, cluster.plan.nodes());
        if cluster.plan.faults.is_empty() || !dice.one_in(cluster.plan.pace) {
            return;
        }
        let (node, until) = (dice.place(nodes), cluster.env.now + dice.octaves(6) * TIMEOUT / 6);
        let (frail, end) =
            (if dice.one_in(8) { node } else { self.frail }, dice.pick(&[Mishap::Kill, Mishap::PowerLoss]));
        match dice.pick(&cluster.plan.faults) {
            Kind::Crash => cluster.crash(node, end),
            Kind::Interruption => {
                let work =
                    dice.pick(&[Work::Batch, Work::Batch, Work::Collection, Work::Job, Work::Recovery]);
                let mishap = dice.pick(&[end, Mishap::PowerLoss, Mishap::Error]);
                cluster.machines[node].disk.fuse = Some(Fuse { work, after: dice.below(16), mishap });
                if work == Work::Recovery {
                    cluster.crash(node, end);
                }
            }
            Kind::Blackout => (0..nodes).for_each(|node| cluster.crash(node, Mishap::PowerLoss)),
            kind @ (Kind::Machine | Kind::FullDisk | Kind::Threads | Kind::Links | Kind::State) => {
                draw_trouble(cluster, kind, node, until)
            }
            Kind::RefusedRead => cluster.machines[node].disk.refuses_read = true,
            Kind::DamageAtRest => {
                cluster.crash(frail, Mishap::PowerLoss);
                damage::strike(cluster, frail, false);
            }
            Kind::BadSector if dice.one_in(2) => self.waiting = Some((Kind::BadSector, frail)),
            Kind::BadSector => {
                cluster.crash(frail, Mishap::PowerLoss);
                damage::strike(cluster, frail, true);
            }
            Kind::Damage => self.waiting = Some((Kind::Damage, frail)),
            kind @ (Kind::Rollback | Kind::FileCopy) => self.roll_back(cluster, kind == Kind::FileCopy),
        }
    }

    fn roll_back(&mut self, cluster: &mut Cluster<'_>, is_file_copy: bool) {
        match self.copy.take() {
            Some(copy) => copy.put_back(cluster, is_file_copy),
            None => self.waiting = Some((Kind::Rollback, self.frail)),
        }
    }
}

/// Ends all faults.
pub(crate) fn heal(cluster: &mut Cluster<'_>) {
    cluster.heal(u64::MAX);
    for machine in &mut cluster.machines {
        (machine.disk.fuse, machine.disk.refuses_read) = (None, false);
    }
}

/// Until the next healing, one node has a fault, and some groups are stuck on all nodes, in a command or in a snapshot.
pub(crate) fn begin_lasting(cluster: &mut Cluster<'_>) {
    let (dice, nodes) = (&mut cluster.env.dice, cluster.plan.nodes());
    let kind = dice.pick(&LASTING);
    let node = dice.place(nodes);
    draw_trouble(cluster, kind, node, NODE_FAULT_ENDS);
    let hung = cluster.env.dice.pick(&[12, 3]);
    for group in 0..cluster.judge.groups.len() {
        if cluster.env.dice.one_in(6) {
            (0..nodes).for_each(|node| cluster.afflict(node, Trouble::Stuck(group), u64::MAX));
        } else if cluster.env.dice.one_in(hung) {
            for node in 0..nodes {
                cluster.afflict(node, Trouble::HungWriter(group), u64::MAX);
                cluster.command(node, group, &Groups::take_snapshot);
            }
        }
    }
}

/// Gives each of two nodes a fault until the next healing. Half of the time, the first one loses its links to half of the other nodes.
/// The second fault is then often one that keeps a voter of `group` from appending.
pub(crate) fn begin_pair(cluster: &mut Cluster<'_>, group: usize, [first, second]: [usize; 2]) {
    let (dice, nodes) = (&mut cluster.env.dice, cluster.plan.nodes());
    let (kinds, start) = ([(); 2].map(|()| dice.pick(&LASTING)), dice.place(nodes));
    let far = (start..start + nodes).map(|node| node % nodes).filter(|node| ![first, second].contains(node));
    let bits = far.take((nodes - 1) / 2).fold(0, |bits, node| bits | 1 << node);
    let troubles = [
        dice.one_in(2).then_some(Trouble::Cut { to: bits, from: bits }),
        dice.pick(&[
            Some(Trouble::LowDisk),
            Some(Trouble::HungDisk),
            Some(Trouble::Stuck(group)),
            None,
            None,
        ]),
    ];
    for ((node, kind), trouble) in [first, second].into_iter().zip(kinds).zip(troubles) {
        match trouble {
            Some(trouble) => cluster.afflict(node, trouble, u64::MAX),
            None => draw_trouble(cluster, kind, node, u64::MAX),
        }
    }
}

fn draw_trouble(cluster: &mut Cluster<'_>, kind: Kind, node: usize, until: u64) {
    let dice = &mut cluster.env.dice;
    let (some, group) =
        (if dice.one_in(2) { u8::MAX } else { dice.roll() as u8 }, dice.place(cluster.judge.groups.len()));
    let trouble = if kind == Kind::Machine {
        dice.pick(&[Trouble::Down, Trouble::Paused, Trouble::HungDisk, Trouble::SlowDisk])
    } else if kind == Kind::FullDisk {
        Trouble::FullDisk(cluster.machines[node].disk.used() + dice.pick(&[0, 1 << 10, 4 << 10, 16 << 10]))
    } else if kind == Kind::Threads {
        Trouble::Starved(dice.pick(&[JobKind::Read, JobKind::Files, JobKind::Apply]))
    } else if kind == Kind::Links {
        let rate = Rate { bytes_per_second: 1_000 * dice.octaves(6), queue_bytes: 500 * dice.octaves(4) };
        dice.pick(&[
            Trouble::BadLinks,
            Trouble::Narrow(rate),
            Trouble::Cut { to: some, from: some },
            Trouble::Cut { to: some, from: 0 },
            Trouble::Cut { to: 0, from: some },
        ])
    } else {
        let troubles: [fn(usize) -> Trouble; 4] =
            [Trouble::Stuck, Trouble::Stuck, Trouble::Panics, Trouble::Diverges];
        dice.pick(&troubles)(group)
    };
    cluster.afflict(node, trouble, until);
}

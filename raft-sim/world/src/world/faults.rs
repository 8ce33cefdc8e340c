//! The lasting faults that machines and links have at present, and what they do to inputs and to disk operations.

#![allow(clippy::wildcard_enum_match_arm, reason = "each effect comes from a few kinds of fault")]

use raft_core::journal::DiskOp;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Class, Log, MACHINES_MAX, machines_of, other_voter};
use crate::disk::VirtualDisk;
use crate::steps::{Fault, Links, Rate};

/// By sender: a set of receivers, as bits.
type Pairs = [u8; MACHINES_MAX];

#[derive(Default)]
pub struct Faults(Vec<Active>);

struct Active {
    node: usize,
    fault: Fault,
    /// Empty for a fault of the machine.
    links: Pairs,
    since: u64,
    until: u64,
    /// What the files of the machine had when the fault began.
    used_bytes: u64,
    /// Its place among the records of the trace.
    record: Option<usize>,
}

impl Active {
    fn has_link(&self, from: usize, to: usize) -> bool {
        self.links[from] >> to & 1 == 1
    }
}

impl Faults {
    pub(super) fn begin(
        &mut self,
        (node, fault): (usize, Fault),
        (links, machines): (Pairs, usize),
        used_bytes: u64,
        until: u64,
        log: &mut Log,
    ) {
        let record = log.lasting_fault(node, fault, &links[..machines]);
        self.0.push(Active { node, fault, links, since: log.now, until, used_bytes, record });
    }

    /// Ends the faults that `is_over` picks by the time at which they are due to end. Returns whether there were any.
    pub(super) fn end(&mut self, is_over: impl Fn(u64) -> bool, log: &mut Log) -> bool {
        let ended = self.0.extract_if(.., |it| is_over(it.until));
        ended.map(|it| log.extend_fault(it.record)).count() > 0
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn next_end(&self) -> Option<u64> {
        self.0.iter().map(|it| it.until).min()
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Fault> {
        self.0.iter().map(|it| it.fault)
    }

    /// The faults that have struck a machine, with those of its links.
    pub fn at(&self, node: usize) -> impl Iterator<Item = Fault> {
        self.0.iter().filter(move |it| it.node == node).map(|it| it.fault)
    }

    pub fn has(&self, node: usize, fault: Fault) -> bool {
        self.at(node).any(|it| it == fault)
    }

    /// Whether the inputs of this class wait until a fault ends.
    pub(crate) fn blocks(&self, node: usize, class: Class) -> bool {
        self.at(node).any(|fault| match fault {
            Fault::Pause => true,
            Fault::Kill | Fault::PowerLoss | Fault::Stop => class == Class::Start,
            Fault::DiskHung => matches!(class, Class::Start | Class::Disk),
            Fault::StoreHung => class == Class::StateMachine,
            _ => false,
        })
    }

    /// Whether a link loses everything now.
    pub fn is_cut(&self, from: usize, to: usize, now: u64) -> bool {
        self.0.iter().filter(|it| it.has_link(from, to)).any(|it| match it.fault {
            Fault::Flap(_, up, down) => (now - it.since) / 1_000 % (up + down) >= up,
            fault => matches!(fault, Fault::Cut(_)),
        })
    }

    /// Whether no fault is on the links between two machines.
    pub fn is_whole(&self, one: usize, other: usize) -> bool {
        !self.0.iter().any(|it| it.has_link(one, other) || it.has_link(other, one))
    }

    /// How many microseconds longer a link takes.
    pub(super) fn delay(&self, from: usize, to: usize) -> u64 {
        let faults = self.0.iter().filter(|it| it.has_link(from, to));
        faults.map(|it| if let Fault::Delay(_, ms) = it.fault { 1_000 * ms } else { 0 }).sum()
    }

    /// The rates to which faults limit a link.
    pub(super) fn rate(&self, from: usize, to: usize) -> impl Iterator<Item = Rate> {
        let faults = self.at(from).chain(self.at(to));
        faults.filter_map(|fault| if let Fault::Narrow(rate) = fault { Some(rate) } else { None })
    }

    /// How many times as long the jobs of this class take.
    pub(crate) fn slowness(&self, node: usize, class: Class) -> u64 {
        self.at(node).fold(1, |slowness, fault| match (fault, class) {
            (Fault::DiskSlow(factor), Class::Disk) | (Fault::StoreSlow(factor), Class::StateMachine) => {
                factor
            }
            _ => slowness,
        })
    }

    /// The bytes per second to which faults limit a disk.
    pub(super) fn disk_rate(&self, node: usize) -> u64 {
        self.at(node).fold(u64::MAX, |rate, fault| if let Fault::DiskNarrow(it) = fault { it } else { rate })
    }

    /// The free space on a disk that other programs have filled; None if they have not.
    pub fn free_bytes(&self, node: usize, disk: &VirtualDisk) -> Option<u64> {
        let capacity = |it: &Active| match it.fault {
            Fault::DiskFull(spare) if it.node == node => Some(it.used_bytes.saturating_add(spare)),
            _ => None,
        };
        self.0.iter().filter_map(capacity).min().map(|capacity| capacity.saturating_sub(disk.used()))
    }

    /// Whether a disk is too full for an operation. Existing bytes can always be overwritten.
    pub fn lacks_space(&self, node: usize, disk: &VirtualDisk, op: &DiskOp) -> bool {
        self.free_bytes(node, disk).is_some_and(|free| match op {
            DiskOp::Create { bytes, .. } => *bytes > free,
            DiskOp::Write { file, offset, bytes } => disk.is_end(file, *offset) && bytes.len() as u64 > free,
            DiskOp::Sync { .. } | DiskOp::Remove { .. } | DiskOp::SyncDirectory => false,
        })
    }

    /// A power loss may bring a removed file back, although a new file has taken its space. No real disk holds more than its
    /// capacity, so a full disk grows to hold its files.
    pub fn fit_capacity(&mut self, node: usize, disk: &VirtualDisk) {
        for it in self.0.iter_mut().filter(|it| it.node == node) {
            if let Fault::DiskFull(spare) = it.fault {
                it.used_bytes = it.used_bytes.max(disk.used().saturating_sub(spare));
            }
        }
    }
}

/// The links that a fault at `target` strikes.
pub(super) fn links_of(links: Links, target: usize, leader: usize, voters: u8) -> Pairs {
    let other = |place| other_voter(voters, target, place);
    let has = |from: usize, to: usize| match links {
        Links::All => from == target || to == target,
        Links::In => to == target,
        Links::Out => from == target,
        Links::With(place) => [(from, to), (to, from)].contains(&(target, other(place))),
        Links::To(place) => (from, to) == (target, other(place)),
        Links::Followers => [from, to].contains(&target) && ![from, to].contains(&leader),
        Links::Graph(seed) => xxh3_64_with_seed(&[from as u8, to as u8], seed.into()).is_multiple_of(4),
        Links::Machines { to: receivers, from: senders } => {
            (from == target && receivers >> to & 1 == 1) || (to == target && senders >> from & 1 == 1)
        }
    };
    std::array::from_fn(|from| {
        machines_of(!(1 << from)).filter(|to| has(from, *to)).fold(0, |set, to| set | 1 << to)
    })
}

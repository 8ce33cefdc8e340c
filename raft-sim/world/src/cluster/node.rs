//! A node: at most one process, and what is known of its disk.

use std::collections::BTreeSet;

use raft_core::journal::{DiskOp, Recovery, ScrubJob, WrittenSnapshot};
use raft_core::replica::{LoadJob, RestoreJob, Scrubber, Ticket};
use raft_core::wire::Links;
use raft_core::{ClusterId, Configuration, Epoch, Identity, Index, Member, RoleChange, Term, journal};
use raft_sim_oracles::sorted::Map;

use crate::disk::VirtualDisk;
use crate::disk_ops;
use crate::erased::Remembered;
use crate::store::{Disk, Remains};
use crate::swarm::Spec;

/// One node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node<'s> {
    /// The latest one that its host has set.
    pub(crate) election_timeout: u64,
    pub(crate) process: Process<'s>,
    /// The disk operations under way, one after the other.
    pub(crate) job: Option<Job>,
    /// Rot was injected, and the node is not yet confirmed to be repaired.
    pub(crate) damaged: bool,
    /// No recovery has read the disk since the last rot.
    pub(crate) rot_unread: bool,
    /// The files that have decayed under its present process.
    pub(crate) rotten: Vec<String>,
    /// The node has started as an abstaining node since the rot.
    pub(crate) abstained: bool,
    /// Its last process ended because its disk was full.
    pub(crate) was_full: bool,
    /// Its disk was set back, and is not repaired yet.
    pub(crate) was_set_back: bool,
    /// Its disk was set back or cloned once, so it may take boot numbers that were used before.
    pub(crate) repeats_boots: bool,
    /// Its files were replaced by copies, which its host sees until a recovery has ended.
    pub(crate) has_copied_files: bool,
    /// The node was started before.
    pub(crate) started: bool,
    /// Its state on disk, and the disk of a user's store while a process has it.
    pub(crate) store: Remains,
    pub(crate) store_disk: Option<Disk>,
    /// A fault has taken its store, and no snapshot was installed since.
    pub(crate) has_lost_store: bool,
    /// A fault has taken a part of its log at some time, which its store may still have.
    pub(crate) has_lost_log: bool,
    /// It needs a state of another member: the end of its snapshot.
    pub(crate) lacks_state: Option<Index>,
}

/// The process of a node.
#[derive(Clone, Debug, Default)]
pub(crate) enum Process<'s> {
    /// There is none.
    #[default]
    Down,
    /// It reads and repairs its disk.
    Recovering(Box<Recovery>),
    /// It runs.
    Running(Box<Running<'s>>),
}

/// A process that runs.
#[derive(Clone, Debug)]
pub(crate) struct Running<'s> {
    pub(crate) replica: Remembered<'s>,
    /// None if its host carries whole messages.
    pub(crate) linked: Option<Box<Linked>>,
    /// When the earliest tick event is due.
    pub(crate) tick_at: Option<u64>,
    /// Its clock was set back since its last tick.
    pub(crate) is_set_back: bool,
    /// It has handled something since it was last asked for its actions.
    pub(crate) has_deferred: bool,
    /// Open requests: the client, and the number of the answer that the client waits for.
    pub(crate) tickets: Map<Ticket, (u32, u32)>,
    pub(crate) leads: bool,
    /// The last change of its role or leader.
    pub(crate) announced: Option<RoleChange>,
    pub(crate) is_quiet: bool,
    /// When its last batch ended, if the journal was not sealed since.
    pub(crate) seal_from: Option<u64>,
    /// When its present campaign began, if it campaigns.
    pub(crate) campaigns_since: Option<u64>,
    /// While only the reserve of its disk is left: the end of its log when its host said so.
    pub(crate) reserve_from: Option<Index>,
    /// A snapshot that is being written, beside the batches.
    pub(crate) writing: Option<Writing>,
    /// Work on incoming snapshots, beside the batches.
    pub(crate) receiving: Option<Job>,
    /// The files of incoming snapshots.
    pub(crate) incoming: BTreeSet<String>,
    /// The reads under way, by number. If the node led when it requested a read, its term is there too.
    pub(crate) reads: Map<u32, (Option<Term>, Reading)>,
    pub(crate) last_read: u32,
    /// How often a leader's snapshot replaced its state, and the last index of the last one.
    pub(crate) copied: (u64, Index),
    /// The last index of the snapshot with which it started.
    pub(crate) started_from: Index,
    /// The bytes of the snapshot that was put off, until the disk has room for so many.
    pub(crate) put_off: Option<u64>,
    /// Its clock was set back.
    pub(crate) lost_time: bool,
    /// If its applier has a work: whether that reads a snapshot.
    pub(crate) work: Option<bool>,
    /// The index of its state when the workload last looked at it.
    pub(crate) shown: Index,
    pub(crate) scrubbing: Option<Box<Scrubbing>>,
    /// Its scrubber has reported a file.
    pub(crate) has_found_damage: bool,
}

/// The links of a process.
#[derive(Clone, Debug)]
pub(crate) struct Linked {
    pub(crate) links: Links,
    /// When their earliest event is due.
    pub(crate) tick_at: Option<u64>,
    /// The peers whose links are up.
    pub(crate) up: Vec<Member>,
}

/// The rate at which hosts scrub. A run is too short for the default.
pub(crate) const SCRUB_BYTES_PER_SECOND: u64 = 64 << 20;

/// A scrubber, and its job under way.
#[derive(Clone, Debug)]
pub(crate) struct Scrubbing {
    pub(crate) scrubber: Scrubber,
    pub(crate) job: Option<ScrubJob>,
}

/// A snapshot that is being written: the disk operations, and the resulting snapshot.
#[derive(Clone, Debug)]
pub(crate) struct Writing {
    pub(crate) job: Job,
    pub(crate) written: WrittenSnapshot,
}

/// A read that is under way.
#[derive(Clone, Debug)]
pub(crate) enum Reading {
    /// A snapshot, to restore the state.
    Restore(RestoreJob),
    /// Entries, or a piece of a snapshot.
    Load(LoadJob),
}

/// A list of disk operations. The ones before `next` are done.
#[derive(Clone, Debug)]
pub(crate) struct Job {
    pub(crate) ops: Vec<DiskOp>,
    pub(crate) next: usize,
}

impl Job {
    /// The operation under way.
    pub(crate) fn op(&self) -> Option<&DiskOp> {
        self.ops.get(self.next)
    }
}

impl<'s> Node<'s> {
    /// A node that was never started.
    pub(crate) fn new(setup: &Spec) -> Node<'s> {
        Node { election_timeout: setup.settings.election_timeout, ..Node::default() }
    }

    pub(crate) fn running(&self) -> Option<&Running<'s>> {
        match &self.process {
            Process::Running(running) => Some(running),
            Process::Down | Process::Recovering(_) => None,
        }
    }

    pub(crate) fn running_mut(&mut self) -> Option<&mut Running<'s>> {
        match &mut self.process {
            Process::Running(running) => Some(running),
            Process::Down | Process::Recovering(_) => None,
        }
    }

    pub(crate) fn is_down(&self) -> bool {
        matches!(self.process, Process::Down)
    }

    /// Its disk is whole by definition: it is new, or a cluster was founded on it.
    pub(crate) fn forget_damage(&mut self) {
        (self.damaged, self.rot_unread, self.abstained, self.was_full) = (false, false, false, false);
        (self.was_set_back, self.repeats_boots, self.has_copied_files) = (false, false, false);
    }

    /// A write is under way, or the node campaigns.
    pub(crate) fn is_hot(&self) -> bool {
        self.job.is_some() || self.running().is_some_and(|running| running.campaigns_since.is_some())
    }
}

/// A disk with an initialised directory that was never used. A member that joins a cluster has an empty founding configuration.
pub(crate) fn initialised(
    setup: &Spec,
    epoch: Epoch,
    member: Member,
    founding: &Configuration,
) -> VirtualDisk {
    let mut disk = VirtualDisk::default();
    let identity = Identity { cluster: ClusterId(setup.seed | 1), epoch, member };
    for op in journal::initialise(identity, founding) {
        disk_ops::perform(&mut disk, &op).expect("a fresh disk takes what initialising asks for");
    }
    disk
}

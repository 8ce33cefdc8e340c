//! A node: a disk and a clock that outlive processes, and at most one process.

use std::collections::{BTreeMap, BTreeSet};

use raft_core::journal::{self, DiskOp, Recovery, WrittenSnapshot};
use raft_core::replica::{LoadJob, Replica, RestoreJob, Ticket};
use raft_core::wire::{Decoder, Encoder};
use raft_core::{ClusterId, Configuration, Epoch, Identity, Index, Instant, Member, RoleChange, Round, Term};

use crate::choices::{Choices, PPM, Stream};
use crate::disk::VirtualDisk;
use crate::disk_ops;
use crate::machine::{Machine, Observed};
use crate::swarm::Setup;
use crate::world::answers::Taken;
use crate::world::handover::Handover;
use crate::world::headway::Headway;
use crate::world::office::{Batches, Office};
use crate::world::promises::Recall;
use crate::world::rejoining::Rejoining;
use crate::world::rounds::Rounds;
use crate::world::set_back::SetBack;
use crate::world::stalls::Writes;

/// One node.
#[derive(Clone, Debug)]
pub(crate) struct Node<S: Machine> {
    pub(crate) disk: VirtualDisk,
    /// The size of the disk.
    pub(crate) capacity: u64,
    /// Since when its host says that this is too little.
    pub(crate) short_since: Option<u64>,
    pub(crate) clock: Clock,
    /// That of its last process.
    pub(crate) election_timeout: u64,
    /// For the disk's latency, and for the effects of a crash.
    pub(crate) disk_stream: Stream,
    /// For the times of crashes.
    pub(crate) crash_stream: Stream,
    /// Counts the processes that have ended. Events for an old generation are void.
    pub(crate) generation: u32,
    pub(crate) process: Process<S>,
    /// The disk operations under way, one after the other.
    pub(crate) job: Option<Job>,
    pub(crate) condition: Condition,
    /// The progress of the node, and the time of its last progress.
    pub(crate) headway: Headway,
    /// Rot was injected, and the node is not yet confirmed to be repaired.
    pub(crate) damaged: bool,
    /// No recovery has read the disk since the last rot.
    pub(crate) rot_unread: bool,
    /// The node has started as an abstaining node since the rot.
    pub(crate) abstained: bool,
    /// Its last process ended because its disk was full.
    pub(crate) was_full: bool,
    /// Its disk was set back, and is not repaired yet.
    pub(crate) was_set_back: bool,
    /// Its disk was set back or cloned once, so it may take boot numbers that were used before.
    pub(crate) repeats_boots: bool,
    /// The generation of its first process after the last rollback.
    pub(crate) rolled_back: u32,
    /// It runs on an old copy of its disk, and has not noticed.
    pub(crate) set_back: Option<Box<SetBack>>,
    /// It has stopped because its state differed, and no new fault has struck the state since.
    pub(crate) has_differed: bool,
    /// The node was started before.
    pub(crate) started: bool,
}

/// The present faults of a node's machine.
#[derive(Clone, Debug, Default)]
pub(crate) struct Condition {
    pub(crate) paused_until: u64,
    pub(crate) stalled_until: u64,
    /// Until then, other files leave the node only `room` bytes.
    pub(crate) full_until: u64,
    pub(crate) room: u64,
    /// Only the reserve of the disk is left until then.
    pub(crate) low_until: u64,
    /// Reads fail until then, each with this probability in parts per million.
    pub(crate) unread_until: u64,
    pub(crate) unread_ppm: u32,
    pub(crate) slow_until: u64,
    pub(crate) slow_factor: u32,
    pub(crate) sync_error: bool,
    pub(crate) write_error: bool,
    /// The node stays down for ever.
    pub(crate) abandoned: bool,
}

/// The process of a node.
#[derive(Clone, Debug)]
pub(crate) enum Process<S: Machine> {
    /// There is none.
    Down,
    /// It reads and repairs its disk.
    Recovering(Box<Recovery>),
    /// It runs.
    Running(Box<Running<S>>),
}

/// A process that runs.
#[derive(Clone, Debug)]
pub(crate) struct Running<S: Machine> {
    pub(crate) replica: Replica<Observed<S>>,
    pub(crate) encoder: Encoder,
    pub(crate) decoder: Decoder,
    /// When the earliest tick event is due.
    pub(crate) tick_at: Option<u64>,
    /// Its clock was set back since its last tick.
    pub(crate) is_set_back: bool,
    /// Its last tick left it with something to do at once.
    pub(crate) is_tick_overdue: bool,
    /// Whether it must still wait for the others after its start.
    pub(crate) recall: Recall,
    /// Open requests: the client, and the number of the answer that the client waits for.
    pub(crate) tickets: BTreeMap<Ticket, (u32, u32)>,
    /// When the open requests of clients must end, by the node's clock.
    pub(crate) deadlines: BTreeMap<Ticket, Instant>,
    /// The open requests that must be answered in time.
    pub(crate) taken: Vec<Taken>,
    pub(crate) leads: bool,
    /// The last change of its role or leader.
    pub(crate) announced: Option<RoleChange>,
    pub(crate) is_quiet: bool,
    /// When its last batch ended, if the journal was not sealed since.
    pub(crate) seal_from: Option<u64>,
    /// The reading of its clock when it last handled a message of its term's leader.
    pub(crate) heard_leader: Option<Instant>,
    /// The rounds that its leader started, and the rounds that it answered.
    pub(crate) rounds: Rounds,
    /// The progress of its disk with its batches.
    pub(crate) batches: Batches,
    /// How long its writes have waited for the disk.
    pub(crate) writes: Writes,
    /// Set if it started after the healing, until its leader has sent it something.
    pub(crate) rejoining: Option<Rejoining>,
    /// The term in which it agreed to step down, and when it must have done so by its clock.
    pub(crate) steps_down: Option<(Term, Instant)>,
    /// The visible part of its leadership, while it leads.
    pub(crate) office: Option<Office>,
    /// When its present campaign began, if it campaigns.
    pub(crate) campaigns_since: Option<u64>,
    /// The round of its last pre-vote, if it has not campaigned in earnest or heard a leader since.
    pub(crate) asked: Option<Round>,
    /// A member answered that pre-vote: the node is no member.
    pub(crate) is_told: bool,
    /// The transfer that it accepted last as a leader.
    pub(crate) handover: Option<Handover>,
    /// The last term in which it accepted a transfer.
    pub(crate) handed_over_in: Option<Term>,
    pub(crate) leaderships_lost: u32,
    /// While only the reserve of its disk is left: the end of its log when its host said so.
    pub(crate) reserve_from: Option<Index>,
    /// A snapshot that is being written, beside the batches.
    pub(crate) writing: Option<Writing>,
    /// Work on incoming snapshots, beside the batches.
    pub(crate) receiving: Option<Job>,
    /// The last operation of that work has waited for the node's own snapshot.
    pub(crate) is_receiving_late: bool,
    /// The files of incoming snapshots.
    pub(crate) incoming: BTreeSet<String>,
    /// The reads under way, by number. If the node led when it requested a read, its term is there too.
    pub(crate) reads: BTreeMap<u32, (Option<Term>, Reading)>,
    pub(crate) last_read: u32,
    /// How often a leader's snapshot replaced its state, and the last index of the last one.
    pub(crate) copied: (u64, Index),
    /// The last index of the snapshot with which it started.
    pub(crate) started_from: Index,
    /// The last index of a snapshot that was too long, unless its host has asked for another one since.
    pub(crate) too_long: Option<Index>,
    /// The bytes of the snapshot that was put off, until the disk has room for so many.
    pub(crate) put_off: Option<u64>,
    /// Its clock was set back.
    pub(crate) lost_time: bool,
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

impl<S: Machine> Node<S> {
    /// A node with an initialised directory, which was never started. `number` counts the nodes from 0.
    pub(crate) fn new(
        setup: &Setup,
        choices: &mut Choices,
        number: u64,
        member: Member,
        founding: &Configuration,
    ) -> Node<S> {
        let disk_stream = choices.stream("disk", number, 0);
        let offset = choices.below(disk_stream, 1 << 40);
        let ppm = setup.clock_ppm.get(number as usize).copied().unwrap_or(0);
        Node {
            disk: initialised(setup, Epoch(0), member, founding),
            capacity: u64::MAX,
            short_since: None,
            clock: Clock::new(offset, ppm),
            election_timeout: setup.settings.election_timeout,
            disk_stream,
            crash_stream: choices.stream("crash", number, 0),
            generation: 0,
            process: Process::Down,
            job: None,
            condition: Condition::default(),
            headway: Headway::default(),
            damaged: false,
            rot_unread: false,
            abstained: false,
            was_full: false,
            was_set_back: false,
            repeats_boots: false,
            rolled_back: 0,
            set_back: None,
            has_differed: false,
            started: false,
        }
    }

    pub(crate) fn running(&self) -> Option<&Running<S>> {
        match &self.process {
            Process::Running(running) => Some(running),
            Process::Down | Process::Recovering(_) => None,
        }
    }

    pub(crate) fn running_mut(&mut self) -> Option<&mut Running<S>> {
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
        (self.set_back, self.was_set_back, self.repeats_boots) = (None, false, false);
    }

    /// Until then, other files take all of the disk that this node does not use now, but `spare` bytes.
    pub(crate) fn fill_disk(&mut self, until: u64, spare: u64) {
        (self.condition.full_until, self.condition.room) = (until, self.disk.used() + spare);
    }

    /// How much longer everything takes now, in multiples of the usual time.
    pub(crate) fn slowness(&self, now: u64) -> u64 {
        if now < self.condition.slow_until { u64::from(self.condition.slow_factor) } else { 0 }
    }

    /// A write is under way, or the node campaigns.
    pub(crate) fn is_hot(&self) -> bool {
        self.job.is_some() || self.running().is_some_and(|running| running.campaigns_since.is_some())
    }
}

/// A disk with an initialised directory that was never used. A member that joins a cluster has an empty founding configuration.
pub(crate) fn initialised(
    setup: &Setup,
    epoch: Epoch,
    member: Member,
    founding: &Configuration,
) -> VirtualDisk {
    let mut disk = VirtualDisk::default();
    let identity = Identity { cluster: ClusterId(setup.seed | 1), epoch, member };
    for op in journal::initialise(identity, founding) {
        let done = disk_ops::perform(&mut disk, &op);
        done.expect("a fresh disk takes what initialising asks for");
    }
    disk
}

/// A clock with its own rate and offset. Its reading only grows, unless the clock is set back.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    offset: i64,
    /// How much faster than true time the clock runs, in parts per million, if no fault slows it down.
    ppm: i32,
    /// The part of its own rate at which the clock runs, in parts per million. It is less than the whole only while a fault slows
    /// the clock down.
    share: u32,
}

impl Clock {
    pub(crate) fn new(offset: u64, ppm: i32) -> Clock {
        Clock { offset: offset as i64, ppm, share: PPM as u32 }
    }

    fn rate(self) -> u128 {
        let own = (1_000_000 + i64::from(self.ppm)).max(1) as u64;
        u128::from((own * u64::from(self.share) / PPM).max(1))
    }

    /// The reading at a true time.
    pub(crate) fn at(self, now: u64) -> Instant {
        Instant(((u128::from(now) * self.rate() / 1_000_000) as u64).saturating_add_signed(self.offset))
    }

    /// The first true time at which the reading is at least `shown`.
    pub(crate) fn when(self, shown: Instant) -> u64 {
        let span = (i128::from(shown.0) - i128::from(self.offset)).max(0) as u128;
        (span * 1_000_000).div_ceil(self.rate()).min(u128::from(u64::MAX)) as u64
    }

    /// The length of a span of true time, measured by this clock.
    pub(crate) fn span(self, span: u64) -> u64 {
        (u128::from(span) * self.rate() / 1_000_000) as u64
    }

    pub(crate) fn jump(&mut self, by: u64) {
        self.offset += by as i64;
    }

    /// From now on the clock runs at this part of its own rate, in parts per million.
    pub(crate) fn slow_down(&mut self, now: u64, share: u32) {
        let shown = self.at(now).0;
        self.share = share;
        self.offset += shown as i64 - self.at(now).0 as i64;
    }

    /// From now on the clock runs at its own rate. Returns whether a fault had slowed it down.
    pub(crate) fn recover(&mut self, now: u64) -> bool {
        let was_slow = self.share != PPM as u32;
        self.slow_down(now, PPM as u32);
        was_slow
    }

    /// Sets the clock back, but not below zero. Returns by how much.
    pub(crate) fn set_back(&mut self, now: u64, by: u64) -> u64 {
        let by = by.min(self.at(now).0);
        self.offset -= by as i64;
        by
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_shows_a_time_at_when_and_not_before() {
        for ppm in [0, 100_000, -100_000, 37] {
            let mut clock = Clock::new(5_000, ppm);
            assert!(clock.set_back(0, 3_000) == 3_000 && clock.at(0) == Instant(2_000));
            for shown in [5_000, 5_001, 77_777, 1_000_000_007] {
                let when = clock.when(Instant(shown));
                assert!(clock.at(when).0 >= shown);
                assert!(when == 0 || clock.at(when - 1).0 < shown);
            }
        }
    }
}

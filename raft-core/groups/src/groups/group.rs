//! One replica among many.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use raft_core::message::Envelope;
use raft_core::replica::{Applier, LoadJob, Replica, StateMachine};
use raft_core::{Boot, Instant, LoadRequest};
use raft_node::Skipped;

use super::entering::Entering;
use super::founding::Founding;
use super::inbox::Inbox;
use super::lifecycle::Phase;
use super::moves::Moves;
use super::node::Node;
use super::reads::Reads;
use super::restoring::Restoring;
use super::survey::Survey;
use super::writes::Writing;
use crate::action::{Action, Seat};
use crate::job::{Inspection, JobKind, Task};
use crate::log::Slot;

#[repr(C)] // A visit of a group prefetches only the first fields.
pub(super) struct Group<S: StateMachine> {
    pub(super) writing: Writing,
    pub(super) seat: Seat,
    pub(super) slot: Slot,
    /// Its part of the node's memory, and how much of that its loads have.
    pub(super) held: u64,
    /// How much of it was no [entry](Replica::entry_bytes) in its last turn.
    pub(super) held_otherwise: u64,
    /// When its state machine got its last job.
    pub(super) applies_since: Instant,
    /// Its jobs under way.
    pub(super) jobs: u32,
    /// Its last turn has left nothing under way but commands, and no other event has come since: see `visit.rs`.
    pub(super) is_steady: bool,
    pub(super) is_ready: bool,
    pub(super) is_leader: bool,
    /// Its service waits for its next turn.
    pub(super) is_followed: bool,
    /// It is in the node's queue of delayed commit notices.
    pub(super) has_delayed_notice: bool,
    pub(super) inbox: Inbox,
    pub(super) phase: Phase<S>,

    // The replication of commands uses none of the following.
    /// The serials of its snapshot files.
    pub(super) files: Vec<u64>,
    pub(super) loading: u64,
    pub(super) reads: Reads,
    pub(super) moves: Moves,
    pub(super) entering: Entering,
    pub(super) restoring: Option<Box<Restoring>>,
    /// It takes no piece of a snapshot before this time, because the last one did not fit on the disk.
    pub(super) receives_from: Instant,
    /// When the replica has started, or has last gained or lost a leader.
    pub(super) role_changed: Instant,
    pub(super) knows_leader: bool,
    /// The questions of a forced bootstrap that was refused.
    pub(super) survey: Option<Box<Survey>>,
    /// The replica was told that a disk is low.
    pub(super) refuses_commands: bool,
    /// It was there when the node started, and nothing has shown a rollback since.
    pub(super) is_from_disk: bool,
    /// It has not run since the node started, and no leader has written to it.
    pub(super) is_unheard: bool,
    /// It had a stop marker when the node started, or has written one since.
    pub(super) may_be_marked: bool,
    pub(super) founding: Option<Box<Founding>>,
    /// Its last restore has stopped it.
    pub(super) has_failed_restore: bool,
    pub(super) timer: Option<Instant>,
}

#[repr(C)] // A visit of a group prefetches only the first fields.
pub(super) struct Running<S: StateMachine> {
    /// None while a job has it.
    pub(super) applier: Option<Box<Applier<S>>>,
    /// It stays where its job has made it. Moving it would leave a hole of its size in that thread's heap.
    pub(super) replica: Box<Replica<S>>,
    pub(super) inspections: Vec<Inspection<S>>,
    /// Scrubbing waits for a check of its store from this offset on.
    pub(super) scrubs_at: Option<u64>,
    /// Inspections and work alternate.
    was_inspected: bool,
    /// For feeds.
    pub(super) skipped: Skipped,
    /// For bounded reads, while the group has no service.
    pub(super) fresh_at: Option<Box<(Boot, Instant)>>,
    pub(super) has_store: bool,
    pub(super) chunks: Option<Box<Chunks>>,
    /// Reads of entries that wait for the end of its turn, or for memory.
    pub(super) loads: Vec<LoadRequest>,
    /// It has used its turn to read beyond the room. The turn ends when those entries are applied.
    pub(super) has_loaded: bool,
}

/// Pieces of a replica's snapshot that wait for its turn to send.
#[derive(Default)]
pub(super) struct Chunks {
    pub(super) unread: Vec<LoadJob>,
    /// These were read in an earlier turn.
    pub(super) unsent: Vec<Envelope>,
}

impl<S: StateMachine> Running<S> {
    pub(super) fn new(replica: Box<Replica<S>>, mut applier: Box<Applier<S>>) -> Running<S> {
        Running {
            has_store: applier.has_store(),
            scrubs_at: None,
            skipped: Skipped::after(replica.applied()),
            replica,
            applier: Some(applier),
            fresh_at: None,
            inspections: Vec::new(),
            was_inspected: false,
            chunks: None,
            loads: Vec::new(),
            has_loaded: false,
        }
    }

    /// Whether nothing waits for the applier, for the disk or for a permit.
    pub(super) fn is_idle(&self) -> bool {
        self.inspections.is_empty()
            && self.scrubs_at.is_none()
            && self.chunks.is_none()
            && self.loads.is_empty()
            && !self.has_loaded
    }

    /// The next job for the state machine. The turn for a snapshot comes before the freeze, since an image may be a copy of the state.
    pub(super) fn poll_task(&mut self, begins_snapshot: impl FnOnce(&Replica<S>) -> bool) -> Option<Task<S>> {
        if self.applier.is_none() {
            self.replica.note_applier_away();
            return None;
        }
        if let Some(offset) = self.scrubs_at.take() {
            return Some(Task::ScrubStore(self.applier.take()?, offset));
        }
        let (replica, is_awaited) = (&mut self.replica, !self.inspections.is_empty());
        let work = if is_awaited && !self.was_inspected {
            None
        } else if begins_snapshot(replica) {
            replica.poll_work()
        } else if is_awaited || replica.may_have_work() {
            replica.poll_work_without_snapshot()
        } else {
            return None;
        };
        let applier = self.applier.take_if(|_| work.is_some() || is_awaited)?;
        self.was_inspected = work.is_none();
        Some(match work {
            Some(work) => Task::Work(applier, work),
            None => Task::Inspect(applier, mem::take(&mut self.inspections)),
        })
    }
}

impl<S: StateMachine> Group<S> {
    pub(super) fn new(seat: Seat, writing: Writing, phase: Phase<S>) -> Group<S> {
        Group {
            seat,
            slot: writing.stream.key,
            phase,
            jobs: 0,
            files: Vec::new(),
            held: 0,
            loading: 0,
            moves: Moves::default(),
            is_from_disk: false,
            is_unheard: false,
            may_be_marked: false,
            founding: None,
            has_delayed_notice: false,
            writing,
            is_steady: false,
            held_otherwise: 0,
            is_ready: false,
            is_leader: false,
            timer: None,
            has_failed_restore: false,
            inbox: Inbox::default(),
            reads: Reads::default(),
            entering: Entering::default(),
            restoring: None,
            receives_from: Instant(0),
            applies_since: Instant(0),
            role_changed: Instant(0),
            is_followed: false,
            knows_leader: false,
            survey: None,
            refuses_commands: false,
        }
    }

    pub(super) fn replica(&self) -> Option<&Replica<S>> {
        if let Phase::Running(running) = &self.phase { Some(&running.replica) } else { None }
    }

    /// Whether a job or a batch of the group is under way. A replica starts again, or its files go, only when there is none.
    pub(super) fn is_pending(&self) -> bool {
        self.jobs > 0 || self.writing.batches > 0
    }

    /// The group gets a full turn.
    pub(super) fn touch(&mut self, node: &mut Node<S>) {
        self.is_steady = false;
        self.schedule(node);
    }

    /// The group gets a visit, or a full turn if it is not steady.
    #[inline]
    pub(super) fn schedule(&mut self, node: &mut Node<S>) {
        self.writing.is_undisturbed = false;
        if !mem::replace(&mut self.is_ready, true) {
            node.push_ready(self.writing.group);
        }
    }

    /// As [`wake`](Group::wake), for an event that a visit is enough for.
    #[inline]
    pub(super) fn wake_for_visit(&mut self, node: &mut Node<S>) {
        if self.is_steady && node.has_space() {
            self.schedule(node);
            self.catch_up_on_writes(node);
        } else {
            self.wake(node);
        }
    }

    /// The replica, for an event. It first learns who is present, and gets a turn afterwards. One that waits for its start goes first.
    pub(super) fn wake(&mut self, node: &mut Node<S>) -> Option<&mut Running<S>> {
        self.touch(node);
        self.catch_up_on_writes(node);
        if let Phase::Waiting { is_urgent } = &mut self.phase {
            *is_urgent = true;
        }
        let running = self.phase.running()?;
        self.moves.pass_presence(node, &mut running.replica);
        node.pass_disk_state(&mut running.replica, &mut self.refuses_commands);
        Some(running)
    }

    pub(super) fn handle_timer(&mut self, node: &mut Node<S>, at: Instant) {
        if self.timer.take_if(|set| *set == at).is_some() {
            self.inbox.is_tick_due = true;
            self.touch(node);
        }
    }

    pub(super) fn begin_job(&mut self, node: &mut Node<S>, task: Task<S>) {
        let job = node.spare_jobs.job((self.seat, self.slot), task);
        self.jobs += 1;
        match job.kind() {
            JobKind::Read => {
                self.loading += job.0.bytes;
                self.reads.note_begun();
            }
            JobKind::Apply => self.applies_since = node.now,
            JobKind::Files => {}
        }
        node.out.push_back(Action::Job(job));
    }

    /// Tells the node what the group adds to its sums.
    pub(super) fn count(&mut self, node: &mut Node<S>) {
        let (held, entries, leads) = self.replica().map_or((0, 0, false), |replica| {
            (replica.held_bytes(), replica.entry_bytes(), replica.raft().is_leader())
        });
        node.memory.count(&mut self.held, held + self.loading);
        self.held_otherwise = self.held - entries;
        node.leaders =
            node.leaders + usize::from(leads) - usize::from(mem::replace(&mut self.is_leader, leads));
    }
}

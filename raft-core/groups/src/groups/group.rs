//! One replica among many, and its turn.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::mem;

use raft_core::message::{Envelope, Message};
use raft_core::replica::{ActionOf, Applier, LoadJob, Replica, ReplicaAction, StateMachine};
use raft_core::{Instant, LoadRequest, Span, Wanted};

use super::entering::Entering;
use super::inbox::Inbox;
use super::lifecycle::Phase;
use super::moves::Moves;
use super::node::Node;
use super::reads::Reads;
use super::restoring::Restoring;
use crate::action::{Action, Event, Seat};
use crate::job::{Inspection, Job, JobKind, Task};
use crate::log::Slot;
use crate::memory::Use;

/// After so many actions a group goes to the end of the line.
const TURN_ACTIONS_MAX: usize = 64;

pub(super) struct Group<S: StateMachine> {
    pub(super) seat: Seat,
    pub(super) slot: Slot,
    pub(super) phase: Phase<S>,
    /// Its jobs and batches under way. A replica starts again, or its files go, only when there is none.
    pub(super) pending: u32,
    /// The serials of its snapshot files.
    pub(super) files: Vec<u64>,
    /// Its part of the node's memory, and how much of that its loads have.
    pub(super) held: u64,
    pub(super) loading: u64,
    pub(super) reads: Reads,
    pub(super) moves: Moves,
    pub(super) entering: Entering,
    pub(super) restoring: Option<Box<Restoring>>,
    /// It takes no piece of a snapshot before this time, because the last one did not fit on the disk.
    pub(super) receives_from: Instant,
    /// When the replica has started, or has last gained or lost a leader.
    pub(super) role_changed: Instant,
    knows_leader: bool,
    /// When a leader has last sent it a message while it did not run.
    pub(super) leader_heard: Option<Instant>,
    /// When its state machine got its last job.
    pub(super) applies_since: Instant,
    /// The replica was told that a disk is low.
    pub(super) refuses_commands: bool,
    /// It was there when the node started, and nothing has shown a rollback since.
    pub(super) is_from_disk: bool,
    /// Its last restore has stopped it.
    pub(super) has_failed_restore: bool,
    /// It is in the line for a batch.
    pub(super) is_writer: bool,
    is_ready: bool,

    pub(super) inbox: Inbox,
    pub(super) is_leader: bool,
    pub(super) timer: Option<Instant>,
}

pub(super) struct Running<S: StateMachine> {
    pub(super) replica: Box<Replica<S>>,
    /// None while a job has it.
    pub(super) applier: Option<Box<Applier<S>>>,
    pub(super) inspections: Vec<Inspection<S>>,
    /// Inspections and work alternate.
    was_inspected: bool,
    /// Pieces of its snapshot that wait for the turn to send.
    chunks: Vec<LoadJob>,
    /// The same for those that were read in an earlier turn.
    late_chunks: Vec<Envelope>,
    /// Reads of entries that wait for the end of its turn, or for memory.
    pub(super) loads: Vec<LoadRequest>,
    /// It has used its turn to read beyond the room. The turn ends when those entries are applied.
    pub(super) has_loaded: bool,
}

impl<S: StateMachine> Running<S> {
    pub(super) fn new(replica: Box<Replica<S>>, applier: Box<Applier<S>>) -> Running<S> {
        Running {
            replica,
            applier: Some(applier),
            inspections: Vec::new(),
            was_inspected: false,
            chunks: Vec::new(),
            late_chunks: Vec::new(),
            loads: Vec::new(),
            has_loaded: false,
        }
    }

    /// The next job for the state machine. The turn for a snapshot comes before the freeze, since an image may be a copy of the state.
    fn poll_job(&mut self, of: (Seat, Slot), take_turn: impl FnOnce(&Replica<S>) -> bool) -> Option<Job<S>> {
        self.applier.as_ref()?;
        let (replica, is_awaited) = (&mut self.replica, !self.inspections.is_empty());
        let work = if is_awaited && !self.was_inspected {
            None
        } else if replica.wants_snapshot() && take_turn(replica) {
            replica.poll_work()
        } else if is_awaited || replica.may_have_work() {
            replica.poll_work_without_snapshot()
        } else {
            return None;
        };
        let applier = self.applier.take_if(|_| work.is_some() || is_awaited)?;
        self.was_inspected = work.is_none();
        let task = match work {
            Some(work) => Task::Work(applier, work),
            None => Task::Inspect(applier, mem::take(&mut self.inspections)),
        };
        Some(Job::new(Some(of), task))
    }
}

impl<S: StateMachine> Group<S> {
    pub(super) fn new(seat: Seat, slot: Slot, phase: Phase<S>) -> Group<S> {
        let (pending, files, held, loading, moves, is_from_disk, is_writer, is_ready, is_leader, timer) =
            Default::default();
        Group {
            seat,
            slot,
            phase,
            pending,
            files,
            held,
            loading,
            moves,
            is_from_disk,
            is_writer,
            is_ready,
            is_leader,
            timer,
            has_failed_restore: false,
            inbox: Inbox::default(),
            reads: Reads::default(),
            entering: Entering::default(),
            restoring: None,
            receives_from: Instant(0),
            applies_since: Instant(0),
            role_changed: Instant(0),
            knows_leader: false,
            leader_heard: None,
            refuses_commands: false,
        }
    }

    pub(super) fn replica(&self) -> Option<&Replica<S>> {
        if let Phase::Running(running) = &self.phase { Some(&running.replica) } else { None }
    }

    /// The group gets a turn.
    pub(super) fn touch(&mut self, node: &mut Node<S>) {
        if !mem::replace(&mut self.is_ready, true) {
            node.push_ready(self.seat.group);
        }
    }

    /// The replica, for an event. It first learns who is present, and gets a turn afterwards. One that waits for its start goes first.
    pub(super) fn wake(&mut self, node: &mut Node<S>) -> Option<&mut Running<S>> {
        self.touch(node);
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
        self.hand_out(node, Job::new(Some((self.seat, self.slot)), task));
    }

    fn hand_out(&mut self, node: &mut Node<S>, job: Job<S>) {
        self.pending += 1;
        self.loading += job.0.bytes;
        match job.kind() {
            JobKind::Read => self.reads.note_begun(),
            JobKind::Apply => self.applies_since = node.now,
            JobKind::Files => {}
        }
        node.out.push_back(Action::Job(job));
    }

    pub(super) fn take_turn(&mut self, node: &mut Node<S>) {
        self.is_ready = false;
        let Some(running) = self.phase.running() else { return self.go_on(node) };
        self.moves.pass_presence(node, &mut running.replica);
        node.pass_disk_state(&mut running.replica, &mut self.refuses_commands);
        self.take_events(node);
        self.answer_requests(node);
        self.leave_low_disk(node);
        self.raise_feature_level(node);
        for _ in 0..TURN_ACTIONS_MAX {
            match self.phase.running().and_then(|running| running.replica.poll_action()) {
                // The most frequent action is large, and is not moved.
                Some(ReplicaAction::Send(ref envelope))
                    if !matches!(envelope.message, Message::SnapshotChunk(_)) =>
                {
                    node.send(envelope)
                }
                Some(action) => self.perform(node, action),
                None => return self.end_turn(node),
            }
        }
        self.touch(node);
    }

    pub(super) fn perform(&mut self, node: &mut Node<S>, action: ActionOf<S>) {
        let id = self.seat.group;
        match action {
            ReplicaAction::Send(envelope) => match (&envelope.message, self.phase.running()) {
                (Message::SnapshotChunk(chunk), Some(running))
                    if !chunk.bytes.is_empty() && !node.take_turn_to_send(running.replica.raft()) =>
                {
                    running.late_chunks.push(envelope)
                }
                _ => node.send(&envelope),
            },
            ReplicaAction::Reply(ticket, outcome) => node.out.push_back(Action::Reply(id, ticket, outcome)),
            ReplicaAction::RoleChanged(change) => {
                if mem::replace(&mut self.knows_leader, change.leader.is_some()) != change.leader.is_some() {
                    self.role_changed = node.now;
                }
                if self.knows_leader {
                    self.entering.note_leader(node.now);
                }
                node.tell(id, Event::RoleChanged(change));
            }
            ReplicaAction::ChangeEnded(change, outcome) => {
                self.entering.note_ended(change);
                node.tell(id, Event::ChangeEnded(change, outcome));
            }
            ReplicaAction::Receive(job) => self.begin_job(node, Task::Receive(job.ops)),
            ReplicaAction::TakeSnapshot(job) => {
                node.writing.keep(node.now, id);
                self.replica().into_iter().for_each(|replica| node.keep_copy(replica));
                self.begin_job(node, Task::Snapshot(Box::new(job)));
            }
            ReplicaAction::Load(job) => match (&job.request().wanted, self.phase.running()) {
                (Wanted::Entries { .. }, Some(running)) => running.loads.push(job.request().clone()),
                (Wanted::Chunk { .. }, Some(running)) => running.chunks.push(job),
                (_, None) => {}
            },
            ReplicaAction::Disk(_) | ReplicaAction::RestoreSnapshot(_) => {
                unreachable!("a detached replica on a shared log has no such action")
            }
        }
    }

    /// The replica has no further action.
    fn end_turn(&mut self, node: &mut Node<S>) {
        if node.log.is_disk_full() && self.replica().is_some_and(Replica::wants_snapshot) {
            self.handle_no_space(node, false);
        }
        let (id, now, Some(running)) = (self.seat.group, node.now, self.phase.running()) else { return };
        if let Some(reason) = running.replica.stopped().cloned() {
            return self.handle_stop(node, reason);
        }
        let job = running.poll_job((self.seat, self.slot), |replica| node.take_turn_to_write(replica));
        let (loads, is_idle) = (mem::take(&mut running.loads), running.applier.is_some());
        node.loading.end_if(id, || {
            self.loading == 0
                && ((is_idle && mem::take(&mut running.has_loaded))
                    || (loads.is_empty() && !running.has_loaded))
        });
        let may_send = running.chunks.len() + running.late_chunks.len() > 0
            && node.take_turn_to_send(running.replica.raft());
        if may_send {
            node.keep_copy(&running.replica);
            mem::take(&mut running.late_chunks).iter().for_each(|envelope| node.send(envelope));
        }
        let chunks = if may_send { mem::take(&mut running.chunks) } else { Vec::new() };
        let replica = &mut running.replica;
        if replica.raft().is_quiet() || node.memory.common(Use::Cache) == 0 {
            replica.shrink_to_fit();
        } else {
            replica.evict_used();
        }
        let raft = replica.raft();
        if raft.is_quiet() {
            node.log.shrink_to_fit(self.slot);
            self.inbox.envelopes.shrink_to_fit();
        }
        let is_led = || {
            raft.is_leader() || raft.leader().is_some_and(|leader| node.peers.present.contains(&leader.id))
        };
        node.waking.end_if(id, || {
            raft.is_quiet()
                || (is_led() && replica.applied() == raft.standing().last.index)
                || raft.is_outside()
        });
        // Until it is quiet, its heartbeats are a part of the load.
        node.electing.end_if(id, || raft.is_quiet() || raft.is_outside());
        node.writing.end_if(id, || !replica.is_taking_snapshot() && !replica.wants_snapshot());
        node.copying.end_if(id, || !replica.has_copy() && !replica.wants_snapshot());
        node.sending.end_if(id, || !raft.is_sending_snapshot());
        node.receiving.end_if(id, || !raft.is_receiving_snapshot());
        if replica.has_write() && !mem::replace(&mut self.is_writer, true) {
            node.writes.line.push_back(id);
        }
        self.entering.review_call(node, raft);
        let asks_at = self.entering.asks_at();
        let searches_at = self.moves.advance(node, raft, asks_at.is_some());
        let due = replica.next_tick().into_iter().chain(asks_at).chain(searches_at).min();
        if let Some(at) = due.filter(|_| !self.inbox.is_tick_due) {
            // The heartbeats of leaders that fill a link would keep them from ever falling quiet.
            let is_slowed = node.peers.is_congested && raft.is_leader();
            let at = if is_slowed { at.max(now.plus(Span(node.timeout().0 / 2))) } else { at };
            node.set_timer(id, &mut self.timer, at);
        }
        self.count(node);
        loads.into_iter().for_each(|request| self.load(node, request));
        job.into_iter().for_each(|job| self.hand_out(node, job));
        chunks.into_iter().for_each(|job| self.begin_job(node, Task::LoadChunk(Box::new(job))));
    }

    /// Tells the node what the group adds to its sums.
    pub(super) fn count(&mut self, node: &mut Node<S>) {
        let (held, leads) =
            self.replica().map_or((0, false), |replica| (replica.held_bytes(), replica.raft().is_leader()));
        node.memory.count(&mut self.held, held + self.loading + self.inbox.bytes);
        node.leaders =
            node.leaders + usize::from(leads) - usize::from(mem::replace(&mut self.is_leader, leads));
    }
}

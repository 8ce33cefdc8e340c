//! The full turn of a replica: it takes its tick, all its actions are performed, and the node notes what it needs next.

use alloc::boxed::Box;
use core::mem;

use raft_core::message::Message;
use raft_core::replica::{ActionOf, Replica, ReplicaAction, StateMachine};
use raft_core::{Span, Wanted};

use super::group::Group;
use super::lifecycle::Phase;
use super::node::Node;
use crate::action::{Action, Event};
use crate::job::{Guard, Task};
use crate::memory::Use;

/// After this many actions, a group goes to the end of the line.
const TURN_ACTIONS_MAX: usize = 64;

impl<S: StateMachine> Group<S> {
    /// The turn of a group that was ready. A steady one needs only a visit.
    #[inline]
    pub(super) fn take_turn(&mut self, node: &mut Node<S>, guard: &mut Guard<'_>) {
        (self.is_ready, self.writing.is_undisturbed) = (false, false);
        self.catch_up_on_writes(node);
        if !self.visit(node, guard) {
            self.take_full_turn(node, guard);
        }
    }

    #[inline(never)]
    fn take_full_turn(&mut self, node: &mut Node<S>, guard: &mut Guard<'_>) {
        self.is_steady = false;
        let Some(running) = self.phase.running() else { return self.go_on(node) };
        // A returning node may see a majority before it sees the leader. Local work, such as scrubbing, must not wake a group then.
        let stays_asleep = node.presence_settles.is_some()
            && running.replica.raft().is_quiet()
            && !node.waking.is_held_by(self.seat.group);
        if !stays_asleep {
            self.moves.pass_presence(node, &mut running.replica);
        }
        node.pass_disk_state(&mut running.replica, &mut self.refuses_commands);
        self.take_tick(node);
        self.answer_requests(node);
        self.leave_low_disk(node);
        self.raise_feature_level(node);
        let mut may_apply = true;
        for _ in 0..TURN_ACTIONS_MAX {
            self.drain(node, guard, &mut may_apply);
            match self.phase.running().and_then(|running| running.replica.poll_action()) {
                // The most frequent action is large, and is not moved.
                Some(ReplicaAction::Send(ref envelope))
                    if !matches!(envelope.message, Message::SnapshotChunk(_)) =>
                {
                    node.send(envelope)
                }
                Some(action) => self.perform(node, action),
                None if may_apply && self.can_apply_backlog() => {}
                None => return self.end_turn(node),
            }
        }
        self.touch(node);
    }

    fn can_apply_backlog(&self) -> bool {
        matches!(&self.phase, Phase::Running(running) if running.applier.is_some() && running.replica.can_apply_backlog())
    }

    pub(super) fn perform(&mut self, node: &mut Node<S>, action: ActionOf<S>) {
        let id = self.seat.group;
        match action {
            ReplicaAction::Send(envelope) => match (&envelope.message, self.phase.running()) {
                (Message::SnapshotChunk(chunk), Some(running))
                    if !chunk.bytes.is_empty() && !node.take_turn_to_send(running.replica.raft()) =>
                {
                    running.chunks.get_or_insert_default().unsent.push(envelope)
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
                    self.founding = None;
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
                (Wanted::Chunk { .. }, Some(running)) => {
                    running.chunks.get_or_insert_default().unread.push(job)
                }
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
        let Some(running) = self.phase.running() else { return };
        if let Some(reason) = running.replica.stopped().cloned() {
            return self.handle_stop(node, reason);
        }
        // The job comes first, because beginning a snapshot changes which permits the group still needs.
        self.begin_work(node);
        self.send_chunks(node);
        self.trim_memory(node);
        self.release_permits(node);
        self.arm_timer(node);
        // Loads take the memory that is left, so the group is counted before them.
        self.count(node);
        self.end_visit(node);
        self.begin_loads(node);
        self.is_steady = !self.is_ready && self.finds_steady(node);
    }

    /// Hands out the next job for the state machine, if there is one.
    pub(super) fn begin_work(&mut self, node: &mut Node<S>) {
        let Some(running) = self.phase.running() else { return };
        // A visit leaves snapshots to the turns, as it does when it applies entries in place. A log that has grown asks for a turn.
        let begins_snapshot = |replica: &Replica<S>| {
            !self.is_steady && replica.wants_snapshot() && node.take_turn_to_write(replica)
        };
        if let Some(task) = running.poll_task(begins_snapshot) {
            self.begin_job(node, task);
        }
    }

    /// Whether the steps that only a full turn has would do nothing after the frequent events, and a timer brings the next such turn.
    fn finds_steady(&self, node: &Node<S>) -> bool {
        let Phase::Running(running) = &self.phase else { return false };
        let (id, replica) = (self.seat.group, &running.replica);
        let has_level =
            node.feature_level.is_none_or(|level| replica.raft().configuration().feature_level >= level);
        replica.is_steady()
            && self.timer.is_some()
            && !self.inbox.is_tick_due
            && !self.refuses_commands
            && has_level
            && running.is_idle()
            && self.reads.is_idle()
            && self.moves.is_settled()
            && self.entering.is_idle(node.now)
            && !node.waking.is_held_by(id)
    }

    /// Sends the pieces of its snapshot that were read, and reads the next ones, if it is this group's turn to send.
    fn send_chunks(&mut self, node: &mut Node<S>) {
        let Some(running) = self.phase.running() else { return };
        let Some(chunks) = running.chunks.take_if(|_| node.take_turn_to_send(running.replica.raft())) else {
            return;
        };
        node.keep_copy(&running.replica);
        for envelope in chunks.unsent {
            node.send(&envelope);
        }
        for job in chunks.unread {
            self.begin_job(node, Task::LoadChunk(Box::new(job)));
        }
    }

    fn trim_memory(&mut self, node: &mut Node<S>) {
        let Some(replica) = self.phase.running().map(|running| &mut running.replica) else { return };
        if replica.raft().is_quiet() || node.memory.common(Use::Cache) == 0 {
            replica.shrink_to_fit();
        } else if !self.is_followed {
            // A feed that waits takes the new entries from memory after this turn.
            replica.evict_used();
        }
        if replica.raft().is_quiet() {
            node.log.shrink_to_fit(self.slot);
        }
    }

    /// Ends the group's turns at the things that only a few groups may do at a time, if it no longer needs them.
    fn release_permits(&mut self, node: &mut Node<S>) {
        let (id, Some(running)) = (self.seat.group, self.phase.running()) else { return };
        node.loading.end_if(id, || {
            // A turn to read beyond the memory limit lasts until those entries are applied.
            let is_used_up =
                self.loading == 0 && running.applier.is_some() && mem::take(&mut running.has_loaded);
            is_used_up || (self.loading == 0 && running.loads.is_empty() && !running.has_loaded)
        });
        let (replica, raft) = (&running.replica, running.replica.raft());
        let is_led = || {
            raft.is_leader() || raft.leader().is_some_and(|leader| node.peers.present.contains(&leader.id))
        };
        node.waking.end_if(id, || {
            raft.is_quiet()
                || (is_led() && replica.applied() == raft.status().last.index)
                || raft.is_outside()
        });
        // Until it is quiet, its heartbeats are a part of the load.
        node.electing.end_if(id, || raft.is_quiet() || raft.is_outside());
        node.writing.end_if(id, || !replica.is_taking_snapshot() && !replica.wants_snapshot());
        node.copying.end_if(id, || !replica.has_copy() && !replica.wants_snapshot());
        node.sending.end_if(id, || !raft.is_sending_snapshot());
        node.receiving.end_if(id, || !raft.is_receiving_snapshot());
    }

    /// Reviews the open moves, and sets the timer for them and for the replica.
    pub(super) fn arm_timer(&mut self, node: &mut Node<S>) {
        let Some(replica) = self.phase.running().map(|running| &running.replica) else { return };
        let raft = replica.raft();
        self.entering.review_call(node, raft);
        let asks_at = self.entering.asks_at();
        let searches_at = self.moves.advance(node, raft, asks_at.is_some());
        let due = [replica.next_tick(), asks_at, searches_at].into_iter().flatten().min();
        if let Some(at) = due.filter(|_| !self.inbox.is_tick_due) {
            // The heartbeats of leaders that fill a link would keep them from ever falling quiet.
            let is_slowed = node.peers.is_congested && raft.is_leader();
            let at = if is_slowed { at.max(node.now.plus(Span(node.timeout().0 / 2))) } else { at };
            node.set_timer(self.seat.group, &mut self.timer, at);
        }
    }

    fn begin_loads(&mut self, node: &mut Node<S>) {
        if let Some(running) = self.phase.running().filter(|running| !running.loads.is_empty()) {
            for request in mem::take(&mut running.loads) {
                self.load(node, request);
            }
        }
    }
}

//! The results of jobs, and reads of the log.

use alloc::boxed::Box;
use alloc::format;

use raft_core::replica::StopReason;
use raft_core::replica::{Replica, StateMachine};
use raft_core::{Index, Instant, LoadRequest, Loaded, LogId, Wanted};

use super::Groups;
use super::group::{Group, Running};
use super::lifecycle::Phase;
use super::node::Node;
use crate::action::{Action, Cue, Event, Signal, Tapped};
use crate::job::{Done, Job, JobKind, Parts, Task};
use crate::log::Reading;
use crate::memory::Use;

impl<S: StateMachine> Groups<S> {
    /// Accepts a job back from the host. A job that was not run counts as failed.
    ///
    /// # Panics
    /// Panics if the job belongs to another node, or was created before this node restarted.
    pub fn handle_job(&mut self, now: Instant, mut job: Job<S>) {
        self.node.advance(now);
        let kind = job.kind();
        let Parts { of, bytes, .. } = *job.0;
        let (task, effects) = (job.0.task.take(), core::mem::take(&mut job.0.effects));
        self.node.spare_jobs.keep(job);
        let done = if let Task::Done(done) = task {
            done
        } else {
            Done::Failed("the host has not run a job".into())
        };
        if self.node.has_failed {
            return;
        }
        if let Done::Read(_, reading) | Done::Page(.., reading) = &done {
            self.find_damage(reading);
        }
        let (seat, slot, done) = match (of, done) {
            (None, Done::Read(_, reading)) => return self.handle_collected(reading),
            (None, Done::Checked(check)) => return self.handle_checked(*check),
            (None, Done::Reserved(created)) => {
                self.node.space.is_refill_put_off = created.is_err();
                return self.node.log.handle_reserved(created);
            }
            (Some((seat, slot)), Done::StoreScrubbed(applier, next)) => {
                self.handle_store_scrubbed(seat.group, next);
                (seat, slot, Done::Worked(applier, None))
            }
            (Some((seat, slot)), done) if !effects.has_disk_failed => (seat, slot, done),
            _ => return self.handle_disk_failed(now),
        };
        let node = &mut self.node;
        if let Done::Removed = done {
            self.groups.swap_remove(&seat.group);
            node.memory.groups = self.groups.len();
            node.log.forget(slot);
            return node.tell(seat.group, Event::Removed);
        }
        let group = self.groups.get_mut(&seat.group).expect("a group stays until its jobs are done");
        group.jobs -= 1;
        match kind {
            JobKind::Read => group.reads.note_ended(),
            JobKind::Apply => node.note_pace(group.applies_since, node.timeout()),
            JobKind::Files => {}
        }
        for (serial, is_created) in effects.files {
            group.files.retain(|known| *known != serial);
            group.files.extend(is_created.then_some(serial));
        }
        if matches!(&done, Done::Worked(_, Some(worked)) if worked.has_only_applied()) {
            group.schedule(node);
        } else {
            group.touch(node);
        }
        group.catch_up_on_writes(node);
        if kind == JobKind::Files && matches!(done, Done::Worked(..)) {
            group.handle_done(node, done);
            let reason = group.replica().and_then(Replica::stopped);
            let has_failed = reason.is_some_and(|reason| !reason.needs_operator());
            // The file may be damaged, and a start checks that. The second time it is not the file.
            if !core::mem::replace(&mut group.has_failed_restore, has_failed) && has_failed {
                group.restart(node, false);
            }
            return;
        }
        if bytes == 0 {
            return group.handle_done(node, done);
        }
        group.loading -= bytes;
        group.count(node);
        group.handle_done(node, done);
        group.count(node);
    }

    fn find_damage(&mut self, reading: &Reading) {
        let hit = self.node.log.handle_read(reading);
        for group in self.groups.values_mut().take_while(|_| !hit.is_empty()) {
            if let Ok(at) = hit.binary_search_by_key(&group.slot, |(slot, ..)| *slot) {
                let (_, file, offset) = &hit[at];
                group.handle_damage(&mut self.node, format!("{file} is damaged at or after byte {offset}"));
            }
        }
    }

    pub(super) fn poll_collection(&mut self) -> Option<Action<S>> {
        if self.upkeep.is_collection_put_off {
            return None;
        }
        self.node.log.poll_collection().map(|reading| Action::Job(Job::new(None, Task::Read(None, reading))))
    }

    fn handle_collected(&mut self, reading: Reading) {
        self.upkeep.is_collection_put_off = reading.refused.is_some();
        self.node.log.handle_collected(reading);
    }
}

impl<S: StateMachine> Node<S> {
    /// All groups share one budget for hashing their states.
    fn charge_hashing(&mut self, replica: &mut Replica<S>) {
        let debt = replica.charge_hashing(self.hashing_rests_until.since(self.now));
        self.hashing_rests_until = self.now.plus(debt);
    }
}

impl<S: StateMachine> Group<S> {
    fn handle_done(&mut self, node: &mut Node<S>, done: Done<S>) {
        let (id, now) = (self.seat.group, node.now);
        match (&mut self.phase, done) {
            (Phase::Running(running), Done::Worked(applier, worked)) => {
                running.applier = Some(applier);
                let Some(mut worked) = worked else { return };
                let hash_job = worked.take_hash_job();
                running.skipped.note(&worked, running.replica.raft());
                running.replica.handle_worked(now, worked);
                node.charge_hashing(&mut running.replica);
                if let Some(job) = hash_job {
                    self.begin_job(node, Task::Hash(job));
                }
            }
            (Phase::Running(running), Done::Hashed(measured)) => {
                running.replica.handle_hashed(now, measured);
                node.charge_hashing(&mut running.replica);
            }
            (Phase::Running(running), Done::Written(written)) => {
                node.writing.end_if(id, || true);
                running.replica.handle_snapshot_written(now, &written);
            }
            (Phase::Running(running), Done::Received) => running.replica.handle_receive_done(now),
            (Phase::Running(running), Done::Chunk(outcome)) => running.replica.handle_loaded(now, *outcome),
            (Phase::Running(_), Done::Read(Some(request), reading)) => {
                self.handle_loaded(node, *request, &reading)
            }
            (Phase::Running(_), Done::NoSpace { is_received }) => self.handle_no_space(node, is_received),
            (Phase::Starting, Done::Restored(snapshot)) => self.handle_restored(node, *snapshot),
            (Phase::Starting, Done::Read(..)) => self.restart(node, false),
            (Phase::Starting, Done::Started(mut replica, applier, initial_digest)) => {
                (self.entering.initial_digest, self.role_changed) = (initial_digest, now);
                replica.begin_at(now);
                replica.hash_elsewhere();
                self.plan_first_campaign(node, &mut replica);
                self.begin_founding(node, &mut replica);
                self.moves.begin_search(now, node.timeout());
                self.phase = Phase::Running(Running::new(replica, applier));
                if let Some(tapped) = &mut node.tapped {
                    tapped.extend(node.log.start(self.slot).map(|start| Tapped::Started(Box::new(start))));
                }
                node.tell(id, Event::Started(self.seat.member));
                for mut envelope in core::mem::take(&mut self.inbox.envelopes) {
                    self.handle_envelope(node, &mut envelope);
                }
            }
            (Phase::Starting, Done::StoreAhead) => {
                if !node.log.abstain(self.slot) {
                    let what = "its store is ahead of its log, and it has no other voter";
                    self.stop(node, StopReason::Failed(what.into()));
                }
                self.handle_rollback(node, "a store has applied entries that the log lacks");
            }
            (Phase::Starting, Done::SnapshotDamaged(what)) => {
                if !node.log.lose_snapshot(self.slot) {
                    self.stop(node, StopReason::SoleVoterDamaged);
                }
                self.handle_damage(node, what);
            }
            (Phase::Starting | Phase::Stopping, Done::Stopped(why)) => self.stop(node, *why),
            (Phase::Starting | Phase::Running(_), Done::Failed(what)) => {
                self.stop(node, StopReason::Failed(what))
            }
            (Phase::Cleaning, Done::Failed(what)) => {
                let what = format!("{what}; remove the cause, then repeat the removal");
                node.tell(id, Event::Stopped(Box::new(StopReason::Failed(what))))
            }
            (_, Done::Page(call, page, _)) => {
                node.out.push_back(Action::Service(id, Signal(Cue::Page(call, *page))))
            }
            // The replica that wanted it has ended.
            _ => {}
        }
    }

    /// Reads as many entries back as the node has room for. Without room for one run, the groups take turns, and none reads ahead of a busy
    /// state machine.
    pub(super) fn load(&mut self, node: &mut Node<S>, request: LoadRequest) {
        let (Wanted::Entries { from, through, term_starts, bytes_max }, Some(running)) =
            (&request.wanted, self.phase.running())
        else {
            return;
        };
        let room = node.memory.room(use_of_load(&running.replica, *from), self.held);
        let first = term_starts.first().map(|start| LogId { term: start.term, index: *from });
        let Some(reading) =
            first.and_then(|first| node.log.plan_load(self.slot, first, *through, room.min(*bytes_max)))
        else {
            running.replica.handle_read_back(node.now, request, Loaded::Gone);
            return self.touch(node);
        };
        let is_needed = running.applier.is_some() || *from <= running.replica.applied();
        if reading.bytes() <= room || (is_needed && node.loading.take(node.now, self.seat.group)) {
            running.has_loaded |= reading.bytes() > room;
            self.begin_job(node, Task::Read(Some(Box::new(request)), reading));
            self.count(node);
        } else {
            running.loads.push(request);
            node.set_timer(self.seat.group, &mut self.timer, node.now.plus(node.timeout()));
        }
    }

    fn handle_loaded(&mut self, node: &mut Node<S>, request: LoadRequest, reading: &Reading) {
        let Wanted::Entries { from, through, bytes_max, .. } = request.wanted else { return };
        let room =
            self.replica().map_or(0, |replica| node.memory.room(use_of_load(replica, from), self.held));
        let entries = reading.entries(from, through, bytes_max.min(room));
        if let Some((file, what)) = &reading.refused {
            self.stop(node, StopReason::Failed(format!("{file} can't be read: {what}")));
        } else if entries.is_empty() {
            self.load(node, request); // Collection has moved them meanwhile, or they are discarded.
        } else if let Some(running) = self.phase.running() {
            running.replica.handle_read_back(node.now, request, Loaded::Entries(entries));
        }
    }
}

/// Entries that a stuck state machine may keep for ever must leave room for the appends of the other groups.
fn use_of_load<S: StateMachine>(replica: &Replica<S>, from: Index) -> Use {
    if from <= replica.applied() { Use::Replication } else { Use::Forward }
}

//! Performs the actions of replicas. Each action is performed at once, or the node crashes just before it.

use raft_core::RoleName;
use raft_core::message::Message;
use raft_sim_oracles::failure::Breach;

use super::disks::is_of_log;
use super::{Cue, Fact, Hooks, Host, Window};
use crate::cluster::node::{Job, Reading};
use crate::env::Event;
use crate::erased::Action;
use crate::rules::fact::Input;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Performs all actions that a replica has ready.
    pub(in crate::replicas) fn drain(&mut self, node: usize) -> Result<(), Breach> {
        self.env.acting = Some(node);
        let (mut has_told, mut commands) = (false, 0);
        for number in 0.. {
            self.tell_often(Fact::Polled { node, number })?;
            let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
            if running.replica.is_drained() {
                break;
            }
            let action = running.replica.poll_action();
            self.tell_often(Fact::Acts { node })?;
            commands += self.report_applied(node)?;
            let Some(action) = action else { break };
            if F::crashes(self, node, Window::Action)? {
                return Ok(());
            }
            match action {
                Action::Send(envelope) => {
                    has_told |= matches!(envelope.message, Message::Wake(_));
                    self.send(node, &envelope)?;
                }
                Action::Disk(batch) => {
                    self.tell(Fact::BatchBegun { node, ops: &batch.ops, is_of_log: is_of_log(&batch.ops) })?;
                    self.cluster.nodes[node].job = Some(Job { ops: batch.ops, next: 0 });
                    self.begin_op(node)?;
                }
                Action::Receive(job) => self.start_receiving(node, job),
                Action::TakeSnapshot(job) => self.start_writing(node, &*job)?,
                Action::RestoreSnapshot(job) => self.start_reading(node, Reading::Restore(job)),
                Action::Load(job) => self.start_reading(node, Reading::Load(job)),
                Action::Reply(ticket, outcome) => self.reply(node, ticket, outcome)?,
                Action::ChangeEnded(id, outcome) => self.change_ended(node, id, outcome)?,
                Action::RoleChanged(change) => self.role_changed(node, &change)?,
            }
        }
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.replica.note_drained();
            running.has_deferred = false;
        }
        self.tell_often(Fact::Exhausted { node })?;
        self.end_if_stopped(node)?;
        self.begin_work(node);
        self.tell_often(Fact::Drained { node })?;
        self.follow_configurations(node)?;
        self.tell_often(Fact::Rests { node, has_told })?;
        self.follow_quiescence(node);
        self.arm_tick(node);
        self.cue(Cue::Drained { node, commands })
    }

    /// The same, unless the host first handles all that has piled up during a pause, as an event loop does. Returns whether it has polled.
    pub(super) fn drain_or_defer(&mut self, node: usize) -> Result<bool, Breach> {
        let until =
            self.env.waking_until(node).filter(|_| self.env.setup.polls_late && !self.env.is_closing());
        let Some((until, running)) = until.zip(self.cluster.nodes[node].running_mut()) else {
            return self.drain(node).map(|()| true);
        };
        running.has_deferred = true;
        if running.tick_at.replace(until) != Some(until) {
            let generation = self.env.machines[node].generation;
            self.env.plan(until, Event::Tick { node: node as u8, generation });
        }
        self.tell(Fact::Defers { node }).map(|()| false)
    }

    /// Tells what a state machine has done since the last call. Returns the number of its commands.
    pub(super) fn report_applied(&mut self, node: usize) -> Result<u64, Breach> {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(0) };
        let applied = running.replica.observations_mut().take_applied();
        // An entry without a command may have moved the time.
        let index = running.replica.state_index();
        if !applied.is_empty()
            || (std::mem::replace(&mut running.shown, index) != index && running.replica.is_timed())
        {
            self.tell(Fact::StateChanged { node })?;
        }
        applied.iter().try_for_each(|applied| self.tell_often(Fact::Applied { node, applied }))?;
        Ok(applied.len() as u64)
    }

    fn role_changed(&mut self, node: usize, change: &raft_core::RoleChange) -> Result<(), Breach> {
        let (leads, electing) = match change.role {
            RoleName::Leader => (true, false),
            RoleName::Candidate | RoleName::PreCandidate => (false, true),
            RoleName::Follower => (false, false),
        };
        self.tell(Fact::RoleAnnounced { node, change })?;
        let is_elected = leads && self.cluster.nodes[node].running().is_some_and(|running| !running.leads);
        let now = self.env.now;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            (running.leads, running.announced) = (leads, Some(*change));
        }
        if leads || change.role == RoleName::Candidate {
            self.cue(Cue::Stands { node, leads })?;
        }
        if is_elected {
            self.tell(Fact::Elected { node, term: change.term })?;
            self.cue(Cue::Elected { node, term: change.term })?;
        }
        if change.role == RoleName::PreCandidate {
            self.tell(Fact::Campaigns { node })?;
        }
        self.tell(Fact::RoleChanged { node, change })?;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.campaigns_since = electing.then(|| running.campaigns_since.unwrap_or(now));
        }
        Ok(())
    }

    /// The timer of a process is due.
    pub(super) fn tick(&mut self, node: usize, generation: u32) -> Result<(), Breach> {
        let (now, reading) = (self.env.now, self.scene().reading(node));
        if self.env.machines[node].generation != generation {
            return Ok(());
        }
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        // An earlier tick replaced this one, or this one was put off.
        if running.tick_at != Some(now) {
            return Ok(());
        }
        running.tick_at = self.env.put_off(node);
        if running.tick_at.is_some() {
            return Ok(());
        }
        // A host seals its journal after the disk was idle for a while.
        let sealed_at = running.seal_from.map(|from| from + self.env.setup.settings.election_timeout);
        let is_sealed = sealed_at.is_some_and(|at| at <= now);
        if is_sealed {
            running.seal_from = None;
            running.replica.seal();
        }
        let is_set_back = std::mem::take(&mut running.is_set_back);
        let due = is_set_back || running.replica.next_tick().is_some_and(|due| due <= reading);
        if due {
            self.read_clock(node);
            self.env.count_event(self.env.present, 0);
        }
        if is_sealed {
            self.note(Fact::SealAsked { node });
        }
        self.drain(node)?;
        if is_sealed { self.tell(Fact::Sealed { node }) } else { Ok(()) }
    }

    /// A host ticks its replica, whether or not a tick is due.
    pub(in crate::replicas) fn read_clock(&mut self, node: usize) {
        let shown = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        let before = running.replica.raft().status();
        running.replica.tick(shown);
        self.note(Fact::Moved { node, by: Input::Tick, before: &before });
    }

    /// Plans the next tick, unless an equally early tick is planned.
    fn arm_tick(&mut self, node: usize) {
        let (clock, generation) = (self.env.machines[node].clock, self.env.machines[node].generation);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        let Some(due) = running.replica.next_tick() else { return };
        let at = clock.when(due.0).max(self.env.now + 1);
        if running.tick_at.is_none_or(|planned| at < planned) {
            running.tick_at = Some(at);
            self.env.plan(at, Event::Tick { node: node as u8, generation });
        }
    }

    /// The time that a node counted is not visible any more.
    pub(in crate::replicas) fn excuse_office(&mut self, node: usize) {
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.campaigns_since = running.campaigns_since.map(|_| 0); // Its votes may seem to take any time.
        }
    }
}

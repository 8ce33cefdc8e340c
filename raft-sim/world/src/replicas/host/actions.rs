//! Performs the actions of replicas. Each action is performed at once, or the node crashes just before it.

use raft_core::RoleName;
use raft_core::message::{Envelope, Message};
use raft_sim_oracles::failure::{Act, Breach, blame};

use super::disks::is_of_log;
use super::{Cue, Hooks, Host};
use crate::acts;
use crate::cluster::node::{Job, Node, Reading};
use crate::counts::{Effect, Tally};
use crate::env::{Crash, Event};
use crate::erased::Action;
use crate::marks::{Mark, Situation};
use crate::rules::fact::Fact;
use crate::trace::What;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Performs all actions that a replica has ready.
    pub(in crate::replicas) fn drain(&mut self, node: usize) -> Result<(), Breach> {
        let (mut has_told, applied) = (false, self.env.counts.get(Effect::Applied));
        for number in 0.. {
            self.check(Fact::Polled { node, number })?;
            let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
            if running.replica.is_drained() {
                break;
            }
            let action = running.replica.poll_action();
            self.record_changes(node);
            self.update_view(node);
            self.report_applied(node)?;
            let Some(action) = action else { break };
            if self.crashes_at_action(node)? {
                return Ok(());
            }
            match action {
                Action::Send(envelope) => {
                    self.check_outgoing(node, &envelope)?;
                    has_told |= matches!(envelope.message, Message::Wake(_));
                    self.send(node, &envelope)?;
                }
                Action::Disk(batch) => {
                    self.check(Fact::BatchBegun { node, ops: &batch.ops, is_of_log: is_of_log(&batch.ops) })?;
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
        }
        self.cluster
            .oracles
            .check_paper(node)
            .map_err(blame(node, || Act::new("handled")))
            .or_else(|breach| self.tolerate(breach))?;
        self.note_stop(node)?;
        self.begin_work(node);
        self.check(Fact::Drained { node })?;
        self.note_configurations(node)?;
        self.note_repair(node);
        self.check(Fact::Rests { node, has_told })?;
        self.note_quiet(node);
        self.arm_tick(node);
        self.spend(node, self.env.counts.get(Effect::Applied) - applied);
        Ok(())
    }

    /// A slow state machine has applied so many commands. Its host does nothing else for that time.
    fn spend(&mut self, node: usize, commands: u64) {
        let until = self.env.now + commands * self.env.deployment.apply_time;
        if until > self.env.now && !self.env.is_closing() {
            self.env.counts.tally_many(Tally::SlowCommands, commands);
            let condition = &mut self.env.machines[node].condition;
            (condition.paused_until, self.env.struck) =
                (until.max(condition.paused_until), until.max(self.env.struck));
        }
    }

    /// Shows a message to all rules, before it leaves.
    fn check_outgoing(&mut self, node: usize, envelope: &Envelope) -> Result<(), Breach> {
        self.note_telling(node, envelope);
        self.check_going_on(node, envelope)?;
        let checked = self.cluster.oracles.sent(node, envelope);
        self.record_objection(node, envelope, checked.is_err());
        checked.map_err(blame(node, || acts::sent(envelope))).or_else(|breach| self.tolerate(breach))?;
        self.check(Fact::Sent { node, envelope })?;
        let has_several = matches!(&envelope.message, Message::Append(append) if append.entries.len() > 1);
        self.env.counts.add_many(Effect::LongAppends, has_several.into());
        if let Message::TimeoutNow(_) = &envelope.message {
            let is_removed = self.scene().is_removed(node);
            self.watch.marks.see(Mark::HandoverByRemoved, is_removed);
            let is_above = self.scene().is_above(envelope.to, node);
            self.watch.marks.see(Mark::GaveWay, is_above);
        }
        Ok(())
    }

    pub(super) fn report_applied(&mut self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let observations = running.replica.observations_mut();
        let (applied, advanced) = (observations.take_applied(), observations.take_advanced());
        self.env.counts.add_many(Effect::Applied, applied.len() as u64);
        // An entry without a command may have moved the time.
        let index = running.replica.state_index();
        if !applied.is_empty()
            || (std::mem::replace(&mut running.shown, index) != index && running.replica.is_timed())
        {
            self.show_states(node)?;
        }
        advanced.into_iter().try_for_each(|now| self.check(Fact::Advanced { node, now }))?;
        for one in applied {
            self.env.fingerprint.add(one.command ^ one.index.0);
            let (index, command) = (one.index.0, one.command);
            self.env.record(Some(node), || What::Applied { index, command: format!("{command:016x}") });
            self.cluster
                .oracles
                .applied(node, one.index, one.command)
                .map_err(blame(node, || Act::new("applied").index(index)))
                .or_else(|breach| self.tolerate(breach))?;
            if !self.scene().is_really_wrong(one.differs) {
                self.cluster.oracles.responded(one.index, one.response_bytes);
            }
            self.check(Fact::Applied { node, applied: &one })?;
            if let Some(state) = one.state.filter(|_| !self.scene().is_really_wrong(one.differs)) {
                self.cluster
                    .oracles
                    .state(node, one.index, state)
                    .map_err(blame(node, || Act::new("applied").index(index)))
                    .or_else(|breach| self.tolerate(breach))?;
            }
        }
        Ok(())
    }

    fn crashes_at_action(&mut self, node: usize) -> Result<bool, Breach> {
        let ppm = self.env.setup.crash.action_ppm;
        if ppm == 0 || self.env.is_closing() {
            return Ok(false);
        }
        let hot = self.cluster.nodes[node].is_hot();
        let ppm = if hot { ppm.saturating_mul(self.env.setup.crash.hot) } else { ppm };
        if !self.env.choices.chance(self.env.machines[node].crash_stream, ppm) {
            return Ok(false);
        }
        self.env.counts.add(Effect::CrashAtAction);
        if hot {
            self.env.counts.add(Effect::CrashHot);
        }
        self.crash(node, Crash::Drawn)?;
        Ok(true)
    }

    fn role_changed(&mut self, node: usize, change: &raft_core::RoleChange) -> Result<(), Breach> {
        let (leads, electing) = match change.role {
            RoleName::Leader => (true, false),
            RoleName::Candidate | RoleName::PreCandidate => (false, true),
            RoleName::Follower => (false, false),
        };
        self.check(Fact::RoleAnnounced { node, change })?;
        self.env.fingerprint.add(change.term.0 << 2 ^ u64::from(leads) << 1 ^ u64::from(electing));
        let is_elected = leads && self.cluster.nodes[node].running().is_some_and(|running| !running.leads);
        if is_elected {
            self.env.counts.add(Effect::Elections);
            let older =
                self.cluster.nodes.iter().filter_map(Node::running).any(|other| {
                    other.replica.raft().is_leader() && other.replica.raft().term() < change.term
                });
            if let Some(running) = self.cluster.nodes[node].running() {
                let configuration = running.replica.raft().configuration();
                self.watch.marks.see(Mark::ElectedInJoint, configuration.is_joint());
                self.watch
                    .marks
                    .see(Mark::ElectedOutside, !configuration.is_voter(self.cluster.members[node]));
                self.watch.elected(&running.replica.status(), older);
            }
        }
        let now = self.env.now;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            (running.leads, running.announced) = (leads, Some(*change));
        }
        if leads || change.role == RoleName::Candidate {
            self.cue(Cue::Stands { node, leads })?;
        }
        if is_elected {
            self.check(Fact::Elected { node, term: change.term })?;
            self.cue(Cue::Elected { node, term: change.term })?;
        }
        if change.role == RoleName::PreCandidate {
            self.check(Fact::Campaigns { node })?;
        }
        self.check(Fact::RoleChanged { node, change })?;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.campaigns_since = electing.then(|| running.campaigns_since.unwrap_or(now));
        }
        Ok(())
    }

    /// A node whose damage is durably repaired may be damaged again, or another node instead.
    fn note_repair(&mut self, node: usize) {
        let one = &self.cluster.nodes[node];
        if !one.damaged
            || self.rollbacks.is_unnoticed(node)
            || one.rot_unread
            || !self.scene().is_at_peace(node)
        {
            return;
        }
        let one = &mut self.cluster.nodes[node];
        (one.damaged, one.was_set_back) = (false, false);
        if std::mem::take(&mut one.abstained) {
            self.env.counts.add(Effect::AbstentionsCleared);
            self.watch.ended(Situation::Abstention, node);
        }
    }

    /// The timer of a process is due.
    pub(super) fn tick(&mut self, node: usize, generation: u32, event: Event) -> Result<(), Breach> {
        let (now, reading) = (self.env.now, self.scene().reading(node));
        if self.env.machines[node].generation != generation {
            return Ok(());
        }
        match self.cluster.nodes[node].running_mut() {
            Some(running) if running.tick_at == Some(now) => {}
            // An earlier tick replaced this one, or this one was put off.
            Some(_) | None => return Ok(()),
        }
        if let Some(until) = self.env.put_off(node, event) {
            if let Some(running) = self.cluster.nodes[node].running_mut() {
                running.tick_at = Some(until);
            }
            return Ok(());
        }
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        running.tick_at = None;
        // A host seals its journal after the disk was idle for a while.
        let sealed_at = running.seal_from.map(|from| from + self.env.setup.settings.election_timeout);
        let is_sealed = sealed_at.is_some_and(|at| at <= now);
        if is_sealed {
            running.seal_from = None;
            running.replica.seal();
            self.env.counts.add(Effect::Seals);
        }
        let is_set_back = std::mem::take(&mut running.is_set_back);
        let due = is_set_back || running.replica.next_tick().is_some_and(|due| due <= reading);
        if due {
            let before = running.replica.raft().standing();
            running.replica.tick(reading);
            self.watch.ticked(&before, &running.replica.raft().standing());
            self.env.count_event(event, 0);
        }
        if is_sealed {
            self.note(Fact::SealAsked { node });
        }
        self.drain(node)?;
        if due {
            self.check(Fact::Ticked { node })?;
        }
        if is_sealed { self.check_sealed(node) } else { Ok(()) }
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

    /// A node has handled something, and its actions are not performed yet.
    pub(super) fn update_view(&mut self, node: usize) {
        if let Some(running) = self.cluster.nodes[node].running() {
            self.cluster.oracles.handled(node, running.replica.raft());
        }
    }

    /// The time that a node counted is not visible any more. If the node leads, it may step down at any time.
    pub(in crate::replicas) fn excuse_office(&mut self, node: usize) {
        self.note(Fact::Excused { node });
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.campaigns_since = running.campaigns_since.map(|_| 0); // Its votes may seem to take any time.
        }
    }
}

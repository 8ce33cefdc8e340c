//! Performs the actions of replicas. Each action is performed at once, or the node crashes just before it.

use raft_core::RoleName;
use raft_core::message::{Envelope, Message};

use super::Host;
use super::node::{Job, Node, Reading};
use super::office::Office;
use super::promises::{check_batch, check_size};
use crate::counts::{Effect, Tally};
use crate::env::Crash;
use crate::env::Event;
use crate::erased::{Action, show_states};
use crate::failure::{Breach, FailureKind};
use crate::marks::{Mark, Situation};
use crate::trace::What;

/// Events between two checks of a core's own invariants.
const CORE_CHECK_STRIDE: u64 = if cfg!(debug_assertions) { 16 } else { 256 };
/// A clock that is set back by this many election timeouts would not catch up while the healed core must converge.
const FAR_TIMEOUTS: u64 = 100;

/// The most actions at one moment. A large snapshot makes some thousands, and more than this is a loop.
const ACTIONS_AT_ONCE_MAX: u32 = 1_000_000;

impl Host<'_, '_> {
    /// Performs all actions that a replica has ready.
    pub(super) fn drain(&mut self, node: usize) -> Result<(), Breach> {
        let (mut reported, mut has_told, applied) = (None, false, self.env.counts.get(Effect::Applied));
        for number in 0.. {
            if number == ACTIONS_AT_ONCE_MAX {
                let what = format!("n{} has one action after another, without end", node + 1);
                return Err(Breach::new(FailureKind::Liveness, "busy-loop", what));
            }
            let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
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
                    self.send(node, &envelope);
                }
                Action::Disk(batch) => {
                    check_batch(node, &batch.ops)?;
                    self.note_batch(node, &batch.ops);
                    self.cluster.nodes[node].job = Some(Job { ops: batch.ops, next: 0 });
                    self.begin_op(node)?;
                }
                Action::Receive(job) => self.start_receiving(node, job),
                Action::TakeSnapshot(job) => self.start_writing(node, &*job)?,
                Action::RestoreSnapshot(job) => self.start_reading(node, Reading::Restore(job)),
                Action::Load(job) => self.start_reading(node, Reading::Load(job)),
                Action::Reply(ticket, outcome) => self.reply(node, ticket, outcome)?,
                Action::ChangeEnded(id, outcome) => self.change_ended(node, id, outcome)?,
                // Crashes by chance would end such a loop again and again, before it has too many actions.
                Action::RoleChanged(change) if reported.replace(change) == Some(change) => {
                    let what = format!("n{} reports a change of its role, and nothing has changed", node + 1);
                    return Err(Breach::new(FailureKind::Liveness, "busy-loop", what));
                }
                Action::RoleChanged(change) => self.role_changed(node, &change)?,
            }
        }
        self.cluster.oracles.check_paper(node)?;
        self.note_writes(node);
        self.note_stop(node)?;
        self.check_memory(node)?;
        self.check_handover(node)?;
        self.note_configurations(node)?;
        self.note_repair(node);
        if !has_told {
            self.check_silent_waking(node)?;
        }
        self.note_quiet(node);
        self.arm_tick(node);
        self.check_deadlines(node)?;
        self.spend(node, self.env.counts.get(Effect::Applied) - applied);
        self.check_core(node)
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
        self.check_going_on(node, &envelope.message)?;
        let checked = self.cluster.oracles.sent(node, envelope);
        self.record_objection(node, envelope, checked.is_err());
        checked?;
        self.check_sent(node, envelope)?;
        self.check_level(node, &envelope.message)?;
        self.note_own_digest(node, &envelope.message);
        check_size(node, &envelope.message, &self.env.setup.settings)?;
        let has_several = matches!(&envelope.message, Message::Append(append) if append.entries.len() > 1);
        self.env.counts.add_many(Effect::LongAppends, has_several.into());
        self.check_reserve(node, &envelope.message)?;
        self.cluster.nodes[node].headway.note_sent(self.env.now, envelope);
        if let Message::TimeoutNow(_) = &envelope.message {
            self.check_successor(node, envelope)?;
            self.cluster.watch.marks.see(Mark::HandoverByRemoved, self.is_removed(node));
            // Its disk may have been lost since it asked for the leadership.
            let to = self.cluster.members.iter().position(|member| member.id == envelope.to.id);
            let is_above = to.is_some_and(|to| self.priority(to) > self.priority(node));
            self.cluster.watch.marks.see(Mark::GaveWay, is_above);
            self.cluster.operator.note_successor(envelope);
            self.check_reason(node, Some(envelope.to).filter(|_| is_above))?;
        }
        let now = self.reading(node);
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.recall.check_sent(node, now, &envelope.message)?;
            running.rounds.spoke(&envelope.message);
            if let Message::PreVote(question) = &envelope.message {
                running.asked = Some(question.round);
            }
        }
        Ok(())
    }

    /// Checks the core's own invariants now and then. The check is slow, because it reads the whole log.
    fn check_core(&self, node: usize) -> Result<(), Breach> {
        let due = self.env.events.is_multiple_of(CORE_CHECK_STRIDE);
        let Some(running) = self.cluster.nodes[node].running().filter(|_| due) else { return Ok(()) };
        let broken = |what| Breach::new(FailureKind::Invariant, "core", format!("n{}: {what}", node + 1));
        running.replica.raft().check_invariants().map_err(broken)
    }

    fn report_applied(&mut self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let applied = running.replica.observations_mut().take_applied();
        self.env.counts.add_many(Effect::Applied, applied.len() as u64);
        if !applied.is_empty() {
            let running = self.cluster.nodes.iter_mut().enumerate();
            let replicas = running.filter_map(|(node, one)| Some((node, &mut one.running_mut()?.replica)));
            show_states(&mut *self.clients.workload, node, replicas)?;
        }
        for one in applied {
            self.env.fingerprint.add(one.command ^ one.index.0);
            let (index, command) = (one.index.0, one.command);
            self.env.record(Some(node), || What::Applied { index, command: format!("{command:016x}") });
            self.cluster.oracles.applied(node, one.index, one.command)?;
            self.note_applied(node, &one)?;
            if let Some(state) = one.state.filter(|_| !self.is_really_wrong(one.differs)) {
                self.cluster.oracles.state(node, one.index, state)?;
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
        self.check_term(node, change)?;
        self.env.fingerprint.add(change.term.0 << 2 ^ u64::from(leads) << 1 ^ u64::from(electing));
        let is_elected = leads && self.cluster.nodes[node].running().is_some_and(|running| !running.leads);
        if is_elected {
            self.env.counts.add(Effect::Elections);
            if self.cluster.operator.is_successor(self.cluster.members[node], change.term) {
                self.env.counts.add(Effect::HandoversDone);
            }
            let older =
                self.cluster.nodes.iter().filter_map(Node::running).any(|other| {
                    other.replica.raft().is_leader() && other.replica.raft().term() < change.term
                });
            if let Some(running) = self.cluster.nodes[node].running() {
                let configuration = running.replica.raft().configuration();
                self.cluster.watch.marks.see(Mark::ElectedInJoint, configuration.is_joint());
                self.cluster
                    .watch
                    .marks
                    .see(Mark::ElectedOutside, !configuration.is_voter(self.cluster.members[node]));
                self.cluster.watch.elected(&running.replica.status(), older);
            }
        }
        let now = self.env.now;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.leaderships_lost += u32::from(running.leads && !leads);
            (running.leads, running.announced) = (leads, Some(*change));
            if matches!(change.role, RoleName::Candidate | RoleName::Leader) {
                running.asked = None;
            }
        }
        if leads || change.role == RoleName::Candidate {
            self.answer_again(node, leads);
        }
        if is_elected {
            self.check_leases(node, change.term)?;
            self.check_elected(node)?;
            self.add_tail(node);
        }
        if change.role == RoleName::PreCandidate {
            self.check_campaign(node)?;
            self.check_stalled_candidate(node)?;
        }
        self.check_office(node, change)?;
        if let Some(running) = self.cluster.nodes[node].running_mut() {
            running.campaigns_since = electing.then(|| running.campaigns_since.unwrap_or(now));
        }
        Ok(())
    }

    /// A node whose damage is durably repaired may be damaged again, or another node instead.
    fn note_repair(&mut self, node: usize) {
        let one = &self.cluster.nodes[node];
        if !one.damaged || one.set_back.is_some() || one.rot_unread || !self.is_at_peace(node) {
            return;
        }
        let one = &mut self.cluster.nodes[node];
        (one.damaged, one.was_set_back) = (false, false);
        if std::mem::take(&mut one.abstained) {
            self.env.counts.add(Effect::AbstentionsCleared);
            self.cluster.watch.ended(Situation::Abstention, node);
        }
    }

    /// Sets a clock back. Ticks that were planned by the old clock are void. The host ticks the replica soon, as a host does that
    /// can't trust its clock, and then plans the next tick anew.
    pub(super) fn set_back(&mut self, node: usize, by: u64) {
        if !self.read_clock(node) {
            return;
        }
        let by = self.env.machines[node].clock.set_back(self.env.now, by);
        if by == 0 {
            return;
        }
        self.cluster.watch.overlaps.cancel(Situation::Transfer, node);
        let (at, generation) = (self.env.now + 1, self.env.machines[node].generation);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        (running.is_set_back, running.lost_time) = (true, true);
        running.recall.end();
        running.office.iter_mut().for_each(Office::note_hidden_time);
        (running.heard_leader, running.handover) = (None, None);
        running.steps_down = None;
        running.writes.end_batch();
        running.deadlines.clear();
        running.batches.excuse();
        if running.handed_over_in == Some(running.replica.raft().term()) {
            // A transfer that seems to be over may still be under way by the node's own time.
            running.office.iter_mut().for_each(Office::excuse);
        }
        running.tick_at = Some(at);
        self.env.plan(at, Event::Tick { node: node as u8, generation });
        self.env.counts.add(Effect::ClocksSetBack);
        if by >= FAR_TIMEOUTS * self.env.setup.settings.election_timeout {
            self.env.counts.add(Effect::ClocksSetBackFar);
        }
    }

    /// The timer of a process is due.
    pub(super) fn tick(&mut self, node: usize, generation: u32, event: Event) -> Result<(), Breach> {
        let (now, reading) = (self.env.now, self.reading(node));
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
            running.writes.ask_for_seal();
            running.replica.seal();
            self.env.counts.add(Effect::Seals);
        }
        let is_set_back = std::mem::take(&mut running.is_set_back);
        let due = is_set_back || running.replica.next_tick().is_some_and(|due| due <= reading);
        if due {
            let before = running.replica.status();
            running.replica.tick(reading);
            self.cluster.watch.ticked(&before, &running.replica.status());
            self.env.count_event(event, 0);
        }
        self.drain(node)?;
        if due {
            self.check_overdue_tick(node)?;
            self.check_outstayed(node)?;
            self.check_stalled_leader(node)?;
            self.check_stepped_down(node)?;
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
}

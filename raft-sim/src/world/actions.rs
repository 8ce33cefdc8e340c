//! Performs the actions of replicas. Each action is performed at once, or the node crashes just before it.

use raft_core::RoleName;
use raft_core::message::{Envelope, Message};
use raft_core::replica::ReplicaAction;

use super::lifecycle::Crash;
use super::promises::{check_batch, check_size};
use super::{Event, World};
use crate::counts::{Effect, Tally};
use crate::failure::{Failure, FailureKind};
use crate::machine::Machine;
use crate::marks::{Mark, Situation};
use crate::node::{Job, Node, Reading};
use crate::trace::What;
use crate::workload::Workload;
use crate::world::office::Office;

/// Events between two checks of a core's own invariants.
const CORE_CHECK_STRIDE: u64 = if cfg!(debug_assertions) { 16 } else { 256 };
/// A clock that is set back by this many election timeouts would not catch up while the healed core must converge.
const FAR_TIMEOUTS: u64 = 100;

/// The most actions at one moment. A large snapshot makes some thousands, and more than this is a loop.
const ACTIONS_AT_ONCE_MAX: u32 = 1_000_000;

impl<S: Machine, W: Workload<S>> World<S, W> {
    /// Performs all actions that a replica has ready.
    pub(super) fn drain(&mut self, node: usize) -> Result<(), Failure> {
        let (mut reported, mut has_told, applied) = (None, false, self.counts.get(Effect::Applied));
        for number in 0.. {
            if number == ACTIONS_AT_ONCE_MAX {
                let what = format!("n{} has one action after another, without end", node + 1);
                return Err(Failure::new(FailureKind::Liveness, "busy-loop", what));
            }
            let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
            let action = running.replica.poll_action();
            self.record_changes(node);
            self.update_view(node);
            self.report_applied(node)?;
            let Some(action) = action else { break };
            if self.crashes_at_action(node)? {
                return Ok(());
            }
            match action {
                ReplicaAction::Send(envelope) => {
                    self.check_outgoing(node, &envelope)?;
                    has_told |= matches!(envelope.message, Message::Wake(_));
                    self.send(node, &envelope);
                }
                ReplicaAction::Disk(batch) => {
                    check_batch(node, &batch.ops)?;
                    self.note_batch(node, &batch.ops);
                    self.nodes[node].job = Some(Job { ops: batch.ops, next: 0 });
                    self.begin_op(node)?;
                }
                ReplicaAction::Receive(job) => self.start_receiving(node, job),
                ReplicaAction::TakeSnapshot(job) => self.start_writing(node, &job)?,
                ReplicaAction::RestoreSnapshot(job) => self.start_reading(node, Reading::Restore(job)),
                ReplicaAction::Load(job) => self.start_reading(node, Reading::Load(job)),
                ReplicaAction::Reply(ticket, outcome) => self.reply(node, ticket, outcome)?,
                ReplicaAction::ChangeEnded(id, outcome) => self.change_ended(node, id, outcome)?,
                // Crashes by chance would end such a loop again and again, before it has too many actions.
                ReplicaAction::RoleChanged(change) if reported.replace(change) == Some(change) => {
                    let what = format!("n{} reports a change of its role, and nothing has changed", node + 1);
                    return Err(Failure::new(FailureKind::Liveness, "busy-loop", what));
                }
                ReplicaAction::RoleChanged(change) => self.role_changed(node, &change)?,
            }
        }
        self.oracles.check_paper(node)?;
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
        self.spend(node, self.counts.get(Effect::Applied) - applied);
        self.check_core(node)
    }

    /// A slow state machine has applied so many commands. Its host does nothing else for that time.
    fn spend(&mut self, node: usize, commands: u64) {
        let until = self.now + commands * self.deployment.apply_time;
        if until > self.now && !self.is_closing() {
            self.counts.tally_many(Tally::SlowCommands, commands);
            let condition = &mut self.nodes[node].condition;
            (condition.paused_until, self.struck) =
                (until.max(condition.paused_until), until.max(self.struck));
        }
    }

    /// Shows a message to all rules, before it leaves.
    fn check_outgoing(&mut self, node: usize, envelope: &Envelope) -> Result<(), Failure> {
        self.check_going_on(node, &envelope.message)?;
        let checked = self.oracles.sent(node, envelope);
        self.record_objection(node, envelope, checked.is_err());
        checked?;
        self.check_sent(node, envelope)?;
        self.check_level(node, &envelope.message)?;
        self.note_own_digest(node, &envelope.message);
        check_size(node, &envelope.message, &self.setup.settings)?;
        let has_several = matches!(&envelope.message, Message::Append(append) if append.entries.len() > 1);
        self.counts.add_many(Effect::LongAppends, has_several.into());
        self.check_reserve(node, &envelope.message)?;
        self.nodes[node].headway.note_sent(self.now, envelope);
        if let Message::TimeoutNow(_) = &envelope.message {
            self.check_successor(node, envelope)?;
            self.watch.marks.see(Mark::HandoverByRemoved, self.is_removed(node));
            // Its disk may have been lost since it asked for the leadership.
            let to = self.members.iter().position(|member| member.id == envelope.to.id);
            let is_above = to.is_some_and(|to| self.priority(to) > self.priority(node));
            self.watch.marks.see(Mark::GaveWay, is_above);
            self.operator.note_successor(envelope);
            self.check_reason(node, Some(envelope.to).filter(|_| is_above))?;
        }
        let now = self.nodes[node].clock.at(self.now);
        if let Some(running) = self.nodes[node].running_mut() {
            running.recall.check_sent(node, now, &envelope.message)?;
            running.rounds.spoke(&envelope.message);
            if let Message::PreVote(question) = &envelope.message {
                running.asked = Some(question.round);
            }
        }
        Ok(())
    }

    /// Checks the core's own invariants now and then. The check is slow, because it reads the whole log.
    fn check_core(&self, node: usize) -> Result<(), Failure> {
        let due = self.events.is_multiple_of(CORE_CHECK_STRIDE);
        let Some(running) = self.nodes[node].running().filter(|_| due) else { return Ok(()) };
        let broken = |what| Failure::new(FailureKind::Invariant, "core", format!("n{}: {what}", node + 1));
        running.replica.raft().check_invariants().map_err(broken)
    }

    fn report_applied(&mut self, node: usize) -> Result<(), Failure> {
        let Some(running) = self.nodes[node].running_mut() else { return Ok(()) };
        let applied = running.replica.state_mut().take_applied();
        self.counts.add_many(Effect::Applied, applied.len() as u64);
        if !applied.is_empty() {
            let running = self.nodes.iter_mut().enumerate();
            let states = running
                .filter_map(|(node, one)| Some((node, one.running_mut()?.replica.state_mut().inner_mut())));
            self.workload.applied(node, states)?;
        }
        for one in applied {
            self.fingerprint.add(one.command ^ one.index.0);
            let (index, command) = (one.index.0, one.command);
            self.record(Some(node), || What::Applied { index, command: format!("{command:016x}") });
            self.oracles.applied(node, one.index, one.command)?;
            self.note_applied(node, &one)?;
            if let Some(state) = one.state.filter(|_| !self.is_really_wrong(one.differs)) {
                self.oracles.state(node, one.index, state)?;
            }
        }
        Ok(())
    }

    fn crashes_at_action(&mut self, node: usize) -> Result<bool, Failure> {
        let ppm = self.setup.crash.action_ppm;
        if ppm == 0 || self.is_closing() {
            return Ok(false);
        }
        let hot = self.nodes[node].is_hot();
        let ppm = if hot { ppm.saturating_mul(self.setup.crash.hot) } else { ppm };
        if !self.choices.chance(self.nodes[node].crash_stream, ppm) {
            return Ok(false);
        }
        self.counts.add(Effect::CrashAtAction);
        if hot {
            self.counts.add(Effect::CrashHot);
        }
        self.crash(node, Crash::Drawn)?;
        Ok(true)
    }

    fn role_changed(&mut self, node: usize, change: &raft_core::RoleChange) -> Result<(), Failure> {
        let (leads, electing) = match change.role {
            RoleName::Leader => (true, false),
            RoleName::Candidate | RoleName::PreCandidate => (false, true),
            RoleName::Follower => (false, false),
        };
        self.check_term(node, change)?;
        self.fingerprint.add(change.term.0 << 2 ^ u64::from(leads) << 1 ^ u64::from(electing));
        let is_elected = leads && self.nodes[node].running().is_some_and(|running| !running.leads);
        if is_elected {
            self.counts.add(Effect::Elections);
            if self.operator.is_successor(self.members[node], change.term) {
                self.counts.add(Effect::HandoversDone);
            }
            let older =
                self.nodes.iter().filter_map(Node::running).any(|other| {
                    other.replica.raft().is_leader() && other.replica.raft().term() < change.term
                });
            if let Some(running) = self.nodes[node].running() {
                let configuration = running.replica.raft().configuration();
                self.watch.marks.see(Mark::ElectedInJoint, configuration.is_joint());
                self.watch.marks.see(Mark::ElectedOutside, !configuration.is_voter(self.members[node]));
                self.watch.elected(&running.replica.status(), older);
            }
        }
        let now = self.now;
        if let Some(running) = self.nodes[node].running_mut() {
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
        if let Some(running) = self.nodes[node].running_mut() {
            running.campaigns_since = electing.then(|| running.campaigns_since.unwrap_or(now));
        }
        Ok(())
    }

    /// A node whose damage is durably repaired may be damaged again, or another node instead.
    fn note_repair(&mut self, node: usize) {
        let one = &self.nodes[node];
        if !one.damaged || one.set_back.is_some() || one.rot_unread || !self.is_at_peace(node) {
            return;
        }
        let one = &mut self.nodes[node];
        (one.damaged, one.was_set_back) = (false, false);
        if std::mem::take(&mut one.abstained) {
            self.counts.add(Effect::AbstentionsCleared);
            self.watch.ended(Situation::Abstention, node);
        }
    }

    /// Sets a clock back. Ticks that were planned by the old clock are void. The host ticks the replica soon, as a host does that
    /// can't trust its clock, and then plans the next tick anew.
    pub(super) fn set_back(&mut self, node: usize, by: u64) {
        if !self.read_clock(node) {
            return;
        }
        let by = self.nodes[node].clock.set_back(self.now, by);
        if by == 0 {
            return;
        }
        self.watch.overlaps.cancel(Situation::Transfer, node);
        let (at, generation) = (self.now + 1, self.nodes[node].generation);
        let Some(running) = self.nodes[node].running_mut() else { return };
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
        self.plan(at, Event::Tick { node: node as u8, generation });
        self.counts.add(Effect::ClocksSetBack);
        if by >= FAR_TIMEOUTS * self.setup.settings.election_timeout {
            self.counts.add(Effect::ClocksSetBackFar);
        }
    }

    /// Plans the next tick, unless an equally early tick is planned.
    fn arm_tick(&mut self, node: usize) {
        let (clock, generation) = (self.nodes[node].clock, self.nodes[node].generation);
        let Some(running) = self.nodes[node].running_mut() else { return };
        let Some(due) = running.replica.next_tick() else { return };
        let at = clock.when(due).max(self.now + 1);
        if running.tick_at.is_none_or(|planned| at < planned) {
            running.tick_at = Some(at);
            self.plan(at, Event::Tick { node: node as u8, generation });
        }
    }
}

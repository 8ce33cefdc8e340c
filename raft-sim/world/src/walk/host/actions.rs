//! Polls a node, and performs its actions.

use raft_core::Index;
use raft_core::message::{Envelope, Message};
use raft_core::replica::erased::Erased;
use raft_core::replica::{ActionOf, Outcome, ReplicaAction, StopReason};
use raft_node::{Action, Notice};

use super::{Cluster, Machine, Process, Thread, place_of};
use crate::dice::Dice;
use crate::disk_ops::reading;
use crate::trace::Role;
use crate::walk::deployment::Purpose;
use crate::walk::inputs::Input;
use crate::walk::ledger::Store;
use crate::walk::rules::{Rules, Verdict, broken, limits, opened};
use crate::world;
use crate::world::Host;

/// One in this many promises that a node sends while its disk is busy is looked up on a copy of that disk, after a power loss.
const POWER_LOSS_ODDS: u64 = 3;
/// The average number of polls between the starts of two flight recordings at one node.
const RECORDING_ODDS: u64 = 48;
/// While there are faults, one in this many probes of a running process gets a forged "port unreachable".
const FORGED_SIGN_ODDS: u64 = 4;

impl Cluster<'_> {
    pub(in crate::walk) fn poll(&mut self, node: usize) -> Verdict {
        // raft-net ticks its node in each round of its loop.
        if self.settings.deployment.is_some() {
            self.tick(node)?;
        }
        for _ in 0..self.at_once_max() {
            let now = self.reading(node);
            let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
            match process.node.poll_action(now) {
                Some(action) => self.act(node, action)?,
                None => return self.end_poll(node),
            }
        }
        broken("busy-loop", node, "has actions without end")
    }

    /// The node has no action left.
    fn end_poll(&mut self, node: usize) -> Verdict {
        let (now, elapsed) = (self.reading(node), self.elapsed(node));
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        process.awaits_poll = false;
        let replica = process.node.replica_mut();
        self.oracles.compare(node, replica.raft())?;
        if let Some(reason) = replica.stopped().cloned() {
            return self.exit(node, &reason);
        }
        // A recording that begins in a rare state shows what its image leaves out.
        process.wants_new_recording |= Dice(self.world.log.inputs).one_in(RECORDING_ODDS);
        process.wants_new_recording = process.wants_new_recording && !replica.begin_anew();
        if let Some(work) = replica.poll_work() {
            self.world.add(node, Input::Work(work));
        }
        self.world.log.look(node, replica.raft());
        self.rules.rests(node, replica, now, self.world.log.now)?;
        let has_left = process.node.poll_left(now);
        self.transmit(node);
        if has_left {
            self.world.log.note(node, &|| "shuts down".to_owned());
            return self.end_calls(node).and_then(|()| self.crash(node));
        }
        self.nodes[node].process.iter_mut().for_each(|it| it.next_tick = it.node.next_tick());
        self.request_tick(node);
        self.check_due_snapshot(node)?;
        if let Some(process) = self.nodes[node].process.as_ref().filter(|_| self.can_afford_check()) {
            self.rules.check_closely(node, process.node.replica(), now, elapsed)?;
            limits::check_memory(node, process, &self.settings)?;
        }
        self.audit(node)
    }

    /// The replica has stopped, so the process ends.
    fn exit(&mut self, node: usize, reason: &StopReason) -> Verdict {
        self.world.log.note(node, &|| format!("stops: {reason}"));
        self.end_calls(node)?;
        let Machine { process: Some(process), store_disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        let is_failing = store_disk.struck().is_some()
            || Store::of(&mut process.applier).is_some_and(|store| store.is_failing());
        let verdict = self.rules.stopped(
            node,
            reason,
            process.node.replica(),
            is_failing,
            process.config.feature_level,
        );
        let has_store = self.application.as_ref().is_some_and(|it| it.has_store());
        if verdict.is_err() && has_store && matches!(reason, StopReason::Differs { .. }) {
            let what = "has a store whose state or sessions differ from those of most members. A store must report \
                        each write that fails, and must not continue as if it were durable";
            return broken("store-durable", node, what);
        }
        verdict?;
        self.crash(node)?;
        // Such a node refuses to start until an operator has looked at it.
        if matches!(reason, StopReason::Differs { .. }) {
            self.world.inputs.take(&mut |of, input| of == node && matches!(input, Input::Start));
        }
        self.nodes[node].last_stop = Some(reason.clone());
        Ok(())
    }

    fn act(&mut self, node: usize, action: Action) -> Verdict {
        #[cfg(test)]
        let Some(action) = crate::walk::tests::saboteurs::spoil_action(action) else { return Ok(()) };
        let now = self.reading(node);
        match action {
            Action::Replica(action) => return self.act_for_replica(node, action),
            Action::Served(served) => return self.serve_call(node, served),
            Action::Notice(notice) => return self.notice(node, notice),
            Action::Send(..) | Action::Probe(_) if self.settings.is_bare => {}
            Action::Send(to, payload) => self.send_datagram(node, to, payload.into()),
            Action::SendToAll(_) => unreachable!("only a node whose contact has a note introduces itself"),
            Action::SetPeers(table) => self.set_peers(node, &table),
            Action::Probe(peer) if self.settings.deployment.is_some() => {
                self.world.notify(|| world::Notice::Probes(node, place_of(peer)));
            }
            Action::Probe(peer) => {
                let is_forged = !self.world.inputs.is_calm() && self.world.dice.one_in(FORGED_SIGN_ODDS);
                if is_forged || self.replica(place_of(peer)).is_none() {
                    self.nodes[node].process.iter_mut().for_each(|it| it.node.handle_sign(peer));
                    self.rules.suspects_leader(node);
                }
            }
            Action::Scrub(job) => {
                let (scrubbed, bytes) = reading(&self.nodes[node].disk, |read| job.run(read));
                let scrubbed = Input::Scrubbed(Box::new(scrubbed));
                match self.settings.deployment {
                    Some(_) => self.begin_read(node, bytes, scrubbed),
                    None => self.world.add(node, scrubbed),
                }
            }
            Action::ScrubStore(offset) => {
                let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
                self.world.log.counts.hit("parts of stores that were scrubbed");
                match process.applier.scrub(offset) {
                    Ok(next) => _ = process.node.scrubber().finish_store(now, next),
                    Err(error) => process.node.replica_mut().handle_applier_failed(now, error),
                }
            }
        }
        Ok(())
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "no rule judges the other notices")]
    fn notice(&mut self, node: usize, notice: Notice) -> Verdict {
        self.world.log.note(node, &|| format!("reports {notice:?}"));
        let is_about_space = matches!(notice, Notice::DiskLow(_) | Notice::VotersLow);
        self.nodes[node].process.iter_mut().for_each(|it| it.was_short_of_space |= is_about_space);
        match notice {
            // In a deployment, the node begins all changes itself, and its calls report their ends.
            Notice::ChangeEnded(id, outcome) if self.settings.deployment.is_none() => {
                return self.rules.change_ended(self.nodes[node].member, id, outcome);
            }
            Notice::Repairs(damaged) => return self.rules.found_damage(node, &damaged),
            Notice::DiskLow(_) => self.rules.requests.told_low(node, true),
            Notice::DiskHasRoom => self.rules.requests.told_low(node, false),
            Notice::MessageTooLong(_) | Notice::OtherVersion(..) => {
                return broken("violation", node, &format!("reports {notice:?} of a peer like itself"));
            }
            _ => {}
        }
        Ok(())
    }

    pub(in crate::walk) fn act_for_replica(&mut self, node: usize, action: ActionOf<Erased>) -> Verdict {
        let elapsed = self.elapsed(node);
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let input = match action {
            ReplicaAction::Send(envelope) => {
                return self.check_sent(node, &envelope).and_then(|()| self.send(node, envelope));
            }
            ReplicaAction::Disk(batch) => {
                limits::check_batch(node, &batch.ops)?;
                process.audit.note(&batch.ops);
                if self.settings.deployment.is_some() {
                    self.begin_writes(node, Purpose::Batch, batch.ops);
                    return Ok(());
                }
                let hangs_at = elapsed + process.settings.limits.stop_after.0;
                process.operations[Thread::Batch as usize] = Some((self.world.dice.roll(), hangs_at));
                if self.aimed.holds_batches {
                    self.world.inputs.hold(node, Input::Batch(batch.ops));
                    return Ok(());
                }
                Input::Batch(batch.ops)
            }
            ReplicaAction::Receive(job) if self.settings.deployment.is_some() => {
                self.begin_writes(node, Purpose::Receive, job.ops);
                return Ok(());
            }
            ReplicaAction::Receive(job) => Input::Receive(job.ops),
            ReplicaAction::Load(job) => Input::Load(Box::new(job)),
            ReplicaAction::TakeSnapshot(job) => {
                (process.has_put_off, process.snapshot_began) = (false, self.world.log.now);
                self.oracles.ask(node, |oracles| oracles.froze(node, job.last()))?;
                return self.encode_snapshot(node, &job);
            }
            ReplicaAction::Reply(ticket, outcome) if let Some(id) = process.tickets.remove(&ticket) => {
                self.end_single_try(id, outcome);
                return Ok(());
            }
            ReplicaAction::Reply(ticket, outcome) => {
                let (outcome, applied) = (opened(outcome), process.node.replica().applied());
                self.world.log.note(node, &|| format!("ends request {}: {outcome:?}", ticket.0));
                self.oracles.replied(node, ticket, &outcome)?;
                if let (Outcome::Expired, Some(request)) =
                    (&outcome, self.rules.requests.request_of(node, ticket))
                {
                    self.oracles.ask(node, |oracles| oracles.expired(node, applied, request).map(drop))?;
                }
                return self.rules.requests.ended(node, ticket, &outcome, applied, elapsed);
            }
            ReplicaAction::RoleChanged(change) => {
                self.rules.announced(node, &change);
                self.world.notify(|| world::Notice::Role(node, Role::of(change.role), change.term.0));
                return Ok(());
            }
            ReplicaAction::RestoreSnapshot(_) | ReplicaAction::ChangeEnded(..) => {
                unreachable!("the applier restores, and the node reports the end of a change as a notice")
            }
        };
        self.world.add(node, input);
        Ok(())
    }

    /// Shows a message to the rules before it leaves its node.
    fn check_sent(&mut self, node: usize, envelope: &Envelope) -> Verdict {
        let Some(process) = &self.nodes[node].process else { return Ok(()) };
        let replica = process.node.replica();
        self.world.log.sent(node, envelope);
        self.oracles.tell(|oracles| oracles.handled(node, replica.raft()));
        self.oracles.ask(node, |oracles| oracles.sent(node, envelope))?;
        let mut logged = replica.raft().configurations().iter().filter(|it| it.0 > Index(0));
        if logged.any(|it| it.1.feature_level > process.config.feature_level) {
            let what = format!("sends {} at an unsupported feature level", envelope.message.name());
            return broken("feature-level", node, &what);
        }
        limits::check_message(node, &envelope.message, process)?;
        check_digest_of_copy(node, &envelope.message, process, &self.rules)?;
        let is_promise = self.rules.sent(node, envelope, replica.raft())?;
        let ends_repair = self.rules.ends_repair(node, envelope);
        // A crash hardly ever comes right after a promise.
        let is_exposed = is_promise && !replica.is_disk_idle();
        if ends_repair || (is_exposed && self.world.dice.one_in(POWER_LOSS_ODDS) && self.can_afford_check()) {
            let found = self.after_power_loss(self.nodes[node].disk.clone());
            self.rules.check_disk(node, &found, ends_repair)?;
        }
        Ok(())
    }
}

/// A copy of a leader's state is no second opinion. So it must be compared a few times before it tells a digest. Only a
/// leader tells it earlier, to a new member.
fn check_digest_of_copy(node: usize, message: &Message, process: &Process, rules: &Rules) -> Verdict {
    let (Message::StateDigest(digest), Some(copied)) = (message, process.copied_through) else {
        return Ok(());
    };
    let replica = process.node.replica();
    let is_recent = replica.applied().0 < copied.0 + 2 * process.settings.replica.digest_every;
    let compared =
        || (copied.0..=replica.applied().0).filter(|it| replica.digest_at(Index(*it)).is_some()).count();
    // A replica that asks for a new state forgets its digests, so they no longer show how often it was compared.
    // A late poll may come after the end of the leadership in which the digest was queued.
    let is_exempt =
        replica.is_damaged() || replica.raft().is_leader() || rules.has_led(node, digest.last.term);
    if digest.last.index > copied && is_recent && !is_exempt && compared() < 3 {
        let what =
            format!("has copied a state at {copied}, and already sends its digest for {}", digest.last.index);
        return broken("divergence", node, &what);
    }
    Ok(())
}

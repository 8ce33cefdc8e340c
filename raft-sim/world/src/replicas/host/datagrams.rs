//! Nodes send and receive datagrams.

use raft_core::message::{Envelope, Message, StateDigest};
use raft_core::wire::Encoder;
use raft_core::{Index, Instant, LogId, Term, Violation};
use raft_sim_oracles::failure::Breach;

use super::{Cue, Hooks, Host};
use crate::counts::Effect;
use crate::env::network::Outgoing;
use crate::env::{Crash, Env};
use crate::marks::Heard;
use crate::rules::fact::Fact;
use crate::schedule::message_kind;

impl<'s, F: Hooks<'s>> Host<'_, 's, F> {
    /// Sends a message. A message of another cluster may follow it.
    pub(super) fn send(&mut self, node: usize, envelope: &Envelope) -> Result<(), Breach> {
        if matches!(envelope.message, Message::Forward(_)) && !self.env.setup.settings.forwarding {
            self.env.note_violation(Some(node), || format!("n{} forwards a command, and must not", node + 1));
        }
        self.send_datagrams(node, envelope);
        self.cue(Cue::Sent { node, envelope })
    }

    /// Sends a message in as many datagrams as it needs.
    pub(in crate::replicas) fn send_datagrams(&mut self, node: usize, envelope: &Envelope) {
        self.send_by(node, None, envelope);
    }

    /// Sends a message of a node's process, or of another process that has an encoder of its own.
    pub(in crate::replicas) fn send_by(
        &mut self,
        node: usize,
        encoder: Option<&mut Encoder>,
        envelope: &Envelope,
    ) {
        // A message to an earlier incarnation reaches the present one, at the same address.
        let Some(to) = self.cluster.members.iter().position(|member| member.id == envelope.to.id) else {
            return;
        };
        let message = self.record_sent(node, to, &envelope.message);
        if F::loses_message(self, node, &envelope.message) {
            self.env.struck = self.env.struck.max(self.env.now);
            self.env.counts.add(Effect::DroppedHandover);
            return self.env.record_lost(node, message, Effect::DroppedLoss);
        }
        if encoder.is_none() && self.has_links(node) {
            return self.send_on_link(node, envelope, message);
        }
        let mut lost = None;
        let kind = message_kind(&envelope.message);
        let generation = self.env.machines[node].generation;
        let own = self.cluster.nodes[node].running_mut().map(|running| &mut running.encoder);
        let Some(encoder) = encoder.or(own) else { return };
        let round = envelope.message.confirmed_round().map_or(0, |round| round.0);
        let sent = encoder.encode(envelope, &mut |bytes| {
            let out = Outgoing { from: node, to, kind, generation, round, message, bytes };
            lost = lost.or(self.env.send(&out));
        });
        if let Some(effect) = lost {
            self.env.record_lost(node, message, effect);
        }
        // A message that is too large is never sent. The settings are drawn so that no message is too large.
        if let Err(error) = sent {
            self.env.note_violation(Some(node), || {
                format!("n{}: {} can't be encoded: {error:?}", node + 1, envelope.message.name())
            });
        }
    }

    /// A datagram reaches a machine.
    pub(in crate::replicas) fn receive(&mut self, to: usize, id: u32) -> Result<(), Breach> {
        let mut piece_from = self.hand_over(to, id)?;
        while let Some(envelope) = self.next_of_links(to, id)? {
            piece_from = piece_from.or(self.deliver(to, id, &envelope)?);
            self.drain(to)?;
            self.check(Fact::Handled { node: to })?;
        }
        self.env.network.release(id);
        self.drain(to)?;
        self.check(Fact::Handled { node: to })?;
        self.flush_links(to)?;
        match piece_from {
            Some(from) => self.crash_in_transfer(from, to),
            None => Ok(()),
        }
    }

    /// A process receives a datagram. Returns the sender if the datagram completed a piece of a long transfer.
    fn hand_over(&mut self, to: usize, id: u32) -> Result<Option<usize>, Breach> {
        let Env { network, machines, counts, now, .. } = &mut *self.env;
        let packet = network.packet(id);
        let from = usize::from(packet.from);
        let generation_now = machines[from].generation;
        let now = Instant(machines[to].clock.at(*now));
        let Some(running) = self.cluster.nodes[to].running_mut() else {
            counts.add(Effect::DroppedDown);
            self.env.record_fate(id, Effect::DroppedDown);
            return Ok(None);
        };
        counts.add(Effect::Delivered);
        if packet.duplicate {
            counts.add(Effect::DuplicateDelivered);
        }
        if packet.generation != generation_now {
            counts.add(Effect::EarlierBoot);
        }
        let decoded = match &mut running.linked {
            Some(linked) => {
                linked.links.handle_datagram(now, self.cluster.members[from], &packet.bytes).map(|()| None)
            }
            None => running.decoder.handle_datagram(now, &packet.bytes),
        };
        let is_corrupted = packet.corrupted;
        self.check(Fact::Decoded { node: to, is_corrupted, is_taken: decoded.is_ok() })?;
        let envelope = match decoded {
            Err(_) if is_corrupted => {
                self.env.counts.add(Effect::CorruptRefused);
                self.env.record_fate(id, Effect::CorruptRefused);
                return Ok(None);
            }
            // Datagrams of two boots may contradict each other, and a packet may be for another link.
            Err(_) => {
                self.env.counts.add(Effect::Violations);
                self.env.record_fate(id, Effect::Violations);
                return Ok(None);
            }
            Ok(None) => return Ok(None),
            Ok(Some(envelope)) => envelope,
        };
        self.deliver(to, id, &envelope)
    }

    /// A datagram has completed a message. Returns the sender if that is a piece of a long transfer.
    fn deliver(&mut self, to: usize, id: u32, envelope: &Envelope) -> Result<Option<usize>, Breach> {
        let (from, now) = (usize::from(self.env.network.packet(id).from), self.scene().reading(to));
        if !self.scene().can_read(to, &envelope.message) {
            self.env.counts.add(Effect::UnknownMessages);
            self.env.record_fate(id, Effect::UnknownMessages);
            return Ok(None);
        }
        self.env.record_received(to, id);
        self.note_late_promise(from, self.env.network.packet(id).generation, &envelope.message);
        self.tick_early(to)?;
        Ok(self.take((from, to), now, envelope)?.then_some(from))
    }

    /// A node handles a message. Returns whether it was a piece of a long transfer.
    fn take(
        &mut self,
        (from, to): (usize, usize),
        now: Instant,
        envelope: &Envelope,
    ) -> Result<bool, Breach> {
        self.env.counts.add(Effect::Messages);
        // The oracles do not see foreign messages. If a foreign message has an effect, they blame the receiver.
        let is_foreign = self.scene().is_foreign(envelope);
        if is_foreign {
            self.env.counts.add(Effect::OtherClusters);
        } else {
            self.cluster.oracles.delivered(to, envelope);
            // Late words of an earlier incarnation say nothing about the present one.
            if self.cluster.members[from] == envelope.from {
                self.note(Fact::Arrives { from, node: to, envelope });
                self.note_hello(from, to, envelope);
                self.note_told((from, to), envelope);
            }
        }
        let (nodes, watch, counts) = (&mut self.cluster.nodes, &mut *self.watch, &mut self.env.counts);
        let Some(running) = nodes[to].running_mut() else { return Ok(false) };
        let raft = running.replica.raft();
        watch.took_envelope(to, envelope, raft.boot(), raft.is_leader());
        let (heard, before) = (Heard::of(envelope), raft.standing());
        let sender = envelope.from;
        let acknowledged = acknowledged(envelope).filter(|_| self.env.has_set_backs);
        let compares = |digest: &StateDigest| running.replica.digest_at(digest.last.index).is_some();
        let is_compared = matches!(&envelope.message, Message::StateDigest(digest) if compares(digest));
        let is_promise = envelope.message.promised_term().is_some() && !is_foreign && self.env.has_set_backs;
        let commit = commit_index(&envelope.message);
        let result = running.replica.handle_message(now, envelope.clone());
        let raft = running.replica.raft();
        watch.took(to, &heard, &before, raft);
        if raft.snapshot_last().index > before.snapshot.index {
            counts.add(Effect::Installs);
        }
        counts.add_many(Effect::DigestsCompared, u64::from(is_compared && result.is_ok()));
        if let Some(acknowledged) = acknowledged.filter(|_| result.is_ok() && raft.is_leader())
            && acknowledged.term == raft.term()
            && !self.rollbacks.goes_on(from)
        {
            self.cluster.oracles.took(self.cluster.members[to], sender, acknowledged);
        }
        let is_present = self.cluster.members[from] == sender;
        if is_promise && is_present && result.is_ok() {
            self.note_promise((from, to), commit);
        }
        if let Err(violation) = &result {
            self.reported(to, violation);
        }
        if self.rules.rejoining.needs_view(self.scene(), (from, to), envelope) {
            self.update_view(to);
        }
        self.check(Fact::Took { from, node: to, envelope, result: &result })?;
        Ok(matches!(heard, Heard::Chunk { .. }) && self.watch.is_in_long_transfer(to))
    }

    /// A core reports that a peer broke the protocol. The faults here cause only misaddressed and old messages.
    fn reported(&mut self, node: usize, violation: &Violation) {
        match violation {
            Violation::Misaddressed => self.env.counts.add(Effect::MisaddressedRefused),
            Violation::BootWentBack { .. } => self.env.counts.add(Effect::Violations),
            // Two incarnations of a node: one of them is no member, and does not know it.
            Violation::Stranger(_) if self.env.has_changes => self.env.counts.add(Effect::Strangers),
            // A late digest may be from before that node stopped.
            Violation::StatesDiffer { .. } if self.cluster.has_diverged => {}
            // The operator could not reach it to raise the limit.
            Violation::SnapshotTooLarge { .. }
                if self.cluster.has_raised_limit && self.scene().reachable() >> node & 1 == 0 => {}
            // A node whose log is damaged starts from any snapshot that is whole, also from one that it had refused as too long.
            Violation::SnapshotTooLarge { .. }
                if self.snapshot_limit().is_some()
                    && self.cluster.nodes.iter().any(|one| one.has_lost_log) => {}
            Violation::Stranger(_)
            | Violation::MalformedSnapshot(_)
            | Violation::SnapshotDigest(_)
            | Violation::SnapshotTooLarge { .. }
            | Violation::ImpossibleBoot { .. }
            | Violation::ImpossibleTerm(_)
            | Violation::MalformedEntries(_)
            | Violation::TwoLeaders { .. }
            | Violation::CommittedConflict { .. }
            | Violation::LeaderRewrote { .. }
            | Violation::AcknowledgedBeyondLog(_)
            | Violation::StatesDiffer { .. }
            | Violation::NotForTheCore => {
                self.env.note_violation(Some(node), || format!("n{}: {violation}", node + 1));
            }
        }
    }

    /// A piece of a long transfer arrived. The middle of a transfer is a hot window for both ends.
    fn crash_in_transfer(&mut self, from: usize, to: usize) -> Result<(), Breach> {
        let stream = self.env.machines[to].crash_stream;
        if self.env.is_closing() || !self.env.choices.chance(stream, self.env.setup.crash.transfer_ppm) {
            return Ok(());
        }
        self.env.counts.add(Effect::CrashInTransfer);
        match self.env.choices.below(stream, 3) {
            // The receiver's next sync fails, and so it ends itself.
            1 if self.env.deployment.state_bytes > 0 => {
                self.env.machines[to].condition.sync_error = true;
                Ok(())
            }
            2 => self.crash(from, Crash::Drawn),
            _ => self.crash(to, Crash::Drawn),
        }
    }

    /// A message reaches a node: until now, there was nothing to do. The host has performed all earlier actions.
    fn tick_early(&mut self, node: usize) -> Result<(), Breach> {
        let now = self.scene().reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let due = running.replica.next_tick();
        // A clock that was set back shows less than the timers count.
        if running.is_set_back || due.is_some_and(|due| due <= now) {
            return Ok(());
        }
        running.replica.tick(now);
        let Some(action) = running.replica.poll_action() else { return Ok(()) };
        self.check(Fact::ActedEarly { node, due, action: &action })
    }
}

/// The term and the index of an acknowledgement.
fn acknowledged(envelope: &Envelope) -> Option<LogId> {
    let Message::AppendAcknowledgement(answer) = &envelope.message else { return None };
    Some(LogId { term: answer.term, index: answer.matched })
}

/// The term and the commit index that a leader tells.
fn commit_index(message: &Message) -> Option<(Term, Index)> {
    if let Message::Append(append) = message {
        return Some((append.term, append.commit));
    }
    let (Message::Heartbeat(heartbeat) | Message::Quiesce(heartbeat)) = message else { return None };
    Some((heartbeat.term, heartbeat.commit))
}

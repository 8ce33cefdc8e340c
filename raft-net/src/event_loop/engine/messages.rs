//! Payloads from and to the transport.

use std::io;

use raft_core::message::{Envelope, Message};
use raft_core::{Boot, Instant, Member, Violation};
use raft_node::Received;

use super::Engine;
use crate::event_loop::violations::{Telling, kind_of};
use crate::secure::WentBack;
use crate::status::{Proven, SafetyProof};
use crate::transport::{Figures, Inbox};

impl Engine {
    /// Handles all that the transport has put into the inbox, and empties it.
    pub(in crate::event_loop) fn handle_inbox(&mut self, inbox: &mut Inbox) {
        for (from, boot, payload) in inbox.iter_with_boots() {
            self.receiving.note_success();
            self.handle_payload(from, boot, payload);
        }
        inbox.clear();
        inbox.gone.drain(..).for_each(|peer| self.node.handle_sign(peer));
        if let Some(error) = inbox.error.take() {
            self.note_receive_failed(&error);
        }
        // The peer's data directory is an old copy. Its calls are refused, so the core may never see a message of it.
        if let Some(WentBack { member, known, seen }) = inbox.went_back.take() {
            self.is_published = false;
            self.note_violation(self.clock.now(), member, &Violation::BootWentBack { member, known, seen });
        }
    }

    /// If a payload fails a check, it is only counted.
    fn handle_payload(&mut self, from: Member, boot: Option<Boot>, payload: &[u8]) {
        if !self.network.is_peer(from) {
            return self.drop_message("not_a_peer");
        }
        let now = self.clock.now();
        if !self.node.handle_payload(now, from, payload) {
            self.drop_message("wire");
        }
        while let Some(Received { is_message, vote, violation, dropped }) =
            self.node.take_message(now, from, boot)
        {
            self.traffic.messages_in += u64::from(is_message);
            self.is_published &= !is_message;
            vote.inspect(|vote| self.votes.note(vote.term, vote.decision.is_granted(), from));
            violation.inspect(|violation| self.note_violation(now, from, violation));
            dropped.inspect(|reason| self.drop_message(reason));
        }
    }

    /// Notes that receiving failed. The event loop tries again. Only the first failure of a series is logged.
    fn note_receive_failed(&mut self, error: &io::Error) {
        self.is_published = false;
        if self.receiving.note_failure(self.clock.now()) {
            let count = self.receiving.errors();
            tracing::warn!(%error, count, "receiving datagrams fails; the node keeps trying, and counts the errors in raft_receive_errors_total");
        }
        self.traffic.receive_errors = self.receiving.errors();
    }

    fn note_violation(&mut self, now: Instant, from: Member, violation: &Violation) {
        match self.violations.note(now, from, violation) {
            Telling::Quiet => tracing::debug!(%violation, "a message was dropped"),
            Telling::Stuck { left_out } => tracing::warn!(
                %violation,
                left_out,
                "this node can't catch up with its leader; give it the snapshot_bytes_max of the other members"
            ),
            Telling::Loud { left_out } => tracing::error!(
                kind = kind_of(violation),
                what = %Proven(violation),
                from = from.id.0,
                left_out,
                "proof that the cluster's safety is broken: {}",
                SafetyProof::CURE
            ),
        }
    }

    pub(super) fn drop_message(&mut self, reason: &'static str) {
        *self.dropped.entry(reason).or_default() += 1;
    }

    /// The figures of the transport, with the messages that were dropped here.
    pub(crate) fn figures(&self) -> Figures {
        let mut figures = self.network.figures();
        figures.dropped.extend(self.dropped.iter().map(|(reason, count)| (*reason, *count)));
        figures
    }

    pub(super) fn send(&mut self, now: Instant, envelope: &Envelope) {
        let to = envelope.to;
        if !self.network.is_peer(to) {
            return tracing::debug!(%to, "a message can't be sent: the member is no peer");
        }
        if let Message::SnapshotChunk(chunk) = &envelope.message {
            self.counters.snapshot_sent(chunk.bytes.len());
        }
        match self.node.send(now, envelope) {
            Ok(()) => self.traffic.messages_out += 1,
            Err(error) => tracing::error!(%error, %to, "a message can't be sent"),
        }
    }

    /// Sends a payload that is for the node at the other end, and not for its core.
    pub(super) fn send_note(&mut self, to: Member, payload: &[u8]) {
        if !self.network.send(to, payload) {
            tracing::debug!(%to, bytes = payload.len(), "a question or answer about the members can't be sent");
        }
    }

    /// Gives the transport what the links have for it, and tells it that this round has no more payloads.
    pub(in crate::event_loop) fn flush(&mut self) {
        let now = self.clock.now();
        while let Some((to, payload)) = self.node.poll_transmit(now) {
            self.network.send(to, payload);
        }
        self.network.flush();
    }
}

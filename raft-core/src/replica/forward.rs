//! Forwarding of commands to the leader: the follower's side and the leader's side.
//!
//! A forwarded command carries its origin in the entry, and the node that forwarded it answers its client when it applies that entry.
//! The leader's acceptance only stops the retransmission, so a lost acceptance costs nothing. A refusal ends the request, so it must be
//! certain: the leader stores each decision of its term, and a late copy of the request gets the same answer (`forward/dedup.rs`).

pub(super) mod dedup;

use bytes::Bytes;

use self::dedup::{Known, Request};
use super::command::{Origin, ReplicaCommand, is_barrier};
use super::tickets::{ForwardState, Forwarded, Waiting};
use super::types::{check_commands, split_shapes};
use super::{Outcome, OutcomeOf, Replica, ReplicaAction, StateMachine, Ticket};
use crate::config::Config;
use crate::error::{Limit, Refused};
use crate::message::{Envelope, Forward, ForwardAnswer, ForwardOutcome, ForwardRefusal, Message};
use crate::types::{Boot, Index, Instant, Member, Span, Term};

/// The follower's side.
impl<S: StateMachine> Replica<S> {
    /// Plans to send a command to the leader. `Err` means that the command is never sent.
    pub(super) fn forward(
        &mut self,
        now: Instant,
        ticket: Ticket,
        to: Member,
        command: &ReplicaCommand<'_>,
    ) -> Result<(), Refused> {
        let Some(request) = self.tickets.next_request() else {
            return Err(Refused::Busy(Limit::Forwards));
        };
        assert!(!self.raft.is_leader(), "a leader forwards nothing");
        let origin = Some(Origin { member: self.raft.identity().member, boot: self.raft.boot(), request });
        let command = match *command {
            ReplicaCommand::Open { .. } => ReplicaCommand::Open { origin },
            ReplicaCommand::Command { session, body, .. } => {
                ReplicaCommand::Command { session, origin, body }
            }
            ReplicaCommand::Close { session, .. } => ReplicaCommand::Close { session, origin },
        };
        let command = self.encode(&command)?;
        let forwarded = Forwarded {
            request,
            to,
            term: self.raft.term(),
            is_deposed: false,
            command,
            progress: ForwardState::Queued,
            tries: 0,
            retry_at: now,
            deadline: now.plus(self.config.raft.proposal_timeout),
        };
        self.tickets.insert(ticket, Waiting::Forwarded(forwarded));
        self.tickets.send_again(ticket, now, self.config.forward_retry);
        Ok(())
    }

    /// The next forward to send. It is built when it is polled, so a forward that has ended is never sent.
    pub(super) fn poll_forward(&mut self) -> Option<Envelope> {
        let Forwarded { request, to, term, command, is_deposed, progress, .. } = self.tickets.poll_send()?;
        // A deposed leader is asked about all forwards at once. It knows them by their numbers, and their commands would flood the path.
        // A shared link delivers the first copy before any repeat, so a repeated command would only delay the other groups.
        let only_asks = is_deposed || (progress == ForwardState::Sent && self.raft.shares_links());
        let command = (!only_asks).then(|| self.with_unchecked_shapes(command));
        self.raft.wake(self.reading); // The leader may be gone.
        let message = Message::Forward(Forward { term, request, command });
        Some(self.envelope(to, Boot(0), message))
    }

    /// There is a new term, and the leader of an earlier one may have forwards that it has not answered. They do not go to another leader,
    /// because the first one may have them in its log. It is asked for a moment, since it knows what it took, and answers if it has handed over.
    /// An accepted forward still waits for its entry.
    pub(super) fn notice_term(&mut self) {
        self.notice_term_after(false);
    }

    /// After a handover the former leader is running, and its answers may take a long round trip. Otherwise it is probably dead, and
    /// waiting for it would only delay the clients' retries.
    #[inline]
    pub(super) fn notice_term_after(&mut self, is_handover: bool) {
        let term = self.raft.term();
        if self.raft.is_leader() {
            self.first_led.get_or_insert(term);
        }
        if term != self.term {
            self.enter_new_term(term, is_handover);
        }
    }

    #[cold]
    fn enter_new_term(&mut self, term: Term, is_handover: bool) {
        self.term = term;
        self.refuse_held();
        let Config { heartbeat_interval, election_timeout, .. } = self.config.raft;
        let wait = if is_handover { election_timeout } else { heartbeat_interval };
        for ticket in self.tickets.unanswered() {
            if self.tickets.ask_deposed(ticket, self.now.plus(wait)) {
                self.tickets.send_again(ticket, self.now, Span((heartbeat_interval.0 / 4).max(1)));
            } else {
                self.give_up(ticket, Refused::LeaderChanged);
            }
        }
    }

    /// Handles a due timer: sends a forward again, or ends a request that is past its deadline.
    pub(super) fn handle_timer(&mut self, ticket: Ticket, now: Instant) {
        let expired = match self.tickets.get(ticket) {
            None | Some(Waiting::Logged(_) | Waiting::Reading { .. }) => return,
            Some(Waiting::Held { .. }) => return self.give_up(ticket, Refused::Busy(Limit::Proposals)),
            Some(Waiting::Ready { deadline, .. }) => *deadline <= now,
            Some(Waiting::Forwarded(forwarded)) => forwarded.deadline <= now,
        };
        if expired {
            self.give_up(ticket, Refused::TimedOut);
        } else {
            self.tickets.retry(ticket, now, self.config.forward_retry);
        }
    }

    /// Ends a request without a known outcome. It ends as refused only if it can't have had an effect.
    pub(super) fn give_up(&mut self, ticket: Ticket, why: Refused) {
        let harmless = match self.tickets.get(ticket) {
            None => return,
            Some(Waiting::Held { .. } | Waiting::Reading { .. } | Waiting::Ready { .. }) => true,
            Some(Waiting::Forwarded(forwarded)) => forwarded.progress == ForwardState::Queued,
            Some(Waiting::Logged(_)) => false,
        };
        let outcome: OutcomeOf<S> = if harmless { Outcome::Refused(why) } else { Outcome::Unknown };
        self.end(ticket, outcome);
    }

    /// Handles the leader's answer. An acceptance is not an outcome: the request ends when its entry is applied here.
    pub(super) fn handle_forward_answer(&mut self, from: Member, answer: &ForwardAnswer) {
        self.tickets.note_answer(self.now);
        let Some((ticket, forwarded)) = self.tickets.forwarded(answer.request) else { return };
        // The answer may be a second one, or to a forward that was never sent.
        if forwarded.to != from || forwarded.progress != ForwardState::Sent {
            return;
        }
        match &answer.outcome {
            ForwardOutcome::Accepted(id) => {
                if id.term != forwarded.term || id.index == Index(0) {
                    return;
                }
                if id.index <= self.unseen_through {
                    // The entry came in a snapshot, which does not contain the origins of commands.
                    self.end(ticket, Outcome::Unknown);
                } else if id.index <= self.applied
                    || self.raft.id_at(self.applied).is_some_and(|at| id.term < at.term)
                {
                    // Our entry would have ended this ticket when it was applied. So another entry is at this index, or an entry of a
                    // later term is before it.
                    self.end(ticket, Outcome::Lost);
                } else {
                    self.tickets.accept(ticket, *id);
                }
            }
            ForwardOutcome::Refused(refusal) => {
                let bytes = forwarded.command.len() as u64;
                let refused = match refusal {
                    ForwardRefusal::NotLeader | ForwardRefusal::Stopped => Refused::LeaderChanged,
                    ForwardRefusal::Busy if forwarded.is_deposed => Refused::LeaderChanged,
                    ForwardRefusal::Busy => Refused::Busy(Limit::OfLeader),
                    ForwardRefusal::TooLarge => {
                        Refused::TooLarge { bytes, bytes_max: self.config.raft.command_bytes_max }
                    }
                    ForwardRefusal::Malformed => Refused::Unencodable,
                };
                self.end(ticket, Outcome::Refused(refused));
            }
        }
    }
}

/// The leader's side. [`dedup`] explains why a refusal is certain.
impl<S: StateMachine> Replica<S> {
    /// Handles a command that a follower forwarded.
    pub(super) fn handle_forward(&mut self, envelope: &Envelope, forward: &Forward) {
        let request = Request {
            term: forward.term,
            from: envelope.from,
            boot: envelope.from_boot,
            number: forward.request,
        };
        if forward.term > self.raft.term() {
            return; // This member can't be the leader of a term that it has not reached.
        }
        self.admit_forward(request, forward.command.as_ref());
    }

    /// Whether a request could still enter the log.
    pub(super) fn is_undecided(&self, request: Request) -> bool {
        self.raft.is_leader() && self.raft.term() == request.term && self.dedup.lookup(request) == Known::New
    }

    /// `admitted_after` is how long the request was held. If it was not admitted, and is not decided yet, it is refused.
    pub(super) fn answer_forward(
        &mut self,
        request: Request,
        command: Option<&Bytes>,
        admitted_after: Option<Span>,
    ) {
        let outcome = match self.dedup.lookup(request) {
            Known::Forgotten => return,
            Known::Decided(decision) => decision,
            Known::New => {
                let Some(decision) = self.decide(request, command, admitted_after) else { return };
                self.dedup.record(request, decision.clone());
                if command.is_some_and(|command| is_barrier(command)) {
                    self.dedup.record_barrier(request);
                }
                decision
            }
        };
        let answer = ForwardAnswer { term: self.raft.term(), request: request.number, outcome };
        let answer = self.envelope(request.from, request.boot, Message::ForwardAnswer(answer));
        self.out.push_back(ReplicaAction::Send(answer));
    }

    /// Decides whether the first copy of a request enters the log. None if this member may have accepted the
    /// request in an earlier boot.
    fn decide(
        &mut self,
        request: Request,
        command: Option<&Bytes>,
        admitted_after: Option<Span>,
    ) -> Option<ForwardOutcome> {
        if !self.raft.is_leader() || self.raft.term() != request.term {
            // The sender followed this member in that term. If this boot did not lead it, an earlier one did, and may have accepted
            // the request. The term on the disk does not tell: the disk may have been set back.
            let led_before = self.first_led.is_none_or(|first| request.term < first);
            return if led_before { None } else { Some(ForwardOutcome::Refused(ForwardRefusal::NotLeader)) };
        }
        // The copy with the command was lost or dropped.
        let Some(command) = command else { return Some(ForwardOutcome::Refused(ForwardRefusal::Busy)) };
        let command = match self.check_forwarded(request, command) {
            Ok(entry) => entry,
            Err(refusal) => return Some(ForwardOutcome::Refused(refusal)),
        };
        let Some(held) = admitted_after.filter(|_| !self.dedup.is_overtaken(request)) else {
            return Some(ForwardOutcome::Refused(ForwardRefusal::Busy));
        };
        let pace = self.check_pace(Some((request.from, held)));
        let bytes = command.len() as u64;
        Some(match pace.and_then(|()| self.propose_to_core(self.reading, command)) {
            Ok(id) => {
                assert!(id.term == request.term, "a forward enters the log only in the term that it names");
                self.note_accepted(id.index, bytes);
                self.raft.note_forwarded(request.from, id.index);
                ForwardOutcome::Accepted(id)
            }
            Err(refused) => ForwardOutcome::Refused(match refused {
                Refused::NotLeader(_) | Refused::LeaderChanged => ForwardRefusal::NotLeader,
                Refused::TooLarge { .. } => ForwardRefusal::TooLarge,
                Refused::Busy(_) | Refused::TimedOut | Refused::Membership(_) | Refused::NoSuccessor => {
                    ForwardRefusal::Busy
                }
                Refused::Snapshot(_)
                | Refused::Unencodable
                | Refused::Unreadable(_)
                | Refused::Leads
                | Refused::SoleVoter => ForwardRefusal::Malformed,
                Refused::Stopped => ForwardRefusal::Stopped,
            }),
        })
    }

    /// Checks that the bytes are a command of this request that every member can apply. Other bytes must never enter a log: they
    /// would stop the whole cluster. Returns the command as this leader logs it: without its sender's shapes or session limit.
    fn check_forwarded(&self, request: Request, forwarded: &Bytes) -> Result<Bytes, ForwardRefusal> {
        let (shapes, bytes) = split_shapes(forwarded).map_err(|_| ForwardRefusal::Malformed)?;
        if shapes.is_some_and(|shapes| check_commands(&self.checks.program.commands, shapes).is_err()) {
            return Err(ForwardRefusal::Malformed);
        }
        let command = ReplicaCommand::decode(bytes).map_err(|_| ForwardRefusal::Malformed)?;
        let origin = Origin { member: request.from, boot: request.boot, request: request.number };
        let is_readable = match command {
            ReplicaCommand::Open { .. } | ReplicaCommand::Close { .. } => true,
            ReplicaCommand::Command { body, .. } => (self.checks.is_readable)(body),
        };
        if command.origin() != Some(origin) || !is_readable {
            return Err(ForwardRefusal::Malformed);
        }
        if let ReplicaCommand::Open { .. } = command {
            return self.encode(&command).map_err(|_| ForwardRefusal::TooLarge);
        }
        Ok(forwarded.slice_ref(bytes))
    }

    pub(super) fn envelope(&self, to: Member, to_boot: Boot, message: Message) -> Envelope {
        let identity = self.raft.identity();
        Envelope {
            cluster: identity.cluster,
            epoch: identity.epoch,
            from: identity.member,
            from_boot: self.raft.boot(),
            to,
            to_boot,
            message,
        }
    }
}

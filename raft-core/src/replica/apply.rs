//! Applies committed entries, and answers the clients that wait for them.

use alloc::collections::VecDeque;

use super::applier::{Applied, Glance};
use super::tickets::{ForwardState, Waiting};
use super::{ActionOf, Outcome, OutcomeOf, Replica, ReplicaAction, StateMachine, StopReason, Ticket};
use crate::entry::{Entry, Payload};
use crate::types::{Index, LogId};

/// What the open requests need to know of an applied entry.
#[derive(Clone, Copy)]
pub(super) struct Awaited {
    /// The request that waits for it.
    by: Option<Ticket>,
    begins_term: bool,
}

impl<S: StateMachine> Replica<S> {
    /// Applies committed entries in order, or leaves that to a detached applier.
    #[inline(never)]
    pub(super) fn apply(&mut self, entries: &[Entry]) {
        if let Some(backlog) = &mut self.backlog {
            return backlog.push(entries.iter());
        }
        let rules = self.rules();
        for entry in entries {
            let applied = self.applier_mut().apply(entry, rules);
            if let Err(reason) = applied.and_then(|applied| self.note_applied(entry, applied)) {
                self.stop(reason);
                return;
            }
        }
        self.note_glance(self.applier().glance());
        self.note_excess(self.sessions().excess(rules.session_bytes_max));
        self.raft.handle_applied(self.applied);
        self.answer_queries();
    }

    /// Takes news of the state. Data without a record of its types gets one in a snapshot.
    pub(super) fn note_glance(&mut self, glance: Glance) {
        self.snapshot_wanted |=
            glance.is_unrecorded && !self.glance.is_unrecorded && self.config.takes_snapshots();
        self.glance = glance;
    }

    /// Ends the requests that an applied entry decides, and compares its digest.
    #[inline]
    pub(super) fn note_applied(
        &mut self,
        entry: &Entry,
        applied: Applied<S::Response, S::Answer>,
    ) -> Result<(), StopReason> {
        let awaited = self.awaited(entry, &applied);
        self.conclude(applied, awaited, |out, ticket, outcome| {
            out.push_back(ReplicaAction::Reply(ticket, outcome))
        })
    }

    /// Finds the request that waits for this entry. The proposer finds it by term and index. A member that forwarded the
    /// command finds it by the origin in the entry.
    #[inline]
    pub(super) fn awaited(&self, entry: &Entry, applied: &Applied<S::Response, S::Answer>) -> Awaited {
        let id = entry.id();
        assert!(
            applied.id == id && id.index == self.applied.next(),
            "the state has each entry once, in order"
        );
        let by = applied.outcome.as_ref().filter(|_| !self.tickets.is_empty()).and_then(|(origin, _)| {
            let here = origin.filter(|origin| {
                origin.member == self.raft.identity().member && origin.boot == self.raft.boot()
            });
            let forwarded = here.and_then(|origin| self.tickets.forwarded(origin.request));
            let forwarded = forwarded.filter(|(_, forwarded)| forwarded.is_in(entry));
            self.tickets.by_log(id).or(forwarded.map(|(ticket, _)| ticket))
        });
        Awaited { by, begins_term: matches!(entry.payload, Payload::Noop) }
    }

    /// The rest of [`note_applied`](Replica::note_applied), which no longer needs the entry. `reply` gets the queue of actions too.
    #[inline]
    pub(super) fn conclude(
        &mut self,
        Applied { id, is_command, outcome, digest, .. }: Applied<S::Response, S::Answer>,
        awaited: Awaited,
        reply: impl FnOnce(&mut VecDeque<ActionOf<S>>, Ticket, OutcomeOf<S>),
    ) -> Result<(), StopReason> {
        self.applied = id.index;
        if is_command {
            self.stamps.applied_at = self.now;
        }
        if let (Some(ticket), Some((_, mut outcome))) = (awaited.by, outcome) {
            if let Outcome::Opened(session) = &mut outcome {
                *session = session.for_clients(self.raft.identity().epoch);
            }
            if self.close(ticket, &outcome) {
                reply(&mut self.out, ticket, outcome);
            }
        }
        if !self.tickets.is_empty() {
            self.end_displaced(id);
        }
        if awaited.begins_term {
            self.end_cut_off(id);
        }
        digest.map_or(Ok(()), |digest| self.take_digest(digest))?;
        self.take_planned_digest()
    }

    /// Ends the forwards that were accepted at this entry's index. If another entry has taken their place, they can never commit.
    fn end_displaced(&mut self, id: LogId) {
        for ticket in self.tickets.accepted_at(id.index) {
            let accepted = ForwardState::Accepted(id);
            let lost =
                matches!(self.tickets.get(ticket), Some(Waiting::Forwarded(it)) if it.progress != accepted);
            // Term and index match, but the command is not ours: the leader's answer named a wrong entry.
            self.end(ticket, if lost { Outcome::Lost } else { Outcome::Unknown });
        }
    }

    /// The state is applied through this entry. Ends the accepted forwards of earlier terms: their entries would have to follow it, and
    /// terms never fall within a log.
    pub(super) fn end_cut_off(&mut self, applied: LogId) {
        self.settle_before(applied.term);
        for ticket in self.tickets.accepted_through(Index(u64::MAX)) {
            if matches!(self.tickets.get(ticket), Some(Waiting::Forwarded(it)) if it.term < applied.term) {
                self.end(ticket, Outcome::Lost);
            }
        }
    }

    /// Answers the queries whose index is applied, and no others. A linearizable read has two steps. The core finds the index
    /// through which the state must be applied (thesis §6.4). Then the query waits for that index here, and only here.
    pub(super) fn answer_queries(&mut self) {
        if self.is_damaged || self.backlog.is_some() || self.is_joining() {
            return;
        }
        let visible: Index = self.applied;
        while let Some((ticket, query, basis)) = self.tickets.take_ready(visible, self.blocked_from()) {
            assert!(self.applier().applied() >= visible, "a query sees the state through its index");
            let answer = self.state().query(query);
            self.reply(ticket, Outcome::Answer(answer, basis));
        }
    }
}

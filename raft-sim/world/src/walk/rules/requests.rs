//! Follows each request to its end. All states apply the same commands in one order, and each outcome must fit that order.
//!
//! `refusal` judges only timeouts and a lack of tickets. `disk-reserve` does not notice a leader that refuses a forwarded command which
//! frees space.

use std::collections::BTreeMap;

use raft_core::replica::erased::{AnyAnswer, AnyResponse};
use raft_core::replica::{Outcome, ReplicaConfig, SessionId, SessionRequest, Ticket, Time};
use raft_core::{Index, Limit, Refused};
use raft_node::Call;

use super::{Called, Verdict, broken};
use crate::dice::Dice;
use crate::walk::ledger::{Balance, Ledger, Receipt};
use crate::walk::settings::{MACHINES_MAX, Settings};
use crate::world::Drift;

/// A client repeats only the last so many commands of its session.
const UNANSWERED: u64 = 3;
/// The calls of a walk never use this many tickets.
const FEW_TICKETS: usize = 1 << 12;

#[derive(Clone, Copy, Debug)]
pub(in crate::walk) enum Asked {
    Command {
        attempt: usize,
        frees_room: bool,
    },
    /// With the entries that were committed before, and the commands that were applied.
    Query(Index, usize),
    Open,
    Close(SessionId),
}

struct Attempt {
    request: Option<SessionRequest>,
    /// The first attempt of the same command.
    first: usize,
    /// In that one: the attempt that was applied, and the state after it.
    applied: Option<(usize, Balance)>,
    /// The shipped client sends it, in a session of its own.
    is_call: bool,
    /// Its client was told that it has no effect.
    is_denied: bool,
    /// Two attempts with one request number are the same command if they agree in this.
    has_alarm: bool,
}

struct Session {
    id: SessionId,
    /// The first attempt of each command.
    commands: Vec<usize>,
    may_be_closed: bool,
}

/// The requests at one process.
#[derive(Default)]
struct AtNode {
    /// Each with the end of its timeout.
    open: Vec<(Ticket, Asked, u64)>,
    calls: Vec<(Call, Called, u64)>,
    read_timeout: u64,
    proposal_timeout: u64,
    /// The tickets that the shipped client leaves for single requests.
    tickets: usize,
    /// If its disk is low: the number of attempts before that.
    low_since: Option<usize>,
    /// The open requests that have come while there may have been no ticket left.
    crowded: Vec<Ticket>,
}

#[derive(Default)]
pub(in crate::walk) struct Requests {
    attempts: Vec<Attempt>,
    sessions: Vec<Session>,
    has_room_for_sessions: bool,
    /// The state after each command.
    history: Vec<Balance>,
    /// The states at the indexes where some work has ended.
    states: BTreeMap<Index, (Balance, Option<Time>)>,
    /// When each command was first applied, and its position in the history.
    applied_at: Vec<(u64, usize)>,
    nodes: [AtNode; MACHINES_MAX],
    served: u64,
    drift: Drift,
}

impl Requests {
    pub(super) fn new(settings: &Settings, base: Index, state: &Ledger) -> Requests {
        let ReplicaConfig { sessions_max, session_bytes_max, .. } = settings.replica;
        Requests {
            has_room_for_sessions: sessions_max.min(session_bytes_max as usize) >= 1 << 16
                && !settings.is_mixed,
            // Only the last of these can be seen.
            history: vec![state.balance(); state.balance().commands + 1],
            states: [(base, (state.balance(), state.time))].into_iter().collect(),
            drift: settings.drift,
            ..Requests::default()
        }
    }

    pub(super) fn started(&mut self, node: usize, config: &ReplicaConfig) {
        let (read_timeout, proposal_timeout) = (config.raft.read_timeout.0, config.raft.proposal_timeout.0);
        self.nodes[node] =
            AtNode { read_timeout, proposal_timeout, tickets: config.tickets_max, ..AtNode::default() };
    }

    /// One of the latest.
    pub(in crate::walk) fn any_session(&self, d: &mut Dice) -> Option<SessionId> {
        self.sessions.iter().rev().nth(d.place(self.sessions.len().min(3))).map(|session| session.id)
    }

    /// Numbers the next try of a command.
    pub(in crate::walk) fn attempt(
        &mut self,
        session: Option<SessionId>,
        is_retry: bool,
        d: &mut Dice,
    ) -> (usize, Option<SessionRequest>) {
        let (attempt, mut first) = (self.attempts.len(), self.attempts.len());
        let request = self.sessions.iter_mut().find(|it| Some(it.id) == session).map(|session| {
            if !is_retry || session.commands.is_empty() {
                session.commands.push(attempt);
            }
            let last = session.commands.len() as u64;
            let sequence = last - if is_retry { d.below(last.min(UNANSWERED)) } else { 0 };
            first = session.commands[sequence as usize - 1];
            SessionRequest { session: session.id, sequence, unanswered: last.saturating_sub(UNANSWERED) + 1 }
        });
        self.attempts.push(Attempt {
            request,
            first,
            applied: None,
            is_call: false,
            is_denied: false,
            has_alarm: false,
        });
        (attempt, request)
    }

    /// Numbers a command that the shipped client will send.
    pub(in crate::walk) fn attempt_call(&mut self) -> usize {
        let first = self.attempts.len();
        self.attempts.push(Attempt {
            request: None,
            first,
            applied: None,
            is_call: true,
            is_denied: false,
            has_alarm: false,
        });
        first
    }

    pub(in crate::walk) fn note_alarm(&mut self, attempt: usize, has_alarm: bool) {
        self.attempts[attempt].has_alarm = has_alarm;
    }

    pub(in crate::walk) fn has_attempt(&self, attempt: usize, request: Option<SessionRequest>) -> bool {
        // Clients get the high half of a session's id from the epoch, and the log lacks it.
        let numbers = |it: SessionRequest| (it.session.0 as u32, it.sequence, it.unanswered);
        self.attempts.get(attempt).is_some_and(|attempt| {
            if attempt.is_call {
                request.is_some()
            } else {
                attempt.request.map(numbers) == request.map(numbers)
            }
        })
    }

    pub(in crate::walk) fn asked(&mut self, node: usize, ticket: Ticket, asked: Asked, now: u64) {
        if let Asked::Close(id) = asked {
            self.sessions.iter_mut().for_each(|session| session.may_be_closed |= session.id == id);
        }
        let at = &mut self.nodes[node];
        let timeout = if matches!(asked, Asked::Query(..)) { at.read_timeout } else { at.proposal_timeout };
        at.crowded.extend((at.open.len() >= at.tickets).then_some(ticket));
        at.open.push((ticket, asked, now + timeout));
    }

    pub(in crate::walk) fn called(&mut self, node: usize, call: Call, called: Called, deadline: u64) {
        let at = &mut self.nodes[node];
        // Each retry may leave a ticket behind, so a low limit says nothing from now on.
        at.tickets *= usize::from(at.tickets >= FEW_TICKETS);
        at.calls.push((call, called, deadline));
    }

    pub(super) fn take_call(&mut self, node: usize, call: Call) -> Option<Called> {
        self.nodes[node].calls.extract_if(.., |it| it.0 == call).next().map(|(_, called, _)| called)
    }

    pub(in crate::walk) fn calls_at(&self, node: usize) -> impl Iterator<Item = Call> {
        self.nodes[node].calls.iter().map(|(call, ..)| *call)
    }

    /// A request that must have ended by now. A command may wait for room first, and so gets a second timeout.
    pub(super) fn overdue(&self, node: usize, now: u64, has_applied_all: bool) -> Option<String> {
        let at = &self.nodes[node];
        let is_late = |asked: Asked, end: u64| {
            if matches!(asked, Asked::Query(..)) {
                end <= now
            } else {
                has_applied_all && end + at.proposal_timeout <= now
            }
        };
        let request = at.open.iter().find(|(_, asked, end)| is_late(*asked, *end));
        let call =
            || at.calls.iter().find(|(.., end)| *end <= now).map(|(call, ..)| format!("call {}", call.0));
        request.map(|(ticket, ..)| format!("request {}", ticket.0)).or_else(call)
    }

    /// `applied` is how far the state of the node is.
    pub(in crate::walk) fn ended(
        &mut self,
        node: usize,
        ticket: Ticket,
        outcome: &Outcome<Receipt, Balance>,
        applied: Index,
        now: u64,
    ) -> Verdict {
        let Some(place) = self.nodes[node].open.iter().position(|(open, ..)| *open == ticket) else {
            return broken("outcome", node, &format!("ends request {}, which is not open", ticket.0));
        };
        let (_, asked, end) = self.nodes[node].open.swap_remove(place);
        self.served += u64::from(matches!(outcome, Outcome::Done(_) | Outcome::Answer(..)));
        let was_crowded = self.nodes[node].crowded.extract_if(.., |it| *it == ticket).count() > 0
            || self.nodes[node].tickets == 0;
        let (rule, is_right) = match (asked, outcome) {
            (_, Outcome::Refused(Refused::Busy(Limit::Tickets))) if !was_crowded => ("refusal", false),
            (_, Outcome::Refused(Refused::TimedOut)) if now < end => ("refusal", false),
            (
                Asked::Command { frees_room: true, .. },
                Outcome::Refused(Refused::Busy(Limit::DiskReserve)),
            ) => ("disk-reserve", false),
            (Asked::Command { attempt, frees_room: false }, Outcome::Done(_))
                if self.nodes[node].low_since.is_some_and(|since| since <= attempt) =>
            {
                ("disk-reserve", false)
            }
            (Asked::Command { attempt, .. }, Outcome::Done(receipt)) => {
                let is_due = |(by, due)| due == *receipt && self.is_same_command(by, attempt);
                ("outcome", self.effect_of(attempt).is_some_and(is_due))
            }
            (Asked::Command { attempt, .. }, Outcome::Reused) => {
                ("outcome", self.effect_of(attempt).is_some_and(|(by, _)| !self.is_same_command(by, attempt)))
            }
            (Asked::Command { attempt, .. }, Outcome::Expired) if !self.may_expire(attempt) => {
                ("session-table", false)
            }
            (Asked::Command { attempt, .. }, Outcome::Lost | Outcome::Refused(_) | Outcome::Expired) => {
                ("outcome", self.deny(attempt))
            }
            (Asked::Query(committed, commands), Outcome::Answer(seen, _)) => {
                let is_fresh = applied >= committed && seen.commands >= commands;
                ("stale-read", is_fresh && self.was_state(*seen))
            }
            (Asked::Open, Outcome::Opened(id)) => {
                let is_new = self.sessions.iter().all(|session| session.id != *id);
                self.sessions.push(Session { id: *id, commands: Vec::new(), may_be_closed: false });
                ("session-table", is_new)
            }
            (Asked::Close(_), Outcome::Closed) | (_, Outcome::Refused(_)) => ("outcome", true),
            (asked, Outcome::Lost | Outcome::Unknown) => ("outcome", !matches!(asked, Asked::Query(..))),
            (_, _) => ("outcome", false),
        };
        if is_right {
            Ok(())
        } else {
            broken(rule, node, &format!("wrongly ends {asked:?} with {outcome:?}"))
        }
    }

    /// A work has ended, at this index unless the store has failed in it.
    pub(in crate::walk) fn worked(
        &mut self,
        node: usize,
        index: Option<Index>,
        ledger: &mut Ledger,
        now: u64,
    ) -> Verdict {
        // A founder whose first snapshot is damaged falls back on the log of the lost cluster, whose history is not known here.
        let inherited = self.history[0].commands;
        for (attempt, balance) in ledger.applied.drain(..).filter(|(_, it)| it.commands >= inherited) {
            if balance.commands == self.history.len() {
                self.history.push(balance);
                self.applied_at.push((now, balance.commands));
                let Attempt { first, is_denied, .. } = self.attempts[attempt];
                if self.attempts[first].applied.replace((attempt, balance)).is_some() || is_denied {
                    let why = if is_denied {
                        "its client was told that it has no effect"
                    } else {
                        "it was applied before"
                    };
                    return broken("outcome", node, &format!("applies attempt {attempt}, although {why}"));
                }
            } else if self.history.get(balance.commands) != Some(&balance) {
                let what = format!("has another command {} than the others", balance.commands);
                return broken("state-machine-safety", node, &what);
            }
        }
        if ledger.time > Some(Time::from_micros(self.drift.latest(now))) {
            return broken("replicated-time", node, "has a state that is ahead of all clocks");
        }
        let Some(index) = index.filter(|_| !ledger.is_damaged) else { return Ok(()) };
        let state = (ledger.balance(), ledger.time);
        if *self.states.entry(index).or_insert(state) != state {
            let what = format!("has another state at {index} than the others");
            return broken("state-digest", node, &what);
        }
        Ok(())
    }

    pub(super) fn crashed(&mut self, node: usize) {
        self.nodes[node] = AtNode::default();
    }

    pub(in crate::walk) fn told_low(&mut self, node: usize, is_low: bool) {
        self.nodes[node].low_since = is_low.then_some(self.attempts.len());
    }

    pub(in crate::walk) fn is_low(&self, node: usize) -> bool {
        self.nodes[node].low_since.is_some()
    }

    /// If a ticket is that of a command: its place in a session, if it has one.
    pub(in crate::walk) fn request_of(&self, node: usize, ticket: Ticket) -> Option<Option<SessionRequest>> {
        let (_, asked, _) = self.nodes[node].open.iter().find(|(open, ..)| *open == ticket)?;
        if let Asked::Command { attempt, .. } = asked { Some(self.attempts[*attempt].request) } else { None }
    }

    /// Whether a single request is open at a node. Calls do not count.
    pub(in crate::walk) fn has_open(&self, node: usize) -> bool {
        !self.nodes[node].open.is_empty()
    }

    /// The number of open requests at all nodes.
    pub(in crate::walk) fn open_count(&self) -> u64 {
        self.nodes.iter().map(|node| node.open.len() as u64).sum()
    }

    /// Records that a client was told that its attempt has no effect. Returns whether that is true so far.
    pub(super) fn deny(&mut self, attempt: usize) -> bool {
        self.attempts[attempt].is_denied = true;
        self.effect_of(attempt).is_none_or(|(by, _)| by != attempt)
    }

    /// Counts a command that the shipped client has answered. Returns the right response, if the command was applied.
    pub(super) fn serve_call(&mut self, attempt: usize) -> Option<Receipt> {
        self.served += 1;
        self.effect_of(attempt).map(|(_, receipt)| receipt)
    }

    /// Whether the commands have led to this state at some time.
    pub(super) fn was_state(&self, seen: Balance) -> bool {
        self.history.get(seen.commands) == Some(&seen)
    }

    /// The position of an attempt among the applied commands, from 1 on.
    pub(super) fn position_of(&self, attempt: usize) -> Option<usize> {
        let (by, state) = self.attempts[self.attempts.get(attempt)?.first].applied?;
        (by == attempt).then_some(state.commands)
    }

    /// How many commands some node had applied before this time.
    pub(in crate::walk) fn commands_before(&self, time: u64) -> usize {
        self.applied_at[..self.applied_at.partition_point(|(at, _)| *at < time)].last().map_or(0, |it| it.1)
    }

    /// How many commands some node has applied.
    pub(in crate::walk) fn commands(&self) -> usize {
        self.history.len() - 1
    }

    /// How many commands and queries were carried out and answered.
    pub(in crate::walk) fn served(&self) -> u64 {
        self.served
    }

    pub(in crate::walk) fn state_at(&self, index: Index) -> Option<(Balance, Option<Time>)> {
        self.states.get(&index).copied()
    }

    fn effect_of(&self, attempt: usize) -> Option<(usize, Receipt)> {
        self.attempts[self.attempts[attempt].first].applied.map(|(by, state)| (by, state.receipt()))
    }

    fn is_same_command(&self, one: usize, other: usize) -> bool {
        self.attempts[one].has_alarm == self.attempts[other].has_alarm
    }

    fn may_expire(&self, attempt: usize) -> bool {
        let Some(request) = self.attempts[attempt].request else { return false };
        let is_over =
            |it: &Session| it.may_be_closed || it.commands.len() as u64 >= request.sequence + UNANSWERED;
        !self.has_room_for_sessions || self.sessions.iter().any(|it| it.id == request.session && is_over(it))
    }
}

/// An outcome with the types of the ledger.
pub(in crate::walk) fn opened(outcome: Outcome<AnyResponse, AnyAnswer>) -> Outcome<Receipt, Balance> {
    match outcome {
        Outcome::Done(response) => Outcome::Done(response.open()),
        Outcome::Answer(answer, basis) => Outcome::Answer(answer.open(), basis),
        Outcome::Opened(session) => Outcome::Opened(session),
        Outcome::Closed => Outcome::Closed,
        Outcome::Lost => Outcome::Lost,
        Outcome::Unknown => Outcome::Unknown,
        Outcome::Refused(why) => Outcome::Refused(why),
        Outcome::Expired => Outcome::Expired,
        Outcome::Reused => Outcome::Reused,
        Outcome::ResponseLost(why) => Outcome::ResponseLost(why),
    }
}

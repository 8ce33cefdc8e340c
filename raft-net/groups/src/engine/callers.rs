//! Who waits for the replies of the replicas. A group with clients has the [`Clients`] of a single node, and the others have nothing.

use std::collections::{BTreeSet, HashMap};

use raft_core::replica::erased::{AnyAnswer, AnyCommand, AnyQuery, AnyResponse, Erased, erase_outcome};
use raft_core::replica::{Outcome, OutcomeOf, SessionId, SessionRequest, Ticket};
use raft_core::{Instant, Refused, Span};
use raft_groups::{GroupError, GroupId, Groups};
use raft_node::{Action, Ask, Call, ClientId, Clients, Server, Unanswered};

use crate::error::CallError;
use crate::input::Reply;
use crate::states::Machine;

#[derive(Default)]
pub(crate) struct Callers {
    /// Single tries, by the numbers of their tickets.
    tries: HashMap<(GroupId, u64), Reply<OutcomeOf<Erased>>>,
    desks: HashMap<GroupId, Desk>,
    /// The next tick of each desk that has a call.
    timers: BTreeSet<(Instant, GroupId)>,
    last_call: u64,
}

/// Where the result of a client's call goes.
pub(crate) enum Caller {
    Command(Reply<AnyResponse>),
    Query(Reply<AnyAnswer>),
}

/// The clients of one group.
#[derive(Default)]
struct Desk {
    clients: Clients,
    /// Those that may have a session.
    known: BTreeSet<ClientId>,
    callers: HashMap<u64, Caller>,
}

impl Callers {
    pub(crate) fn await_ticket(&mut self, group: GroupId, ticket: Ticket, reply: Reply<OutcomeOf<Erased>>) {
        self.tries.insert((group, ticket.0), reply);
    }

    pub(crate) fn begin<S: Machine>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        (ask, caller): (Ask, Caller),
        limit: Span,
    ) {
        self.last_call += 1;
        let (call, desk) = (Call(self.last_call), self.desks.entry(group).or_default());
        desk.callers.insert(call.0, caller);
        if let Ask::Command(client, _) = ask {
            desk.known.insert(client);
        }
        self.at_desk(groups, now, group, |desk, server| desk.clients.begin(now, call, ask, limit, server));
    }

    pub(crate) fn close<S: Machine>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        client: ClientId,
    ) {
        self.at_desk(groups, now, group, |desk, server| {
            desk.known.remove(&client);
            desk.clients.close(client, server);
        });
    }

    pub(super) fn handle_reply<S: Machine>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        ticket: Ticket,
        outcome: OutcomeOf<S>,
    ) {
        let mut outcome = erase_outcome::<S>(outcome);
        // The replica has ended, and may start again. The next try finds out.
        if let Outcome::Refused(refused @ Refused::Stopped) = &mut outcome {
            *refused = Refused::NotLeader(None);
        }
        match self.tries.remove(&(group, ticket.0)) {
            Some(reply) => _ = reply.send(Ok(outcome)),
            None => self.at_desk(groups, now, group, |desk, server| {
                desk.clients.handle_reply(now, ticket, outcome, server)
            }),
        }
    }

    pub(super) fn end_pauses<S: Machine>(&mut self, groups: &mut Groups<S>, now: Instant, group: GroupId) {
        self.at_desk(groups, now, group, |desk, _| desk.clients.end_pauses(now));
    }

    pub(super) fn tick<S: Machine>(&mut self, groups: &mut Groups<S>, now: Instant) {
        while let Some(&(_, group)) = self.timers.first().filter(|(at, _)| *at <= now) {
            self.at_desk(groups, now, group, |Desk { clients, callers, .. }, server| {
                clients.tick(now, &|call| callers.get(&call.0).is_some_and(Caller::is_waiting), server);
            });
        }
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.tries.is_empty() && self.timers.is_empty()
    }

    /// The node has stopped.
    pub(super) fn stop(self) {
        for mut desk in self.desks.into_values() {
            desk.clients.stop();
            desk.answer(&CallError::Stopped);
        }
    }

    fn at_desk<S: Machine>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        act: impl FnOnce(&mut Desk, &mut dyn Server),
    ) {
        let Some(desk) = self.desks.get_mut(&group) else { return };
        desk.clients.next_tick().map(|at| self.timers.remove(&(at, group)));
        let mut server = OneGroup { groups, now, group, refused: Vec::new(), error: CallError::Stopped };
        act(desk, &mut server);
        while let Some((ticket, refused)) = server.refused.pop() {
            desk.clients.handle_reply(now, ticket, Outcome::Refused(refused), &mut server);
        }
        desk.answer(&server.error);
        self.timers.extend(desk.clients.next_tick().map(|at| (at, group)));
        if desk.clients.is_idle() && desk.known.is_empty() {
            self.desks.remove(&group);
        }
    }
}

impl Caller {
    fn is_waiting(&self) -> bool {
        match self {
            Caller::Command(reply) => !reply.is_closed(),
            Caller::Query(reply) => !reply.is_closed(),
        }
    }
}

impl Desk {
    /// Answers the calls that have ended. `stopped` is what [`Refused::Stopped`] stands for.
    fn answer(&mut self, stopped: &CallError) {
        let error = |unanswered| match unanswered {
            Unanswered::Refused(Refused::Stopped) => stopped.clone(),
            Unanswered::Refused(refused) => CallError::Refused(refused),
            Unanswered::Unknown | Unanswered::Ahead(_) => CallError::UnknownOutcome,
        };
        while let Some(action) = self.clients.poll_ended()
            && let Action::Applied(call, _) | Action::Answered(call, _) = action
        {
            match (action, self.callers.remove(&call.0)) {
                (Action::Applied(_, result), Some(Caller::Command(reply))) => {
                    _ = reply.send(result.map_err(error))
                }
                (Action::Answered(_, result), Some(Caller::Query(reply))) => {
                    _ = reply.send(result.map_err(error))
                }
                _ => unreachable!("each call has a caller of its kind"),
            }
        }
    }
}

/// A replica that has left would let each request wait until its time is over.
pub(crate) fn check_member<S: Machine>(groups: &Groups<S>, group: GroupId) -> Result<(), CallError> {
    let has_left =
        groups.replica(group).is_ok_and(|replica| replica.raft().is_outside() && replica.raft().was_member());
    if has_left { Err(CallError::Left(group)) } else { Ok(()) }
}

/// One group, as its clients see it.
struct OneGroup<'a, S: Machine> {
    groups: &'a mut Groups<S>,
    now: Instant,
    group: GroupId,
    /// The tries that no replica has taken. Their tickets count down from the highest number.
    refused: Vec<(Ticket, Refused)>,
    /// Why no further try can succeed.
    error: CallError,
}

impl<S: Machine> OneGroup<'_, S> {
    fn ticket(
        &mut self,
        call: impl FnOnce(&mut Groups<S>, Instant, GroupId) -> Result<Ticket, GroupError>,
    ) -> Ticket {
        let refused = match check_member(self.groups, self.group)
            .and_then(|()| Ok(call(self.groups, self.now, self.group)?))
        {
            Ok(ticket) => return ticket,
            Err(CallError::Group(GroupError::Starting(_))) => Refused::NotLeader(None),
            Err(CallError::Refused(refused)) => refused,
            Err(error) => {
                self.error = error;
                Refused::Stopped
            }
        };
        let ticket = Ticket(u64::MAX - self.refused.len() as u64);
        self.refused.push((ticket, refused));
        ticket
    }
}

impl<S: Machine> Server for OneGroup<'_, S> {
    fn open_session(&mut self) -> Ticket {
        self.ticket(Groups::open_session)
    }

    fn close_session(&mut self, session: SessionId) -> Ticket {
        self.ticket(|groups, now, group| groups.close_session(now, group, session))
    }

    fn propose(&mut self, request: SessionRequest, command: &AnyCommand) -> Result<Ticket, Refused> {
        Ok(self.ticket(|groups, now, group| groups.propose(now, group, Some(request), command.content())))
    }

    fn query(&mut self, query: AnyQuery) -> Ticket {
        self.ticket(|groups, now, group| groups.query(now, group, query.open()))
    }
}

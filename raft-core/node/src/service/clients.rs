//! Clients that apply each command once: they keep a session, number their commands, and try again.
//!
//! ```text
//!   new ──> waits for a session ──> a try is out ──> ended
//!    ^                │                  │
//!    └──── pause <────┴──────────────────┘
//! ```

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use raft_core::replica::erased::{AnyCommand, AnyQuery, Erased};
use raft_core::replica::{Outcome, OutcomeOf, SessionId, SessionRequest, Ticket};
use raft_core::{Instant, Refused, Span};

use super::small_map::SmallMap;
use super::{Answer, Call, ClientId, Inspection, Served, Server, Unanswered};

/// The pause before the second try. It doubles each time.
const PAUSE_MIN: Span = Span::from_millis(5);
const PAUSE_MAX: Span = Span::from_millis(200);

/// What a call sends in each try.
pub(super) enum Request {
    Command(ClientId, AnyCommand),
    Query(AnyQuery),
    /// An entry that changes nothing. Once it is applied here, the state has all that was acknowledged before, and is frozen for a backup.
    Barrier,
}

/// All clients of a replica.
#[derive(Default)]
pub(super) struct Clients {
    clients: SmallMap<ClientId, Client>,
    calls: SmallMap<Call, Tries>,
    tickets: SmallMap<Ticket, Purpose>,
    /// The `wakes_at` of each call.
    timers: SmallMap<(Instant, Call), ()>,
    ended: VecDeque<Served>,
}

enum Client {
    /// With the calls that wait for the session.
    Opening(Vec<Call>),
    Open(Session),
}

struct Session {
    id: SessionId,
    /// The last number that was given out.
    last: u64,
    /// The numbers whose calls have not ended. The cluster keeps their responses.
    open: SmallMap<u64, ()>,
}

enum Purpose {
    Try(Call),
    Open(ClientId),
    Close,
}

/// A call, and what its tries have met.
struct Tries {
    request: Request,
    number: Option<(SessionId, u64)>,
    refused: Refused,
    /// An earlier try may be applied.
    is_uncertain: bool,
    /// The try that is under way, and when it began.
    out: Option<(Ticket, Instant)>,
    pause: Span,
    deadline: Instant,
    /// The end of its pause, or else the deadline.
    wakes_at: Instant,
}

impl Clients {
    pub(super) fn begin(
        &mut self,
        now: Instant,
        call: Call,
        request: Request,
        deadline: Instant,
        server: &mut dyn Server,
    ) {
        let tries = Tries {
            request,
            number: None,
            refused: Refused::TimedOut,
            is_uncertain: false,
            out: None,
            pause: PAUSE_MIN,
            deadline,
            wakes_at: deadline,
        };
        self.calls.insert(call, tries);
        self.timers.insert((deadline, call), ());
        self.send(now, call, server);
    }

    /// Nobody uses a client any more, nor waits for its calls.
    pub(super) fn close(&mut self, client: ClientId, server: &mut dyn Server) {
        if let Some(Client::Open(session)) = self.clients.remove(&client)
            && let Ok(ticket) = server.close_session(session.id)
        {
            self.tickets.insert(ticket, Purpose::Close);
        }
    }

    fn send(&mut self, now: Instant, call: Call, server: &mut dyn Server) {
        let Some(tries) = self.calls.get_mut(&call) else { return };
        let sent = match &tries.request {
            Request::Query(query) => server.query(query.clone()),
            // No session has this id, and a disk that is low still takes the entry.
            Request::Barrier => server.close_session(SessionId(0)),
            Request::Command(client, command) => {
                let known = self.clients.get_mut(client);
                let (session, sequence) = match (tries.number, known) {
                    (Some(number), _) => number,
                    (None, Some(Client::Open(session))) => {
                        session.last += 1;
                        session.open.insert(session.last, ());
                        *tries.number.insert((session.id, session.last))
                    }
                    (None, Some(Client::Opening(waiting))) => return waiting.push(call),
                    (None, None) => {
                        let client = *client;
                        return self.begin_opening(now, call, client, server);
                    }
                };
                let first =
                    session_of(&mut self.clients, *client, session).and_then(|it| it.open.first_key());
                server.propose(SessionRequest { session, sequence, unanswered: first.unwrap_or(0) }, command)
            }
        };
        match sent {
            Ok(ticket) => {
                tries.out = Some((ticket, now));
                self.tickets.insert(ticket, Purpose::Try(call));
            }
            Err(refused) => self.pause(now, call, refused),
        }
    }

    fn begin_opening(&mut self, now: Instant, call: Call, client: ClientId, server: &mut dyn Server) {
        match server.open_session() {
            Ok(ticket) => {
                self.clients.insert(client, Client::Opening([call].into()));
                self.tickets.insert(ticket, Purpose::Open(client));
            }
            Err(refused) => self.pause(now, call, refused),
        }
    }

    /// Frees the nodes that empty maps keep. Returns whether there is no call and no session.
    pub(super) fn shrink_to_fit(&mut self) -> bool {
        if self.calls.is_empty() && self.tickets.is_empty() && self.ended.is_empty() {
            *self = Clients { clients: core::mem::take(&mut self.clients), ..Clients::default() };
            for (_, client) in self.clients.iter_mut() {
                if let Client::Open(session) = client {
                    session.open = SmallMap::default();
                }
            }
            return self.clients.is_empty();
        }
        false
    }

    pub(super) fn is_idle(&self) -> bool {
        self.calls.is_empty()
    }

    /// Gives a call up without an end.
    pub(super) fn take_back(&mut self, call: Call) -> Option<Request> {
        self.remove(call).map(|tries| tries.request)
    }

    pub(super) fn has(&self, ticket: Ticket) -> bool {
        self.tickets.get(&ticket).is_some()
    }

    /// The call that this ticket is a try of.
    pub(super) fn call_of(&self, ticket: Ticket) -> Option<Call> {
        if let Purpose::Try(call) = self.tickets.get(&ticket)? { Some(*call) } else { None }
    }

    pub(super) fn handle_reply(
        &mut self,
        now: Instant,
        ticket: Ticket,
        outcome: OutcomeOf<Erased>,
        server: &mut dyn Server,
    ) {
        match self.tickets.remove(&ticket) {
            Some(Purpose::Try(call)) => self.end_try(now, call, outcome),
            Some(Purpose::Open(client)) => self.end_opening(now, client, &outcome, server),
            Some(Purpose::Close) | None => {}
        }
    }

    fn end_opening(
        &mut self,
        now: Instant,
        client: ClientId,
        outcome: &OutcomeOf<Erased>,
        server: &mut dyn Server,
    ) {
        let waiting = match self.clients.remove(&client) {
            Some(Client::Opening(waiting)) => Some(waiting),
            Some(Client::Open(_)) | None => None,
        };
        let Outcome::Opened(id) = *outcome else {
            return waiting.into_iter().flatten().for_each(|call| self.pause(now, call, refusal(outcome)));
        };
        self.clients.insert(client, Client::Open(Session { id, last: 0, open: SmallMap::default() }));
        match waiting {
            Some(waiting) => waiting.into_iter().for_each(|call| self.send(now, call, server)),
            None => self.close(client, server),
        }
    }

    fn end_try(&mut self, now: Instant, call: Call, outcome: OutcomeOf<Erased>) {
        let Some(tries) = self.calls.get_mut(&call) else { return };
        let took = tries.out.take().map_or(Span(0), |(_, since)| now.since(since));
        let served = match outcome {
            Outcome::Done(response) => Served::Ended(call, Ok(Answer::Response(response))),
            Outcome::ResponseLost(why) => Served::Ended(call, Err(Unanswered::ResponseLost(why))),
            // Only a caller of `propose_in` who names this client's session can have used the number.
            Outcome::Reused => Served::Ended(call, Err(Unanswered::Unknown)),
            Outcome::Answer(answer, _) => Served::Ended(call, Ok(Answer::Answer(answer))),
            Outcome::Opened(_) | Outcome::Closed => Served::Inspect(call, Inspection::Backup),
            Outcome::Expired => {
                if let (Request::Command(client, _), Some((id, _))) = (&tries.request, tries.number.take())
                    && session_of(&mut self.clients, *client, id).is_some()
                {
                    self.clients.remove(client);
                }
                // A new session would not know whether the old one has applied it. And with more clients than `sessions_max`,
                // each new session ends another one: so there is a pause.
                return if tries.is_uncertain {
                    self.fail(call)
                } else {
                    self.pause(now, call, Refused::TimedOut)
                };
            }
            // The next try would be held as long, and the time would end in it. Then its outcome would be unknown.
            Outcome::Refused(busy @ Refused::Busy(_))
                if tries.deadline.since(now).0 < took.0 + took.0 / 2 =>
            {
                tries.refused = busy;
                return self.fail(call);
            }
            Outcome::Lost | Outcome::Refused(_) => return self.pause(now, call, refusal(&outcome)),
            Outcome::Unknown => {
                tries.is_uncertain = true;
                return self.pause(now, call, Refused::TimedOut);
            }
        };
        self.remove(call);
        self.ended.push_back(served);
    }

    /// Plans the next try, unless none can succeed.
    fn pause(&mut self, now: Instant, call: Call, refused: Refused) {
        let Some(tries) = self.calls.get_mut(&call) else { return };
        let may_pass = refused.may_pass();
        tries.refused = refused;
        if !may_pass {
            return self.fail(call);
        }
        let again = now.plus(tries.pause);
        tries.pause = Span(tries.pause.0 * 2).min(PAUSE_MAX);
        self.wake_at(call, again);
    }

    /// There is a new leader, so what the tries have met tells nothing of the next one.
    pub(super) fn end_pauses(&mut self, now: Instant) {
        for (call, tries) in self.calls.iter_mut() {
            tries.pause = PAUSE_MIN;
            if (now..tries.deadline).contains(&tries.wakes_at) {
                self.timers.remove(&(core::mem::replace(&mut tries.wakes_at, now), *call));
                self.timers.insert((now, *call), ());
            }
        }
    }

    fn wake_at(&mut self, call: Call, at: Instant) {
        let Some(tries) = self.calls.get_mut(&call) else { return };
        self.timers.remove(&(tries.wakes_at, call));
        tries.wakes_at = at.min(tries.deadline);
        self.timers.insert((tries.wakes_at, call), ());
    }

    /// Ends a call, although a try may be under way.
    pub(super) fn abandon(&mut self, call: Call, server: &mut dyn Server) {
        if let Some(Tries { request: Request::Command(..), out: Some((ticket, _)), .. }) =
            self.calls.get(&call)
        {
            server.abandon(*ticket);
        }
        self.fail(call);
    }

    fn fail(&mut self, call: Call) {
        let Some(Tries { request, refused, is_uncertain, out, .. }) = self.remove(call) else { return };
        let may_be_applied = matches!(request, Request::Command(..)) && (is_uncertain || out.is_some());
        let error = if may_be_applied { Unanswered::Unknown } else { Unanswered::Refused(refused) };
        self.ended.push_back(Served::Ended(call, Err(error)));
    }

    fn remove(&mut self, call: Call) -> Option<Tries> {
        let tries = self.calls.remove(&call)?;
        self.timers.remove(&(tries.wakes_at, call));
        if let (Request::Command(client, _), Some((id, sequence))) = (&tries.request, tries.number) {
            session_of(&mut self.clients, *client, id).map(|session| session.open.remove(&sequence));
        }
        Some(tries)
    }

    /// Tries again after a pause, and ends the calls whose time is over or for which nobody waits.
    pub(super) fn tick(&mut self, now: Instant, is_awaited: &dyn Fn(Call) -> bool, server: &mut dyn Server) {
        while let Some((_, call)) = self.timers.first_key().filter(|(at, _)| *at <= now) {
            if self.calls.get(&call).expect("each timer has a call").deadline <= now || !is_awaited(call) {
                self.abandon(call, server);
            } else {
                self.wake_at(call, Instant(u64::MAX));
                self.send(now, call, server);
            }
        }
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.timers.first_key().map(|(at, _)| at)
    }

    /// The node stops, and ends all calls.
    pub(super) fn stop(&mut self) {
        self.calls.iter_mut().for_each(|(_, tries)| tries.refused = Refused::Stopped);
        while let Some(call) = self.calls.first_key() {
            self.fail(call);
        }
    }

    pub(super) fn poll_ended(&mut self) -> Option<Served> {
        self.ended.pop_front()
    }
}

/// The session of a client, if it is still this one.
fn session_of(
    clients: &mut SmallMap<ClientId, Client>,
    client: ClientId,
    id: SessionId,
) -> Option<&mut Session> {
    match clients.get_mut(&client)? {
        Client::Open(session) if session.id == id => Some(session),
        Client::Open(_) | Client::Opening(_) => None,
    }
}

fn refusal(outcome: &OutcomeOf<Erased>) -> Refused {
    if let Outcome::Refused(refused) = outcome {
        refused.clone()
    } else if matches!(outcome, Outcome::Lost) {
        Refused::LeaderChanged
    } else {
        Refused::TimedOut
    }
}

//! A session, and the up to three sessions with one peer.
//!
//! ```text
//!   answered an initiation          the answer came          superseded
//!        next  ----first datagram----> current ------------> previous ----unused for 30 s----> gone
//!      receives                     sends, receives          receives
//! ```
//!
//! The responder sends nothing in a new session before it received a datagram in it. So a replayed initiation can't end a live
//! session.
//!
//! One side may have a session that the other side does not have: if the first datagram is lost, the responder discards the
//! session after a while. So the initiator requires an answer in the new session, and silence is measured for each session by
//! itself: datagrams in an older session do not prove that the peer has the newer one.

use raft_core::{Boot, Instant, Span};
use snow::StatelessTransportState;

use super::config::SessionLimits;
use super::datagram::{self, TAG_BYTES, TRANSPORT_AT};
use super::dropped::Dropped;
use super::window::Window;

/// A superseded session is discarded this long after its last datagram.
const OVERLAP: Span = Span::from_millis(30_000);
/// The responder discards a new session after this time if no datagram arrives in it.
const UNCONFIRMED: Span = Span::from_millis(10_000);

/// How a session began.
pub(crate) struct Origin {
    /// This member's index of the session. The peer's datagrams contain it.
    pub(crate) local: u32,
    /// The peer's index of the session. Datagrams to the peer contain it.
    pub(crate) remote: u32,
    /// The peer's boot.
    pub(crate) boot: Boot,
    /// Whether this member began it.
    pub(crate) initiator: bool,
    /// The mark of the cluster secret that it was made with.
    pub(crate) secret: u64,
    /// A random number that moves the time of renewal, so that the sessions of a cluster don't all end at once.
    pub(crate) jitter: u64,
}

/// Keys for both directions between two boots of two members.
pub(crate) struct Session {
    transport: StatelessTransportState,
    pub(crate) origin: Origin,
    established: Instant,
    /// When, and after how many datagrams, the handshake for the next session begins.
    rekey_at: Instant,
    rekey_count: u64,
    reject_at: Instant,
    reject_count: u64,
    /// The counter of the next datagram sent.
    sent: u64,
    window: Window,
    /// When the last authentic datagram arrived; at first, when the session began.
    heard: Instant,
    /// The older session in which the peer had already sent datagrams when it began this one. So the two handshakes did not
    /// cross.
    succeeds: Option<u32>,
    /// When the first datagram that needs an answer was sent after the last received one.
    unanswered: Option<Instant>,
}

impl Session {
    pub(crate) fn new(
        transport: StatelessTransportState,
        origin: Origin,
        now: Instant,
        limits: &SessionLimits,
    ) -> Session {
        // The initiator begins the next session too, somewhat early. The responder does it only if the initiator does not.
        let midway = |rekey: u64, reject: u64| rekey + (reject - rekey) / 2;
        let (rekey_age, rekey_count) = if origin.initiator {
            (limits.rekey_age.0 - origin.jitter % (limits.rekey_age.0 / 16 + 1), limits.rekey_count)
        } else {
            (midway(limits.rekey_age.0, limits.reject_age.0), midway(limits.rekey_count, limits.reject_count))
        };
        Session {
            transport,
            origin,
            established: now,
            rekey_at: now.plus(Span(rekey_age)),
            rekey_count,
            reject_at: now.plus(limits.reject_age),
            reject_count: limits.reject_count,
            sent: 0,
            window: Window::new(),
            heard: now,
            succeeds: None,
            unanswered: None,
        }
    }

    pub(crate) fn age(&self, now: Instant) -> Span {
        now.since(self.established)
    }

    /// Whether it has ended.
    fn is_over(&self, now: Instant) -> bool {
        now >= self.reject_at || self.sent >= self.reject_count
    }

    /// When the handshake for the next session is due.
    pub(crate) fn rekey_at(&self, now: Instant, secret: u64) -> Instant {
        if self.sent >= self.rekey_count || self.origin.secret != secret { now } else { self.rekey_at }
    }

    /// Since when this member waits for an answer in this session.
    pub(crate) fn unanswered(&self) -> Option<Instant> {
        self.unanswered
    }

    /// Seals a payload, and returns the whole datagram. An empty datagram needs no answer, except the one that confirms the
    /// session.
    pub(crate) fn seal(&mut self, now: Instant, payload: &[u8]) -> Vec<u8> {
        let counter = self.sent;
        self.sent += 1;
        let confirms = self.origin.initiator && !self.window.has_accepted();
        if confirms || !payload.is_empty() {
            self.unanswered.get_or_insert(now);
        }
        let mut bytes = datagram::transport(self.origin.remote, counter, payload.len() + TAG_BYTES);
        let written = self.transport.write_message(counter, payload, &mut bytes[TRANSPORT_AT..]);
        assert_eq!(written, Ok(payload.len() + TAG_BYTES), "a datagram's payload is within Noise's limit");
        bytes
    }

    /// Opens a sealed payload of the peer. Returns its length, and whether its counter is the greatest so far.
    fn open(&mut self, counter: u64, sealed: &[u8], opened: &mut [u8]) -> Result<(usize, bool), Dropped> {
        if counter >= self.reject_count {
            return Err(Dropped::TooOld);
        }
        self.window.check(counter)?;
        let bytes = self.transport.read_message(counter, sealed, opened).map_err(|_| Dropped::BadTag)?;
        Ok((bytes, self.window.accept(counter)))
    }
}

/// The result of opening an authentic datagram.
pub(crate) struct Opened {
    /// Bytes of the payload.
    pub(crate) bytes: usize,
    /// The sender's boot.
    pub(crate) boot: Boot,
    /// Whether its counter is the greatest so far in this session.
    pub(crate) greatest: bool,
    /// Whether it was the first datagram in a session that the peer began. It completes the handshake.
    pub(crate) confirmed: bool,
}

/// The sessions with one peer.
#[derive(Default)]
pub(crate) struct Sessions {
    next: Option<Session>,
    current: Option<Session>,
    previous: Option<Session>,
}

impl Sessions {
    /// The session for sending.
    pub(crate) fn current(&self) -> Option<&Session> {
        self.current.as_ref()
    }

    pub(crate) fn current_mut(&mut self) -> Option<&mut Session> {
        self.current.as_mut()
    }

    pub(crate) fn owns(&self, local: u32) -> bool {
        [&self.next, &self.current, &self.previous]
            .into_iter()
            .flatten()
            .any(|session| session.origin.local == local)
    }

    /// Adds a session that the peer began. It only receives until its first datagram arrives.
    pub(crate) fn offer(&mut self, mut session: Session) {
        let heard = self.current.as_ref().filter(|current| current.window.has_accepted());
        session.succeeds = heard.map(|current| current.origin.local);
        self.forget_before(session.origin.boot);
        self.next = Some(session);
    }

    /// Adds a session after a datagram of the peer proved that the peer has it. It becomes the session for sending, unless a
    /// session that crossed it is preferred.
    ///
    /// Two members may begin handshakes at the same time, and get two sessions. Both then send in the session that the smaller
    /// member began:
    ///
    /// 1. At the larger member, the smaller member's session always comes second: if it comes first, the larger member drops its
    ///    own handshake. The second session becomes the one for sending.
    /// 2. At the smaller member, the sessions come in any order. It prefers its own session, but only after the peer sent a
    ///    datagram in it: until then, the peer may not have the session.
    /// 3. If the peer had already sent in the smaller member's session when it began the other one, the two did not cross. The
    ///    other one is the next session, and becomes the one for sending.
    pub(crate) fn adopt(&mut self, session: Session, now: Instant, own_is_smaller: bool) {
        self.forget_before(session.origin.boot);
        if self.current.as_ref().is_some_and(|held| prefers(held, &session, now, own_is_smaller)) {
            self.previous = Some(session);
        } else {
            self.previous = self.current.replace(session).or(self.previous.take());
        }
    }

    /// Discards all sessions of the peer's earlier boots: the peer has lost them, and their datagrams are old.
    fn forget_before(&mut self, boot: Boot) {
        for slot in [&mut self.next, &mut self.current, &mut self.previous] {
            slot.take_if(|held| held.origin.boot < boot);
        }
    }

    /// Opens a datagram in the session that it names.
    pub(crate) fn open(
        &mut self,
        now: Instant,
        (local, counter, sealed): (u32, u64, &[u8]),
        own_is_smaller: bool,
        opened: &mut [u8],
    ) -> Result<Opened, Dropped> {
        let named =
            |slot: &Option<Session>| slot.as_ref().is_some_and(|session| session.origin.local == local);
        let confirmed = named(&self.next);
        let superseded = named(&self.previous);
        let slot = [&mut self.next, &mut self.current, &mut self.previous]
            .into_iter()
            .flatten()
            .find(|session| session.origin.local == local);
        let Some(session) = slot.filter(|session| !session.is_over(now)) else {
            return Err(Dropped::WrongSession);
        };
        let (bytes, greatest) = session.open(counter, sealed, opened)?;
        session.heard = now;
        session.unanswered = None;
        let boot = session.origin.boot;
        if confirmed && let Some(session) = self.next.take() {
            self.adopt(session, now, own_is_smaller);
        } else if superseded
            && let (Some(previous), Some(current)) = (&self.previous, &self.current)
            && prefers(previous, current, now, own_is_smaller)
        {
            std::mem::swap(&mut self.previous, &mut self.current);
        }
        Ok(Opened { bytes, boot, greatest, confirmed })
    }

    /// Discards sessions that have ended.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.next.take_if(|next| next.is_over(now) || now >= next.established.plus(UNCONFIRMED));
        self.current.take_if(|current| current.is_over(now));
        self.previous.take_if(|previous| previous.is_over(now) || now >= previous.heard.plus(OVERLAP));
    }

    /// The earliest time at which one of the sessions ends.
    pub(crate) fn expires_at(&self) -> Option<Instant> {
        let next = self.next.as_ref().map(|next| next.reject_at.min(next.established.plus(UNCONFIRMED)));
        let current = self.current.as_ref().map(|current| current.reject_at);
        let previous =
            self.previous.as_ref().map(|previous| previous.reject_at.min(previous.heard.plus(OVERLAP)));
        [next, current, previous].into_iter().flatten().min()
    }
}

/// Whether to send in an older session although there is a newer one: see [`Sessions::adopt`].
fn prefers(held: &Session, newcomer: &Session, now: Instant, own_is_smaller: bool) -> bool {
    own_is_smaller
        && held.origin.initiator
        && !newcomer.origin.initiator
        && held.window.has_accepted()
        && newcomer.succeeds != Some(held.origin.local)
        && !held.is_over(now)
}

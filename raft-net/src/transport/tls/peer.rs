//! The state of one peer: its connections, the call under way, and the payloads that wait for a connection.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

use raft_core::{Instant, Member, Span};

use super::greeting::{Greeted, Greeting};
use super::handshakes::{Call, Handshakes};
use super::link::{Caller, End, Link};
use super::refusals::Refusals;
use crate::clock::is_due;
use crate::secure::{Connection, ConnectionState, Traffic};
use crate::transport::Inbox;

/// The most payloads that wait for a connection. The oldest is dropped first, since Raft sends important messages again.
const WAITING_MAX: usize = 32;
/// The pause before the next call. It doubles with each call that fails.
const RETRY_MIN: Span = Span::from_millis(50);
const RETRY_MAX: Span = Span::from_millis(800);
/// The shortest time between two warnings of a peer's handshakes.
const WARN_EVERY: Span = Span::from_millis(60_000);

pub(super) struct PeerState {
    pub(super) member: Member,
    address: SocketAddr,
    /// Invariant: at most one of each [`Caller`], all with one boot of the peer, the newest last. Payloads go to the newest: an
    /// older one may be half open. If both sides call at once, both connections stay, so the sides need not agree on one.
    links: Vec<Link>,
    call: Option<Call>,
    /// Calls since the last connection.
    attempts: u32,
    call_at: Instant,
    warn_at: Instant,
    waiting: VecDeque<Vec<u8>>,
    pub(super) traffic: Traffic,
}

impl PeerState {
    pub(super) fn new(member: Member, address: SocketAddr) -> PeerState {
        PeerState {
            member,
            address,
            links: Vec::new(),
            call: None,
            attempts: 0,
            call_at: Instant(0),
            warn_at: Instant(0),
            waiting: VecDeque::new(),
            traffic: Traffic::default(),
        }
    }

    /// The next call goes to this address, at once. A connection that works stays.
    pub(super) fn set_address(&mut self, address: SocketAddr) {
        if address != self.address && !address.ip().is_unspecified() {
            (self.address, self.call, self.call_at) = (address, None, Instant(0));
        }
    }

    pub(super) fn send(&mut self, now: Instant, payload: &[u8], queue_bytes_max: usize) {
        match self.links.last_mut() {
            Some(link) if link.queued_bytes() + payload.len() > queue_bytes_max => self.traffic.unsent += 1,
            Some(link) => link.queue(now, payload, &mut self.traffic),
            None => {
                if self.waiting.len() == WAITING_MAX {
                    self.waiting.pop_front();
                    self.traffic.unsent += 1;
                }
                self.waiting.push_back(payload.to_vec());
            }
        }
    }

    pub(super) fn write(&mut self, context: &mut Context<'_>) {
        self.links.iter_mut().for_each(|link| link.write(context));
    }

    /// Takes a call of the peer, and answers its greeting.
    pub(super) fn accept(&mut self, now: Instant, greeted: Greeted, own: Greeting) {
        self.add(now, Link::new(now, greeted, Caller::Peer, own.encode()));
    }

    /// Begins a call if one is due, and takes its result.
    pub(super) fn poll_call(
        &mut self,
        context: &mut Context<'_>,
        now: Instant,
        handshakes: &Handshakes,
        inbox: &mut Inbox,
    ) {
        if self.next_call().is_some_and(|at| at <= now) {
            self.call = Some(handshakes.call(self.member, self.address));
            self.attempts = self.attempts.saturating_add(1);
            self.traffic.initiations += 1;
        }
        let Some(Poll::Ready(result)) = self.call.as_mut().map(|call| call.as_mut().poll(context)) else {
            return;
        };
        self.call = None;
        match result {
            Ok(greeted) => self.add(now, Link::new(now, greeted, Caller::Own, Vec::new())),
            Err(error) => {
                if error.kind() == io::ErrorKind::ConnectionRefused {
                    inbox.note_gone(self.member);
                }
                self.note_call_failed(now, &error);
            }
        }
    }

    /// Reads and writes, and discards the connections that have ended.
    pub(super) fn poll_links(
        &mut self,
        context: &mut Context<'_>,
        now: Instant,
        inbox: &mut Inbox,
        refusals: &mut Refusals,
    ) {
        self.links.retain_mut(|link| {
            let Err(end) = link.poll(context, now, inbox, &mut self.traffic) else { return true };
            match end {
                End::Refused(reason) => {
                    tracing::debug!(peer = %self.member, ?reason, "a connection is closed");
                    refusals.count(reason);
                }
                End::Broken(error) => tracing::debug!(peer = %self.member, %error, "a connection broke"),
            }
            self.call_at = now.plus(RETRY_MIN);
            false
        });
    }

    /// When there is work, even if no socket has any.
    pub(super) fn due_at(&self) -> Option<Instant> {
        self.links.iter().map(Link::due_at).chain(self.next_call()).min()
    }

    pub(super) fn connection(&self, now: Instant) -> Connection {
        let (address, state) = match self.links.last() {
            Some(link) => (
                link.address,
                ConnectionState::Connected { boot: link.peer.boot, age: now.since(link.since) },
            ),
            None => (self.address, ConnectionState::Connecting),
        };
        Connection { member: self.member, address, state, attempts: self.attempts, traffic: self.traffic }
    }

    fn next_call(&self) -> Option<Instant> {
        let is_wanted = self.links.is_empty() && self.call.is_none() && !self.address.ip().is_unspecified();
        is_wanted.then_some(self.call_at)
    }

    fn add(&mut self, now: Instant, mut link: Link) {
        self.links.retain(|old| old.caller != link.caller && old.peer.boot == link.peer.boot);
        for payload in std::mem::take(&mut self.waiting) {
            link.queue(now, &payload, &mut self.traffic);
        }
        self.links.push(link);
        self.attempts = 0;
        self.traffic.handshakes += 1;
    }

    fn note_call_failed(&mut self, now: Instant, error: &io::Error) {
        let doublings = self.attempts.saturating_sub(1).min(16);
        self.call_at = now.plus(Span((RETRY_MIN.0 << doublings).min(RETRY_MAX.0)));
        let (peer, address) = (self.member, self.address);
        // Errors of TLS have this kind. The others mean that the peer is down, or does not know this member yet.
        if error.kind() == io::ErrorKind::InvalidData && is_due(&mut self.warn_at, now, WARN_EVERY) {
            tracing::warn!(%peer, %address, %error, "the TLS handshake fails; check the address, and the certificates, authorities and clocks of both nodes");
        } else {
            tracing::debug!(%peer, %address, %error, "a call failed");
        }
    }
}

//! The listener and the peers of one node.
//!
//! Architecture Invariant: no task runs a connection. The event loop polls each one, so dropping the endpoint frees the port and
//! ends all sending at once.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};

use raft_core::{Instant, Member, Span};
use tokio::net::{TcpListener, TcpSocket};

use super::Holder;
use super::greeting::{Greeted, Greeter, Greeting};
use super::handshakes::{Handshake, Handshakes};
use super::link::PAYLOAD_BYTES_MAX;
use super::peer::PeerState;
use super::refusals::{Refusal, Refusals};
use crate::alarm::Alarm;
use crate::clock::Clock;
use crate::error::StartError;
use crate::secure::{Connection, PEERS_MAX, Peer, SecureError, Traffic};
use crate::transport::{Endpoint, Figures, Inbox, Opening};

/// The most handshakes of callers. With so many, the oldest gives way, so that idle sockets do not lock members out.
const ANSWERS_MAX: usize = 64;
/// The most callers that wait in the kernel.
const BACKLOG: u32 = 128;
/// The pause after the listener has failed, as it does when the process has too many open files.
const ACCEPT_PAUSE: Span = Span::from_millis(100);
/// The least limit of the unsent bytes of a connection.
const QUEUE_BYTES_MIN: usize = 1 << 20;

pub(super) struct Connections {
    own: Greeting,
    listener: TcpListener,
    /// No caller is accepted before this time.
    paused_until: Option<Instant>,
    handshakes: Handshakes,
    /// The handshakes of callers, oldest first. At most [`ANSWERS_MAX`].
    answers: VecDeque<Handshake<Result<Option<Greeted>, Refusal>>>,
    /// At most [`PEERS_MAX`].
    peers: Vec<PeerState>,
    /// The place of the peer that was read first in the last round. It moves on, so that a busy peer starves no other.
    first: usize,
    queue_bytes_max: usize,
    clock: Clock,
    alarm: Alarm,
    refusals: Refusals,
    /// The counts of peers that have left the table.
    former: Figures,
}

impl Connections {
    pub(super) fn open(holder: Holder, opening: &Opening) -> Result<Connections, StartError> {
        let Opening { member, boot, cluster, listen: address, .. } = *opening;
        let listener = listen(address).map_err(|error| {
            StartError::System(format!(
                "can't listen on TCP {address}: {error}; use an address of this machine that no other process has"
            ))
        })?;
        let own = Greeting { member, boot };
        let handshakes =
            Handshakes::start(Greeter { holder, cluster, own, responder: opening.responder.clone() })
                .map_err(|error| StartError::System(format!("no thread for handshakes: {error}")))?;
        let clock = Clock::start();
        let mut connections = Connections {
            own,
            listener,
            paused_until: None,
            handshakes,
            answers: VecDeque::new(),
            peers: Vec::new(),
            first: 0,
            queue_bytes_max: opening.message_bytes_max.saturating_mul(2).max(QUEUE_BYTES_MIN),
            clock,
            alarm: Alarm::new(),
            refusals: Refusals::default(),
            former: Figures::default(),
        };
        connections.replace_peers(&opening.peers).map_err(StartError::Secure)?;
        Ok(connections)
    }

    fn replace_peers(&mut self, peers: &[Peer]) -> Result<(), SecureError> {
        if peers.len() > PEERS_MAX {
            return Err(SecureError::TooManyPeers { peers: peers.len() });
        }
        let mut before = std::mem::take(&mut self.peers);
        for peer in peers {
            let known = before.iter().position(|known| known.member == peer.member);
            let mut state =
                known.map_or_else(|| PeerState::new(peer.member, peer.address), |it| before.swap_remove(it));
            state.set_address(peer.address);
            self.peers.push(state);
        }
        before.iter().for_each(|gone| add(&mut self.former, &gone.traffic));
        Ok(())
    }

    /// Takes the handshakes of callers that have ended.
    fn poll_answers(&mut self, context: &mut Context<'_>, now: Instant) {
        self.answers.retain_mut(|answer| {
            let Poll::Ready(result) = Pin::new(answer).poll(context) else { return true };
            match result {
                Ok(Ok(None)) => {}
                Ok(Ok(Some(greeted))) => {
                    match self.peers.iter_mut().find(|peer| peer.member == greeted.greeting.member) {
                        Some(peer) => peer.accept(now, greeted, self.own),
                        None => self.refusals.count(Refusal::UnknownPeer),
                    }
                }
                Ok(Err(reason)) => self.refusals.count(reason),
                Err(error) if error.is_cancelled() => self.refusals.count(Refusal::RateLimited),
                Err(_) => self.refusals.count(Refusal::BadHandshake),
            }
            false
        });
    }

    /// Begins the handshakes of new callers.
    fn poll_listener(&mut self, context: &mut Context<'_>, now: Instant, inbox: &mut Inbox) {
        self.paused_until = self.paused_until.filter(|until| now < *until);
        while self.paused_until.is_none() && self.answers.len() < ANSWERS_MAX {
            match self.listener.poll_accept(context) {
                Poll::Ready(Ok((socket, _))) => {
                    self.answers.push_back(self.handshakes.answer(socket));
                    // The next poll registers for its end.
                    context.waker().wake_by_ref();
                }
                Poll::Ready(Err(error)) => {
                    self.paused_until = Some(now.plus(ACCEPT_PAUSE));
                    inbox.note_error(error);
                }
                Poll::Pending => return,
            }
        }
        // Its place is free only after its socket is closed, so the limit holds for open files too.
        if self.answers.len() == ANSWERS_MAX {
            self.answers[0].abort();
        }
    }

    fn poll_timer(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let due = self.peers.iter().filter_map(PeerState::due_at).chain(self.paused_until).min();
        let Some(wake) = due.map(|due| self.clock.when(due)) else { return Poll::Pending };
        self.alarm.ring_by(wake);
        self.alarm.poll(context)
    }
}

impl Endpoint for Connections {
    fn payload_bytes_max(&self) -> usize {
        PAYLOAD_BYTES_MAX
    }

    fn send(&mut self, to: Member, payload: &[u8]) {
        if let Some(peer) = self.peers.iter_mut().find(|peer| peer.member == to) {
            peer.send(self.clock.now(), payload, self.queue_bytes_max);
        }
    }

    fn flush(&mut self) {
        // The event loop polls before it waits. That writes again, with its own waker.
        let mut context = Context::from_waker(Waker::noop());
        self.peers.iter_mut().for_each(|peer| peer.write(&mut context));
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>> {
        let now = self.clock.now();
        self.poll_answers(context, now);
        self.first = (self.first + 1).checked_rem(self.peers.len()).unwrap_or(0);
        let (before, after) = self.peers.split_at_mut(self.first);
        for peer in after.iter_mut().chain(before) {
            peer.poll_call(context, now, &self.handshakes, inbox);
            peer.poll_links(context, now, inbox, &mut self.refusals);
        }
        // Strangers come last: the runtime grants a task only so many operations in one turn.
        self.poll_listener(context, now, inbox);
        let is_due = self.poll_timer(context).is_ready();
        if is_due || inbox.has_news() { Poll::Ready(Ok(())) } else { Poll::Pending }
    }

    fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        self.replace_peers(peers).map_err(io::Error::other)
    }

    fn connections(&self) -> Vec<Connection> {
        let now = self.clock.now();
        self.peers.iter().map(|peer| peer.connection(now)).collect()
    }

    fn figures(&self) -> Figures {
        let mut figures = Figures { dropped: self.refusals.all(), ..self.former };
        self.peers.iter().for_each(|peer| add(&mut figures, &peer.traffic));
        figures
    }
}

fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }?;
    // The connections of the last boot keep the port for a minute after their end.
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

fn add(figures: &mut Figures, traffic: &Traffic) {
    figures.datagrams_in += traffic.opened;
    figures.datagrams_out += traffic.sealed;
    figures.datagrams_unsent += traffic.unsent;
}

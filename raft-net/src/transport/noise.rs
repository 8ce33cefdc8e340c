//! The default transport: the sessions of [`secure`](crate::secure) on the socket of [`udp`](crate::udp).

mod handshakes;
mod probes;
mod sending;

use std::io;
use std::sync::Arc;
use std::task::{Context, Poll};

use raft_core::{ConfigError, Epoch, Instant, Member, Span};

use self::handshakes::Handshakes;
use self::probes::{PROBE, Probes};
use self::sending::Sending;
use super::inquiry::Responder;
use super::{Endpoint, Figures, Inbox, Opening, Transport};
use crate::alarm::Alarm;
use crate::clock::Clock;
use crate::error::StartError;
use crate::secure::{Connection, Peer, Secure, SecureConfig, SessionLimits, Transmit};
use crate::udp::{BufferBytes, UdpTransport};

/// The most datagrams sent in one burst. A message of a megabyte is a thousand datagrams, and most receivers' buffers have no
/// room for so many.
const BURST_MAX: usize = 256;

/// The pause after a full burst, so that receivers can keep up.
const PAUSE: Span = Span::from_millis(1);

/// The default transport, which [`Node::start`](crate::Node::start) uses: UDP with Noise encryption. It takes its keys
/// from the data directory, and its settings from the [`NodeConfig`](crate::NodeConfig).
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Noise;

impl Transport for Noise {
    fn open(self, opening: Opening) -> Result<Box<dyn Endpoint>, StartError> {
        if opening.secrets.other.iter().chain([&opening.secrets.current]).any(|secret| secret.is_none()) {
            let rule =
                "must be real ones on Noise: call ClusterSecret::generate, or start on another transport";
            return Err(StartError::Config(ConfigError { setting: "secrets", rule }));
        }
        let clock = Clock::start();
        let config = SecureConfig {
            own: opening.member,
            boot: opening.boot,
            cluster: opening.cluster,
            // Members of all epochs have sessions: those that come back from an earlier one learn that it is over.
            epoch: Epoch(0),
            key: opening.key,
            secrets: opening.secrets,
            peers: opening.peers,
            datagram_bytes_max: opening.datagram_bytes_max,
            limits: SessionLimits::default(),
        };
        let secure = Secure::with_jobs(config, clock.now()).map_err(StartError::Secure)?;
        let bytes = opening.socket_buffer_bytes;
        let mut udp = UdpTransport::bind(opening.listen, BufferBytes { send: bytes, receive: bytes })
            .map_err(StartError::Socket)?;
        udp.watch_icmp();
        let buffers = udp.buffers();
        if buffers.are_clamped() {
            tracing::warn!(%buffers, "the kernel grants less than was asked for; raise net.core.rmem_max and wmem_max");
        }
        let handshakes = Handshakes::start()
            .map_err(|error| StartError::System(format!("no thread for handshakes: {error}")))?;
        Ok(Box::new(Sessions {
            secure,
            udp,
            handshakes,
            clock,
            probes: Probes::new(opening.listen.ip()),
            responder: opening.responder,
            alarm: Alarm::new(),
            outbox: Vec::new(),
            paused_until: None,
            sending: Sending::default(),
            figures: Figures::default(),
        }))
    }
}

struct Sessions {
    secure: Secure,
    udp: UdpTransport,
    handshakes: Handshakes,
    clock: Clock,
    probes: Probes,
    responder: Arc<Responder>,
    /// Rings by the time that a flush has work of its own.
    alarm: Alarm,
    /// Stored only to reuse its capacity.
    outbox: Vec<Transmit>,
    /// No datagram is sent before this time.
    paused_until: Option<Instant>,
    sending: Sending,
    /// The sessions count their dropped datagrams themselves.
    figures: Figures,
}

impl Endpoint for Sessions {
    fn payload_bytes_max(&self) -> usize {
        self.secure.payload_bytes_max()
    }

    fn send(&mut self, to: Member, payload: &[u8]) {
        if let Err(error) = self.secure.seal(self.clock.now(), to, payload) {
            tracing::debug!(%error, "a payload can't be sent");
        }
    }

    fn flush(&mut self) {
        let now = self.clock.now();
        if self.secure.next_tick().is_some_and(|due| due <= now) {
            self.secure.tick(now);
        }
        while let Some(job) = self.secure.poll_job() {
            self.handshakes.run(job);
        }
        if self.paused_until.is_none_or(|until| until <= now) {
            self.send_burst();
        }
        let next = self.secure.next_tick().into_iter().chain(self.paused_until).min();
        self.alarm.ring_by(self.clock.when(next.unwrap_or(Instant(u64::MAX))));
    }

    fn poll_receive(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) -> Poll<io::Result<()>> {
        self.probes.poll(context, inbox, &mut self.udp);
        if let Poll::Ready(result) = self.handshakes.poll_next(context) {
            let (computed, took) = result.ok_or_else(|| io::Error::other("the thread of handshakes died"))?;
            self.secure.handle_computed(self.clock.now(), computed, took);
            inbox.went_back = self.secure.poll_went_back();
            return Poll::Ready(Ok(()));
        }
        let mut answers = Vec::new();
        let received = self.udp.poll_recv(context, |from, datagram| {
            self.figures.datagrams_in += 1;
            if let Some(answer) = self.responder.answer(datagram) {
                answers.push(Transmit { address: from, datagram: answer });
            } else if datagram != PROBE
                && let Ok(Some(received)) = self.secure.handle_datagram(self.clock.now(), from, datagram)
            {
                inbox.push_of_boot(received.from, Some(received.boot), received.payload);
            }
        });
        if !answers.is_empty() {
            self.udp.try_send_all(&answers);
        }
        match received {
            Poll::Ready(Ok(_)) => {}
            // This socket may be fine: the error may be an unreachable port of a peer, for example.
            Poll::Ready(Err(error)) => inbox.note_error(error),
            Poll::Pending if inbox.has_news() => {}
            Poll::Pending => return self.alarm.poll(context).map(Ok),
        }
        Poll::Ready(Ok(()))
    }

    fn probe(&mut self, peer: Member) {
        if let Some(connection) = self.secure.connections().iter().find(|it| it.member == peer) {
            self.probes.begin(peer, connection.address, &mut self.udp);
        }
    }

    fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        self.secure.set_peers(self.clock.now(), peers.to_vec()).map_err(io::Error::other)
    }

    fn connections(&self) -> Vec<Connection> {
        self.secure.connections()
    }

    fn figures(&self) -> Figures {
        let datagrams_unsent = self.figures.datagrams_unsent + self.secure.overflowed();
        Figures { dropped: self.secure.dropped().collect(), datagrams_unsent, ..self.figures }
    }
}

impl Sessions {
    /// Hands one burst of datagrams to the kernel. If the kernel has no room for a datagram, it is lost.
    fn send_burst(&mut self) {
        self.outbox.extend(std::iter::from_fn(|| self.secure.poll_transmit()).take(BURST_MAX));
        if self.outbox.is_empty() {
            self.paused_until = None;
            return;
        }
        let report = self.udp.try_send_all(&self.outbox);
        let now = self.clock.now();
        self.sending.note(now, &report);
        self.figures.datagrams_out += report.sent as u64;
        self.figures.datagrams_unsent += (report.would_block + report.too_large + report.failed) as u64;
        self.paused_until = (self.outbox.len() == BURST_MAX).then(|| now.plus(PAUSE));
        self.outbox.clear();
    }
}

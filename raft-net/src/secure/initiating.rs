//! The handshakes that this member begins.

use std::net::SocketAddr;

use raft_core::Span;

use super::datagram::{self, Hello, Welcome};
use super::dropped::Dropped;
use super::handshake::{Initiating, Local};
use super::peer::{PeerState, Pending};
use super::session::{Origin, Session};
use super::{Secure, TRANSMITS_MAX, Transmit, WentBack};

impl Secure {
    /// Begins a handshake with a peer, if one is due.
    pub(super) fn initiate_if_due(&mut self, place: usize) {
        let due = self.peers[place].initiation_at(self.now, self.secrets.current.mark);
        if due > self.now || self.transmits.len() >= TRANSMITS_MAX {
            return;
        }
        let jitter = self.randomness.number().unwrap_or(self.initiations);
        let address = self.peers[place].initiation_address();
        self.peers[place].note_initiation(self.now, jitter);
        let Some(address) = address else { return };
        // If there are no random numbers now, a later attempt begins the handshake.
        let Some(local) = self.free_index() else { return };
        let (secret, peer) = (&self.secrets.current, &mut self.peers[place]);
        let (key, psk) = (self.config.key.clone(), secret.psk.clone());
        let own = Local { key, prologue: self.prologue, psk, randomness: self.randomness.fork() };
        self.initiations += 1;
        let (from, boot, public) = (self.config.own, self.config.boot, peer.peer.public);
        let hello = Hello { from, boot, number: self.initiations, to: peer.peer.member };
        let (mac_key, patience) = (secret.mac_key_of(&self.config, &public), peer.retry_at.since(self.now));
        peer.pending = Some(Pending { local, initiating: None, secret: secret.mark, known: peer.newest.0 });
        let begin = move || {
            let (initiating, noise) = Initiating::begin(&own, &public, hello).ok()?;
            Some((initiating, Transmit { address, datagram: datagram::initiation(local, &noise, &mac_key) }))
        };
        // No datagram has come in, so none is dropped.
        let _ = self.compute(begin, move |secure, begun, allowance| {
            secure.send_initiation(local, begun, Span(patience.0 + allowance.0));
            Ok(())
        });
    }

    fn send_initiation(&mut self, local: u32, begun: Option<(Initiating, Transmit)>, patience: Span) {
        // The peer's own handshake may have been quicker.
        let Some(place) = self.awaiting(local) else { return };
        let peer = &mut self.peers[place];
        peer.retry_at = peer.retry_at.max(self.now.plus(patience));
        match (&mut peer.pending, begun) {
            (Some(pending), Some((initiating, transmit))) if self.transmits.len() < TRANSMITS_MAX => {
                pending.initiating = Some(initiating);
                self.transmits.push_back(transmit);
            }
            (pending, _) => *pending = None,
        }
    }

    pub(super) fn handle_response(
        &mut self,
        from: SocketAddr,
        datagram: &[u8],
        (sender, receiver): (u32, u32),
        noise: &[u8],
    ) -> Result<(), Dropped> {
        let place = self.awaiting(receiver).ok_or(Dropped::WrongSession)?;
        let secret = self.secrets.of_handshake(datagram).ok_or(Dropped::BadMac)?.mark;
        let pending = self.peers[place].pending.as_mut().filter(|pending| pending.secret == secret);
        let pending = pending.ok_or(Dropped::BadHandshake)?;
        // Another copy of the answer is being read.
        let mut initiating = pending.initiating.take().ok_or(Dropped::WrongSession)?;
        let noise = noise.to_vec();
        let read = move || (initiating.read(&noise), initiating);
        self.compute(read, move |secure, read, _| secure.finish(from, (sender, receiver), read))
    }

    fn finish(
        &mut self,
        from: SocketAddr,
        (sender, local): (u32, u32),
        (read, initiating): (Result<Welcome, Dropped>, Initiating),
    ) -> Result<(), Dropped> {
        let place = self.awaiting(local).ok_or(Dropped::WrongSession)?;
        let own_is_smaller = self.own_is_smaller_than(self.peers[place].peer.member);
        let peer = &mut self.peers[place];
        let pending = peer.pending.take().ok_or(Dropped::WrongSession)?;
        let read = read.and_then(|welcome| {
            if welcome.from != peer.peer.member {
                return Err(Dropped::WrongIdentity);
            }
            // The peer answered after this member had seen the higher boot, so this is not an old message: its disk was set back. The core
            // tells it so, and that needs a session.
            if welcome.boot < pending.known {
                self.went_back =
                    Some(WentBack { member: welcome.from, known: pending.known, seen: welcome.boot });
                return Ok(welcome.boot);
            }
            if welcome.boot < peer.newest.0 { Err(Dropped::OldBoot) } else { Ok(welcome.boot) }
        });
        let boot = match read {
            Ok(boot) => boot,
            Err(reason) => {
                // The right answer may still come.
                peer.pending = Some(Pending { initiating: Some(initiating), ..pending });
                return Err(reason);
            }
        };
        let transport = initiating.finish()?;
        let jitter = self.randomness.number().unwrap_or(0);
        let origin = Origin { local, remote: sender, boot, initiator: true, secret: pending.secret, jitter };
        let session = Session::new(transport, origin, self.now, &self.config.limits);
        peer.newest = peer.newest.max((boot, 0));
        peer.address = from;
        peer.sessions.adopt(session, self.now, own_is_smaller);
        peer.note_handshake();
        self.flush(place);
        Ok(())
    }

    /// The place of the peer whose handshake has this index.
    fn awaiting(&self, local: u32) -> Option<usize> {
        let awaits = |peer: &PeerState| peer.pending.as_ref().is_some_and(|pending| pending.local == local);
        self.peers.iter().position(awaits)
    }
}

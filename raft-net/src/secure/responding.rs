//! The handshakes that peers begin.

use std::net::SocketAddr;

use raft_core::Span;
use snow::StatelessTransportState;

use super::datagram::{self, Hello, RESPONSE_NOISE_BYTES, Welcome};
use super::dropped::Dropped;
use super::handshake::{Local, Responding};
use super::keys::PublicKey;
use super::session::{Origin, Session};
use super::{Secure, TRANSMITS_MAX, Transmit};

/// A first message, as it arrived.
struct Initiation {
    from: SocketAddr,
    sender: u32,
    datagram: Vec<u8>,
}

impl Secure {
    pub(super) fn handle_initiation(
        &mut self,
        from: SocketAddr,
        datagram: &[u8],
        sender: u32,
        noise: &[u8],
    ) -> Result<(), Dropped> {
        let secret = self.secrets.of_handshake(datagram).ok_or(Dropped::BadMac)?;
        let is_member = self.peers.iter().any(|peer| peer.address == from);
        let has_room = self.transmits.len() < TRANSMITS_MAX && self.has_room_for_job();
        if !self.limit.allow(self.now, from, is_member) || !has_room {
            return Err(Dropped::RateLimited);
        }
        let (key, psk) = (self.config.key.clone(), secret.psk.clone());
        let own = Local { key, prologue: self.prologue, psk, randomness: self.randomness.fork() };
        let (noise, initiation) = (noise.to_vec(), Initiation { from, sender, datagram: datagram.to_vec() });
        self.compute(
            move || Responding::read(&own, &noise),
            |secure, read, _| secure.answer(initiation, read?),
        )
    }

    fn answer(&mut self, initiation: Initiation, responding: Responding) -> Result<(), Dropped> {
        let (key, hello) = (responding.key, responding.hello);
        self.admit(key, hello)?;
        let welcome = Welcome { from: self.config.own, boot: self.config.boot };
        self.compute(
            move || responding.answer(welcome),
            move |secure, answered, allowance| secure.offer(&initiation, (key, hello), answered?, allowance),
        )
    }

    fn offer(
        &mut self,
        initiation: &Initiation,
        (key, hello): (PublicKey, Hello),
        (transport, answer): (StatelessTransportState, [u8; RESPONSE_NOISE_BYTES]),
        allowance: Span,
    ) -> Result<(), Dropped> {
        // A copy or a later initiation may have been answered meanwhile.
        let place = self.admit(key, hello)?;
        let secret = self.secrets.of_handshake(&initiation.datagram).ok_or(Dropped::BadMac)?;
        let (secret, mac_key) = (secret.mark, secret.mac_key_of(&self.config, &key));
        let has_room = self.transmits.len() < TRANSMITS_MAX;
        let local = self.free_index().filter(|_| has_room).ok_or(Dropped::RateLimited)?;
        let remote = initiation.sender;
        let origin = Origin { local, remote, boot: hello.boot, initiator: false, secret, jitter: 0 };
        let session = Session::new(transport, origin, self.now, &self.config.limits);
        let peer = &mut self.peers[place];
        peer.newest = (hello.boot, hello.number);
        peer.sessions.offer(session);
        peer.note_answered(self.now, allowance);
        let datagram = datagram::response(local, remote, &answer, &mac_key);
        self.transmits.push_back(Transmit { address: initiation.from, datagram });
        Ok(())
    }

    /// The place of the peer that has this key, if this is its newest initiation.
    fn admit(&self, key: PublicKey, hello: Hello) -> Result<usize, Dropped> {
        let place = self.peers.iter().position(|peer| peer.peer.public == key).ok_or(Dropped::UnknownKey)?;
        let peer = &self.peers[place];
        if hello.from != peer.peer.member || hello.to != self.config.own {
            return Err(Dropped::WrongIdentity);
        }
        if hello.boot < peer.newest.0 {
            return Err(Dropped::OldBoot);
        }
        if (hello.boot, hello.number) <= peer.newest {
            return Err(Dropped::HandshakeReplayed);
        }
        Ok(place)
    }
}

//! Handles received datagrams. The cheapest checks come first.

use std::net::SocketAddr;

use raft_core::{Boot, Instant, Member};

use super::datagram::{self, Datagram};
use super::dropped::Dropped;
use super::{Received, Secure};

impl Secure {
    /// Authenticates and decrypts an incoming datagram. Returns its payload, or `None` if the datagram only serves to
    /// set up or maintain the session.
    ///
    /// # Errors
    /// Returns the reason why the datagram was dropped. The drop is counted, and the sender gets no answer.
    pub fn handle_datagram(
        &mut self,
        now: Instant,
        from: SocketAddr,
        datagram: &[u8],
    ) -> Result<Option<Received<'_>>, Dropped> {
        self.advance(now);
        let result = match datagram::parse(datagram) {
            Ok(Datagram::Initiation { sender, noise }) => {
                self.handle_initiation(from, datagram, sender, noise).map(|()| None)
            }
            Ok(Datagram::Response { sender, receiver, noise }) => {
                self.handle_response(from, datagram, (sender, receiver), noise).map(|()| None)
            }
            Ok(Datagram::Transport { receiver, counter, sealed }) => {
                self.handle_transport(from, (receiver, counter, sealed))
            }
            Err(reason) => Err(reason),
        };
        match result {
            Ok(Some((from, boot, bytes))) => {
                Ok(Some(Received { from, boot, payload: &self.opened[..bytes] }))
            }
            Ok(None) => Ok(None),
            Err(reason) => {
                self.dropped.count(reason);
                Err(reason)
            }
        }
    }

    fn handle_transport(
        &mut self,
        from: SocketAddr,
        (receiver, counter, sealed): (u32, u64, &[u8]),
    ) -> Result<Option<(Member, Boot, usize)>, Dropped> {
        let place = self.peers.iter().position(|peer| peer.sessions.owns(receiver));
        let place = place.ok_or(Dropped::WrongSession)?;
        let own_is_smaller = self.own_is_smaller_than(self.peers[place].peer.member);
        let peer = &mut self.peers[place];
        let datagram = (receiver, counter, sealed);
        let opened = peer.sessions.open(self.now, datagram, own_is_smaller, &mut self.opened)?;
        peer.note_opened(self.now, opened.bytes);
        if opened.greatest {
            peer.address = from;
        }
        let member = peer.peer.member;
        if opened.confirmed {
            peer.note_handshake();
            self.flush(place);
        }
        Ok((opened.bytes > 0).then_some((member, opened.boot, opened.bytes)))
    }
}

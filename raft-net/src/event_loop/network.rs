//! The endpoint of a node, behind the checks that hold for every transport.

use std::collections::BTreeSet;
use std::io;
use std::task::{Context, Poll};

use raft_core::Member;
use raft_core::wire::DATAGRAM_BYTES_MIN;

use super::OpenTransport;
use crate::error::StartError;
use crate::secure::{Connection, Peer};
use crate::transport::{Endpoint, Figures, Inbox, Opening};

pub(crate) struct Network {
    state: State,
    /// The members of the last table that the endpoint took.
    peers: BTreeSet<Member>,
    payload_bytes_max: usize,
}

enum State {
    Open(Box<dyn Endpoint>),
    /// The last figures of the endpoint, for the last status.
    Closed(Figures),
}

impl Network {
    pub(super) fn open(transport: OpenTransport<'_>, opening: Opening) -> Result<Network, StartError> {
        let peers = opening.peers.iter().map(|peer| peer.member).collect();
        let endpoint = transport(opening)?;
        let payload_bytes_max = endpoint.payload_bytes_max();
        if payload_bytes_max < DATAGRAM_BYTES_MIN {
            return Err(StartError::System(format!(
                "the transport carries payloads of {payload_bytes_max} bytes; raise its payload_bytes_max to {DATAGRAM_BYTES_MIN} or more"
            )));
        }
        Ok(Network { state: State::Open(endpoint), peers, payload_bytes_max })
    }

    /// Drops the endpoint. Nothing is sent or received from now on.
    pub(super) fn close(&mut self) {
        self.state = State::Closed(self.figures());
    }

    pub(super) fn payload_bytes_max(&self) -> usize {
        self.payload_bytes_max
    }

    pub(super) fn is_peer(&self, member: Member) -> bool {
        self.peers.contains(&member)
    }

    /// The peers that may be reached now. An endpoint need not tell of its connections.
    pub(super) fn reachable(&self) -> BTreeSet<Member> {
        let mut peers = self.peers.clone();
        for connection in self.connections().iter().filter(|connection| !connection.is_connected()) {
            peers.remove(&connection.member);
        }
        peers
    }

    /// Returns whether the endpoint got the payload.
    pub(super) fn send(&mut self, to: Member, payload: &[u8]) -> bool {
        let State::Open(endpoint) = &mut self.state else { return false };
        let is_allowed = self.peers.contains(&to) && payload.len() <= self.payload_bytes_max;
        if is_allowed {
            endpoint.send(to, payload);
        }
        is_allowed
    }

    pub(super) fn probe(&mut self, peer: Member) {
        if let State::Open(endpoint) = &mut self.state
            && self.peers.contains(&peer)
        {
            endpoint.probe(peer);
        }
    }

    pub(super) fn flush(&mut self) {
        if let State::Open(endpoint) = &mut self.state {
            endpoint.flush();
        }
    }

    pub(super) fn poll_receive(
        &mut self,
        context: &mut Context<'_>,
        inbox: &mut Inbox,
    ) -> Poll<io::Result<()>> {
        let State::Open(endpoint) = &mut self.state else { return Poll::Pending };
        match endpoint.poll_receive(context, inbox) {
            // An endpoint that reads until it has to wait has filled the inbox all the same.
            Poll::Pending if inbox.has_news() => Poll::Ready(Ok(())),
            polled @ (Poll::Ready(_) | Poll::Pending) => polled,
        }
    }

    pub(super) fn set_peers(&mut self, peers: &[Peer]) -> io::Result<()> {
        if let State::Open(endpoint) = &mut self.state {
            endpoint.set_peers(peers)?;
        }
        self.peers = peers.iter().map(|peer| peer.member).collect();
        Ok(())
    }

    pub(crate) fn connections(&self) -> Vec<Connection> {
        match &self.state {
            State::Open(endpoint) => endpoint.connections(),
            State::Closed(_) => Vec::new(),
        }
    }

    pub(super) fn figures(&self) -> Figures {
        match &self.state {
            State::Open(endpoint) => endpoint.figures(),
            State::Closed(figures) => figures.clone(),
        }
    }
}

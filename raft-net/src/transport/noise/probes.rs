//! Asks the machine of a peer whether its port is open.
//!
//! On all systems a connected socket learns of an ICMP "port unreachable", so each probe has a socket of its own. If the main socket
//! has just received such an error, that is the answer: the peer's machine limits how many it sends.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use raft_core::Member;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use crate::transport::Inbox;

/// The datagram of a probe. A node that runs drops it.
pub(super) const PROBE: &[u8] = b"probe";
const PROBES_MAX: usize = 8;
const PATIENCE: Duration = Duration::from_millis(400);

type Probe = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

pub(super) struct Probes {
    own: IpAddr,
    open: Vec<(Member, Probe)>,
}

impl Probes {
    pub(super) fn new(own: IpAddr) -> Probes {
        Probes { own, open: Vec::new() }
    }

    pub(super) fn begin(&mut self, peer: Member, address: SocketAddr, was_unreachable: bool) {
        if self.open.len() < PROBES_MAX && !address.ip().is_unspecified() {
            self.open.push((peer, Box::pin(probe(self.own, address, was_unreachable))));
        }
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>, inbox: &mut Inbox) {
        self.open.retain_mut(|(peer, probe)| {
            let Poll::Ready(result) = probe.as_mut().poll(context) else { return true };
            if result.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused) {
                inbox.note_gone(*peer);
            }
            false
        });
    }
}

async fn probe(own: IpAddr, address: SocketAddr, was_unreachable: bool) -> io::Result<()> {
    if was_unreachable {
        return Err(io::ErrorKind::ConnectionRefused.into());
    }
    let socket = UdpSocket::bind(SocketAddr::new(own, 0)).await?;
    socket.connect(address).await?;
    socket.send(PROBE).await?;
    tokio::time::timeout(PATIENCE, socket.ready(Interest::ERROR | Interest::READABLE)).await??;
    socket.take_error()?.map_or(Ok(()), Err)
}

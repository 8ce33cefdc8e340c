//! Asks the machine of a peer whether its port is open.
//!
//! On all systems a connected socket learns of an ICMP "port unreachable", so each probe has a socket of its own. If the main socket
//! has just received such an error, that is the answer: the peer's machine limits how many it sends.
//!
//! A firewall that admits only the nodes' own ports rejects the probe of a live peer too. So where the main socket can see ICMP errors,
//! it sends the same datagram first, and a refusal counts only if that one was refused as well.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use raft_core::Member;
use tokio::io::Interest;
use tokio::net::UdpSocket;

use crate::secure::Transmit;
use crate::transport::Inbox;
use crate::udp::UdpTransport;

/// The datagram of a probe. A node that runs drops it.
pub(super) const PROBE: &[u8] = b"probe";
const PROBES_MAX: usize = 8;
const PATIENCE: Duration = Duration::from_millis(400);

type Probe = Pin<Box<dyn Future<Output = io::Result<()>> + Send>>;

pub(super) struct Probes {
    own: IpAddr,
    open: Vec<(Member, SocketAddr, Probe)>,
}

impl Probes {
    pub(super) fn new(own: IpAddr) -> Probes {
        Probes { own, open: Vec::new() }
    }

    pub(super) fn begin(&mut self, peer: Member, address: SocketAddr, main: &mut UdpTransport) {
        if self.open.len() < PROBES_MAX && !address.ip().is_unspecified() {
            let was_unreachable = main.was_unreachable(address);
            if was_unreachable == Some(false) {
                main.try_send_all(&[Transmit { address, datagram: PROBE.to_vec() }]);
            }
            self.open.push((
                peer,
                address,
                Box::pin(probe(self.own, address, was_unreachable == Some(true))),
            ));
        }
    }

    pub(super) fn poll(&mut self, context: &mut Context<'_>, inbox: &mut Inbox, main: &mut UdpTransport) {
        self.open.retain_mut(|(peer, address, probe)| {
            let Poll::Ready(result) = probe.as_mut().poll(context) else { return true };
            let is_refused = result.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused);
            if is_refused && main.was_unreachable(*address) != Some(false) {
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

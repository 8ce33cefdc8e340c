//! The ICMP errors that a socket's datagrams have caused. Only Linux reports them to a socket that is not connected.
//!
//! Linux sends one host six such errors at once, and then one a second (icmp(7), `icmp_ratelimit`). Under load, the datagrams of the
//! main socket use up that allowance within milliseconds of a peer's death, so a later probe gets no answer.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::net::UdpSocket;

/// An error counts until the peer's machine would send the next one.
const LASTS: Duration = Duration::from_secs(1);
/// The most addresses that are remembered.
const ADDRESSES_MAX: usize = 128;
/// The most errors that one call reads, so that a flood of them can't hold up the event loop.
const READS_MAX: usize = 256;

/// The destinations that have caused errors, each with the time of its last one, the oldest first.
#[derive(Default)]
pub(super) struct IcmpErrors(VecDeque<(SocketAddr, Instant)>);

impl IcmpErrors {
    /// Empties the socket's error queue, which takes its memory from the receive buffer. Returns whether it had any error.
    pub(super) fn read(&mut self, socket: &UdpSocket) -> bool {
        let mut has_read = false;
        for address in std::iter::from_fn(|| next_error(socket)).take(READS_MAX).flatten().map(canonical) {
            self.0.retain(|(other, _)| *other != address);
            if self.0.len() == ADDRESSES_MAX {
                self.0.pop_front();
            }
            self.0.push_back((address, Instant::now()));
            has_read = true;
        }
        has_read
    }

    /// Whether a call on the socket may have failed only to report an ICMP error, and should be repeated.
    pub(super) fn explains(&mut self, socket: &UdpSocket, error: &io::Error) -> bool {
        // The kernel fails the call even if the queue was full, or has just been emptied.
        error.kind() != io::ErrorKind::WouldBlock
            && (self.read(socket) || error.kind() == io::ErrorKind::ConnectionRefused)
    }

    pub(super) fn has(&self, address: SocketAddr) -> bool {
        self.0.iter().any(|(other, at)| *other == canonical(address) && at.elapsed() < LASTS)
    }
}

/// A socket for both IPv4 and IPv6 names IPv4 peers by mapped addresses.
fn canonical(address: SocketAddr) -> SocketAddr {
    SocketAddr::new(address.ip().to_canonical(), address.port())
}

pub(super) fn is_dropped(error: &io::Error) -> bool {
    error.raw_os_error() == Some(rustix::io::Errno::NOBUFS.raw_os_error())
}

/// Takes the next error off the queue, and returns the destination of the datagram that has caused it, if that is known. quinn-udp can
/// read this queue too, but tells only the sender of the error, without a port.
#[cfg(target_os = "linux")]
fn next_error(socket: &UdpSocket) -> Option<Option<SocketAddr>> {
    use rustix::net::{RecvFlags, recvfrom};
    let (.., destination) =
        recvfrom(socket, &mut [0_u8; 1], RecvFlags::ERRQUEUE | RecvFlags::DONTWAIT).ok()?;
    Some(destination.and_then(|address| address.try_into().ok()))
}

#[cfg(not(target_os = "linux"))]
fn next_error(_: &UdpSocket) -> Option<Option<SocketAddr>> {
    None
}

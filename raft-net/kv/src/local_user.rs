//! The user at the other end of a loopback connection.
//!
//! Every user of a machine can connect to loopback, and listen there. So without a token, raft-kv talks only to processes of its own
//! user and of root, who can read the data directory anyway. Linux tells the owner of a socket through sock_diag(7), at the cost of one
//! lookup for each connection. Other systems do not tell it, and there all local users count as the own one.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use rustix::process::geteuid;
use tokio::net::TcpStream;

/// Who owns the other end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Owner {
    /// The user of this process, or root.
    Trusted,
    /// Another user of this machine.
    Other { uid: u32 },
    /// The other end is on another machine, or was closed.
    Unknown,
}

/// The owner of the client of an accepted connection.
pub(crate) fn of_client(stream: &TcpStream) -> Owner {
    let Some((own, peer)) = loopback_ends(stream) else { return Owner::Unknown };
    // Once the client's socket is gone, the lookup finds whoever listens on its port.
    owner(look_up(peer, own).ok().filter(|socket| !socket.is_listening))
}

/// The owner of the server that a stream is connected to.
pub(crate) fn of_server(stream: &TcpStream) -> Owner {
    let Some((own, peer)) = loopback_ends(stream) else { return Owner::Unknown };
    // The server's end has no owner until the server has accepted it.
    owner(look_up(peer, own).or_else(|_| listener_at(peer)).ok())
}

/// Checks that this system tells the owners of sockets, with a listener of this process.
pub(crate) fn check_support(listener: SocketAddr) -> io::Result<()> {
    listener_at(listener).map(drop)
}

struct Socket {
    uid: u32,
    is_listening: bool,
}

fn owner(socket: Option<Socket>) -> Owner {
    match socket {
        Some(Socket { uid, .. }) if uid == 0 || uid == geteuid().as_raw() => Owner::Trusted,
        Some(Socket { uid, .. }) => Owner::Other { uid },
        None => Owner::Unknown,
    }
}

/// This end and the other end. The kernel files a connection with IPv4-mapped addresses under IPv4.
fn loopback_ends(stream: &TcpStream) -> Option<(SocketAddr, SocketAddr)> {
    let canonical = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let (own, peer) = (canonical(stream.local_addr().ok()?), canonical(stream.peer_addr().ok()?));
    own.ip().is_loopback().then_some((own, peer))
}

fn listener_at(address: SocketAddr) -> io::Result<Socket> {
    let nobody = if address.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    look_up(address, SocketAddr::new(nobody, 0))
}

/// The open TCP socket with these addresses, or else the one that listens on `local`.
#[cfg(target_os = "linux")]
fn look_up(local: SocketAddr, remote: SocketAddr) -> io::Result<Socket> {
    use std::net::IpAddr;

    use rustix::net::{self, AddressFamily, RecvFlags, SendFlags, SocketFlags, SocketType, netlink};

    const REQUEST_BYTES: u32 = 72;
    const SOCK_DIAG_BY_FAMILY: u16 = 20;
    const NLM_F_REQUEST: u16 = 1;
    const IPPROTO_TCP: u8 = 6;
    const LOOPBACK_INTERFACE: u32 = 1;
    const TCP_LISTEN: u8 = 10;
    // The offsets of `idiag_state`, `idiag_uid` and `idiag_inode` in the answer.
    const STATE: usize = 17;
    const UID: usize = 80;
    const INODE: usize = 84;

    let family = if local.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let padded = |address: SocketAddr| match address.ip() {
        IpAddr::V4(ip) => [&ip.octets()[..], &[0; 12]].concat(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    // A `struct nlmsghdr`, and a `struct inet_diag_req_v2`.
    let request = [
        &REQUEST_BYTES.to_ne_bytes()[..],
        &SOCK_DIAG_BY_FAMILY.to_ne_bytes(),
        &NLM_F_REQUEST.to_ne_bytes(),
        &[0; 8], // No sequence number and no port.
        &[family.as_raw() as u8, IPPROTO_TCP, 0, 0],
        &[0xff; 4], // Any state.
        &local.port().to_be_bytes(),
        &remote.port().to_be_bytes(),
        &padded(local),
        &padded(remote),
        &LOOPBACK_INTERFACE.to_ne_bytes(),
        &[0xff; 8], // No cookie.
    ];
    let (domain, protocol) = (AddressFamily::NETLINK, Some(netlink::SOCK_DIAG));
    let kernel = net::socket_with(domain, SocketType::DGRAM, SocketFlags::CLOEXEC, protocol)?;
    net::send(&kernel, &request.concat(), SendFlags::empty())?;
    // The kernel answers within `send`.
    let mut answer = [0; 128];
    net::recv(&kernel, &mut answer[..], RecvFlags::DONTWAIT)?;
    let number = |at: usize| u32::from_ne_bytes(std::array::from_fn(|byte| answer[at + byte]));
    // A socket that no process holds has no inode, and the kernel then reports root as its owner.
    if answer[4..6] != SOCK_DIAG_BY_FAMILY.to_ne_bytes() || number(INODE) == 0 {
        return Err(io::Error::new(io::ErrorKind::NotFound, "the kernel does not find the socket"));
    }
    Ok(Socket { uid: number(UID), is_listening: answer[STATE] == TCP_LISTEN })
}

#[cfg(not(target_os = "linux"))]
fn look_up(_: SocketAddr, _: SocketAddr) -> io::Result<Socket> {
    Ok(Socket { uid: geteuid().as_raw(), is_listening: false })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_client_that_has_closed_its_socket_is_not_taken_for_root() -> io::Result<()> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let client = TcpStream::connect(listener.local_addr()?).await?;
        assert_eq!(of_server(&client), Owner::Trusted, "before it is accepted");
        let (accepted, _) = listener.accept().await?;
        assert_eq!((of_server(&client), of_client(&accepted)), (Owner::Trusted, Owner::Trusted));
        drop(client);
        assert_eq!(of_client(&accepted), Owner::Unknown);
        Ok(())
    }
}

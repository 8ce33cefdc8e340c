//! Ports of loopback that no other test gets, in this process or in another one.
//!
//! A process claims a block of ports by listening on the first of them until it ends, and hands out each of
//! the others once. All are below the ports that the system gives to clients and to a bind of port 0.

use std::net::{Ipv4Addr, TcpListener, UdpSocket};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

const FIRST: u16 = 10_000;
const BLOCK: u16 = 250;
const BLOCKS: u16 = 80;

struct Claimed {
    claims: Vec<TcpListener>,
    unused: Range<u16>,
}

static CLAIMED: Mutex<Claimed> = Mutex::new(Claimed { claims: Vec::new(), unused: 0..0 });

/// So many ports in a row, free for TCP and UDP.
pub fn free_ports(count: u16) -> Vec<u16> {
    assert!(count < BLOCK, "a block has {BLOCK} ports");
    let mut claimed = CLAIMED.lock().unwrap_or_else(PoisonError::into_inner);
    if claimed.unused.len() < usize::from(count) {
        let start = (std::process::id() % u32::from(BLOCKS)) as u16;
        let (claim, ports) = (start..start + BLOCKS)
            .find_map(|block| claim(FIRST + block % BLOCKS * BLOCK))
            .unwrap_or_else(|| panic!("no block of {BLOCK} ports from {FIRST} on is free on 127.0.0.1"));
        claimed.claims.push(claim);
        claimed.unused = ports;
    }
    claimed.unused.by_ref().take(usize::from(count)).collect()
}

/// Claims the block that begins with this port, if no program uses any port of it.
///
/// The whole block is tried now, and no port just before its use: a child that another thread spawns holds
/// a copy of the socket that tries a port, until its `exec`.
fn claim(first: u16) -> Option<(TcpListener, Range<u16>)> {
    let claim = TcpListener::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
    let ports = first + 1..first + BLOCK;
    let is_free = |port: u16| {
        let address = (Ipv4Addr::LOCALHOST, port);
        TcpListener::bind(address).is_ok() && UdpSocket::bind(address).is_ok()
    };
    ports.clone().all(is_free).then_some((claim, ports))
}

//! The pause that clients see after `kill -9` of the leader, with each node in a network namespace of its own.
//!
//! ```sh
//! cargo bench --profile release -p raft-net --bench failover   # -- ROUNDS, 7 by default; -- --beside=PROGRAM
//! ```
//!
//! It needs Linux, root, iproute2 and socat. With `--beside`, another build of raft-kv takes turns with this one.
//!
//! Namespaces are needed because loopback does not rate-limit ICMP errors as real links do. The pause lasts until both survivors have
//! completed a write. Under load, each follower has 50 clients that wait 100 ms between writes.
#![allow(clippy::unwrap_used, clippy::disallowed_types, clippy::disallowed_methods, reason = "a measurement")]

#[cfg(target_os = "linux")]
mod network;
#[cfg(target_os = "linux")]
mod rounds;

fn main() {
    #[cfg(target_os = "linux")]
    rounds::run();
    #[cfg(not(target_os = "linux"))]
    eprintln!("this benchmark needs the network namespaces of Linux");
}

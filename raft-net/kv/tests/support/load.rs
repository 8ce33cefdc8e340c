//! Steady writes at the leader.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use raft_net_support::connection::Connection;

use super::cluster::{Cluster, TOKEN, eventually};

/// Each has one write under way.
pub(crate) const CLIENTS: u64 = 32;

/// Clients that write until they are stopped. Together they set each of the keys in turn.
pub(crate) struct Load {
    leader: SocketAddr,
    keys: u64,
    value: String,
    begun: AtomicU64,
    written: AtomicU64,
    is_over: AtomicBool,
}

impl Load {
    pub(crate) fn new(cluster: &Cluster, keys: u64, value_bytes: usize) -> Load {
        let (leader, value) = (cluster.address(cluster.leader()), "x".repeat(value_bytes));
        Load { leader, keys, value, begun: 0.into(), written: 0.into(), is_over: false.into() }
    }

    pub(crate) fn written(&self) -> u64 {
        self.written.load(Ordering::SeqCst)
    }

    /// Writes keys with this prefix while `meanwhile` runs.
    pub(crate) fn during<T>(&self, prefix: &str, meanwhile: impl FnOnce() -> T) -> T {
        /// Stops the clients after a panic too.
        struct Stop<'a>(&'a AtomicBool);
        impl Drop for Stop<'_> {
            fn drop(&mut self) {
                self.0.store(true, Ordering::SeqCst);
            }
        }
        std::thread::scope(|scope| {
            let _stop = Stop(&self.is_over);
            for _ in 0..CLIENTS {
                scope.spawn(|| self.write(prefix));
                // A debug build that reads all first requests at once sends no heartbeat for a quarter of a second.
                std::thread::sleep(std::time::Duration::from_millis(20));
            }
            meanwhile()
        })
    }

    fn write(&self, prefix: &str) {
        let mut connection = Connection::to(self.leader).unwrap();
        let mut head = format!("POST /command HTTP/1.1\r\nHost: {}\r\n", self.leader);
        if !self.leader.ip().is_loopback() {
            head += &format!("Authorization: Bearer {TOKEN}\r\n");
        }
        while !self.is_over.load(Ordering::SeqCst) {
            let key = self.begun.fetch_add(1, Ordering::SeqCst) % self.keys;
            let text = format!("SET {prefix}-{key} {}", self.value);
            let request = format!("{head}Content-Length: {}\r\n\r\n{text}", text.len());
            eventually("a write succeeds", || {
                connection.send(&request).unwrap();
                (connection.receive().unwrap().status == 200).then_some(())
            });
            self.written.fetch_add(1, Ordering::SeqCst);
        }
    }
}

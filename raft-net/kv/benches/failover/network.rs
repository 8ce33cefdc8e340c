//! Three network namespaces, joined by a router in this process that delays each IP packet.
//!
//! The kernel treats these links like real ones. In particular it rations ICMP errors on them, which it does not do on loopback. The
//! delay is made here because many virtual machines lack `netem`.

use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::net::UnixDatagram;
use std::process::{Child, Command};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use raft_net_support::waiting::eventually;

pub(crate) const HOSTS: usize = 3;

/// A process that ends when this is dropped, by `SIGKILL`.
pub(crate) struct Process(pub(crate) Child);

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Each namespace is held by the `socat` that connects its only interface to the router.
pub(crate) struct Network(Vec<Process>);

pub(crate) fn address(host: usize) -> String {
    format!("10.77.0.{}", host + 1)
}

impl Network {
    pub(crate) fn new(round_trip: Duration) -> Network {
        let (ports, holders): (Vec<_>, Vec<_>) = (0..HOSTS).map(open_host).unzip();
        let (ports, (queue, queued)) = (Arc::new(ports), mpsc::channel());
        for host in 0..HOSTS {
            let (ports, queue, mut packet) = (Arc::clone(&ports), queue.clone(), [0; 2_048]);
            thread::spawn(move || {
                while let Ok(length) = ports[host].recv(&mut packet) {
                    queue.send((Instant::now() + round_trip / 2, packet[..length].to_vec())).unwrap();
                }
            });
        }
        thread::spawn(move || {
            for (due, packet) in queued {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                if let Some(&[10, 77, 0, receiver @ 1..=3]) = packet.get(16..20) {
                    _ = ports[usize::from(receiver) - 1].send(&packet);
                }
            }
        });
        Network(holders)
    }

    /// Opens a socket or starts a process in the namespace of a host.
    pub(crate) fn at<T: Send>(&self, host: usize, make: impl FnOnce() -> T + Send) -> T {
        let namespace = File::open(format!("/proc/{}/ns/net", self.0[host].0.id())).unwrap();
        let inside = || {
            rustix::thread::move_into_link_name_space(namespace.as_fd(), None).unwrap();
            make()
        };
        thread::scope(|scope| scope.spawn(inside).join().unwrap())
    }
}

fn open_host(host: usize) -> (UnixDatagram, Process) {
    let (port, far_end) = UnixDatagram::pair().unwrap();
    let script = format!(
        "ip link set lo up && exec socat FD:0 TUN:{}/24,tun-name=delayed,iff-no-pi,up",
        address(host)
    );
    let holder =
        Command::new("unshare").args(["--net", "sh", "-c", &script]).stdin(OwnedFd::from(far_end)).spawn();
    let mut holder = Process(holder.expect("util-linux is installed"));
    eventually("the interface is up", || {
        assert!(
            holder.0.try_wait().unwrap().is_none(),
            "run this as root, with iproute2 and socat installed"
        );
        std::fs::read_to_string(format!("/proc/{}/net/route", holder.0.id())).ok()?.find("delayed")
    });
    (port, holder)
}

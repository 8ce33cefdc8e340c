//! A network between processes, on loopback: it loses, delays, reorders, doubles and keeps copies.
//!
//! For each ordered pair of nodes there is a socket. What node `i` means for node `j` it sends to the socket of (i, j);
//! from that of (j, i) it goes on to `j`, so that an answer to where it came from finds its way back.

use std::collections::BinaryHeap;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::net::sockopt::set_socket_recv_buffer_size;

use super::cluster::Cluster;
use super::dice::Dice;

/// Room for a burst of a node, which the relay would otherwise lose without counting it.
const BUFFER_BYTES: usize = 4 << 20;

/// What the network does to a datagram, in a hundred.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Weather {
    pub(crate) loss: u64,
    pub(crate) doubled: u64,
    /// How many are delayed, by up to how many milliseconds: later ones overtake them.
    pub(crate) delayed: u64,
    pub(crate) delay_ms: u64,
}

/// What happened to datagrams.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    pub(crate) passed: AtomicU64,
    pub(crate) lost: AtomicU64,
    pub(crate) doubled: AtomicU64,
    pub(crate) delayed: AtomicU64,
    /// Went on after a later one of the same pair of nodes.
    pub(crate) reordered: AtomicU64,
    pub(crate) cut: AtomicU64,
}

/// A datagram as it was sent.
#[derive(Clone, Debug)]
pub(crate) struct Captured {
    pub(crate) to: usize,
    pub(crate) bytes: Vec<u8>,
}

struct Leg {
    from: usize,
    to: usize,
    socket: UdpSocket,
    is_cut: AtomicBool,
    /// The number of the latest datagram that went on.
    latest: AtomicU64,
    /// Of all datagrams that were sent on it, lost or not.
    bytes: AtomicU64,
}

/// A datagram that waits; the heap gives the earliest first.
struct Waiting {
    due: Instant,
    /// The number of the datagram on its leg.
    number: u64,
    leg: usize,
    bytes: Vec<u8>,
}

impl PartialEq for Waiting {
    fn eq(&self, other: &Waiting) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Waiting {}

impl PartialOrd for Waiting {
    fn partial_cmp(&self, other: &Waiting) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Waiting {
    fn cmp(&self, other: &Waiting) -> std::cmp::Ordering {
        (other.due, other.number, other.leg).cmp(&(self.due, self.number, self.leg))
    }
}

struct Shared {
    legs: Vec<Leg>,
    /// Where the nodes listen.
    nodes: Vec<SocketAddr>,
    weather: Mutex<Weather>,
    /// What each datagram takes, one way.
    latency_ms: AtomicU64,
    /// The megabits a second of each leg, and the longest wait in its queue.
    rate: Mutex<Option<(u64, Duration)>>,
    waiting: Mutex<BinaryHeap<Waiting>>,
    arrived: Condvar,
    counts: Counts,
    captured: Mutex<Vec<Captured>>,
    capture_max: AtomicU64,
    is_over: AtomicBool,
}

/// The network of a cluster, until it is dropped.
pub(crate) struct Relay {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<()>>,
}

impl Relay {
    /// Puts itself between the nodes of a cluster that is not started yet: rewrites their configurations.
    pub(crate) fn between(cluster: &Cluster, seed: u64) -> Relay {
        Relay::at(Ipv4Addr::LOCALHOST, cluster, seed, |_, _| true)
    }

    /// The same, at an address of this machine that the nodes reach, and only between some pairs of nodes: the others send to each other
    /// directly.
    pub(crate) fn at(
        own: Ipv4Addr,
        cluster: &Cluster,
        seed: u64,
        is_between: impl Fn(usize, usize) -> bool,
    ) -> Relay {
        let count = cluster.raft.len();
        let listens = |id: usize| SocketAddr::from((cluster.hosts[id - 1], cluster.raft[id - 1]));
        let pairs = (1..=count).flat_map(|from| (1..=count).map(move |to| (from, to)));
        let legs: Vec<Leg> = pairs
            .filter(|(from, to)| from != to && is_between(*from, *to))
            .map(|(from, to)| {
                let socket = UdpSocket::bind((own, 0)).unwrap();
                set_socket_recv_buffer_size(&socket, BUFFER_BYTES).unwrap();
                socket.set_read_timeout(Some(Duration::from_millis(50))).unwrap();
                let (latest, bytes) = (AtomicU64::new(0), AtomicU64::new(0));
                Leg { from, to, socket, is_cut: AtomicBool::new(false), latest, bytes }
            })
            .collect();
        for id in 1..=count {
            let mut text = std::fs::read_to_string(cluster.config(id)).unwrap();
            for leg in legs.iter().filter(|leg| leg.from == id) {
                let direct = format!("raft = \"{}\"", listens(leg.to));
                let through = format!("raft = \"{}\"", leg.socket.local_addr().unwrap());
                assert!(text.contains(&direct), "{text}");
                text = text.replace(&direct, &through);
            }
            std::fs::write(cluster.config(id), text).unwrap();
        }
        let shared = Arc::new(Shared {
            legs,
            nodes: (1..=count).map(listens).collect(),
            weather: Mutex::new(Weather::default()),
            latency_ms: AtomicU64::new(0),
            rate: Mutex::default(),
            waiting: Mutex::default(),
            arrived: Condvar::new(),
            counts: Counts::default(),
            captured: Mutex::default(),
            capture_max: AtomicU64::new(0),
            is_over: AtomicBool::new(false),
        });
        let mut threads: Vec<_> = (0..shared.legs.len())
            .map(|place| {
                let (shared, dice) = (Arc::clone(&shared), Dice::of(seed, 1_000 + place as u64));
                std::thread::spawn(move || shared.receive(place, dice))
            })
            .collect();
        let sender = Arc::clone(&shared);
        threads.push(std::thread::spawn(move || sender.send()));
        Relay { shared, threads }
    }

    /// From now on it does this.
    pub(crate) fn set_weather(&self, weather: Weather) {
        *self.shared.weather.lock().unwrap() = weather;
    }

    /// From now on each datagram takes so long, one way, before any delay of the weather.
    pub(crate) fn set_latency_ms(&self, latency_ms: u64) {
        self.shared.latency_ms.store(latency_ms, Ordering::SeqCst);
    }

    /// From now on each leg carries so much, with the headers of IP and UDP. It drops a datagram that would wait longer than `queue`.
    pub(crate) fn set_rate(&self, megabits: u64, queue: Duration) {
        *self.shared.rate.lock().unwrap() = Some((megabits, queue));
    }

    /// Cuts a node off from all others, in both directions, or connects it again.
    pub(crate) fn set_cut(&self, id: usize, is_cut: bool) {
        for leg in self.shared.legs.iter().filter(|leg| leg.from == id || leg.to == id) {
            leg.is_cut.store(is_cut, Ordering::SeqCst);
        }
    }

    /// Cuts the way from some nodes to others, or connects it again.
    pub(crate) fn set_ways(&self, from: &[usize], to: &[usize], is_cut: bool) {
        for leg in self.shared.legs.iter().filter(|leg| from.contains(&leg.from) && to.contains(&leg.to)) {
            leg.is_cut.store(is_cut, Ordering::SeqCst);
        }
    }

    /// Keeps copies of the next so many datagrams, and of none before.
    pub(crate) fn capture(&self, max: usize) {
        self.shared.captured.lock().unwrap().clear();
        self.shared.capture_max.store(max as u64, Ordering::SeqCst);
    }

    /// The copies so far.
    pub(crate) fn captured(&self) -> Vec<Captured> {
        self.shared.captured.lock().unwrap().clone()
    }

    /// Hands bytes to a node, as if `from` had sent them.
    pub(crate) fn inject(&self, from: usize, to: usize, bytes: &[u8]) {
        self.shared.deliver(from, to, bytes);
    }

    /// The port to which one node sends what it means for another.
    pub(crate) fn port(&self, from: usize, to: usize) -> Option<u16> {
        let leg = self.shared.legs.iter().find(|leg| (leg.from, leg.to) == (from, to))?;
        Some(leg.socket.local_addr().unwrap().port())
    }

    /// The bytes that were sent to a node so far, lost or not.
    pub(crate) fn bytes_to(&self, id: usize) -> u64 {
        let legs = self.shared.legs.iter().filter(|leg| leg.to == id);
        legs.map(|leg| leg.bytes.load(Ordering::Relaxed)).sum()
    }

    pub(crate) fn counts(&self) -> &Counts {
        &self.shared.counts
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Ordering::SeqCst);
        self.shared.arrived.notify_all();
        for thread in self.threads.drain(..) {
            let _ = thread.join();
        }
    }
}

impl Shared {
    fn receive(&self, place: usize, mut dice: Dice) {
        let leg = &self.legs[place];
        let mut buffer = vec![0; 1 << 16];
        let (mut number, mut busy_until) = (0, Instant::now());
        while !self.is_over.load(Ordering::SeqCst) {
            // Nothing for a while; or an earlier datagram met a node that is down, which says nothing about this one.
            let Ok((length, _)) = leg.socket.recv_from(&mut buffer) else { continue };
            let bytes = &buffer[..length];
            number += 1;
            leg.bytes.fetch_add(length as u64, Ordering::Relaxed);
            self.keep(leg, bytes);
            if leg.is_cut.load(Ordering::SeqCst) {
                self.counts.cut.fetch_add(1, Ordering::Relaxed);
                continue;
            }
            let (now, rate) = (Instant::now(), *self.rate.lock().unwrap());
            busy_until = busy_until.max(now);
            match rate {
                Some((_, queue)) if busy_until > now + queue => continue,
                Some((megabits, _)) => {
                    busy_until += Duration::from_nanos((length as u64 + 28) * 8_000 / megabits)
                }
                None => {}
            }
            let weather = *self.weather.lock().unwrap();
            if dice.percent(weather.loss) {
                self.counts.lost.fetch_add(1, Ordering::Relaxed);
                continue;
            }
            let copies = if dice.percent(weather.doubled) { 2 } else { 1 };
            self.counts.doubled.fetch_add(copies - 1, Ordering::Relaxed);
            for _ in 0..copies {
                let mut takes_ms = self.latency_ms.load(Ordering::Relaxed);
                if dice.percent(weather.delayed) {
                    self.counts.delayed.fetch_add(1, Ordering::Relaxed);
                    takes_ms += dice.below(weather.delay_ms + 1);
                } else if takes_ms == 0 && rate.is_none() {
                    self.pass(leg, number, bytes);
                    continue;
                }
                let due = busy_until + Duration::from_millis(takes_ms);
                let waiting = Waiting { due, number, leg: place, bytes: bytes.to_vec() };
                self.waiting.lock().unwrap().push(waiting);
                self.arrived.notify_one();
            }
        }
    }

    fn keep(&self, leg: &Leg, bytes: &[u8]) {
        let max = self.capture_max.load(Ordering::SeqCst) as usize;
        if max == 0 {
            return;
        }
        let mut captured = self.captured.lock().unwrap();
        if captured.len() < max {
            captured.push(Captured { to: leg.to, bytes: bytes.to_vec() });
        }
    }

    fn pass(&self, leg: &Leg, number: u64, bytes: &[u8]) {
        let is_late = leg.latest.fetch_max(number, Ordering::Relaxed) > number;
        self.counts.reordered.fetch_add(u64::from(is_late), Ordering::Relaxed);
        self.deliver(leg.from, leg.to, bytes);
    }

    fn deliver(&self, from: usize, to: usize, bytes: &[u8]) {
        let back = self.legs.iter().find(|leg| (leg.from, leg.to) == (to, from)).unwrap();
        // A node that is down loses it.
        if back.socket.send_to(bytes, self.nodes[to - 1]).is_ok() {
            self.counts.passed.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Sends what waits when it is due.
    fn send(&self) {
        let mut waiting = self.waiting.lock().unwrap();
        while !self.is_over.load(Ordering::SeqCst) {
            let now = Instant::now();
            let due = waiting.peek().map_or(Duration::from_millis(50), |first| first.due - now);
            if !due.is_zero() {
                waiting = self.arrived.wait_timeout(waiting, due).unwrap().0;
                continue;
            }
            let Some(first) = waiting.pop() else { continue };
            drop(waiting);
            self.pass(&self.legs[first.leg], first.number, &first.bytes);
            waiting = self.waiting.lock().unwrap();
        }
    }
}

//! raft-kv beside etcd: three nodes each, on loopback, on the same disk, with the same client, by turns.
//!
//! ```sh
//! apt-get install etcd-server            # on Debian and Ubuntu
//! cargo bench -p raft-net --bench etcd   # -- ROUNDS, 3 by default
//! ```
//!
//! Both are asked over HTTP/1.1, each client with one request under way. etcd translates such requests to its own protocol, gRPC, which costs
//! it something: its own clients are faster than this one.
#![allow(
    clippy::unwrap_used,
    clippy::disallowed_types,
    clippy::float_arithmetic,
    reason = "a measurement in real time"
)]

use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, mpsc};
use std::time::{Duration, Instant};

use raft_net_support::connection::Connection;
use raft_net_support::ports::free_ports;
use raft_net_support::waiting::eventually;
use tempfile::TempDir;

const PROGRAM: &str = env!("CARGO_BIN_EXE_raft-kv");
const CLIENTS: [usize; 3] = [1, 16, 64];
const SPAN: Duration = Duration::from_secs(3);
const VALUE_BYTES: usize = 100;

/// A cluster of either kind.
trait Store {
    fn name(&self) -> &'static str;
    fn ports(&self) -> Vec<u16>;
    fn pids(&self) -> Vec<u32>;
    fn put(&self, key: &str, value: &str) -> (&'static str, String);
    fn get(&self, key: &str) -> (&'static str, String);
    /// Its place in `ports`.
    fn leader(&self) -> Option<usize>;
    fn kill(&mut self, node: usize);
}

/// Three processes and their data, which are gone at the end.
struct Nodes {
    /// Where they serve HTTP.
    ports: Vec<u16>,
    processes: Vec<Child>,
    _folder: TempDir,
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

struct RaftKv(Nodes);

impl RaftKv {
    fn start() -> RaftKv {
        let (folder, ports) = (TempDir::new().unwrap(), free_ports(6));
        let mut init = Command::new(PROGRAM);
        init.args(["init", "cluster", "--data"]).arg(folder.path());
        for node in 0..3 {
            init.arg(format!("--node={}=127.0.0.1:{},127.0.0.1:{}", node + 1, ports[3 + node], ports[node]));
        }
        let output = init.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let serve = |id| {
            let mut command = Command::new(PROGRAM);
            command.args(["serve", "--config"]).arg(folder.path().join(format!("node-{id}.toml")));
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
        };
        let processes = (1..=3).map(serve).collect();
        let nodes = Nodes { ports: ports[..3].to_vec(), processes, _folder: folder };
        for port in &nodes.ports {
            let ready = || Connection::open(*port).and_then(|mut node| node.get("/readyz")).ok();
            eventually("raft-kv is ready", || ready().filter(|reply| reply.status == 200));
        }
        RaftKv(nodes)
    }
}

impl Store for RaftKv {
    fn name(&self) -> &'static str {
        "raft-kv"
    }

    fn ports(&self) -> Vec<u16> {
        self.0.ports.clone()
    }

    fn pids(&self) -> Vec<u32> {
        self.0.processes.iter().map(Child::id).collect()
    }

    fn put(&self, key: &str, value: &str) -> (&'static str, String) {
        ("/command", format!("SET {key} {value}"))
    }

    fn get(&self, key: &str) -> (&'static str, String) {
        ("/command", format!("GET {key}"))
    }

    fn leader(&self) -> Option<usize> {
        self.0.ports.iter().position(|port| {
            Connection::open(*port).and_then(|mut node| node.get("/state")).is_ok_and(|reply| {
                let state: serde_json::Value = serde_json::from_slice(&reply.body).unwrap_or_default();
                state["role"] == "leader"
            })
        })
    }

    fn kill(&mut self, node: usize) {
        self.0.processes[node].kill().unwrap();
        self.0.processes[node].wait().unwrap();
    }
}

struct Etcd(Nodes);

impl Etcd {
    /// None if it is not installed.
    fn start() -> Option<Etcd> {
        let (folder, ports) = (TempDir::new().unwrap(), free_ports(6));
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let peers: Vec<String> = (0..3).map(|node| format!("n{node}={}", url(ports[3 + node]))).collect();
        let mut processes = Vec::new();
        for node in 0..3 {
            let (client, peer) = (url(ports[node]), url(ports[3 + node]));
            let mut command = Command::new("etcd");
            command.args([
                "--name",
                &format!("n{node}"),
                "--initial-cluster",
                &peers.join(","),
                "--log-level",
                "error",
            ]);
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            // As raft-kv has them.
            command.args(["--heartbeat-interval", "50", "--election-timeout", "300"]);
            command.arg("--data-dir").arg(folder.path().join(format!("n{node}")));
            processes.push(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().ok()?);
        }
        let etcd = Etcd(Nodes { ports: ports[..3].to_vec(), processes, _folder: folder });
        eventually("etcd has a leader", || etcd.leader());
        Some(etcd)
    }
}

/// What etcd wants of keys and values.
fn base64(text: &str) -> String {
    const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let mut out = String::new();
    for group in text.as_bytes().chunks(3) {
        let bits = (0..3).fold(0u32, |bits, at| bits << 8 | u32::from(*group.get(at).unwrap_or(&0)));
        for digit in 0..4 {
            let is_there = digit <= group.len();
            out.push(if is_there {
                char::from(DIGITS[(bits >> (18 - 6 * digit) & 63) as usize])
            } else {
                '='
            });
        }
    }
    out
}

impl Store for Etcd {
    fn name(&self) -> &'static str {
        "etcd"
    }

    fn ports(&self) -> Vec<u16> {
        self.0.ports.clone()
    }

    fn pids(&self) -> Vec<u32> {
        self.0.processes.iter().map(Child::id).collect()
    }

    fn put(&self, key: &str, value: &str) -> (&'static str, String) {
        ("/v3/kv/put", format!("{{\"key\":\"{}\",\"value\":\"{}\"}}", base64(key), base64(value)))
    }

    fn get(&self, key: &str) -> (&'static str, String) {
        ("/v3/kv/range", format!("{{\"key\":\"{}\"}}", base64(key)))
    }

    fn leader(&self) -> Option<usize> {
        (0..3).find(|node| {
            let Ok(reply) = Connection::open(self.0.ports[*node])
                .and_then(|mut node| node.post("/v3/maintenance/status", "{}"))
            else {
                return false;
            };
            let status: serde_json::Value = serde_json::from_slice(&reply.body).unwrap_or_default();
            status["leader"].is_string() && status["leader"] == status["header"]["member_id"]
        })
    }

    fn kill(&mut self, node: usize) {
        self.0.processes[node].kill().unwrap();
        self.0.processes[node].wait().unwrap();
    }
}

/// Requests per second, and their median and 99th percentile in milliseconds.
type Figures = [f64; 3];

fn load(store: &dyn Store, clients: usize, is_read: bool) -> Figures {
    let (is_over, all) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
    let ports = store.ports();
    let threads: Vec<_> = (0..clients)
        .map(|client| {
            let key = format!("key-{client}");
            let (path, body) =
                if is_read { store.get(&key) } else { store.put(&key, &"x".repeat(VALUE_BYTES)) };
            let (port, is_over, all) = (ports[client % 3], Arc::clone(&is_over), Arc::clone(&all));
            std::thread::spawn(move || {
                let (mut connection, mut times) = (Connection::open(port).unwrap(), Vec::new());
                while !is_over.load(Ordering::Relaxed) {
                    let began = Instant::now();
                    assert_eq!(connection.post(path, &body).unwrap().status, 200);
                    times.push(began.elapsed());
                }
                all.lock().unwrap().extend(times);
            })
        })
        .collect();
    std::thread::sleep(SPAN);
    is_over.store(true, Ordering::Relaxed);
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    let mut times = all.lock().unwrap().clone();
    times.sort();
    let at = |percent: usize| times[(times.len() - 1) * percent / 100].as_secs_f64() * 1_000.0;
    [times.len() as f64 / SPAN.as_secs_f64(), at(50), at(99)]
}

/// Milliseconds from the death of the leader until somebody can write. There is a new client every few milliseconds, because those that
/// came too early may wait for long.
fn downtime(store: &mut dyn Store) -> f64 {
    let leader = eventually("there is a leader", || store.leader());
    store.kill(leader);
    let began = Instant::now();
    let (written, done) = mpsc::channel();
    loop {
        for other in [1, 2] {
            let (path, body) = store.put("after", "x");
            let (port, written) = (store.ports()[(leader + other) % 3], written.clone());
            std::thread::spawn(move || {
                let reply = Connection::open(port).and_then(|mut node| node.post(path, &body));
                if reply.is_ok_and(|reply| reply.status == 200) {
                    // Only the first one is waited for.
                    let _ = written.send(began.elapsed());
                }
            });
        }
        if let Ok(after) = done.recv_timeout(Duration::from_millis(10)) {
            return after.as_secs_f64() * 1_000.0;
        }
    }
}

fn memory_mib(store: &dyn Store) -> f64 {
    let of = |pid: u32| {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap_or("VmRSS: 0 kB").to_owned();
        line.split_whitespace().nth(1).and_then(|kib| kib.parse::<f64>().ok()).unwrap_or(0.0)
    };
    store.pids().into_iter().map(of).sum::<f64>() / 1_024.0 / 3.0
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn main() {
    let rounds = std::env::args().skip(1).find_map(|argument| argument.parse::<usize>().ok()).unwrap_or(3);
    // One row for each measurement, in order, with one value a round for each store.
    let mut rows: Vec<(String, [Vec<f64>; 2])> = Vec::new();
    for _ in 0..rounds {
        let Some(etcd) = Etcd::start() else {
            println!("etcd is not installed: apt-get install etcd-server");
            return;
        };
        let mut stores: [Box<dyn Store>; 2] = [Box::new(RaftKv::start()), Box::new(etcd)];
        let mut row = 0;
        let mut note = |name: String, store: usize, value: f64, row: usize| {
            if rows.len() <= row {
                rows.push((name, Default::default()));
            }
            rows[row].1[store].push(value);
        };
        for is_read in [false, true] {
            for clients in CLIENTS {
                for (number, store) in stores.iter().enumerate() {
                    let figures = load(store.as_ref(), clients, is_read);
                    let kind = if is_read { "reads" } else { "writes" };
                    for (at, what) in ["per second", "median ms", "99 % ms"].into_iter().enumerate() {
                        note(format!("{kind}, {clients} clients, {what}"), number, figures[at], row + at);
                    }
                }
                row += 3;
            }
        }
        for (number, store) in stores.iter_mut().enumerate() {
            note(String::from("memory of a node, MiB"), number, memory_mib(store.as_ref()), row);
            note(
                String::from("leader killed: ms to the next write"),
                number,
                downtime(store.as_mut()),
                row + 1,
            );
        }
        println!("round done: {} and {}", stores[0].name(), stores[1].name());
    }
    println!("{:<40} {:>10} {:>10} {:>8}", format!("median of {rounds} rounds"), "raft-kv", "etcd", "ratio");
    for (name, [ours, theirs]) in rows {
        let (ours, theirs) = (median(ours), median(theirs));
        println!("{name:<40} {ours:>10.2} {theirs:>10.2} {:>8.2}", ours / theirs);
    }
}

//! Kills one leader after the other, and times the first write at each surviving node.

use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

use raft_net_support::connection::Connection;
use raft_net_support::waiting::eventually;
use serde_json::Value;
use tempfile::TempDir;

use crate::network::{HOSTS, Network, Process, address};

/// Under load, each follower has this many clients, and each of them pauses for [`THINK_TIME`] after an answer.
const CLIENTS: u32 = 50;
const THINK_TIME: Duration = Duration::from_millis(100);
/// The least time between two rounds of a cluster. A host is struck in every second round at most, and the kernel renews its allowance
/// of ICMP errors in six seconds.
const REST: Duration = Duration::from_secs(3);

pub(crate) fn run() {
    let rounds = std::env::args().find_map(|argument| argument.parse().ok()).unwrap_or(7).max(1);
    let beside = std::env::args().find_map(|argument| Some(argument.strip_prefix("--beside=")?.to_owned()));
    let programs: Vec<&str> = [env!("CARGO_BIN_EXE_raft-kv")].into_iter().chain(beside.as_deref()).collect();
    for millis in [1, 40] {
        let round_trip = Duration::from_millis(millis);
        let mut clusters: Vec<_> =
            programs.iter().map(|it| (Cluster::new(it, round_trip), Vec::new())).collect();
        for clients in [0, CLIENTS] {
            for _ in 0..rounds {
                clusters
                    .iter_mut()
                    .for_each(|(cluster, pauses)| pauses.push(cluster.round(clients).as_millis()));
            }
            for (Cluster { program, .. }, pauses) in &mut clusters {
                pauses.sort_unstable();
                let (median, least, most) = (pauses[rounds / 2], pauses[0], pauses[rounds - 1]);
                println!(
                    "round trip {millis} ms, {clients} clients a follower: {median} ms ({least} to {most}), {program}"
                );
                pauses.clear();
            }
        }
    }
}

struct Cluster<'p> {
    program: &'p str,
    nodes: [Option<Process>; HOSTS],
    network: Network,
    folder: TempDir,
    started: Instant,
}

fn port(host: usize) -> u16 {
    8001 + host as u16
}

impl Cluster<'_> {
    fn new(program: &str, round_trip: Duration) -> Cluster<'_> {
        let (folder, network) = (TempDir::new().unwrap(), Network::new(round_trip));
        let nodes =
            (0..HOSTS).map(|at| format!("--node={}={}:7001,127.0.0.1:{}", at + 1, address(at), port(at)));
        let init = Command::new(program)
            .args(["init", "cluster", "--data", "cluster"])
            .args(nodes)
            .current_dir(&folder)
            .output();
        assert!(init.as_ref().is_ok_and(|output| output.status.success()), "{program}: {init:?}");
        let mut cluster =
            Cluster { program, nodes: Default::default(), network, folder, started: Instant::now() };
        (0..HOSTS).for_each(|host| cluster.start(host));
        cluster
    }

    fn start(&mut self, host: usize) {
        let mut command = Command::new(self.program);
        command.args(["serve", "--config", &format!("cluster/node-{}.toml", host + 1)]);
        command.current_dir(&self.folder).stdout(Stdio::null()).stderr(Stdio::null());
        self.nodes[host] = Some(Process(self.network.at(host, || command.spawn()).unwrap()));
        self.started = Instant::now();
    }

    fn connect(&self, host: usize) -> Connection {
        self.network.at(host, || eventually("the node listens", || Connection::open(port(host)).ok()))
    }

    fn leads(&self, host: usize) -> bool {
        let state: Value = serde_json::from_slice(&self.connect(host).get("/state").unwrap().body).unwrap();
        state["role"].as_str().is_some_and(|role| role.eq_ignore_ascii_case("leader"))
    }

    /// Returns the time from the kill until both survivors have completed a write that was sent after it.
    fn round(&mut self, clients: u32) -> Duration {
        sleep(REST.saturating_sub(self.started.elapsed()));
        (0..HOSTS).for_each(|host| write(&mut self.connect(host)));
        let leader = eventually("a node leads", || (0..HOSTS).find(|host| self.leads(*host)));
        let (followers, is_over) = ([1, 2].map(|step| (leader + step) % HOSTS), &AtomicBool::new(false));
        let pause = thread::scope(|scope| {
            for (client, host) in (0..clients).flat_map(|client| followers.map(|host| (client, host))) {
                let mut connection = self.connect(host);
                scope.spawn(move || {
                    sleep(THINK_TIME * client / clients);
                    while !is_over.load(Relaxed) {
                        write(&mut connection);
                        sleep(THINK_TIME);
                    }
                });
            }
            let probes = followers.map(|host| self.connect(host));
            sleep(5 * THINK_TIME);
            let killed = Instant::now();
            self.nodes[leader] = None;
            let ends = probes.map(|mut probe| scope.spawn(move || write(&mut probe))).map(|it| it.join());
            is_over.store(true, Relaxed);
            assert!(ends.iter().all(Result::is_ok), "no write was completed");
            killed.elapsed()
        });
        self.start(leader);
        pause
    }
}

/// Repeats a write until it succeeds.
fn write(connection: &mut Connection) {
    eventually("a write succeeds", || {
        connection.post("/command", "SET k v").ok().filter(|it| it.status == 200)
    });
}

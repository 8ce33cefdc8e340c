//! Three processes of raft-kv or of etcd, on loopback.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use raft_net_support::connection::Connection;
use raft_net_support::ports::free_ports;
use raft_net_support::waiting::eventually;
use serde_json::Value;
use tempfile::TempDir;

/// The unit of times in `/proc`, in microseconds.
const TICK_US: f64 = 10_000.0;

/// The processes and their data are gone when this is dropped.
pub(crate) struct Cluster {
    /// Where the nodes serve clients.
    pub(crate) ports: Vec<u16>,
    processes: Vec<Child>,
    leads: fn(&mut Connection) -> Option<bool>,
    folder: TempDir,
}

impl Cluster {
    pub(crate) fn of_raft_kv(program: &Path) -> Cluster {
        let (mut cluster, peer_ports) = Cluster::new(|node| {
            let state: Value = serde_json::from_slice(&node.get("/state").ok()?.body).ok()?;
            Some(state["role"] == "leader")
        });
        let mut init = Command::new(program);
        init.args(["init", "cluster", "--data"]).arg(cluster.folder.path());
        for (node, (peer, client)) in peer_ports.iter().zip(&cluster.ports).enumerate() {
            init.arg(format!("--node={}=127.0.0.1:{peer},127.0.0.1:{client}", node + 1));
        }
        let output = init.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        for id in 1..=3 {
            let config = cluster.folder.path().join(format!("node-{id}.toml"));
            cluster.spawn(Command::new(program).args(["serve", "--config"]).arg(config));
        }
        for port in &cluster.ports {
            let ready = || Connection::open(*port).and_then(|mut node| node.get("/readyz")).ok();
            eventually("raft-kv is ready", || ready().filter(|reply| reply.status == 200));
        }
        cluster
    }

    pub(crate) fn of_etcd() -> Cluster {
        let (mut cluster, peer_ports) = Cluster::new(|node| {
            let reply = node.post("/v3/maintenance/status", "{}").ok()?;
            let status: Value = serde_json::from_slice(&reply.body).ok()?;
            Some(status["leader"].is_string() && status["leader"] == status["header"]["member_id"])
        });
        let url = |port: u16| format!("http://127.0.0.1:{port}");
        let peers: Vec<String> = (0..3).map(|node| format!("n{node}={}", url(peer_ports[node]))).collect();
        for (node, peer_port) in peer_ports.into_iter().enumerate() {
            let (name, client, peer) = (format!("n{node}"), url(cluster.ports[node]), url(peer_port));
            let mut command = Command::new("etcd");
            command.args(["--name", &name, "--initial-cluster", &peers.join(","), "--log-level", "error"]);
            command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
            command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
            // As raft-kv has them.
            command.args(["--heartbeat-interval", "50", "--election-timeout", "300"]);
            command.arg("--data-dir").arg(cluster.folder.path().join(name));
            cluster.spawn(&mut command);
        }
        cluster.leader();
        cluster
    }

    /// A cluster without processes, and the ports for the messages between its nodes.
    fn new(leads: fn(&mut Connection) -> Option<bool>) -> (Cluster, Vec<u16>) {
        let folder = TempDir::new().unwrap();
        (Cluster { ports: free_ports(3), processes: Vec::new(), leads, folder }, free_ports(3))
    }

    fn spawn(&mut self, command: &mut Command) {
        let command = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        self.processes.push(command.spawn().unwrap());
    }

    /// The leader's place in `ports`, once there is a leader.
    pub(crate) fn leader(&self) -> usize {
        let leads = |port: &u16| (self.leads)(&mut Connection::open(*port).ok()?);
        eventually("there is a leader", || self.ports.iter().position(|port| leads(port) == Some(true)))
    }

    pub(crate) fn kill(&mut self, node: usize) {
        self.processes[node].kill().unwrap();
        self.processes[node].wait().unwrap();
    }

    /// The time that all nodes have run so far, in the kernel and outside of it.
    pub(crate) fn cpu_us(&self) -> f64 {
        let ticks = |stat: String| {
            // After the program's name: utime and stime, fields 14 and 15 in proc(5).
            let fields = stat.rsplit_once(") ").unwrap().1.split(' ');
            fields.skip(11).take(2).map(|ticks| ticks.parse::<f64>().unwrap()).sum::<f64>()
        };
        self.read_all("stat").map(ticks).sum::<f64>() * TICK_US
    }

    /// The mean of the nodes.
    pub(crate) fn memory_mib(&self) -> f64 {
        let kib = |status: String| {
            let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
            line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap()
        };
        self.read_all("status").map(kib).sum::<f64>() / 1_024.0 / 3.0
    }

    fn read_all(&self, file: &str) -> impl Iterator<Item = String> {
        let read = move |process: &Child| std::fs::read_to_string(format!("/proc/{}/{file}", process.id()));
        self.processes.iter().map(read).map(Result::unwrap)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

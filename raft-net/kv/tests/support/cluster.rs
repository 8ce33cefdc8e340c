//! A cluster of processes in a directory that is gone at the end, and the plainest of clients.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use raft_net_support::form::is_full;
pub(crate) use raft_net_support::ports::free_ports;
use raft_net_support::waiting::TRIES;
pub(crate) use raft_net_support::waiting::eventually;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use serde_json::Value;

pub(crate) use super::disk::SmallDisk;
use super::gate;

pub(crate) const PROGRAM: &str = env!("CARGO_BIN_EXE_raft-kv");

/// The token of nodes that do not listen on loopback.
pub(crate) const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// The header of a client that wants JSON.
pub(crate) const JSON: (&str, &str) = ("Accept", "application/json");

/// The election timeout of a cluster whose test is not about time. With the program's default, a busy
/// machine causes elections, and with them answers that the test does not expect.
const STEADY_ELECTION_TIMEOUT_MS: u64 = 1_000;

/// How long a client waits for a connection to another host.
const CONNECT_PATIENCE: Duration = Duration::from_millis(300);

/// A directory that is gone at the end.
pub(crate) struct Directory(PathBuf);

impl Directory {
    pub(crate) fn new() -> Directory {
        static NEXT: AtomicU32 = AtomicU32::new(0);
        let name = format!("raft-kv-test-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
        let path = std::env::temp_dir().join(name);
        std::fs::create_dir(&path).unwrap();
        Directory(path)
    }

    pub(crate) fn path(&self) -> &Path {
        &self.0
    }

    /// Writes a file that only this user can read, as a token or a secret must be.
    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.0.join(name);
        std::fs::write(&path, text).unwrap();
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
        path
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        if is_kept() {
            eprintln!("kept: {}", self.0.display());
            return;
        }
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

/// Whether the data of this test is kept: it fails, and somebody wants to see why.
pub(super) fn is_kept() -> bool {
    std::thread::panicking() && std::env::var_os("RAFT_KV_KEEP").is_some()
}

/// Lets this process open as many files as the system grants.
pub(crate) fn allow_many_files() {
    let limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, maximum: limit.maximum }).unwrap();
}

/// Runs the program to its end; one that goes on for too long is killed, and the test fails.
pub(crate) fn run(arguments: &[&str]) -> Output {
    run_program(PROGRAM, arguments)
}

fn run_program(program: &str, arguments: &[&str]) -> Output {
    let directory = Directory::new();
    let (out, err) = (directory.write("out", ""), directory.write("err", ""));
    let open = |path: &Path| std::fs::File::options().append(true).open(path).unwrap();
    let mut child = Command::new(program)
        .args(arguments)
        .stdin(Stdio::null())
        .stdout(open(&out))
        .stderr(open(&err))
        .spawn()
        .unwrap();
    for _ in 0..5 * TRIES {
        if let Some(status) = child.try_wait().unwrap() {
            return Output {
                status,
                stdout: std::fs::read(&out).unwrap(),
                stderr: std::fs::read(&err).unwrap(),
            };
        }
        std::thread::sleep(Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    panic!("{arguments:?} does not end: {}", std::fs::read_to_string(&err).unwrap());
}

/// Runs the program, which must fail: its exit code and what it says.
pub(crate) fn refused(arguments: &[&str]) -> (i32, String) {
    let output = run(arguments);
    assert!(!output.status.success(), "{arguments:?} succeeded");
    (output.status.code().unwrap_or(-1), String::from_utf8_lossy(&output.stderr).into_owned())
}

/// A cluster of processes.
pub(crate) struct Cluster {
    /// Of the nodes that have one: a disk of their own for their data. They go before the directory that they are in.
    pub(crate) disks: BTreeMap<usize, SmallDisk>,
    pub(crate) directory: Directory,
    /// Where each node listens.
    pub(crate) hosts: Vec<Ipv4Addr>,
    pub(crate) http: Vec<u16>,
    pub(crate) line: Vec<u16>,
    pub(crate) raft: Vec<u16>,
    extra: Vec<String>,
    /// More flags for each node, which an earlier version does not know.
    pub(crate) newer: Vec<Vec<String>>,
    /// What nodes get as `--election-timeout-ms`, unless they are launched with that flag.
    pub(crate) election_timeout_ms: Option<u64>,
    /// The binary with which nodes start.
    pub(crate) program: String,
    /// For each node the command that runs the program elsewhere; usually none.
    pub(crate) elsewhere: Vec<Vec<String>>,
    processes: Vec<Option<Child>>,
}

impl Cluster {
    /// Initialised and started; returns when every node is ready.
    pub(crate) fn start(count: usize) -> Cluster {
        Cluster::start_with(count, &[])
    }

    /// The same, with more flags for `serve`.
    pub(crate) fn start_with(count: usize, extra: &[&str]) -> Cluster {
        let mut cluster = Cluster::init(count);
        cluster.extra = extra.iter().map(|flag| String::from(*flag)).collect();
        cluster.launch_all();
        cluster
    }

    /// Starts every node, and waits until all are ready.
    pub(crate) fn launch_all(&mut self) {
        (1..=self.http.len()).for_each(|id| self.launch(id));
        (1..=self.http.len()).for_each(|id| self.wait_ready(id));
    }

    /// For a long test, before its nodes start. The full form runs alone, with the program's own timeouts.
    pub(crate) fn for_long_test(mut self) -> Cluster {
        if is_full() {
            gate::alone();
            self.election_timeout_ms = None;
        }
        self
    }

    /// Ports and a directory, and nothing in it.
    pub(crate) fn unfounded(count: usize) -> Cluster {
        gate::share();
        let ports = free_ports(3 * count as u16);
        let (http, rest) = ports.split_at(count);
        let (line, raft) = rest.split_at(count);
        Cluster {
            disks: BTreeMap::new(),
            http: http.to_vec(),
            line: line.to_vec(),
            raft: raft.to_vec(),
            extra: Vec::new(),
            newer: vec![Vec::new(); count],
            // A node that is the only one loses no election.
            election_timeout_ms: (count > 1).then_some(STEADY_ELECTION_TIMEOUT_MS),
            program: String::from(PROGRAM),
            elsewhere: vec![Vec::new(); count],
            hosts: vec![Ipv4Addr::LOCALHOST; count],
            processes: (0..count).map(|_| None).collect(),
            directory: Directory::new(),
        }
    }

    /// Initialised only.
    pub(crate) fn init(count: usize) -> Cluster {
        Cluster::init_on(&vec![Ipv4Addr::LOCALHOST; count])
    }

    /// The same, by another version, which its nodes then run.
    pub(crate) fn init_by(program: &str, count: usize) -> Cluster {
        Cluster::init_on_by(&vec![Ipv4Addr::LOCALHOST; count], program)
    }

    /// Initialised only, for nodes with these addresses.
    pub(crate) fn init_on(hosts: &[Ipv4Addr]) -> Cluster {
        Cluster::init_on_by(hosts, PROGRAM)
    }

    fn init_on_by(hosts: &[Ipv4Addr], program: &str) -> Cluster {
        let count = hosts.len();
        let mut cluster = Cluster::unfounded(count);
        cluster.program = String::from(program);
        cluster.hosts = hosts.to_vec();
        if !hosts.iter().all(Ipv4Addr::is_loopback) {
            let token = cluster.directory.write("token", TOKEN);
            cluster.extra = vec![String::from("--token-file"), token.display().to_string()];
        }
        let Cluster { http, line, raft, directory, .. } = &cluster;
        let mut arguments = vec![
            String::from("init"),
            "cluster".into(),
            "--data".into(),
            directory.path().display().to_string(),
        ];
        for id in 0..count {
            arguments.push("--node".into());
            let (number, host) = (id + 1, hosts[id]);
            arguments.push(format!("{number}={host}:{},{host}:{},{host}:{}", raft[id], http[id], line[id]));
        }
        let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let output = run_program(program, &arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        cluster
    }

    /// The flags with which an operator's commands reach the cluster by way of some nodes.
    pub(crate) fn operator_flags(&self, by_way_of: impl Iterator<Item = usize>) -> Vec<String> {
        let nodes: Vec<String> = by_way_of.map(|id| self.address(id).to_string()).collect();
        let mut flags = vec![String::from("--node"), nodes.join(",")];
        if !self.hosts[0].is_loopback() {
            flags.extend(self.extra.iter().cloned());
        }
        flags
    }

    pub(crate) fn config(&self, id: usize) -> PathBuf {
        self.directory.path().join(format!("node-{id}.toml"))
    }

    pub(crate) fn data(&self, id: usize) -> PathBuf {
        self.directory.path().join(format!("node-{id}"))
    }

    /// Starts a node's process.
    pub(crate) fn launch(&mut self, id: usize) {
        let config = self.config(id).display().to_string();
        let mut flags = vec![String::from("--config"), config];
        flags.extend(self.extra.iter().cloned());
        if self.program == PROGRAM {
            flags.extend(self.newer[id - 1].iter().cloned());
        }
        self.launch_with(id, &flags.iter().map(String::as_str).collect::<Vec<_>>());
    }

    /// Starts it with other flags than usual.
    pub(crate) fn launch_with(&mut self, id: usize, flags: &[&str]) {
        let words: Vec<&String> = self.elsewhere[id - 1].iter().chain([&self.program]).collect();
        let mut command = Command::new(words[0]);
        command.args(&words[1..]).arg("serve").args(flags);
        if let Some(ms) = self.election_timeout_ms.filter(|_| !flags.contains(&"--election-timeout-ms")) {
            command.args(["--election-timeout-ms", &ms.to_string()]);
        }
        self.launch_command(id, command);
    }

    /// Starts it so that a write beyond its limit on the size of files is an error, and not its end.
    #[allow(dead_code, reason = "only the program of `basics.rs` calls it")]
    pub(crate) fn launch_limitable(&mut self, id: usize) {
        let mut command = Command::new("sh");
        command
            .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\"", PROGRAM, "serve", "--config"])
            .arg(self.config(id));
        self.launch_command(id, command);
    }

    /// Starts it by a command of its own.
    pub(crate) fn launch_command(&mut self, id: usize, mut command: Command) {
        let log = std::fs::File::options()
            .create(true)
            .append(true)
            .open(self.directory.path().join(format!("node-{id}.log")))
            .unwrap();
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn().unwrap();
        self.processes[id - 1] = Some(child);
    }

    pub(crate) fn log(&self, id: usize) -> String {
        std::fs::read_to_string(self.directory.path().join(format!("node-{id}.log"))).unwrap_or_default()
    }

    /// Where a node serves HTTP.
    pub(crate) fn address(&self, id: usize) -> SocketAddr {
        SocketAddr::from((self.hosts[id - 1], self.http[id - 1]))
    }

    pub(crate) fn wait_ready(&self, id: usize) {
        for _ in 0..TRIES {
            if try_http(self.address(id), "GET", "/readyz", &[], "").is_ok_and(|answer| answer.status == 200)
            {
                return;
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        panic!("node {id} is not ready; its log:\n{}", self.log(id));
    }

    /// The process of a node.
    pub(crate) fn pid(&self, id: usize) -> u32 {
        self.processes[id - 1].as_ref().unwrap().id()
    }

    /// Whether a node's process has ended by itself.
    pub(crate) fn has_ended(&mut self, id: usize) -> bool {
        self.processes[id - 1].as_mut().unwrap().try_wait().unwrap().is_some()
    }

    /// Removes all that a node has written. Its directory stays: it may be a disk of its own.
    pub(crate) fn wipe(&self, id: usize) {
        for entry in std::fs::read_dir(self.data(id)).unwrap() {
            std::fs::remove_file(entry.unwrap().path()).unwrap();
        }
    }

    /// `kill -9`.
    pub(crate) fn kill(&mut self, id: usize) {
        let mut child = self.processes[id - 1].take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Asks a node to stop in order.
    pub(crate) fn terminate(&self, id: usize) {
        self.signal(id, "-TERM");
    }

    pub(crate) fn signal(&self, id: usize, signal: &str) {
        assert!(Command::new("kill").args([signal, &self.pid(id).to_string()]).status().unwrap().success());
    }

    /// Stops a node in order, and waits for its end.
    pub(crate) fn stop(&mut self, id: usize) {
        self.terminate(id);
        assert_eq!(self.wait_end(id), Some(0), "{}", self.log(id));
    }

    /// Starts a node, and waits until it listens.
    pub(crate) fn launch_and_wait(&mut self, id: usize) {
        self.launch(id);
        eventually("it listens", || self.try_ask(id, "GET", "/livez"));
    }

    /// The HTTP addresses of all nodes, for `--node`.
    pub(crate) fn all_nodes(&self) -> String {
        (1..=self.http.len()).map(|id| self.address(id).to_string()).collect::<Vec<_>>().join(",")
    }

    /// The path of a file in the cluster's directory.
    pub(crate) fn path(&self, name: &str) -> String {
        self.directory.path().join(name).display().to_string()
    }

    /// Waits for a node that ends by itself; its exit code.
    pub(crate) fn wait_end(&mut self, id: usize) -> Option<i32> {
        let child = self.processes[id - 1].as_mut().unwrap();
        let status = eventually("the node ends", || child.try_wait().unwrap());
        self.processes[id - 1] = None;
        status.code()
    }

    /// Who leads, as the nodes say that run.
    pub(crate) fn leader(&self) -> usize {
        eventually("there is a leader", || {
            let running = (1..=self.http.len()).filter(|id| self.processes[id - 1].is_some());
            running.into_iter().find(|id| {
                let state = try_http(self.address(*id), "GET", "/state", &[], "");
                state.is_ok_and(|state| state.json()["role"] == "leader")
            })
        })
    }

    /// Waits until all nodes that run follow one of them, and returns that one.
    pub(crate) fn settled(&self) -> usize {
        eventually("all nodes follow one leader", || {
            let leader = self.leader();
            let mut running = (1..=self.http.len()).filter(|id| self.processes[id - 1].is_some());
            let follows =
                |id| self.try_ask(id, "GET", "/state").is_some_and(|state| state.json()["leader"] == leader);
            running.all(follows).then_some(leader)
        })
    }

    /// One request to a node.
    pub(crate) fn ask(&self, id: usize, method: &str, path: &str, body: &str) -> Answer {
        http(self.address(id), method, path, &[], body)
    }

    /// One request to a node that may not listen yet.
    pub(crate) fn try_ask(&self, id: usize, method: &str, path: &str) -> Option<Answer> {
        try_http(self.address(id), method, path, &[], "").ok()
    }

    /// A text command to a node, answered in JSON.
    pub(crate) fn command(&self, id: usize, text: &str) -> Answer {
        http(self.address(id), "POST", "/command", &[JSON], text)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.processes.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// What a node answered.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: u16,
    headers: Vec<(String, String)>,
    pub(crate) body: String,
}

impl Answer {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error} in {:?}", self.body))
    }
}

/// Where a node serves HTTP. A bare port is one of loopback.
pub(crate) struct Place(SocketAddr);

impl From<u16> for Place {
    fn from(port: u16) -> Place {
        Place(SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
    }
}

impl From<SocketAddr> for Place {
    fn from(address: SocketAddr) -> Place {
        Place(address)
    }
}

/// One request on a connection of its own, which must be answered.
pub(crate) fn http(
    to: impl Into<Place>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> Answer {
    try_http(to, method, path, headers, body).unwrap_or_else(|error| panic!("{method} {path}: {error}"))
}

/// One request on a connection of its own.
pub(crate) fn try_http(
    to: impl Into<Place>,
    method: &str,
    path: &str,
    headers: &[(&str, &str)],
    body: &str,
) -> std::io::Result<Answer> {
    try_http_within(Duration::from_secs(30), to, (method, path), headers, body)
}

/// The same, for a client that waits no longer than this for each piece of the answer.
pub(crate) fn try_http_within(
    patience: Duration,
    to: impl Into<Place>,
    (method, path): (&str, &str),
    headers: &[(&str, &str)],
    body: &str,
) -> std::io::Result<Answer> {
    let Place(address) = to.into();
    // On loopback, somebody or nobody listens. Elsewhere the link may be down.
    let to_connect = if address.ip().is_loopback() { patience } else { CONNECT_PATIENCE };
    let mut stream = TcpStream::connect_timeout(&address, to_connect)
        .map_err(|error| std::io::Error::new(ErrorKind::ConnectionRefused, error))?;
    stream.set_read_timeout(Some(patience))?;
    let mut head =
        format!("{method} {path} HTTP/1.1\r\nConnection: close\r\nContent-Length: {}\r\n", body.len());
    if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("host")) {
        head.push_str(&format!("Host: {address}\r\n"));
    }
    if !address.ip().is_loopback() {
        head.push_str(&format!("Authorization: Bearer {TOKEN}\r\n"));
    }
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    head.push_str("\r\n");
    stream.write_all(head.as_bytes())?;
    // A node that refuses a body answers without reading it; the answer counts then, not the broken pipe.
    let _ = stream.write_all(body.as_bytes());
    let mut bytes = Vec::new();
    match stream.read_to_end(&mut bytes) {
        Err(error) if bytes.is_empty() => return Err(error),
        // What came before the connection was reset is an answer.
        Ok(_) | Err(_) => {}
    }
    let text = String::from_utf8_lossy(&bytes);
    let (head, body) = text.split_once("\r\n\r\n").ok_or(ErrorKind::UnexpectedEof)?;
    let mut lines = head.lines();
    let status = lines.next().and_then(|line| line.split(' ').nth(1)).and_then(|status| status.parse().ok());
    let headers = lines.filter_map(|line| line.split_once(": "));
    Ok(Answer {
        status: status.ok_or(ErrorKind::InvalidData)?,
        headers: headers.map(|(name, value)| (name.to_lowercase(), String::from(value))).collect(),
        body: String::from(body),
    })
}

/// A connection of the line protocol.
pub(crate) struct Lines(BufReader<TcpStream>);

impl Lines {
    pub(crate) fn connect(port: u16) -> Lines {
        let stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        Lines(BufReader::new(stream))
    }

    /// Says a line, and gives the line that is answered; nothing when the connection was closed.
    pub(crate) fn say(&mut self, line: &str) -> String {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes()).unwrap();
        let mut answer = String::new();
        // A connection that is reset is closed as well.
        let _ = self.0.read_line(&mut answer);
        String::from(answer.trim_end_matches('\n'))
    }
}

/// Runs the program, which must succeed: what it prints.
pub(crate) fn said(arguments: &[&str]) -> String {
    let output = run(arguments);
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs the program with `-o json`, which must succeed and print one value.
pub(crate) fn json_of(arguments: &[&str]) -> Value {
    let text = said(&[arguments, &["-o", "json"]].concat());
    serde_json::from_str(&text).unwrap_or_else(|error| panic!("{arguments:?}: {error} in {text:?}"))
}

/// The memory of a process, in MiB.
pub(crate) fn memory(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() >> 10
}

//! What an operator needs after the first day: backups, lists, changes as they happen, full disks, logs, systemd.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixDatagram;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Directory, PROGRAM, eventually, refused, said};
use crate::support::namespaces::skipped;

#[test]
fn a_backup_from_any_node_becomes_a_new_cluster() {
    let cluster = Cluster::start(3);
    for n in 0..50 {
        assert_eq!(cluster.command(1 + n % 3, &format!("SET key-{n} \"line\\nbreak {n}\"")).status, 200);
    }
    assert_eq!(cluster.command(1, "DEL key-7").status, 200);
    let before = cluster.command(1, "GET key-3").json();
    let follower = format!("127.0.0.1:{}", cluster.http[cluster.leader() % 3]);
    let at = |name: &str| cluster.directory.path().join(name).to_str().unwrap().to_owned();
    let told = said(&["backup", &at("backup"), "--node", &follower]);
    let digest = cluster.ask(1, "GET", "/state", "").json()["digest"].as_str().unwrap().to_owned();
    assert!(told.contains("49 keys") && told.contains(&digest), "{told}");
    assert!(refused(&["backup", &at("backup"), "--node", &follower]).1.contains("exists already"));

    let mut restored = Cluster::unfounded(1);
    let raft = format!("127.0.0.1:{}", restored.raft[0]);
    let whole = std::fs::read_to_string(at("backup")).unwrap();
    std::fs::write(at("broken"), whole.replacen("break 9", "break 8", 1)).unwrap();
    let (_, why) = refused(&["restore", &at("broken"), "--data", &at("new"), "--raft", &raft]);
    assert!(why.contains("digest"), "{why}");
    said(&["restore", &at("backup"), "--data", &at("new"), "--raft", &raft]);
    assert_eq!(refused(&["restore", &at("backup"), "--data", &at("new"), "--raft", &raft]).0, 4);

    let http = format!("127.0.0.1:{}", restored.http[0]);
    restored.launch_with(1, &["--id", "1", "--data", &at("new"), "--http", &http, "--raft", &raft]);
    restored.wait_ready(1);
    let state = restored.ask(1, "GET", "/state", "").json();
    assert_eq!((&state["digest"], &state["keys"]), (&json!(digest), &json!(49)));
    assert_ne!(state["cluster"], cluster.ask(1, "GET", "/state", "").json()["cluster"]);
    assert_eq!(restored.command(1, "GET key-3").json(), before, "with its version");
    // A version that a client still knows is never used again.
    let newest = cluster.ask(1, "GET", "/state", "").json()["commit"].as_u64().unwrap();
    assert!(restored.command(1, "SET key-7 again").json()["version"].as_u64().unwrap() > newest);
    restored.kill(1);
    restored.launch_with(1, &["--id", "1", "--data", &at("new"), "--http", &http, "--raft", &raft]);
    restored.wait_ready(1);
    assert_eq!(restored.command(1, "GET key-7").json()["value"], "again");
}

#[test]
fn keys_are_listed_by_prefix_and_in_pieces() {
    let cluster = Cluster::start(1);
    for key in ["b/1", "a/2", "a/1", "a/ü x&y", "a"] {
        assert_eq!(cluster.command(1, &format!("SET {} v", json!(key))).status, 200);
    }
    let keys = |query: &str| {
        let answer = cluster.ask(1, "GET", &format!("/keys?{query}"), "");
        assert_eq!(answer.status, 200, "{}", answer.body);
        let list = answer.json();
        let keys =
            list["keys"].as_array().unwrap().iter().map(|entry| entry["key"].clone()).collect::<Vec<_>>();
        (keys, list["more"] == true)
    };
    assert_eq!(keys("prefix=a/&limit=2"), (vec![json!("a/1"), json!("a/2")], true));
    assert_eq!(keys("prefix=a/&after=a/2"), (vec![json!("a/ü x&y")], false));
    assert_eq!(cluster.ask(1, "GET", "/keys?limit=0", "").status, 400);
    let node = format!("127.0.0.1:{}", cluster.http[0]);
    let listed = said(&["list", "a/ü x&", "--node", &node]);
    assert!(listed.starts_with("KEY") && listed.contains("a/ü x&y"), "{listed}");
}

/// A stream of server-sent events.
struct Events(BufReader<TcpStream>);

impl Events {
    fn open(port: u16, query: &str, header: &str) -> Events {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
        write!(stream, "GET /watch?{query} HTTP/1.1\r\nHost: localhost\r\n{header}\r\n").unwrap();
        Events(BufReader::new(stream))
    }

    /// The data of the next event. None when the stream ends.
    fn next(&mut self) -> Option<Value> {
        let mut line = String::new();
        while self.0.read_line(&mut line).unwrap_or(0) > 0 {
            if let Some(data) = line.strip_prefix("data: ") {
                return Some(serde_json::from_str(data).unwrap_or_else(|_| json!(data.trim())));
            }
            line.clear();
        }
        None
    }
}

#[test]
fn changes_are_told_as_they_happen_and_a_watcher_resumes() {
    let mut cluster = Cluster::start(3);
    let follower = cluster.leader() % 3 + 1;
    let port = cluster.http[follower - 1];
    let first = cluster.command(1, "SET a/1 one").json()["version"].as_u64().unwrap();
    let mut events = Events::open(port, &format!("prefix=a/&from={}", first - 1), "");
    assert_eq!(events.next(), Some(json!({"key": "a/1", "value": "one", "version": first})));
    cluster.command(2, "SET b other");
    cluster.command(3, "SET a/1 two");
    assert_eq!(events.next().unwrap()["value"], "two");
    cluster.command(1, "DEL a/1");
    let deleted = events.next().unwrap();
    assert_eq!((&deleted["key"], &deleted["deleted"]), (&json!("a/1"), &json!(true)));
    drop(events);

    // Somebody who was away for a while misses nothing, at whichever node.
    cluster.command(1, "SET a/2 three");
    let version = deleted["version"].as_u64().unwrap();
    let leader = cluster.leader();
    let mut events =
        Events::open(cluster.http[leader - 1], "prefix=a/", &format!("Last-Event-ID: {version}\r\n"));
    assert_eq!(events.next().unwrap()["value"], "three");

    // A node that stops ends the stream, and does not wait for the watcher.
    cluster.terminate(leader);
    assert_eq!(events.next(), None);
    assert_eq!(cluster.wait_end(leader), Some(0));
    assert!(!cluster.log(leader).contains("still under way"), "{}", cluster.log(leader));
}

#[test]
fn a_disk_that_is_nearly_full_takes_no_writes_until_there_is_room() {
    let is_allowed =
        Command::new("unshare").args(["-Urm", "true"]).status().is_ok_and(|status| status.success());
    if !is_allowed {
        skipped("a full disk: this system does not let the test mount a small one");
        return;
    }
    let mut cluster = Cluster::init(1);
    let disk = cluster.directory.path().join("disk");
    std::fs::create_dir(&disk).unwrap();
    let script = "mount -t tmpfs -o size=128m tmpfs \"$1\" && cp -r \"$2\" \"$1/data\" && \
                  exec \"$0\" serve --config \"$3\" --data \"$1/data\" --disk-reserve-mib 32";
    let mut command = Command::new("unshare");
    command.args(["-Urm", "sh", "-c", script, PROGRAM]).args([&disk, &cluster.data(1), &cluster.config(1)]);
    cluster.launch_command(1, command);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, "SET k v").status, 200);

    let inside = format!("/proc/{}/root{}", cluster.pid(1), disk.display());
    let ballast = format!("{inside}/ballast");
    std::fs::write(&ballast, vec![1; 80 << 20]).unwrap();
    let full = eventually("writes are refused", || {
        Some(cluster.command(1, "SET k w")).filter(|answer| answer.status != 200)
    });
    assert!(full.status == 507 && full.body.contains("make room"), "{full:?}");
    assert!(cluster.command(1, "GET k").json()["value"].is_string(), "reads go on");
    assert_eq!(cluster.ask(1, "GET", "/state", "").json()["disk"]["is_low"], true);
    std::fs::remove_file(&ballast).unwrap();
    eventually("writes go on", || (cluster.command(1, "SET k x").status == 200).then_some(()));
}

#[test]
fn systemd_is_told_and_the_log_can_be_rotated() {
    let sockets = Directory::new();
    let socket = sockets.path().join("notify");
    let supervisor = UnixDatagram::bind(&socket).unwrap();
    supervisor.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    let mut cluster = Cluster::init(1);
    let log = cluster.directory.path().join("kv.log");
    let mut command = Command::new(PROGRAM);
    command.env("NOTIFY_SOCKET", &socket).args(["serve", "--log-format", "json", "--log-file"]).arg(&log);
    command.arg("--config").arg(cluster.config(1));
    cluster.launch_command(1, command);
    let told = || {
        let mut buffer = [0; 64];
        let bytes = supervisor.recv(&mut buffer).unwrap();
        String::from_utf8_lossy(&buffer[..bytes]).trim().to_owned()
    };
    assert_eq!(told(), "READY=1");

    let old = cluster.directory.path().join("kv.log.1");
    std::fs::rename(&log, &old).unwrap();
    let pid = cluster.pid(1).to_string();
    assert!(Command::new("kill").args(["-HUP", &pid]).status().unwrap().success());
    eventually("the log has a new file", || {
        std::fs::read_to_string(&log).ok().filter(|text| text.ends_with('\n'))
    });
    assert!(Command::new("kill").args(["-QUIT", &pid]).status().unwrap().success());
    assert_eq!(cluster.wait_end(1), Some(0), "in order");
    assert_eq!(told(), "STOPPING=1");
    for file in [old, log] {
        let text = std::fs::read_to_string(file).unwrap();
        assert!(text.lines().all(|line| serde_json::from_str::<Value>(line).is_ok()), "{text}");
    }
}

#[test]
fn the_metrics_are_those_of_the_dashboard_and_well_formed() {
    let cluster = Cluster::start(2);
    eventually("a write succeeds", || (cluster.command(1, "SET k v").status == 200).then_some(()));
    let metrics = eventually("the disk was used", || {
        Some(cluster.ask(1, "GET", "/metrics", "").body)
            .filter(|text| text.contains("raft_disk_sync_seconds") && text.contains("raft_link_up"))
    });
    let dashboard: Value = serde_json::from_str(include_str!("../deploy/grafana.json")).unwrap();
    for panel in dashboard["panels"].as_array().unwrap() {
        let query = panel["targets"][0]["expr"].as_str().unwrap();
        let names = query.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        for name in names.filter(|name| name.starts_with("raft_")) {
            assert!(metrics.contains(&format!("# TYPE {name} ")), "{name} is no metric");
        }
    }
    let Ok(mut promtool) = Command::new("promtool")
        .args(["check", "metrics"])
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
    else {
        skipped("the metrics are not checked: promtool is not installed (Debian: prometheus)");
        return;
    };
    promtool.stdin.take().unwrap().write_all(metrics.as_bytes()).unwrap();
    let told = promtool.wait_with_output().unwrap();
    assert!(told.status.success(), "{}", String::from_utf8_lossy(&told.stderr));
}

//! A watch delivers every change in order, or ends with an error.

use std::io::{BufRead, BufReader, Read};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, PROGRAM, eventually, memory, refused};
use crate::support::watcher::{listen, open};

/// Longer than the time between two signs of life, and than a node takes to miss its majority.
const SILENCE: Duration = Duration::from_secs(40);

#[test]
fn a_watcher_that_is_cut_at_any_byte_misses_nothing() {
    let cluster = Cluster::start(1);
    let set = |value: &str| {
        let version = cluster.command(1, &format!("SET k {}", json!(value))).json()["version"].clone();
        json!({"key": "k", "value": value, "version": version})
    };
    let all = [set("a"), set(""), set("two\nlines, \"quoted\", ü"), set(&"ü\\".repeat(9_000))];
    // The short ones byte by byte, the long one in steps.
    for cut in (0..420).chain((420..36_000).step_by(3_001)) {
        let before = listen(open(cluster.address(1), "from=0").unwrap(), cut, SILENCE);
        let from = before.ids.last().copied().unwrap_or(0);
        let lacking = all.iter().filter(|change| change["version"].as_u64() > Some(from));
        let seen: Vec<&Value> = before.changes.iter().chain(lacking).collect();
        assert!(seen.into_iter().eq(&all), "cut after {cut} bytes, at id {from}: {before:?}");
    }
    assert_eq!(
        listen(open(cluster.address(1), "from=0").unwrap(), u64::MAX, Duration::from_secs(2)).changes,
        all
    );
}

#[test]
fn signs_of_life_come_while_other_keys_change_and_end_with_the_majority() {
    let mut cluster = Cluster::start(2);
    let stream = open(cluster.address(1), "prefix=quiet/").unwrap();
    let watcher = std::thread::spawn(move || listen(stream, u64::MAX, SILENCE));
    for _ in 0..35 {
        cluster.command(1, "INCR other");
        std::thread::sleep(Duration::from_millis(200));
    }
    cluster.kill(2);
    let heard = watcher.join().unwrap();
    assert!(heard.ids.len() > 1 && heard.ids[1] > heard.ids[0] && heard.changes.is_empty(), "{heard:?}");
    assert!(heard.is_ended && heard.error.as_deref() == Some("unavailable"), "{heard:?}");
    assert_eq!(cluster.ask(1, "GET", "/watch", "").status, 503);
}

#[test]
fn a_watch_ends_when_its_node_is_removed_and_none_begins_in_the_future() {
    let cluster = Cluster::start(3);
    let leader = cluster.settled();
    let other = leader % 3 + 1;
    assert_eq!(cluster.ask(leader, "GET", "/watch?from=1000000", "").status, 410);
    let stream = open(cluster.address(other), "").unwrap();
    stream.peek(&mut [0]).unwrap();
    assert_eq!(cluster.ask(leader, "DELETE", &format!("/members/{other}"), "").status, 200);
    let heard = listen(stream, 1_000, SILENCE);
    assert!(heard.status == 200 && heard.is_ended && heard.error.is_some(), "{heard:?}");
}

/// `raft-kv watch`, until it is dropped.
struct Watch(Child, BufReader<ChildStdout>);

impl Watch {
    fn start(cluster: &Cluster, nodes: impl Iterator<Item = usize>) -> Watch {
        let mut command = Command::new(PROGRAM);
        command.args(["watch", "--from", "0", "--timeout", "5"]).args(cluster.operator_flags(nodes));
        let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        let out = BufReader::new(child.stdout.take().unwrap());
        Watch(child, out)
    }

    /// None at its end. Each line must be a change.
    fn next(&mut self) -> Option<Value> {
        (&mut self.1).lines().next().map(|line| serde_json::from_str(&line.unwrap()).unwrap())
    }

    fn end(mut self) -> (Option<i32>, String) {
        let mut why = String::new();
        self.0.stderr.take().unwrap().read_to_string(&mut why).unwrap();
        (self.0.wait().unwrap().code(), why)
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[test]
fn the_command_goes_on_at_another_node_and_fails_when_none_is_left() {
    let mut cluster = Cluster::start(3);
    let leader = cluster.settled();
    let order = [leader % 3 + 1, leader];
    let mut watch = Watch::start(&cluster, order.into_iter());
    for count in 1..=6 {
        eventually("it is written", || (cluster.command(leader, "INCR n").status == 200).then_some(()));
        if count == 3 {
            cluster.kill(order[0]);
        }
        assert_eq!(watch.next().unwrap()["value"], count.to_string());
    }
    cluster.terminate(leader);
    assert_eq!(watch.next(), None);
    let (code, why) = watch.end();
    assert!(code == Some(7) && why.contains("are printed, and no more"), "{code:?}: {why}");
}

#[cfg(target_os = "linux")]
#[test]
fn watchers_that_do_not_read_cost_little_memory_and_are_told_of_their_gap() {
    let cluster = Cluster::start(1);
    let stalled: Vec<_> = (0..300).map(|_| open(cluster.address(1), "").unwrap()).collect();
    let mut watch = Watch::start(&cluster, 1..=1);
    let set = format!("SET big {}", "x".repeat(900_000));
    assert_eq!(cluster.command(1, &set).status, 200);
    assert!(watch.next().is_some());
    let before = memory(cluster.pid(1));
    (0..40).for_each(|_| assert_eq!(cluster.command(1, &set).status, 200));
    let grown = memory(cluster.pid(1)).saturating_sub(before);
    assert!(grown < 150, "the node grew by {grown} MiB");
    assert!(std::iter::from_fn(|| watch.next()).count() < 40);
    let (code, why) = watch.end();
    assert!(code == Some(9) && why.contains("not all changes"), "{code:?}: {why}");
    let (code, why) = refused(&["watch", "--from", "1", "--node", &cluster.address(1).to_string()]);
    assert!(code == 9 && !why.contains('{'), "{code}: {why}");
    drop(stalled);
}

#[test]
fn the_command_fails_if_no_stream_gets_beyond_its_beginning() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let node = listener.local_addr().unwrap().to_string();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().take(100).flatten() {
            let _ = stream.read(&mut [0; 1_024]);
            let _ = std::io::Write::write_all(&mut stream, b"HTTP/1.1 200 OK\r\n\r\nid: 0\n\nid: 1\ndata: {");
        }
    });
    let (code, why) = refused(&["watch", "--from", "0", "--node", &node, "--timeout", "1"]);
    assert!(code == 7 && why.contains("through version 0"), "{why}");
}

//! What strangers and waiting clients use up is never what a node needs to live.

use std::io::{Read, Write};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::process::Command;
use std::time::Duration;

use raft_net_support::form::short_or_full;

use crate::support::cluster::{Cluster, Lines, PROGRAM, allow_many_files, eventually, memory, try_http};
use crate::support::gate;

/// Processor time that a process has used, in hundredths of a second.
#[cfg(target_os = "linux")]
fn processor_time(pid: u32) -> u64 {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    fields[11..13].iter().map(|ticks| ticks.parse::<u64>().unwrap()).sum()
}

#[test]
fn idle_connections_cost_no_file_of_the_journal() {
    let mut cluster = Cluster::init(1);
    let script = "ulimit -n 300; exec \"$0\" serve --snapshot-after-kib 16 --config \"$1\"";
    let mut command = Command::new("sh");
    command.args(["-c", script, PROGRAM]).arg(cluster.config(1));
    cluster.launch_command(1, command);
    cluster.wait_ready(1);
    let mut lines = Lines::connect(cluster.line[0]);
    assert!(lines.say("help").starts_with("Ok"));
    // Those that find no room in the queue of the system are given up soon.
    let address = SocketAddr::from(([127, 0, 0, 1], cluster.line[0]));
    let connect = |_| TcpStream::connect_timeout(&address, Duration::from_millis(10)).ok();
    let idle: Vec<TcpStream> = (0..400).filter_map(connect).collect();
    std::thread::sleep(Duration::from_millis(300));
    // Enough for several snapshots, each with files of its own.
    let value = "x".repeat(8 << 10);
    for number in 0..40 {
        assert!(lines.say(&format!("put k{number} {value}")).starts_with("Ok"), "{}", cluster.log(1));
    }
    drop(idle);
    eventually("two snapshots are written", || {
        let state = cluster.ask(1, "GET", "/state", "").json();
        assert!(state["stopped"].is_null(), "{state}");
        (state["disk"]["snapshots"].as_u64().unwrap() >= 2).then_some(())
    });
}

#[test]
fn a_burst_of_clients_connects_while_the_node_accepts_nobody() {
    allow_many_files();
    let cluster = Cluster::start(1);
    let pid = rustix::process::Pid::from_raw(cluster.pid(1) as i32).unwrap();
    rustix::process::kill_process(pid, rustix::process::Signal::STOP).unwrap();
    let connect = |_| TcpStream::connect_timeout(&cluster.address(1), Duration::from_secs(5)).ok();
    let burst: Vec<TcpStream> = (0..500).map_while(connect).collect();
    rustix::process::kill_process(pid, rustix::process::Signal::CONT).unwrap();
    let limit = std::fs::read_to_string("/proc/sys/net/core/somaxconn").ok();
    let limit = limit.and_then(|text| text.trim().parse().ok()).unwrap_or(128);
    assert!(burst.len() >= limit.min(500), "{} clients are connected", burst.len());
}

#[test]
fn silent_connections_keep_nobody_out() {
    gate::alone();
    allow_many_files();
    let cluster = Cluster::start(1);
    let flood = |port: u16, said: &[u8]| -> Vec<TcpStream> {
        let connect = |_| {
            let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
            stream.write_all(said).unwrap();
            stream
        };
        (0..1_300).map(connect).collect()
    };
    // Some say nothing, some begin a request and never end it.
    let silent = flood(cluster.http[0], b"");
    let dripping = flood(cluster.http[0], b"POST /command HTTP/1.1\r\nHo");
    let lines = flood(cluster.line[0], b"put k");
    let began = std::time::Instant::now();
    for _ in 0..20 {
        assert_eq!(cluster.ask(1, "GET", "/readyz", "").status, 200);
        assert!(Lines::connect(cluster.line[0]).say("put k v").starts_with("Ok"));
    }
    assert!(began.elapsed() < Duration::from_secs(5), "{:?}", began.elapsed());
    drop((silent, dripping, lines));
}

#[cfg(target_os = "linux")]
#[test]
fn long_half_requests_cost_little_memory_and_have_no_effect() {
    let cluster = Cluster::start(1);
    let before = memory(cluster.pid(1));
    let half = "x".repeat(1_900_000);
    let send = |port: u16, head: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        stream.set_write_timeout(Some(Duration::from_millis(20))).unwrap();
        // The node reads only so much.
        let _ = stream.write_all(format!("{head}{half}").as_bytes());
        stream
    };
    let head = "POST /command HTTP/1.1\r\nHost: localhost\r\nContent-Length: 2000000\r\n\r\n";
    // If the node kept them all, even the short form would cost 570 MB.
    let count = short_or_full(150, 300);
    let halves: Vec<TcpStream> =
        (0..count).flat_map(|_| [send(cluster.line[0], "put k "), send(cluster.http[0], head)]).collect();
    let grown = memory(cluster.pid(1)).saturating_sub(before);
    assert!(grown < 256, "{count} half lines and as many half bodies of 1.9 MB cost {grown} MiB");
    assert_eq!(cluster.ask(1, "GET", "/readyz", "").status, 200);
    assert_eq!(cluster.command(1, "SET short v").status, 200);
    drop(halves);

    let mut broken = TcpStream::connect(("127.0.0.1", cluster.line[0])).unwrap();
    broken.write_all(b"put balance 10").unwrap();
    broken.shutdown(Shutdown::Write).unwrap();
    let mut said = String::new();
    broken.read_to_string(&mut said).unwrap();
    assert!(said.starts_with("Error: the line has no end"), "{said}");
    assert_eq!(cluster.command(1, "GET balance").status, 404);
}

#[test]
fn clients_that_never_read_do_not_hold_up_an_orderly_stop() {
    let mut cluster = Cluster::start(1);
    assert_eq!(cluster.command(1, &format!("SET k {}", "x".repeat(500_000))).status, 200);
    let ask = |port: u16, question: &str| {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
        // More answers than all buffers hold.
        stream.write_all(question.repeat(200).as_bytes()).unwrap();
        stream
    };
    let line = ask(cluster.line[0], "get k\n");
    let http = ask(cluster.http[0], "GET /key/k HTTP/1.1\r\nHost: localhost\r\n\r\n");
    std::thread::sleep(Duration::from_secs(1));
    cluster.terminate(1);
    assert_eq!(cluster.wait_end(1), Some(0));
    assert!(!cluster.log(1).contains("still under way"), "{}", cluster.log(1));
    drop((line, http));
}

#[cfg(target_os = "linux")]
#[test]
fn a_request_that_waits_for_a_leader_uses_no_processor() {
    let mut cluster = Cluster::init(3);
    cluster.launch(1);
    eventually("it listens", || cluster.try_ask(1, "GET", "/livez"));
    let before = processor_time(cluster.pid(1));
    std::thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| assert_eq!(cluster.command(1, "SET k v").status, 503));
        }
    });
    let used = processor_time(cluster.pid(1)) - before;
    assert!(used < 100, "8 requests waited 3 s, and used {used} hundredths of a second");
}

/// A node that plans with 128 MiB of memory.
fn small_node(count: usize) -> Cluster {
    let mut cluster = Cluster::init(count);
    cluster.elsewhere[0] = ["sh", "-c", "ulimit -d 131072 && exec \"$@\"", "-"].map(String::from).to_vec();
    cluster.launch(1);
    eventually("it listens", || cluster.try_ask(1, "GET", "/livez"));
    cluster
}

#[test]
fn long_writes_that_wait_for_a_leader_do_not_exhaust_the_memory() {
    allow_many_files();
    let mut cluster = small_node(3);
    let send = |(count, bytes): (usize, usize)| {
        let (cluster, command) = (&cluster, format!("SET k {}", "x".repeat(bytes)));
        std::thread::scope(|scope| {
            for _ in 0..count {
                scope.spawn(|| try_http(cluster.address(1), "POST", "/command", &[], &command));
            }
        });
    };
    [(80, 1_000_000), (600, 60_000)].into_iter().for_each(send);
    assert!(!cluster.has_ended(1), "{}", cluster.log(1));
}

#[test]
fn long_answers_that_nobody_takes_do_not_exhaust_the_memory() {
    let cluster = small_node(1);
    cluster.wait_ready(1);
    for key in 0..5 {
        assert_eq!(cluster.command(1, &format!("SET {key} {}", "x".repeat(1_000_000))).status, 200);
    }
    let ask = |path: &str| {
        let mut stream = TcpStream::connect(cluster.address(1)).unwrap();
        stream.write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).unwrap();
        stream
    };
    let streams: Vec<TcpStream> =
        [&["/key/0"; 200][..], &["/keys"; 60]].concat().into_iter().map(ask).collect();
    // Each gets the beginning of its answer, or a refusal.
    streams.iter().for_each(|mut stream| stream.read_exact(&mut [0; 12]).unwrap());
    assert_eq!(cluster.command(1, "DEL 4").status, 200);
    drop(streams);
    eventually("the room is free again", || (cluster.ask(1, "GET", "/keys", "").status == 200).then_some(()));
}

#[test]
fn the_responses_in_sessions_do_not_exhaust_the_memory() {
    let cluster = small_node(1);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, &format!("SET k {}", "x".repeat(1_000_000))).status, 200);
    let fail_in_session = |_| {
        let swap = format!("{}.1 CAS k a b", cluster.ask(1, "POST", "/session", "").json()["session"]);
        assert!(cluster.command(1, &swap).body.contains("another value"));
        swap
    };
    let swaps: Vec<String> = (0..10).map(fail_in_session).collect();
    assert!(cluster.command(1, &swaps[9]).body.contains("another value"));
    assert!(cluster.command(1, &swaps[0]).body.contains("expired"));
}

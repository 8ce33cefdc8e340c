//! Clients and proxies as they come.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use raft_net_support::connection::request;

use crate::support::cluster::{Cluster, eventually, refused, said};
use crate::support::watcher;

fn sent(port: u16, text: &str) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    stream.write_all(text.as_bytes()).unwrap();
    stream
}

/// Closes the sending side, as `nc -N` does, and reads to the end.
fn all_answers(stream: TcpStream) -> String {
    stream.shutdown(Shutdown::Write).unwrap();
    std::io::read_to_string(stream).unwrap()
}

fn statuses(answers: &str) -> Vec<&str> {
    answers.split("HTTP/1.").skip(1).map(|answer| &answer[2..5]).collect()
}

fn command(text: &str) -> String {
    request("POST", "/command", text)
}

#[test]
fn a_client_that_closes_its_sending_side_gets_each_answer() {
    let cluster = Cluster::start(1);
    for count in [1, 2, 40] {
        let answers = all_answers(sent(cluster.http[0], &command("INCR n").repeat(count)));
        assert_eq!(statuses(&answers), vec!["200"; count]);
    }
    let answers = all_answers(sent(cluster.line[0], "get n\nget n\nincr n\nget n\nhelp me\nget n\n"));
    let values: Vec<_> = answers.lines().filter_map(|line| line.strip_prefix("Ok: ")).collect();
    assert_eq!(values, ["43", "43", "44", "44", "44"]);
}

#[test]
fn proxies_are_told_what_not_to_keep_and_may_probe_without_a_host() {
    let cluster = Cluster::start(1);
    let watch = BufReader::new(watcher::open(cluster.address(1), "").unwrap());
    let mut head = watch.lines().map(Result::unwrap).take_while(|line| !line.is_empty());
    assert!(head.any(|line| line == "x-accel-buffering: no"));
    for path in ["/key/absent", "/keys"] {
        assert_eq!(cluster.ask(1, "GET", path, "").header("cache-control"), Some("no-cache"));
    }
    for (path, status) in [("/livez", "200"), ("/readyz", "200"), ("/keys", "403")] {
        let answer = all_answers(sent(cluster.http[0], &format!("GET {path} HTTP/1.0\r\n\r\n")));
        assert_eq!(statuses(&answer), [status], "{path}");
    }
}

#[test]
fn the_error_of_a_proxy_is_an_unknown_outcome_and_only_a_read_goes_on_elsewhere() {
    let (cluster, proxy) = (Cluster::start(1), TcpListener::bind("127.0.0.1:0").unwrap());
    assert_eq!(cluster.command(1, "SET n 1").status, 200);
    let nodes = format!("{},{}", proxy.local_addr().unwrap(), cluster.address(1));
    std::thread::spawn(move || {
        for (status, stream) in [502, 503, 503].into_iter().zip(proxy.incoming()) {
            let mut stream = stream.unwrap();
            assert!(stream.read(&mut [0; 4_096]).unwrap() > 0);
            write!(stream, "HTTP/1.1 {status} Sorry\r\nContent-Length: 5\r\n\r\nreset").unwrap();
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    for _ in 0..2 {
        let (code, why) = refused(&["incr", "n", "--node", &nodes]);
        assert!(code == 8 && why.contains("proxy"), "{code}: {why}");
    }
    assert_eq!(said(&["get", "n", "--node", &nodes]), "1\n");
}

/// The follower's forwards get no answer. Any of them could still arrive after a later one.
#[test]
fn nothing_that_was_sent_behind_an_unknown_outcome_is_tried() {
    let mut cluster = Cluster::start_with(2, &["--election-timeout-ms", "1500", "--write-timeout-ms", "500"]);
    let leader = cluster.settled();
    let (http, line, set) = (cluster.http[2 - leader], cluster.line[2 - leader], command("SET k v"));
    let chunked = "POST /command HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n7\r\nSET k v\r\n0\r\n\r\n";
    cluster.kill(leader);
    let [together, mut apart, odd, patient, session] =
        [&set.repeat(40), &set, &chunked.repeat(2), &set, &request("DELETE", "/session/1", "")]
            .map(|text| sent(http, text));
    let lines = sent(line, "put k v\nput k w\n");
    apart.write_all(command(&format!("SET k {}", "x".repeat(40_000))).as_bytes()).unwrap();

    // The node ends these connections.
    let [together, apart, odd, lines] =
        [together, apart, odd, lines].map(|it| std::io::read_to_string(it).unwrap());
    for (answers, count) in [(&together, 39), (&apart, 1), (&odd, 0)] {
        assert_eq!(statuses(answers), [vec!["504"], vec!["503"; count]].concat());
        assert_eq!(answers.matches("was not tried").count(), count);
    }
    let lines: Vec<_> = lines.lines().collect();
    assert!(
        lines.len() == 2 && lines[0].contains("nobody knows") && lines[1].contains("not tried"),
        "{lines:?}"
    );
    let answer = all_answers(patient);
    assert!(statuses(&answer) == ["504"] && !answer.contains("connection: close"), "{answer}");
    // Its later tries find no leader, but the first one may have arrived.
    assert_eq!(statuses(&all_answers(session)), ["504"]);
}

#[test]
fn requests_that_arrive_together_share_their_wait_for_a_leader() {
    let mut cluster = Cluster::init(3);
    cluster.launch(1);
    eventually("it listens", || cluster.try_ask(1, "GET", "/livez"));
    let http = sent(cluster.http[0], &(command("SET k v") + &command("GET k")).repeat(16));
    let lines = sent(cluster.line[0], &"get k\nput k v\n".repeat(16));
    assert_eq!(statuses(&all_answers(http)), ["503"; 32]);
    assert_eq!(all_answers(lines).matches("no leader is known").count(), 31, "the first read has timed out");
    // Each of the 32 changes has one try, and one read of each connection has timed out.
    let metrics = cluster.ask(1, "GET", "/metrics", "").body;
    let refusals =
        metrics.lines().find(|line| line.starts_with("raft_requests_total") && line.contains("refused"));
    let tries: u64 = refusals.unwrap().rsplit_once(' ').unwrap().1.parse().unwrap();
    assert!((32..=36).contains(&tries), "{tries}");
}

#[test]
fn a_page_of_a_proxy_is_neither_a_success_nor_an_absent_key() {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    let node = proxy.local_addr().unwrap().to_string();
    let cases: [(u16, &[&str]); 4] =
        [(200, &["put", "k", "v"]), (200, &["del", "k"]), (404, &["get", "k"]), (404, &["del", "k"])];
    let answering = std::thread::spawn(move || {
        for ((status, _), stream) in cases.into_iter().zip(proxy.incoming()) {
            let mut stream = stream.unwrap();
            assert!(stream.read(&mut [0; 4_096]).unwrap() > 0);
            write!(stream, "HTTP/1.1 {status} X\r\nContent-Length: 6\r\n\r\n<html>").unwrap();
            let _ = stream.read_to_end(&mut Vec::new());
        }
    });
    for (_, command) in cases {
        let (code, why) = refused(&[command, &["--node", &node]].concat());
        assert!(code == 1 && why.contains("is this a raft-kv node"), "{command:?}: {code}: {why}");
    }
    answering.join().unwrap();
}

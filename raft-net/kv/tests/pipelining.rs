//! Pipelined requests of HTTP/1.1 overlap, and take effect as if each had waited for the answer before it.

use raft_net_support::connection::{Connection, request};

use crate::support::cluster::{Cluster, eventually};
use crate::support::relay::Relay;

fn command(text: &str) -> String {
    request("POST", "/command", text)
}

fn sent(cluster: &Cluster, id: usize, requests: &str) -> Connection {
    let mut connection = Connection::open(cluster.http[id - 1]).unwrap();
    connection.send(requests).unwrap();
    connection
}

/// The next answers, or those before the end of the connection.
fn answers(connection: &mut Connection, count: usize) -> Vec<(u16, String)> {
    let replies = (0..count).map_while(|_| connection.receive().ok());
    replies.map(|reply| (reply.status, String::from_utf8(reply.body).unwrap())).collect()
}

fn statuses(connection: &mut Connection, count: usize) -> Vec<u16> {
    answers(connection, count).into_iter().map(|(status, _)| status).collect()
}

/// The sum of all series of a metric.
fn metric(cluster: &Cluster, name: &str) -> u64 {
    let all = cluster.ask(1, "GET", "/metrics", "").body;
    let series = all.lines().filter(|line| line.starts_with(name));
    series.map(|line| line.rsplit_once(' ').unwrap().1.parse::<u64>().unwrap()).sum()
}

#[test]
fn each_request_sees_those_before_it_and_none_after_it_at_any_node() {
    let cluster = Cluster::start(3);
    cluster.settled();
    let story = [
        (command("GET n"), 404, None),
        (command("SET n 1"), 200, None),
        (command("INCR n"), 200, None),
        (command("GET n"), 200, Some("2")),
        (request("GET", "/key/n", ""), 200, Some("{\"n\":\"2\"}\n")),
        (request("POST", "/key", r#"{"n":"7"}"#), 200, None),
        (request("GET", "/key/n?consistency=stale", ""), 200, Some("{\"n\":\"7\"}\n")),
        (command("CAS n 7 8"), 200, None),
        (command("CAS n 7 9"), 409, None),
        (command("NONSENSE"), 400, None),
        (command("SET n 0").replace("localhost", "elsewhere.example"), 403, None),
        (command("INCR n"), 200, None),
        (request("GET", "/livez", ""), 200, None),
        (command("GET n"), 200, Some("9")),
        (request("DELETE", "/key/n", ""), 200, None),
        (command("GET n"), 404, None),
    ];
    // Longer than a run, and than hyper's first read.
    let times = 10;
    let requests = story.iter().map(|(request, ..)| request.as_str()).collect::<String>().repeat(times);
    for id in 1..=3 {
        let answers = answers(&mut sent(&cluster, id, &requests), times * story.len());
        assert_eq!(answers.len(), times * story.len());
        for ((status, body), (request, expected, text)) in answers.iter().zip(story.iter().cycle()) {
            assert_eq!((status, body.as_str()), (expected, text.unwrap_or(body)), "node {id}: {request}");
        }
    }
}

#[test]
fn changes_share_syncs_and_reads_share_a_query() {
    let cluster = Cluster::start(1);
    for (text, cost) in [("INCR n", "raft_disk_sync_seconds_count"), ("GET n", "raft_requests_total")] {
        let before = metric(&cluster, cost);
        assert_eq!(statuses(&mut sent(&cluster, 1, &command(text).repeat(32)), 32), [200; 32]);
        let grown = metric(&cluster, cost) - before;
        assert!((1..32).contains(&grown), "{text}: {cost} grew by {grown}");
    }
}

#[test]
fn a_later_read_of_a_connection_sees_what_others_wrote_meanwhile() {
    let cluster = Cluster::start(1);
    let mut reader = sent(&cluster, 1, "");
    for value in ["old", "new"] {
        assert_eq!(cluster.command(1, &format!("SET k {value}")).status, 200);
        reader.send(&command("GET k").repeat(2)).unwrap();
        assert_eq!(answers(&mut reader, 2), [(200, value.into()), (200, value.into())]);
    }
}

#[test]
fn nothing_takes_effect_after_a_request_that_ends_the_connection() {
    let cluster = Cluster::start(1);
    let incr = command("INCR n");
    let closing = incr.replace("Host", "Connection: close\r\nHost");
    let malformed = incr.replace("Host", "Content-Length: 1\r\nHost");
    for (last, status, sum) in [(closing, 200, "3"), (malformed, 400, "5")] {
        let requests = [incr.repeat(2), last, incr.repeat(2)].concat();
        assert_eq!(statuses(&mut sent(&cluster, 1, &requests), 5), [200, 200, status]);
        assert_eq!(cluster.command(1, "GET n").json()["value"], sum);
    }
}

#[test]
fn answers_do_not_wait_for_a_later_request() {
    let cluster = Cluster::start(1);
    let incr = command("INCR n");
    let (most, rest) = incr.split_at(incr.len() - 1);
    let mut connection = sent(&cluster, 1, &(incr.repeat(2) + most));
    assert_eq!(statuses(&mut connection, 2), [200; 2]);
    connection.send(&[rest, &incr, &command("GET n")].concat()).unwrap();
    assert_eq!(answers(&mut connection, 3)[2], (200, "4".into()));
}

#[test]
fn a_node_that_stops_answers_each_change_that_it_has_begun() {
    let mut cluster = Cluster::start(1);
    let (run, mut connection) = (command("INCR n").repeat(32), sent(&cluster, 1, ""));
    let mut ask = || connection.send(&run).map_or(0, |()| statuses(&mut connection, 32).len());
    let mut answered = ask();
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.terminate(1));
        answered += (0..100_000).map(|_| ask()).take_while(|count| *count > 0).sum::<usize>();
    });
    assert_eq!(cluster.wait_end(1), Some(0));
    cluster.launch_all();
    assert_eq!(cluster.command(1, "GET n").json()["value"], answered.to_string());
}

#[test]
fn changes_that_a_leader_loses_are_tried_again_in_their_order() {
    let mut cluster = Cluster::init(3);
    let relay = Relay::between(&cluster, 1);
    cluster.launch_all();
    let leader = cluster.settled();
    let other = leader % 3 + 1;
    relay.set_cut(leader, true);
    let requests: String = (0..8).map(|place| command(&format!("SET k{place} v"))).collect();
    let mut connection = sent(&cluster, leader, &requests);
    eventually("the others have a leader", || {
        let state = cluster.ask(other, "GET", "/state", "").json();
        state["leader"].as_u64().filter(|new| *new != leader as u64)
    });
    relay.set_cut(leader, false);

    let statuses = statuses(&mut connection, 8);
    assert_eq!(statuses.len(), 8);
    let mut versions = Vec::new();
    for (place, status) in statuses.into_iter().enumerate() {
        let version = cluster.command(other, &format!("GET k{place}")).json()["version"].as_u64();
        // On a slow machine, the time of a request may be over before the cut has ended.
        assert!(status == 504 || version.is_some() == (status == 200), "k{place}: {status}, {version:?}");
        versions.extend(version);
    }
    assert!(!versions.is_empty() && versions.is_sorted(), "{versions:?}");
}

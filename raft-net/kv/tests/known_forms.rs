//! The examples of four other small Raft systems, word for word but for their ports: ORaft, hraftd, raftrs with its line protocol, and
//! one in Erlang.

use std::process::Command;

use serde_json::json;

use crate::support::cluster::{Answer, Cluster, Lines, PROGRAM, eventually, http};

/// Five processes with the configuration files of ORaft. Nobody founds their cluster.
fn start_with_files_of_oraft() -> Cluster {
    let mut cluster = Cluster::unfounded(5);
    let election_timeout_ms = cluster.election_timeout_ms.take();
    let nodes: Vec<_> = (0..5)
        .map(|n| json!({"id": n + 1, "host": "localhost", "port": cluster.raft[n], "app_port": cluster.http[n]}))
        .collect();
    for id in 1..=5 {
        let config = json!({
            "node_id": id, "nodes": nodes, "log_file": format!("oraft-{id}.log"), "log_level": "INFO",
            "state_dir": format!("state-{id}"), "election_timeout_millis": election_timeout_ms,
            "heartbeat_interval_millis": 50, "request_timeout_millis": 100,
        });
        let file = cluster.directory.write(&format!("conf-{id}.json"), &config.to_string());
        cluster.launch_with(id, &["--config", file.to_str().unwrap()]);
    }
    cluster
}

#[test]
fn the_configuration_and_the_commands_of_oraft() {
    let mut cluster = start_with_files_of_oraft();
    eventually("all are members", || {
        let members = cluster.try_ask(5, "GET", "/members").filter(|answer| answer.status == 200)?.json();
        (members.as_array()?.len() == 5).then_some(())
    });
    // curl -X POST --data-binary 'SET a hello' http://localhost:8181/command
    let post = |id: usize, text: &str| -> (u16, String) {
        let Answer { status, body, .. } =
            http(cluster.http[id - 1], "POST", "/command", &[("Accept", "*/*"), ("Host", "localhost")], text);
        (status, body)
    };
    let told = |status: u16, body: &str| (status, String::from(body));
    assert_eq!(post(1, "SET a hello"), told(200, ""));
    assert_eq!(post(2, "GET a"), told(200, "hello"));
    assert_eq!(post(3, "SET b 42"), told(200, ""));
    assert_eq!(post(4, "GET b"), told(200, "42"));
    assert_eq!(post(5, "INCR b"), told(200, ""));
    assert_eq!(post(1, "GET b"), told(200, "43"));
    assert_eq!(post(2, "GET absent"), told(404, ""));
    let (status, body) = post(3, "FLY away");
    assert!(status == 400 && body.starts_with("unknown command \"FLY\""), "{body}");

    // The cluster stays what it is if its first node loses its disk.
    cluster.kill(1);
    std::fs::remove_dir_all(cluster.directory.path().join("state-1")).unwrap();
    let file = cluster.directory.path().join("conf-1.json");
    cluster.launch_with(1, &["--config", file.to_str().unwrap()]);
    let log = cluster.directory.path().join("oraft-1.log");
    eventually("it says why it founds no cluster", || {
        let log = std::fs::read_to_string(&log).unwrap();
        log.contains("belongs to a cluster already").then_some(())
    });
    assert_eq!(cluster.ask(1, "GET", "/state", "").json()["role"], "newcomer");
}

/// The file of ORaft's README has no ports for HTTP, and all nodes share its folders.
#[test]
fn the_file_of_the_readme_of_oraft() {
    let mut cluster = Cluster::unfounded(3);
    cluster.http.sort_unstable();
    let ids: Vec<u16> = cluster.http.iter().map(|port| port - 8_180).collect();
    let nodes: Vec<_> = ids
        .iter()
        .zip(&cluster.raft)
        .map(|(id, port)| json!({"id": id, "host": "localhost", "port": port}))
        .collect();
    for (number, id) in (1..).zip(&ids) {
        let config = json!({
            "node_id": id, "nodes": nodes, "log_file": "oraft.log", "log_level": "INFO", "state_dir": "state",
            "election_timeout_millis": 300, "heartbeat_interval_millis": 50,
        });
        let file = cluster.directory.write(&format!("conf-{id}.json"), &config.to_string());
        cluster.launch_with(number, &["--config", file.to_str().unwrap()]);
    }
    (1..=3).for_each(|number| cluster.wait_ready(number));
    assert_eq!(cluster.ask(1, "POST", "/command", "SET a hello").status, 200);
    assert_eq!(cluster.ask(3, "POST", "/command", "GET a").body, "hello");

    // The nodes create no second cluster if all directories are lost, even if the first node has lost its record too.
    (1..=3).for_each(|number| cluster.kill(number));
    std::fs::remove_dir_all(cluster.path("state")).unwrap();
    std::fs::remove_file(cluster.path(&format!("conf-{}.json.cluster", ids[0]))).unwrap();
    for (number, id) in (1..).zip(&ids) {
        cluster.launch_with(number, &["--config", &cluster.path(&format!("conf-{id}.json"))]);
    }
    eventually("it says why it founds no cluster", || {
        let log = std::fs::read_to_string(cluster.path("oraft.log")).unwrap();
        log.contains("has belonged to a cluster").then_some(())
    });
    assert_eq!(cluster.ask(1, "POST", "/command", "GET a").status, 503);
}

#[test]
fn lone_nodes_by_http_port_as_in_erlang() {
    let mut cluster = Cluster::unfounded(4);
    cluster.http = cluster.raft.clone();
    for id in 1..=4 {
        let mut command = Command::new(PROGRAM);
        command.current_dir(cluster.directory.path()).env("HTTP_PORT", cluster.http[id - 1].to_string());
        // Two random ids might be the same.
        command.args(["serve", "--election-timeout-ms=1000"]).args((id > 1).then(|| format!("--id={id}")));
        cluster.launch_command(id, command);
        cluster.wait_ready(id);
        assert_eq!(cluster.ask(id, "GET", "/connections", "").json(), json!([]));
        // None of these founds a cluster.
        let idle = [
            ("POST", "/key", "{", 400),
            ("POST", "/command", "GET a", 404),
            ("DELETE", "/key/a", "", 404),
            ("GET", "/keys", "", 200),
        ];
        for (method, path, body, status) in idle {
            assert_eq!(cluster.ask(id, method, path, body).status, status, "{method} {path}");
        }
    }
    // The third one is redundant.
    for (id, other) in [(1, 2), (1, 3), (1, 3)] {
        let url = json!({"url": format!("http://localhost:{}/api", cluster.http[other - 1])});
        assert_eq!(cluster.ask(id, "POST", "/connect", &url.to_string()).status, 200);
    }
    // Node 4 stays alone.
    for (writer, reader) in [(1, 3), (4, 4)] {
        assert_eq!(cluster.ask(reader, "GET", "/key/a", "").status, 404);
        assert_eq!(cluster.ask(writer, "POST", "/key", r#"{"a":1}"#).status, 200);
        let read = eventually("it is read", || cluster.try_ask(reader, "GET", "/key/a"));
        assert_eq!(read.json(), json!({"a": "1"}));
        assert!(cluster.ask(reader, "GET", "/log", "").body.contains("SET a 1"));
    }
}

#[test]
fn keys_setup_and_shutdown_of_a_store_on_hashicorp_raft() {
    let mut cluster = Cluster::unfounded(3);
    for id in 1..=3 {
        let (http, raft) = (cluster.http[id - 1], cluster.raft[id - 1]);
        let line = format!(
            "-id node{id} -haddr localhost:{http} -raddr localhost:{raft} ./node{id} --election-timeout-ms 1000"
        );
        let mut command = Command::new(PROGRAM);
        command.current_dir(cluster.directory.path()).args(line.split(' '));
        cluster.launch_command(id, command);
        eventually("it listens", || cluster.try_ask(id, "GET", "/livez"));
    }
    let at = |ports: &[u16]| ports.iter().map(|port| format!("127.0.0.1:{port}")).collect::<Vec<_>>();
    let (clients, rafts) = (at(&cluster.http), at(&cluster.raft));
    let body = json!({
        "leaderAddr": clients[0], "leaderRaftAddr": rafts[0], "leaderId": "1",
        "clientAddrs": clients[1..], "clientRaftAddrs": rafts[1..], "clientIds": ["2", "3"],
    })
    .to_string();
    assert_eq!(cluster.ask(1, "POST", "/setup", &body).status, 200);
    assert_eq!(cluster.ask(1, "POST", "/key", r#"{"myKey": "myValue"}"#).status, 200);
    let read = cluster.ask(1, "GET", "/key/myKey", "");
    assert_eq!((read.status, read.body.trim_end()), (200, r#"{"myKey":"myValue"}"#));

    let stranger = body.replace(&clients[2], "127.0.0.1:9");
    let refused = cluster.ask(1, "POST", "/shutdown", &stranger);
    assert!(refused.status == 404 && refused.body.contains("no node was stopped"), "{refused:?}");
    let stopped = cluster.ask(1, "POST", "/shutdown", &body);
    assert_eq!((stopped.status, &stopped.json()["stopping"]), (200, &json!([2, 3, 1])));
    for id in 1..=3 {
        assert_eq!(cluster.wait_end(id), Some(0), "{}", cluster.log(id));
    }
}

#[test]
fn puts_of_the_line_protocol_tell_the_place_in_the_log() {
    let cluster = Cluster::start(1);
    let mut lines = Lines::connect(cluster.line[0]);
    let place = |answer: String| answer.strip_prefix("Ok: Appended at ").unwrap().parse::<u64>().unwrap();
    let first = place(lines.say("put 1 bar"));
    assert_eq!(lines.say("get 1"), "Ok: bar");
    assert_eq!(place(lines.say("put 2 foo")), first + 1);
    assert_eq!(place(lines.say("del 1")), first + 2);
    assert_eq!(lines.say("get 1"), "Error: value does not exist");
}

//! Nodes that start alone and are introduced to each other; members that come, go, are replaced and hand over.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, ChildStderr, Command, Stdio};

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, PROGRAM, eventually, free_ports, run};

/// Starts a node that knows of no other one, and waits until it listens.
fn launch_alone(cluster: &mut Cluster, id: usize) {
    spawn_alone(cluster, id);
    eventually("it listens", || cluster.try_ask(id, "GET", "/livez").filter(|answer| answer.status == 200));
}

fn spawn_alone(cluster: &mut Cluster, id: usize) {
    let data = cluster.directory.path().join(format!("alone-{id}"));
    let (http, raft) = (cluster.http[id - 1], cluster.raft[id - 1]);
    let (number, http, raft) = (id.to_string(), format!("127.0.0.1:{http}"), format!("127.0.0.1:{raft}"));
    let flags = ["--id", &number, "--data", data.to_str().unwrap(), "--http", &http, "--raft", &raft];
    cluster.launch_with(id, &flags);
}

fn alone(count: usize) -> Cluster {
    let mut cluster = Cluster::unfounded(count);
    for id in 1..=count {
        launch_alone(&mut cluster, id);
    }
    cluster
}

fn url(cluster: &Cluster, id: usize) -> String {
    format!("127.0.0.1:{}", cluster.http[id - 1])
}

/// Runs a command of an operator, which must succeed.
fn operate(cluster: &Cluster, at: usize, arguments: &[&str]) -> Value {
    let node = url(cluster, at);
    let output = run(&[arguments, &["--node", &node, "-o", "json"]].concat());
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn ids(members: &Value) -> Vec<u64> {
    members.as_array().unwrap().iter().map(|member| member["id"].as_u64().unwrap()).collect()
}

#[test]
fn a_node_that_starts_alone_says_so_and_what_to_do() {
    let mut cluster = alone(1);
    let state = cluster.ask(1, "GET", "/state", "").json();
    assert_eq!((&state["id"], &state["role"]), (&Value::from(1), &Value::from("newcomer")));
    assert!(state["hint"].as_str().unwrap().contains("raft-kv connect"), "{state}");
    assert_eq!(cluster.ask(1, "GET", "/readyz", "").status, 503);
    let refused = cluster.command(1, "SET k v");
    assert!(refused.status == 503 && refused.body.contains("no cluster yet"), "{refused:?}");
    // It is the same member after a restart.
    cluster.kill(1);
    launch_alone(&mut cluster, 1);
    assert_eq!(cluster.ask(1, "GET", "/state", "").json(), state);

    let founded = cluster.ask(1, "POST", "/setup", "");
    assert_eq!((founded.status, ids(&founded.json())), (200, vec![1]));
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    let again = cluster.ask(1, "POST", "/setup", "");
    assert!(again.status == 409 && again.body.contains("already"), "{again:?}");
    cluster.kill(1);
    launch_alone(&mut cluster, 1);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, "GET k").json()["value"], "v");
}

#[test]
fn nodes_are_introduced_from_either_side_and_make_one_cluster() {
    let cluster = alone(4);
    operate(&cluster, 1, &["connect", &url(&cluster, 2)]);
    // Node 2 leads nothing, and node 3 asks it all the same.
    operate(&cluster, 3, &["connect", &url(&cluster, 2)]);
    let members = operate(&cluster, 3, &["connect", &format!("http://{}/", url(&cluster, 4))]);
    assert_eq!(ids(&members), [1, 2, 3, 4]);
    for id in 1..=4 {
        cluster.wait_ready(id);
        assert_eq!(cluster.command(id, &format!("SET from-{id} here")).status, 200);
    }
    assert_eq!(cluster.command(1, "GET from-4").json()["value"], "here");
    let again = operate(&cluster, 4, &["connect", &url(&cluster, 1)]);
    assert_eq!(ids(&again), [1, 2, 3, 4], "they know each other already");
}

#[test]
fn nodes_that_are_introduced_to_each_other_at_once_make_one_cluster() {
    let cluster = alone(3);
    std::thread::scope(|scope| {
        for (at, other) in [(1, 2), (2, 3), (3, 1), (2, 1)] {
            let cluster = &cluster;
            // A change may be under way for a moment.
            scope.spawn(move || {
                eventually("they agree", || {
                    let body = format!("{{\"url\":\"{}\"}}", url(cluster, other));
                    Some(cluster.ask(at, "POST", "/connect", &body))
                        .filter(|answer| [200, 307].contains(&answer.status))
                })
            });
        }
    });
    eventually("all are members", || {
        let ready = (1..=3).all(|id| cluster.ask(id, "GET", "/readyz", "").status == 200);
        ready.then_some(())
    });
    let members = cluster.ask(2, "GET", "/members", "").json();
    assert_eq!(ids(&members), [1, 2, 3]);
}

#[test]
fn a_setup_names_all_nodes_at_once_and_can_be_repeated() {
    let mut cluster = Cluster::unfounded(3);
    launch_alone(&mut cluster, 1);
    launch_alone(&mut cluster, 2);
    let urls: Vec<String> = (1..=3).map(|id| format!("http://{}", url(&cluster, id))).collect();
    let rafts: Vec<String> = cluster.raft.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let setup = serde_json::json!({
        "leaderAddr": urls[0], "leaderRaftAddr": rafts[0], "leaderId": 1,
        "clientAddrs": urls[1..], "clientRaftAddrs": rafts[1..], "clientIds": [2, 3],
    });
    // Node 3 does not run yet.
    let half = cluster.ask(1, "POST", "/setup", &setup.to_string());
    assert!(half.status == 503 && half.body.contains("start it first"), "{half:?}");
    launch_alone(&mut cluster, 3);
    let whole = cluster.ask(1, "POST", "/setup", &setup.to_string());
    assert_eq!((whole.status, ids(&whole.json())), (200, vec![1, 2, 3]));
    assert_eq!(cluster.ask(1, "POST", "/setup", &setup.to_string()).status, 409);
}

#[test]
fn members_are_added_replaced_and_removed_while_the_cluster_serves() {
    let (founded, mut cluster) = (Cluster::start(3), Cluster::unfounded(4));
    launch_alone(&mut cluster, 4);
    assert_eq!(founded.command(1, "SET k v").status, 200);

    // A cluster that was founded with all its nodes grows too. The new node learns their addresses from the log.
    let members = operate(&founded, 2, &["add", &url(&cluster, 4)]);
    assert_eq!(ids(&members), [1, 2, 3, 4]);
    cluster.wait_ready(4);
    assert_eq!(cluster.command(4, "GET k").json()["value"], "v");
    let nodes = cluster.ask(4, "GET", "/state", "").json()["nodes"].clone();
    assert_eq!(nodes[0]["http"], url(&founded, 1), "{nodes}");

    // Its disk is lost.
    cluster.kill(4);
    std::fs::remove_dir_all(cluster.directory.path().join("alone-4")).unwrap();
    launch_alone(&mut cluster, 4);
    let node = url(&founded, 1);
    let refused = run(&["add", &url(&cluster, 4), "--node", &node]);
    let why = String::from_utf8(refused.stderr).unwrap();
    assert!(refused.status.code() == Some(9) && why.contains("raft-kv replace"), "{why}");
    operate(&founded, 1, &["replace", &url(&cluster, 4)]);
    cluster.wait_ready(4);
    assert_eq!(cluster.command(4, "GET k").json()["value"], "v");

    let members = operate(&founded, 1, &["remove", "4"]);
    assert_eq!(ids(&members), [1, 2, 3]);
    let unready = eventually("it learns that it is removed", || {
        Some(cluster.ask(4, "GET", "/readyz", "")).filter(|answer| answer.body.contains("removed"))
    });
    assert_eq!(unready.status, 503);
    assert!(cluster.log(4).contains("this node was removed"));
}

#[test]
fn the_leadership_is_handed_over_on_request_and_before_an_orderly_stop() {
    let mut cluster = Cluster::start_with(3, &["--election-timeout-ms", "3000"]);
    let leader = cluster.leader();
    let next = leader % 3 + 1;
    operate(&cluster, leader, &["transfer", &next.to_string()]);
    assert_eq!(cluster.leader(), next);

    // Who loses patience with its leader asks the others first whether they would vote for it.
    let impatient = |cluster: &Cluster| {
        (1..=3).map(|id| cluster.log(id).matches("became pre-candidate").count()).sum::<usize>()
    };
    let before = impatient(&cluster);
    cluster.terminate(next);
    assert_eq!(cluster.wait_end(next), Some(0));
    assert_eq!(cluster.command(next % 3 + 1, "SET k v").status, 200);
    assert_eq!(impatient(&cluster), before, "nobody waited for an election timeout");
}

#[test]
fn a_new_leader_removes_a_dead_voter_and_refuses_to_depend_on_it() {
    let mut cluster = Cluster::start(3);
    let dead = cluster.leader();
    cluster.kill(dead);
    let leader = cluster.leader();
    let live = (1 + 2 + 3 - dead - leader).to_string();
    let (code, why) = crate::support::cluster::refused(&["remove", &live, "--node", &url(&cluster, leader)]);
    assert!(code == 9 && why.contains("start the voters that are down first"), "{code}: {why}");

    operate(&cluster, leader, &["transfer", &live]);
    let members = operate(&cluster, leader, &["remove", &dead.to_string()]);
    assert_eq!(ids(&members), (1..=3).filter(|id| *id != dead as u64).collect::<Vec<_>>());
}

#[test]
fn a_cluster_that_lost_most_nodes_is_founded_anew_and_the_dead_learn_it() {
    let mut cluster = Cluster::start(3);
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    for id in 1..=3 {
        eventually("it has the write", || {
            let state = cluster.ask(id, "GET", "/state", "").json();
            (state["keys"] == 1).then_some(())
        });
    }
    let data = cluster.data(1).to_str().unwrap().to_owned();
    let (code, why) = crate::support::cluster::refused(&["recover", &data]);
    assert!(code == 4 && why.contains("stop that one first"), "{why}");
    for id in 1..=3 {
        cluster.kill(id);
    }
    let said = |arguments: &[&str]| {
        let output = run(arguments);
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    };
    let dry = said(&["recover", &data]);
    assert!(dry.contains("Nothing has changed yet") && dry.contains("later writes are lost"), "{dry}");
    assert!(said(&["recover", &data, "--yes"]).contains("Done"));

    cluster.launch(1);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, "GET k").json()["value"], "v");
    assert_eq!(ids(&cluster.ask(1, "GET", "/members", "").json()), [1]);
    // Node 3 was not lost after all.
    cluster.launch(3);
    assert_eq!(cluster.wait_end(3), Some(4));
    assert!(cluster.log(3).contains("epoch"), "{}", cluster.log(3));

    let mut other = Cluster::unfounded(4);
    launch_alone(&mut other, 4);
    assert_eq!(ids(&operate(&cluster, 1, &["add", &url(&other, 4)])), [1, 4]);
    other.wait_ready(4);
    assert_eq!(other.command(4, "GET k").json()["value"], "v");
}

/// The directory of the node that is left was made before the others joined.
#[test]
fn the_dead_of_a_cluster_that_has_grown_learn_it_too() {
    let mut cluster = alone(3);
    for other in [2, 3] {
        operate(&cluster, 1, &["connect", &url(&cluster, other)]);
    }
    for id in 1..=3 {
        cluster.kill(id);
    }
    let data = cluster.directory.path().join("alone-1");
    assert!(run(&["recover", data.to_str().unwrap(), "--yes"]).status.success());
    launch_alone(&mut cluster, 1);
    cluster.wait_ready(1);
    spawn_alone(&mut cluster, 3);
    assert_eq!(cluster.wait_end(3), Some(4), "{}", cluster.log(3));
}

/// Answers as a newcomer does, and never takes part.
fn pretend_to_be_new(listener: &TcpListener, introduction: &str) {
    for stream in listener.incoming() {
        let mut stream = stream.unwrap();
        let mut asked = [0; 64 << 10];
        let bytes = stream.read(&mut asked).unwrap();
        let length = introduction.len();
        let answer =
            format!("HTTP/1.1 200 OK\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{introduction}");
        stream.write_all(answer.as_bytes()).unwrap();
        if asked[..bytes].starts_with(b"POST /join") {
            return;
        }
    }
}

/// Begins `add` or `replace` of a node that never catches up. Returns the command, which goes on, and the
/// rest of its standard error, once it has said that the node lacks entries.
fn bring_in_laggard(cluster: &Cluster, verb: &str, id: usize) -> (Child, BufReader<ChildStderr>) {
    let data = cluster.directory.path().join("laggard");
    let made = run(&["init", "node", "--id", &id.to_string(), "--data", data.to_str().unwrap()]);
    let member = String::from_utf8(made.stdout).unwrap();
    let (listener, deaf) = (TcpListener::bind("127.0.0.1:0").unwrap(), free_ports(1)[0]);
    let new = listener.local_addr().unwrap().to_string();
    let addresses = json!({"id": id, "raft": format!("127.0.0.1:{deaf}"), "http": new});
    let introduction = json!({"member": member.trim(), "cluster": null, "addresses": addresses});
    std::thread::spawn(move || pretend_to_be_new(&listener, &introduction.to_string()));
    let mut command = Command::new(PROGRAM);
    command.args([verb, &new, "--node", &url(cluster, 1)]).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut adding = command.spawn().unwrap();
    let (mut errors, mut said) = (BufReader::new(adding.stderr.take().unwrap()), String::new());
    errors.read_line(&mut said).unwrap();
    assert!(said.starts_with(&format!("node {id} catches up: it lacks ")), "{said}");
    (adding, errors)
}

#[test]
fn a_new_node_that_does_not_catch_up_is_told_of_and_can_be_given_up() {
    let cluster = Cluster::start(1);
    let (mut adding, errors) = bring_in_laggard(&cluster, "add", 2);
    assert_eq!(cluster.ask(1, "GET", "/members", "").json()[1]["role"], "learner");
    assert_eq!(ids(&operate(&cluster, 1, &["remove", "2"])), [1]);
    assert_eq!(ids(&operate(&cluster, 1, &["members"])), [1]);
    let said = std::io::read_to_string(errors).unwrap();
    assert!(said.contains("is of this cluster now, but the change was cancelled"), "{said}");
    assert_eq!(adding.wait().unwrap().code(), Some(9));
}

/// The leader can append the configuration without the new node, but not commit it.
#[test]
fn giving_a_node_up_succeeds_only_when_a_majority_has_confirmed_it() {
    let mut cluster = Cluster::start_with(2, &["--election-timeout-ms", "1500"]);
    let (mut adding, _errors) = bring_in_laggard(&cluster, "add", 3);
    let leader = cluster.leader();
    cluster.kill(3 - leader);
    let answer = cluster.ask(leader, "DELETE", "/members/3", "");
    // It is 503 if the leader has stepped down before the request came.
    assert!([503, 504].contains(&answer.status), "{answer:?}");
    assert!(!adding.wait().unwrap().success());
}

#[test]
fn giving_a_replacement_up_keeps_the_member_that_it_was_to_replace() {
    let cluster = Cluster::start_with(2, &["--election-timeout-ms", "1500"]);
    let follower = 3 - cluster.leader();
    let identities = |members: Value| [0, 1, 2].map(|place| members[place]["incarnation"].clone());
    let before = identities(operate(&cluster, 1, &["members"]));
    let (mut replacing, _errors) = bring_in_laggard(&cluster, "replace", follower);
    assert_eq!(identities(operate(&cluster, 1, &["remove", &follower.to_string()])), before);
    assert_eq!(replacing.wait().unwrap().code(), Some(9));
}

/// The follower stands still during the change, and finds the question waiting when it goes on.
#[test]
fn a_follower_that_is_behind_shows_a_change_that_was_answered() {
    let cluster = Cluster::start_with(3, &["--election-timeout-ms", "1500"]);
    let leader = cluster.leader();
    let (next, last) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let signal = |name: &str| {
        assert!(
            Command::new("kill").args([name, &cluster.pid(last).to_string()]).status().unwrap().success()
        );
    };
    for _ in 0..3 {
        let mut question = TcpStream::connect(cluster.address(last)).unwrap();
        signal("-STOP");
        let demoted = json!({"voters": [leader, next], "learners": [last]}).to_string();
        assert_eq!(cluster.ask(leader, "PUT", "/members", &demoted).status, 200);
        question.write_all(b"GET /members HTTP/1.0\r\nHost: localhost\r\n\r\n").unwrap();
        signal("-CONT");
        let answer = std::io::read_to_string(question).unwrap();
        assert!(answer.contains(r#""role":"learner""#), "{answer}");
        assert_eq!(cluster.ask(leader, "PUT", "/members", r#"{"voters":[1,2,3]}"#).status, 200);
    }
}

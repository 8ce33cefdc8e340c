//! Lost directories make no new cluster, and no node serves beside a rival cluster.

use std::fs;
use std::process::Command;
use std::time::Duration;

use crate::support::cluster::{Cluster, Lines, PROGRAM, eventually, json_of, refused, said};

/// Three stopped nodes with the key `k`, and their backup `saved`.
fn stopped_cluster() -> Cluster {
    let mut cluster = Cluster::start(3);
    eventually("it is written", || (cluster.command(1, "SET k old").status == 200).then_some(()));
    for id in 1..=3 {
        assert_eq!(cluster.command(id, "GET k").status, 200);
    }
    said(&["backup", &cluster.path("saved"), "--node", &cluster.all_nodes()]);
    (1..=3).for_each(|id| cluster.kill(id));
    cluster
}

fn remove_cluster_line(cluster: &Cluster, id: usize) {
    let text = fs::read_to_string(cluster.config(id)).unwrap();
    let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with("cluster =")).collect();
    fs::write(cluster.config(id), lines.join("\n")).unwrap();
}

fn restore(cluster: &Cluster, id: usize) {
    cluster.wipe(id);
    remove_cluster_line(cluster, id);
    let (data, raft) = (cluster.path(&format!("node-{id}")), format!("127.0.0.1:{}", cluster.raft[id - 1]));
    said(&["restore", &cluster.path("saved"), "--id", &id.to_string(), "--data", &data, "--raft", &raft]);
}

fn wait_for_rival(cluster: &Cluster, id: usize) {
    eventually("it finds the rival", || {
        (cluster.try_ask(id, "GET", "/state")?.json()["trouble"]["kind"] == "rival").then_some(())
    });
}

fn assert_refuses(cluster: &Cluster, id: usize) {
    let reads = [
        "/key/k",
        "/key/k?consistency=stale",
        "/key/k?max_age_ms=9000",
        "/key/k?min_version=1",
        "/keys",
        "/keys?at=1",
        "/watch",
        "/backup",
        "/readyz",
    ];
    let writes = [
        ("POST", "/command", "SET k new"),
        ("POST", "/key", r#"{"k":"new"}"#),
        ("DELETE", "/key/k", ""),
        ("POST", "/session", ""),
    ];
    for (method, path, body) in reads.map(|path| ("GET", path, "")).into_iter().chain(writes) {
        let answer = cluster.ask(id, method, path, body);
        assert!(answer.status == 503 && answer.body.contains("wrong cluster"), "{method} {path}: {answer:?}");
    }
    // The last two lines arrive together.
    for line in ["get k", "put k new\nput k new"] {
        assert!(Lines::connect(cluster.line[id - 1]).say(line).contains("wrong cluster"), "{line}");
    }
}

#[test]
fn listed_nodes_without_their_directories_wait_until_they_are_connected() {
    let mut cluster = stopped_cluster();
    for id in 1..=3 {
        cluster.wipe(id);
        remove_cluster_line(&cluster, id);
        cluster.launch_and_wait(id);
    }
    // The nodes of ORaft's form need two seconds to create their cluster.
    std::thread::sleep(Duration::from_secs(4));
    for id in 1..=3 {
        assert_eq!(cluster.ask(id, "GET", "/key/k", "").status, 503);
        assert_eq!(cluster.ask(id, "GET", "/state", "").json()["role"], "newcomer");
    }
    for other in [2, 3] {
        said(&["connect", &cluster.address(other).to_string(), "--node", &cluster.address(1).to_string()]);
    }
    cluster.wait_ready(3);
    assert_eq!(cluster.ask(3, "GET", "/key/k", "").status, 404);
}

#[test]
fn a_node_by_http_port_with_a_named_directory_creates_no_cluster() {
    let mut cluster = Cluster::unfounded(1);
    cluster.http = cluster.raft.clone();
    let mut command = Command::new(PROGRAM);
    command.env("HTTP_PORT", cluster.http[0].to_string()).args([
        "serve",
        "--data",
        &cluster.path("unmounted"),
    ]);
    cluster.launch_command(1, command);
    eventually("it listens", || cluster.try_ask(1, "GET", "/livez"));
    assert_eq!([cluster.command(1, "GET k").status, cluster.command(1, "SET k v").status], [503; 2]);
}

#[test]
fn two_recovered_survivors_serve_nobody_until_one_is_stopped() {
    let mut cluster = stopped_cluster();
    for id in [1, 2] {
        said(&["recover", &cluster.path(&format!("node-{id}")), "--yes"]);
    }
    cluster.launch(1);
    cluster.wait_ready(1);
    cluster.launch_and_wait(2);
    assert_refuses(&cluster, 2);
    wait_for_rival(&cluster, 1);
    assert_refuses(&cluster, 1);
    let second = cluster.address(2).to_string();
    eventually("it leads, and is a problem", || {
        (refused(&["status", "--node", &second]).0 == 10).then_some(())
    });
    assert_eq!(json_of(&["backup", "--stale", &cluster.path("part-2"), "--node", &second])["keys"], 1);

    cluster.kill(2);
    cluster.wait_ready(1);
    cluster.wipe(2);
    cluster.launch_and_wait(2);
    said(&["add", &second, "--node", &cluster.address(1).to_string()]);
    cluster.wait_ready(2);
    assert_eq!(cluster.command(2, "GET k").json()["value"], "old");
}

#[test]
fn recovered_survivors_find_each_other_without_a_list_of_nodes() {
    let mut cluster = Cluster::unfounded(2);
    let launch = |cluster: &mut Cluster, id: usize| {
        let (http, raft) = (cluster.address(id).to_string(), format!("127.0.0.1:{}", cluster.raft[id - 1]));
        let data = cluster.path(&format!("node-{id}"));
        cluster
            .launch_with(id, &["--id", &id.to_string(), "--data", &data, "--http", &http, "--raft", &raft]);
        eventually("it listens", || cluster.try_ask(id, "GET", "/livez"));
    };
    (1..=2).for_each(|id| launch(&mut cluster, id));
    said(&["connect", &cluster.address(2).to_string(), "--node", &cluster.address(1).to_string()]);
    (1..=2).for_each(|id| cluster.kill(id));
    for id in 1..=2 {
        said(&["recover", &cluster.path(&format!("node-{id}")), "--yes"]);
    }
    (1..=2).for_each(|id| launch(&mut cluster, id));
    (1..=2).for_each(|id| wait_for_rival(&cluster, id));

    // An unrelated cluster may take the address of a former member.
    cluster.kill(2);
    cluster.wipe(2);
    launch(&mut cluster, 2);
    assert_eq!(cluster.ask(2, "POST", "/setup", "").status, 200);
    cluster.kill(1);
    launch(&mut cluster, 1);
    cluster.wait_ready(1);
}

#[test]
fn of_restored_nodes_that_start_together_at_most_one_takes_a_write() {
    let mut cluster = stopped_cluster();
    (1..=3).for_each(|id| restore(&cluster, id));
    (1..=3).for_each(|id| cluster.launch(id));
    let is_written = |id: &usize| {
        eventually("it listens", || cluster.try_ask(*id, "GET", "/livez"));
        cluster.command(*id, "SET k new").status == 200
    };
    assert!((1..=3).filter(is_written).count() <= 1);
    (1..=3).for_each(|id| wait_for_rival(&cluster, id));
}

#[test]
fn a_healthy_majority_serves_beside_a_node_that_yields_but_not_beside_one_that_serves() {
    let mut cluster = stopped_cluster();
    restore(&cluster, 3);
    [1, 2].into_iter().for_each(|id| cluster.launch(id));
    [1, 2].into_iter().for_each(|id| cluster.wait_ready(id));
    cluster.launch_and_wait(3);
    assert_refuses(&cluster, 3);
    // Each node surveys the others twice in this time.
    std::thread::sleep(Duration::from_millis(2_500));
    assert!((1..=2).all(|id| !cluster.log(id).contains("serves no clients")));

    // Without a list of nodes, node 3 knows of no rival.
    cluster.kill(3);
    let (http, raft) = (cluster.address(3).to_string(), format!("127.0.0.1:{}", cluster.raft[2]));
    cluster
        .launch_with(3, &["--id", "3", "--data", &cluster.path("node-3"), "--http", &http, "--raft", &raft]);
    for id in [1, 2] {
        wait_for_rival(&cluster, id);
        assert_refuses(&cluster, id);
    }
}

#[test]
fn a_cluster_that_is_set_up_again_with_the_same_id_is_a_rival() {
    let mut cluster = stopped_cluster();
    cluster.wipe(3);
    cluster.launch_and_wait(3);
    assert_eq!(cluster.ask(3, "POST", "/setup", "").status, 200);
    (1..=2).for_each(|id| cluster.launch(id));
    wait_for_rival(&cluster, 3);
    assert_refuses(&cluster, 3);
}

#[test]
fn no_empty_cluster_is_created_beside_the_last_member_that_has_the_keys() {
    let mut cluster = stopped_cluster();
    (2..=3).for_each(|id| cluster.wipe(id));
    (1..=3).for_each(|id| cluster.launch_and_wait(id));
    assert_eq!(cluster.ask(2, "POST", "/setup", "").status, 409);
    let (code, why) =
        refused(&["connect", &cluster.address(3).to_string(), "--node", &cluster.address(2).to_string()]);
    assert!(code == 9 && why.contains("node 1 of the settings belongs to a cluster"), "{why}");
    assert_eq!(cluster.command(2, "GET k").status, 503);
}

#[test]
fn an_old_member_without_a_leader_is_no_rival() {
    let mut cluster = stopped_cluster();
    restore(&cluster, 1);
    cluster.launch_and_wait(2);
    cluster.launch(1);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, "SET k new").status, 200);
}

//! `status` compares the nodes that it is given, and its exit code follows what it prints.

use crate::support::cluster::{Cluster, eventually, json_of, refused, run, said};

/// The exit code and the output.
fn status(nodes: &str) -> (i32, String) {
    let output = run(&["status", "--node", nodes]);
    let (code, text) = (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap());
    assert!(
        code == 7 || (code == 10) == (text.contains("PROBLEM") || text.contains("DISK")),
        "{code}: {text}"
    );
    (code, text)
}

#[test]
fn one_backup_that_was_restored_on_three_nodes_is_three_clusters() {
    let mut cluster = Cluster::start(3);
    said(&["backup", &cluster.path("saved"), "--node", &cluster.all_nodes()]);
    for id in 1..=3 {
        cluster.kill(id);
        cluster.wipe(id);
        let (data, raft) =
            (cluster.path(&format!("node-{id}")), format!("127.0.0.1:{}", cluster.raft[id - 1]));
        let restored = json_of(&[
            "restore",
            &cluster.path("saved"),
            "--id",
            &id.to_string(),
            "--data",
            &data,
            "--raft",
            &raft,
        ]);
        cluster.newer[id - 1] = vec![format!("--cluster={}", restored["cluster"].as_str().unwrap())];
    }
    (1..=3).for_each(|id| cluster.launch(id));
    let all_lead = |(_, text): &(i32, String)| text.matches("leader").count() == 3;
    let (code, text) = eventually("all lead", || Some(status(&cluster.all_nodes())).filter(all_lead));
    assert!(code == 10 && text.matches("but node 1 is of cluster").count() == 2, "{text}");
    for id in 1..=3 {
        let has_told = || {
            cluster
                .log(id)
                .lines()
                .filter(|line| line.contains("ERROR") && line.contains("another cluster"))
                .count()
                == 2
        };
        eventually("each node names the two others", || has_told().then_some(()));
    }
}

#[test]
fn two_recoveries_are_two_epochs() {
    let mut cluster = Cluster::start(3);
    (1..=3).for_each(|id| cluster.kill(id));
    for id in [1, 2] {
        said(&["recover", &cluster.path(&format!("node-{id}")), "--yes"]);
    }
    for id in [1, 2] {
        // Two epochs that reach each other do not both go on.
        let text = std::fs::read_to_string(cluster.config(id)).unwrap();
        let apart = text.replace(&format!(":{}\"", cluster.raft[2 - id]), &format!(":{}\"", cluster.line[2]));
        std::fs::write(cluster.config(id), apart).unwrap();
        cluster.launch(id);
        eventually("it leads", || {
            (cluster.try_ask(id, "GET", "/state")?.json()["role"] == "leader").then_some(())
        });
    }
    let (code, text) = status(&cluster.all_nodes());
    let compared = text.lines().find(|line| line.contains("but node 1 is of"));
    assert!(code == 10 && compared.is_some_and(|line| line.matches(", epoch ").count() == 2), "{text}");

    // The node with the lower epoch would stop for good if it got a message from the other one.
    for (kept, other) in [(1, 2), (2, 1)] {
        let [kept, other] = [kept, other].map(|id| cluster.address(id).to_string());
        let (code, why) = refused(&["add", &other, "--node", &kept]);
        assert!(code == 9 && why.contains("another cluster") && why.contains(", epoch "), "{why}");
    }
}

#[test]
fn what_the_cluster_tolerates_is_a_warning_and_the_rest_is_a_problem() {
    let mut cluster = Cluster::start(3);
    let one = cluster.address(1).to_string();
    said(&["transfer", "1", "--node", &one]);
    cluster.settled();
    let (code, text) = status(&cluster.all_nodes());
    assert!(code == 0 && text.lines().count() == 4, "{text}");

    cluster.kill(3);
    let (code, text) = status(&cluster.all_nodes());
    assert!(
        code == 0 && text.lines().count() == 5 && text.contains("WARNING: node 3 does not answer"),
        "{text}"
    );

    let with = |cluster: &mut Cluster, flags: &[&str]| {
        cluster.launch_with(3, &[&["--config", &cluster.path("node-3.toml")], flags].concat());
        cluster.wait_ready(3);
        let told = status(&one);
        cluster.kill(3);
        told
    };
    let (code, text) = with(&mut cluster, &["--election-timeout-ms", "1500", "--snapshot-max-mib", "9"]);
    assert!(
        code == 0 && text.contains("election_timeout_ms is 1500 at node 3, and 1000 at node 1"),
        "{text}"
    );
    assert!(text.contains("snapshot_max_mib is 9 at node 3"), "{text}");
    let (code, text) = with(&mut cluster, &["--election-timeout-ms", "3000", "--heartbeat-ms", "1000"]);
    assert!(code == 10 && text.contains("heartbeats of node 3 are too rare"), "{text}");

    cluster.launch(3);
    cluster.wait_ready(3);
    [1, 2].into_iter().for_each(|id| _ = cluster.ask(id, "POST", "/members/3/ignore", ""));
    let cut_off = "WARNING: node 3 knows no leader in term";
    assert_eq!(
        eventually("it is cut off", || Some(status(&one)).filter(|(_, text)| text.contains(cut_off))).0,
        0
    );

    cluster.kill(3);
    cluster.wipe(3);
    cluster.launch_and_wait(3);
    let (code, text) = status(&cluster.all_nodes());
    assert!(code == 10 && text.contains("PROBLEM: node 3 runs with an empty data directory"), "{text}");
    let json: serde_json::Value =
        serde_json::from_slice(&run(&["status", "-o", "json", "--node", &one]).stdout).unwrap();
    assert_eq!([0, 1, 2].map(|at| json[at]["problems"].as_array().unwrap().len()), [0, 0, 1]);
}

#[test]
fn a_leader_whose_majority_is_dead_or_frozen_is_not_healthy() {
    for (signal, flags) in [("-KILL", &[][..]), ("-STOP", &[]), ("-KILL", &["--lease-drift-ppm", "500"])] {
        // The leader keeps its role for at least this timeout.
        let cluster = Cluster::start_with(3, &[&["--election-timeout-ms", "2000"], flags].concat());
        let leader = cluster.settled();
        (1..=3).filter(|id| *id != leader).for_each(|id| cluster.signal(id, signal));
        let (code, text) = status(&cluster.address(leader).to_string());
        assert_eq!(code, 7, "{signal} {flags:?}: {text}");
    }
}

#[test]
fn a_leader_that_refuses_writes_is_a_problem() {
    let cluster = Cluster::start_with(1, &["--disk-reserve-mib", "1000000000"]);
    let told = || Some(status(&cluster.all_nodes())).filter(|(_, text)| text.contains("DISK of node 1"));
    assert_eq!(eventually("it notices", told).0, 10);
}

#[test]
fn a_majority_without_disk_space_is_a_problem() {
    let mut cluster = Cluster::start(3);
    for id in [2, 3] {
        said(&["transfer", "1", "--node", &cluster.all_nodes()]);
        cluster.kill(id);
        let config = cluster.path(&format!("node-{id}.toml"));
        cluster.launch_with(id, &["--config", &config, "--disk-reserve-mib", "1000000000"]);
        let says = format!("DISK of node {id}");
        let told = || {
            Some(run(&["status", "--node", &cluster.all_nodes()])).filter(|output| {
                output.status.code() != Some(7) && String::from_utf8_lossy(&output.stdout).contains(&says)
            })
        };
        assert_eq!(eventually("it notices", told).status.code(), Some(if id == 2 { 0 } else { 10 }));
    }
}

#[test]
fn a_node_that_is_given_under_two_addresses_is_one_member() {
    let cluster = Cluster::start(1);
    let twice = format!("{},localhost:{}", cluster.address(1), cluster.address(1).port());
    for _ in 0..10 {
        let (code, text) = status(&twice);
        assert!(code == 0 && !text.contains("WARNING"), "{text}");
    }
}

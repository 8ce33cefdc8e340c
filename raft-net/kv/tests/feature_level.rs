//! `feature-level` and its routes: the level of a running cluster is shown, lowered and raised.

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, Directory, Lines, TOKEN, eventually, http, refused, run};

/// What `feature-level` prints, which must succeed.
fn printed(cluster: &Cluster, at: usize, arguments: &[&str]) -> String {
    let node = cluster.address(at).to_string();
    let output = run(&[&["feature-level", "--node", &node], arguments].concat());
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn levels(cluster: &Cluster, at: usize, arguments: &[&str]) -> Value {
    serde_json::from_str(&printed(cluster, at, &[arguments, &["-o", "json"]].concat())).unwrap()
}

fn restart_all(cluster: &mut Cluster) {
    let all = 1..=cluster.http.len();
    all.clone().for_each(|id| cluster.kill(id));
    all.clone().for_each(|id| cluster.launch(id));
    all.for_each(|id| cluster.wait_ready(id));
}

#[test]
fn the_level_is_lowered_and_raised_from_any_node_and_lasts_through_restarts() {
    let mut cluster = Cluster::start_with(3, &["--election-timeout-ms", "1000"]);
    let record = std::fs::read(cluster.data(1).join("members")).unwrap();
    assert_eq!(levels(&cluster, 2, &[]), json!({"id": 2, "level": 4, "latest": 4, "needed": 4}));
    let session = format!("/session/{}", cluster.ask(1, "POST", "/session", "").json()["session"]);

    let leader = cluster.leader();
    let lowered = levels(&cluster, leader % 3 + 1, &["0"]);
    assert_eq!(lowered, json!({"id": leader, "level": 0, "latest": 4, "needed": 4}));
    let is_lowered = |cluster: &Cluster| {
        for id in 1..=3 {
            assert_eq!(levels(cluster, id, &[]), json!({"id": id, "level": 0, "latest": 4, "needed": 4}));
        }
    };
    is_lowered(&cluster);
    restart_all(&mut cluster);
    is_lowered(&cluster);
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    let text = printed(&cluster, 1, &[]);
    assert!(text.starts_with("level   0 "), "{text}");

    let follower = cluster.leader() % 3 + 1;
    assert_eq!(levels(&cluster, follower, &["latest"])["level"], 4);
    assert_eq!(cluster.ask(follower, "DELETE", &session, "").status, 200);
    assert_eq!(levels(&cluster, follower, &["4"])["level"], 4, "it can be repeated");
    restart_all(&mut cluster);
    for id in 1..=3 {
        assert_eq!(levels(&cluster, id, &[]), json!({"id": id, "level": 4, "latest": 4, "needed": 4}));
    }
    let after = std::fs::read(cluster.data(1).join("members")).unwrap();
    assert_eq!(after, record, "the record says how the cluster began; the log has the level");
}

#[test]
fn the_needed_level_falls_after_a_snapshot_and_stays_down_after_a_restart() {
    let mut cluster = Cluster::start_with(1, &["--snapshot-after-kib", "16"]);
    assert_eq!(levels(&cluster, 1, &["0"])["needed"], 4);
    // The log keeps 1,024 entries that a snapshot covers.
    eventually("the log needs level 0", || {
        std::thread::scope(|scope| {
            for _ in 0..16 {
                let mut lines = Lines::connect(cluster.line[0]);
                scope.spawn(move || (0..16).for_each(|_| assert!(lines.say("put k v").starts_with("Ok"))));
            }
        });
        (cluster.ask(1, "GET", "/feature-level", "").json()["needed"] == 0).then_some(())
    });
    restart_all(&mut cluster);
    assert_eq!(levels(&cluster, 1, &[]), json!({"id": 1, "level": 0, "latest": 4, "needed": 0}));
}

#[test]
fn a_node_that_joins_takes_the_level_of_the_cluster() {
    let (cluster, mut new) = (Cluster::start(1), Cluster::unfounded(2));
    levels(&cluster, 1, &["0"]);
    let (data, url) = (new.data(2).display().to_string(), new.address(2).to_string());
    let raft = format!("127.0.0.1:{}", new.raft[1]);
    new.launch_with(2, &["--id", "2", "--data", &data, "--http", &url, "--raft", &raft]);
    eventually("it listens", || new.try_ask(2, "GET", "/livez"));
    let (code, why) = refused(&["feature-level", "--node", &url]);
    assert!(code == 7 && why.contains("no cluster yet"), "{code}: {why}");

    assert!(run(&["add", &url, "--node", &cluster.address(1).to_string()]).status.success());
    new.wait_ready(2);
    assert_eq!(levels(&new, 2, &[])["level"], 0);
    let record = std::fs::read_to_string(new.data(2).join("members")).unwrap();
    assert!(record.contains("feature-level 0"), "{record}");
    assert_eq!(levels(&new, 2, &["latest"])["level"], 4);
}

#[test]
fn a_silent_member_is_named_and_keeps_the_level_from_being_raised() {
    let mut cluster = Cluster::start_with(3, &["--election-timeout-ms", "1000"]);
    // The next leader has never heard this node.
    let silent = cluster.leader();
    levels(&cluster, silent, &["0"]);
    cluster.kill(silent);
    let at = cluster.leader();
    let (code, why) = refused(&["feature-level", "latest", "--node", &cluster.address(at).to_string()]);
    assert!(code == 9 && why.contains(&format!("node {silent} does not answer")), "{code}: {why}");
    assert_eq!(levels(&cluster, at, &[])["level"], 0);

    cluster.launch(silent);
    cluster.wait_ready(silent);
    assert_eq!(levels(&cluster, at, &["latest"])["level"], 4);
}

#[test]
fn unknown_levels_and_requests_without_the_token_are_refused() {
    let directory = Directory::new();
    let token = directory.write("token", TOKEN).display().to_string();
    let cluster = Cluster::start_with(1, &["--token-file", &token]);
    let node = cluster.address(1).to_string();
    assert_eq!(cluster.ask(1, "GET", "/feature-level", "").status, 401);
    assert_eq!(cluster.ask(1, "PUT", "/feature-level", r#"{"level":0}"#).status, 401);

    for (level, expected) in [("5", "knows the levels 0 to 4"), ("-1", "from 0 up"), ("new", "from 0 up")] {
        let (code, why) = refused(&["feature-level", level, "--node", &node, "--token-file", &token]);
        assert!(code == 2 && why.contains(expected), "{level}: {code}: {why}");
    }
    let bearer = format!("Bearer {TOKEN}");
    for body in ["", "{}", r#"{"level":5}"#, r#"{"level":0.5}"#, r#"{"level":null}"#, r#"{"levle":0}"#] {
        let answer = http(cluster.address(1), "PUT", "/feature-level", &[("Authorization", &bearer)], body);
        assert_eq!(answer.status, 400, "{body}: {answer:?}");
    }
    assert_eq!(levels(&cluster, 1, &["--token-file", &token])["level"], 4);
}

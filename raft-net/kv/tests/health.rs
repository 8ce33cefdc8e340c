//! A node that is damaged, removed, empty or far behind refuses on every route, and says what is wrong and what to do.

use serde_json::json;

use crate::safety::metric;
use crate::support::cluster::{Cluster, Lines, eventually, refused, run, said};
use crate::support::damage::damage_log;

const ROUTES: [(&str, &str, &str); 19] = [
    ("GET", "/key/key-3", ""),
    ("GET", "/key/key-3?consistency=stale", ""),
    ("GET", "/key/key-3?max_age_ms=60000", ""),
    ("GET", "/key/key-3?min_version=1", ""),
    ("GET", "/keys", ""),
    ("GET", "/keys?consistency=stale", ""),
    ("GET", "/keys?at=1", ""),
    ("GET", "/backup", ""),
    ("GET", "/backup?consistency=stale", ""),
    ("GET", "/watch", ""),
    ("GET", "/members", ""),
    ("GET", "/feature-level", ""),
    ("GET", "/readyz", ""),
    ("POST", "/command", "SET k v"),
    ("POST", "/key", r#"{"k":"v"}"#),
    ("DELETE", "/key/key-3", ""),
    ("POST", "/session", ""),
    ("DELETE", "/session/1", ""),
    ("POST", "/snapshot", ""),
];

fn assert_refuses_everything(cluster: &Cluster, id: usize, words: &[&str]) {
    let says = |text: &str| words.iter().all(|word| text.contains(word));
    for (method, path, body) in ROUTES {
        let answer = cluster.ask(id, method, path, body);
        assert!(answer.status == 503 && says(&answer.body), "{method} {path}: {answer:?}");
    }
    let line = Lines::connect(cluster.line[id - 1]).say("get key-3");
    assert!(line.starts_with("Error: ") && line.contains(words[0]), "{line}");
    let (node, file) = (cluster.address(id).to_string(), cluster.path("refused.jsonl"));
    for command in [&["backup", "--stale", &file][..], &["get", "--stale", "key-3"], &["list"], &["members"]]
    {
        let (code, why) = refused(&[command, &["--node", &node]].concat());
        assert!(code == 7 && says(&why), "{command:?}: {code} {why}");
    }
    assert!(!std::path::Path::new(&file).exists());
}

fn fill(cluster: &Cluster, id: usize) {
    (0..20).for_each(|n| assert_eq!(cluster.command(id, &format!("SET key-{n} value-{n}")).status, 200));
}

#[test]
fn a_damaged_survivor_refuses_until_it_is_repaired() {
    // The first case leaves no key, and the second one leaves key-3 but not the later ones.
    for lost_from in ["value-0", "value-9"] {
        let mut cluster = Cluster::start(3);
        fill(&cluster, 3);
        (1..=3).for_each(|id| cluster.kill(id));
        damage_log(&cluster.data(3), lost_from);
        cluster.launch_and_wait(3);
        assert_refuses_everything(&cluster, 3, &["was damaged", " recover "]);
        assert_eq!(
            cluster.ask(3, "POST", "/step-down", "").json()["error"],
            cluster.command(3, "GET k").json()["error"]
        );
        assert_eq!(cluster.ask(3, "GET", "/state", "").json()["trouble"]["kind"], "damaged");
        let metrics = ["raft_abstaining", "raft_has_leader", "raft_disk_damaged_files_total"];
        assert_eq!(metrics.map(|name| metric(&cluster, 3, name)), [Some(1), Some(0), Some(1)]);
        let status = run(&["status", "--node", &cluster.all_nodes()]);
        assert!(
            String::from_utf8_lossy(&status.stdout).contains("PROBLEM: node 3 says: the disk"),
            "{status:?}"
        );

        // The start has cut the damage off, and the directory must still not pass as intact.
        cluster.stop(3);
        let (code, why) = refused(&["journal", "verify", &cluster.path("node-3")]);
        assert!(code == 4 && why.contains("not repaired yet"), "{why}");

        cluster.launch_all();
        assert_eq!(
            cluster.ask(3, "GET", "/key/key-19?consistency=stale", "").json(),
            json!({"key-19": "value-19"})
        );
        assert_eq!(metric(&cluster, 3, "raft_abstaining"), Some(0));
    }
}

#[test]
fn an_intact_survivor_gives_a_stale_backup_with_all_keys_and_logs_the_way_out() {
    let mut cluster = Cluster::start(3);
    fill(&cluster, 3);
    [3, 2, 1].into_iter().for_each(|id| cluster.stop(id));
    cluster.launch_and_wait(3);
    let told = said(&["backup", "--stale", &cluster.path("saved"), "--node", &cluster.all_nodes()]);
    // The log has the commit index of its last but one write.
    assert!((told.contains("20 keys") || told.contains("19 keys")) && told.contains("it is stale"), "{told}");
    let is_advice =
        |line: &str| line.contains("ERROR") && line.contains("no leader") && line.contains("runbook");
    eventually("it logs an error", || cluster.log(3).lines().any(is_advice).then_some(()));
}

#[test]
fn a_removed_node_refuses_also_after_its_restart() {
    let mut cluster = Cluster::start(3);
    fill(&cluster, 3);
    said(&["remove", "3", "--node", &cluster.address(1).to_string()]);
    let advice = format!(" add {} --node {},{}", cluster.address(3), cluster.address(1), cluster.address(2));
    for _ in 0..2 {
        eventually("it knows", || {
            cluster.ask(3, "GET", "/readyz", "").body.contains("removed").then_some(())
        });
        assert_refuses_everything(&cluster, 3, &["was removed", &advice]);
        cluster.kill(3);
        cluster.launch_and_wait(3);
    }
}

#[test]
fn a_node_without_its_directory_refuses_on_both_protocols() {
    let mut cluster = Cluster::start(3);
    fill(&cluster, 3);
    cluster.kill(3);
    cluster.wipe(3);
    cluster.launch_and_wait(3);
    assert_refuses_everything(
        &cluster,
        3,
        &["belongs to no cluster", &format!(" replace {}", cluster.address(3))],
    );
}

#[test]
fn a_node_that_was_invited_and_has_no_log_yet_refuses() {
    let mut cluster = Cluster::start(3);
    fill(&cluster, 3);
    cluster.kill(3);
    cluster.wipe(3);
    cluster.launch_and_wait(3);
    // An invitation as a leader sends it, but no leader adds the node.
    let members = [1, 2, 3]
        .map(|id| cluster.ask(id, "GET", "/member", "").json()["member"].as_str().unwrap().parse().unwrap());
    let founding = raft_net::directory::founding_record(&cluster.data(1)).unwrap();
    let record = raft_net::directory::FoundingRecord { members: members.into(), ..founding }.to_string();
    let secret = std::fs::read_to_string(cluster.path("cluster-secret")).unwrap();
    let invitation = json!({"record": record, "secret": secret.trim()}).to_string();
    assert_eq!(cluster.ask(3, "POST", "/join", &invitation).status, 200);
    eventually("it runs", || {
        cluster.try_ask(3, "GET", "/state").filter(|state| state.json()["trouble"]["kind"] == "joining")
    });
    assert_refuses_everything(&cluster, 3, &["not a member yet", " add "]);
}

#[test]
fn a_node_that_has_applied_nothing_does_not_call_a_key_absent() {
    let mut cluster = Cluster::init(3);
    [1, 2].into_iter().for_each(|id| cluster.launch(id));
    cluster.wait_ready(1);
    fill(&cluster, 1);
    [1, 2].into_iter().for_each(|id| cluster.kill(id));
    cluster.launch_and_wait(3);
    for path in ["/key/key-3", "/keys", "/backup"] {
        let answer = cluster.ask(3, "GET", &format!("{path}?consistency=stale"), "");
        assert!(answer.status == 503 && answer.body.contains("applied no entry"), "{answer:?}");
    }
}

#[test]
fn a_node_that_can_not_catch_up_says_how_far_behind_it_is() {
    let mut cluster = Cluster::init(3);
    cluster.newer = vec![vec![String::from("--snapshot-after-kib=64")]; 3];
    cluster.launch_all();
    fill(&cluster, 3);
    cluster.stop(3);
    // Each sync of node 3 takes so long that it stays behind for the rest of the test.
    let Some(slow) = crate::alerts::with_slow_syncs(400) else { return };
    for n in 0..60 {
        // On a busy machine, such a long write may time out.
        let set = format!("SET long-{n} {}", "x".repeat(900_000));
        eventually("a long value is written", || (cluster.command(1, &set).status == 200).then_some(()));
    }
    cluster.elsewhere[2] = slow;
    cluster.launch_and_wait(3);
    let refusal = eventually("it knows that it is behind", || {
        Some(cluster.ask(3, "GET", "/key/long-59?consistency=stale", ""))
            .filter(|answer| answer.status != 404)
    });
    assert!(
        refusal.status == 503 && refusal.body.contains("catching up"),
        "{} {:.200}",
        refusal.status,
        refusal.body
    );
    cluster.wait_ready(3);
    assert_eq!(cluster.ask(3, "GET", "/key/long-59?consistency=stale", "").status, 200);
}

#[test]
fn the_first_stale_backup_of_a_repaired_node_has_all_keys() {
    let mut cluster = Cluster::start(3);
    let port = cluster.line[0];
    std::thread::scope(|scope| {
        for writer in 0..100 {
            scope.spawn(move || {
                let mut lines = Lines::connect(port);
                (0..50).for_each(|n| {
                    assert!(!lines.say(&format!("set {writer}-{n} early")).starts_with("Error"))
                });
            });
        }
    });
    cluster.kill(3);
    damage_log(&cluster.data(3), "early");
    cluster.launch_and_wait(3);
    let mut backups = (0..20_000).map(|_| cluster.ask(3, "GET", "/backup?consistency=stale", ""));
    let first = backups.find(|answer| answer.status == 200).unwrap();
    assert_eq!(first.body.matches("early").count(), 5_000);
}

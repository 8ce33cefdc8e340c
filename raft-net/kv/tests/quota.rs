//! The store refuses to outgrow the memory of its smallest member, and still serves reads and deletions.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use serde_json::{Value, json};

use crate::safety::metric;
use crate::support::cluster::{Cluster, Lines, eventually, refused, run, said};

const MIB: u64 = 1 << 20;

fn usage(cluster: &Cluster, id: usize) -> Value {
    cluster.ask(id, "GET", "/state", "").json()["store"].take()
}

fn wait_for_quota(cluster: &Cluster, id: usize, mib: u64, node: u64) {
    let wanted = json!({"bytes": mib * MIB, "node": node});
    eventually("the quota is set", || (usage(cluster, id)["quota"] == wanted).then_some(()));
}

fn with_limits(mibs: &[u64]) -> Cluster {
    let mut cluster = Cluster::init(mibs.len());
    cluster.newer = mibs.iter().map(|mib| vec![format!("--store-max-mib={mib}")]).collect();
    cluster.launch_all();
    cluster
}

/// Writes new keys at all nodes at once, until each of them refuses one.
fn fill(cluster: &Cluster, value_bytes: usize) {
    let next = AtomicU64::new(0);
    let write = |id| {
        let key = next.fetch_add(1, Relaxed);
        cluster.command(id, &format!("SET big/{key} {}", "x".repeat(value_bytes)))
    };
    std::thread::scope(|scope| {
        for id in 1..=cluster.http.len() {
            scope.spawn(move || {
                assert!((0..400).any(|_| write(id).status == 507), "node {id} refuses nothing")
            });
        }
    });
}

#[test]
fn a_full_store_refuses_growth_on_every_path_and_serves_the_rest() {
    let cluster = with_limits(&[1]);
    let session = cluster.ask(1, "POST", "/session", "").json()["session"].take();
    let first = format!("{session}.1 SET first {}", "x".repeat(1_000));
    let answer = cluster.command(1, &first).json();
    fill(&cluster, 100_000);
    let left = MIB - usage(&cluster, 1)["used_bytes"].as_u64().unwrap();
    assert_eq!(cluster.command(1, &format!("SET last {}", "x".repeat(left as usize - 204))).status, 200);
    for name in ["raft_kv_quota_used_bytes", "raft_kv_quota_bytes"] {
        assert_eq!(metric(&cluster, 1, name), Some(MIB));
    }

    let (node, mut lines) = (cluster.address(1).to_string(), Lines::connect(cluster.line[0]));
    for command in ["SET new 1", "INCR new", "CAS new nil 1"] {
        let refused = cluster.command(1, command);
        assert!(refused.status == 507 && refused.body.contains("its quota is 1 MiB"), "{refused:?}");
        assert!(lines.say(command).contains("the store is full"));
    }
    assert_eq!(cluster.ask(1, "POST", "/key", r#"{"new":"1"}"#).status, 507);
    assert_eq!(run(&["put", "new", "1", "--node", &node]).status.code(), Some(7));
    // Lines that arrive together enter the log together.
    assert!(lines.say("SET new 1\nSET new 2").contains("the store is full"));
    let status = run(&["status", "--node", &node]);
    assert!(String::from_utf8_lossy(&status.stdout).contains("STORE takes 1 of the 1 MiB"), "{status:?}");

    assert_eq!(cluster.command(1, &first).json(), answer, "a retry gets its stored response");
    assert_eq!(cluster.command(1, "GET new").status, 404);
    assert_eq!(cluster.command(1, "SET last shorter").status, 200);
    assert_eq!(cluster.command(1, "DEL big/0").status, 200);
    assert_eq!(cluster.command(1, "SET new 1").status, 200);
}

#[test]
fn the_smallest_member_decides_until_it_is_removed() {
    let mut cluster = with_limits(&[3, 4, 1]);
    fill(&cluster, 50_000);
    for id in 1..=3 {
        let used = usage(&cluster, id)["used_bytes"].as_u64().unwrap();
        assert!((MIB - 60_000..=MIB).contains(&used), "node {id} has {used} bytes");
    }

    // The quota is in the snapshots, and holds although no running node has heard from its member.
    (1..=3).for_each(|id| assert_eq!(cluster.ask(id, "POST", "/snapshot", "").status, 200));
    (1..=3).for_each(|id| cluster.kill(id));
    (1..=2).for_each(|id| cluster.launch(id));
    (1..=2).for_each(|id| cluster.wait_ready(id));
    let write = format!("SET more {}", "x".repeat(100_000));
    let status = eventually("a leader answers", || {
        Some(cluster.command(1, &write).status).filter(|status| *status != 503)
    });
    assert_eq!(status, 507);
    let listed = cluster.ask(1, "GET", "/keys?limit=1", "").json();
    assert!(listed["keys"][0]["key"].as_str().unwrap().starts_with("big/"), "the quota is no key");

    said(&["remove", "3", "--node", &cluster.address(1).to_string()]);
    wait_for_quota(&cluster, 2, 3, 1);
    assert_eq!(cluster.command(2, &write).status, 200);
}

#[test]
fn a_store_above_its_quota_starts_and_is_restored_and_can_shrink() {
    let mut cluster = with_limits(&[3]);
    fill(&cluster, 500_000);
    let (backup, data) = (cluster.path("backup"), cluster.path("node-1"));
    let (raft, http) = (format!("127.0.0.1:{}", cluster.raft[0]), cluster.address(1).to_string());
    said(&["backup", &backup, "--node", &http]);
    for is_restored in [false, true] {
        cluster.stop(1);
        if is_restored {
            std::fs::remove_dir_all(&data).unwrap();
            said(&["restore", &backup, "--data", &data, "--raft", &raft]);
            let flags = ["--id=1", "--data", &data, "--raft", &raft, "--http", &http, "--store-max-mib=1"];
            cluster.launch_with(1, &flags);
        } else {
            cluster.newer[0] = vec![String::from("--store-max-mib=1")];
            cluster.launch(1);
        }
        cluster.wait_ready(1);
        assert_eq!(cluster.ask(1, "GET", "/state", "").json()["keys"], 6);
        assert_eq!(cluster.command(1, "SET new 1").status, 507);
        (0..4).for_each(|key| assert_eq!(cluster.command(1, &format!("DEL big/{key}")).status, 200));
        assert_eq!(cluster.command(1, "SET new 1").status, 200);
    }
}

#[test]
fn the_default_quota_fits_the_memory_of_the_process_and_the_largest_snapshot() {
    let mut cluster = Cluster::init(1);
    cluster.elsewhere[0] = ["sh", "-c", "ulimit -d 524288 && exec \"$@\"", "-"].map(String::from).to_vec();
    cluster.launch_all();
    wait_for_quota(&cluster, 1, 85, 1);
    cluster.stop(1);
    cluster.newer[0] = vec![String::from("--snapshot-max-mib=8")];
    cluster.launch_all();
    wait_for_quota(&cluster, 1, 7, 1);
}

#[test]
fn a_node_that_cannot_hold_the_store_is_not_added() {
    let (cluster, mut new) = (with_limits(&[2]), Cluster::unfounded(1));
    fill(&cluster, 500_000);
    let (data, http, raft) =
        (new.path("data"), new.address(1).to_string(), format!("127.0.0.1:{}", new.raft[0]));
    new.launch_with(1, &["--id=2", "--data", &data, "--raft", &raft, "--http", &http, "--store-max-mib=1"]);
    eventually("it listens", || new.try_ask(1, "GET", "/livez"));
    let add = ["add", &http, "--node", &cluster.address(1).to_string()];
    let (code, why) = refused(&add);
    assert!(code == 9 && why.contains("node 2 can hold 1 MiB, and the store takes 2"), "{why}");
    (0..2).for_each(|key| assert_eq!(cluster.command(1, &format!("DEL big/{key}")).status, 200));
    said(&add);
    wait_for_quota(&cluster, 1, 1, 2);
}

#[test]
fn abandoned_lists_and_backups_do_not_retain_one_store_each() {
    let cluster = with_limits(&[24]);
    let overwrite = || {
        for key in 0..40 {
            assert_eq!(cluster.command(1, &format!("SET {key} {}", "x".repeat(500_000))).status, 200);
        }
    };
    let list = || cluster.ask(1, "GET", "/keys?limit=1", "").json()["index"].take();
    let page = |index: &Value| cluster.ask(1, "GET", &format!("/keys?limit=1&after=0&at={index}"), "").status;
    overwrite();
    let mut stalled = TcpStream::connect(cluster.address(1)).unwrap();
    stalled.write_all(b"GET /backup HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").unwrap();
    stalled.read_exact(&mut [0; 12]).unwrap();
    let first = list();
    assert_eq!(cluster.command(1, "SET 1 changed").status, 200);
    let second = list();
    overwrite();
    assert_eq!([&first, &second].map(page), [200, 200], "similar states are kept");
    let third = list();
    overwrite();
    assert_eq!([&first, &second, &third].map(page), [410, 410, 200]);
    let mut rest = Vec::new();
    let _ = stalled.read_to_end(&mut rest);
    assert!(!String::from_utf8_lossy(&rest).contains("digest"), "the backup has kept its state");
}

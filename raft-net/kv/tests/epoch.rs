//! A directory that was founded anew: its file `epoch-N`, and its sessions.

use std::path::Path;

use crate::support::cluster::{Cluster, eventually, refused, run};

/// The epochs that have a file in a directory.
pub(crate) fn epochs(data: &Path) -> Vec<u64> {
    let names = std::fs::read_dir(data).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap());
    names.filter_map(|name| name.strip_prefix("epoch-")?.parse().ok()).collect()
}

fn session(cluster: &Cluster) -> u64 {
    cluster.ask(1, "POST", "/session", "").json()["session"].as_u64().unwrap()
}

/// Node 1 of two, founded anew and stopped; and a session from before.
fn recovered() -> (Cluster, u64) {
    let mut cluster = Cluster::start(2);
    let old = session(&cluster);
    assert_eq!(cluster.command(1, &format!("{old}.1 INCR n")).status, 200);
    (1..=2).for_each(|id| cluster.kill(id));
    assert!(run(&["recover", cluster.data(1).to_str().unwrap(), "--yes"]).status.success());
    (cluster, old)
}

#[test]
fn sessions_of_the_epoch_before_have_expired_and_new_ones_work() {
    let (mut cluster, old) = recovered();
    cluster.launch(1);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, &format!("{old}.2 INCR n")).status, 409);
    let new = session(&cluster);
    for _ in 0..2 {
        assert_eq!(cluster.command(1, &format!("{new}.1 INCR n")).json()["value"], "2");
    }
    assert_eq!(cluster.ask(1, "DELETE", &format!("/session/{new}"), "").json()["session"], new);
    assert_eq!(cluster.command(1, &format!("{new}.2 INCR n")).status, 409);
}

#[test]
fn the_file_of_the_epoch_is_no_orphan_comes_back_if_lost_and_stays_out_of_backups() {
    let (mut cluster, _) = recovered();
    let data = cluster.data(1);
    let [epoch] = epochs(&data)[..] else { panic!("one epoch has begun here") };
    let verified = run(&["journal", "verify", data.to_str().unwrap(), "-o", "json"]);
    let verdict: serde_json::Value = serde_json::from_slice(&verified.stdout).unwrap();
    assert_eq!((&verdict["ok"], &verdict["orphans"]), (&true.into(), &0.into()), "{verdict}");

    // Release 0.1.0 wrote none.
    std::fs::remove_file(data.join(format!("epoch-{epoch}"))).unwrap();
    cluster.launch(1);
    cluster.wait_ready(1);
    assert_eq!(epochs(&data), [epoch]);

    let (backup, restored) =
        (cluster.directory.path().join("backup"), cluster.directory.path().join("restored"));
    let (backup, node) = (backup.to_str().unwrap(), cluster.address(1).to_string());
    assert!(run(&["backup", backup, "--node", &node]).status.success());
    assert!(run(&["restore", backup, "--data", restored.to_str().unwrap()]).status.success());
    assert!(epochs(&restored).is_empty());
}

#[test]
fn a_directory_is_not_wiped_while_it_has_the_file_of_an_epoch() {
    let (mut cluster, _) = recovered();
    let data = cluster.data(1);
    let left = data.join(format!("epoch-{}", epochs(&data)[0]));
    cluster.wipe(1);
    std::fs::write(&left, "").unwrap();
    // A new member would take the epoch for its own.
    let (code, why) = refused(&["init", "node", "--id", "1", "--data", data.to_str().unwrap()]);
    assert_eq!(code, 4, "{why}");
    let (code, why) = refused(&["serve", "--config", cluster.config(1).to_str().unwrap()]);
    assert_eq!(code, 4, "{why}");

    cluster.wipe(1);
    cluster.launch(1);
    let state = eventually("it listens", || cluster.try_ask(1, "GET", "/state"));
    assert_eq!(state.json()["role"], "newcomer");
}

#[test]
fn recover_refuses_a_copy_and_a_stopped_node_of_a_cluster_that_serves() {
    let mut cluster = Cluster::start(3);
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    let (data, copy) = (cluster.path("node-3"), cluster.path("copy"));
    cluster.signal(3, "-STOP");
    assert!(std::process::Command::new("cp").args(["-a", &data, &copy]).status().unwrap().success());
    cluster.signal(3, "-CONT");
    let (code, why) = refused(&["recover", &copy, "--yes"]);
    assert!(code == 4 && why.contains("this directory is a copy"), "{why}");
    cluster.kill(3);
    let (code, why) = refused(&["recover", &data, "--yes"]);
    assert!(code == 4 && why.contains("no bootstrap was forced"), "{why}");
    assert_eq!((epochs(copy.as_ref()), epochs(data.as_ref())), (vec![], vec![]));
    eventually("the others serve", || (cluster.command(1, "SET k w").status == 200).then_some(()));
}

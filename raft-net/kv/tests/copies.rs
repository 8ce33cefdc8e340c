//! Data directories that are replaced by older copies, and the stop that follows if no node can notice that.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use crate::disasters::{Guarded, run_runbook};
use crate::support::cluster::{Cluster, eventually};
use crate::support::namespaces::{skipped, succeeds};

const ALARM: &str = "the files are copies";

fn shell(cluster: &Cluster, script: &str) {
    let status = Command::new("sh").args(["-ec", script]).current_dir(cluster.directory.path()).status();
    assert!(status.unwrap().success(), "{script}");
}

/// Whether the only voter, which serves in any case, sees a copy after these commands.
fn sees_a_copy_after(cluster: &mut Cluster, script: &str) -> bool {
    cluster.kill(1);
    shell(cluster, &format!("rm -f node-1.log; {script}"));
    cluster.launch(1);
    cluster.wait_ready(1);
    cluster.log(1).contains(ALARM)
}

#[test]
fn each_way_to_put_a_copy_back_is_noticed_and_nothing_else() {
    let mut cluster = Cluster::start(1);
    let mut ways = vec![
        "rm -r node-1; cp -a copy node-1",
        "rm -r node-1; mv copy node-1",
        "rm -r node-1; tar xf copy.tar",
        "tar xf copy.tar",
        "rm node-1/segment-*; cp -a copy/. node-1/",
        "rm node-1/segment-*; cp copy/* node-1/",
    ];
    if succeeds(&["rsync", "--version"]) {
        ways.extend(["rsync -aI --delete copy/ node-1/", "rsync -aI --delete --inplace copy/ node-1/"]);
    } else {
        skipped("copies by rsync: it is not installed");
    }
    for way in ways {
        assert!(!sees_a_copy_after(&mut cluster, "rm -rf copy; cp -a node-1 copy; tar cf copy.tar node-1"));
        assert!(sees_a_copy_after(&mut cluster, way), "{way}");
    }
    for harmless in [
        "mv node-1 moved; mv moved node-1",
        "chown -R $(id -u) node-1; chmod -R go= node-1",
        "rm node-1/origin",
    ] {
        assert!(!sees_a_copy_after(&mut cluster, harmless), "{harmless}");
    }
}

#[test]
fn a_copy_of_a_running_node_is_noticed_when_it_is_written_over_the_files() {
    let mut cluster = Cluster::start(1);
    cluster.signal(1, "-STOP");
    shell(&cluster, "cp -a node-1 copy");
    cluster.signal(1, "-CONT");
    let origin = |directory: &str| fs::read(cluster.path(&format!("{directory}/origin"))).unwrap();
    eventually("the copy is out of date", || {
        cluster.command(1, "SET k v");
        (origin("node-1") != origin("copy")).then_some(())
    });
    assert!(sees_a_copy_after(&mut cluster, "cp -a copy/. node-1/"));
}

/// Only node 3 has the last value of `k`. Node 2 had acknowledged it, but now has these older files. Nodes 1 and 2 run.
fn with_old_files(put_back: &str) -> Guarded {
    let mut guarded = Guarded::start();
    guarded.call(1, &["put", "k", "old"]).unwrap();
    [1, 2].into_iter().for_each(|id| guarded.cluster.kill(id));
    shell(&guarded.cluster, "cp -a node-2 copy");
    guarded.cluster.launch(2);
    for _ in 0..4 {
        eventually("the write is acknowledged", || guarded.call(3, &["put", "k", "kept"]).ok());
    }
    [2, 3].into_iter().for_each(|id| guarded.cluster.kill(id));
    shell(&guarded.cluster, put_back);
    [1, 2].into_iter().for_each(|id| guarded.cluster.launch_and_wait(id));
    guarded
}

/// Restarts node 2 whenever it ends, as a supervisor does, until the attempt succeeds.
fn supervise<T>(guarded: &mut Guarded, mut attempt: impl FnMut(&mut Guarded) -> Option<T>) -> T {
    eventually("the cluster settles", || {
        if guarded.cluster.has_ended(2) {
            guarded.cluster.launch(2);
        }
        attempt(guarded)
    })
}

#[test]
fn an_old_copy_elects_no_leader_that_lacks_a_write() {
    let mut guarded = with_old_files("rm -r node-2; mv copy node-2");
    sleep(Duration::from_secs(5));
    assert!(guarded.call(1, &["get", "k"]).is_err());
    guarded.cluster.launch(3);
    assert_eq!(supervise(&mut guarded, |guarded| guarded.call(2, &["get", "k"]).ok()), "kept\n");
}

/// Without the file `origin`, the copy is like a snapshot of a volume. The others lose the write, and node 3 stops.
fn with_a_stopped_node() -> Guarded {
    let mut guarded = with_old_files("rm -r node-2 copy/origin; mv copy node-2");
    // Their first term may be one that node 3 has had too.
    for leader in ["2", "1"] {
        eventually("the leader changes", || guarded.call(1, &["transfer", leader]).ok());
    }
    eventually("the others go on", || guarded.call(1, &["put", "other", "v"]).ok());
    guarded.cluster.launch(3);
    supervise(&mut guarded, |guarded| guarded.cluster.has_ended(3).then_some(()));
    assert_eq!(guarded.cluster.wait_end(3), Some(4), "{}", guarded.cluster.log(3));
    guarded.cluster.launch(3);
    assert_eq!(guarded.cluster.wait_end(3), Some(4));
    assert!(
        guarded.cluster.log(3).contains("needs an operator: the committed entry"),
        "{}",
        guarded.cluster.log(3)
    );
    guarded
}

#[test]
fn the_runbook_restores_the_state_of_a_stopped_node() {
    if !succeeds(&["jq", "--version"]) {
        return skipped("the restore of the runbook: jq is not installed");
    }
    let mut guarded = with_a_stopped_node();
    shell(&guarded.cluster, "cp -a node-3 before");
    run_runbook(&guarded.cluster, &["## The states differ"]);
    shell(
        &guarded.cluster,
        "diff -r node-3 before; grep -q kept stopped.jsonl; grep -q '\"old\"' others.jsonl",
    );
    [1, 2].into_iter().for_each(|id| guarded.cluster.kill(id));
    let steps = ["### If the stopped node is right", "## Restore a backup", "### Add the other nodes"];
    let _nodes = run_runbook(&guarded.cluster, &steps);
    guarded.assert_whole();
}

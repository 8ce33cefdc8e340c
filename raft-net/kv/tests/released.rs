//! What earlier releases stored, as an operator opens it: see `raft-net/tests/released/README.md`.

use std::path::{Path, PathBuf};

use raft_core::FeatureLevel;
use raft_core::replica::recording::Reader;
use raft_net_support::archives::{expected, unpack};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64;

use crate::support::cluster::{Cluster, eventually, refused, run};

/// A file that only raft-kv reads.
fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("kv/tests/released").join(name)
}

/// A cluster of b2acc02 with its own configuration files, on other ports.
fn early(name: &str, nodes: usize) -> Cluster {
    let cluster = Cluster::unfounded(nodes);
    let root = cluster.directory.path();
    unpack(&format!("b2acc02/{name}.tar.gz"), root);
    for file in std::fs::read_dir(root.join("c")).unwrap().map(Result::unwrap) {
        std::fs::rename(file.path(), root.join(file.file_name())).unwrap();
    }
    for id in 1..=nodes {
        let (mut raft, mut http, mut line) = (cluster.raft.iter(), cluster.http.iter(), cluster.line.iter());
        let text = std::fs::read_to_string(cluster.config(id)).unwrap();
        let lines = text.lines().map(|text| match text.split_once(" = ") {
            Some(("raft", _)) => format!("raft = \"127.0.0.1:{}\"\n", raft.next().unwrap()),
            Some(("http", _)) => format!("http = \"127.0.0.1:{}\"\n", http.next().unwrap()),
            Some(("line", _)) => format!("line = \"127.0.0.1:{}\"\n", line.next().unwrap()),
            _ => format!("{text}\n"),
        });
        std::fs::write(cluster.config(id), lines.collect::<String>()).unwrap();
    }
    cluster
}

/// Starts all nodes of directories that have no configuration files.
fn serve(cluster: &mut Cluster) {
    let ids = 1..=cluster.http.len();
    let node =
        |id: usize| format!("{id}=127.0.0.1:{},127.0.0.1:{}", cluster.raft[id - 1], cluster.http[id - 1]);
    let nodes: Vec<String> = ids.clone().flat_map(|id| [String::from("--node"), node(id)]).collect();
    for id in ids.clone() {
        let (number, data) = (id.to_string(), cluster.data(id).display().to_string());
        let flags = ["--id", &number, "--data", &data].into_iter().chain(nodes.iter().map(String::as_str));
        cluster.launch_with(id, &flags.collect::<Vec<_>>());
    }
    ids.for_each(|id| cluster.wait_ready(id));
}

fn listed(cluster: &Cluster, id: usize) -> Value {
    cluster.ask(id, "GET", "/keys?limit=10000", "").json()["keys"].take()
}

/// Each node has exactly the expected keys, and gives the retry its old answer.
fn check_early(cluster: &Cluster, expected: &Value) {
    let pair = |(key, held): (&String, &Value)| json!({"key": key, "value": held["value"], "version": held["version"]});
    let mut keys: Vec<Value> = expected["keys"].as_object().unwrap().iter().map(pair).collect();
    keys.sort_by_key(|pair| pair["key"].as_str().unwrap().to_owned());
    for id in 1..=cluster.http.len() {
        let retry = cluster.command(id, expected["retry"]["command"].as_str().unwrap());
        assert_eq!(retry.json(), expected["retry"]["answer"], "node {id}");
        assert_eq!(listed(cluster, id), json!(keys), "node {id}");
    }
}

#[test]
fn a_cluster_of_b2acc02_is_served_with_all_keys_versions_and_sessions() {
    let mut cluster = early("three-nodes", 3);
    let identity = std::fs::read(cluster.data(1).join("identity")).unwrap();
    assert!(run(&["journal", "verify", cluster.data(1).to_str().unwrap()]).status.success());
    assert!(run(&["recover", cluster.data(1).to_str().unwrap()]).status.success());
    assert_eq!(std::fs::read(cluster.data(1).join("identity")).unwrap(), identity, "both only look");
    for _ in 0..2 {
        cluster.launch_all();
        check_early(&cluster, &expected("b2acc02/expected.json"));
        (1..=3).for_each(|id| cluster.kill(id));
    }
    assert_eq!(cluster.log(1).matches("migrated from early version 1").count(), 1, "{}", cluster.log(1));
}

#[test]
fn a_single_node_of_b2acc02_is_served() {
    let mut cluster = early("one-node", 1);
    cluster.launch_all();
    assert_eq!(listed(&cluster, 1)[0]["key"], "colour");
    assert_eq!(cluster.command(1, "SET size 5").status, 200);
}

/// Node 1 has the answer in its snapshot, and the others apply the deletion again.
#[test]
fn a_deletion_in_a_session_of_b2acc02_keeps_its_answer_on_every_node() {
    let mut cluster = early("deletion", 3);
    cluster.launch_all();
    check_early(&cluster, &expected("b2acc02/deletion.json"));
}

/// The journal's own files say whether it is migrated, and `members` does not.
#[test]
fn a_deletion_keeps_its_answer_where_members_was_put_back_from_a_migrated_node() {
    let mut cluster = early("deletion", 3);
    cluster.launch(1);
    let members = cluster.data(1).join("members");
    eventually("node 1 migrates", || std::fs::read_to_string(&members).unwrap().find("feature-level"));
    std::fs::copy(&members, cluster.data(2).join("members")).unwrap();
    (2..=3).for_each(|id| cluster.launch(id));
    (1..=3).for_each(|id| cluster.wait_ready(id));
    check_early(&cluster, &expected("b2acc02/deletion.json"));
}

#[test]
fn a_start_with_another_cluster_in_its_settings_migrates_nothing() {
    let cluster = early("one-node", 1);
    let identity = std::fs::read(cluster.data(1).join("identity")).unwrap();
    let config = cluster.config(1).display().to_string();
    let (code, said) = refused(&["serve", "--config", &config, "--cluster", "0000000000000001"]);
    assert_eq!(code, 4, "{said}");
    assert_eq!(std::fs::read(cluster.data(1).join("identity")).unwrap(), identity);
}

#[test]
fn the_last_node_of_a_cluster_of_b2acc02_is_recovered() {
    let mut cluster = early("deletion", 3);
    assert!(run(&["recover", cluster.data(2).to_str().unwrap(), "--yes"]).status.success());
    cluster.launch(2);
    cluster.wait_ready(2);
    let retry = &expected("b2acc02/deletion.json")["retry"];
    let command = retry["command"].as_str().unwrap();
    assert_eq!(cluster.command(2, command).status, 409, "the sessions of the epoch before have expired");
    let keys = expected("b2acc02/deletion.json")["keys"].take();
    let listed = listed(&cluster, 2);
    assert_eq!(listed.as_array().unwrap().len(), keys.as_object().unwrap().len());
    for held in listed.as_array().unwrap() {
        let before = &keys[held["key"].as_str().unwrap()];
        assert_eq!((&held["value"], &held["version"]), (&before["value"], &before["version"]));
    }
}

/// Serves the three directories of a release, which have this feature level.
fn check_cluster_of(release: &str, level: u32) {
    let mut cluster = Cluster::unfounded(3);
    (1..=3).for_each(|id| unpack(&format!("{release}/node-{id}.tar.gz"), cluster.directory.path()));
    serve(&mut cluster);
    let expected = expected(&format!("{release}/expected.json"));
    for id in 1..=3 {
        for retry in expected["retries"].as_array().unwrap() {
            let answer = cluster.command(id, retry["command"].as_str().unwrap());
            assert_eq!(json!(answer.status), retry["status"], "{retry}");
            // The words of a refusal are for people. That of a `CAS` also has what the key held.
            assert!(answer.status != 200 || answer.json() == retry["answer"], "{retry}: {}", answer.body);
            for field in ["value", "version"] {
                assert_eq!(answer.json()[field], retry["answer"][field], "{retry}: {}", answer.body);
            }
        }
        assert_eq!(listed(&cluster, id), expected["keys"]);
        assert_eq!(cluster.ask(id, "GET", "/state", "").json()["digest"], expected["digest"]);
        let members = cluster.ask(id, "GET", "/members", "").json();
        let ids: Vec<&Value> = members.as_array().unwrap().iter().map(|member| &member["id"]).collect();
        assert_eq!(json!(ids), expected["members"]);
    }
    assert_eq!(cluster.ask(1, "GET", "/feature-level", "").json()["level"], level);
    // A follower would name the leader by the address that it had when the directories were made.
    let raised = cluster.ask(cluster.settled(), "PUT", "/feature-level", r#"{"level":"latest"}"#);
    assert_eq!(raised.json()["level"], FeatureLevel::LATEST.0, "{raised:?}");
    assert_eq!(cluster.command(2, "SET raised yes").status, 200);
}

#[test]
fn a_cluster_of_b0c71e6_is_served_with_all_keys_members_and_sessions() {
    check_cluster_of("b0c71e6", 1);
}

#[test]
fn a_cluster_of_d62c3969_is_served_with_all_keys_members_and_sessions() {
    check_cluster_of("d62c3969", 2);
}

#[test]
fn a_cluster_of_ef7c1de1_is_served_with_all_keys_members_and_sessions() {
    check_cluster_of("ef7c1de1", 3);
}

#[test]
fn a_cluster_of_6c73b5b3_is_served_with_all_keys_members_and_sessions() {
    check_cluster_of("6c73b5b3", 4);
}

#[test]
fn a_cluster_that_6c73b5b3_recovered_is_served_with_all_keys_members_and_sessions() {
    check_cluster_of("6c73b5b3-recovered", 4);
}

#[test]
fn a_directory_that_6c73b5b3_recovered_and_never_started_is_served() {
    let mut cluster = Cluster::unfounded(1);
    unpack("6c73b5b3-recovered/never-started.tar.gz", cluster.directory.path());
    serve(&mut cluster);
    assert_eq!(listed(&cluster, 1), expected("6c73b5b3/expected.json")["keys"]);
    assert_eq!(cluster.command(1, "SET size 5").status, 200);
}

fn check_backup_of(release: &str) {
    let mut cluster = Cluster::unfounded(1);
    let (backup, data) = (path(&format!("{release}/backup.jsonl")), cluster.data(1));
    let raft = format!("127.0.0.1:{}", cluster.raft[0]);
    let restored =
        run(&["restore", backup.to_str().unwrap(), "--data", data.to_str().unwrap(), "--raft", &raft]);
    assert!(restored.status.success(), "{restored:?}");
    let keys = expected(&format!("{release}/expected.json"))["keys"].take();
    let count = format!("{} keys", keys.as_array().unwrap().len());
    assert!(String::from_utf8_lossy(&restored.stdout).contains(&count), "{restored:?}");
    serve(&mut cluster);
    assert_eq!(listed(&cluster, 1), keys);
}

#[test]
fn a_backup_of_b0c71e6_is_restored_with_all_keys_and_versions() {
    check_backup_of("b0c71e6");
}

#[test]
fn a_backup_of_d62c3969_is_restored_with_all_keys_and_versions() {
    check_backup_of("d62c3969");
}

#[test]
fn a_backup_of_ef7c1de1_is_restored_with_all_keys_and_versions() {
    check_backup_of("ef7c1de1");
}

#[test]
fn backups_of_6c73b5b3_are_restored_with_all_keys_and_versions() {
    check_backup_of("6c73b5b3");
    check_backup_of("6c73b5b3-recovered");
}

#[test]
fn a_recording_of_b0c71e6_opens_and_names_the_build_that_replays_it() {
    check_recording_of("b0c71e6", "0.1.0", 1);
}

#[test]
fn a_recording_of_d62c3969_opens_and_names_the_build_that_replays_it() {
    check_recording_of("d62c3969", "0.1.1", 4);
}

/// A recording is replayed only by builds that have its format. Any other build must refuse it with the right advice.
#[test]
fn a_recording_of_ef7c1de1_is_replayed_or_names_the_build_that_replays_it() {
    let output = run(&["replay", path("ef7c1de1/node-1.recording").to_str().unwrap()]);
    if !output.status.success() {
        return check_recording_of("ef7c1de1", "0.1.2", 5);
    }
    let shown = String::from_utf8_lossy(&output.stdout);
    assert!(shown.contains("by raft-kv 0.1.2 ") && shown.contains("ok: the same actions"), "{shown}");
}

/// The state of its core has another form than ours.
fn check_recording_of(release: &str, version: &str, format: u32) {
    let file = path(&format!("{release}/node-1.recording"));
    let build = Reader::open(&std::fs::read(&file).unwrap()).unwrap().head().build;
    let output = run(&["replay", file.to_str().unwrap()]);
    let (shown, said) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(2), "{output:?}");
    assert!(shown.contains("node 1, start 1, part "), "{shown}");
    assert!(shown.contains(&format!("by raft-kv {version} (another build); its clock began at ")), "{shown}");
    assert!(
        said.contains(&format!("raft-kv {version} recorded it, build {build:016x}; use that one")),
        "{said}"
    );
    assert!(said.contains(&format!("it has format {format}")) && !said.contains("damaged"), "{said}");
}

#[test]
fn a_recording_of_b0c71e6_does_not_keep_later_ones_from_being_replayed() {
    let mut cluster = Cluster::init(1);
    let file = cluster.directory.path().join("recording");
    std::fs::copy(path("b0c71e6/node-1.recording"), &file).unwrap();
    cluster.newer[0] = vec![String::from("--record"), file.display().to_string()];
    cluster.launch_all();
    cluster.terminate(1);
    assert_eq!(cluster.wait_end(1), Some(0));
    let output = run(&["replay", file.to_str().unwrap()]);
    let shown = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{output:?}");
    assert!(shown.contains("raft-kv 0.1.0 recorded it") && shown.contains("ok: the same actions"), "{shown}");
}

#[test]
fn a_replay_that_skips_every_part_does_not_succeed() {
    let directory = crate::support::cluster::Directory::new();
    std::fs::copy(path("b0c71e6/node-1.recording"), directory.path().join("recording.1")).unwrap();
    let (code, said) = refused(&["replay", directory.write("recording", "").to_str().unwrap()]);
    assert!(code == 2 && said.contains("nothing was checked"), "{said}");
}

#[test]
fn a_recording_that_this_build_cannot_replay_names_the_one_that_can() {
    let mut bytes = std::fs::read(path("b0c71e6/node-1.recording")).unwrap();
    let build = Reader::open(&bytes).unwrap().head().build;
    bytes[8] = 0; // A format that this build does not replay.
    let directory = crate::support::cluster::Directory::new();
    let file = directory.path().join("recording");
    std::fs::write(&file, bytes).unwrap();
    let (code, said) = refused(&["replay", file.to_str().unwrap()]);
    assert_eq!(code, 2);
    assert!(said.contains(&format!("raft-kv 0.1.0 recorded it, build {build:016x}")), "{said}");
}

#[test]
fn a_directory_of_a_later_version_is_refused_without_advice_to_give_it_up() {
    let cluster = Cluster::init(1);
    let members = cluster.data(1).join("members");
    let content = "raft-net members, version 2\nanything\n";
    std::fs::write(members, format!("{content}checksum {:016x}\n", xxh3_64(content.as_bytes()))).unwrap();
    let (config, data) = (cluster.config(1).display().to_string(), cluster.data(1).display().to_string());
    for command in [&["serve", "--config", &config][..], &["journal", "verify", &data], &["recover", &data]] {
        let (code, said) = refused(command);
        assert_eq!(code, 4, "{said}");
        assert!(said.contains("format version 2 is not known"), "{said}");
        assert!(!said.contains("wipe") && !said.contains("replace"), "{said}");
    }
}

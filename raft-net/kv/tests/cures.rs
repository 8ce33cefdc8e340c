//! The advice of an error works if it is followed, and destroys nothing. An answer says that nothing happened only if that is so.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::support::cluster::{Cluster, SmallDisk, eventually, refused, said};
use crate::support::namespaces;

/// Runs a node that knows of no other one, with the addresses of node `at`.
fn with_flags<T>(
    cluster: &mut Cluster,
    at: usize,
    own: &[&str],
    run: fn(&mut Cluster, usize, &[&str]) -> T,
) -> T {
    let (http, raft) = (cluster.address(at).to_string(), format!("127.0.0.1:{}", cluster.raft[at - 1]));
    run(cluster, at, &[own, &["--http", &http, "--raft", &raft]].concat())
}

fn launch(cluster: &mut Cluster, at: usize, own: &[&str]) {
    with_flags(cluster, at, own, Cluster::launch_with);
    eventually("it listens", || cluster.try_ask(at, "GET", "/livez"));
}

fn refusal(cluster: &mut Cluster, own: &[&str]) -> String {
    let (code, why) = with_flags(cluster, 1, own, |_, _, flags| refused(&[&["serve"], flags].concat()));
    assert!(code == 4 && !why.contains("wipe"), "{code}: {why}");
    why
}

fn path(cluster: &Cluster, name: &str) -> String {
    cluster.directory.path().join(name).display().to_string()
}

fn role(cluster: &Cluster, at: usize) -> String {
    cluster.ask(at, "GET", "/state", "").json()["role"].as_str().unwrap().to_owned()
}

fn names(directory: impl AsRef<Path>) -> Vec<String> {
    fs::read_dir(directory).unwrap().map(|file| file.unwrap().file_name().into_string().unwrap()).collect()
}

#[test]
fn a_wrong_data_directory_stays_as_it_is_and_the_advised_flags_work() {
    let mut cluster = Cluster::unfounded(1);
    let folder = path(&cluster, "papers");
    fs::create_dir(&folder).unwrap();
    for name in ["thesis.txt", "segment-of-the-market.txt"] {
        fs::write(format!("{folder}/{name}"), "years of work").unwrap();
    }
    let why = refusal(&mut cluster, &["--id", "7", "--data", &folder]);
    assert_eq!(names(&folder).len(), 2);
    let data = why.rsplit_once("--data ").unwrap().1.trim_end();
    launch(&mut cluster, 1, &["--id", "7", "--data", data]);
    cluster.kill(1);

    assert!(refusal(&mut cluster, &["--id", "8", "--data", data]).contains("use --id 7"));
    launch(&mut cluster, 1, &["--id", "7", "--data", data]);
    assert_eq!(role(&cluster, 1), "newcomer");
    cluster.kill(1);

    let file = format!("{folder}/thesis.txt");
    assert!(refusal(&mut cluster, &["--id", "7", "--data", &file]).contains("check the path"));
}

#[test]
fn a_cluster_is_not_begun_beside_the_secret_of_another() {
    let cluster = Cluster::init(1);
    let init = |folder| ["init", "cluster", "--data", folder, "--node", "2=127.0.0.1:1,127.0.0.1:2"];
    let (used, new) = (path(&cluster, ""), path(&cluster, "new"));
    assert!(refused(&init(&used)).1.contains("name a new folder") && !cluster.data(2).exists());
    said(&init(&new));
}

#[test]
fn a_node_that_loses_files_stops_and_each_advised_way_brings_it_back() {
    let mut cluster = Cluster::start(3);
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    let id = cluster.settled() % 3 + 1;
    let (data, config) = (cluster.data(id), cluster.config(id).display().to_string());
    let lose = |cluster: &mut Cluster, prefix: &str| {
        for name in names(&data).iter().filter(|name| name.starts_with(prefix)) {
            fs::remove_file(data.join(name)).unwrap();
        }
        assert_eq!(cluster.wait_end(id), Some(3));
        let log = cluster.log(id);
        let last = log.lines().last().unwrap();
        assert!(last.contains(prefix) && last.contains("was removed") && last.contains("restart"), "{last}");
    };
    let comes_back = |cluster: &mut Cluster| {
        cluster.launch(id);
        cluster.wait_ready(id);
    };
    lose(&mut cluster, "segment-");
    comes_back(&mut cluster);

    let key = fs::read(data.join("private-key")).unwrap();
    lose(&mut cluster, "private-key");
    let (_, why) = refused(&["serve", "--config", &config]);
    assert!(why.contains("put back a copy of this file") && !why.contains("wipe"), "{why}");
    fs::write(data.join("private-key"), key).unwrap();
    // The settings name the secret, so the directory's own is not needed.
    fs::write(data.join("cluster-secret"), "damaged").unwrap();
    comes_back(&mut cluster);

    lose(&mut cluster, "identity");
    let (_, why) = refused(&["serve", "--config", &config]);
    assert!(why.contains("keep the directory until") && why.contains("move the files of"), "{why}");
    fs::rename(&data, path(&cluster, "kept")).unwrap();
    cluster.launch(id);
    eventually("it listens", || cluster.try_ask(id, "GET", "/livez"));
    let command = why[why.rfind("replace ").unwrap()..]
        .replace("ANOTHER-NODE", &cluster.address(id % 3 + 1).to_string());
    said(&command.split_whitespace().collect::<Vec<_>>());
    cluster.wait_ready(id);
    assert_eq!(cluster.command(id, "GET k").json()["value"], "v");
}

#[test]
fn a_disk_below_the_reserve_names_the_setting_and_one_without_a_size_is_not_full() {
    if !namespaces::enter(&["--mount"], "small disks, and those without a size") {
        return;
    }
    let [mut small, mut boundless] = [64, 0].map(|mib| {
        let mut cluster = Cluster::init(1);
        cluster.disks.insert(1, SmallDisk::under(&cluster.data(1), mib));
        cluster.newer[0] = vec![String::from("--snapshot-after-kib=16")];
        cluster.launch_all();
        cluster
    });
    let full =
        eventually("it is refused", || Some(small.command(1, "SET k v")).filter(|it| it.status == 507));
    assert!(full.body.contains("lower disk_reserve_mib"), "{full:?}");
    small.kill(1);
    small.newer[0] = vec![String::from("--disk-reserve-mib=16")];
    small.launch_all();
    assert_eq!(small.command(1, "SET k v").status, 200);

    eventually("there is a snapshot", || {
        assert_eq!(boundless.command(1, &format!("SET k {}", "x".repeat(20_000))).status, 200);
        (boundless.ask(1, "GET", "/state", "").json()["disk"]["snapshots"] != 0).then_some(())
    });
    boundless.kill(1);
}

#[test]
fn a_setup_waits_for_an_election_of_any_length() {
    let mut cluster = Cluster::unfounded(2);
    cluster.election_timeout_ms = Some(3_100);
    for id in [1, 2] {
        let data = path(&cluster, &id.to_string());
        launch(&mut cluster, id, &["--id", &id.to_string(), "--data", &data]);
    }
    let answer = cluster.ask(1, "POST", "/setup", &json!({"clientAddrs": [cluster.address(2)]}).to_string());
    assert_eq!((answer.status, &answer.json()[1]["role"]), (200, &json!("voter")), "{answer:?}");
}

#[test]
fn a_founding_that_is_refused_has_founded_nothing_or_says_that_it_has() {
    let mut cluster = Cluster::unfounded(2);
    let [one, twin, alone, secretive, new, secret] =
        ["one", "twin", "alone", "secretive", "new", "secret"].map(|name| path(&cluster, name));
    let (setup, connect) = (json!({"clientAddrs": [cluster.address(2)]}), json!({"url": cluster.address(2)}));
    let stays_alone = |cluster: &Cluster, route, status, hint| {
        let body = if route == "/setup" { &setup } else { &connect };
        let answer = cluster.ask(1, "POST", route, &body.to_string());
        assert!(answer.status == status && answer.body.contains(hint), "{answer:?}");
        assert_eq!(role(cluster, 1), "newcomer", "{answer:?}");
    };
    launch(&mut cluster, 1, &["--id", "1", "--data", &one]);
    stays_alone(&cluster, "/setup", 503, "start it first");

    launch(&mut cluster, 2, &["--id", "1", "--data", &twin]);
    stays_alone(&cluster, "/setup", 409, "another --id");
    stays_alone(&cluster, "/connect", 409, "another --id");
    cluster.kill(2);

    launch(&mut cluster, 2, &["--id", "2", "--data", &alone]);
    assert_eq!(cluster.ask(2, "POST", "/setup", "").status, 200);
    cluster.wait_ready(2);
    stays_alone(&cluster, "/setup", 409, "a new directory as --data, and keep the old one");
    cluster.kill(2);

    // Only the invitation shows that the secrets differ.
    said(&["init", "secret", &secret]);
    launch(&mut cluster, 2, &["--id", "2", "--data", &secretive, "--secret-file", &secret]);
    let late = cluster.ask(1, "POST", "/setup", &setup.to_string());
    assert!(late.status == 409 && late.body.contains("this node has founded a cluster, but"), "{late:?}");
    cluster.kill(2);

    launch(&mut cluster, 2, &["--id", "2", "--data", &new]);
    cluster.wait_ready(1);
    let again = cluster.ask(1, "POST", "/setup", &setup.to_string());
    assert_eq!(again.status, 200, "{again:?}");
}

#[test]
fn a_removal_that_fails_after_its_shut_out_says_what_stays() {
    let cluster = Cluster::start(2);
    let leader = cluster.settled();
    let (id, other) = (leader.to_string(), cluster.address(3 - leader).to_string());
    let (code, why) = refused(&["remove", &id, "--shut-out", "--timeout", "2", "--node", &other]);
    assert!(code == 8 && why.contains(&format!("ignore node {id} until they restart")), "{code}: {why}");
}

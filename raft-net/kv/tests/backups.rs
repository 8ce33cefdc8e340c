//! The ways back of a lone node, and backups in pipes.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Command, Stdio};

use crate::support::cluster::{Cluster, PROGRAM, refused, run, said};

fn stop(cluster: &mut Cluster) {
    cluster.terminate(1);
    assert_eq!(cluster.wait_end(1), Some(0));
}

fn start(cluster: &mut Cluster) {
    cluster.launch(1);
    cluster.wait_ready(1);
}

fn number(cluster: &Cluster, command: &str, field: &str) -> u64 {
    let answer =
        if command.is_empty() { cluster.ask(1, "POST", "/session", "") } else { cluster.command(1, command) };
    answer.json()[field].as_u64().unwrap()
}

#[test]
fn a_lone_node_that_goes_back_to_a_copy_gives_out_no_number_again() {
    let mut cluster = Cluster::start(1);
    let (data, copy) = (cluster.data(1), cluster.directory.path().join("copy"));
    number(&cluster, "SET k kept", "version");
    stop(&mut cluster);
    assert!(Command::new("cp").arg("-a").args([&data, &copy]).status().unwrap().success());
    start(&mut cluster);
    let (session, version) = (number(&cluster, "", "session"), number(&cluster, "SET k lost", "version"));
    stop(&mut cluster);

    fs::remove_dir_all(&data).unwrap();
    fs::rename(&copy, &data).unwrap();
    said(&["recover", data.to_str().unwrap(), "--yes"]);
    start(&mut cluster);
    assert_eq!(cluster.command(1, "GET k").json()["value"], "kept");
    assert!(number(&cluster, "", "session") > session && number(&cluster, "SET k new", "version") > version);
    assert_eq!(cluster.command(1, &format!("{session}.1 SET k old")).status, 409);
}

#[test]
fn a_damaged_lone_node_follows_the_advice_of_serve_and_keeps_what_is_whole() {
    let mut cluster = Cluster::start(1);
    (0..5).for_each(|n| _ = number(&cluster, &format!("SET key-{n} value-{n}"), "version"));
    stop(&mut cluster);
    let (data, config) = (cluster.data(1), cluster.config(1));
    let mut files = fs::read_dir(&data).unwrap().map(|file| file.unwrap().path());
    let segment =
        files.find(|path| path.file_name().unwrap().to_string_lossy().starts_with("segment-")).unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    let at = bytes.windows(7).position(|window| window == b"value-3").unwrap();
    bytes[at] ^= 1;
    fs::write(&segment, bytes).unwrap();

    let (code, why) = refused(&["serve", "--config", config.to_str().unwrap()]);
    assert!(code == 4 && why.contains("raft-kv recover"), "{why}");
    assert!(said(&["recover", data.to_str().unwrap(), "--yes"]).contains("this disk was damaged"));
    start(&mut cluster);
    assert_eq!([2, 3].map(|n| cluster.command(1, &format!("GET key-{n}")).status), [200, 404]);
}

#[test]
fn a_backup_goes_through_pipes() {
    let cluster = Cluster::start(1);
    number(&cluster, "SET k v", "version");
    let node = cluster.address(1).to_string();
    for (place, data) in [("-", "first"), ("/dev/stdout", "second"), ("/dev/fd/1", "third")] {
        let mut backup = Command::new(PROGRAM);
        let backup = backup
            .args(["backup", place, "--node", &node])
            .current_dir(cluster.directory.path())
            .output()
            .unwrap();
        assert!(
            backup.status.success() && String::from_utf8_lossy(&backup.stderr).contains("1 keys"),
            "{backup:?}"
        );
        let mut restore = Command::new(PROGRAM);
        restore.args(["restore", "-", "--data", data]).current_dir(cluster.directory.path());
        let mut restore = restore.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        restore.stdin.take().unwrap().write_all(&backup.stdout).unwrap();
        assert!(String::from_utf8_lossy(&restore.wait_with_output().unwrap().stdout).contains("1 keys"));
    }
    assert!(!cluster.directory.path().join("-").exists());
    assert!(run(&["backup", "/dev/null", "--node", &node]).status.success());
}

#[test]
fn a_backup_that_is_ended_leaves_no_file() {
    let (folder, silent) = (tempfile::tempdir().unwrap(), TcpListener::bind("127.0.0.1:0").unwrap());
    let mut backup = Command::new(PROGRAM);
    backup
        .args(["backup", "saved", "--node", &silent.local_addr().unwrap().to_string()])
        .current_dir(folder.path());
    let mut backup = backup.spawn().unwrap();
    let _asked = silent.accept().unwrap();
    backup.kill().unwrap();
    backup.wait().unwrap();
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn a_directory_of_which_nothing_would_be_kept_is_refused_and_stays() {
    let mut cluster = Cluster::start(1);
    number(&cluster, "SET k v", "version");
    stop(&mut cluster);
    let data = cluster.data(1);
    let mut files = fs::read_dir(&data).unwrap().map(|file| file.unwrap().path());
    let segment =
        files.find(|path| path.file_name().unwrap().to_string_lossy().starts_with("segment-")).unwrap();
    let mut bytes = fs::read(&segment).unwrap();
    bytes[1_024 + 60] ^= 1;
    fs::write(&segment, &bytes).unwrap();
    let output = run(&["recover", data.to_str().unwrap(), "--yes"]);
    let (said, why) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert!(said.contains("kept: NOTHING") && why.contains("restore a backup"), "{said}{why}");
    assert!(output.status.code() == Some(4) && fs::read(&segment).unwrap() == bytes);
}

#[test]
fn no_newcomer_starts_where_a_restore_has_only_begun() {
    let cluster = Cluster::unfounded(1);
    let data = cluster.directory.path().join("begun");
    std::os::unix::fs::DirBuilderExt::mode(&mut fs::DirBuilder::new(), 0o700).create(&data).unwrap();
    fs::write(data.join("unfinished-restore"), "").unwrap();
    let (http, raft) = (cluster.address(1).to_string(), format!("127.0.0.1:{}", cluster.raft[0]));
    let (code, why) =
        refused(&["serve", "--id", "1", "--data", data.to_str().unwrap(), "--http", &http, "--raft", &raft]);
    assert!(code == 4 && why.contains("repeat it (raft-kv restore"), "{code}: {why}");
}

/// Runs the program with at most this much memory for data.
fn run_within(mib: u64, arguments: &[&str]) -> std::process::Output {
    let script = format!("ulimit -d {} && exec \"$@\"", mib << 10);
    let mut command = Command::new("sh");
    command
        .args(["-c", &script, "-", PROGRAM])
        .args(arguments)
        .env("TOKIO_WORKER_THREADS", "1")
        .output()
        .unwrap()
}

#[test]
fn a_backup_needs_little_memory_and_a_restore_that_of_one_store() {
    let cluster = Cluster::start(1);
    for key in 0..80 {
        assert_eq!(cluster.command(1, &format!("SET {key} {}", "x".repeat(500_000))).status, 200);
    }
    let (saved, node) = (cluster.path("saved"), cluster.address(1).to_string());
    let piped = run_within(32, &["backup", "-", "--node", &node]);
    assert!(run_within(32, &["backup", &saved, "--node", &node]).status.success());
    assert!(piped.status.success() && piped.stdout == fs::read(&saved).unwrap());
    assert!(run_within(64, &["restore", &saved, "--data", &cluster.path("new")]).status.success());
    let endless = run_within(64, &["restore", "/dev/zero", "--data", &cluster.path("none")]);
    assert!(String::from_utf8_lossy(&endless.stderr).contains("no backup"), "{endless:?}");
}

#[test]
fn a_long_backup_that_breaks_off_begins_again_only_in_a_file() {
    let (cluster, dying) = (Cluster::start(1), TcpListener::bind("127.0.0.1:0").unwrap());
    let nodes = format!("{},{}", dying.local_addr().unwrap(), cluster.address(1));
    let server = std::thread::spawn(move || {
        let head = r#"{"raft-kv-backup":1,"cluster":"c","term":1,"index":9}"#;
        let pair = format!("{{\"key\":\"k\",\"value\":\"{}\",\"version\":1}}\n", "x".repeat(1_000_000));
        for mut stream in dying.incoming().take(2).map(Result::unwrap) {
            assert!(stream.read(&mut [0; 1_024]).unwrap() > 0);
            stream
                .write_all(format!("HTTP/1.1 200 OK\r\n\r\n{head}\n{}", pair.repeat(6)).as_bytes())
                .unwrap();
        }
    });
    let folder = tempfile::tempdir().unwrap();
    let saved = folder.path().join("saved");
    assert!(said(&["backup", saved.to_str().unwrap(), "--node", &nodes]).contains(" 0 keys"));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
    assert_eq!(fs::read_to_string(saved).unwrap().lines().count(), 2);
    assert!(refused(&["backup", "/dev/null", "--node", &nodes]).1.contains("discard the output"));
    server.join().unwrap();
}

#[test]
fn a_lost_version_stays_lost_through_further_restores() {
    let mut cluster = Cluster::start(1);
    let (node, raft) = (cluster.address(1).to_string(), format!("127.0.0.1:{}", cluster.raft[0]));
    let kept = number(&cluster, "SET k kept", "version");
    said(&["backup", &cluster.path("backup-0"), "--node", &node]);
    let lost = number(&cluster, "SET k lost", "version");
    stop(&mut cluster);
    // No key changes between the restores, and the backups come from a directory and from a node in turn.
    for round in 0..3 {
        let [backup, data, next] = [("backup", round), ("data", round), ("backup", round + 1)]
            .map(|(name, n)| cluster.path(&format!("{name}-{n}")));
        said(&["restore", &backup, "--data", &data, "--raft", &raft]);
        cluster.launch_with(1, &["--id=1", "--data", &data, "--raft", &raft, "--http", &node]);
        cluster.wait_ready(1);
        let read = |version| cluster.ask(1, "GET", &format!("/key/k?min_version={version}"), "").status;
        assert_eq!([kept, lost].map(read), [200, 410], "round {round}");
        if round == 1 {
            said(&["backup", &next, "--node", &node]);
        }
        stop(&mut cluster);
        if round == 0 {
            said(&["backup", &next, "--data", &data]);
        }
    }
}

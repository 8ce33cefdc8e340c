//! The printed advice on the disaster paths and the runbook work word for word, with a token, a secret, and a space in the paths.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::support::cluster::{Cluster, PROGRAM, TOKEN, eventually, json_of, refused, run, said};
use crate::support::damage::damage_log;
use crate::support::namespaces::{self, skipped, succeeds};

/// The first command with this subcommand in a text. It ends at a semicolon or at the end of its line.
fn command_in(text: &str, subcommand: &str) -> String {
    let start =
        text.find(&format!("{PROGRAM} {subcommand}")).unwrap_or_else(|| panic!("no {subcommand} in {text}"));
    text[start..].split([';', '\n']).next().unwrap().to_owned()
}

fn shell(command: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec {command}")]);
    shell
}

/// Runs such a command in a shell, and returns its output.
pub(crate) fn follow(text: &str, subcommand: &str) -> String {
    let output = shell(&command_in(text, subcommand)).output().unwrap();
    assert!(output.status.success(), "{subcommand} of {text}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Three nodes with a token, and the key `k`.
pub(crate) struct Guarded {
    pub(crate) cluster: Cluster,
    token: String,
}

impl Guarded {
    pub(crate) fn start() -> Guarded {
        let mut cluster = Cluster::init(3);
        let token = cluster.directory.write("the token", TOKEN).display().to_string();
        cluster.directory.write("token", TOKEN);
        for config in (1..=3).map(|id| cluster.config(id)) {
            let own = "token_file = \"the token\"\nelection_timeout_ms = 1000\n";
            fs::write(&config, String::from(own) + &fs::read_to_string(&config).unwrap()).unwrap();
        }
        cluster.launch_all();
        let guarded = Guarded { cluster, token };
        for value in ["first", "second", "kept", "kept"] {
            guarded.call(1, &["put", "k", value]).unwrap();
        }
        guarded
    }

    /// Runs a client's command at a node. The error has all that it prints.
    pub(crate) fn call(&self, id: usize, words: &[&str]) -> Result<String, String> {
        let output =
            run(&[words, &["--node", &self.cluster.address(id).to_string(), "--token-file", &self.token]]
                .concat());
        let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        if output.status.success() { Ok(out) } else { Err(out + &err) }
    }

    fn refusal(&self, id: usize, words: &[&str], says: &str) -> String {
        eventually(says, || self.call(id, words).err().filter(|why| why.contains(says)))
    }

    fn restart_empty(&mut self, id: usize) {
        self.cluster.wipe(id);
        self.cluster.launch_and_wait(id);
    }

    /// All three nodes are voters of one cluster, and have the key.
    pub(crate) fn assert_whole(&self) {
        for id in 1..=3 {
            self.cluster.wait_ready(id);
            assert_eq!(self.call(id, &["get", "k"]).unwrap(), "kept\n");
        }
        let members = self.call(1, &["members"]).unwrap();
        assert_eq!((members.matches("voter").count(), members.lines().count()), (2, 4), "{members}");
        self.call(1, &["status"]).unwrap();
    }
}

#[test]
fn a_lost_directory_is_replaced_by_the_advice_of_the_node_of_status_and_of_add() {
    let mut guarded = Guarded::start();
    let third = guarded.cluster.address(3).to_string();
    let advisers: [(usize, &[&str], &str); 3] = [
        (3, &["get", "k"], "no cluster yet"),
        (1, &["status"], "empty data directory"),
        (1, &["add", &third], "another node 3"),
    ];
    for (id, words, says) in advisers {
        guarded.cluster.stop(3);
        guarded.restart_empty(3);
        follow(&guarded.refusal(id, words, says), "replace");
        guarded.assert_whole();
    }
}

#[test]
fn a_removed_node_comes_back_by_its_own_advice() {
    let guarded = Guarded::start();
    guarded.call(1, &["remove", "3"]).unwrap();
    follow(&guarded.refusal(3, &["get", "k"], "was removed"), "add");
    guarded.assert_whole();
}

#[test]
fn a_damaged_last_survivor_leads_the_way_to_a_whole_cluster() {
    let mut guarded = Guarded::start();
    guarded.call(1, &["put", "later", "is-lost"]).unwrap();
    guarded.call(1, &["put", "last", "is-lost-too"]).unwrap();
    (1..=3).for_each(|id| guarded.cluster.kill(id));
    damage_log(&guarded.cluster.data(1), "is-lost");
    let (code, why) = refused(&["journal", "verify", &guarded.cluster.path("node-1")]);
    assert!(
        code == 4 && why.contains("start the node as usual") && why.contains("Otherwise do not start it"),
        "{why}"
    );
    guarded.cluster.launch_and_wait(1);
    let advice = guarded.refusal(1, &["backup", "--stale", "-"], "was damaged");
    guarded.cluster.stop(1);
    let done = follow(&follow(&advice, "recover"), "recover");
    guarded.cluster.launch(1);
    guarded.cluster.wait_ready(1);

    [2, 3].into_iter().for_each(|id| guarded.restart_empty(id));
    let [first, second, third] = [1, 2, 3].map(|id| guarded.cluster.address(id).to_string());
    let nodes = format!("{first} --token-file '{}'", guarded.token);
    follow(&done.replace("NEW-NODE", &second).replace("THIS-NODE", &nodes), "add");
    // The old members are gone, so there is none to replace.
    assert_eq!(
        run(&["replace", &third, "--node", &first, "--token-file", &guarded.token]).status.code(),
        Some(9)
    );
    follow(&guarded.refusal(1, &["replace", &third], "no member has the number"), "add");
    guarded.assert_whole();
}

#[test]
fn the_commands_that_restore_prints_work_and_so_does_the_cure_for_an_old_secret() {
    let mut guarded = Guarded::start();
    let saved = guarded.cluster.path("saved");
    guarded.call(2, &["backup", &saved]).unwrap();
    let Guarded { cluster, token } = &mut guarded;
    (1..=3).for_each(|id| cluster.kill(id));
    let (data, [first, second, third]) =
        (cluster.path("new data"), [1, 2, 3].map(|id| cluster.address(id).to_string()));
    let [raft_1, raft_2] = [0, 1].map(|at| format!("127.0.0.1:{}", cluster.raft[at]));
    let advice = said(&[
        "restore",
        &saved,
        "--data",
        &data,
        "--raft",
        &raft_1,
        "--http",
        &first,
        "--token-file",
        token,
    ]);
    cluster.launch_command(1, shell(&command_in(&advice, "serve")));
    cluster.wait_ready(1);

    let filled = advice.replace("NEW-ID", "2").replace("NEW-DIRECTORY", &cluster.path("new-2"));
    let filled = filled.replace("NEW-RAFT", &raft_2).replace("NEW-HTTP", &second);
    cluster.launch_command(2, shell(&command_in(&filled, "serve --id 2")));
    eventually("it listens", || cluster.try_ask(2, "GET", "/livez"));
    follow(&filled, "add");

    // Node 3 starts with its old configuration.
    guarded.restart_empty(3);
    let why = guarded.refusal(1, &["add", &third], "another cluster number");
    let (line, config) = (&why[why.find("cluster = ").unwrap()..], guarded.cluster.config(3));
    assert!(advice.contains(line), "{why}");
    let text = fs::read_to_string(&config).unwrap();
    fs::write(&config, text.replace(text.lines().find(|old| old.starts_with("cluster = ")).unwrap(), line))
        .unwrap();
    guarded.cluster.stop(3);
    guarded.cluster.launch_and_wait(3);
    guarded.refusal(1, &["add", &third], "the file cluster-secret of its data directory");
    fs::copy(format!("{data}/cluster-secret"), guarded.cluster.path("cluster-secret")).unwrap();
    guarded.cluster.stop(3);
    guarded.cluster.launch_and_wait(3);
    guarded.call(1, &["add", &third]).unwrap();
    guarded.assert_whole();
}

#[test]
fn a_joiner_that_has_lost_all_is_sent_to_the_backup() {
    let mut guarded = Guarded::start();
    guarded.cluster.stop(3);
    guarded.restart_empty(3);
    guarded.call(1, &["replace", &guarded.cluster.address(3).to_string()]).unwrap();
    guarded.call(3, &["put", "k", "later"]).unwrap();
    (1..=3).for_each(|id| guarded.cluster.stop(id));
    damage_log(&guarded.cluster.data(3), "first");
    let (code, why) = refused(&["recover", &guarded.cluster.path("node-3")]);
    assert!(code == 4 && why.contains("damaged") && why.contains("restore a backup"), "{why}");
}

#[test]
fn commands_that_change_nothing_work_on_a_read_only_mount() {
    if !namespaces::enter(&["--mount"], "a read-only mount") {
        return;
    }
    let mut cluster = Cluster::init(1);
    let [root, data, recording, saved] = ["", "node-1", "recording", "saved"].map(|name| cluster.path(name));
    cluster.newer[0] = vec![format!("--record={recording}")];
    cluster.launch_all();
    said(&["backup", &saved, "--node", &cluster.all_nodes()]);
    assert!(succeeds(&["mount", "--bind", "-o", "ro", &root, &root]));
    for command in [&["journal", "verify", &data][..], &["recover", &data]] {
        let (code, why) = refused(command);
        assert!(code == 4 && (why.contains("serves") || why.contains("another process")), "{why}");
    }
    cluster.stop(1);
    assert_eq!(json_of(&["journal", "verify", &data])["ok"], true);
    assert_eq!(json_of(&["recover", &data])["done"], false);
    said(&["replay", &recording]);
    let elsewhere = tempfile::tempdir().unwrap();
    said(&["restore", &saved, "--data", elsewhere.path().to_str().unwrap()]);
    let (_, why) = refused(&["recover", &data, "--yes"]);
    assert!(why.contains("mount the file system for writing"), "{why}");
    assert!(succeeds(&["umount", &root]));
}

#[test]
fn a_backup_goes_on_at_the_next_node_if_one_dies_during_the_download() {
    let (cluster, dying) = (Cluster::start(1), TcpListener::bind("127.0.0.1:0").unwrap());
    let nodes = format!("{},{}", dying.local_addr().unwrap(), cluster.address(1));
    let server = std::thread::spawn(move || {
        let (mut stream, _) = dying.accept().unwrap();
        assert!(stream.read(&mut [0; 1_024]).unwrap() > 0);
        stream.write_all(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n5\r\n{\"raf\r\n").unwrap();
    });
    cluster.command(1, "SET k v");
    assert_eq!(json_of(&["backup", &cluster.path("saved"), "--node", &nodes])["keys"], 1);
    server.join().unwrap();
}

/// A shell and the nodes that it has started, until this is dropped.
pub(crate) struct Session(Child);

impl Drop for Session {
    fn drop(&mut self) {
        succeeds(&["kill", "-KILL", "--", &format!("-{}", self.0.id())]);
        let _ = self.0.wait();
    }
}

/// Runs the commands below these headings of the runbook, in the directory and with the addresses of the cluster.
pub(crate) fn run_runbook(cluster: &Cluster, headings: &[&str]) -> Session {
    let page =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/how-to/runbook.md")).unwrap();
    let mut script = String::new();
    for heading in ["# raft-kv runbook"].iter().chain(headings) {
        let section = page.split_once(&format!("{heading}\n")).unwrap().1.split("\n#").next().unwrap();
        script.extend(section.split("```sh\n").skip(1).map(|block| block.split("```").next().unwrap()));
    }
    for id in 1..=3 {
        script = script.replace(&format!("10.0.0.{id}:8001"), &cluster.address(id).to_string());
        script = script.replace(&format!("10.0.0.{id}:7001"), &format!("127.0.0.1:{}", cluster.raft[id - 1]));
    }
    let path =
        format!("{}:{}", Path::new(PROGRAM).parent().unwrap().display(), std::env::var("PATH").unwrap());
    let mut shell = Command::new("bash");
    shell
        .args(["-e", "-o", "pipefail", "-c", &script])
        .env("PATH", path)
        .current_dir(cluster.directory.path());
    let log = fs::File::create(cluster.path("runbook.log")).unwrap();
    shell.process_group(0).stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
    let mut session = Session(shell.spawn().unwrap());
    let status = eventually("the commands end", || session.0.try_wait().unwrap());
    assert!(status.success(), "{script}\n{}", fs::read_to_string(cluster.path("runbook.log")).unwrap());
    session
}

#[test]
fn the_runbook_restores_three_nodes() {
    if !succeeds(&["jq", "--version"]) {
        return skipped("the restore of the runbook: jq is not installed");
    }
    let mut guarded = Guarded::start();
    run_runbook(&guarded.cluster, &["### Take a backup"]);
    guarded.call(1, &["put", "k", "after the backup"]).unwrap();
    (1..=3).for_each(|id| guarded.cluster.stop(id));
    let _nodes = run_runbook(&guarded.cluster, &["## Restore a backup", "### Add the other nodes"]);
    guarded.assert_whole();
}

#[test]
fn the_runbook_replaces_a_member_and_rebuilds_a_cluster_from_one_survivor() {
    let mut guarded = Guarded::start();
    guarded.cluster.kill(3);
    fs::remove_dir_all(guarded.cluster.data(3)).unwrap();
    let third = run_runbook(&guarded.cluster, &["## A member is down"]);
    guarded.assert_whole();
    guarded.call(1, &["put", "some-large-key", "v"]).unwrap();
    run_runbook(&guarded.cluster, &["## Always look first", "## A disk is full"]);

    drop(third);
    [1, 2].into_iter().for_each(|id| guarded.cluster.kill(id));
    eventually("node 3 has ended", || guarded.cluster.try_ask(3, "GET", "/livez").is_none().then_some(()));
    [2, 3].into_iter().for_each(|id| fs::remove_dir_all(guarded.cluster.data(id)).unwrap());
    let _nodes =
        run_runbook(&guarded.cluster, &["### Make the survivor the only member", "### Add the other nodes"]);
    guarded.assert_whole();
}

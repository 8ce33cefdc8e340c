//! Nothing beside the data kills a node or keeps it down: its log, its names, its volume, its supervisor, its clients.

use std::fs;
use std::io::Write;
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use crate::support::cluster::{Cluster, Directory, PROGRAM, TOKEN, eventually, http, said};
use crate::support::namespaces;

/// Starts node 1 by a script, in which `"$@"` is the node.
fn launch_by(cluster: &mut Cluster, script: &str) {
    let mut command = Command::new("sh");
    command
        .current_dir(cluster.directory.path())
        .args(["-c", script, "sh", PROGRAM, "serve", "--config"])
        .arg(cluster.config(1));
    cluster.launch_command(1, command);
}

#[test]
fn a_log_that_cant_be_written_stops_nothing() {
    let mut cluster = Cluster::init(1);
    let scripts = [
        "exec \"$@\" 2>/dev/full",
        "exec \"$@\" --log-file /dev/full",
        // A pipe that is full, and that nobody reads.
        "mkfifo pipe && exec 3<>pipe && { timeout 0.5 cat /dev/zero >&3; exec \"$@\" 2>&3; }",
    ];
    for script in scripts {
        launch_by(&mut cluster, script);
        cluster.wait_ready(1);
        assert_eq!(cluster.command(1, "INCR n").status, 200, "{script}");
        cluster.terminate(1);
        assert_eq!(cluster.wait_end(1), Some(0), "{script}");
    }
}

#[test]
fn a_node_waits_for_its_own_name() {
    if !namespaces::enter(&["--mount"], "a name that comes late") {
        return;
    }
    let mut cluster = Cluster::init(1);
    let hosts = cluster.directory.write("hosts", "");
    // Unknown names are asked of nobody.
    let mounts = "mount --bind hosts /etc/hosts && echo 'hosts: files' >switch && mount --bind switch /etc/nsswitch.conf";
    let script = format!("{mounts} && exec \"$@\" --raft late.test:{}", cluster.raft[0]);
    launch_by(&mut cluster, &script);
    eventually("it says what it waits for", || cluster.log(1).contains("looked up again").then_some(()));
    fs::write(hosts, "127.0.0.1 late.test\n").unwrap();
    cluster.wait_ready(1);
}

#[test]
fn the_root_of_a_new_volume_is_an_empty_directory_and_backups_are_private() {
    let mut cluster = Cluster::unfounded(2);
    let at = |name: &str| cluster.directory.path().join(name).to_str().unwrap().to_owned();
    let (volumes, backup) = ([at("one"), at("two")], at("backup"));
    for (id, volume) in (1..).zip(&volumes) {
        for name in ["lost+found", ".snapshot", ".zfs"] {
            fs::create_dir_all(format!("{volume}/{name}")).unwrap();
        }
        fs::write(format!("{volume}/.DS_Store"), "").unwrap();
        let (http, raft) = (cluster.address(id).to_string(), format!("127.0.0.1:{}", cluster.raft[id - 1]));
        if id == 2 {
            said(&["backup", &backup, "--node", &cluster.address(1).to_string()]);
            said(&["restore", &backup, "--data", volume, "--raft", &raft]);
        }
        cluster.launch_with(id, &["--id", "1", "--data", volume, "--http", &http, "--raft", &raft]);
        eventually("it listens", || cluster.try_ask(id, "GET", "/livez"));
        cluster.ask(id, "POST", "/setup", "");
        cluster.wait_ready(id);
        assert_eq!(cluster.command(id, "INCR n").json()["value"], id.to_string());
    }
    assert_eq!(fs::metadata(&backup).unwrap().permissions().mode() & 0o777, 0o600);
    assert!(!fs::exists(format!("{}/.part", volumes[1])).unwrap());
}

/// Does what systemd does for the unit, but for its sandbox.
#[cfg(target_os = "linux")]
#[test]
fn the_unit_starts_a_node_with_its_secret_and_token() {
    use std::os::linux::net::SocketAddrExt;
    use std::os::unix::net::{SocketAddr, UnixDatagram};

    let unit = include_str!("../deploy/raft-kv.service").replace("\\\n", " ");
    let (mut cluster, credentials) = (Cluster::init(1), Directory::new());
    cluster.directory.write("token", TOKEN);
    fs::copy(cluster.config(1), cluster.directory.path().join("node.toml")).unwrap();
    for credential in unit.lines().filter_map(|line| line.strip_prefix("LoadCredential=")) {
        let (name, source) = credential.split_once(":/etc/raft-kv/").unwrap();
        let copy = credentials.path().join(name);
        fs::copy(cluster.directory.path().join(source), &copy).unwrap();
        fs::set_permissions(copy, fs::Permissions::from_mode(0o440)).unwrap();
    }
    let name = format!("raft-kv-test-{}", std::process::id());
    let supervisor = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();
    supervisor.set_read_timeout(Some(std::time::Duration::from_secs(30))).unwrap();
    let flags = unit.lines().find_map(|line| line.strip_prefix("ExecStart=/usr/local/bin/raft-kv")).unwrap();
    let mut command = Command::new("sh");
    command.args(["-c", &format!("exec \"$0\" {flags}"), PROGRAM]).env("NOTIFY_SOCKET", format!("@{name}"));
    command.env("CREDENTIALS_DIRECTORY", credentials.path()).env("STATE_DIRECTORY", cluster.data(1));
    cluster.launch_command(1, command);
    let mut told = [0; 8];
    supervisor.recv(&mut told).unwrap();
    assert_eq!(&told, b"READY=1\n");
    assert_eq!(cluster.command(1, "SET k v").status, 401);
    // As a page behind a proxy with TLS sends it.
    let headers = [
        ("Authorization", &*format!("bearer {TOKEN}")),
        ("Host", "kv.example"),
        ("Origin", "https://kv.example"),
    ];
    assert_eq!(http(cluster.address(1), "POST", "/command", &headers, "SET k v").status, 200);
    assert!(!cluster.log(1).contains("chmod"), "{}", cluster.log(1));
}

#[test]
fn livez_answers_while_all_connections_are_busy() {
    let mut cluster = Cluster::init(1);
    // That leaves 86 connections.
    launch_by(&mut cluster, "ulimit -n 300; exec \"$@\"");
    cluster.wait_ready(1);
    let begin = |_| {
        let mut stream = TcpStream::connect(cluster.address(1)).unwrap();
        stream
            .write_all(b"POST /command HTTP/1.1\r\nHost: localhost\r\nContent-Length: 9\r\n\r\nSET")
            .unwrap();
        stream
    };
    let mut busy = Vec::new();
    eventually("others are turned away", || {
        busy.extend((0..10).map(begin));
        cluster.try_ask(1, "GET", "/state").filter(|answer| answer.status == 503)
    });
    assert_eq!(cluster.ask(1, "GET", "/livez", "").status, 200);
    assert_eq!(cluster.ask(1, "GET", "/state", "").status, 503, "they are still busy");
}

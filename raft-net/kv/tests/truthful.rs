//! What is shown is true, and every command ends.

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::Value;

use crate::support::cluster::{Cluster, PROGRAM, eventually, free_ports, refused, run, said, try_http};
use crate::support::namespaces::{self, skipped, succeeds};

#[test]
fn a_node_that_moved_is_shown_where_it_is_and_a_stranger_at_its_address_is_not_taken_for_it() {
    let mut cluster = Cluster::start(3);
    let one = cluster.address(1).to_string();
    let third = || {
        serde_json::from_slice::<Value>(&run(&["status", "-o", "json", "--node", &one]).stdout).unwrap()[2]
            .clone()
    };
    cluster.kill(3);
    let mut stranger = Cluster::init(1);
    stranger.http[0] = cluster.http[2];
    stranger.newer[0] = vec![format!("--http={}", stranger.address(1))];
    stranger.launch_all();
    assert!(third()["state"].is_null(), "{}", third());

    let ports = free_ports(2);
    let text = std::fs::read_to_string(cluster.config(3)).unwrap();
    let moved = |text: String, from: u16, to: u16| text.replace(&format!(":{from}\""), &format!(":{to}\""));
    std::fs::write(
        cluster.config(3),
        moved(moved(text, cluster.http[2], ports[0]), cluster.raft[2], ports[1]),
    )
    .unwrap();
    cluster.http[2] = ports[0];
    cluster.launch(3);
    cluster.wait_ready(3);
    eventually("the others know its address", || (third()["state"]["id"] == 3).then_some(()));
    said(&["transfer", "3", "--node", &one]);
    said(&["transfer", "1", "--node", &one]);
}

#[test]
fn the_command_line_asks_the_next_node_after_an_answer_without_effect() {
    let cluster = Cluster::start(3);
    let leader = cluster.settled();
    let removed = leader % 3 + 1;
    said(&["remove", &removed.to_string(), "--node", &cluster.address(leader).to_string()]);
    eventually("it knows", || {
        cluster.ask(removed, "GET", "/readyz", "").body.contains("raft-kv add").then_some(())
    });
    let nodes = format!("http://{}/, {}", cluster.address(removed), cluster.address(leader));
    assert_eq!(said(&["put", "k", "v", "--node", &nodes]), "v\n");
    assert!(said(&["status", "--node", &nodes]).contains("leader"));
}

#[test]
fn the_longest_value_is_printed_and_an_output_that_fails_is_an_error() {
    let cluster = Cluster::start(1);
    let (node, value) = (cluster.address(1).to_string(), "x".repeat(1_000_000));
    for command in [format!("SET long {value}"), String::from("SET short v")] {
        assert_eq!(cluster.command(1, &command).status, 200);
    }
    let list = said(&["list", "--node", &node]);
    assert!(list.contains(&value) && list.len() < value.len() + 200);
    let data = cluster.directory.path().join("new").display().to_string();
    let commands: [&[&str]; 4] = [
        &["get", "short"],
        &["status"],
        &["watch", "--from", "0"],
        &["init", "node", "--id", "1", "--data", &data],
    ];
    for words in commands {
        let full = std::fs::File::create("/dev/full").unwrap();
        let ended =
            Command::new(PROGRAM).args(words).env("RAFT_KV_NODES", &node).stdout(full).output().unwrap();
        assert_eq!(ended.status.code(), Some(1), "{words:?}: {ended:?}");
    }
    assert!(refused(commands[3]).1.contains("its line is:\nmember "));
}

#[test]
fn a_change_of_the_members_ends_with_its_timeout() {
    let (cluster, mut newcomer) = (Cluster::start(1), Cluster::unfounded(1));
    let (data, http) = (newcomer.data(1).display().to_string(), newcomer.address(1).to_string());
    // It tells an address for its peers at which nobody listens, and can't send to IPv4.
    let listed = format!("2=127.0.0.1:{},{http}", newcomer.line[0]);
    let raft = format!("[::1]:{}", newcomer.raft[0]);
    if std::net::UdpSocket::bind(&raft).is_err() {
        return skipped("a newcomer that can't be reached: there is no IPv6");
    }
    newcomer.launch_with(1, &["--id", "2", "--data", &data, "--node", &listed, "--raft", &raft]);
    eventually("it listens", || newcomer.try_ask(1, "GET", "/livez"));
    let (code, why) = refused(&["add", &http, "--timeout", "2", "--node", &cluster.address(1).to_string()]);
    assert!(code == 8 && why.contains("no answer in 2s"), "{code}: {why}");
}

#[test]
fn writes_wait_for_the_end_of_a_handover() {
    let (cluster, is_over) = (Cluster::start(3), AtomicBool::new(false));
    let one = cluster.address(1).to_string();
    std::thread::scope(|scope| {
        let write = |id: usize| {
            let (node, is_over) = (cluster.address(id % 3 + 1), &is_over);
            scope.spawn(move || {
                let goes_on = |count: &u32| *count < 20_000 && !is_over.load(Ordering::SeqCst);
                let answers = (0..)
                    .take_while(goes_on)
                    .map(|_| try_http(node, "POST", "/command", &[], "INCR n").unwrap());
                answers.filter(|answer| answer.status == 503).collect::<Vec<_>>()
            })
        };
        let writers: Vec<_> = (0..6).map(write).collect();
        (0..6).for_each(|_| drop(said(&["transfer", "--node", &one])));
        is_over.store(true, Ordering::SeqCst);
        let refusals: Vec<_> = writers.into_iter().flat_map(|writer| writer.join().unwrap()).collect();
        assert!(refusals.is_empty(), "{refusals:?}");
    });
}

#[test]
fn a_small_mtu_is_told_with_the_setting_that_cures_it() {
    if !succeeds(&["ip", "-V"]) {
        return skipped("a small MTU: ip is not installed");
    }
    if !namespaces::enter(&["--net", "--mount"], "a small MTU") {
        return;
    }
    assert!(succeeds(&["ip", "link", "set", "lo", "mtu", "1100", "up"]));
    let mut cluster = Cluster::init(2);
    cluster.newer = vec![vec![String::from("--write-timeout-ms=500")]; 2];
    cluster.launch_all();
    let (leader, long) = (cluster.settled(), format!("SET k {}", "x".repeat(30_000)));
    assert_eq!(cluster.command(leader, &long).status, 504);
    assert!(cluster.log(leader).contains("lower datagram_bytes_max"), "{}", cluster.log(leader));
    (1..=2).for_each(|id| cluster.kill(id));
    cluster.newer = vec![["--datagram-bytes-max=1052", "--window-kib=4096"].map(String::from).to_vec(); 2];
    cluster.launch_all();
    assert_eq!(cluster.command(1, &long).status, 200);
}

#[test]
fn a_firewall_that_rejects_unknown_ports_does_not_shorten_the_election_timeout() {
    if !succeeds(&["nft", "--version"]) || !succeeds(&["ip", "-V"]) {
        return skipped("a strict firewall: nft or ip is not installed");
    }
    if !namespaces::enter(&["--net", "--mount"], "a strict firewall") {
        return;
    }
    assert!(succeeds(&["ip", "link", "set", "lo", "up"]));
    let mut cluster = Cluster::init(3);
    cluster.election_timeout_ms = Some(3_000);
    let ports = cluster.raft.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");
    let rule = format!("udp dport {{ {ports} }} udp sport != {{ {ports} }} counter reject");
    let rules =
        format!("table ip t {{\n chain i {{\n type filter hook input priority 0;\n {rule}\n }}\n}}\n");
    assert!(succeeds(&["nft", "-f", cluster.directory.write("rules", &rules).to_str().unwrap()]));
    cluster.launch_all();
    let leader = cluster.settled();
    let term = |cluster: &Cluster| cluster.ask(leader % 3 + 1, "GET", "/state", "").json()["term"].as_u64();
    let before = term(&cluster);
    // The followers must first learn that the leader has no leases.
    std::thread::sleep(std::time::Duration::from_secs(1));
    cluster.signal(leader, "-STOP");
    std::thread::sleep(std::time::Duration::from_millis(700));
    cluster.signal(leader, "-CONT");
    assert_eq!((cluster.command(leader, "SET k v").status, term(&cluster)), (200, before));
    let counted = Command::new("nft").args(["list", "ruleset"]).output().unwrap().stdout;
    assert!(!String::from_utf8_lossy(&counted).contains("packets 0 "), "no probe was rejected");
}

//! A host for each node: a network namespace with a link to a bridge. The bridge is in a namespace of this test, and so are the test's clients
//! and its relay. Disks that the test mounts are gone with it too.
//!
//! ```text
//!   node 1   node 2   node 3        10.77.0.1, 10.77.0.2, ..
//!     |        |        |           a veth pair each: a cable that can be pulled
//!   ==+========+========+==  hub    nftables drops what is cut or lost
//!              |
//!     relay, clients                10.77.0.254
//! ```

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::Ipv4Addr;
use std::process::{Child, Command, Stdio};

pub(crate) use crate::support::namespaces::is_inside;
use crate::support::namespaces::{run_again, skipped, succeeds, unshare_to_mount};
use crate::support::relay::Relay;

/// The address of the bridge.
pub(crate) const HUB: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 254);

/// Runs the calling test again as a process with a network namespace of its own, and returns whether it succeeded. None if this is that
/// process already, or if there can't be one.
pub(crate) fn run_inside() -> Option<bool> {
    if is_inside() {
        return None;
    }
    let tools: [&[&str]; 3] = [&["ip", "-V"], &["nft", "--version"], &["nsenter", "--version"]];
    let missing: Vec<&str> = tools.iter().filter(|tool| !succeeds(tool)).map(|tool| tool[0]).collect();
    if !missing.is_empty() {
        skipped(&format!(
            "full disks and faults on real links: these commands are missing: {missing:?}; the relay does what it can"
        ));
        return None;
    }
    let Some(unshare) = unshare_to_mount(&["--net", "--mount"]) else {
        skipped(
            "full disks and faults on real links: this user may make no namespaces; the relay does what it can",
        );
        return None;
    };
    Some(run_again(&unshare))
}

pub(crate) fn address(id: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, id as u8)
}

/// The hosts, until they are dropped.
pub(crate) struct Hosts {
    /// Each keeps the namespace of a node while the node is down. They end when their standard input does.
    keepers: Vec<Child>,
    /// From whom to whom nothing passes.
    cut: BTreeSet<(usize, usize)>,
    /// Datagrams in a hundred that are lost between nodes that send directly.
    loss: u64,
}

impl Hosts {
    pub(crate) fn new(count: usize) -> Hosts {
        run("ip link set lo up");
        run("ip link add hub type bridge");
        run(&format!("ip address add {HUB}/24 dev hub"));
        run("ip link set hub up");
        let mut hosts = Hosts { keepers: Vec::new(), cut: BTreeSet::new(), loss: 0 };
        for id in 1..=count {
            let mut keeper = Command::new("unshare")
                .args(["--net", "sh", "-c", "echo made; exec cat"])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap();
            let mut line = String::new();
            BufReader::new(keeper.stdout.as_mut().unwrap()).read_line(&mut line).unwrap();
            assert_eq!(line, "made\n");
            run(&format!("ip link add node{id} type veth peer name eth0 netns {}", keeper.id()));
            run(&format!("ip link set node{id} master hub up"));
            hosts.keepers.push(keeper);
            hosts.run_at(id, "ip link set lo up");
            hosts.run_at(id, &format!("ip address add {}/24 dev eth0", address(id)));
            hosts.run_at(id, "ip link set eth0 up");
        }
        nft("add table bridge torture
             add counter bridge torture cut
             add counter bridge torture lost
             add chain bridge torture forward { type filter hook forward priority 0; }
             add chain bridge torture input { type filter hook input priority 0; }");
        hosts
    }

    /// The words before a command that is run at a node's host.
    pub(crate) fn enter(&self, id: usize) -> Vec<String> {
        let keeper = self.keepers[id - 1].id().to_string();
        ["nsenter", "--target", &keeper, "--net", "--"].map(String::from).to_vec()
    }

    /// Makes something, such as a socket, in the network of a host.
    #[cfg(target_os = "linux")]
    pub(crate) fn make_at<T: Send>(&self, id: usize, make: impl FnOnce() -> T + Send) -> T {
        let network = std::fs::File::open(format!("/proc/{}/ns/net", self.keepers[id - 1].id())).unwrap();
        let inside = || {
            rustix::thread::move_into_link_name_space(std::os::fd::AsFd::as_fd(&network), None).unwrap();
            make()
        };
        std::thread::scope(|scope| scope.spawn(inside).join().unwrap())
    }

    /// Takes a host's interface down, or up again. Its program gets errors when it sends.
    pub(crate) fn set_link(&self, id: usize, is_up: bool) {
        self.run_at(id, &format!("ip link set eth0 {}", if is_up { "up" } else { "down" }));
    }

    /// Cuts the way from some nodes to others, or connects it again.
    pub(crate) fn set_ways(&mut self, from: &[usize], to: &[usize], is_cut: bool, relay: &Relay) {
        for way in from.iter().flat_map(|from| to.iter().map(|to| (*from, *to))) {
            if is_cut {
                self.cut.insert(way)
            } else {
                self.cut.remove(&way)
            };
        }
        self.apply(relay);
    }

    pub(crate) fn set_loss(&mut self, percent: u64, relay: &Relay) {
        self.loss = percent;
        self.apply(relay);
    }

    /// Datagrams and segments that were cut, and datagrams that were lost.
    pub(crate) fn dropped(&self) -> (u64, u64) {
        let packets = |counter: &str| {
            let output = Command::new("nft").args(["list", "counter", "bridge", "torture", counter]).output();
            let text = String::from_utf8(output.unwrap().stdout).unwrap();
            let count = text.split_whitespace().skip_while(|word| *word != "packets").nth(1);
            count.and_then(|count| count.parse().ok()).unwrap_or_else(|| panic!("{text}"))
        };
        (packets("cut"), packets("lost"))
    }

    /// Replaces all rules at once.
    fn apply(&self, relay: &Relay) {
        let mut rules = String::from("flush table bridge torture\n");
        for (from, to) in &self.cut {
            let (source, target) = (address(*from), address(*to));
            rules += &format!(
                "add rule bridge torture forward ip saddr {source} ip daddr {target} counter name cut drop\n"
            );
            if let Some(port) = relay.port(*from, *to) {
                rules += &format!(
                    "add rule bridge torture input ip saddr {source} udp dport {port} counter name cut drop\n"
                );
            }
        }
        if self.loss > 0 {
            let loss = self.loss;
            rules += &format!(
                "add rule bridge torture forward ip protocol udp numgen random mod 100 < {loss} counter name lost drop\n"
            );
        }
        nft(&rules);
    }

    pub(crate) fn run_at(&self, id: usize, command: &str) {
        run(&format!("{} {command}", self.enter(id).join(" ")));
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for keeper in &mut self.keepers {
            let _ = keeper.kill();
            let _ = keeper.wait();
        }
    }
}

pub(crate) fn run(command: &str) {
    let words: Vec<&str> = command.split(' ').collect();
    let output = Command::new(words[0]).args(&words[1..]).output().unwrap();
    assert!(output.status.success(), "{command}: {}", String::from_utf8_lossy(&output.stderr));
}

fn nft(rules: &str) {
    let mut nft =
        Command::new("nft").args(["-f", "-"]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    nft.stdin.take().unwrap().write_all(rules.as_bytes()).unwrap();
    let output = nft.wait_with_output().unwrap();
    assert!(output.status.success(), "{rules}: {}", String::from_utf8_lossy(&output.stderr));
}

//! How long writes pause when the leader shuts down, and when it is killed. Three processes on loopback have the default settings, and
//! each writes through a `Client`, one command at a time.
//!
//! `cargo bench -p raft-net --bench stops -- [ROUNDS]`
#![allow(clippy::unwrap_used, reason = "a benchmark that can't go on fails there")]

use std::io::{BufRead, BufReader, Lines, Write, stdin};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use raft_net::secure::ClusterSecret;
use raft_net::transport::tls::{Pem, Tls};
use raft_net::{Node, NodeConfig, NodeId, RoleName};
use raft_net_support::certificates::name_of;
use raft_net_support::nodes::{Cluster, List};
use raft_net_support::transports::Over;
use raft_net_support::waiting::eventually;
use tokio::sync::watch;

fn main() {
    let arguments: Vec<String> = env::args().skip(1).filter(|argument| argument != "--bench").collect();
    if let [directory, id, addresses @ ..] = &arguments[..] {
        return tokio::runtime::Runtime::new().unwrap().block_on(serve(directory.as_ref(), id, addresses));
    }
    let rounds = arguments.first().map_or(15, |rounds| rounds.parse().expect("give a number of rounds"));
    println!(
        "the longest pause at a surviving member, in ms: the median of {rounds} rounds, and their range"
    );
    for over in [Over::Udp, Over::Tls] {
        let cluster = Cluster::initialised_over(over, 3);
        let mut members: Vec<Process> = (1..=3).map(|id| Process::start(&cluster, NodeId(id))).collect();
        for (name, is_killed) in [("shutdown", false), ("kill -9", true)] {
            let mut pauses: Vec<u64> =
                (0..rounds).map(|_| round(&cluster, &mut members, is_killed)).collect();
            pauses.sort_unstable();
            println!("{over:?} {name:<9} {} ({} to {})", pauses[rounds / 2], pauses[0], pauses[rounds - 1]);
        }
    }
}

fn round(cluster: &Cluster, members: &mut Vec<Process>, is_killed: bool) -> u64 {
    let pause = |members: &mut [Process]| members.iter_mut().map(|member| member.ask("pause")).max().unwrap();
    pause(members);
    thread::sleep(Duration::from_millis(500));
    let place = eventually("a leader", || members.iter_mut().position(|member| member.ask("leads") == 1));
    let mut leader = members.remove(place);
    pause(members);
    if is_killed {
        leader.child.kill().unwrap();
    }
    // This closes its input.
    leader.child.wait().unwrap();
    thread::sleep(Duration::from_millis(100));
    let longest = pause(members);
    members.push(Process::start(cluster, leader.id));
    longest
}

struct Process {
    id: NodeId,
    child: Child,
    answers: Lines<BufReader<ChildStdout>>,
}

impl Process {
    fn start(cluster: &Cluster, id: NodeId) -> Process {
        let directory = cluster.directory(id);
        let keep = |kind, text: &str| fs::write(directory.with_extension(kind), text).unwrap();
        keep("secret", &cluster.secrets.current.to_text());
        if let Some(authority) = &cluster.authority {
            let issued = authority.issue(&name_of(&directory));
            keep("ca", &authority.pem());
            keep("pem", &issued.certificate);
            keep("key", &issued.key);
        }
        let mut command = Command::new(env::current_exe().unwrap());
        command
            .arg(directory)
            .arg(id.0.to_string())
            .args(cluster.addresses.values().map(ToString::to_string));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Process { id, answers: BufReader::new(child.stdout.take().unwrap()).lines(), child }
    }

    fn ask(&mut self, question: &str) -> u64 {
        writeln!(self.child.stdin.as_mut().unwrap(), "{question}").unwrap();
        self.answers.next().expect("the member runs").unwrap().parse().unwrap()
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A member. It answers the lines of its input, and shuts down at their end.
async fn serve(directory: &Path, id: &str, addresses: &[String]) {
    let id: usize = id.parse().unwrap();
    let secret: ClusterSecret =
        fs::read_to_string(directory.with_extension("secret")).unwrap().parse().unwrap();
    let mut config = NodeConfig::new(
        directory.into(),
        NodeId(id as u64),
        addresses[id - 1].parse().unwrap(),
        secret.into(),
    );
    config.addresses = (1..).map(NodeId).zip(addresses.iter().map(|it| it.parse().unwrap())).collect();
    let node = match ["ca", "pem", "key"].map(|kind| Pem::read(directory.with_extension(kind))) {
        [Ok(ca), Ok(pem), Ok(key)] => {
            Node::start_on(config, List::default(), Tls::new(&ca, &pem, &key).unwrap()).await
        }
        _ => Node::start(config, List::default()).await,
    };
    let (node, longest) = (node.unwrap(), watch::Sender::new(Duration::ZERO));
    let (client, noted) = (node.client(), longest.clone());
    tokio::spawn(async move {
        let mut last = Instant::now();
        while client.propose(String::new()).await.is_ok() {
            noted.send_modify(|longest| *longest = last.elapsed().max(*longest));
            tokio::time::sleep(Duration::from_millis(1)).await;
            last = Instant::now();
        }
    });
    for question in stdin().lines() {
        if question.unwrap() == "leads" {
            println!("{}", u8::from(node.status().raft.role == RoleName::Leader));
        } else {
            let written = tokio::time::timeout(Duration::from_secs(30), longest.subscribe().changed()).await;
            written.expect("writes go on").unwrap();
            println!("{}", longest.send_replace(Duration::ZERO).as_millis());
        }
    }
    node.shutdown().await;
}

//! An embedded node in each of four processes, over TLS and without a secret. The test starts its own program for them, and gives them
//! orders as lines.
#![cfg(feature = "kv")]
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

use std::io::{BufRead, BufReader, Lines, Write, stdin};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;
use std::{env, fs};

use metrics_exporter_prometheus::PrometheusBuilder;
use raft_net::secure::ClusterSecret;
use raft_net::transport::tls::{Pem, Tls};
use raft_net::{Freshness, Index, Node, NodeConfig, NodeId, RoleName, directory};
use raft_net_support::certificates::{Authority, name_of};
use raft_net_support::nodes::{Cluster, List, STEADY_ELECTION_TIMEOUT, free_addresses};
use raft_net_support::waiting::eventually;

/// A member has its directory, its number and all addresses in this variable, a line for each.
const MEMBER: &str = "RAFT_TEST_MEMBER";
const ANSWER: &str = "answer: ";
const PATIENCE: Duration = Duration::from_secs(60);

#[test]
fn a_feed_goes_on_at_a_learner_with_a_new_certificate_after_the_leader_is_killed() {
    if let Ok(member) = env::var(MEMBER) {
        return tokio::runtime::Runtime::new().unwrap().block_on(serve(member.lines().collect()));
    }
    let (mut cluster, old, new) = (Cluster::initialised(3), Authority::new("old"), Authority::new("new"));
    let mut members: Vec<_> = (1..=3).map(|id| Process::start(&cluster, NodeId(id), &old)).collect();
    members[0].ask("write a");
    members[1].ask("write b");
    let both = old.pem() + &new.pem();
    for (trusted, issuer) in [(&both, &old), (&both, &new), (&new.pem(), &new)] {
        for (id, member) in (1..).zip(&mut members) {
            issue(&cluster.directory(NodeId(id)), trusted, issuer);
            member.ask("renew");
        }
    }

    let place = eventually("a leader", || members.iter_mut().position(|it| it.ask("leads") == "true"));
    let (mut leader, id, address) = (members.remove(place), NodeId(4), free_addresses(1)[0]);
    let record = leader.ask("record").parse().unwrap();
    let newcomer = directory::prepare(&cluster.directory(id), id, address, &record, &ClusterSecret::none());
    cluster.addresses.insert(id, address);
    let mut learner = Process::start(&cluster, id, &new);
    members[0].ask(&format!("add {}", newcomer.unwrap()));

    let mut position = String::from("1");
    let mut next = |member: &mut Process| {
        let fed = member.ask(&format!("feed {position}"));
        let (command, after) = fed.split_once(' ').unwrap();
        position = after.to_owned();
        command.to_owned()
    };
    assert_eq!(next(&mut leader), "a");
    drop(leader);
    let index = members[1].ask("write c");
    assert_eq!(learner.ask(&format!("read {index}")), "abc");
    assert_eq!([next(&mut learner), next(&mut members[0])], ["b", "c"]);
    assert_eq!(learner.ask("members"), "3 voters, 1 learner");
    let series = format!("raft_is_leader{{node=\"4\",cluster=\"{:016x}\"}} 0", record.cluster.0);
    assert!(learner.ask("metrics").lines().any(|line| line == series), "{}", learner.ask("metrics"));
}

fn issue(directory: &Path, trusted: &str, issuer: &Authority) {
    let issued = issuer.issue(&name_of(directory));
    for (kind, text) in [("ca", trusted), ("pem", &issued.certificate), ("key", &issued.key)] {
        fs::write(directory.with_extension(kind), text).unwrap();
    }
}

/// It is killed when this is dropped.
struct Process(Child, Lines<BufReader<ChildStdout>>);

impl Process {
    fn start(cluster: &Cluster, id: NodeId, issuer: &Authority) -> Process {
        issue(&cluster.directory(id), &issuer.pem(), issuer);
        let mut lines = vec![cluster.directory(id).display().to_string(), id.0.to_string()];
        lines.extend(cluster.addresses.values().map(ToString::to_string));
        let mut command = Command::new(env::current_exe().unwrap());
        command.arg("--nocapture").env(MEMBER, lines.join("\n"));
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let answers = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut process = Process(child, answers);
        // Then it has read its files.
        process.ask("leads");
        process
    }

    fn ask(&mut self, order: &str) -> String {
        writeln!(self.0.stdin.as_mut().unwrap(), "{order}").unwrap();
        let answer = self.1.find_map(|line| serde_json::from_str(line.unwrap().split_once(ANSWER)?.1).ok());
        answer.unwrap_or_else(|| panic!("a member has ended at `{order}`"))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

async fn serve(lines: Vec<&str>) {
    let (directory, id) = (Path::new(lines[0]), NodeId(lines[1].parse().unwrap()));
    let addresses = (1..).map(NodeId).zip(lines[2..].iter().map(|it| it.parse().unwrap()));
    let listen = lines[1 + id.0 as usize].parse().unwrap();
    let mut config = NodeConfig::new(directory.into(), id, listen, ClusterSecret::none().into());
    (config.addresses, config.replica.raft.election_timeout) = (addresses.collect(), STEADY_ELECTION_TIMEOUT);
    let metrics = PrometheusBuilder::new().install_recorder().unwrap();
    raft_net::label_all_clusters();
    let pem = |kind| Pem::read(directory.with_extension(kind)).unwrap();
    let tls = Tls::new(&pem("ca"), &pem("pem"), &pem("key")).unwrap();
    let node = Node::start_on(config, List::default(), tls.clone()).await.unwrap();
    let client = node.client().with_timeout(PATIENCE);
    let answer = async |order: &str| match order.split_once(' ').unwrap_or((order, "")) {
        ("write", text) => client.propose(text.into()).await.map(|_| node.applied().0.to_string()).unwrap(),
        ("read", index) => {
            client.read((), Freshness::After(Index(index.parse().unwrap()))).await.unwrap().concat()
        }
        ("feed", index) => {
            let mut feed = node.feed(Index(index.parse().unwrap()));
            let (_, command) = feed.next().await.unwrap();
            format!("{command} {}", feed.position().0)
        }
        ("add", record) => node.add_learner(&record.parse().unwrap()).await.map(|()| String::new()).unwrap(),
        ("renew", _) => tls.renew(&pem("ca"), &pem("pem"), &pem("key")).map(|()| String::new()).unwrap(),
        ("leads", _) => (node.status().raft.role == RoleName::Leader).to_string(),
        ("record", _) => node.record().await.unwrap().to_string(),
        ("members", _) => {
            let members = node.status().configuration;
            format!("{} voters, {} learner", members.voters.len(), members.learners.len())
        }
        ("metrics", _) => metrics.render(),
        _ => panic!("`{order}` is no order"),
    };
    for order in stdin().lines() {
        let answer = tokio::time::timeout(PATIENCE, answer(&order.unwrap())).await.unwrap();
        println!("{ANSWER}{}", serde_json::Value::from(answer));
    }
}

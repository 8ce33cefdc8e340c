//! Proof that the cluster's safety is broken is loud; what is merely strange is not.

use std::collections::BTreeMap;
use std::path::Path;

use raft_core::Term;
use raft_net_support::form::short_or_full;
use serde_json::Value;

use crate::impostor::Impostor;
use crate::support::cluster::{Cluster, eventually, run};
use crate::support::writers::Writers;

/// What a node says of the cluster's safety.
fn safety(cluster: &Cluster, id: usize) -> Vec<Value> {
    cluster.ask(id, "GET", "/state", "").json()["safety_broken"].as_array().unwrap().clone()
}

/// A metric of a node; none if it has no such line.
pub(crate) fn metric(cluster: &Cluster, id: usize, name: &str) -> Option<u64> {
    let metrics = cluster.ask(id, "GET", "/metrics", "").body;
    let line = metrics.lines().find(|line| line.starts_with("raft_") && line.contains(name))?;
    line.rsplit(' ').next()?.parse().ok()
}

fn status(cluster: &Cluster, id: usize) -> String {
    let output = run(&["status", "--node", &format!("127.0.0.1:{}", cluster.http[id - 1])]);
    String::from_utf8(output.stdout).unwrap()
}

/// Whether a log has an error that says so of a peer's message.
fn tells_as_an_error(log: &str, from: u64) -> bool {
    let from = format!("from={from} ");
    log.lines()
        .any(|line| line.contains(" ERROR ") && line.contains("safety is broken") && line.contains(&from))
}

fn copy(from: &Path, to: &Path) {
    std::fs::create_dir(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        std::fs::copy(entry.path(), to.join(entry.file_name())).unwrap();
    }
}

/// The mistake that people make: a data directory comes back from a backup, and with it a vote and entries are forgotten.
#[test]
fn a_restored_data_directory_is_noticed() {
    let mut cluster = Cluster::start(3);
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    let (data, backup) = (cluster.data(3), cluster.directory.path().join("backup"));
    cluster.kill(3);
    copy(&data, &backup);
    for _ in 0..2 {
        cluster.launch(3);
        cluster.wait_ready(3);
        cluster.kill(3);
    }
    assert_eq!(safety(&cluster, 1), [] as [Value; 0], "restarts are no news");
    assert!(!status(&cluster, 1).contains("SAFETY"));

    std::fs::remove_dir_all(&data).unwrap();
    std::fs::rename(&backup, &data).unwrap();
    cluster.launch(3);
    // The leader talks to it all the time, and so is the first to notice.
    let (id, proofs) = eventually("the old copy is noticed", || {
        [1, 2].map(|id| (id, safety(&cluster, id))).into_iter().find(|(_, proofs)| !proofs.is_empty())
    });
    assert_eq!(proofs.len(), 1, "{proofs:?}");
    assert_eq!((&proofs[0]["kind"], &proofs[0]["from"]), (&"boot_went_back".into(), &3.into()));
    let what = proofs[0]["what"].as_str().unwrap();
    assert!(what.contains("boot 2 after boot 3") && what.contains("old copy"), "{what}");
    assert!(metric(&cluster, id, "kind=\"boot_went_back\"") >= Some(1));
    assert_eq!(metric(&cluster, id, "safety_broken"), Some(1));
    assert!(tells_as_an_error(&cluster.log(id), 3), "{}", cluster.log(id));
    let text = status(&cluster, id);
    let told = format!("SAFETY IS BROKEN, says node {id}");
    assert!(text.contains(&told) && text.contains("stop writing"), "{text}");

    assert_eq!(run(&["status", "--node", &cluster.address(id).to_string()]).status.code(), Some(10));

    // It stays when its cause has gone.
    cluster.kill(3);
    assert_eq!(safety(&cluster, id).len(), 1);
}

#[test]
fn two_leaders_of_a_term_are_loud_and_a_misaddressed_message_is_not() {
    let mut cluster = Cluster::init(3);
    // Node 1 must not forget its first leader before the second one speaks. Impostors do not answer its rollback check, so it
    // follows nobody for the first two of these.
    cluster.election_timeout_ms = Some(4_000);
    cluster.launch(1);
    eventually("node 1 answers", || {
        std::net::TcpStream::connect(("127.0.0.1", cluster.http[0])).ok().map(drop)
    });
    let (mut second, mut third) = (Impostor::of(&cluster, 2, 1), Impostor::of(&cluster, 3, 1));
    let node = second.target;

    eventually("a message for somebody else is counted", || {
        second.lead(third.own, Term(5));
        metric(&cluster, 1, "kind=\"misaddressed\"").filter(|count| *count > 0)
    });
    assert_eq!(safety(&cluster, 1), [] as [Value; 0]);
    assert_eq!(metric(&cluster, 1, "safety_broken"), Some(0));
    assert!(!status(&cluster, 1).contains("SAFETY"));
    assert!(!cluster.log(1).contains("safety is broken"));

    eventually("node 1 follows one of them", || {
        second.lead(node, Term(5));
        cluster.log(1).contains("leader=2").then_some(())
    });
    let proofs = eventually("two leaders are noticed", || {
        second.lead(node, Term(5));
        third.lead(node, Term(5));
        Some(safety(&cluster, 1)).filter(|proofs| !proofs.is_empty())
    });
    assert_eq!(proofs[0]["kind"], "two_leaders");
    assert!(proofs[0]["what"].as_str().unwrap().starts_with("two leaders in t5"), "{proofs:?}");
    assert!(metric(&cluster, 1, "kind=\"two_leaders\"") >= Some(1));
    assert_eq!(metric(&cluster, 1, "safety_broken"), Some(1));
    assert!(status(&cluster, 1).contains("SAFETY IS BROKEN, says node 1: two leaders in t5"));
    assert!(tells_as_an_error(&cluster.log(1), 3), "{}", cluster.log(1));
}

/// People compare the digests of nodes that have applied the same, also while clients write.
#[test]
fn long_a_digest_belongs_to_the_applied_index_beside_it() {
    let cluster = Cluster::start(3);
    let writers = Writers::start(&cluster.http, 2);
    let (mut digests, mut compared) = (BTreeMap::new(), 0);
    for (asked, id) in (1..=3).cycle().take(100_000).enumerate() {
        // How often the nodes agree, and how often they have moved on, depends on the machine.
        if asked >= short_or_full(600, 6_000) && digests.len() > 100 && compared > 100 {
            break;
        }
        let state = cluster.ask(id, "GET", "/state", "").json();
        let (applied, digest) = (state["applied"].as_u64().unwrap(), state["digest"].to_string());
        if let Some(other) = digests.insert(applied, digest.clone()) {
            assert_eq!(digest, other, "at {applied}");
            compared += 1;
        }
    }
    writers.stop();
    assert!(digests.len() > 100 && compared > 100, "{compared} of {} compared", digests.len());
}

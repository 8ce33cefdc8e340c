//! What a member in wrong hands can do to the others, and how it is removed.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use bytes::Bytes;
use raft_core::message::{Message, SnapshotChunk};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Configuration, Index, LogId, Round, Term};

use crate::impostor::Impostor;
use crate::safety::metric;
use crate::support::cluster::{Cluster, eventually, run};

fn bytes_in(directory: &Path) -> u64 {
    std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().metadata().unwrap().len()).sum()
}

#[test]
fn impossible_messages_of_a_member_are_refused_and_touch_no_disk() {
    let mut cluster = Cluster::start(3);
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    cluster.kill(3);
    cluster.settled();
    let mut bad = Impostor::of(&cluster, 3, 1);
    let (own, node, other) = (bad.own, bad.target, Impostor::of(&cluster, 2, 1).own);
    let term = || cluster.ask(1, "GET", "/state", "").json()["term"].as_u64().unwrap();
    let before = bytes_in(&cluster.data(1));
    let snapshot = |length: u64| {
        let (last, configuration) =
            (LogId { term: Term(1), index: Index(1 << 20) }, Configuration::of_voters([own, node]));
        let snapshot = Box::new(SnapshotMeta { last, configuration, length, digest: 1 });
        let bytes = Bytes::from_static(b"x");
        Message::SnapshotChunk(SnapshotChunk {
            term: Term(term()),
            round: Round(1),
            snapshot,
            offset: 0,
            bytes,
        })
    };
    eventually("a term at the ceiling is refused", || {
        bad.lead(node, Term::MAX);
        metric(&cluster, 1, "kind=\"impossible_term\"").filter(|count| *count > 0)
    });
    eventually("a snapshot of 2^50 bytes is refused", || {
        bad.say(own, node, snapshot(1 << 50));
        metric(&cluster, 1, "kind=\"snapshot_too_large\"").filter(|count| *count > 0)
    });
    eventually("another member's name is refused", || {
        bad.say(other, node, snapshot(1));
        metric(&cluster, 1, "reason=\"wrong_sender\"").filter(|count| *count > 0)
    });
    assert_eq!(before, bytes_in(&cluster.data(1)));
    assert!(term() < 1_000, "a busy machine may see an election, and no more");
    assert_eq!(cluster.command(1, "GET k").json()["value"], "v");
}

/// Impostors that go on until this is dropped.
struct Disturbance(Arc<AtomicBool>, Vec<JoinHandle<()>>);

impl Disturbance {
    /// Node 3 opens one term after the other, says that it leads, and replicates nothing.
    fn of_node_3(cluster: &Cluster) -> Disturbance {
        let is_over = Arc::new(AtomicBool::new(false));
        let threads = [1, 2].map(|target| {
            let (mut bad, is_over) = (Impostor::of(cluster, 3, target), Arc::clone(&is_over));
            std::thread::spawn(move || {
                for term in (100..).step_by(100).take_while(|_| !is_over.load(Ordering::SeqCst)) {
                    bad.lead(bad.target, Term(term));
                    std::thread::sleep(Duration::from_millis(20));
                }
            })
        });
        Disturbance(is_over, threads.into())
    }
}

impl Drop for Disturbance {
    fn drop(&mut self) {
        self.0.store(true, Ordering::SeqCst);
        self.1.drain(..).for_each(|thread| drop(thread.join()));
    }
}

#[test]
fn a_member_that_keeps_the_others_from_working_is_removed_by_one_command() {
    let mut cluster = Cluster::start(3);
    cluster.kill(3);
    let disturbance = Disturbance::of_node_3(&cluster);
    eventually("it has its way", || {
        let state = cluster.ask(1, "GET", "/state", "").json();
        (state["leader"] == 3 && state["term"].as_u64() > Some(1_000)).then_some(())
    });
    assert_ne!(cluster.command(1, "SET k v").status, 200);
    let nodes = format!("127.0.0.1:{},127.0.0.1:{}", cluster.http[0], cluster.http[1]);
    let removed = run(&["remove", "3", "--shut-out", "--node", &nodes]);
    assert!(removed.status.success(), "{}", String::from_utf8_lossy(&removed.stderr));
    // It goes on, and nobody listens.
    for number in 0..20 {
        assert_eq!(cluster.command(1 + number % 2, "SET k v").status, 200);
    }
    assert_eq!(cluster.ask(2, "GET", "/members", "").json().as_array().unwrap().len(), 2);
    drop(disturbance);
}

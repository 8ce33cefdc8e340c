//! How long nobody can write when the leader stops, dies, is cut off or hands over; and restarts of all nodes under load, which no client
//! may notice that tries another node.
//!
//! ```sh
//! RAFT_TESTS=full RAFT_KV_DOWNTIME_ROUNDS=20 cargo test --release -p raft-net --test kv downtime -- \
//!   --nocapture
//! ```

use std::sync::atomic::Ordering;
use std::time::Duration;

use raft_net_support::form::short_or_full;

use crate::support::cluster::{Cluster, eventually, run};
use crate::support::relay::Relay;
use crate::support::writers::Writers;

const NODES: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disturbance {
    Transfer,
    Terminate,
    Kill,
    Isolate,
}

impl Disturbance {
    fn strike(self, cluster: &mut Cluster, relay: &Relay, leader: usize) {
        match self {
            Disturbance::Transfer => {
                eventually("it hands over", || {
                    (cluster.ask(leader, "POST", "/step-down", "").status != 503).then_some(())
                });
            }
            Disturbance::Terminate => {
                cluster.terminate(leader);
                assert_eq!(cluster.wait_end(leader), Some(0));
            }
            Disturbance::Kill => cluster.kill(leader),
            Disturbance::Isolate => relay.set_cut(leader, true),
        }
    }

    fn undo(self, cluster: &mut Cluster, relay: &Relay, leader: usize) {
        match self {
            Disturbance::Transfer => {}
            Disturbance::Terminate | Disturbance::Kill => cluster.launch(leader),
            Disturbance::Isolate => relay.set_cut(leader, false),
        }
        cluster.wait_ready(leader);
    }
}

#[test]
fn long_the_time_without_writes_is_short_whatever_happens_to_the_leader() {
    let rounds =
        std::env::var("RAFT_KV_DOWNTIME_ROUNDS").map_or(short_or_full(1, 2), |text| text.parse().unwrap());
    // The time before and after each disturbance.
    let calm = Duration::from_millis(short_or_full(100, 700));
    let mut cluster = Cluster::init(NODES).for_long_test();
    let relay = Relay::between(&cluster, 1);
    cluster.launch_all();
    let writers = Writers::start(&cluster.http, short_or_full(2, 6));
    println!("{:<10} {:>10} {:>10} {:>8}", "leader", "median ms", "worst ms", "unknown");
    for what in [Disturbance::Transfer, Disturbance::Terminate, Disturbance::Kill, Disturbance::Isolate] {
        let unknown = || writers.outcomes.unknown.load(Ordering::SeqCst);
        let (before, mut gaps) = (unknown(), Vec::new());
        for _ in 0..rounds {
            std::thread::sleep(calm);
            let leader = cluster.settled();
            writers.outcomes.take_longest_gap();
            what.strike(&mut cluster, &relay, leader);
            std::thread::sleep(calm);
            writers.wait_for(25);
            gaps.push(writers.outcomes.take_longest_gap());
            what.undo(&mut cluster, &relay, leader);
        }
        gaps.sort();
        let ms = |gap: Duration| gap.as_secs_f64() * 1_000.0;
        let (median, worst) = (ms(gaps[gaps.len() / 2]), ms(*gaps.last().unwrap()));
        println!("{what:<10?} {median:>10.1} {worst:>10.1} {:>8}", unknown() - before);
    }
    let outcomes = writers.stop();
    assert!(outcomes.written.load(Ordering::SeqCst) > 100);
    assert_eq!(*outcomes.failed.lock().unwrap(), Vec::<String>::new(), "a retry at another node cures all");
}

/// The documented procedure for a new secret is three rolling restarts.
#[test]
fn long_a_new_secret_comes_by_rolling_restarts_that_no_client_notices() {
    let mut cluster = Cluster::init(NODES).for_long_test();
    cluster.launch_all();
    let file = cluster.directory.path().join("cluster-secret");
    let new = cluster.directory.path().join("new-secret");
    assert!(run(&["init", "secret", new.to_str().unwrap()]).status.success());
    let read = |path| std::fs::read_to_string(path).unwrap().trim().to_owned();
    let (old, new) = (read(&file), read(&new));
    let writers = Writers::start(&cluster.http, short_or_full(2, 6));
    for secrets in [format!("{old}\n{new}\n"), format!("{new}\n{old}\n"), format!("{new}\n")] {
        std::fs::write(&file, secrets).unwrap();
        for id in 1..=NODES {
            cluster.terminate(id);
            assert_eq!(cluster.wait_end(id), Some(0), "{}", cluster.log(id));
            cluster.launch(id);
            cluster.wait_ready(id);
            writers.wait_for(1);
        }
    }
    let outcomes = writers.stop();
    let [written, repeated, unknown] =
        [&outcomes.written, &outcomes.repeated, &outcomes.unknown].map(|count| count.load(Ordering::SeqCst));
    println!("{written} writes in 9 restarts, {repeated} tries repeated, {unknown} of unknown outcome");
    assert_eq!(*outcomes.failed.lock().unwrap(), Vec::<String>::new());
    eventually("all know the new secret alone", || {
        (cluster.command(1, "SET k v").status == 200).then_some(())
    });
}

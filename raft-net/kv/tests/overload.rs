//! Many times the clients that a cluster can serve: what it admits is answered in time, what it does not admit is told so, and the leader
//! stays.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use raft_net_support::connection::Connection;
use raft_net_support::form::short_or_full;

use crate::support::cluster::{Cluster, allow_many_files, eventually};
use crate::support::gate;

/// Clients of each node, each with one command under way all the time. The cluster is busy with a tenth of them.
const CLIENTS: usize = 400;
/// With fewer commands done, a run proves nothing.
const DONE_MIN: usize = 1_000;
/// The longest time for an answer, whatever it is.
const LONGEST: Duration = Duration::from_secs(10);

fn memory_kib(pid: u32) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn long_too_many_clients_cost_neither_the_leader_nor_the_memory() {
    allow_many_files();
    gate::alone();
    let mut cluster = Cluster::init(3).for_long_test();
    cluster.launch_all();
    assert_eq!(cluster.command(1, "SET k v").status, 200);
    let commit = || cluster.ask(1, "GET", "/state", "").json()["commit"].as_u64().unwrap();
    let (half, first) = (Duration::from_secs(short_or_full(1, 3)), commit());
    let term = || cluster.ask(1, "GET", "/state", "").json()["term"].clone();
    let before = term();
    let is_over = Arc::new(AtomicBool::new(false));
    let all = Arc::new(Mutex::new(Vec::new()));
    let threads: Vec<_> = (0..3 * CLIENTS)
        .map(|number| {
            let (port, is_over, all) = (cluster.http[number % 3], Arc::clone(&is_over), Arc::clone(&all));
            let work = move || {
                let (mut connection, mut answers) = (Connection::open(port).unwrap(), Vec::new());
                let command = format!("SET key-{number} {}", "x".repeat(100));
                while !is_over.load(Ordering::SeqCst) {
                    let began = Instant::now();
                    let reply = connection.post("/command", &command).unwrap();
                    assert!(reply.status != 503 || reply.has_advice, "a 503 says when to come again");
                    answers.push((reply.status, began.elapsed()));
                }
                all.lock().unwrap().extend(answers);
            };
            std::thread::Builder::new().stack_size(256 << 10).spawn(work).unwrap()
        })
        .collect();
    std::thread::sleep(half);
    let early: Vec<u64> = (1..=3).map(|id| memory_kib(cluster.pid(id))).collect();
    std::thread::sleep(half);
    eventually("enough is done", || (commit() > first + DONE_MIN as u64).then_some(()));
    let late: Vec<u64> = (1..=3).map(|id| memory_kib(cluster.pid(id))).collect();
    is_over.store(true, Ordering::SeqCst);
    threads.into_iter().for_each(|thread| thread.join().unwrap());

    let mut answers = all.lock().unwrap().clone();
    let of = |status: u16| answers.iter().filter(|(other, _)| *other == status).count();
    let (done, refused) = (of(200), of(503));
    answers.sort_by_key(|(_, wait)| *wait);
    let at = |percent: usize| answers[(answers.len() - 1) * percent / 100].1;
    println!(
        "{done} done, {refused} refused; median {:?}, 99th percentile {:?}, longest {:?}",
        at(50),
        at(99),
        at(100)
    );
    println!("memory in KiB after half the time {early:?}, at the end {late:?}");
    assert_eq!(done + refused, answers.len(), "nothing else is answered");
    assert!(done > DONE_MIN && at(100) < LONGEST);
    assert_eq!(term(), before, "the leader stays");
    for (early, late) in early.iter().zip(&late) {
        assert!(*late < early + 64 * 1_024, "memory grows: {early} KiB, then {late}");
    }
    eventually("it is well at once", || (cluster.command(2, "GET k").status == 200).then_some(()));
}

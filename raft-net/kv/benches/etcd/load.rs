//! Loads. All clients run on one thread, which leaves the most of the machine to the servers.

use std::sync::mpsc;
use std::time::{Duration, Instant};

use raft_net_support::connection::Connection;
use tokio::sync::mpsc::unbounded_channel;
use tokio::task::JoinSet;

use crate::clients::{Client, Protocol};
use crate::clusters::Cluster;

const SPAN: Duration = Duration::from_millis(1_500);
/// Tries of a write after the leader's death, 10 ms apart.
const TRIES_MAX: usize = 3_000;

/// A closed loop: each client calls again when it has its answer. Returns the time of each call.
pub(crate) async fn closed(clients: Vec<Client>) -> Vec<Duration> {
    let end = Instant::now() + SPAN;
    let repeat = |mut client: Client| async move {
        let (mut times, mut began) = (Vec::new(), Instant::now());
        while began < end {
            client.call().await.unwrap();
            times.push(began.elapsed());
            began = Instant::now();
        }
        times
    };
    clients.into_iter().map(repeat).collect::<JoinSet<_>>().join_all().await.concat()
}

/// An open loop: calls are due at a fixed rate, whatever the server does. The time of a call counts from when it
/// was due, so it includes the wait for a free client.
pub(crate) async fn open(clients: Vec<Client>, per_second: u32) -> Vec<Duration> {
    let (free, mut idle) = unbounded_channel();
    for client in clients {
        free.send(client).unwrap();
    }
    // The timers of tokio have whole milliseconds, which is more than a call takes.
    let (schedule, mut due_times) = unbounded_channel();
    std::thread::spawn(move || {
        let began = Instant::now();
        let offsets = (0..).map(|call| Duration::from_secs(call) / per_second);
        for due in offsets.take_while(|offset| *offset < SPAN).map(|offset| began + offset) {
            std::thread::sleep(due.saturating_duration_since(Instant::now()));
            schedule.send(due).unwrap();
        }
    });
    let mut calls = JoinSet::new();
    while let Some(due) = due_times.recv().await {
        let (mut client, free) = (idle.recv().await.unwrap(), free.clone());
        calls.spawn(async move {
            let time = client.call().await.map(|()| due.elapsed());
            // Before a panic, so that the loop above never runs out of clients.
            free.send(client).unwrap();
            time.unwrap()
        });
    }
    calls.join_all().await
}

/// Kills the leader, and returns the time until somebody can write. There is a new client every few milliseconds,
/// because those that came too early may wait for long.
pub(crate) fn downtime(cluster: &mut Cluster, protocol: Protocol) -> Duration {
    let leader = cluster.leader();
    cluster.kill(leader);
    let began = Instant::now();
    let (written, done) = mpsc::channel();
    let attempt = |_| {
        for other in [1, 2] {
            let (path, body) = protocol.post("after", Some("x"));
            let (port, written) = (cluster.ports[(leader + other) % 3], written.clone());
            std::thread::spawn(move || {
                let reply = Connection::open(port).and_then(|mut node| node.post(path, &body));
                if reply.is_ok_and(|reply| reply.status == 200) {
                    // Only the first one is waited for.
                    let _ = written.send(began.elapsed());
                }
            });
        }
        done.recv_timeout(Duration::from_millis(10)).ok()
    };
    (0..TRIES_MAX).find_map(attempt).expect("two of three nodes elect a leader")
}

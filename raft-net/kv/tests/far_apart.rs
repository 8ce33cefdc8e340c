//! Nodes that are far apart: a round trip takes 150 ms, and 2 % of the datagrams are lost in each direction.
//!
//! ```sh
//! RAFT_TESTS=full cargo test -p raft-net --test kv far_apart -- --nocapture
//! ```

use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use raft_net_support::form::{is_full, short_or_full};
use serde_json::{Value, json};

use crate::support::cluster::{Cluster, eventually, run, try_http_within};
use crate::support::load::{CLIENTS, Load};
use crate::support::relay::{Relay, Weather};

const ONE_WAY_MS: u64 = 75;
const LOSS_PERCENT: u64 = 2;
const NEWCOMER: usize = 4;
/// The bytes of a value that the clients write.
const WRITE_BYTES: usize = 1_024;
/// A leader gives a newcomer up after this time.
const PATIENCE: Duration = Duration::from_secs(600);

fn state(cluster: &Cluster, id: usize) -> Value {
    cluster.ask(id, "GET", "/state", "").json()
}

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap()
}

/// Writes until each voter has a snapshot with all keys, and a log that no longer has the beginning.
fn fill(cluster: &Cluster, keys: u64, value_bytes: usize) {
    let load = Load::new(cluster, keys, value_bytes);
    load.during("state", || {
        let all = || (1..NEWCOMER).map(|id| state(cluster, id));
        let whole = eventually("all keys are there", || all().find(|state| state["keys"] == keys));
        let covers = |state: Value| {
            number(&state["snapshot"]) >= number(&whole["applied"]) && number(&state["log_start"]) > 1
        };
        eventually("snapshots have them", || all().all(covers).then_some(()));
    });
}

/// Adds the newcomer. If another node leads meanwhile, asks that one, as an operator would.
fn add(cluster: &Cluster) {
    let (began, body) = (Instant::now(), json!({"url": cluster.address(NEWCOMER).to_string()}).to_string());
    loop {
        let leader = cluster.address(cluster.leader());
        let answer = try_http_within(PATIENCE, leader, ("POST", "/members"), &[], &body).unwrap();
        if answer.status == 200 {
            return;
        }
        assert!([307, 503, 504].contains(&answer.status) && began.elapsed() < PATIENCE, "{answer:?}");
        println!("after {:?}: {}", began.elapsed(), answer.body.trim_end());
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Adds the newcomer, and counts the snapshots that it installs meanwhile.
fn add_and_count_snapshots(cluster: &Cluster) -> u64 {
    let began = Instant::now();
    std::thread::scope(|scope| {
        let adding = scope.spawn(|| add(cluster));
        let mut seen = BTreeSet::new();
        loop {
            let is_last = adding.is_finished();
            let answer = cluster.try_ask(NEWCOMER, "GET", "/state").filter(|answer| answer.status == 200);
            let state = answer.map(|answer| answer.json()).unwrap_or_default();
            if let Some(index) = state["snapshot"].as_u64().filter(|index| *index > 0)
                && seen.insert(index)
            {
                println!("after {:?}: the newcomer has a snapshot through {index}", began.elapsed());
            }
            if is_last {
                let own = state["disk"]["snapshots"].as_u64().unwrap_or(0);
                return (seen.len() as u64).saturating_sub(own);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    })
}

#[test]
fn long_a_voter_is_added_over_long_lossy_links_under_steady_writes() {
    let (keys, value_bytes) = short_or_full((1_024, 256), (16_384, 4_096));
    let mut cluster = Cluster::init(NEWCOMER).for_long_test();
    if !is_full() {
        cluster.newer.fill(vec![String::from("--snapshot-after-kib"), String::from("256")]);
    }
    // The configurations lead to all four through the relay. The fourth member never runs: a new one takes its address.
    let relay = Relay::between(&cluster, 1);
    (1..NEWCOMER).for_each(|id| cluster.launch(id));
    (1..NEWCOMER).for_each(|id| cluster.wait_ready(id));
    let removed = run(&["remove", &NEWCOMER.to_string(), "--node", &cluster.address(1).to_string()]);
    assert!(removed.status.success(), "{removed:?}");
    fill(&cluster, keys, value_bytes);
    let before = state(&cluster, cluster.leader());
    let filled = number(&before["applied"]);
    let unsaved = filled - number(&before["snapshot"]);
    cluster.wipe(NEWCOMER);
    cluster.launch(NEWCOMER);
    eventually("the newcomer listens", || cluster.try_ask(NEWCOMER, "GET", "/livez"));

    relay.set_latency_ms(ONE_WAY_MS);
    relay.set_weather(Weather { loss: LOSS_PERCENT, ..Weather::default() });
    let load = Load::new(&cluster, CLIENTS, WRITE_BYTES);
    let (took, writes, snapshots, terms) = load.during("load", || {
        eventually("the clients write", || (load.written() >= 2 * CLIENTS).then_some(()));
        let term = || number(&state(&cluster, cluster.leader())["term"]);
        let (began, written, first_term) = (Instant::now(), load.written(), term());
        let snapshots = add_and_count_snapshots(&cluster);
        (began.elapsed(), load.written() - written, snapshots, term() - first_term)
    });

    let (state_bytes, sent) = (keys * value_bytes as u64, relay.bytes_to(NEWCOMER));
    // It needs the leader's snapshot, and all entries after that.
    let applied = number(&state(&cluster, cluster.leader())["applied"]);
    let needed = state_bytes + (applied - filled) * WRITE_BYTES as u64 + unsaved * value_bytes as u64;
    let writes_per_second = u128::from(writes) * 1_000 / took.as_millis();
    println!(
        "a voter was added to {} KiB in {took:.1?}: {writes_per_second} writes a second of {WRITE_BYTES} bytes, \
         {snapshots} snapshots, {} KiB sent to it for {} KiB, {terms} new terms",
        state_bytes >> 10,
        sent >> 10,
        needed >> 10,
    );
    assert!(
        sent > state_bytes && relay.counts().lost.load(Ordering::SeqCst) > 0,
        "the state crossed the relay"
    );
    assert!(
        writes_per_second >= u128::from(CLIENTS),
        "each client has written about once a second, at least"
    );
    assert!(!is_full() || terms > 0 || sent < needed * 13 / 10, "it got too much twice");
    // Each new leader sends a snapshot of its own.
    assert!((1..=1 + terms).contains(&snapshots), "{snapshots} snapshots");
    let members = cluster.ask(NEWCOMER, "GET", "/members", "").json();
    assert_eq!(members[NEWCOMER - 1]["role"], "voter", "{members}");
    let states = eventually("all nodes have applied the same", || {
        let states: Vec<Value> = (1..=NEWCOMER).map(|id| state(&cluster, id)).collect();
        states.iter().all(|state| state["applied"] == states[0]["applied"]).then_some(states)
    });
    for state in &states {
        assert_eq!((&state["digest"], number(&state["keys"])), (&states[0]["digest"], keys + CLIENTS));
    }
}

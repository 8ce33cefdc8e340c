//! What many groups cost, in counts and in virtual time. `RAFT_TESTS=full` takes 10,000 groups; `--nocapture` shows the figures.

use raft_core::replica::Outcome;
use raft_groups::{GroupId, Options};

use crate::cluster::{Cluster, MS, time_of_batch};

const TIMEOUT: u64 = 300 * MS;

/// The buffers of a node, which count for little among 10,000 groups.
const NODE_BYTES: u64 = 512 << 10;

fn is_full() -> bool {
    std::env::var("RAFT_TESTS").is_ok_and(|form| form == "full")
}

/// Each group has taken a command at each node.
fn used_groups(count: usize) -> (Cluster, Vec<GroupId>) {
    let mut cluster = Cluster::new(3, Options::default());
    let ids = cluster.found(count);
    for some in ids.chunks(1_000) {
        (0..3).for_each(|at| drop(cluster.commit(at, some, "x")));
        cluster.rest();
    }
    (cluster, ids)
}

fn syncs(cluster: &Cluster) -> u64 {
    cluster.machines.iter().map(|machine| machine.disk.syncs).sum()
}

#[track_caller]
fn assert_silent(cluster: &mut Cluster) {
    cluster.rest();
    let before = (cluster.messages(), syncs(cluster));
    cluster.pass(10_000 * MS);
    assert_eq!((cluster.messages(), syncs(cluster)), before);
}

/// Ends a node. Returns the bytes that this has freed.
fn kill(cluster: &mut Cluster, at: usize) -> u64 {
    allocation_counter::measure(|| cluster.machines[at].groups = None).bytes_current.unsigned_abs()
}

#[test]
fn long_quiet_groups_cost_nothing_and_outlive_a_node() {
    let count = if is_full() { 10_000 } else { 300 };
    let (mut cluster, ids) = used_groups(count);
    assert_silent(&mut cluster);

    let asked: Vec<GroupId> =
        ids.iter().copied().filter(|id| cluster.leader_of(*id) == 2).take(100).collect();
    let (died, bytes) = (cluster.now, kill(&mut cluster, 2) / count as u64);
    let slowest = cluster.commit(0, &asked, "").iter().map(|(_, time)| *time).max().unwrap();
    cluster.until(&|cluster| cluster.leaders().iter().sum::<usize>() == count);
    let all = cluster.now.since(died).0;
    println!("{count} groups: {bytes} bytes a replica");
    println!(
        "a node dies: the last of 100 requests commits after {} ms, all lead after {} ms",
        slowest / MS,
        all / MS
    );
    assert!(slowest <= 4 * TIMEOUT && all <= 5_000 * MS);
    assert_silent(&mut cluster);

    cluster.start(2);
    let even =
        cluster.until(&|cluster| cluster.leaders().iter().all(|leaders| leaders.abs_diff(count / 3) <= 1));
    println!("it returns: the leaders are even after {} ms", even / MS);
    assert_silent(&mut cluster);

    let (began, before) = (cluster.now, cluster.machines[0].disk.syncs);
    (0..3).for_each(|at| cluster.start(at));
    cluster.until(&|cluster| {
        cluster.running().any(|groups| {
            ids.iter().filter_map(|id| groups.replica(*id).ok()).any(|replica| {
                let status = replica.raft().status();
                replica.raft().is_leader() && replica.applied() == status.last.index
            })
        })
    });
    let (first, time) = (cluster.machines[0].disk.syncs - before, cluster.now.since(began).0);
    let (_, asked) = cluster.commit(0, &[*ids.iter().max().unwrap()], "")[0];
    cluster.until(&|cluster| cluster.leaders().iter().sum::<usize>() == count);
    println!(
        "all restart: the first group serves after {first} syncs and {} ms, the last in line {} ms after a request, all after {} ms",
        time / MS,
        asked / MS,
        cluster.now.since(began).0 / MS
    );
    assert!(first <= 20 && asked <= 4 * TIMEOUT && cluster.now.since(began).0 <= 3_000 * MS);
    assert_silent(&mut cluster);
    assert!(cluster.commit(1, &ids, "").iter().all(|(sum, _)| *sum == 3));
    ids.iter().for_each(|id| cluster.call(2, |groups, now| groups.take_snapshot(now, *id)).unwrap());
    cluster.rest();
    let with_snapshot = kill(&mut cluster, 2) / count as u64;
    println!("with a snapshot each: {with_snapshot} bytes a replica");
    assert!(bytes.max(with_snapshot) <= 9_600 + if is_full() { 0 } else { NODE_BYTES / count as u64 });
}

#[test]
fn a_node_that_returns_wakes_only_the_groups_in_which_it_lags() {
    let (mut cluster, ids) = used_groups(60);
    cluster.call(2, |groups, _| groups.drain(true));
    cluster.rest();
    assert_eq!(cluster.leaders(), [30, 30, 0]);
    cluster.machines[2].is_cut_off = true;
    cluster.commit(0, &ids[..2], "x");
    cluster.pass(5_000 * MS);
    cluster.machines[2].is_cut_off = false;
    for _ in 0..200 {
        cluster.pass(5 * MS);
        assert!(cluster.running().all(|groups| groups.figures().quiet >= 58));
    }
    for id in ids {
        let applied: Vec<_> = cluster.running().map(|groups| groups.replica(id).unwrap().applied()).collect();
        assert_eq!(applied, [applied[0]; 3]);
    }
}

#[test]
fn long_a_light_group_is_quick_beside_one_that_saturates_its_node() {
    let (mut cluster, ids) = used_groups(6);
    let led: Vec<GroupId> = ids.iter().copied().filter(|id| cluster.leader_of(*id) == 0).collect();
    let (heavy, light, command, began) = (led[0], led[1], "x".repeat(16 << 10), cluster.now);
    let (mut times, mut asked, mut done, mut refused) = (Vec::new(), None, 0, 0);
    while times.len() < if is_full() { 1_000 } else { 50 } {
        // That is 160 MB a second, and the network carries 62 to each follower.
        cluster.call(0, |groups, now| groups.propose(now, heavy, None, &command)).unwrap();
        let since = *asked.get_or_insert_with(|| {
            cluster.call(0, |groups, now| groups.propose(now, light, None, &"x".into()).map(|_| now)).unwrap()
        });
        cluster.step();
        for ((id, _), outcome) in std::mem::take(&mut cluster.machines[0].replies) {
            let is_done = matches!(outcome, Outcome::Done(_));
            if id == light {
                assert!(is_done, "{outcome:?}");
                times.push(cluster.now.since(since).0);
                asked = None;
            } else {
                *(if is_done { &mut done } else { &mut refused }) += 1;
            }
        }
    }
    times.sort_unstable();
    let (p99, batch) = (times[times.len() * 99 / 100], time_of_batch(1 << 20));
    let rate = done * command.len() as u64 / cluster.now.since(began).0;
    println!("beside {rate} MB/s: p99 {p99} µs; a full batch takes {batch} µs");
    assert!(refused > 0 && rate > 30 && p99 <= 4 * batch);
}

#[test]
fn more_groups_wake_than_the_network_carries_and_all_come_to_rest() {
    overload(20);
}

#[test]
fn an_overload_ends_on_a_wider_line() {
    overload(14);
}

#[test]
fn an_overload_ends_on_a_narrower_line() {
    overload(26);
}

/// At 20 µs a byte, a line carries the heartbeats of about 35 groups. That the load costs leaders is a known defect.
fn overload(slowness: u64) {
    let mut cluster = Cluster::new(3, Options::default());
    let ids = cluster.found(300);

    cluster.machines.iter_mut().for_each(|machine| machine.slowness = slowness);
    for _ in 0..5 {
        ids.iter()
            .for_each(|id| _ = cluster.call(0, |groups, now| groups.query(now, *id, ())).expect("it runs"));
        cluster.pass(500 * MS);
    }
    assert!(cluster.leaders().iter().sum::<usize>() < 200, "the load has cost leaders");
    let began = cluster.now;
    cluster.rest();
    println!("at rest {} ms after an overload at {slowness} µs a byte", cluster.now.since(began).0 / MS);
    assert_eq!(cluster.leaders().iter().sum::<usize>(), 300);
}

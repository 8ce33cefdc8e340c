//! Nothing waits for a timer without need. `--nocapture` shows the times.

use raft_core::Span;
use raft_core::replica::Outcome;
use raft_groups::{Event, GroupId, Groups, Options};

use crate::cluster::{Cluster, MS};

const TIMEOUT: u64 = 300 * MS;

fn with_election_timeout(nodes: usize, millis: u64) -> Cluster {
    let mut options = Options::default();
    options.replica.raft.election_timeout = Span::from_millis(millis);
    let mut cluster = Cluster::new(nodes, options);
    cluster.pass(100 * MS);
    cluster
}

/// Returns how long it takes until the node is a voter.
fn enter(cluster: &mut Cluster, at: usize, id: GroupId, instead_of: Option<u64>) -> u64 {
    let began = cluster.now;
    cluster.enter(at, id, instead_of);
    cluster.event(at, |event| *event == Event::Entered);
    cluster.now.since(began).0
}

fn leaders(cluster: &Cluster) -> usize {
    cluster.leaders().iter().sum()
}

#[test]
fn creating_a_group_with_three_voters_takes_no_election_timeout() {
    let times = [300, 3_000].map(|millis| {
        let mut cluster = with_election_timeout(3, millis);
        let id = cluster.call(0, |groups, now| groups.found(now, 7)).unwrap();
        enter(&mut cluster, 1, id, None) + enter(&mut cluster, 2, id, None)
    });
    println!("creation: {times:?} µs");
    assert!(times[0] == times[1] && times[0] < TIMEOUT, "{times:?}");
}

#[test]
fn moving_a_small_replica_takes_no_election_timeout() {
    for has_snapshot in [false, true] {
        let times = [300, 3_000].map(|millis| {
            let mut cluster = with_election_timeout(4, millis);
            let id = cluster.found(1)[0];
            cluster.commit(0, &[id], "abc");
            if has_snapshot {
                cluster.call(0, |groups, now| groups.take_snapshot(now, id)).unwrap();
            }
            cluster.rest();
            enter(&mut cluster, 3, id, Some(2))
        });
        println!("a move, with a snapshot {has_snapshot}: {times:?} µs");
        assert!(times.iter().all(|time| *time < TIMEOUT), "{times:?}");
    }
}

/// 160 groups with 8 turns start in 20 waves.
fn in_waves(options: Options) -> (Cluster, Vec<GroupId>) {
    let mut cluster = Cluster::new(3, options);
    let ids = cluster.found(160);
    cluster.options.wakes_max = 8;
    (cluster, ids)
}

#[test]
fn a_full_restart_does_not_take_an_election_timeout_for_each_wave() {
    // The rollback check of each wave gives an absent node a third of a timeout to answer.
    for (has_leases, running, timeouts_max) in [(false, 3, 5), (true, 3, 5), (false, 2, 18)] {
        let mut options = Options::default();
        options.replica.raft.lease_drift_ppm = has_leases.then_some(1_000);
        let (mut cluster, ids) = in_waves(options);
        cluster.machines[2].groups = None;
        (0..running).for_each(|at| cluster.start(at));
        cluster.pass(TIMEOUT - 10 * MS);
        assert_eq!(leaders(&cluster), 0, "the promises of the previous processes still hold");
        let time = cluster.until(&|cluster| leaders(cluster) == ids.len());
        println!("{running} nodes restart, leases {has_leases}: {time} µs after the first timeout");
        assert!(time < timeouts_max * TIMEOUT, "{time}");
    }
}

#[test]
fn a_request_at_the_member_with_the_older_log_does_not_wait_in_line() {
    let (mut cluster, ids) = in_waves(Options::default());
    cluster.machines[2].groups = None;
    cluster.commit(0, &ids, "x");
    cluster.rest();
    cluster.machines[1].groups = None;
    cluster.start(0);
    cluster.until(&|cluster| cluster.running().all(|groups| groups.figures().running == ids.len()));
    cluster.start(2);
    cluster.pass(TIMEOUT);
    let is_led = |id, groups: &Groups<_>| groups.replica(id).is_ok_and(|it| it.raft().is_leader());
    let is_leaderless = |id: &GroupId| !cluster.running().any(|groups| is_led(*id, groups));
    let asked: Vec<GroupId> = ids.iter().copied().filter(is_leaderless).step_by(16).collect();
    assert!(asked.len() >= 5, "most groups are still in line");
    let slowest = cluster.commit(2, &asked, "").iter().map(|(_, time)| *time).max().unwrap();
    assert!(slowest <= 6 * TIMEOUT, "{slowest}");
}

/// Proposes a command, and returns how long its reply takes.
fn round_trip(cluster: &mut Cluster, at: usize, id: GroupId) -> u64 {
    let began = cluster.now;
    let ticket = cluster.call(at, |groups, now| groups.propose(now, id, None, &"x".into())).expect("it runs");
    loop {
        assert!(cluster.now.since(began).0 < TIMEOUT);
        cluster.step();
        if let Some(outcome) = cluster.machines[at].replies.remove(&(id, ticket)) {
            assert!(matches!(outcome, Outcome::Done(_)), "{outcome:?}");
            return cluster.now.since(began).0;
        }
    }
}

#[test]
fn commit_notices_ride_on_the_next_append_and_reach_idle_followers_soon() {
    let mut cluster = Cluster::new(3, Options::default());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    round_trip(&mut cluster, leader, id);
    let before = cluster.messages();
    (0..100).for_each(|_| _ = round_trip(&mut cluster, leader, id));
    let messages = cluster.messages() - before;
    assert!(messages < 450, "two appends and two acknowledgements for each command: {messages}");
    cluster.pass(3 * MS);
    let applied: Vec<_> = cluster.running().map(|groups| groups.replica(id).unwrap().applied()).collect();
    assert_eq!(applied, [applied[0]; 3]);
}

#[test]
fn on_a_busy_node_commit_notices_wait_for_clients_that_need_longer_than_a_batch() {
    let mut options = Options::default();
    options.balances_leaders = false;
    let mut cluster = Cluster::new(3, options);
    let mut ids = cluster.found(450);
    ids.retain(|id| cluster.leader_of(*id) == 0);
    cluster.commit(0, &ids, "awake");
    let before = cluster.messages();
    for _ in 0..10 {
        let replies = cluster.machines[0].replies.len() + ids.len();
        for id in &ids {
            cluster.call(0, |groups, now| groups.propose(now, *id, None, &"x".into())).expect("it runs");
        }
        while cluster.machines[0].replies.len() < replies {
            cluster.step();
        }
        cluster.pass(2 * MS);
    }
    let (messages, commands) = (cluster.messages() - before, 10 * ids.len() as u64);
    assert!(messages < 11 * commands / 2, "most of {commands} commands need no notice: {messages} messages");
    cluster.pass(5 * MS);
    for id in ids {
        let applied: Vec<_> = cluster.running().map(|groups| groups.replica(id).unwrap().applied()).collect();
        assert_eq!(applied, [applied[0]; 3]);
    }
}

#[test]
fn the_client_of_a_follower_does_not_wait_for_a_delayed_notice() {
    let mut cluster = Cluster::new(3, Options::default());
    let id = cluster.found(1)[0];
    let leader = cluster.leader_of(id);
    let [at_leader, at_follower] =
        [leader, (leader + 1) % 3].map(|at| (0..20).map(|_| round_trip(&mut cluster, at, id)).min().unwrap());
    // The command and the notice each cross the network once.
    assert!(at_follower < at_leader + MS, "{at_follower} µs, and {at_leader} µs at the leader");
}

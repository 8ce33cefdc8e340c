//! Replicas whose state machines run elsewhere, and take as long as the test says.

use std::assert_matches;

use raft_core::replica::store::StoreError;
use raft_core::replica::{Outcome, StopReason, Ticket};
use raft_core::{Index, Limit, Refused, Span};

use super::compacting;
use crate::cluster::{Cluster, Command, member};

const SHORT: Span = Span::from_millis(100);

/// The cluster with detached replicas, its leader and a follower.
fn led(cluster: Cluster) -> (Cluster, u64, u64) {
    let mut cluster = cluster.detached();
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    (cluster, leader, follower)
}

fn add(cluster: &mut Cluster, id: u64, commands: usize) -> Vec<Ticket> {
    (0..commands).map(|_| cluster.submit(id, Command::Add(1))).collect()
}

/// Proposes a command. Returns the limit that refuses it, if one does.
fn limit(cluster: &mut Cluster, id: u64) -> Option<Limit> {
    let ticket = cluster.submit(id, Command::Add(1));
    match cluster.reply(id, ticket) {
        Some(Outcome::Refused(Refused::Busy(limit))) => Some(limit),
        None | Some(Outcome::Done(_)) => None,
        other => panic!("{other:?}"),
    }
}

/// All state machines are quick again, and reach the same state.
fn catch_up(cluster: &mut Cluster) {
    cluster.hosts.stalled_appliers.clear();
    cluster.network.isolated.clear();
    cluster.run(1_000);
    cluster.assert_converged();
}

/// The follower misses so much that it is sent a snapshot.
fn overtake(cluster: &mut Cluster, leader: u64, follower: u64) {
    cluster.network.isolated = vec![follower];
    add(cluster, leader, 100);
    cluster.run(1_000);
    add(cluster, leader, 100);
    cluster.network.isolated.clear();
    cluster.run(1_000);
}

#[test]
fn while_no_state_machine_returns_the_leader_stays_and_commits() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    let before = cluster.at(leader).status();
    cluster.hosts.stalled_appliers = vec![1, 2, 3];
    let tickets = add(&mut cluster, leader, 3);
    cluster.run(11_000);
    for id in 1..=3 {
        let status = cluster.at(id).status();
        assert_eq!((status.term, status.leader), (before.term, Some(member(leader))));
        assert_eq!((status.commit.0, cluster.at(id).applied()), (before.commit.0 + 3, before.commit));
    }
    assert_eq!(cluster.at(leader).pending(), tickets);
    catch_up(&mut cluster);
    let replies: Vec<_> = tickets.iter().map(|ticket| cluster.reply(leader, *ticket).unwrap()).collect();
    assert_eq!(replies, [1, 2, 3].map(Outcome::Done));
}

#[test]
fn members_whose_state_machines_do_not_return_elect_a_leader() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![1, 2, 3];
    add(&mut cluster, leader, 1);
    cluster.crash(leader);
    let next = cluster.elect();
    let status = cluster.at(next).status();
    assert_eq!((status.commit, cluster.state(next).sum), (status.last.index, 0));
}

#[test]
fn a_work_whose_time_is_up_answers_its_clients_and_the_rest_comes_again() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![leader], Some(2));
    let tickets: Vec<_> = (0..5).map(|_| cluster.add(leader, 1)).collect();
    cluster.settle();
    for (left, done) in [(5, 2), (3, 4), (1, 5)] {
        assert_eq!(cluster.work(leader), Some(format!("{left} entries, 0 queries")));
        cluster.finish_work(leader);
        assert_eq!(cluster.at(leader).pending(), tickets[done..]);
        assert_eq!(cluster.reply(leader, tickets[done - 1]), Some(Outcome::Done(done as u64)));
    }
    assert_eq!(cluster.work(leader), None);
    cluster.assert_converged();
}

#[test]
fn a_query_waits_for_the_commands_that_were_answered_elsewhere() {
    let (mut cluster, leader, follower) = led(Cluster::new(3));
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![follower], Some(1));
    add(&mut cluster, leader, 3);
    let ticket = cluster.query(follower);
    cluster.settle();
    for _ in 0..3 {
        assert_eq!(cluster.answer(follower, ticket), None);
        cluster.finish_work(follower);
    }
    assert_eq!(cluster.answer(follower, ticket), Some(3));
}

#[test]
fn a_query_whose_time_ends_during_its_work_has_one_reply() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![leader];
    let ticket = cluster.query(leader);
    cluster.run_for(cluster.config.raft.read_timeout);
    assert_eq!(cluster.work(leader).unwrap(), "0 entries, 1 queries");
    cluster.finish_work(leader);
    assert_eq!(cluster.reply(leader, ticket), Some(Outcome::Refused(Refused::TimedOut)));
}

#[test]
fn queries_get_works_of_their_own_if_commands_use_up_the_time() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![leader], Some(1));
    add(&mut cluster, leader, 2);
    let tickets: Vec<_> = (0..20).map(|_| cluster.query(leader)).collect();
    add(&mut cluster, leader, 10);
    cluster.finish_work(leader);
    cluster.finish_work(leader);
    assert_eq!(cluster.work(leader).unwrap(), "0 entries, 19 queries");
    cluster.finish_work(leader);
    assert_eq!(cluster.work(leader).unwrap(), "10 entries, 18 queries", "they take turns");
    cluster.finish_work(leader);
    cluster.hosts.work_items_max = None;
    cluster.finish_work(leader);
    assert!(tickets.iter().all(|ticket| cluster.answer(leader, *ticket).is_some_and(|sum| sum >= 2)));
    assert_eq!(cluster.state(leader).sum, 3);
}

#[test]
fn commands_are_refused_while_they_would_wait_too_long_and_no_longer() {
    let (mut cluster, leader, follower) = led(Cluster::new(3));
    // If a follower kept up, it would get the leadership.
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![1, 2, 3], Some(1));
    let tickets = add(&mut cluster, leader, 80);
    // Each command takes 100 ms, so 50 of them are half of `proposal_timeout`.
    let apply = |cluster: &mut Cluster, commands| {
        for _ in 0..commands {
            cluster.run_for(SHORT);
            cluster.finish_work(leader);
        }
    };
    apply(&mut cluster, 20);
    assert_eq!(cluster.at(leader).apply_wait(), Span::from_millis(6_000));
    let last = cluster.at(leader).status().last;
    assert_eq!(limit(&mut cluster, leader), Some(Limit::Proposals));
    assert_eq!(limit(&mut cluster, follower), Some(Limit::OfLeader));
    assert_eq!(cluster.at(leader).status().last, last, "a refusal has no effect");
    apply(&mut cluster, 10);
    assert_eq!([(); 2].map(|()| limit(&mut cluster, leader)), [None, Some(Limit::Proposals)]);
    apply(&mut cluster, 51 + 1); // One work is the digest at the end of the burst.
    assert_eq!((cluster.at(leader).apply_wait(), cluster.state(leader).sum), (Span(0), 81));
    assert!(tickets.iter().all(|ticket| matches!(cluster.reply(leader, *ticket), Some(Outcome::Done(_)))));
}

#[test]
fn a_slow_follower_refuses_its_own_clients_alone() {
    let (mut cluster, leader, follower) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![follower];
    add(&mut cluster, leader, 1);
    cluster.run(4_900);
    assert_eq!(limit(&mut cluster, follower), None);
    cluster.run(200);
    assert_eq!([follower, leader].map(|id| limit(&mut cluster, id)), [Some(Limit::Proposals), None]);
    catch_up(&mut cluster);
    assert_eq!(limit(&mut cluster, follower), None);
}

#[test]
fn a_state_machine_that_was_quick_and_then_hangs_has_commands_refused() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![leader];
    add(&mut cluster, leader, 40);
    cluster.finish_work(leader);
    add(&mut cluster, leader, 1);
    cluster.finish_work(leader);
    cluster.run(5_100);
    assert_eq!(limit(&mut cluster, leader), Some(Limit::Proposals));
}

#[test]
fn queries_without_a_rest_refuse_no_command() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![leader];
    cluster.query(leader);
    cluster.settle();
    for _ in 0..6 {
        cluster.query(leader);
        cluster.run(1_000);
        cluster.finish_work(leader);
    }
    assert_eq!(limit(&mut cluster, leader), None);
}

#[test]
fn what_waits_for_a_state_machine_is_on_the_disk_and_not_in_memory() {
    let (mut cluster, leader, follower) = led(compacting());
    cluster.hosts.stalled_appliers = vec![follower];
    add(&mut cluster, leader, 300);
    let status = cluster.at(follower).status();
    assert!(status.commit > Index(300) && status.log_bytes <= 1_000, "{status:?}");
    let mut works = 0;
    while cluster.work(follower).is_some() && works < 1_000 {
        let before = cluster.state(follower).sum;
        cluster.finish_work(follower);
        assert!(cluster.state(follower).sum - before <= 30, "a work has at most `apply_bytes_max`");
        works += 1;
    }
    assert_eq!(cluster.state(follower).sum, 300);
}

#[test]
fn a_snapshot_has_the_state_of_its_index_while_entries_wait() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![leader], Some(1));
    add(&mut cluster, leader, 5);
    cluster.at(leader).take_snapshot();
    cluster.finish_work(leader);
    let applied = cluster.at(leader).applied();
    assert!(cluster.work(leader).unwrap().starts_with("freeze"));
    add(&mut cluster, leader, 1);
    cluster.finish_work(leader);
    assert_eq!(cluster.at(leader).status().snapshot.index, applied);
    cluster.start(leader);
    catch_up(&mut cluster);
    assert_eq!(cluster.state(leader).sum, 6);
}

#[test]
fn what_a_damaged_state_returns_reaches_no_client() {
    let (mut cluster, leader, follower) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![follower];
    add(&mut cluster, leader, 1);
    let (out, query) = (cluster.submit(follower, Command::Add(1)), cluster.query(follower));
    cluster.settle();
    cluster.finish_work(follower);
    assert_eq!(cluster.work(follower).unwrap(), "1 entries, 1 queries");
    let waiting = cluster.submit(follower, Command::Add(1));
    let now = cluster.now;
    cluster.at(follower).request_snapshot(now).unwrap();
    cluster.finish_work(follower);
    assert_eq!(cluster.reply(follower, out), Some(Outcome::Unknown));
    assert_eq!((cluster.reply(follower, query), cluster.state(follower).sum), (None, 2));
    catch_up(&mut cluster);
    assert!(!cluster.at(follower).is_damaged());
    assert_eq!(cluster.reply(follower, waiting), Some(Outcome::Unknown));
    assert_eq!(cluster.answer(follower, query), Some(3));
}

#[test]
fn queries_that_end_late_do_not_pass_for_the_restore_of_a_damaged_state() {
    let (mut cluster, leader, follower) = led(Cluster::new(3));
    add(&mut cluster, leader, 1);
    cluster.run_for(SHORT);
    cluster.hosts.stalled_appliers = vec![follower];
    cluster.query(follower);
    cluster.settle();
    assert_eq!(cluster.work(follower).unwrap(), "0 entries, 1 queries");
    let (now, applied) = (cluster.now, cluster.at(follower).applied());
    cluster.at(follower).request_snapshot(now).unwrap();
    cluster.run_for(SHORT);
    assert_eq!(cluster.at(follower).status().snapshot.index, applied);
    add(&mut cluster, leader, 1);
    cluster.run_for(SHORT);
    cluster.finish_work(follower);
    assert!(cluster.work(follower).unwrap().starts_with("restore"));
    catch_up(&mut cluster);
    assert_eq!(cluster.state(follower).sum, 2);
}

#[test]
fn a_snapshot_that_is_requested_during_a_freeze_is_that_one() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    add(&mut cluster, leader, 1);
    cluster.hosts.stalled_appliers = vec![leader];
    cluster.at(leader).take_snapshot();
    cluster.settle();
    cluster.at(leader).take_snapshot();
    cluster.finish_work(leader);
    let snapshot = cluster.at(leader).status().snapshot;
    assert_eq!(snapshot.index, cluster.at(leader).applied());
    add(&mut cluster, leader, 1);
    catch_up(&mut cluster);
    assert_eq!(cluster.at(leader).status().snapshot, snapshot);
}

#[test]
fn a_state_that_is_found_damaged_during_its_freeze_is_not_written() {
    let (mut cluster, leader, follower) = led(Cluster::new(3));
    add(&mut cluster, leader, 1);
    cluster.hosts.stalled_appliers = vec![follower];
    cluster.at(follower).take_snapshot();
    cluster.settle();
    let now = cluster.now;
    cluster.at(follower).request_snapshot(now).unwrap();
    cluster.network.isolated = vec![follower];
    cluster.finish_work(follower);
    assert_eq!(cluster.at(follower).status().snapshot.index, Index(0));
    catch_up(&mut cluster);
    add(&mut cluster, leader, 1);
    cluster.at(follower).take_snapshot();
    cluster.settle();
    assert_eq!(cluster.at(follower).status().snapshot.index, cluster.at(follower).applied());
}

#[test]
fn entries_that_wait_are_applied_before_the_snapshot_that_follows_them() {
    let (mut cluster, leader, follower) = led(compacting());
    cluster.hosts.stalled_appliers = vec![follower];
    let tickets = add(&mut cluster, follower, 2);
    overtake(&mut cluster, leader, follower);
    assert!(cluster.at(follower).status().snapshot.index > Index(100));
    catch_up(&mut cluster);
    assert_eq!(cluster.reply(follower, tickets[1]), Some(Outcome::Done(2)));
}

#[test]
fn a_restore_whose_snapshot_is_replaced_meanwhile_gives_way_to_the_next() {
    let (mut cluster, leader, follower) = led(compacting());
    cluster.hosts.stalled_appliers = vec![follower];
    overtake(&mut cluster, leader, follower);
    let first = cluster.at(follower).status().snapshot;
    overtake(&mut cluster, leader, follower);
    let second = cluster.at(follower).status().snapshot;
    assert!(second > first);
    for snapshot in [first, second] {
        assert_eq!(cluster.work(follower), Some(format!("restore {snapshot}")));
        cluster.finish_work(follower);
    }
    assert_eq!(cluster.at(follower).applied(), second.index);
    catch_up(&mut cluster);
}

#[test]
fn a_snapshot_that_can_not_be_read_stops_the_node() {
    let (mut cluster, leader, follower) = led(compacting());
    cluster.hosts.stalled_appliers = vec![follower];
    overtake(&mut cluster, leader, follower);
    cluster.disk(follower).retain(|name, _| !name.starts_with("sn"));
    cluster.finish_work(follower);
    assert_matches!(cluster.at(follower).stopped(), Some(StopReason::Snapshot { .. }));
    assert_eq!((cluster.work(follower), cluster.state(follower).sum), (None, 0));
}

#[test]
fn a_failed_applier_stops_the_node_and_ends_its_requests() {
    let (mut cluster, leader, _) = led(Cluster::new(3));
    cluster.hosts.stalled_appliers = vec![leader];
    let (command, query) = (cluster.submit(leader, Command::Add(1)), cluster.query(leader));
    let (now, applied) = (cluster.now, cluster.at(leader).applied());
    cluster.at(leader).handle_applier_failed(now, StoreError::new("no more handles"));
    cluster.finish_work(leader);
    assert!(cluster.at(leader).stopped().unwrap().to_string().contains("no more handles"));
    assert_eq!(cluster.reply(leader, command), Some(Outcome::Unknown));
    assert_eq!(cluster.reply(leader, query), Some(Outcome::Refused(Refused::Stopped)));
    assert_eq!((cluster.at(leader).applied(), cluster.work(leader)), (applied, None));
}

#[test]
fn a_leader_whose_state_machine_alone_hangs_hands_over_to_a_voter_that_keeps_up() {
    for slow in [0, 1] {
        let (mut cluster, leader, _) = led(Cluster::new(3));
        let mut others: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
        cluster.hosts.stalled_appliers = vec![leader, others.remove(slow)];
        add(&mut cluster, leader, 1);
        cluster.run(1_500);
        assert!(cluster.at(leader).raft().is_leader());
        cluster.run(200);
        assert_eq!(cluster.at(leader).status().leader, Some(member(others[0])));
    }
}

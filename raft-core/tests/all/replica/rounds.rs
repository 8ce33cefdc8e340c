//! The members compare their states soon after a write, whatever is lost, and are silent about them otherwise.

use std::assert_matches;

use raft_core::message::Envelope;
use raft_core::replica::{Outcome, ReplicaConfig, StopReason};
use raft_core::{Configuration, Span, Target};

use super::both_kinds;
use crate::cluster::{Cluster, is_comparison, member, voters};

/// Four election timeouts.
const INTERVAL: Span = Span::from_millis(1_200);

fn differing(cluster: &Cluster) -> Vec<u64> {
    let differs =
        |id: &u64| matches!(cluster.processes[id].replica.stopped(), Some(StopReason::Differs { .. }));
    cluster.processes.keys().copied().filter(differs).collect()
}

#[test]
fn one_write_is_compared_within_the_interval_and_adds_no_entry() {
    for odd in 1..=3 {
        for mut cluster in both_kinds() {
            let leader = cluster.elect();
            cluster.state_mut(odd).sum += 500;
            cluster.add(leader, 1);
            let last = cluster.at(leader).status().last;
            cluster.run_for(INTERVAL);
            assert_eq!(differing(&cluster), [odd]);
            assert_eq!(cluster.at(odd).status().last, last);
        }
    }
}

#[test]
fn a_steady_load_is_compared_too() {
    for mut cluster in both_kinds() {
        let leader = cluster.elect();
        let odd = cluster.follower(leader);
        cluster.state_mut(odd).sum += 500;
        for _ in 0..130 {
            cluster.add(leader, 1);
            cluster.run(10);
        }
        assert_eq!(differing(&cluster), [odd]);
    }
}

#[test]
fn an_idle_cluster_compares_once() {
    for mut cluster in both_kinds() {
        let leader = cluster.elect();
        cluster.add(leader, 1);
        cluster.run(20_000);
        assert_eq!(cluster.hosts.sent.iter().filter(|sent| is_comparison(sent)).count(), 2 + 6);
    }
}

#[test]
fn a_quiescent_cluster_compares_as_it_falls_quiet_and_then_needs_no_tick() {
    let mut config = ReplicaConfig::default();
    config.raft.quiescence = true;
    let feature_level = raft_core::FeatureLevel::LATEST;
    let founding = Configuration { feature_level, ..voters(3) };
    let mut cluster = Cluster::with_members(config, founding, 3);
    let leader = cluster.elect();
    cluster.add(leader, 1);
    cluster.run(400);
    let applied = cluster.at(leader).applied();
    for id in 1..=3 {
        assert!(cluster.at(id).digest_at(applied).is_some());
        assert_eq!(cluster.at(id).next_tick(), None);
    }
}

#[test]
fn a_wrong_member_that_has_missed_a_round_asks_for_another() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let odd = cluster.follower(leader);
    cluster.state_mut(odd).sum += 500;
    cluster.network.drops = [
        |sent: &Envelope| is_comparison(sent) && sent.to == member(1),
        |sent: &Envelope| is_comparison(sent) && sent.to == member(2),
    ][odd as usize - 1];
    cluster.add(leader, 1);
    cluster.run(10_000);
    assert_eq!(differing(&cluster), []);
    cluster.network.drops = |_| false;
    cluster.run(21_000);
    assert_eq!(differing(&cluster), [odd]);
}

#[test]
fn a_new_member_neither_answers_nor_votes_before_its_state_is_the_leaders() {
    for is_detached in [false, true] {
        let cluster = Cluster::with_members(ReplicaConfig::default(), voters(1), 2);
        let mut cluster = if is_detached { cluster.detached() } else { cluster };
        cluster.state_mut(1).sum += 500;
        cluster.network.drops = is_comparison;
        cluster.run_for(INTERVAL);
        let (now, voters) = (cluster.now, [member(1), member(2)].into_iter().collect());
        cluster.at(1).change_membership(now, Target { voters, ..Target::default() }).unwrap();
        cluster.run_for(INTERVAL);
        let (query, command) = (cluster.query(2), cluster.add(2, 0));
        cluster.run(300);
        assert_eq!((cluster.reply(2, query), cluster.reply(2, command)), (None, None));
        assert!(!cluster.at(1).raft().configuration().is_voter(member(2)));

        cluster.network.drops = |_| false;
        cluster.run(3_000);
        assert_matches!(cluster.reply(2, query), Some(Outcome::Answer(500, _)));
        assert_eq!(cluster.reply(2, command), Some(Outcome::Done(500)));
        assert!(cluster.at(1).raft().configuration().is_voter(member(2)));
        cluster.assert_converged();
    }
}

#[test]
fn a_new_member_is_admitted_by_a_leader_that_compares_nothing() {
    let mut cluster = Cluster::with_members(ReplicaConfig::default(), voters(1), 2);
    cluster.config.digest_every = 0;
    cluster.start(1);
    cluster.run_for(INTERVAL);
    let (now, voters) = (cluster.now, [member(1), member(2)].into_iter().collect());
    cluster.at(1).change_membership(now, Target { voters, ..Target::default() }).unwrap();
    cluster.run_for(INTERVAL);
    assert!(cluster.at(2).raft().configuration().is_voter(member(2)) && !cluster.at(2).is_joining());
}

//! Members compare the digests of their states: the one that differs from a majority stops, and never another one.

use std::assert_matches;

use raft_core::journal::{OnDamage, StopMarker};
use raft_core::message::{Envelope, Message, StateDigest};
use raft_core::replica::{Outcome, ReplicaConfig, StopReason};
use raft_core::{Boot, Configuration, Index, LogId, Span, Term};

use super::compacting;
use crate::cluster::{Cluster, ReplicaProcess, identity, member, voters};

const SHORT: Span = Span::from_millis(100);
const EVERY: u64 = 10;

fn with_members(founding: Configuration, servers: u64) -> Cluster {
    Cluster::with_members(
        ReplicaConfig { digest_every: EVERY, ..ReplicaConfig::default() },
        founding,
        servers,
    )
}

fn with_voters(count: u64) -> Cluster {
    with_members(voters(count), count)
}

fn is_digest(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::StateDigest(_))
}

/// Commits commands until the entry at `index` is applied everywhere.
fn apply_through(cluster: &mut Cluster, leader: u64, index: u64) {
    while cluster.at(leader).applied() < Index(index) {
        cluster.add(leader, 1);
        cluster.run(1);
    }
    cluster.run_for(SHORT);
}

/// The nodes that stopped because their state differs, with the index.
fn stopped(cluster: &Cluster) -> Vec<(u64, u64)> {
    let at = |(id, node): (&u64, &ReplicaProcess)| match node.replica.stopped() {
        None => None,
        Some(StopReason::Differs { ours, theirs }) => {
            assert_eq!(ours.last, theirs.last);
            assert_ne!((ours.state, ours.sessions), (theirs.state, theirs.sessions));
            Some((*id, ours.last.index.0))
        }
        Some(other) => panic!("n{id} stopped: {other}"),
    };
    cluster.processes.iter().filter_map(at).collect()
}

/// A message as a member sends it: no signature, and no proof but its sender's name.
fn digest_from(from: u64, to: u64, boot: u64, index: u64, state: u64) -> Envelope {
    let last = LogId { term: Term(1), index: Index(index) };
    Envelope {
        cluster: identity(from).cluster,
        epoch: identity(from).epoch,
        from: member(from),
        from_boot: Boot(boot),
        to: member(to),
        to_boot: Boot(0),
        message: Message::StateDigest(StateDigest { last, state, sessions: 0, method: 0 }),
    }
}

#[test]
fn all_take_the_digest_after_the_same_entries_however_these_come() {
    let mut cluster = with_voters(3);
    let leader = cluster.elect();
    let late = cluster.follower(leader);
    let node = cluster.processes.remove(&late).unwrap();
    apply_through(&mut cluster, leader, 35);
    cluster.processes.insert(late, node);
    // The late one applies everything at once.
    cluster.run(1_000);
    cluster.assert_converged();
    for index in [10, 20, 30] {
        let digests: Vec<_> = (1..=3).map(|id| cluster.at(id).digest_at(Index(index))).collect();
        let first = digests[0].expect("all take one here");
        assert_eq!(digests, [Some(first); 3]);
        assert_eq!(first.last.index, Index(index));
        let history = &cluster.at(leader).state().history;
        let sum = history.iter().filter(|(at, _)| at.0 <= index).count() as u64;
        assert_eq!(first.state, sum, "of the state then, not of a later one");
    }
    assert_eq!(cluster.at(leader).digest_at(Index(34)), None);
}

#[test]
fn the_odd_replica_stops_and_the_others_go_on_whoever_it_is() {
    for odd in 1..=3 {
        let mut cluster = with_voters(3);
        let leader = cluster.elect();
        cluster.state_mut(odd).sum += 1;
        apply_through(&mut cluster, leader, 9);
        assert_eq!(stopped(&cluster), []);
        for _ in 0..3 {
            cluster.add(leader, 1);
            cluster.run_for(SHORT);
        }
        assert_eq!(stopped(&cluster), [(odd, EVERY)]);
        let text = cluster.at(odd).stopped().unwrap().to_string();
        assert!(text.contains("10") && text.contains("differs"), "{text}");
        assert_eq!(cluster.hosts.divergence_reports, [], "a majority knows who is right");

        cluster.crash(odd);
        let leader = cluster.elect();
        let ticket = cluster.add(leader, 1);
        apply_through(&mut cluster, leader, 40);
        assert_matches!(cluster.reply(leader, ticket), Some(Outcome::Done(_)));
        cluster.assert_converged();
    }
}

#[test]
fn without_a_majority_all_report_and_nobody_stops() {
    for (count, odd) in [(2, vec![1]), (3, vec![1, 2]), (4, vec![1, 2])] {
        let mut cluster = with_voters(count);
        let leader = cluster.elect();
        for id in odd {
            cluster.state_mut(id).sum += if count == 4 { 10 } else { 10 * id };
        }
        apply_through(&mut cluster, leader, EVERY);
        assert_eq!(stopped(&cluster), []);
        for id in 1..=count {
            assert!(
                cluster.hosts.divergence_reports.contains(&id),
                "n{id} of {count} is silent: {:?}",
                cluster.hosts.divergence_reports
            );
        }
    }
}

/// The third voter could decide, but it is down: it must not keep the two from reporting.
#[test]
fn a_voter_that_is_down_is_not_waited_for_and_decides_when_it_is_back() {
    let mut cluster = with_voters(3);
    let leader = cluster.elect();
    let (odd, down) = (cluster.follower(leader), 6 - leader - cluster.follower(leader));
    apply_through(&mut cluster, leader, EVERY);
    let node = cluster.processes.remove(&down).unwrap();
    cluster.state_mut(odd).sum += 1;
    apply_through(&mut cluster, leader, 2 * EVERY);
    assert_eq!(cluster.hosts.divergence_reports, [], "it may only be late");
    apply_through(&mut cluster, leader, 3 * EVERY);
    assert!(
        cluster.hosts.divergence_reports.contains(&leader) && cluster.hosts.divergence_reports.contains(&odd)
    );
    assert_eq!(stopped(&cluster), []);
    cluster.processes.insert(down, node);
    cluster.run(1_000);
    assert_eq!(stopped(&cluster), [(odd, 2 * EVERY)]);
}

#[test]
fn a_single_member_stops_nobody_whatever_it_sends() {
    let mut cluster = with_voters(3);
    let leader = cluster.elect();
    apply_through(&mut cluster, leader, 3 * EVERY);
    let victim = cluster.follower(leader);
    let own = cluster.at(victim).digest_at(Index(EVERY)).unwrap();
    for boot in 1..5 {
        for index in (EVERY..=10 * EVERY).step_by(EVERY as usize) {
            for state in [own.state + 1, own.state + 2, own.state + 1] {
                cluster.network.inject(digest_from(leader, victim, boot, index, state));
            }
        }
    }
    // A server that is no member, and digests of entries that nobody has.
    cluster.network.inject(digest_from(9, victim, 1, EVERY, own.state + 1));
    cluster.network.inject(digest_from(leader, victim, 4, u64::MAX, 0));
    cluster.settle();
    assert_eq!(stopped(&cluster), []);
}

#[test]
fn learners_stop_too_and_do_not_count() {
    let founding = Configuration {
        learners: [member(3), member(4)].into_iter().collect(),
        ..Configuration::of_voters([member(1), member(2)])
    };
    // A learner that is still joining would take the leader's state instead.
    let joined = || {
        let mut cluster = with_members(founding.clone(), 4);
        cluster.run_until(|cluster| (3..=4).all(|id| !cluster.at(id).is_joining()));
        (cluster.elect(), cluster)
    };
    // Both voters agree, and an odd learner hears it from both.
    let (leader, mut cluster) = joined();
    cluster.state_mut(4).sum += 1;
    apply_through(&mut cluster, leader, EVERY);
    assert_eq!((stopped(&cluster), &cluster.hosts.divergence_reports[..]), (vec![(4, EVERY)], &[][..]));
    // Three of four agree, but only one of them is a voter.
    let (leader, mut cluster) = joined();
    cluster.state_mut(leader).sum += 1;
    apply_through(&mut cluster, leader, EVERY);
    assert_eq!(stopped(&cluster), []);
    assert!((1..=4).all(|id| cluster.hosts.divergence_reports.contains(&id)));
}

#[test]
fn a_replay_leads_to_the_same_digests_and_cures_a_machine_whose_memory_failed() {
    let mut cluster = with_voters(3);
    let leader = cluster.elect();
    apply_through(&mut cluster, leader, EVERY);
    let before = cluster.at(leader).digest_at(Index(EVERY));
    cluster.state_mut(leader).sum += 1;
    apply_through(&mut cluster, leader, 2 * EVERY);
    assert_eq!(stopped(&cluster), [(leader, 2 * EVERY)]);
    cluster.disk(leader).remove(StopMarker::FILE);
    cluster.start(leader);
    let next = cluster.elect();
    apply_through(&mut cluster, next, 3 * EVERY);
    assert_eq!(cluster.at(leader).digest_at(Index(EVERY)), before);
    cluster.assert_converged();
}

/// Nobody writes any more, so no further digest is due. The others answer the digest that the replay leads to.
#[test]
fn a_wrong_state_in_a_snapshot_is_found_at_the_restart_and_repaired_without_the_snapshot() {
    let mut cluster = with_voters(3);
    let leader = cluster.elect();
    let odd = cluster.follower(leader);
    apply_through(&mut cluster, leader, EVERY - 2);
    cluster.state_mut(odd).sum += 1;
    cluster.at(odd).take_snapshot();
    cluster.network.drops = is_digest;
    apply_through(&mut cluster, leader, EVERY);
    assert_eq!(stopped(&cluster), []);
    cluster.network.drops = |_| false;
    cluster.start(odd);
    cluster.run(1_000);
    assert_eq!(stopped(&cluster), [(odd, EVERY)]);

    let files = cluster.disk(odd);
    files.remove(StopMarker::FILE);
    let before = files.len();
    files.retain(|name, _| !name.starts_with("snapshot-"));
    assert_eq!(files.len(), before - 1);
    cluster.on_damage = OnDamage::Abstain;
    cluster.start(odd);
    cluster.run(1_000);
    cluster.assert_converged();
}

/// Its state was wrong, and a snapshot replaced it. What the others say about the state of then comes too late.
#[test]
fn late_digests_of_a_state_that_a_snapshot_replaced_stop_nobody() {
    let mut cluster = compacting();
    let leader = cluster.elect();
    let odd = cluster.follower(leader);
    cluster.network.drops = is_digest;
    cluster.state_mut(odd).sum += 1;
    apply_through(&mut cluster, leader, 10);
    let wrong = cluster.at(odd).digest_at(Index(10));
    assert!(wrong.is_some() && wrong != cluster.at(leader).digest_at(Index(10)));
    let late: Vec<Envelope> = cluster.hosts.sent.iter().filter(|sent| is_digest(sent)).cloned().collect();
    let node = cluster.processes.remove(&odd).unwrap();
    apply_through(&mut cluster, leader, 200);
    cluster.processes.insert(odd, node);
    cluster.run(2_000);
    assert!(cluster.at(odd).status().snapshot.index > Index(100));
    cluster.network.drops = |_| false;
    late.into_iter().for_each(|envelope| cluster.network.inject(envelope));
    cluster.run_for(SHORT);
    apply_through(&mut cluster, leader, 220);
    cluster.assert_converged();
}

#[test]
fn the_comparison_can_be_turned_off() {
    let config = ReplicaConfig { digest_every: 0, ..ReplicaConfig::default() };
    let mut cluster = Cluster::with_config(3, config);
    let leader = cluster.elect();
    apply_through(&mut cluster, leader, 2 * EVERY);
    assert!(!cluster.hosts.sent.iter().any(is_digest));
}

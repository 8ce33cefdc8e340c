//! Ways in which a cluster may stay without a leader, or a member without its repair.

use alloc::vec;
use alloc::vec::Vec;

use super::cluster::{Cluster, steady};
use crate::config::Config;
use crate::types::{NodeId, Span};

fn led_by_one(size: usize, config: Config) -> Cluster {
    let mut cluster = Cluster::with_config(&vec![(0, Vec::new()); size], config);
    cluster.run(Span::from_millis(10));
    cluster.elect_node(1);
    cluster.run(Span::from_millis(500));
    cluster
}

fn recalling() -> Config {
    Config { recall_timeout: Span::from_millis(100), ..steady() }
}

#[test]
fn a_voter_that_starts_while_the_successor_writes_its_vote_spoils_no_handover() {
    for starts in [false, true] {
        let mut cluster = led_by_one(3, recalling());
        let down = cluster.nodes.remove(&3).expect("it runs");
        cluster.restart(2);
        cluster.run(Span::from_millis(500));
        cluster.slow_disks.push(2);
        let now = cluster.now;
        cluster.raft(1).transfer_leadership(now, Some(NodeId(2))).expect("it follows");
        cluster.settle();
        if starts {
            cluster.start(3, down.disk);
            cluster.settle();
        }
        cluster.slow_disks.clear();
        cluster.sync(2, usize::MAX);
        cluster.run(Span::from_millis(200));
        assert_eq!(cluster.leader(), Some(2), "3 starts: {starts}");
    }
}

#[test]
fn an_elected_successor_keeps_its_votes_through_the_wait_whatever_its_host_has_wanted() {
    for was_wanted in [false, true] {
        let mut cluster = led_by_one(3, Config { quiescence: true, ..recalling() });
        cluster.cut = vec![(3, 2)];
        cluster.restart(2);
        let now = cluster.now;
        if was_wanted {
            cluster.raft(2).wake(now);
        }
        cluster.run(Span::from_millis(500));
        cluster.cut.clear();
        let (now, term) = (cluster.now, cluster.raft(1).term());
        cluster.raft(1).transfer_leadership(now, Some(NodeId(2))).expect("it follows");
        cluster.drain(1);
        // The vote of 3 comes first, and is the last that it says.
        while let Some(envelope) = cluster.network.pop_back() {
            if envelope.message.name() != "RecallAnswer" {
                cluster.deliver(envelope);
            }
        }
        assert!(cluster.raft(2).term() == term.next() && cluster.leader().is_none());
        cluster.nodes.remove(&3);
        cluster.run(Span(2 * steady().election_timeout.0));
        assert_eq!((cluster.leader(), cluster.raft(2).term()), (Some(2), term.next()), "{was_wanted}");
    }
}

/// Without the rollback check, no other message of it wakes the cluster.
#[test]
fn a_voter_that_abstains_repeats_its_call_to_wake() {
    for is_lost in [false, true] {
        let mut cluster = led_by_one(3, Config { quiescence: true, ..steady() });
        assert!(cluster.raft(1).is_quiet());
        cluster.nodes.get_mut(&3).expect("it runs").disk.hard_state.abstaining = true;
        cluster.restart(3);
        if is_lost {
            cluster.cut_off(3);
        }
        let now = cluster.now;
        cluster.raft(3).wake(now);
        cluster.run(Span::from_millis(1_000));
        cluster.cut.clear();
        cluster.run(Span::from_millis(60_000));
        assert!(cluster.raft(3).leader().is_some(), "the first call is lost: {is_lost}");
    }
}

/// The last voter has a damaged state, which a restart would rebuild, and four times the election timeout. All others have lost their stores.
/// Returns whether the last voter gets its turn to lead and to stop.
fn is_last_voter_restarted(last: u64) -> bool {
    let start_without_store = |cluster: &mut Cluster, id| {
        cluster.restart(id);
        cluster.damage(id).expect("it follows");
        cluster.raft(id).put_off_campaign();
    };
    let mut cluster = led_by_one(last as usize, recalling());
    cluster.config.election_timeout.0 *= 4;
    cluster.restart(last);
    cluster.config = recalling();
    cluster.run(Span::from_millis(500));
    (1..last).for_each(|id| start_without_store(&mut cluster, id));
    cluster.damage(last).expect("it follows");
    cluster.settle();
    cluster.elect_node(1);
    (0..3_000).any(|_| {
        cluster.run(Span::from_millis(10));
        for id in 1..last {
            if cluster.raft(id).stopped().is_some() {
                start_without_store(&mut cluster, id);
            }
        }
        cluster.raft(last).stopped().is_some() || !cluster.nodes[&last].is_damaged
    })
}

#[test]
fn one_member_without_a_store_leaves_the_leadership_to_one_that_a_restart_cures() {
    assert!(is_last_voter_restarted(2));
}

#[test]
fn known_defect_two_members_without_stores_lead_in_turn() {
    assert!(!is_last_voter_restarted(3), "remove the defect from docs/reference/known-issues.md");
}

//! The leadership policy: who takes over, why, and how often.

use alloc::vec::Vec;

use super::cluster::{Cluster, member};
use super::solo::{Solo, acknowledgement, append, heartbeat_answer, id, pre_vote};
use crate::action::{Action, RoleName};
use crate::config::Config;
use crate::error::{Limit, Refused};
use crate::message::{Fitness, FitnessReport, Message};
use crate::raft::LeaveReason;
use crate::types::{NodeId, Span, Term};

fn seconds(count: u64) -> Span {
    Span::from_millis(1_000 * count)
}

/// Node 1 leads.
fn cluster_of(size: u64) -> Cluster {
    let mut cluster = Cluster::new(size);
    cluster.elect_node(1);
    cluster.run(seconds(1));
    cluster
}

fn give_priority(cluster: &mut Cluster, id: u64, priority: u8) {
    let (now, config) = (cluster.now, Config { priority, ..cluster.config.clone() });
    cluster.raft(id).reconfigure(now, config).expect("it is valid");
}

/// Cuts a voter off from all but node 1, so that it can't be elected.
fn leave_only_link_to_first(cluster: &mut Cluster, id: u64) {
    let others: Vec<u64> = cluster.nodes.keys().copied().filter(|other| ![1, id].contains(other)).collect();
    cluster.cut.extend(others.into_iter().flat_map(|other| [(id, other), (other, id)]));
}

/// Why a node last stopped leading, and whom it asked to take over.
fn last_end(cluster: &mut Cluster, id: u64) -> Option<(LeaveReason, Option<u64>)> {
    cluster.raft(id).last_leadership_end().map(|end| (end.reason, end.successor.map(|to| to.id.0)))
}

#[test]
fn a_leader_with_a_low_disk_hands_over_to_the_voter_that_has_room() {
    for roomy in [2, 3] {
        let mut cluster = cluster_of(3);
        cluster.raft(5 - roomy).handle_disk_low(true);
        cluster.run(seconds(1));
        cluster.raft(1).handle_disk_low(true);
        cluster.run(Span::from_millis(100));
        assert_eq!(cluster.leader(), Some(roomy));
        assert_eq!(last_end(&mut cluster, 1), Some((LeaveReason::LowDisk, Some(roomy))));
    }
}

#[test]
fn a_leader_stays_if_no_voter_is_strictly_better() {
    let mut all_low = cluster_of(3);
    (1..=3).for_each(|id| all_low.raft(id).handle_disk_low(true));
    let mut low_for_others = cluster_of(5);
    [1, 3, 4, 5].into_iter().for_each(|id| low_for_others.raft(id).handle_disk_low(true));
    low_for_others.raft(1).handle_voters_low(true);
    let mut equal_priorities = cluster_of(3);
    (1..=3).for_each(|id| give_priority(&mut equal_priorities, id, 7));
    for mut cluster in [all_low, low_for_others, equal_priorities] {
        // The followers report with the next heartbeat, so the leader may not know yet how they are.
        cluster.raft(1).handle_disk_low(false);
        cluster.run(Span::from_millis(100));
        let is_low = cluster.raft(3).check_disk_reserve().is_err();
        cluster.raft(1).handle_disk_low(is_low);
        cluster.run(seconds(20));
        assert_eq!((cluster.leader(), last_end(&mut cluster, 1)), (Some(1), None));
    }
}

#[test]
fn health_ranks_above_a_priority() {
    let mut cluster = cluster_of(3);
    give_priority(&mut cluster, 1, 9);
    cluster.raft(1).handle_disk_low(true);
    cluster.run(seconds(20));
    assert!(cluster.leader().is_some_and(|leader| leader != 1));
    assert_eq!(cluster.raft(1).term().0, 2);
    cluster.raft(1).handle_disk_low(false);
    cluster.run(seconds(9));
    assert_ne!(cluster.leader(), Some(1), "its probation lasts 30 seconds");
    cluster.run(seconds(4));
    assert_eq!(cluster.leader(), Some(1));
}

#[test]
fn reach_ranks_above_a_priority_for_as_long_as_the_host_reports_it() {
    let mut cluster = cluster_of(3);
    give_priority(&mut cluster, 1, 9);
    cluster.cut.extend([(1, 3), (3, 1)]);
    for _ in 0..10 {
        let now = cluster.now;
        cluster.raft(1).handle_outreached(now, member(2));
        cluster.run(seconds(2));
    }
    assert_eq!(
        (cluster.leader(), last_end(&mut cluster, 1)),
        (Some(2), Some((LeaveReason::CutLink, Some(2))))
    );
    assert_eq!(cluster.raft(1).term().0, 2);
    cluster.cut.clear();
    cluster.run(seconds(13));
    assert_eq!(
        (cluster.leader(), last_end(&mut cluster, 2)),
        (Some(1), Some((LeaveReason::Priority, Some(1))))
    );
}

/// Among equals the highest number is chosen first.
#[test]
fn a_successor_that_was_not_elected_is_passed_over_in_a_later_term() {
    let mut cluster = cluster_of(5);
    leave_only_link_to_first(&mut cluster, 5);
    let now = cluster.now;
    cluster.raft(1).transfer_leadership(now, None).expect("all voters answer");
    cluster.run(Span::from_millis(20));
    assert_eq!(
        (cluster.leader(), last_end(&mut cluster, 1)),
        (None, Some((LeaveReason::Requested, Some(5))))
    );
    cluster.elect_node(1);
    cluster.run(Span::from_millis(100));
    let now = cluster.now;
    cluster.raft(1).transfer_leadership(now, None).expect("all voters answer");
    cluster.run(Span::from_millis(20));
    assert_eq!(cluster.leader(), Some(4));
}

#[test]
fn a_leader_that_has_left_for_its_health_lets_the_others_campaign_first() {
    let mut cluster = cluster_of(5);
    leave_only_link_to_first(&mut cluster, 5);
    cluster.raft(1).handle_disk_low(true);
    cluster.run(seconds(2));
    assert_eq!(last_end(&mut cluster, 1), Some((LeaveReason::LowDisk, Some(5))));
    assert!(cluster.leader().is_some_and(|leader| (2..=4).contains(&leader)));
}

/// Each attempt costs two terms, and the waits between them are 30 and 120 seconds.
#[test]
fn a_voter_with_a_priority_that_cannot_be_elected_disturbs_ever_more_rarely() {
    let mut cluster = cluster_of(4);
    leave_only_link_to_first(&mut cluster, 4);
    give_priority(&mut cluster, 4, 1);
    cluster.run(seconds(100));
    assert!((3..=5).contains(&cluster.raft(1).term().0), "{}", cluster.raft(1).term());
}

#[test]
fn a_leader_that_steps_down_asks_only_a_voter_that_answers_afterwards() {
    for gone in [4, 5] {
        let mut cluster = cluster_of(5);
        cluster.nodes.remove(&gone);
        let now = cluster.now;
        cluster.raft(1).step_down(now).expect("all voters were heard lately");
        cluster.run(Span::from_millis(20));
        assert!(cluster.leader().is_some_and(|leader| leader != 1), "without {gone}");
    }
}

#[test]
fn a_leader_that_loses_its_leadership_says_why() {
    let mut cluster = cluster_of(3);
    cluster.cut_off(1);
    cluster.run(seconds(2));
    assert_eq!(last_end(&mut cluster, 1), Some((LeaveReason::NoMajority, None)));
    let mut node = Solo::leader(3, 2, &[1]);
    node.hear(2, append(3, id(1, 1), &[3], 0));
    let end = node.raft.last_leadership_end().expect("it has led");
    assert_eq!((end.term.0, end.reason, end.successor), (2, LeaveReason::HigherTerm, None));
}

/// Node 1 has the newest log, and learns first that leader 2 is gone. Node 3 refuses it, and then asks for itself.
#[test]
fn a_voter_that_was_refused_for_asking_early_asks_again_when_a_worse_one_does() {
    let mut node = Solo::new(3, 2, &[1]);
    node.hear(2, append(2, id(1, 1), &[2], 0));
    node.raft.handle_leader_gone(node.now, member(2));
    node.wait(Config::default().heartbeat_interval);
    assert_eq!((node.role(), node.names_to(3)), (RoleName::PreCandidate, alloc::vec!["PreVote"]));
    node.hear(3, pre_vote(2, id(1, 1)));
    assert_eq!(node.names_to(3), ["PreVoteAnswer", "PreVote"]);
}

#[test]
fn a_report_that_the_leader_is_gone_does_not_delay_the_usual_campaign() {
    let mut node = Solo::new(3, 2, &[1]);
    node.hear(2, append(2, id(1, 1), &[2], 0));
    let usual = node.raft.next_tick().expect("its election timer runs");
    node.wait(Span::from_millis(240));
    node.raft.handle_leader_gone(node.now, member(2));
    node.wait(Config::default().heartbeat_interval);
    assert_eq!(node.role(), RoleName::PreCandidate);
    assert!(node.raft.next_tick().is_some_and(|next| next <= usual));
}

#[test]
fn proposals_beyond_a_committed_entry_of_a_later_term_are_lost_at_once() {
    let mut node = Solo::leader(3, 2, &[1]);
    let proposed = ["a", "b", "c"].map(|text| node.propose(text).expect("it leads"));
    node.hear(2, append(3, id(1, 1), &[3], 2));
    let lost: Vec<&Action> = node.notices.iter().filter(|it| matches!(it, Action::Lost(_))).collect();
    assert_eq!(lost, proposed.map(Action::Lost).iter().collect::<Vec<_>>());
}

#[test]
fn a_leader_refuses_proposals_from_the_first_timeout_until_its_backlog_is_committed() {
    let config =
        Config { proposal_timeout: Span::from_millis(300), recall_timeout: Span(0), ..Config::default() };
    let mut node = Solo::leader_with_config(3, 2, &[1], config);
    node.hear(2, acknowledgement(2, 1, 2));
    for text in ["a", "b", "c", "d"] {
        node.propose(text).expect("nothing has timed out");
        node.hear(2, heartbeat_answer(2, 1));
        node.wait(Span::from_millis(100));
    }
    for matched in 3..=6 {
        assert_eq!(node.propose("e"), Err(Refused::Busy(Limit::Proposals)), "before {matched}");
        node.hear(2, acknowledgement(2, 1, matched));
    }
    assert!(node.propose("e").is_ok());
}

#[test]
fn a_late_copy_of_a_priority_does_not_make_an_unfit_voter_fit() {
    let mut node = Solo::leader(3, 2, &[1]);
    let claim = |fitness| Message::FitnessReport(FitnessReport { term: Term(2), fitness });
    node.hear(2, acknowledgement(2, 1, 2));
    assert!(node.raft.can_count_on(member(2)));
    node.hear(2, claim(Fitness::Unfit));
    node.hear(2, claim(Fitness::Fit { priority: 1 }));
    assert!(!node.raft.can_count_on(member(2)));
    for _ in 0..3 {
        node.wait(Span::from_millis(100));
        node.hear(2, heartbeat_answer(2, 1));
    }
    assert!(node.raft.can_count_on(member(2)));
}

/// The back-off is for the policy. An operator may try again at once.
#[test]
fn a_probation_does_not_prevent_a_transfer_to_a_named_voter() {
    let mut cluster = cluster_of(3);
    let now = cluster.now;
    cluster.raft(1).step_down(now).expect("all voters answer");
    cluster.run(Span::from_millis(20));
    assert!(cluster.raft(1).is_on_probation());
    let (from, now) = (cluster.leader().expect("one leads"), cluster.now);
    cluster.raft(from).transfer_leadership(now, Some(NodeId(1))).expect("it answers");
    cluster.run(Span::from_millis(20));
    assert_eq!(cluster.leader(), Some(1));
}

/// Each outage of a leader stops the cluster for an election timeout, while that of a follower costs nothing.
#[test]
fn a_voter_with_a_priority_that_keeps_dropping_out_leads_ever_more_rarely() {
    let mut cluster = cluster_of(3);
    give_priority(&mut cluster, 1, 9);
    let mut outages = 0;
    for _ in 0..20 {
        outages += u32::from(cluster.leader() == Some(1));
        cluster.cut_off(1);
        cluster.run(seconds(1));
        cluster.cut.clear();
        cluster.run(seconds(4));
    }
    assert!(outages <= 4, "it was the leader in {outages} of its 20 outages");
}

/// The disks of nodes 2 and 3 stall only under a leader's load.
#[test]
fn two_weak_voters_do_not_take_turns_beside_a_healthy_one() {
    let mut cluster = Cluster::new(3);
    cluster.elect_node(3);
    let mut leaders = Vec::new();
    for _ in 0..600 {
        let (leader, now) = (cluster.leader(), cluster.now);
        cluster.slow_disks = leader.into_iter().filter(|id| *id != 1).collect();
        for id in 1..=3 {
            if Some(id) == leader {
                let _ = cluster.raft(id).propose(now, "x".into());
            } else {
                cluster.sync(id, usize::MAX);
            }
        }
        cluster.run(Span::from_millis(50));
        leaders.extend(leader);
    }
    leaders.dedup();
    assert_eq!(leaders, [3, 2, 1]);
}

#[test]
fn a_leader_that_steps_down_without_asking_a_successor_is_on_probation() {
    let mut cluster = cluster_of(3);
    cluster.slow_disks = [2, 3].into();
    cluster.propose(1, "x");
    let now = cluster.now;
    cluster.raft(1).step_down(now).expect("all voters answer");
    cluster.run(Span::from_millis(310));
    assert_eq!(last_end(&mut cluster, 1), Some((LeaveReason::SteppedDown, None)));
    assert!(cluster.raft(1).is_on_probation());
}

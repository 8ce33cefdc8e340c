//! A damaged node: it elects nobody until its peers have repaired it.

use alloc::vec;
use alloc::vec::Vec;

use super::cluster::{Cluster, Disk, log_of, member};
use super::solo::{
    Solo, acknowledgement, append, heartbeat, id, pre_vote, rejection, request_vote, vote_answer,
};
use crate::action::{RoleName, WaitsFor};
use crate::config::Config;
use crate::message::VoteDecision::{Granted, GrantedUnchecked, Refused};
use crate::message::{Abstention, AbstentionAnswer, AppendRejection, Message, VoteAnswer, VoteDecision};
use crate::types::{Index, Round, Span, Term};
use crate::write::HardState;

/// Its log may have lost the configuration in force. So the voter can't tell what its vote is worth, and the candidate decides that.
#[test]
fn a_damaged_node_votes_unchecked_in_every_set() {
    let mut node = damaged(&[1]);
    node.hear(2, pre_vote(2, id(9, 9)));
    assert_eq!(answers(&mut node), [("PreVoteAnswer", GrantedUnchecked)]);
    node.hear(2, request_vote(5, id(5, 9)));
    assert_eq!(answers(&mut node), [("VoteAnswer", GrantedUnchecked)]);
}

/// What is left of its log may be longer than the candidate's, and says nothing.
#[test]
fn a_damaged_node_of_an_even_set_votes_without_comparing_logs() {
    let mut node = damaged_of(4, &[1, 2, 2]);
    node.hear(2, pre_vote(2, id(1, 1)));
    assert_eq!(answers(&mut node), [("PreVoteAnswer", GrantedUnchecked)]);
    node.hear(2, request_vote(5, id(1, 1)));
    assert_eq!(answers(&mut node), [("VoteAnswer", GrantedUnchecked)]);
    node.hear(3, request_vote(5, id(5, 9)));
    assert_eq!(answers(&mut node), [("VoteAnswer", Refused)], "one vote a term, whatever it is worth");
    assert_eq!(node.disk.hard_state.vote, Some(member(2)));
}

#[test]
fn a_candidate_counts_one_unchecked_vote_in_an_even_set_and_none_in_an_odd_one() {
    // (voters, checked and unchecked votes beside its own, elected)
    let table = [
        (2, vec![GrantedUnchecked], true),
        (3, vec![GrantedUnchecked, GrantedUnchecked], false),
        (4, vec![GrantedUnchecked, GrantedUnchecked, GrantedUnchecked], false),
        (4, vec![GrantedUnchecked, Granted], true),
        (5, vec![Granted, GrantedUnchecked, GrantedUnchecked], false),
        (6, vec![Granted, GrantedUnchecked, GrantedUnchecked, GrantedUnchecked], false),
        (6, vec![Granted, GrantedUnchecked, Granted], true),
    ];
    for (voters, votes, is_elected) in table {
        let mut node = Solo::new(voters, 1, &[1]);
        node.campaign();
        assert_eq!(node.role(), RoleName::Candidate, "{voters} voters");
        let term = Term(node.term());
        for (voter, decision) in (2..).zip(&votes) {
            node.hear(voter, Message::VoteAnswer(VoteAnswer { term, decision: *decision }));
        }
        assert_eq!(node.raft.is_leader(), is_elected, "{voters} voters, {votes:?}");
    }
}

/// With two voters, and with four of which one is down, the damaged node is needed for a majority.
#[test]
fn an_even_cluster_elects_a_leader_with_the_vote_of_a_damaged_member() {
    for size in [2, 4] {
        let logs: Vec<_> = (1..=size).map(|_| (1, log_of(&[1, 1, 1]))).collect();
        let mut cluster = Cluster::with_logs(&logs);
        let disk = &mut cluster.nodes.get_mut(&2).expect("it exists").disk;
        disk.hard_state.abstaining = true;
        disk.entries.truncate(1);
        cluster.restart(2);
        if size == 4 {
            cluster.cut_off(4);
        }
        let leader = cluster.elect();
        assert_ne!(leader, 2);
        cluster.run(Span::from_millis(500));
        assert!(!cluster.raft(2).status().abstaining, "{size} voters: it is repaired");
        assert_eq!(cluster.terms(2), cluster.terms(leader));
    }
}

/// Nodes 1, 2 and 3 acknowledged an entry. Node 1 is down, 2 and 3 lost it: node 4, which never had it, must not lead.
#[test]
fn damaged_members_do_not_elect_a_leader_that_lacks_a_committed_entry() {
    let lost = || (1, log_of(&[1]));
    let mut cluster = Cluster::with_logs(&[(1, log_of(&[1, 1])), lost(), lost(), lost()]);
    for id in [2, 3] {
        cluster.nodes.get_mut(&id).expect("it exists").disk.hard_state.abstaining = true;
        cluster.restart(id);
    }
    cluster.cut_off(1);
    cluster.run(Span::from_millis(10_000));
    assert!((2..=4).all(|id| !cluster.raft(id).is_leader()));
}

#[test]
fn a_damaged_node_does_not_campaign() {
    let mut node = damaged(&[1]);
    for _ in 0..100 {
        node.wait(Span::from_millis(100));
    }
    assert_eq!((node.role(), node.term(), node.sent().len()), (RoleName::Follower, 2, 0));
}

/// So its leader knows from the acknowledgements whether the node could be elected.
#[test]
fn a_damaged_node_acknowledges_its_target_only_once_it_abstains_no_more() {
    let mut node = damaged(&[1]);
    node.hear(2, heartbeat(2, 1, 0));
    let round = question(&mut node).expect("it asks");
    node.stalled = true;
    node.hear(2, append(2, id(1, 1), &[2], 1));
    node.hear(2, heartbeat(2, 2, 1));
    assert_eq!(node.names_to(2), ["HeartbeatAnswer"], "it has no target yet");
    node.hear(2, answer(2, round, 3));
    assert_eq!(node.acknowledged_to(2), Some(1));
    node.sync();
    assert_eq!(node.acknowledged_to(2), Some(2), "repaired entries count as they become durable");
    node.hear(2, append(2, id(2, 2), &[2], 1));
    node.sync();
    assert_eq!(node.acknowledged_to(2), None, "its disk still says that it abstains");
    node.sync();
    assert_eq!((node.acknowledged_to(2), node.disk.hard_state.abstaining), (Some(3), false));
    node.hear(2, heartbeat(2, 3, 3));
    assert_eq!(node.applied(), [1, 2, 3]);
}

/// It asks its leader, and again until there is an answer; an answer to any of its questions counts.
#[test]
fn a_damaged_node_asks_its_leader_for_the_target() {
    let mut node = damaged(&[1]);
    assert!(node.sent().is_empty(), "whom should it ask?");
    node.hear(2, heartbeat(2, 1, 0));
    let first = question(&mut node).expect("it asks");
    node.wait(Span::from_millis(50));
    assert_eq!(question(&mut node), None);
    assert_eq!(node.raft.waits_for(), WaitsFor::Repair(None));
    node.wait(Span::from_millis(50));
    let second = question(&mut node).expect("it asks again");
    node.hear(2, append(2, id(1, 1), &[2], 0));
    assert!(abstains(&node));
    node.hear(3, answer(2, second, 1));
    assert!(abstains(&node), "node 3 does not lead");
    node.hear(2, answer(2, second + 1, 1));
    assert!(abstains(&node), "it has not asked that question");
    node.hear(2, answer(2, first, 2));
    assert!(!abstains(&node), "on a long link, each answer comes after the next question has left");
    node.wait(Span::from_millis(500));
    assert_eq!(question(&mut node), None);
}

/// The target is reached by what is durable and confirmed, not by what happens to be there.
#[test]
fn abstention_ends_when_the_durable_log_reaches_the_target() {
    let mut node = damaged(&[1, 2, 2, 2, 2, 2]);
    node.hear(2, append(2, id(1, 1), &[], 0));
    let round = question(&mut node).expect("it asks");
    node.hear(2, answer(2, round, 3));
    assert!(abstains(&node), "its own entries 2 to 6 are not confirmed by this leader");
    node.stalled = true;
    node.hear(2, append(2, id(1, 1), &[2], 0));
    assert!(abstains(&node), "one is missing");
    assert_eq!(node.raft.waits_for(), WaitsFor::Repair(Some(Index(3))));
    node.hear(2, append(2, id(2, 2), &[2], 0));
    assert!(!abstains(&node), "all were on disk before");
    let mut node = damaged(&[1]);
    node.hear(2, heartbeat(2, 1, 0));
    let round = question(&mut node).expect("it asks");
    node.hear(2, answer(2, round, 2));
    node.stalled = true;
    node.hear(2, append(2, id(1, 1), &[2], 0));
    assert!(abstains(&node), "it is not durable");
    node.sync();
    assert!(!abstains(&node));
}

/// The end of the abstention is a write, and no vote leaves before it is durable.
#[test]
fn the_first_vote_waits_for_the_durable_end_of_the_abstention() {
    let mut node = damaged(&[1]);
    node.hear(2, append(2, id(1, 1), &[], 0));
    let round = question(&mut node).expect("it asks");
    node.stalled = true;
    node.hear(2, answer(2, round, 1));
    assert!(!abstains(&node) && node.disk.hard_state.abstaining, "not durable yet");
    node.wait(Span::from_millis(300));
    node.hear(3, request_vote(3, id(9, 9)));
    assert!(answers(&mut node).is_empty());
    node.sync();
    assert_eq!(answers(&mut node), [("VoteAnswer", Granted)]);
    assert!(!node.disk.hard_state.abstaining);
    node.restart();
    assert!(!abstains(&node));
}

/// If its disk was set back, it may have voted in this term before. A second vote could make a second leader.
#[test]
fn a_repaired_node_does_not_vote_in_the_term_of_its_repair() {
    let mut node = damaged(&[1]);
    node.hear(2, append(2, id(1, 1), &[], 0));
    let round = question(&mut node).expect("it asks");
    node.hear(2, answer(2, round, 1));
    node.wait(Span::from_millis(300));
    node.hear(3, request_vote(2, id(9, 9)));
    assert_eq!(answers(&mut node), [("VoteAnswer", Refused)]);
    node.hear(3, request_vote(3, id(9, 9)));
    assert_eq!(answers(&mut node), [("VoteAnswer", Granted)]);
}

#[test]
fn a_crash_before_the_end_is_durable_leaves_it_abstaining() {
    let mut node = damaged(&[1]);
    node.hear(2, append(2, id(1, 1), &[], 0));
    let round = question(&mut node).expect("it asks");
    node.stalled = true;
    node.hear(2, answer(2, round, 1));
    node.restart();
    assert!(abstains(&node));
}

/// Each boot asks anew, and answers of an earlier boot are ignored, even where the round is the same.
#[test]
fn each_boot_asks_anew() {
    let mut node = damaged(&[1]);
    node.hear(2, append(2, id(1, 1), &[], 0));
    let before = question(&mut node).expect("it asks");
    let late = node.envelope(2, node.raft.boot(), answer(2, before, 1));
    node.restart();
    node.hear(2, append(2, id(1, 1), &[], 0));
    let after = question(&mut node).expect("it asks again");
    assert_eq!(before, after, "so that only the boot tells them apart");
    assert_eq!(node.receive(late), Ok(()));
    assert!(abstains(&node));
    node.hear(2, answer(2, after, 1));
    assert!(!abstains(&node));
}

/// Only a leader of at least the durable term sets the target: an older one may lack what was acknowledged.
#[test]
fn an_answer_of_an_old_term_sets_no_target() {
    let mut node = damaged(&[1]);
    node.hear(2, append(2, id(1, 1), &[], 0));
    let round = question(&mut node).expect("it asks");
    node.hear(3, vote_answer(3, false));
    node.hear(2, answer(2, round, 1));
    node.hear(3, append(3, id(1, 1), &[], 0));
    assert!(abstains(&node));
    assert_eq!(question(&mut node), None, "the question under way is repeated in time");
    node.wait(Span::from_millis(100));
    let round = question(&mut node).expect("it asks the new leader");
    node.hear(3, answer(3, round, 1));
    assert!(!abstains(&node));
}

/// A cluster repairs a damaged member and lives on without its vote meanwhile.
#[test]
fn a_cluster_repairs_a_damaged_member() {
    let mut cluster =
        Cluster::with_logs(&[(3, log_of(&[1, 2, 3, 3])), (3, log_of(&[1, 2, 3, 3])), (3, log_of(&[1]))]);
    cluster.nodes.get_mut(&3).expect("it exists").disk.hard_state.abstaining = true;
    cluster.restart(3);
    assert!(cluster.raft(3).status().abstaining);
    let leader = cluster.elect();
    assert_ne!(leader, 3);
    cluster.run(Span::from_millis(300));
    assert!(!cluster.raft(3).status().abstaining);
    assert_eq!(cluster.terms(3), cluster.terms(leader));
    // With the other follower gone, the repaired member's vote elects a leader again.
    let gone = 3 - leader;
    cluster.cut_off(gone);
    cluster.restart(leader);
    cluster.run(Span::from_millis(1_500));
    let leads = [leader, 3].map(|id| cluster.raft(id).is_leader());
    assert!(leads.contains(&true), "{leads:?}");
    assert_eq!(cluster.raft(3).status().vote.map(|vote| vote != member(gone)), Some(true));
}

/// Node 1 of three, in term 2, abstaining.
fn damaged(log: &[u64]) -> Solo {
    damaged_of(3, log)
}

fn damaged_of(voters: u64, log: &[u64]) -> Solo {
    let hard_state = HardState { term: Term(2), abstaining: true, ..HardState::default() };
    let disk = Disk { hard_state, entries: log_of(log), ..Disk::default() };
    Solo::with_disk(voters, disk, Config::default())
}

fn abstains(node: &Solo) -> bool {
    node.raft.status().abstaining
}

fn answer(term: u64, round: u64, last: u64) -> Message {
    Message::AbstentionAnswer(AbstentionAnswer { term: Term(term), round: Round(round), last: Index(last) })
}

/// The round of the question for the target since the last look.
fn question(node: &mut Solo) -> Option<u64> {
    node.sent().into_iter().find_map(|(_, message)| match message {
        Message::Abstention(m) => Some(m.round.0),
        _ => None,
    })
}

/// Votes and pre-votes given since the last look.
fn answers(node: &mut Solo) -> Vec<(&'static str, VoteDecision)> {
    let decision = |message: &Message| match message {
        Message::PreVoteAnswer(m) => Some(m.decision),
        Message::VoteAnswer(m) => Some(m.decision),
        _ => None,
    };
    node.sent().iter().filter_map(|(_, m)| decision(m).map(|decision| (m.name(), decision))).collect()
}

/// Its directory was rolled back, and its earlier start with the same boot had no rollback check. A late rejection proves nothing.
#[test]
fn a_leader_repairs_a_follower_that_has_lost_acknowledged_entries_within_one_boot() {
    let mut node = Solo::leader(3, 2, &[1, 1]);
    node.hear(2, acknowledgement(2, 1, 3));
    node.hear(2, Message::Abstention(Abstention { term: Term(2), round: Round(1) }));
    node.propose("next").expect("it leads");
    node.wait(Config::default().heartbeat_interval);
    for (round, progress) in [(1, (5, 3)), (2, (2, 0))] {
        let Message::AppendRejection(late) = rejection(2, id(2, 3), id(1, 1)) else { unreachable!() };
        node.hear(2, Message::AppendRejection(AppendRejection { round: Round(round), ..late }));
        assert_eq!(node.progress(2), progress, "round {round}");
    }
}

//! What the hunt finds in noraft 0.7.1. `report.md` describes it.

use noraft::{Action, ClusterConfig, Message, Node, NodeId};
use raft_sim::Plan;
use subject_noraft::hunt;

#[test]
fn it_passes_while_no_voter_is_removed() {
    hunt(false).events(4_000).seeds(0..40).run();
}

/// Most seeds that fail meet the forgotten vote first, so the test replays the plan that seed 136 shrinks to.
#[test]
fn a_cluster_that_removes_a_voter_may_never_elect_a_leader_again() {
    let plan = Plan::read("tests/removal-of-the-leader.json".as_ref()).expect("the plan can be read");
    assert_eq!(hunt(true).replay(&plan).failure.expect("the run has failed").oracle, "liveness");
}

/// About one seed in three finds this.
#[test]
fn a_leader_that_removes_itself_forgets_its_vote() {
    let found = hunt(true).events(4_000).seeds(0..200).first_failure().expect("a seed fails");
    assert_eq!(found.failure.expect("the run has failed").oracle, "vote-durable");
}

#[test]
fn noraft_alone_clears_the_vote_of_a_removed_leader_within_its_term() {
    let (one, two) = (NodeId::new(1), NodeId::new(2));
    let (mut old, mut new) = (Node::start(one), Node::start(two));
    old.create_cluster(&[one]);
    let term = old.current_term();
    assert_eq!(old.voted_for(), Some(one));
    old.propose_config(ClusterConfig { new_voters: [two].into(), ..old.config().clone() });
    while old.role().is_leader() {
        deliver(&mut old, &mut new);
        deliver(&mut new, &mut old);
    }
    assert_eq!((old.current_term(), old.voted_for()), (term, None));
}

/// The same without the simulator. Thesis §4.2.2: a server that is not in its newest configuration must still campaign, until that
/// configuration is committed.
#[test]
fn noraft_alone_has_no_leader_after_a_restart_in_the_middle_of_a_removal() {
    let (one, two) = (NodeId::new(1), NodeId::new(2));
    let (mut old, mut new) = (Node::start(one), Node::start(two));
    old.create_cluster(&[one]);
    old.propose_config(ClusterConfig { new_voters: [two].into(), ..old.config().clone() });
    // The joint configuration is committed, and the leader appends the last one. It restarts before it has sent that.
    while old.config().is_joint_consensus() {
        deliver(&mut old, &mut new);
        deliver(&mut new, &mut old);
    }
    let mut old = Node::restart(one, old.current_term(), old.voted_for(), old.log().clone());
    for _ in 0..100 {
        for node in [&mut old, &mut new] {
            node.handle_election_timeout();
        }
        for _ in 0..4 {
            deliver(&mut old, &mut new);
            deliver(&mut new, &mut old);
        }
        assert!(!old.role().is_leader() && !new.role().is_leader());
    }
    assert!(new.current_term().get() > 100, "the new voter campaigns in vain");
}

fn deliver(from: &mut Node, to: &mut Node) {
    let message = |action| match action {
        Action::SendMessage(_, message) | Action::BroadcastMessage(message) => Some(message),
        _ => None,
    };
    for message in from.actions_mut().filter_map(message).collect::<Vec<Message>>() {
        to.handle_message(&message).unwrap();
    }
}

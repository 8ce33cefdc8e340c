#[path = "since_0_6.rs"]
#[allow(clippy::duplicate_mod, reason = "one source, compiled against two versions")]
mod shared;

use raft::StateRole;
use raft::prelude::ConfChangeType::{AddNode, RemoveNode};
use raft::prelude::*;
use raft_0_7 as raft;

use shared::Cluster;

#[test]
fn without_pre_vote_a_removed_node_keeps_a_candidate_behind_in_terms() {
    let mut cluster = Cluster::new(3, &[1, 2, 3], |_| {});
    let mut change = |change_type, node_id, passes: &dyn Fn(&Message) -> bool| {
        if cluster.node(1).raft.term == 0 {
            cluster.node(1).campaign().unwrap();
            cluster.deliver(passes);
        }
        let change = ConfChange { change_type, node_id, ..ConfChange::default() };
        cluster.node(1).propose_conf_change(Vec::new(), change).unwrap();
        cluster.deliver(passes);
    };
    // Node 3 does not learn that it is removed. Node 2 learns that it is removed, but not that it is added again.
    change(RemoveNode, 3, &|message| message.to != 3);
    change(RemoveNode, 2, &|message| message.to != 3);
    change(AddNode, 2, &|_| false);
    cluster.node(1).raft.become_follower(1, raft::INVALID_ID);
    (0..3).for_each(|_| cluster.node(3).campaign().unwrap());

    // Nodes 1 and 2 are all voters, and reach each other. Node 3 reaches only node 2, and campaigns as often as node 1.
    let passes = |message: &Message| message.from == 2 || message.to == 2;
    let mut tick = |ids: &[u64]| {
        for id in ids {
            cluster.node(*id).raft.set_randomized_election_timeout(10);
            cluster.node(*id).tick();
        }
        let is_answered = cluster.deliver(passes).iter().any(|message| message.to == 1);
        (is_answered, cluster.node(1).raft.state)
    };
    for _ in 0..1_000 {
        assert!(matches!(tick(&[1, 2, 3]), (false, StateRole::Follower | StateRole::Candidate)));
    }
    assert!((0..100).any(|_| tick(&[1, 2]) == (true, StateRole::Leader)), "it ends when node 3 stops");
}

#[test]
fn a_follower_that_the_quorum_needs_waits_for_ever_for_a_snapshot_of_an_uncommitted_entry() {
    let mut cluster = Cluster::new(2, &[1, 2], |_| {});
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);

    // Entry 2 reaches node 2, and the acknowledgement is lost. Node 2 then asks for a snapshot through that entry.
    cluster.node(1).propose(Vec::new(), b"write".to_vec()).unwrap();
    cluster.deliver(|message| message.from == 1);
    cluster.node(2).request_snapshot().unwrap();
    assert_eq!(cluster.node(2).raft.pending_request_snapshot, 2);

    for _ in 0..1_000 {
        // No state machine has a snapshot of an entry that is not committed. `MemStorage` would invent one.
        cluster.node(1).store().wl().trigger_snap_unavailable();
        cluster.deliver(|_| true);
        let leader = &cluster.node(1).raft;
        assert_eq!((leader.state, leader.raft_log.committed), (StateRole::Leader, 1));
        (1..=2).for_each(|id| _ = cluster.node(id).tick());
    }
}

#[test]
fn a_node_of_higher_priority_with_a_longer_but_older_log_blocks_each_election() {
    let mut cluster = Cluster::new(3, &[1, 2, 3], |_| {});
    cluster.node(2).set_priority(1);
    cluster.node(2).campaign().unwrap();
    cluster.deliver(|_| true);

    // Node 2 is cut off with entries 2 and 3 of term 1. Node 3 leads term 2, and gives entry 2 to node 1.
    (0..2).for_each(|_| cluster.node(2).propose(Vec::new(), b"write".to_vec()).unwrap());
    cluster.node(3).campaign().unwrap();
    cluster.deliver(|message| message.from != 2 && message.to != 2);

    // Node 3 fails. The others are a majority, and reach each other.
    let mut elects = |priority| {
        cluster.node(2).set_priority(priority);
        (0..100).any(|round| {
            let candidate = 1 + round % 2;
            cluster.node(candidate).campaign().unwrap();
            cluster.deliver(|message| message.from != 3 && message.to != 3);
            cluster.node(candidate).raft.state == StateRole::Leader
        })
    };
    assert!(!elects(1));
    assert!(elects(0), "it ends without the priority");
}

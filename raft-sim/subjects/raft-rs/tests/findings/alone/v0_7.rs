#[path = "since_0_6.rs"]
#[allow(clippy::duplicate_mod, reason = "one source, compiled against two versions")]
mod shared;

use raft::StateRole;
use raft::prelude::ConfChangeType::{AddNode, RemoveNode};
use raft::prelude::*;
use raft_0_7 as raft;

use shared::Cluster;

#[test]
fn without_pre_vote_and_check_quorum_a_leader_never_learns_of_the_higher_term_of_a_new_voter() {
    let mut cluster = Cluster::new(3, &[1, 2, 3], |_| {});
    let change = |cluster: &mut Cluster, change_type, node_id| {
        let change = ConfChange { change_type, node_id, ..ConfChange::default() };
        cluster.node(1).propose_conf_change(Vec::new(), change).unwrap();
        cluster.deliver(|message| message.to != 3);
    };
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);
    change(&mut cluster, RemoveNode, 3);
    change(&mut cluster, RemoveNode, 2);

    // Node 3 has not learned that it is removed. One request of it reaches node 2, and then it is shut down.
    cluster.node(3).campaign().unwrap();
    cluster.deliver(|message| message.to == 2);
    change(&mut cluster, AddNode, 2);

    // Node 2 ignores the leader for its lower term, and does not campaign, since it does not know that it is a voter.
    let committed = cluster.node(1).raft.raft_log.committed;
    cluster.node(1).propose(Vec::new(), b"write".to_vec()).unwrap();
    for _ in 0..1_000 {
        (1..=2).for_each(|id| _ = cluster.node(id).tick());
        assert!(cluster.deliver(|message| message.to != 3).iter().all(|message| message.from == 1));
    }
    let leader = &cluster.node(1).raft;
    assert_eq!((leader.state, leader.term, leader.raft_log.committed), (StateRole::Leader, 1, committed));
    assert_eq!(cluster.node(2).raft.term, 2);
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

#[path = "since_0_6.rs"]
mod shared;

use raft_0_6 as raft;

use shared::Cluster;

#[test]
#[should_panic(expected = "to_commit 2 is out of range [last_index 1]")]
fn a_requested_snapshot_drops_an_acknowledged_entry() {
    let mut cluster = Cluster::new(2, &[1, 2], |_| {});
    cluster.node(1).campaign().unwrap();
    cluster.deliver(|_| true);

    // Node 2 acknowledges entry 2, and that message is slow.
    cluster.node(1).propose(Vec::new(), b"write".to_vec()).unwrap();
    cluster.deliver(|message| message.from == 1);
    let acknowledgement = cluster.dropped.pop().unwrap();

    // It asks for a snapshot of all that it has applied, and gets one in place of its log.
    cluster.node(2).request_snapshot(1).unwrap();
    cluster.deliver(|message| message.entries.is_empty());
    assert_eq!(cluster.node(2).raft.raft_log.last_index(), 1);

    // The leader commits an entry that only one of two nodes has. Its next heartbeat says so.
    cluster.node(1).step(acknowledgement).unwrap();
    assert_eq!(cluster.node(1).raft.raft_log.committed, 2);
    cluster.node(1).ping();
    cluster.deliver(|_| true);
}

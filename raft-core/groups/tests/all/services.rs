//! When the service of a group frees its memory.

use raft_core::{Index, NodeId, Span};
use raft_groups::{GroupId, Options, Services};
use raft_node::{Amendment, Ask};

use crate::cluster::{Cluster, MS};

/// The bytes that the services of a node still have a minute after one call, whose caller waits for 20 seconds at most.
fn bytes_left_by(ask: Ask) -> i64 {
    let (mut cluster, mut services) = (Cluster::new(1, Options::default()), Services::default());
    // Nobody else has this group, so the replica never gets a leader or an entry.
    let id: GroupId = raft_core::ClusterId(7);
    cluster.call(0, |groups, now| groups.join(now, id, 0)).expect("it is new");
    cluster.pass(100 * MS);
    cluster.call(0, |groups, now| services.begin(groups, now, id, ask, Span(u64::MAX)));
    for step in 0..600 {
        cluster.now.0 += 100 * MS;
        cluster.call(0, |groups, now| services.tick(groups, now, &|_, _| step < 200));
    }
    -allocation_counter::measure(|| drop(services)).bytes_current
}

#[test]
fn a_dropped_feed_leaves_no_service_behind() {
    assert_eq!(bytes_left_by(Ask::Feed(Index(1))), bytes_left_by(Ask::Applied));
}

#[test]
fn a_membership_call_that_times_out_leaves_no_service_behind() {
    let removal = Amendment { leaving: Some(NodeId(1)), newcomer: None, is_learner: false };
    assert_eq!(bytes_left_by(Ask::Amend(removal)), bytes_left_by(Ask::Applied));
}

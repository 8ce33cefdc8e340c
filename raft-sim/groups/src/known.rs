//! The open defects that seeds meet. `docs/reference/known-issues.md` lists them, and `raft-sim/bugs/defects/groups` has a plan for each.
//!
//! Each is recognised by the state of the cluster when a request is overdue. The run continues, and any other failure takes precedence.

use raft_core::LeaveReason;
use raft_sim_world::steps::{Fault, JobKind};

use crate::cluster::Cluster;
use crate::load::Scope;
use crate::service::Wish;

/// The known defect that explains why a group does not serve.
pub(crate) fn defect(cluster: &Cluster<'_>, group: usize, wish: Wish, scope: Scope) -> Option<&'static str> {
    match scope {
        Scope::Healthy => (needs_commit(cluster, group, wish) && leader_needs_low_disk(cluster, group))
            .then_some("cut-leader-needs-a-low-disk"),
        Scope::At(node) => {
            was_balanced_out_of_reach(cluster, group, node).then_some("balancing-ignores-reach")
        }
        Scope::FullDisks => None,
    }
}

/// A client's read first settles that client's writes with an unknown outcome, which takes a commit too.
fn needs_commit(cluster: &Cluster<'_>, group: usize, wish: Wish) -> bool {
    let leader = cluster.newest_leader(group).and_then(|leader| cluster.raft(leader, group));
    wish == Wish::Write || leader.is_some_and(|raft| raft.status().commit < raft.status().last.index)
}

/// The leader has space, and the voters that it reaches are a majority only with a node that has none, or whose state machine has
/// stalled. Either takes no more entries. The faults of the earlier stages are too short for that.
fn leader_needs_low_disk(cluster: &Cluster<'_>, group: usize) -> bool {
    let record = &cluster.judge.groups[group];
    let stops_entries = |it| {
        matches!(it, Fault::DiskLow | Fault::DiskFull(_) | Fault::Starved(JobKind::Apply))
            || it == Fault::Stuck(group)
    };
    let is_unfit = |node| cluster.env.faults().at(node).any(stops_entries);
    cluster.newest_leader(group).is_some_and(|leader| {
        cluster.is_resting
            && !is_unfit(leader)
            && record.has_majority(&|node| cluster.are_connected(leader, node))
            && !record.has_majority(&|node| cluster.are_connected(leader, node) && !is_unfit(node))
    })
}

/// Balancing is on, the leader does not reach this node, and a voter that reaches all members has transferred the leadership away.
fn was_balanced_out_of_reach(cluster: &Cluster<'_>, group: usize, node: usize) -> bool {
    let has_transferred = |hub| {
        let end = cluster.raft(hub, group).and_then(|raft| raft.last_leadership_end());
        end.is_some_and(|end| end.reason == LeaveReason::Requested)
    };
    cluster.setup.options.balances_leaders
        && cluster.newest_leader(group).is_some_and(|leader| !cluster.are_connected(leader, node))
        && cluster.fully_connected_members(group).into_iter().any(has_transferred)
}

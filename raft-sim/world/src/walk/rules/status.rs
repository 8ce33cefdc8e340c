//! What a node tells its operator is true.

use raft_core::replica::Replica;
use raft_core::replica::erased::Erased;
use raft_core::{Instant, RoleName, WaitsFor};

use super::{Verdict, broken};

/// The replica has no action left.
pub(super) fn check(node: usize, replica: &Replica<Erased>, now: Instant, has_copied_files: bool) -> Verdict {
    let status = replica.raft().status();
    let (leads, is_committed) = (status.role == RoleName::Leader, status.commit >= status.last.index);
    let is_alone = status.role == RoleName::Follower && status.leader.is_none();
    let is_true = match replica.raft().waits_for() {
        WaitsFor::Nothing => {
            status.leader.is_some()
                && (is_committed || !leads)
                && status.applied == status.commit
                && !replica.is_damaged()
        }
        WaitsFor::Recall => true,
        WaitsFor::Leader => is_alone && !replica.raft().configuration().voters.is_empty(),
        WaitsFor::Membership => is_alone,
        WaitsFor::Votes => matches!(status.role, RoleName::PreCandidate | RoleName::Candidate),
        WaitsFor::Disk => !replica.is_disk_idle(),
        WaitsFor::Acknowledgements => {
            leads
                && !is_committed
                && replica.raft().progress().iter().any(|it| it.matched < status.last.index)
        }
        WaitsFor::Repair(_) => status.abstaining || has_copied_files,
        WaitsFor::StateMachine => status.applied < status.commit.min(status.durable) || replica.is_damaged(),
        WaitsFor::Snapshot => replica.is_damaged(),
    };
    if !is_true {
        return broken(
            "diagnosis",
            node,
            &format!("wrongly says that it waits for {}", replica.raft().waits_for()),
        );
    }
    let said = replica.raft().diagnose(now);
    if (said.leads.is_ok(), said.commits.is_ok()) != (leads, is_committed) {
        return broken("diagnosis", node, "is wrong about whether it leads or commits");
    }
    Ok(())
}

//! The log stays bounded. A node that takes no snapshot, or cuts no log after it, goes on working, so no other rule would notice.

use raft_core::{Config, Index, Raft, Status};

use super::{Verdict, broken};
use crate::walk::host::Cluster;

/// A session with its responses takes fewer bytes of a snapshot, and so does the rest of the state without its ballast.
const SESSION_BYTES_MAX: u64 = 256;

/// A node has written its own snapshot. Unless it leads, it keeps only the trailing entries before that, and those that are not durable.
pub(in crate::walk) fn check_cut(node: usize, before: &Status, raft: &Raft, config: &Config) -> Verdict {
    let Status { snapshot, log_start, .. } = raft.status();
    let needless = Index(snapshot.index.0.saturating_sub(config.trailing_entries)).min(before.durable);
    if snapshot == before.snapshot || raft.is_leader() || log_start > needless {
        return Ok(());
    }
    let what = format!("keeps its log from {log_start} on, and needs nothing through {needless}");
    broken("disk-use", node, &what)
}

impl Cluster<'_> {
    /// A node has no action left. If it has no job under way either, no snapshot is due. A leader may wait for a follower, within its limit.
    pub(in crate::walk) fn check_due_snapshot(&mut self, node: usize) -> Verdict {
        let is_audited = self.is_audited();
        let Some(process) = self.nodes[node].process.as_mut().filter(|_| is_audited) else { return Ok(()) };
        let (replica, raft) = (process.node.replica(), process.node.replica().raft());
        // The log after the copy of a state on disk may grow as long as that copy, or its estimate.
        process.most_sessions = process.most_sessions.max(process.applier.session_count() as u64);
        let rest = self.settings.ballast + (process.most_sessions + 2) * SESSION_BYTES_MAX;
        let copy = self.settings.store.as_ref().map_or(0, |store| store.estimate.unwrap_or(0) + rest);
        let pin = if raft.is_leader() { process.config.pinned_bytes_max.max(copy) } else { 0 };
        let bytes = raft.applied_since_snapshot();
        let has_store = self.settings.store.is_some();
        if bytes <= process.settings.snapshot_threshold(replica.disk_use().snapshot, has_store).max(pin)
            || process.config.snapshot_bytes_max == 1
        {
            return Ok(());
        }
        let has_members = raft.configuration_at(replica.applied()).is_some_and(|it| !it.voters.is_empty());
        // A new member stores no state that it has not compared. At the end of a walk, each member must have done so.
        let is_in_doubt = replica.is_damaged() || replica.is_joining();
        if !has_members
            || process.has_put_off
            || is_in_doubt
            || self.world.inputs.has(node, crate::walk::inputs::Input::is_job)
        {
            return Ok(());
        }
        let what = format!("takes no snapshot, with {bytes} bytes applied since the last one");
        broken("snapshot-due", node, &what)
    }
}

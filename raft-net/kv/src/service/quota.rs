//! Keeps the quota of the store equal to the lowest limit of all members, because each of them holds the whole store.
//!
//! Each node publishes its `store_max_mib` to its peers in its contact note, and the leader writes the lowest one into the log. The
//! leader raises the quota only when it has heard from all members: an absent member must still fit when it returns.

use std::sync::Arc;
use std::time::Duration;

use raft_core::{Member, RoleName};
use raft_net::Consistency;

use super::Service;
use crate::config::addresses::store_max_mib_of_note;
use crate::failure::{Failure, Kind};
use crate::store::{Answer, Command, Query, Quota, Usage};

/// How often a leader looks at the limits of the members.
const REVIEW_EVERY: Duration = Duration::from_millis(250);

/// What a leader knows about the limits of the members.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Limits {
    lowest: Quota,
    is_complete: bool,
}

impl Service {
    /// Until the node stops, sets the quota whenever this node leads and the limits have changed.
    pub(crate) async fn keep_quota(self: Arc<Service>) {
        let (mut leaders, mut settled) = (self.node.leaders(), None);
        while self.why_stopped().is_none() {
            let term = self.node.watch_status().borrow().raft.term;
            if let Some(limits) = self.limits().filter(|limits| settled != Some((term, *limits))) {
                settled = self.set_quota(limits).await.then_some((term, limits));
            }
            if let Ok(None) = tokio::time::timeout(REVIEW_EVERY, leaders.next()).await {
                return;
            }
        }
    }

    /// None unless this node leads.
    fn limits(&self) -> Option<Limits> {
        let status = Some(self.node.status()).filter(|status| status.raft.role == RoleName::Leader)?;
        let limit = |member: Member| {
            let mib = if member == status.raft.member {
                self.settings.store_max_mib
            } else {
                store_max_mib_of_note(&self.node.contact_of(member)?.note)?
            };
            Some(Quota { bytes: mib.saturating_mul(1 << 20), node: member.id.0 })
        };
        let limits: Vec<Option<Quota>> = status.configuration.members().map(limit).collect();
        let lowest = *limits.iter().flatten().min_by_key(|quota| quota.bytes)?;
        Some(Limits { lowest, is_complete: !limits.contains(&None) })
    }

    /// Returns whether the quota now agrees with these limits.
    async fn set_quota(&self, Limits { lowest, is_complete }: Limits) -> bool {
        let Ok(Answer::Usage(usage)) = self.node.query(Query::Usage, Consistency::Linearizable).await else {
            return false;
        };
        let is_due = |now: Quota| {
            let is_of_member = || self.nodes().iter().any(|node| node.id == now.node);
            lowest.bytes < now.bytes || (is_complete && (lowest.bytes > now.bytes || !is_of_member()))
        };
        if !usage.quota.is_none_or(is_due) {
            return true;
        }
        let is_set = self.node.propose(Command::SetQuota(lowest)).await.is_ok();
        if is_set {
            tracing::info!(mib = lowest.bytes >> 20, of_node = lowest.node, "the quota of the store is set");
        }
        is_set
    }

    /// Whether the quota keeps clients from filling the memory of this node.
    pub(super) fn is_protected_by(&self, usage: Usage) -> bool {
        usage.quota.is_some_and(|quota| quota.bytes <= self.settings.store_max_mib << 20)
    }

    /// Refuses a new member that can't hold the store. One that is as large as the smallest member is accepted, so that a lost member
    /// can be replaced even if the store is above its quota.
    pub(super) async fn check_fits(&self, id: u64, mib: u64) -> Result<(), Failure> {
        let Usage { used_bytes, quota } = self.usage().await;
        if mib >= used_bytes.min(quota.map_or(u64::MAX, |quota| quota.bytes)).div_ceil(1 << 20) {
            return Ok(());
        }
        let error =
            format!("node {id} can hold {mib} MiB, and the store takes {}", used_bytes.div_ceil(1 << 20));
        let hint = "nothing has changed; give that node more memory and see store_max_mib, or delete keys";
        Err(Failure::new(Kind::Conflict, error, hint))
    }

    /// How full the store of this node is.
    pub(super) async fn usage(&self) -> Usage {
        let Ok((Answer::Usage(usage), _)) = self.node.inspect(Query::Usage).await else {
            return Usage::default();
        };
        usage
    }
}

/// The failure of a write that the quota has refused.
pub(super) fn full(Quota { bytes, node }: Quota) -> Failure {
    let error = format!("the store is full: its quota is {} MiB, the limit of node {node}", bytes >> 20);
    let hint = "nothing changed, and reads go on; delete keys, or give the nodes more memory and see store_max_mib; then send the \
                write again, with a new request id if it had one";
    Failure::new(Kind::NoRoom, error, hint)
}

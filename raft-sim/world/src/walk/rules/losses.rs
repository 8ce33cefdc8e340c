//! What each node has lost, and what that explains: a start must have all that was promised, and a stop needs a cause.

use raft_core::journal::{DamagedFile, DiskOp};
use raft_core::message::{Envelope, Message};
use raft_core::replica::erased::Erased;
use raft_core::replica::store::Misfit;
use raft_core::replica::{DetachError, Replica, ReplicaConfig, StopReason};
use raft_core::{Configuration, FeatureLevel, Index, Member, Raft, RestoreError};
use raft_sim_oracles::oracle::is_quorum;

use super::{End, Loss, OfProcess, Promises, Record, Rules, Verdict, broken, holds, needs, place_of};
use crate::disk::DiskError;
use crate::disk_ops::describe;

impl Rules {
    /// Its store has the entries through `stored`.
    pub(in crate::walk) fn started(
        &mut self,
        node: usize,
        replica: &Replica<Erased>,
        stored: Index,
        config: &ReplicaConfig,
        now: u64,
    ) -> Verdict {
        if Some(replica.raft().term()) < self.committed_term(stored) {
            return broken("set-back", node, "starts in an earlier term than its store has seen");
        }
        self.configured(node, config);
        self.records[node].process.committed_at_start = self.last_committed();
        let record = &mut self.records[node];
        record.has_unread_rot = false;
        (record.process.called, record.process.recalls_until) = (now, now + config.raft.recall_timeout.0);
        let abstains = replica.raft().status().abstaining;
        if record.losses.is_empty() && (abstains || replica.misfit().is_some()) {
            return broken("damaged-start", node, "treats an intact disk or store as damaged");
        }
        if stored > replica.raft().status().last.index && !abstains {
            return broken("set-back", node, "does not abstain, although its store is ahead of its log");
        }
        record.process.must_ask = super::others(replica.raft().configuration(), node);
        (record.process.lacks_target, record.process.has_started_abstaining) = (abstains, abstains);
        record.process.abstains_in = abstains.then(|| replica.raft().boot());
        if abstains {
            (record.sent.entry, record.heard.entry) = Default::default();
        }
        if record.is_recalling { Ok(()) } else { self.check_promises(node, replica.raft()) }
    }

    /// A process starts with these settings.
    pub(in crate::walk) fn configured(&mut self, node: usize, config: &ReplicaConfig) {
        let record = &mut self.records[node];
        record.process.election_timeout = config.raft.election_timeout.0;
        record.process.has_leases = config.raft.lease_drift_ppm.is_some();
        // A process with other settings is bound only by the grants that have left its predecessor.
        let lease_length = record.process.has_leases.then_some(record.process.election_timeout);
        if std::mem::replace(&mut record.lease_length, lease_length) != lease_length {
            record.patience.iter_mut().for_each(|(.., until)| *until = record.granted_until.min(*until));
        }
        self.requests.started(node, config);
    }

    /// A process that has started has all that the ones before it have promised, unless it knows of its loss.
    pub(in crate::walk) fn check_promises(&self, node: usize, raft: &Raft) -> Verdict {
        let Promises { term, entry, .. } = self.records[node].sent;
        if raft.term() < term {
            return broken("monotonic", node, &format!("has forgotten term {}", term.0));
        }
        if (raft.term() == entry.term || self.is_committed(entry))
            && !holds(raft, entry)
            && !raft.status().abstaining
        {
            return broken("ack-durable", node, &format!("has lost {entry}, which it has acknowledged"));
        }
        Ok(())
    }

    /// Whether a message is the first to say that its sender is repaired.
    pub(in crate::walk) fn ends_repair(&mut self, node: usize, envelope: &Envelope) -> bool {
        let Record { process, has_unread_rot, .. } = &mut self.records[node];
        let Message::AppendAcknowledgement(it) = &envelope.message else { return false };
        !*has_unread_rot
            && process.target.take_if(|(term, last)| *term == it.term && *last <= it.matched).is_some()
    }

    pub(in crate::walk) fn refused(&self, node: usize, error: &DetachError) -> Verdict {
        let is_alone = matches!(
            error,
            DetachError::Restore(RestoreError::SoleVoterDamaged { .. })
                | DetachError::Misfit(Misfit::Ahead { .. } | Misfit::Behind { .. })
        );
        // It goes by the last configuration that is left on its disk.
        let was_alone = self.configurations.iter().chain(&self.proposed).any(|(_, it)| needs(it, node));
        if is_alone && was_alone && !self.records[node].losses.is_empty() && !error.to_string().is_empty() {
            return Err(End::QuorumLost);
        }
        broken("recovery-refused", node, &format!("does not start: {error}"))
    }

    pub(in crate::walk) fn stopped(
        &self,
        node: usize,
        reason: &StopReason,
        replica: &Replica<Erased>,
        is_store_failing: bool,
        version: FeatureLevel,
    ) -> Verdict {
        let record = &self.records[node];
        let is_stateless = replica.is_damaged() && replica.raft().is_leader();
        #[allow(clippy::wildcard_enum_match_arm, reason = "a walk gives no cause for the others")]
        let has_cause = match reason {
            StopReason::DiskFailed => record.process.has_failed,
            StopReason::Damaged => record.has_unread_rot || record.process.has_failed_read,
            StopReason::Differs { .. } => record.process.has_diverged,
            StopReason::Snapshot { .. } => {
                record.process.has_failed || record.has_unread_rot || is_store_failing || is_stateless
            }
            StopReason::SetBack { .. } => record.was_rolled_back,
            StopReason::OldVersion { needed } => version < *needed && *needed <= self.level,
            _ => false,
        };
        if !has_cause || reason.to_string().is_empty() {
            return broken("stopped", node, &format!("stops without a cause: {reason}"));
        }
        if self.requests.has_open(node) || !record.process.changes.is_empty() {
            return broken("fail-stop", node, "stops, and leaves a request or a change open");
        }
        Ok(())
    }

    pub(in crate::walk) fn found_damage(&self, node: usize, damaged: &DamagedFile) -> Verdict {
        if self.records[node].losses.contains(&Loss::Rot) {
            Ok(())
        } else {
            broken("scrub", node, &format!("reports damage on an intact disk: {damaged}"))
        }
    }

    pub(in crate::walk) fn cannot_perform(&self, node: usize, op: &DiskOp, error: DiskError) -> Verdict {
        if self.records[node].has_unread_rot && matches!(op, DiskOp::Remove { .. }) {
            return Ok(());
        }
        broken("disk-operation", node, &format!("can't {}: {error:?}", describe(op)))
    }

    pub(in crate::walk) fn failed(&mut self, node: usize) {
        self.records[node].process.has_failed = true;
    }

    pub(in crate::walk) fn has_unread_rot(&self, node: usize) -> bool {
        self.records[node].has_unread_rot
    }

    pub(in crate::walk) fn read_failed(&mut self, node: usize) {
        self.records[node].process.has_failed_read = true;
    }

    pub(in crate::walk) fn diverged(&mut self, node: usize) {
        (self.has_divergence, self.records[node].process.has_diverged) = (true, true);
    }

    pub(in crate::walk) fn has_started_abstaining(&self, node: usize) -> bool {
        self.records[node].process.has_started_abstaining
    }

    /// Whether the rollback check of a node has asked another one since [`forget_questions`](Rules::forget_questions).
    pub(in crate::walk) fn has_asked(&self, node: usize, other: usize) -> bool {
        self.records[node].process.has_asked >> other & 1 == 1
    }

    pub(in crate::walk) fn forget_questions(&mut self, node: usize) {
        let process = &mut self.records[node].process;
        (process.has_asked, process.must_ask) = (0, 0);
    }

    /// Ends the walk if another node is in the check that must reveal its rollback: this process may have been the only witness.
    pub(in crate::walk) fn crashed(&mut self, node: usize) -> Verdict {
        self.records[node].process = OfProcess::default();
        self.requests.crashed(node);
        let was_witness = self.records.iter().enumerate().any(|(other, it)| other != node && it.is_recalling);
        if was_witness { Err(End::QuorumLost) } else { Ok(()) }
    }

    pub(in crate::walk) fn wiped(&mut self, node: usize) {
        self.records[node] = Record::default();
        // The new member numbers its boots anew.
        for Record { process, .. } in &mut self.records {
            (process.reminded[node], process.must_remind[node]) = Default::default();
        }
    }

    pub(in crate::walk) fn copied(&mut self, node: usize, raft: &Raft) {
        let is_settled = |(at, it): &(Index, Configuration)| {
            *at <= raft.status().durable && it.voters == self.members().voters
        };
        let knows_all = !raft.is_leader() && raft.configurations().iter().all(is_settled);
        self.records[node].copied_at = knows_all.then_some(self.configurations.len());
        self.records[node].heard = Promises::default();
    }

    pub(in crate::walk) fn lost(&mut self, node: usize, loss: Loss) {
        let record = &mut self.records[node];
        record.losses.push(loss);
        record.known = None;
        record.has_unread_rot |= loss == Loss::Rot;
        if loss == Loss::Rollback {
            (record.sent, record.was_rolled_back, record.is_recalling) = (record.heard, true, true);
            self.votes.forget(|voter, _, _| place_of(voter) == node);
            // The old disk may lack the last grant. Only a process with the same settings still waits that long.
            record.granted_until = 0;
        }
        record.was_rolled_back |= loss == Loss::Clone;
        record.was_copied |= loss == Loss::CopiedFiles;
    }

    pub(in crate::walk) fn recalled(&mut self, node: usize) {
        self.records[node].is_recalling = false;
    }

    /// The cluster is at rest, so each member that knows of its loss is repaired.
    pub(in crate::walk) fn settled(&mut self) {
        for node in self.members().members().map(place_of).collect::<Vec<_>>() {
            let record = &mut self.records[node];
            record.losses.retain(|_| record.has_unread_rot);
        }
    }

    /// Whether a fault has taken data from this node since the cluster last settled.
    pub(in crate::walk) fn has_lost_data(&self, node: usize) -> bool {
        !self.records[node].losses.is_empty()
    }

    /// Whether no node has lost anything.
    pub(in crate::walk) fn is_whole(&self) -> bool {
        self.records.iter().all(|record| record.losses.is_empty())
    }

    /// Whether the cluster must survive a loss of data at this member.
    pub(in crate::walk) fn can_spare(&self, member: Member) -> bool {
        let node = place_of(member);
        self.records.iter().enumerate().all(|(other, record)| other == node || record.losses.is_empty())
            && !self.live().any(|it| needs(it, node))
    }

    /// Whether no node has lost data, and each configuration that counts has a majority without the nodes with these bits.
    pub(in crate::walk) fn has_quorum_without(&self, nodes: u8) -> bool {
        self.is_whole() && self.live().all(|it| is_quorum(it, |member| nodes >> place_of(member) & 1 == 0))
    }

    pub(in crate::walk) fn would_notice_rollback(&self, member: Member) -> bool {
        self.can_spare(member)
            && self.members().names(member)
            && self.proposed.is_empty()
            && self.records[place_of(member)].copied_at == Some(self.configurations.len())
    }

    /// Whether no configuration that counts names a member, or is about to.
    pub(in crate::walk) fn is_outside(&self, member: Member) -> bool {
        self.is_whole()
            && !self.live().any(|it| it.names(member))
            && self.records.iter().all(|it| it.process.changes.is_empty())
    }

    /// Ends the walk if a node that has lost data has become the only voter.
    pub(in crate::walk) fn check_survivable(&self) -> Verdict {
        let is_lost =
            |(node, it): (usize, &Record)| !it.losses.is_empty() && self.live().any(|it| needs(it, node));
        if self.records.iter().enumerate().any(is_lost) { Err(End::QuorumLost) } else { Ok(()) }
    }

    fn live(&self) -> impl Iterator<Item = &Configuration> {
        self.proposed.iter().map(|(_, it)| it).chain([self.members()])
    }
}

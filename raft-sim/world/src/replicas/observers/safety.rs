//! Shows the oracles the messages, the bytes on disk and the states; and the workload the states.

use raft_core::journal::DiskOp;
use raft_core::message::{Envelope, Message};
use raft_core::replica::{Outcome, Ticket};
use raft_core::{Index, LogId};
use raft_sim_oracles::failure::{Act, Breach, blame};
use raft_sim_oracles::oracle::Failure;

use super::Audit;
use crate::acts;
use crate::clients::{Asker, OutcomeOf};
use crate::erased::show_states;
use crate::machine::Applied;
use crate::rules::fact::Fact;

impl Audit<'_, '_> {
    #[inline(always)]
    pub(super) fn ask_oracles(&mut self, fact: Fact<'_>) -> Result<(), Breach> {
        let (oracles, machines) = (&mut self.cluster.oracles, &self.env.machines);
        match fact {
            Fact::Acts { node }
            | Fact::Worked { node }
            | Fact::Resumes { node }
            | Fact::HandsOver { node } => self.update_view(node),
            Fact::Exhausted { node } => {
                let checked = oracles.check_paper(node);
                self.judge(node, || Act::new("handled"), checked)?
            }
            Fact::Defers { node } => {
                self.update_view(node);
                let checked = self.cluster.oracles.check_paper(node);
                self.judge(node, || Act::new("handled"), checked)?
            }
            Fact::Sent { node, envelope } => self.check_sent(node, envelope)?,
            Fact::Takes { node, envelope } => self.show_message(node, envelope),
            Fact::Took { from, node, envelope, result, .. } => {
                self.took((from, node), envelope, result.is_ok())
            }
            Fact::Asked { node, ticket, is_query: true, .. } | Fact::OfferedQuery { node, ticket } => {
                oracles.read_asked(node, ticket)
            }
            Fact::Replied { node, ticket, outcome } => self.check_reply(node, ticket, outcome)?,
            Fact::Answers { node, asker, outcome: Outcome::Expired } => self.check_expiry(node, asker)?,
            Fact::StateChanged { node } => self.show_states(node)?,
            Fact::Applied { node, applied } => self.check_applied(node, applied)?,
            Fact::SnapshotBegun { node, last, .. } => self.check_frozen(node, last)?,
            Fact::Restored { node, .. } => self.check_restored(node)?,
            Fact::Opened { node, index, covered, .. } => self.check_opened(node, index, covered)?,
            Fact::Recovered { node, restored, report } => {
                let checked = oracles.recovered(node, restored, report, &machines[node].disk);
                self.judge(node, || acts::recovered(restored), checked)?
            }
            Fact::Performed { node, op, has_failed: false, .. } => self.check_synced(node, op)?,
            Fact::DirectorySynced { node } => self.check_files(node)?,
            Fact::Sealed { node } => self.check_sealed(node)?,
            Fact::Configured { node, is_other: true } => {
                oracles.keeps_only(self.cluster.members[node], &self.cluster.roll.latest[node].1)
            }
            Fact::Elected { node, term } => {
                if let Some(running) = self.cluster.nodes[node].running() {
                    let index = running.replica.raft().status().log_start.previous();
                    self.rollbacks.elected_with[node] = LogId { term, index };
                }
            }
            Fact::Crashed { node } => oracles.crashed(node),
            Fact::Damaged { node, .. } => oracles.rotted(node),
            Fact::Replaced { node } => oracles.replaced(node, self.cluster.members[node]),
            Fact::FoundedAtLast { node, epoch } => oracles.founded_anew(node, epoch),
            Fact::Released => oracles.responses_changed(),
            Fact::Finished => self.check_disks()?,
            _ => {}
        }
        Ok(())
    }

    /// Takes the verdict of an oracle on an act of a node.
    fn judge(
        &mut self,
        node: usize,
        act: impl FnOnce() -> Act,
        verdict: Result<(), Failure>,
    ) -> Result<(), Breach> {
        verdict.map_err(blame(node, act)).or_else(|breach| self.tolerate(breach))
    }

    /// A node has handled something, and its actions are not performed yet.
    pub(super) fn update_view(&mut self, node: usize) {
        if let Some(running) = self.cluster.nodes[node].running() {
            self.cluster.oracles.handled(node, running.replica.raft());
        }
    }

    fn check_sent(&mut self, node: usize, envelope: &Envelope) -> Result<(), Breach> {
        let checked = self.cluster.oracles.sent(node, envelope);
        if checked.is_err() {
            self.record_objection(node, envelope);
        }
        self.judge(node, || acts::sent(envelope), checked)
    }

    /// If a foreign message has an effect, the oracles blame the receiver.
    fn show_message(&mut self, node: usize, envelope: &Envelope) {
        if !self.scene().is_foreign(envelope) {
            self.cluster.oracles.delivered(node, envelope);
        }
    }

    fn took(&mut self, (from, to): (usize, usize), envelope: &Envelope, is_taken: bool) {
        if let Message::AppendAcknowledgement(answer) = &envelope.message
            && self.env.has_set_backs
            && is_taken
            && let Some(raft) = self.cluster.nodes[to].running().map(|running| running.replica.raft())
            && (raft.is_leader(), raft.term()) == (true, answer.term)
            && !self.rollbacks.goes_on(from)
            // A leader does not know the term of an entry that it had compacted before its election.
            && let LogId { term, index: base } = self.rollbacks.elected_with[to]
            && (raft.id_at(answer.matched).is_some() || (term == answer.term && base <= answer.matched))
        {
            let acknowledged = LogId { term: answer.term, index: answer.matched };
            self.cluster.oracles.took(self.cluster.members[to], envelope.from, acknowledged);
        }
    }

    fn check_reply(&mut self, node: usize, ticket: Ticket, outcome: &OutcomeOf<'_>) -> Result<(), Breach> {
        let Outcome::Answer(_, basis) = outcome else {
            self.cluster.oracles.read_ended(node, ticket);
            return Ok(());
        };
        let checked = self.cluster.oracles.read_answered(node, ticket, *basis);
        self.judge(node, || Act::new("read"), checked)
    }

    fn check_expiry(&mut self, node: usize, asker: Asker) -> Result<(), Breach> {
        let request = self.rules.outcomes.request_of(asker);
        let Some((request, running)) = request.zip(self.cluster.nodes[node].running()) else { return Ok(()) };
        let checked = self.cluster.oracles.expired(node, running.replica.applied(), request);
        self.env.counts.sometimes(
            "answers that a session has expired, checked against the model",
            matches!(checked, Ok(true)),
        );
        self.judge(node, || Act::new("expired"), checked.map(drop))
    }

    /// Shows the states of all replicas that run to the workload, after this one has changed.
    fn show_states(&mut self, node: usize) -> Result<(), Breach> {
        let running = self.cluster.nodes.iter_mut().enumerate();
        let replicas = running.filter_map(|(node, one)| Some((node, &mut one.running_mut()?.replica)));
        show_states(&mut *self.clients.workload, node, replicas)
            .map_err(|failure| Breach::from(failure).at(node))
    }

    fn check_applied(&mut self, node: usize, one: &Applied) -> Result<(), Breach> {
        let act = || Act::new("applied").index(one.index.0);
        let checked = self.cluster.oracles.applied(node, one.index, one.command);
        self.judge(node, act, checked)?;
        if self.scene().is_really_wrong(one.differs) {
            return Ok(());
        }
        self.cluster.oracles.responded(one.index);
        let checked = one.state.map_or(Ok(()), |state| self.cluster.oracles.state(node, one.index, state));
        self.judge(node, act, checked)
    }

    /// The digests of a node's state and of its sessions, unless a fault has made its data wrong.
    fn digests(&self, node: usize) -> Option<(Option<u64>, u64)> {
        let replica = &self.cluster.nodes[node].running()?.replica;
        let is_right = !self.scene().is_really_wrong(replica.observations().differs());
        is_right.then(|| (replica.true_digest(), replica.sessions().digest()))
    }

    fn check_frozen(&mut self, node: usize, last: LogId) -> Result<(), Breach> {
        let digests = self.digests(node);
        let checked = self.cluster.oracles.froze(node, last, digests);
        self.judge(node, || Act::new("froze").term(last.term.0).index(last.index.0), checked)
    }

    fn check_restored(&mut self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running() else { return Ok(()) };
        let (applied, digests) = (running.replica.applied(), self.digests(node));
        let checked = self.cluster.oracles.restored(node, applied, digests);
        self.judge(node, || Act::new("restored").index(applied.0), checked)
    }

    fn check_opened(&mut self, node: usize, index: Index, covered: Index) -> Result<(), Breach> {
        self.show_states(node)?;
        let is_repaired = self.cluster.nodes[node].running().is_none_or(|it| it.replica.misfit().is_some());
        if is_repaired || index < covered {
            return Ok(());
        }
        let digests = self.digests(node);
        let of_store = |failure: Failure| Failure {
            what: format!("{}; this is the state in which its store opened", failure.what),
            ..failure
        };
        let checked = self.cluster.oracles.restored(node, index, digests).map_err(of_store);
        self.judge(node, || Act::new("restored").index(index.0), checked)
    }

    fn check_synced(&mut self, node: usize, op: &DiskOp) -> Result<(), Breach> {
        let (oracles, disk) = (&mut self.cluster.oracles, &self.env.machines[node].disk);
        let checked = match op {
            DiskOp::Sync { file } => oracles.synced(node, file, disk),
            DiskOp::SyncDirectory => oracles.directory_synced(node, disk),
            DiskOp::Create { .. } | DiskOp::Write { .. } | DiskOp::Remove { .. } => return Ok(()),
        };
        self.judge(node, || Act::new("synced"), checked)
    }

    /// The files that a batch made obsolete must be gone, unless a job beside the batches is still to remove them.
    fn check_files(&mut self, node: usize) -> Result<(), Breach> {
        let (nodes, oracles) = (&self.cluster.nodes, &mut self.cluster.oracles);
        let Some(running) = nodes[node].running().filter(|running| running.receiving.is_none()) else {
            return Ok(());
        };
        let mut ops = running.writing.iter().flat_map(|writing| &writing.job.ops);
        let writing =
            ops.find_map(|op| if let DiskOp::Create { file, .. } = op { Some(&**file) } else { None });
        let checked = oracles.files_removed(node, &self.env.machines[node].disk, writing, &running.incoming);
        self.judge(node, || Act::new("removed"), checked)
    }

    /// If nothing is left to write, the whole journal must be vouched for.
    fn check_sealed(&mut self, node: usize) -> Result<(), Breach> {
        if !self.cluster.nodes[node].running().is_some_and(|running| running.replica.is_disk_idle()) {
            return Ok(());
        }
        let checked = self.cluster.oracles.sealed(node, &self.env.machines[node].disk);
        self.judge(node, || Act::new("sealed"), checked)
    }

    fn check_disks(&self) -> Result<(), Breach> {
        self.cluster.oracles.survey()?;
        self.env.machines.iter().enumerate().try_for_each(|(node, machine)| {
            self.cluster.oracles.finish_node(node, &machine.disk).map_err(blame(node, || Act::new("stored")))
        })
    }
}

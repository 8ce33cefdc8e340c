//! A node whose disk stands still leaves the leadership to the others: it does not campaign, and as a leader it steps down.
//!
//! Each stall of a run ends, and then the cluster works again. So the rules for progress do not notice a leader that sits it out.

use raft_core::journal::DiskOp;
use raft_core::{Instant, LogId, Term};

use super::Host;
use super::disks::is_of_log;
use super::node::Running;
use super::office::PATIENCE_TIMEOUTS;
use crate::failure::{Breach, FailureKind};
use crate::oracle::is_quorum;

/// How long the writes of a process have waited, by its clock. A seal is a batch, but no write: the core does not see it.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Writes {
    /// Since when the disk has worked without a break.
    pub(super) busy_since: Option<Instant>,
    /// Since when a write has waited for the batch under way.
    waiting_since: Option<Instant>,
    /// The host has asked for a seal since the last break.
    may_seal: bool,
    /// The term and the end of the log when the last batch began. A change of them is a write.
    written: Option<(Term, LogId)>,
    /// The same, while the batch under way may be a seal, and no write waits for it.
    sealed: Option<(Term, LogId)>,
}

impl Writes {
    pub(super) fn ask_for_seal(&mut self) {
        self.may_seal = true;
    }

    /// The batch is done, or the clock no longer shows when it began.
    pub(super) fn end_batch(&mut self) {
        (self.waiting_since, self.sealed) = (None, None);
    }
}

impl Host<'_, '_> {
    /// A batch begins.
    pub(super) fn note_batch(&mut self, node: usize, ops: &[DiskOp]) {
        let (reading, view) = (self.reading(node), self.view(node));
        let Some(running) = self.cluster.nodes[node].running_mut() else { return };
        running.batches.begin(self.env.now);
        let writes = &mut running.writes;
        writes.busy_since.get_or_insert(reading);
        let present = view.map(|view| (view.term, view.last));
        let is_same = std::mem::replace(&mut writes.written, present) == present;
        writes.sealed = present.filter(|_| writes.may_seal && is_same && !is_of_log(ops));
        writes.waiting_since = writes.sealed.is_none().then_some(reading);
    }

    /// A node has no action left.
    pub(super) fn note_writes(&mut self, node: usize) {
        let sealed = self.cluster.nodes[node].running().and_then(|running| running.writes.sealed);
        let has_written = |sealed| self.view(node).is_some_and(|view| (view.term, view.last) != sealed);
        let waiting_since = sealed.is_some_and(has_written).then(|| self.reading(node));
        let is_idle = self.cluster.nodes[node].job.is_none();
        let Some(Running { writes, .. }) = self.cluster.nodes[node].running_mut() else { return };
        if is_idle {
            *writes = Writes { written: writes.written, ..Writes::default() };
        } else if waiting_since.is_some() {
            (writes.waiting_since, writes.sealed) = (waiting_since, None);
        }
    }

    /// A node handled a tick.
    pub(super) fn check_stalled_leader(&self, node: usize) -> Result<(), Breach> {
        let Some(running) = self.cluster.nodes[node].running().filter(|running| running.leads) else {
            return Ok(());
        };
        // Nobody could follow a sole voter.
        if is_quorum(running.replica.raft().configuration(), |member| member == self.cluster.members[node]) {
            return Ok(());
        }
        self.check_stall(node, PATIENCE_TIMEOUTS, "still leads")
    }

    /// A node begins a campaign.
    pub(super) fn check_stalled_candidate(&self, node: usize) -> Result<(), Breach> {
        self.check_stall(node, 1, "campaigns")
    }

    fn check_stall(&self, node: usize, timeouts: u64, does: &str) -> Result<(), Breach> {
        let is_long = |span: &u64| *span > timeouts * self.cluster.nodes[node].election_timeout;
        let Some(span) = self.stall_of(node).filter(is_long) else { return Ok(()) };
        let what = format!("n{} {does}, and its disk has finished nothing for {span} us", node + 1);
        Err(Breach::new(FailureKind::Invariant, "stalled-disk", what))
    }

    /// For how long one batch has kept a write waiting.
    fn stall_of(&self, node: usize) -> Option<u64> {
        let since = self.cluster.nodes[node].running()?.writes.waiting_since?;
        Some(self.reading(node).since(since).0)
    }
}

//! A node whose disk stands still leaves the leadership to the others: it does not campaign, and as a leader it steps down.
//!
//! Each stall of a run ends, and then the cluster works again. So the rules for progress do not notice a leader that sits it out.

use raft_core::{Instant, LogId, Term};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::is_quorum;

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::rules::progress::office::PATIENCE_TIMEOUTS;

/// How long the writes of a process have waited, by its clock. A seal is a batch, but no write: the core does not see it.
#[derive(Clone, Copy, Debug, Default)]
struct Writes {
    /// Since when the disk has worked without a break.
    busy_since: Option<Instant>,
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
    fn ask_for_seal(&mut self) {
        self.may_seal = true;
    }

    /// The batch is done, or the clock no longer shows when it began.
    fn end_batch(&mut self) {
        (self.waiting_since, self.sealed) = (None, None);
    }
}

/// How long the writes of each process have waited for the disk.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stalls {
    nodes: ByNode<Writes>,
}

impl Stalls {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.nodes[node] = Writes::default(),
            Fact::SealAsked { node } => self.nodes[node].ask_for_seal(),
            Fact::BatchBegun { node, is_of_log, .. } => self.note_batch(scene, node, is_of_log),
            Fact::BatchEnded { node, .. } | Fact::ClockSetBack { node } => self.nodes[node].end_batch(),
            // A write may wait from now on, before its host has seen it.
            Fact::Defers { node } => _ = self.nodes[node].busy_since.get_or_insert(scene.reading(node)),
            Fact::Drained { node } => self.note_writes(scene, node),
            Fact::Campaigns { node } => self.check_stalled_candidate(scene, node)?,
            Fact::Ticked { node } => self.check_stalled_leader(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A batch begins.
    fn note_batch(&mut self, scene: Scene<'_>, node: usize, is_of_log: bool) {
        let (reading, view) = (scene.reading(node), scene.view(node));
        let writes = &mut self.nodes[node];
        writes.busy_since.get_or_insert(reading);
        let present = view.map(|view| (view.term, view.last));
        let is_same = std::mem::replace(&mut writes.written, present) == present;
        writes.sealed = present.filter(|_| writes.may_seal && is_same && !is_of_log);
        writes.waiting_since = writes.sealed.is_none().then_some(reading);
    }

    /// A node has no action left.
    fn note_writes(&mut self, scene: Scene<'_>, node: usize) {
        let sealed = self.nodes[node].sealed;
        let has_written = |sealed| scene.view(node).is_some_and(|view| (view.term, view.last) != sealed);
        let waiting_since = sealed.is_some_and(has_written).then(|| scene.reading(node));
        let is_idle = scene.cluster.nodes[node].job.is_none();
        let writes = &mut self.nodes[node];
        if is_idle {
            *writes = Writes { written: writes.written, ..Writes::default() };
        } else if waiting_since.is_some() {
            (writes.waiting_since, writes.sealed) = (waiting_since, None);
        }
    }

    /// A node handled a tick.
    fn check_stalled_leader(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let Some(running) = scene.cluster.nodes[node].running().filter(|running| running.leads) else {
            return Ok(());
        };
        // Nobody could follow a sole voter.
        if is_quorum(running.replica.raft().configuration(), |member| member == scene.cluster.members[node]) {
            return Ok(());
        }
        self.check_stall(scene, node, PATIENCE_TIMEOUTS, "still leads")
    }

    /// A node begins a campaign.
    fn check_stalled_candidate(&self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        self.check_stall(scene, node, 1, "campaigns")
    }

    fn check_stall(&self, scene: Scene<'_>, node: usize, timeouts: u64, does: &str) -> Result<(), Breach> {
        let is_long = |span: &u64| *span > timeouts * scene.cluster.nodes[node].election_timeout;
        let Some(span) = self.stall_of(scene, node).filter(is_long) else { return Ok(()) };
        let what = format!("n{} {does}, and its disk has finished nothing for {span} us", node + 1);
        Err(Breach::new(FailureKind::Invariant, "stalled-disk", what))
    }

    /// For how long one batch has kept a write waiting.
    fn stall_of(&self, scene: Scene<'_>, node: usize) -> Option<u64> {
        let since = self.nodes[node].waiting_since?;
        Some(scene.reading(node).since(since).0)
    }

    /// Since when the disk of a process has worked without a break, by its clock.
    pub(crate) fn busy_since(&self, node: usize) -> Option<Instant> {
        self.nodes[node].busy_since
    }
}

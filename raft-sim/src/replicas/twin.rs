//! Two processes start from copies of one disk, as with a virtual machine that was cloned. Both take the same boot number. The other
//! members hear of the clone, but their answers go to the address of the node.
//!
//! Each start has a nonce. A member that heard the clone first tells it to the node, and the node must notice that its boot number was
//! used.

use raft_core::message::{Envelope, Message, Recall};
use raft_core::wire::Encoder;
use raft_core::{Action, Boot, Nonce, Raft};

use super::Host;
use crate::counts::Effect;
use crate::disk_ops::perform;
use crate::failure::Breach;

/// A clone that has said hello.
#[derive(Clone, Debug)]
pub(crate) struct Twin {
    node: usize,
    boot: Boot,
    nonce: Nonce,
    /// The nodes that heard of this boot number, each with the generation of its process; and whether the clone was the first.
    heard_by: Vec<(usize, u32, bool)>,
}

impl Host<'_, '_> {
    /// A clone of a node that is down starts, and asks the other members what they have heard of it.
    pub(super) fn start_twin(&mut self, node: usize) -> Result<(), Breach> {
        let mut disk = self.env.machines[node].disk.clone();
        let recovery = self.recovery_of(&disk, node)?;
        recovery.ops().iter().try_for_each(|op| perform(&mut disk, op)).expect("a healthy disk takes it");
        let (_, restored) = recovery.finish();
        let settings = &self.env.setup.settings;
        let (boot, now) = (restored.boot(), self.scene().reading(node));
        let seed = self.env.choices.below(self.env.fault_stream, u64::MAX);
        let mut raft =
            Raft::new(settings.replica().raft, restored, now, seed).expect("the settings are valid");
        let mut encoder = Encoder::new(settings.wire());
        let mut nonce = None;
        while let Some(action) = raft.poll_action() {
            if let Action::Send(envelope) = action {
                if let Message::Recall(question) = &envelope.message {
                    nonce = Some(question.nonce);
                }
                self.send_by(node, Some(&mut encoder), &envelope);
            }
        }
        self.faults.twins.retain(|twin| twin.node != node);
        self.faults.twins.extend(nonce.map(|nonce| Twin { node, boot, nonce, heard_by: Vec::new() }));
        self.env.counts.add_many(Effect::Twins, nonce.is_some().into());
        Ok(())
    }

    /// A node hears a start of another one. It remembers the first start with a boot number.
    pub(super) fn note_hello(&mut self, from: usize, to: usize, envelope: &Envelope) {
        let Message::Recall(Recall { nonce, .. }) = envelope.message else { return };
        let is_named = self.cluster.nodes[to]
            .running()
            .is_some_and(|running| running.replica.raft().configuration().names(envelope.from));
        let generation = self.env.machines[to].generation;
        let is_new = |twin: &&mut Twin| {
            (twin.node, twin.boot) == (from, envelope.from_boot)
                && !twin.heard_by.iter().any(|(by, of, _)| (*by, *of) == (to, generation))
        };
        if let Some(twin) = self.faults.twins.iter_mut().find(is_new) {
            twin.heard_by.push((to, generation, is_named && nonce == twin.nonce));
        }
    }

    /// Whether a node that answers another one has heard its clone first. A member that was removed and added again is forgotten, so nothing
    /// is expected where the members change.
    pub(super) fn has_heard_twin(&self, by: usize, of: usize) -> bool {
        if self.env.setup.has_changes() {
            return false;
        }
        let boot = self.cluster.nodes[of].running().map(|running| running.replica.raft().boot());
        let heard = (by, self.env.machines[by].generation, true);
        self.faults
            .twins
            .iter()
            .any(|twin| twin.node == of && Some(twin.boot) == boot && twin.heard_by.contains(&heard))
    }
}

//! Two processes start from copies of one disk, as with a virtual machine that was cloned. Both take the same boot number. The other
//! members hear of the clone, but their answers go to the address of the node.
//!
//! Each start has a nonce. A member that heard the clone first tells it to the node, and the node must notice that its boot number was
//! used.

use raft_core::message::{Envelope, Message, Recall};
use raft_core::wire::Encoder;
use raft_core::{Action, Boot, Nonce, Raft};

use super::Cue;
use crate::counts::Effect;
use crate::disk_ops::perform;
use crate::failure::Breach;
use crate::replicas::Host;

/// A clone that has said hello.
#[derive(Clone, Debug)]
struct Twin {
    node: usize,
    boot: Boot,
    nonce: Nonce,
    /// The nodes that heard of this boot number, each with the generation of its process; and whether the clone was the first.
    heard_by: Vec<(usize, u32, bool)>,
}

/// Clones of nodes, each the last one of its node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Twins {
    all: Vec<Twin>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Arrives { from, to, envelope } = cue {
        note_hello(host, from, to, envelope);
    }
    Ok(())
}

/// A clone of a node that is down starts, and asks the other members what they have heard of it.
pub(super) fn start_twin(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    let mut disk = host.env.machines[node].disk.clone();
    let recovery = host.recovery_of(&disk, node)?;
    recovery.ops().iter().try_for_each(|op| perform(&mut disk, op)).expect("a healthy disk takes it");
    let (_, restored) = recovery.finish();
    let settings = &host.env.setup.settings;
    let (boot, now) = (restored.boot(), host.scene().reading(node));
    let seed = host.env.choices.below(host.env.fault_stream, u64::MAX);
    let mut raft = Raft::new(settings.replica().raft, restored, now, seed).expect("the settings are valid");
    let mut encoder = Encoder::new(settings.wire());
    let mut nonce = None;
    while let Some(action) = raft.poll_action() {
        if let Action::Send(envelope) = action {
            if let Message::Recall(question) = &envelope.message {
                nonce = Some(question.nonce);
            }
            host.send_by(node, Some(&mut encoder), &envelope);
        }
    }
    host.faults.twins.all.retain(|twin| twin.node != node);
    host.faults.twins.all.extend(nonce.map(|nonce| Twin { node, boot, nonce, heard_by: Vec::new() }));
    host.env.counts.add_many(Effect::Twins, nonce.is_some().into());
    Ok(())
}

/// A node hears a start of another one. It remembers the first start with a boot number.
fn note_hello(host: &mut Host<'_, '_>, from: usize, to: usize, envelope: &Envelope) {
    let Message::Recall(Recall { nonce, .. }) = envelope.message else { return };
    let is_named = host.cluster.nodes[to]
        .running()
        .is_some_and(|running| running.replica.raft().configuration().names(envelope.from));
    let generation = host.env.machines[to].generation;
    let is_new = |twin: &&mut Twin| {
        (twin.node, twin.boot) == (from, envelope.from_boot)
            && !twin.heard_by.iter().any(|(by, of, _)| (*by, *of) == (to, generation))
    };
    if let Some(twin) = host.faults.twins.all.iter_mut().find(is_new) {
        twin.heard_by.push((to, generation, is_named && nonce == twin.nonce));
    }
}

/// Whether a node that answers another one has heard its clone first. A member that was removed and added again is forgotten, so nothing
/// is expected where the members change.
pub(super) fn has_heard_twin(host: &Host<'_, '_>, by: usize, of: usize) -> bool {
    if host.env.setup.has_changes() {
        return false;
    }
    let boot = host.cluster.nodes[of].running().map(|running| running.replica.raft().boot());
    let heard = (by, host.env.machines[by].generation, true);
    host.faults
        .twins
        .all
        .iter()
        .any(|twin| twin.node == of && Some(twin.boot) == boot && twin.heard_by.contains(&heard))
}

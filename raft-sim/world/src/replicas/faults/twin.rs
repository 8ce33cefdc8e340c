//! Two processes start from copies of one disk, as with a virtual machine that was cloned. Both take the same boot number. The other
//! members hear of the clone, but their answers go to the address of the node.
//!
//! Each start has a nonce. A member that heard the clone first tells it to the node, and the node must notice that its boot number was
//! used.

use raft_core::message::Message;
use raft_core::{Action, Boot, Nonce, Raft};
use raft_sim_oracles::failure::Breach;

use super::Host;
use crate::disk_ops::perform;

/// A clone of a node that is down starts, and asks the other members what they have heard of it. Returns its boot and its nonce, if it
/// has asked.
pub(super) fn start_twin(host: &mut Host<'_, '_>, node: usize) -> Result<Option<(Boot, Nonce)>, Breach> {
    let mut disk = host.env.machines[node].disk.clone();
    let recovery = host.recovery_of(&disk, node)?;
    recovery.ops().iter().try_for_each(|op| perform(&mut disk, op)).expect("a healthy disk takes it");
    let (_, restored) = recovery.finish();
    let settings = &host.env.setup.settings;
    let (boot, now) = (restored.boot(), host.scene().reading(node));
    let seed = host.env.choices.below(host.env.fault_stream, u64::MAX);
    let mut raft = Raft::new(settings.replica().raft, restored, now, seed).expect("the settings are valid");
    let mut links = host.new_links(&raft);
    let mut nonce = None;
    while let Some(action) = raft.poll_action() {
        if let Action::Send(envelope) = action {
            if let Message::Recall(question) = &envelope.message {
                nonce = Some(question.nonce);
            }
            host.send_by(node, links.as_mut(), &envelope);
        }
    }
    // Without the answers to the clone and the first answers to itself, the node must notice when it asks again.
    if seed.is_multiple_of(2) {
        host.env.network.deafen(node, 2);
    }
    host.env.counts.sometimes("disks cloned, so that two processes took one boot number", nonce.is_some());
    Ok(nonce.map(|nonce| (boot, nonce)))
}

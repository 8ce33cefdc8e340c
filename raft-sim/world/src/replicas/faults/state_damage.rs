//! State machines that are damaged in memory, while the log on the disk is whole; any number of them at a time.
//!
//! The state is lost without a trace: a command that is applied to it, or a query that it answers, shows at once. The host asks for the
//! leader's state. If the node refuses that, or stops because nobody sends one, the host restarts the process.

use raft_core::Refused;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::cluster::node::Node;
use crate::env::Crash;
use crate::schedule::FaultKind;

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Begins { what: FaultKind::StateDamage(target), duration, .. } = cue {
        for node in host.targets(*target) {
            damage_state(host, node, duration)?;
        }
    }
    Ok(())
}

/// The state of a node is damaged; one time in four those of all other followers too, as by a command that they can't apply. A
/// restart takes so long.
fn damage_state(host: &mut Host<'_, '_>, node: usize, down: u64) -> Result<(), Breach> {
    let leader = host.cluster().leader();
    let is_common = host.env.choices.below(host.env.fault_stream, 4) == 3;
    let mut struck = (0..host.cluster().nodes.len())
        .filter(|other| *other == node || (is_common && Some(*other) != leader));
    struck.try_for_each(|node| damage_one_state(host, node, down))
}

pub(super) fn damage_one_state(host: &mut Host<'_, '_>, node: usize, down: u64) -> Result<(), Breach> {
    if host.env.is_paused(node) {
        return Ok(());
    }
    let is_second =
        host.cluster().nodes.iter().filter_map(Node::running).any(|running| running.replica.is_damaged());
    let Some(answer) = host.lose_state(node)? else { return Ok(()) };
    match answer {
        Ok(()) => {
            host.env.counts.hit("damaged states for which a host asked the leader");
            host.env.counts.sometimes("states damaged while another one was", is_second);
            host.drain(node)
        }
        Err(Refused::Leads | Refused::SoleVoter) => {
            host.env
                .counts
                .hit("damaged states that a restart rebuilt, because no other node could send one");
            host.crash(node, Crash::Kill { down: Some(down) })
        }
        Err(why) => {
            host.env.note_violation(Some(node), || format!("the request for a snapshot was refused: {why}"));
            Ok(())
        }
    }
}

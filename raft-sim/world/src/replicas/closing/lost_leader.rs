//! A stage of the liveness phase: the leader is killed or cut off for ever, and nobody says so.

use raft_sim_oracles::failure::Breach;

use crate::cluster::phase::Leadership;
use crate::env::Crash;
use crate::replicas::faults::Host;
use crate::schedule::nodes_of;

/// The leader is lost for ever and nobody says so, and with it all that the others can do without: each vote of theirs is needed, and a
/// split vote stands out. In a quiet cluster this happens always, and otherwise if the setup says so; but only if the core has all
/// members. Then a client has one more request. Returns the core without the lost nodes.
pub(super) fn lose_leader(
    host: &mut Host<'_, '_>,
    core: u16,
    leadership: Leadership,
) -> Result<Option<u16>, Breach> {
    let is_quiet = host.env.setup.settings.quiescence;
    // The one that was left from a lost quorum is the only one that the others find when they come back.
    let is_needed = host.cluster().lost_quorum.is_some();
    if !(is_quiet || host.env.setup.loses_leader) || !host.scene().is_whole(core) || is_needed {
        return Ok(None);
    }
    let members = host.cluster().members_of(core);
    let can_lose = |lost: u16| host.scene().can_elect_among(members & !lost);
    let mut lost = 1 << leadership.leader;
    if !can_lose(lost) {
        return Ok(None);
    }
    for node in nodes_of(members) {
        if can_lose(lost | 1 << node) {
            lost |= 1 << node;
        }
    }
    host.env.counts.hit(if is_quiet {
        "quiet leaders lost for ever, and replaced at the next request"
    } else {
        "leaders lost for ever at the end, and replaced"
    });
    let is_cut_off = host.env.choices.below(host.env.fault_stream, 2) == 1;
    host.env.counts.sometimes("leaders cut off for ever at the end, and replaced", is_cut_off);
    for node in nodes_of(lost) {
        host.env.machines[node].condition.abandoned = true;
        if !is_cut_off {
            host.crash(node, Crash::Kill { down: None })?;
            continue;
        }
        for other in 0..host.cluster().nodes.len() {
            host.env.network.sever(node, other);
            host.env.network.sever(other, node);
        }
    }
    host.clients.close_again(1);
    Ok(Some(core & !lost))
}

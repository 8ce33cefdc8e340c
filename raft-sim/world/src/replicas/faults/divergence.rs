//! Replicas whose state is wrong, and nobody knows it: `apply` was not deterministic, or a bit of the memory flipped.
//!
//! The difference is in the digest and in each snapshot of the state, so restarts keep it and leaders spread it. In some runs the data
//! are wrong too, and so the answers, which no Raft could make right. Once a majority has compared its digests with those of the node, the
//! node must stop at once, and a node whose state is right never does. The operator restarts a node that stops, and removes its snapshots if
//! it stops again.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Fact, Host, state_damage};
use crate::cluster::ByNode;
use crate::counts;
use crate::disk_ops::SNAPSHOTS;
use crate::replicas::host::Until;
use crate::schedule::{FaultKind, Target, nodes_of};

/// The nodes whose states were wrong.
#[derive(Clone, Debug, Default)]
pub(crate) struct Divergences {
    /// It has stopped because its state differed, and no new fault has struck the state since.
    has_differed: ByNode<bool>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) {
    match cue {
        Cue::Begins { what: FaultKind::Diverge(target, difference), .. } => {
            diverge(host, *target, *difference)
        }
        Cue::StoppedForDifference { node } => remove_snapshots(host, node),
        _ => {}
    }
}

/// The state of a node differs from now on.
fn diverge(host: &mut Host<'_, '_>, target: Target, number: u64) {
    for node in host.targets(target).into_iter().take(1) {
        if host.diverge(node, number | 1) {
            host.faults.divergence.has_differed[node] = false;
        }
    }
}

/// The operator removes the snapshots of a node that has stopped a second time, and its store.
fn remove_snapshots(host: &mut Host<'_, '_>, node: usize) {
    if !std::mem::replace(&mut host.faults.divergence.has_differed[node], true) {
        return;
    }
    if host.env.setup.is_on_disk {
        host.lose_store(node);
    }
    let disk = &mut host.env.machines[node].disk;
    let snapshots: Vec<String> =
        disk.names().filter(|name| name.starts_with(SNAPSHOTS)).map(str::to_owned).collect();
    if snapshots.iter().filter(|name| disk.lose(name)).count() > 0 {
        let how = "the operator removes its snapshots";
        host.note(Fact::Damaged { node, kind: counts::LOST_FILES, how, until: Until::Read });
    }
}

/// The state of the leader becomes wrong, and so many followers ask for it that they are a majority with it.
pub(super) fn spread_wrong_state(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    let Some(leader) = host.cluster().leader() else { return Ok(()) };
    host.env.counts.hit("wrong states of a leader that followers ask for");
    let number = host.env.choices.below(host.env.fault_stream, u64::MAX);
    diverge(host, Target::Leader, number);
    let members = host.cluster().members_of(host.env.all());
    let mut followers = nodes_of(members & !(1 << leader)).take(members.count_ones() as usize / 2);
    followers.try_for_each(|node| {
        state_damage::damage_one_state(host, node, host.env.setup.settings.election_timeout)
    })
}

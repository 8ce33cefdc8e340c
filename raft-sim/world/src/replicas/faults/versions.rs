//! Nodes that run different versions: an earlier one, which knows only the feature level 0, and a newer one. While everything strikes, the
//! operator starts the nodes with the newer version, one by one, and raises the feature level of the cluster. And it goes all the way back: it
//! lowers the level, waits until no log needs the newer version, and starts the nodes with the earlier one.
//!
//! An earlier version is the same core with a lower [`feature_level`](raft_core::Config::feature_level).

use raft_core::FeatureLevel;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::cluster::versions::EARLIER;
use crate::env::Crash;
use crate::schedule::nodes_of;

/// One time in so many the operator does not wait: it raises the level although some nodes run the earlier version, or starts an earlier
/// version although the logs need the newer one.
const HASTY: u64 = 16;
/// One time in so many the operator starts another node with the wanted version. So the cluster works with two versions for a while.
const NEXT: u64 = 8;
/// One time in so many the operator takes a raise back at once: it starts all other nodes with the earlier version before the level is
/// committed. None of them can learn the level from a committed entry, so each meets it in the log.
const TAKEN_BACK: u64 = 4;

/// The operator starts the newer version in the place of one that is too old, but a supervisor may restart the earlier one before.
#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::TooOld { node } = cue
        && (host.env.is_closing() || host.env.choices.below(host.faults.operator.stream, 2) == 0)
    {
        host.install_version(node, FeatureLevel::LATEST);
    }
    Ok(())
}

/// The operator takes the next step to a version on all nodes, and to its feature level. Returns whether all is done.
pub(super) fn change_version(
    host: &mut Host<'_, '_>,
    fault: u32,
    leader: Option<usize>,
    to: FeatureLevel,
) -> Result<bool, Breach> {
    let level = leader.and_then(|leader| Some(host.cluster().raft(leader)?.feature_level()));
    let others: Vec<usize> =
        (0..host.cluster().nodes.len()).filter(|node| host.cluster().versions.of(*node) != to).collect();
    let is_all = others.is_empty();
    let is_hasty = host.env.choices.below(host.faults.operator.stream, HASTY) == HASTY - 1;
    let is_next = host.env.choices.below(host.faults.operator.stream, NEXT) == NEXT - 1;
    let is_due =
        if to == EARLIER { (level == Some(to) && do_logs_without(host, to)?) || is_hasty } else { !is_hasty };
    if !others.is_empty() && is_due {
        if is_next {
            let node = host.env.choices.pick(host.faults.operator.stream, &others);
            install(host, node, to)?;
        }
    } else if let Some(leader) = leader.filter(|_| level != Some(to))
        && host.change_feature_level(leader, fault, to)?
        && to > EARLIER
    {
        take_back(host, leader)?;
    }
    Ok(is_all && level == Some(to))
}

/// Whether a version that knows only this level could start from the disk of each member. Members that keep newer entries take snapshots.
fn do_logs_without(host: &mut Host<'_, '_>, level: FeatureLevel) -> Result<bool, Breach> {
    let needs =
        |node: &usize| host.cluster().raft(*node).is_none_or(|raft| raft.needed_feature_level() > level);
    let members = host.cluster().members_of(host.env.all());
    let needing: Vec<usize> = nodes_of(members).filter(needs).collect();
    for node in &needing {
        host.ask_for_snapshot(*node)?;
    }
    Ok(needing.is_empty())
}

/// A node starts with another version.
fn install(host: &mut Host<'_, '_>, node: usize, version: FeatureLevel) -> Result<(), Breach> {
    host.env.counts.hit(if version == EARLIER {
        "nodes started with the earlier version"
    } else {
        "nodes started with the newer version"
    });
    host.install_version(node, version);
    let down = Some(host.env.setup.settings.heartbeat_interval);
    if host.cluster().nodes[node].is_down() { Ok(()) } else { host.crash(node, Crash::Kill { down }) }
}

/// A leader has begun to raise the level. Sometimes, all others go back to the earlier version before they have heard of it.
fn take_back(host: &mut Host<'_, '_>, leader: usize) -> Result<(), Breach> {
    if host.env.choices.below(host.faults.operator.stream, TAKEN_BACK) != TAKEN_BACK - 1 {
        return Ok(());
    }
    let others = (0..host.cluster().nodes.len()).filter(|node| *node != leader);
    others.into_iter().try_for_each(|node| install(host, node, EARLIER))
}

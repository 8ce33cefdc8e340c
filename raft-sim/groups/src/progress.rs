//! What a cluster without load must come to. Each function names what is still missing.

use raft_core::Member;

use crate::cluster::Cluster;
use crate::judge::{Phase, node_of};
use crate::operator::Operator;
use crate::plan::TIMEOUT;

/// Silence counts after so many election timeouts: more than lie between two seals.
const SILENT_TIMEOUTS: u64 = 3;

pub(crate) struct Lack {
    pub(crate) rule: &'static str,
    pub(crate) group: Option<usize>,
    pub(crate) what: &'static str,
    pub(crate) node: Option<usize>,
}

fn need(
    holds: bool,
    rule: &'static str,
    group: Option<usize>,
    node: Option<usize>,
    what: &'static str,
) -> Result<(), Lack> {
    if holds { Ok(()) } else { Err(Lack { rule, group, what, node }) }
}

/// The groups with a healthy majority.
pub(crate) fn viable(cluster: &Cluster<'_>) -> Vec<usize> {
    (0..cluster.judge.groups.len()).filter(|group| cluster.has_majority(*group)).collect()
}

pub(crate) fn running(cluster: &Cluster<'_>) -> Result<(), Lack> {
    let mut machines = cluster.machines.iter().enumerate();
    machines.try_for_each(|(node, it)| {
        need(it.process.is_some() || !cluster.is_sound(node), "repair", None, Some(node), "does not run")
    })
}

pub(crate) fn runs(cluster: &Cluster<'_>, node: usize) -> Result<(), Lack> {
    need(cluster.machines[node].process.is_some(), "full-disk", None, Some(node), "does not run")
}

pub(crate) fn removed(cluster: &Cluster<'_>, group: usize, member: Member) -> Result<(), Lack> {
    let is_gone = cluster.judge.groups[group].seats[node_of(member)].is_none();
    need(is_gone, "full-disk", None, Some(node_of(member)), "does not remove a replica")
}

pub(crate) fn led(cluster: &Cluster<'_>) -> Result<(), Lack> {
    viable(cluster).into_iter().try_for_each(|group| {
        need(cluster.leader(group).is_some(), "succession", Some(group), None, "has no healthy leader")
    })
}

pub(crate) fn caught_up(cluster: &Cluster<'_>, group: usize, node: usize) -> Result<(), Lack> {
    let committed = cluster.judge.groups[group].oracles.committed();
    let has_all = cluster.replica(node, group).is_some_and(|it| it.applied() >= committed);
    need(has_all, "catching-up", Some(group), Some(node), "lacks committed entries")
}

/// Each healthy replica of those groups is repaired, has applied all, and is quiet; and no healthy node writes or has an open call.
pub(crate) fn at_rest(cluster: &Cluster<'_>) -> Result<(), Lack> {
    let is_long_ago = |time: u64| time + SILENT_TIMEOUTS * TIMEOUT <= cluster.env.now();
    running(cluster).and_then(|()| led(cluster))?;
    for (group, record) in cluster.judge.groups.iter().enumerate() {
        let is_viable = cluster.has_majority(group);
        for (node, seat) in record.seats.iter().enumerate().filter(|(node, _)| cluster.is_sound(*node)) {
            let Some(seat) = seat else { continue };
            let need = |holds, rule, what| need(holds, rule, Some(group), Some(node), what);
            need(seat.tickets.is_empty(), "tickets", "does not end a request")?;
            need(seat.phase != Phase::Removing, "removed", "is not removed")?;
            need(seat.phase != Phase::Waiting, "repair", "does not start")?;
            if is_viable {
                need(!seat.abstains, "repair", "still abstains")?;
                caught_up(cluster, group, node)?;
                let is_quiet = cluster.raft(node, group).is_some_and(|raft| raft.is_quiet());
                need(is_quiet && is_long_ago(seat.spoke), "quiet", "is still not idle")?;
            }
        }
    }
    let mut sound = (0..cluster.nodes()).filter(|node| cluster.is_sound(*node));
    sound.try_for_each(|node| {
        let call = cluster.machines[node].process.as_ref().and_then(|process| process.calls.keys().next());
        let group = call.map(|(id, _)| cluster.judge.numbers[id]);
        need(call.is_none(), "tickets", group, Some(node), "does not end a call of its service")?;
        need(is_long_ago(cluster.judge.disks[node].wrote), "quiet", None, Some(node), "still writes")
    })
}

pub(crate) fn placed(cluster: &Cluster<'_>, operator: &Operator, groups: &[usize]) -> Result<(), Lack> {
    groups.iter().copied().filter(|group| cluster.has_majority(*group)).try_for_each(|group| {
        let is_placed = operator.is_placed(cluster, group);
        need(is_placed, "moves", Some(group), None, "does not get the members that the operator wants")
    })
}

/// No handover to another voter would spread the leaders better, or drain a node further.
pub(crate) fn spread(cluster: &Cluster<'_>, drained: Option<usize>) -> Result<(), Lack> {
    let leaders: Vec<_> = (0..cluster.judge.groups.len()).map(|group| cluster.leader(group)).collect();
    let count = |node| leaders.iter().filter(|leader| **leader == Some(node)).count();
    for group in viable(cluster) {
        let Some(leader) = leaders[group] else { continue };
        let nodes = cluster.judge.groups[group].members().into_iter().map(node_of);
        for other in nodes.filter(|node| Some(*node) != drained) {
            let is_even = !cluster.setup.options.balances_leaders || count(leader) <= count(other) + 1;
            need(Some(leader) != drained, "drain", Some(group), Some(leader), "still leads")?;
            need(is_even, "spread", Some(group), Some(leader), "leads two groups more than another voter")?;
        }
    }
    Ok(())
}

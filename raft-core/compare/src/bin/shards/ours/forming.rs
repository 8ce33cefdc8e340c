//! Founds the groups and adds their voters. That waits for some election timeouts, so the clocks skip ahead while all nodes are idle.

use std::time::{Duration, Instant};

use raft_core::Target;

use super::Ours;
use crate::Result;
use crate::cluster::Cluster;
use crate::settings::{HEARTBEAT, NODES};

/// Longer than a link delays an acknowledgement, so that no measured round trip includes a skip.
const IDLE_AFTER: Duration = Duration::from_millis(15);
/// So many changes are under way at a time.
const CHANGES_MAX: usize = 1_000;
const FORMING_MAX: Duration = Duration::from_secs(90);

pub fn form(cluster: &mut Cluster<Ours>) -> Result {
    for group in 0..cluster.groups {
        let founder = &mut cluster.hosts[group % NODES].node;
        let id = founder.groups.found(founder.now(), group as u64)?;
        for host in cluster.hosts.iter_mut().filter(|host| host.number != group % NODES) {
            host.node.groups.join(host.node.now(), id, group as u64)?;
        }
    }
    cluster.hosts.iter_mut().for_each(|host| host.node.index_groups());
    let mut targets = vec![Target::default(); cluster.groups];
    for seat in cluster.hosts.iter().flat_map(|host| host.node.groups.seats()) {
        targets[seat.tag as usize].voters.insert(seat.member);
    }
    cluster.run_each("starting", |host, group| {
        let Ours { groups, ids, .. } = &host.node;
        Ok(groups.present().len() == NODES - 1 && groups.replica(ids[group]).is_ok())
    })?;

    let (start, mut unasked, mut changing) = (Instant::now(), Vec::from_iter(0..cluster.groups), Vec::new());
    while start.elapsed() < FORMING_MAX {
        unasked.retain(|group| {
            let node = &mut cluster.hosts[group % NODES].node;
            let begins = changing.len() < CHANGES_MAX
                && node
                    .groups
                    .change_membership(node.now(), node.ids[*group], targets[*group].clone())
                    .is_ok();
            changing.extend(begins.then_some(*group));
            !begins
        });
        let step = Instant::now();
        cluster.hosts.iter_mut().for_each(|host| host.node.active = step);
        cluster.run("adding voters", |host| Ok(is_idle(&host.node) || step.elapsed() > HEARTBEAT))?;
        changing.retain(|group| {
            !cluster.hosts.iter().all(|host| has_voters(&host.node, *group, &targets[*group]))
        });
        for group in changing.iter().copied() {
            let node = &mut cluster.hosts[group % NODES].node;
            if !has_voters(node, group, &targets[group]) {
                // This is refused, unless the last change has timed out.
                let _ = node.groups.change_membership(node.now(), node.ids[group], targets[group].clone());
            }
        }
        if unasked.is_empty() && changing.is_empty() {
            return Ok(());
        }
        // Only after a whole step without a datagram is none on its way.
        if cluster.hosts.iter().all(|host| is_idle(&host.node) && host.node.active == step) {
            cluster.hosts.iter_mut().for_each(|host| host.node.skipped += 3 * HEARTBEAT);
        }
    }
    let (left, first) = (unasked.len() + changing.len(), &cluster.hosts[0].node.groups);
    let state = (first.figures(), Vec::from_iter(first.links()));
    Err(format!("{left} groups lack voters after {FORMING_MAX:?}; use an idle machine. Node 0: {state:?}")
        .into())
}

fn is_idle(node: &Ours) -> bool {
    !node.is_writing
        && node.active.elapsed() >= IDLE_AFTER
        && node.groups.links().all(|(_, link)| link.queue_bytes == 0)
}

fn has_voters(node: &Ours, group: usize, target: &Target) -> bool {
    let members = node.groups.replica(node.ids[group]).map(|replica| replica.raft().configuration());
    members.is_ok_and(|members| !members.is_joint() && members.voters == target.voters)
}

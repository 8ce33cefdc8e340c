//! The healing after the chaos: a quorum is chosen and healed, and the faults of all other nodes become permanent.

use raft_core::message::VoteDecision;
use raft_sim_oracles::failure::Breach;

use crate::choices::Draw;
use crate::cluster::phase::{Phase, Stage};
use crate::env::{Condition, Period};
use crate::replicas::faults::Host;
use crate::replicas::faults::rot::OF_LAST_WRITES;
use crate::replicas::faults::{clock_back, late_news, rot};
use crate::rules::fact::Fact;
use crate::schedule::{FaultKind, Target, nodes_of};

/// The longest time for which a disk of the healed core has no room, in election timeouts.
const FULL_TIMEOUTS_MAX: u64 = 10;

/// The healing sets a clock back by at most this many microseconds: two weeks, and never below zero.
const BACK_MAX: u64 = 1 << 40;

/// Ends the chaos.
///
/// # Errors
/// An oracle or a check failed.
pub(in crate::replicas) fn heal(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    host.tell(Fact::ChaosEnded)?;
    let late_voter = late_news::late_voter(host);
    let core = draw_core(host, late_voter);
    host.env.counts.sometimes("liveness with a proper subset", core != host.env.all());
    host.env.record_healing(core);
    let stage = Stage::Resting { deadline: host.scene().bound() };
    host.enter(Phase::Closing { core, stage, since: host.env.now, converged: None });
    (host.env.period, host.env.struck) = (Period::Healed, host.env.now);
    host.env.network.heal(core);
    host.note(Fact::Healed);
    // What clients waited for in vain says nothing about the healed core. Their patience would exceed its bound.
    host.clients.forget_waits();
    host.env.end_waits(core);
    for node in 0..host.cluster().nodes.len() {
        if core >> node & 1 == 1 {
            heal_node(host, node)?;
        } else {
            abandon(host, node, core);
        }
    }
    match late_voter {
        Some(node) => late_news::need_late_voter(host, core, node),
        None => rot_follower(host, core),
    }
}

/// Some runs have one last damage: a follower of the core loses one of its last writes and restarts, and its leader stays. No
/// later election makes up for a leader that does not notice.
fn rot_follower(host: &mut Host<'_, '_>, core: u16) -> Result<(), Breach> {
    let (stream, timeout) = (host.env.fault_stream, host.env.setup.settings.election_timeout);
    let mut d = Draw::new(&mut host.env.choices, stream);
    let (is_drawn, number) = (d.below(4) == 3, d.below(1 << 32));
    let leader = host.cluster().leader();
    let is_whole = |node: usize| core >> node & 1 == 1 && !host.cluster().nodes[node].damaged;
    let follower =
        nodes_of(host.cluster().members_of(core)).find(|node| is_whole(*node) && Some(*node) != leader);
    // The others must be able to elect a leader, should this one step down.
    let is_spared = host.scene().can_elect_with(|node| {
        if is_whole(node) && Some(node) != follower { VoteDecision::Granted } else { VoteDecision::Refused }
    });
    let has_rot = host.env.setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::Rot(..)));
    match follower.filter(|_| is_drawn && is_spared && leader.is_some() && has_rot) {
        Some(node) => {
            host.env.struck = host.env.struck.max(host.env.now + timeout);
            rot::rot(host, Target::Nodes(1 << node), OF_LAST_WRITES | number << 8, timeout / 8)
        }
        None => Ok(()),
    }
}

/// Draws the core: a quorum of undamaged nodes, perhaps more of them, and perhaps some nodes under repair. In a cluster with
/// an even number of nodes, one node of the quorum may be under repair, since its vote counts.
fn draw_core(host: &mut Host<'_, '_>, late_voter: Option<usize>) -> u16 {
    if host.env.has_changes || !host.scene().can_elect_among(u16::MAX) {
        return draw_core_of_changes(host, late_voter);
    }
    let stream = host.env.fault_stream;
    let (mut whole, mut damaged): (Vec<usize>, Vec<usize>) =
        (0..host.cluster().nodes.len()).partition(|node| !host.cluster().nodes[*node].damaged);
    let quorum = host.cluster().nodes.len() / 2 + 1;
    let is_one_spared = host.cluster().nodes.len().is_multiple_of(2) && !damaged.is_empty();
    let least = (quorum - usize::from(is_one_spared)).min(whole.len());
    let size = host.env.choices.between(stream, least as u64, whole.len() as u64);
    let mut core = 0u16;
    for _ in 0..size {
        let place = host.env.choices.below(stream, whole.len() as u64) as usize;
        core |= 1 << whole.swap_remove(place);
    }
    if (core.count_ones() as usize) < quorum {
        let place = host.env.choices.below(stream, damaged.len() as u64) as usize;
        core |= 1 << damaged.swap_remove(place);
    }
    for node in damaged {
        if host.env.choices.below(stream, 2) == 1 {
            core |= 1 << node;
        }
    }
    core
}

/// Draws the core of a cluster whose members change: nodes in any order, until they elect a leader under each configuration
/// that may still decide something; and perhaps some more nodes, members or not. A voter that does not know it yet comes first, and
/// then no node is added that is not needed.
fn draw_core_of_changes(host: &mut Host<'_, '_>, late_voter: Option<usize>) -> u16 {
    let stream = host.env.fault_stream;
    let mut left: Vec<usize> =
        (0..host.cluster().nodes.len()).filter(|node| Some(*node) != late_voter).collect();
    let mut core = late_voter.map_or(0u16, |node| 1 << node);
    while !left.is_empty() {
        let place = host.env.choices.below(stream, left.len() as u64) as usize;
        let node = left.swap_remove(place);
        let is_enough = host.scene().can_elect_among(core);
        if !is_enough || (late_voter.is_none() && host.env.choices.below(stream, 2) == 1) {
            core |= 1 << node;
        }
    }
    core
}

fn heal_node(host: &mut Host<'_, '_>, node: usize) -> Result<(), Breach> {
    host.env.machines[node].condition = Condition::default();
    host.tell_room(node);
    leave_behind(host, node);
    if host.env.machines[node].clock.recover(host.env.now) {
        host.excuse_office(node);
    }
    if host.cluster().nodes[node].is_down() {
        host.env.plan_start(node, 0);
    }
    let config = host.config(node).raft;
    host.reconfigure(node, config)?;
    host.wake(node);
    // Messages that a pause put off still arrive late.
    host.drain(node)
}

/// Some nodes of the healed core still have a full disk for a while. Some have a clock that was just corrected: it had been
/// ahead, perhaps for days.
fn leave_behind(host: &mut Host<'_, '_>, node: usize) {
    let (stream, timeout) = (host.env.fault_stream, host.env.setup.settings.election_timeout);
    let mut d = Draw::new(&mut host.env.choices, stream);
    let (full, back) = (d.below(4) == 3, d.below(8) == 7);
    let (full_timeouts, by) = (d.between(1, FULL_TIMEOUTS_MAX), d.log_uniform(timeout, BACK_MAX));
    if full && host.env.setup.leftovers {
        let full_until = host.env.now + full_timeouts * timeout;
        host.env.machines[node].fill_disk(full_until, 0);
        host.env.struck = host.env.struck.max(full_until);
    }
    if back && host.env.setup.leftovers {
        clock_back::set_back(host, node, by);
    }
}

/// A node outside of the core keeps its faults, or gets worse ones.
fn abandon(host: &mut Host<'_, '_>, node: usize, core: u16) {
    let stream = host.env.fault_stream;
    let (deaf, mute) = match host.env.choices.below(stream, 4) {
        0 => (true, true),
        1 => (true, false),
        2 => (false, true),
        _ => {
            host.env.machines[node].condition.abandoned = true;
            (true, true)
        }
    };
    for other in nodes_of(core) {
        if deaf {
            host.env.network.sever(other, node);
        }
        if mute {
            host.env.network.sever(node, other);
        }
    }
}

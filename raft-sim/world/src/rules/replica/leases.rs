//! Leaders that answer reads alone, because no other node can have been elected (thesis §6.4.1).
//!
//! In most runs with leases, the clocks keep the bound that the nodes are told. Paused processes, leaders that are cut off and clocks that
//! are set back are no exceptions. In the others, clocks break the bound, and some reads are stale. They are found and counted, and their
//! clients ask again. Everything else holds there as well: a lease decides about reads alone. In an edited setup, a stale read fails the run.

use raft_core::{Instant, Member, Raft};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::oracle::is_quorum;

use crate::cluster::Scene;
use crate::lease::would_vote;
use crate::rules::fact::Fact;

/// Events between two looks at what a clock that goes back would do to a lease.
const SET_BACK_EVERY: u64 = 64;
/// Events between two looks at what would happen if a leader with a lease were cut off.
const CUT_EVERY: u64 = 16;

/// No other leader could be elected while a lease lasts. The walks check the rest, with equal timeouts at all nodes.
#[inline(always)]
pub(in crate::rules) fn see(fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
    let Fact::Rests { node, .. } = fact else { return Ok(()) };
    if scene.env.setup.varied != 0 && scene.env.events.is_multiple_of(CUT_EVERY) {
        check_cut(scene, node)?;
    }
    if scene.env.events.is_multiple_of(SET_BACK_EVERY) { check_set_back(scene, node) } else { Ok(()) }
}

/// A clock that goes back hides how much time has passed. So a copy of a leader that sees this has no lease before it has heard others.
#[cold]
fn check_set_back(scene: Scene<'_>, node: usize) -> Result<(), Breach> {
    let (now, me) = (scene.reading(node), scene.cluster.members[node]);
    let raft = scene.raft(node);
    let needs_others = |raft: &&Raft| !is_quorum(raft.configuration(), |member| member == me);
    let Some(mut raft) = raft.filter(|raft| raft.has_lease(now) && now.0 > 0).filter(needs_others).cloned()
    else {
        return Ok(());
    };
    let later = now.0 + scene.env.setup.settings.heartbeat_interval;
    for (reading, is_after) in [(now.0, false), (now.0 - 1, true), (later, true)] {
        raft.tick(Instant(reading));
        while raft.poll_action().is_some() {}
        if is_after && raft.has_lease(Instant(reading)) && needs_others(&&raft) {
            let what = format!("n{} would keep its lease if its clock went back now", node + 1);
            return Err(Breach::new(FailureKind::Invariant, "lease", what));
        }
    }
    Ok(())
}

/// A majority must refuse to vote until just before a lease ends, whatever their settings are and whatever their hosts tell them.
#[cold]
fn check_cut(scene: Scene<'_>, leader: usize) -> Result<(), Breach> {
    let (now, setup) = (scene.reading(leader), &scene.env.setup);
    let Some(raft) = scene.raft(leader).filter(|raft| raft.has_lease(now) && setup.keeps_leases()) else {
        return Ok(());
    };
    let step = scene.longest_timeout() / 16;
    let steps = (1..=16).take_while(|steps| raft.has_lease(Instant(now.0 + steps * step))).count() as u64;
    let lasts =
        steps * step * (1_000_000 - u64::from(setup.settings.lease_drift_ppm.unwrap_or(0))) / 1_000_000;
    let deserts = |voter: Member| {
        let node = scene.node_of(voter);
        // A disk that was rolled back may have lost any promise.
        let node = node.filter(|node| *node != leader && !scene.cluster.nodes[*node].repeats_boots);
        node.and_then(|node| Some((scene.raft(node)?, scene.reading(node))))
            .is_some_and(|(follower, now)| would_vote(follower, raft, now, Instant(now.0 + lasts)))
    };
    if is_quorum(raft.configuration(), |voter| !deserts(voter)) {
        return Ok(());
    }
    let what = format!("n{} has a lease for {lasts} µs more, and no majority would wait so long", leader + 1);
    Err(Breach::new(FailureKind::Invariant, "lease", what))
}

//! Replicas whose state is wrong, and nobody knows it: `apply` was not deterministic, or a bit of the memory flipped.
//!
//! The difference is in the digest and in each snapshot of the state, so restarts keep it and leaders spread it. In some runs the data
//! are wrong too, and so the answers, which no Raft could make right. Once a majority has compared its digests with those of the node, the
//! node must stop at once, and a node whose state is right never does. The operator restarts a node that stops, and removes its snapshots if
//! it stops again.

use super::{Cue, rot, state_damage};
use crate::cluster::ByNode;
use crate::cluster::node::Running;
use crate::counts::{Effect, Tally};
use crate::disk_ops::SNAPSHOTS;
use crate::env::Crash;
use crate::exemptions::Exemption;
use crate::failure::Breach;
use crate::replicas::Host;
use crate::rules::fact::Fact;
use crate::schedule::{FaultKind, Target, nodes_of};

/// The nodes whose states were wrong.
#[derive(Clone, Debug, Default)]
pub(crate) struct Divergences {
    /// It has stopped because its state differed, and no new fault has struck the state since.
    has_differed: ByNode<bool>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    if let Cue::Begins { what: FaultKind::Diverge(target, difference), .. } = cue {
        diverge(host, *target, *difference);
    }
    Ok(())
}

/// The state of a node differs from now on.
fn diverge(host: &mut Host<'_, '_>, target: Target, number: u64) {
    for node in host.targets(target).into_iter().take(1) {
        if let Some(running) = host.cluster.nodes[node].running_mut() {
            running.replica.observations_mut().diverge(number | 1);
            if host.env.deployment.has_wrong_answers {
                running.replica.lose_data();
            }
            host.env.counts.add(Effect::Divergences);
            (host.cluster.has_diverged, host.faults.divergence.has_differed[node]) = (true, false);
            host.note(Fact::Diverged { node });
            host.env.trace(Some(node), "diverged", String::new);
        }
    }
}

/// A node has stopped because its state differs from that of a majority.
pub(in crate::replicas) fn stopped_for_difference(
    host: &mut Host<'_, '_>,
    node: usize,
) -> Result<(), Breach> {
    let is_outvoted = |running: &Running<'_>| host.rules.divergence.is_outvoted_by_right(&*running.replica);
    if !host.scene().differs(node) && host.cluster.nodes[node].running().is_some_and(is_outvoted) {
        host.excuse_all(Exemption::WrongMajority);
    }
    host.check(Fact::StoppedForDifference { node })?;
    host.env.counts.add(Effect::DivergencesNoticed);
    host.crash(node, Crash::Kill { down: None })?;
    let (one, disk) = (&mut host.cluster.nodes[node], &mut host.env.machines[node].disk);
    if std::mem::replace(&mut host.faults.divergence.has_differed[node], true) {
        let snapshots: Vec<String> =
            disk.names().filter(|name| name.starts_with(SNAPSHOTS)).map(str::to_owned).collect();
        if snapshots.iter().filter(|name| disk.lose(name)).count() > 0 {
            one.rot_unread = true;
            rot::rotted(host, node, Effect::FilesGone, "the operator removes its snapshots");
        }
    }
    Ok(())
}

/// A node answers a client from its state. If that is wrong, the history is judged up to this answer.
pub(in crate::replicas) fn note_answer_from_state(
    host: &mut Host<'_, '_>,
    node: usize,
) -> Result<(), Breach> {
    if !host.scene().is_really_wrong(host.scene().differs(node)) {
        return Ok(());
    }
    host.env.counts.tally(Tally::WrongAnswers);
    host.cut_history(Exemption::WrongAnswers)
}

/// The state of the leader becomes wrong, and so many followers ask for it that they are a majority with it.
pub(super) fn spread_wrong_state(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    let Some(leader) = host.cluster.leader() else { return Ok(()) };
    host.env.counts.tally(Tally::WrongLeaders);
    let number = host.env.choices.below(host.env.fault_stream, u64::MAX);
    diverge(host, Target::Leader, number);
    let members = host.cluster.members_of(host.env.all());
    let mut followers = nodes_of(members & !(1 << leader)).take(members.count_ones() as usize / 2);
    followers.try_for_each(|node| {
        state_damage::damage_one_state(host, node, host.env.setup.settings.election_timeout)
    })
}

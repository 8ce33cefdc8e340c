//! A server that became a voter learns it late, and its vote is needed.
//!
//! A leader uses a new configuration as soon as its log has it (Raft §6), and may fail before the new voter hears of it. The others then
//! need the vote of a server that does not know that it has one. Near the end of some runs with an operator, this is arranged: a server is
//! to become a voter and receives no entries from that moment on, the healed core has as few other voters as possible, and the leader
//! restarts.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Host, operator};
use crate::env::Crash;
use crate::schedule::{Change, Shape, kinds, nodes_of};

/// The number of the order and of the cut. The faults of a schedule have lower ones.
const FAULT: u32 = u32::MAX - 1;
/// The messages that carry configurations.
const NEWS: u32 = 1 << kinds::APPEND | 1 << kinds::CHUNK;

/// How far this is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Step {
    /// It was not yet time.
    #[default]
    Early,
    /// This run goes without.
    Never,
    /// The next new voter is the one.
    Awaited,
    /// This node became a voter and receives no entries.
    Kept(usize),
}

/// The voter that is to learn it late.
#[derive(Clone, Debug, Default)]
pub(crate) struct LateNews {
    step: Step,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Looked => want_late_news(host)?,
        Cue::Configured { leader } => keep_news(host, leader),
        _ => {}
    }
    Ok(())
}

/// Near the end of the chaos, the operator of some runs wants one more voter, which is not to hear of it.
///
/// # Errors
/// An oracle or a check failed.
fn want_late_news(host: &mut Host<'_, '_>) -> Result<(), Breach> {
    let is_time = host.env.events >= host.env.setup.events / 8 * 7 && host.env.has_changes;
    if host.faults.late_news.step != Step::Early || !is_time {
        return Ok(());
    }
    let stream = host.env.choices.stream("late-news", 0, 0);
    if host.env.choices.below(stream, 2) == 0 {
        host.faults.late_news.step = Step::Never;
        return Ok(());
    }
    host.faults.late_news.step = Step::Awaited;
    let node = host.env.choices.below(stream, host.cluster().nodes.len() as u64) as u8;
    operator::order_change(host, FAULT, Change::AddVoter(node), host.env.setup.horizon)
}

/// A leader has a new configuration. If a new voter does not know of it, that voter receives no entries from now on.
fn keep_news(host: &mut Host<'_, '_>, leader: usize) {
    if host.faults.late_news.step != Step::Awaited || host.env.is_closing() {
        return;
    }
    let Some(node) =
        (0..host.cluster().nodes.len()).find(|node| *node != leader && is_unaware(host, leader, *node))
    else {
        return;
    };
    host.env.trace(Some(node), "late news", String::new);
    host.faults.late_news.step = Step::Kept(node);
    let cut = (0..host.cluster().nodes.len()).map(|from| if from == node { 0 } else { 1 << node }).collect();
    host.env.network.cut(FAULT, Shape::Kinds, cut, NEWS);
    // Nothing is calm until the healing.
    host.env.struck = u64::MAX;
}

/// Whether a node is a voter by the log of another one, and does not know it.
fn is_unaware(host: &Host<'_, '_>, other: usize, node: usize) -> bool {
    let member = host.cluster().members[node];
    let votes = |of: usize| Some(host.cluster().raft(of)?.configuration().is_voter(member));
    votes(other) == Some(true) && votes(node) == Some(false)
}

/// The voter that does not know it, when the core is drawn.
pub(in crate::replicas) fn late_voter(host: &Host<'_, '_>) -> Option<usize> {
    let Step::Kept(node) = host.faults.late_news.step else { return None };
    (0..host.cluster().nodes.len()).any(|other| is_unaware(host, other, node)).then_some(node)
}

/// The leaders of the healed core that know of the new voter restart, and need its vote.
pub(in crate::replicas) fn need_late_voter(
    host: &mut Host<'_, '_>,
    core: u16,
    node: usize,
) -> Result<(), Breach> {
    host.env.counts.hit("new voters that did not know it at the healing");
    for leader in nodes_of(core).filter(|other| is_unaware(host, *other, node)).collect::<Vec<_>>() {
        if host.cluster().leads(leader) {
            let down = Some(host.env.setup.settings.heartbeat_interval);
            host.crash(leader, Crash::Kill { down })?;
        }
    }
    Ok(())
}

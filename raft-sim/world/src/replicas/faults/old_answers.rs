//! Old answers and old pieces of snapshots arrive again when they can do harm. A schedule that does not see the run would hardly ever
//! arrange that.

use raft_core::message::Message;
use raft_sim_oracles::failure::Breach;

use super::tails::{ENTRIES, TAIL};
use super::{Cue, Host};
use crate::env::Event;
use crate::schedule::{FaultKind, Shape, kinds};

/// A leader whose old answers are to be delivered again.
#[derive(Clone, Copy, Debug)]
struct Again {
    fault: u32,
    node: usize,
    /// The generation of the process that received the answers.
    generation: u32,
    step: Step,
    /// The step ends at this time at the latest.
    until: u64,
    /// The longest duration of a step.
    span: u64,
}

/// How often during a step the simulator checks whether the next step may begin.
const LOOKS: u64 = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The old leader is cut off with a tail.
    Deposed,
    /// The old leader catches up with its successor.
    Following,
    /// The successor is cut off, and only the old leader may request votes.
    Campaigning,
}

/// The answers that arrive again.
#[derive(Clone, Debug, Default)]
pub(crate) struct OldAnswers {
    /// The leader whose old answers are to be delivered again.
    active: Option<Again>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::OldAnswers, number, duration, .. } => {
            begin_old_answers(host, number, duration)?
        }
        Cue::Due(Event::FaultGoesOn { fault }) => old_answers_go_on(host, fault)?,
        Cue::Sent { node, envelope } => answer_question_again(host, node, &envelope.message),
        Cue::Stands { node, leads } => answer_again(host, node, leads),
        Cue::SnapshotTaken { node } => send_old_snapshot(host, node),
        _ => {}
    }
    Ok(())
}

/// The node that shares the tail of a leader that is cut off.
pub(super) fn partner(host: &Host<'_, '_>, node: usize) -> usize {
    (node + 1) % host.cluster().nodes.len()
}

/// Cuts the leader off with a tail. One other node has the tail too, if both together are no majority.
fn begin_old_answers(host: &mut Host<'_, '_>, fault: u32, span: u64) -> Result<(), Breach> {
    let Some(node) = host.cluster().leader().filter(|_| host.faults.old_answers.active.is_none()) else {
        return Ok(());
    };
    let partner = partner(host, node);
    let side = if host.cluster().nodes.len() > 3 { vec![node, partner] } else { vec![node] };
    host.env.network.cut(fault, Shape::Leader, host.env.apart(&side), u32::MAX);
    let generation = host.env.machines[node].generation;
    let until = host.env.now + span;
    host.faults.old_answers.active =
        Some(Again { fault, node, generation, step: Step::Deposed, until, span });
    host.env.plan(host.env.now + span / LOOKS, Event::FaultGoesOn { fault });
    host.env.struck = host.env.struck.max(host.env.now + 3 * span);
    host.grow_tail(node, TAIL)
}

/// Takes the next step as soon as the present one has served its purpose. If the step lasted longer, the others would write
/// more. The old tail would then be the shorter log, and old answers about it could do no harm.
fn old_answers_go_on(host: &mut Host<'_, '_>, fault: u32) -> Result<(), Breach> {
    let Some(again) = host.faults.old_answers.active.filter(|again| again.fault == fault) else {
        return Ok(());
    };
    if host.env.is_closing() {
        return Ok(());
    }
    let is_same = host.env.machines[again.node].generation == again.generation;
    let is_done = match again.step {
        Step::Deposed => host.cluster().leader().is_some_and(|leader| leader != again.node),
        Step::Following => is_level(host, again.node),
        Step::Campaigning => false,
    };
    if is_same && !is_done && host.env.now < again.until {
        host.env.plan(host.env.now + again.span / LOOKS, Event::FaultGoesOn { fault });
        return Ok(());
    }
    host.env.network.mend(fault);
    let next = match again.step {
        Step::Deposed if is_same => {
            host.env.network.age(again.node);
            Step::Following
        }
        Step::Following if is_same => {
            let_campaign(host, fault, again.node);
            Step::Campaigning
        }
        Step::Deposed | Step::Following | Step::Campaigning => {
            host.env.network.forget(again.node);
            host.faults.old_answers.active = None;
            return Ok(());
        }
    };
    host.faults.old_answers.active = Some(Again { step: next, until: host.env.now + again.span, ..again });
    host.env.plan(host.env.now + again.span / LOOKS, Event::FaultGoesOn { fault });
    Ok(())
}

/// Whether a node follows the leader, and no other follower has a newer log. Such a node can be elected next.
fn is_level(host: &Host<'_, '_>, node: usize) -> bool {
    let Some(leader) = host.cluster().leader().filter(|leader| *leader != node) else { return false };
    let (Some(own), Some(of_leader)) = (host.scene().view(node), host.scene().view(leader)) else {
        return false;
    };
    let mut others = (0..host.cluster().nodes.len())
        .filter(|other| *other != leader)
        .filter_map(|other| host.scene().view(other));
    own.term == of_leader.term && others.all(|other| other.last <= own.last)
}

/// Cuts the leader off. Of the other nodes, only this one may request votes.
fn let_campaign(host: &mut Host<'_, '_>, fault: u32, node: usize) {
    let (nodes, partner) = (host.cluster().nodes.len(), partner(host, node));
    let all = (1u16 << nodes) - 1;
    if let Some(successor) = host.cluster().leader().filter(|leader| *leader != node) {
        let mut cut = host.env.apart(&[successor]);
        // If the other nodes are a majority without the partner, the partner receives nothing new. Only its old answers reach
        // the node then.
        if nodes > 4 {
            cut[node] |= 1 << partner;
        }
        host.env.network.cut(fault, Shape::Leader, cut, u32::MAX);
        // Half of the time, new entries reach so few nodes that one more would be a majority. A leader that counts an old
        // answer then commits entries without a majority.
        if nodes > 4 && host.env.choices.below(host.env.fault_stream, 2) == 1 {
            let others = (0..nodes).filter(|other| ![node, partner, successor].contains(other));
            let mut cut = vec![0; nodes];
            cut[node] = others.skip(nodes / 2 - 1).fold(0, |mask, other| mask | 1 << other);
            host.env.network.cut(fault, Shape::Kinds, cut, ENTRIES);
        }
    }
    let requests = 1 << kinds::PRE_VOTE | 1 << kinds::REQUEST_VOTE;
    let mute = |other: usize| if other == node { 0 } else { all & !(1 << other) };
    host.env.network.cut(fault, Shape::Kinds, (0..nodes).map(mute).collect(), requests);
}

/// A node sends a question whose number it has used before. The old answers arrive before the new ones:
/// - to a heartbeat, if the node led before in the same process: a leader that counts them confirms its reads without a
///   majority;
/// - to a read, if the node restarted: a follower that takes them may answer from an old state.
fn answer_question_again(host: &mut Host<'_, '_>, node: usize, message: &Message) {
    if host.env.is_closing() {
        return;
    }
    let packets = match message {
        Message::Heartbeat(heartbeat) | Message::Quiesce(heartbeat) if has_led_before(host, node) => {
            host.env.network.round_again(node, heartbeat.round.0)
        }
        Message::ReadIndex(_) => host.env.network.earlier_boot_again(node),
        _ => return,
    };
    for packet in packets {
        host.env.plan(host.env.now + 1, Event::Deliver { packet });
    }
}

/// Whether this is the process whose old answers are kept, and is no longer cut off with its tail.
fn has_led_before(host: &Host<'_, '_>, node: usize) -> bool {
    let process = (node, host.env.machines[node].generation);
    let active = host.faults.old_answers.active;
    active.is_some_and(|again| (again.node, again.generation) == process && again.step != Step::Deposed)
}

/// A node leads or campaigns. If it led before in the same process, it receives the answers of that time again.
fn answer_again(host: &mut Host<'_, '_>, node: usize, leads: bool) {
    if host.env.is_closing() || !has_led_before(host, node) {
        return;
    }
    // Votes must arrive before the campaign is over.
    let timeout = host.env.setup.settings.election_timeout;
    let spread = if leads { timeout / 2 } else { host.env.setup.network.latency };
    for packet in host.env.network.answer_again(node, !leads) {
        let at = host.env.now + 1 + host.env.choices.below(host.env.fault_stream, spread + 1);
        host.env.plan(at, Event::Deliver { packet });
    }
}

/// A node has taken a snapshot. Where links deliver old datagrams, the pieces of the last snapshot that was sent to it arrive
/// again now.
fn send_old_snapshot(host: &mut Host<'_, '_>, node: usize) {
    if host.env.is_closing() {
        return;
    }
    for (after, packet) in (1..).zip(host.env.network.snapshot_again(node)) {
        host.env.plan(host.env.now + after, Event::Deliver { packet });
    }
}

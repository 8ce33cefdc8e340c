//! Each leader gets an uncommitted suffix of its own.

use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::env::Event;
use crate::schedule::{FaultKind, Shape, kinds};

/// The longest tail of a leader that is cut off, in entries.
pub(super) const TAIL: u64 = 40;

/// The kinds of message that carry entries or pieces of snapshots.
pub(super) const ENTRIES: u32 = 1 << kinds::APPEND | 1 << kinds::CHUNK;

/// The tails of leaders.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tails {
    /// The active fault that gives each leader a different uncommitted suffix.
    active: Option<u32>,
}

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::Tails, number, until, .. } => begin_tails(host, number, until)?,
        Cue::Elected { node, .. } => add_tail(host, node),
        Cue::Due(Event::FaultEnds { fault }) => _ = host.faults.tails.active.take_if(|of| *of == fault),
        _ => {}
    }
    Ok(())
}

/// From now on each leader has a tail of its own: see [`FaultKind::Tails`].
///
/// [`FaultKind::Tails`]: crate::schedule::FaultKind::Tails
fn begin_tails(host: &mut Host<'_, '_>, fault: u32, until: u64) -> Result<(), Breach> {
    if host.faults.tails.active.is_some() {
        return Ok(());
    }
    host.faults.tails.active = Some(fault);
    host.env.plan(until, Event::FaultEnds { fault });
    let all = host.env.all();
    let cut = (0..host.cluster().nodes.len()).map(|node| all & !(1 << node)).collect();
    host.env.network.cut(fault, Shape::Kinds, cut, ENTRIES);
    let Some(leader) = host.cluster().leader() else { return Ok(()) };
    add_tail(host, leader);
    host.drain(leader)
}

/// A node was elected. While each leader gets a tail of its own, this node gets its tail now, and the others receive nothing
/// from it until the next leader is elected. The messages of the previous leader arrive again.
fn add_tail(host: &mut Host<'_, '_>, node: usize) {
    let Some(fault) = host.faults.tails.active.filter(|_| !host.env.is_closing()) else { return };
    let all = host.env.all();
    let mut cut = vec![0; host.cluster().nodes.len()];
    cut[node] = all & !(1 << node);
    host.env.network.mend_shape(fault, Shape::Unheard);
    host.env.network.cut(fault, Shape::Unheard, cut, u32::MAX);
    let entries = 1 + host.env.choices.below(host.env.fault_stream, TAIL);
    host.ask_for_entries(node, entries);
}

/// Whether a leader's read must wait longer. While each leader gets a tail of its own, a read that a leader requested ends
/// only when this node leads again, in a later term.
pub(super) fn awaits_office(host: &Host<'_, '_>, node: usize, read: u32) -> bool {
    let is_active = host.faults.tails.active.is_some() && !host.env.is_closing();
    let Some(running) = host.cluster().nodes[node].running().filter(|_| is_active) else { return false };
    let asked = running.reads.get(&read).and_then(|(term, _)| *term);
    asked.is_some_and(|asked| !running.leads || running.replica.raft().term() == asked)
}

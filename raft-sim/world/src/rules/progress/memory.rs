//! The memory of a node has bounds, whatever happens around it. This check finds a queue that grows without a bound long before a
//! machine runs out of memory.
//!
//! | part | the bound |
//! |---|---|
//! | the log | the limit of the cache, or the log that recovery left; entries that wait to be applied; uncommitted entries; entries that are not durable |
//! | writes that are not durable | how far a leader's disk or a follower's window may be behind |
//! | an incoming snapshot | how far the disk may be behind, and one piece |
//! | data that was read back | one append or piece for each follower, and the entries that are applied at a time |
//! | the log, once all of it is applied | the limit of the cache, exactly |
//! | responses for sessions | their limit, exactly, at the end |
//! | open requests | as many as there are tickets |
//!
//! Each other part may exceed its bound by one entry: below the bound, one more entry is accepted, however long it is. A new leader's
//! first entry and its probe are always accepted.
//!
//! The core reports these parts itself. The walks add up the entries in memory, so they do not depend on that report.
//!
//! Nothing measures the queues of `Replica`, `Journal` and `Links`.

use raft_core::Memory;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::Scene;
use crate::measures::Measure;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;
use crate::schedule::nodes_of;
use crate::swarm::Spec;

/// The most bytes that a probe carries, unless a single entry is longer.
const PROBE: u64 = 1_024;

/// The memory that a node of this setup may use, if this many terms may have entries that it has not applied.
fn allowed(setup: &Spec, terms: u64) -> Memory {
    let settings = &setup.settings;
    // A command with its overhead.
    let entry = setup.entry_bytes_max();
    let of_leaders = terms * (PROBE.min(settings.append_bytes_max) + entry);
    let uncommitted = settings.uncommitted_bytes_max + entry;
    // A leader that gets many requests at once refuses none because of its disk, before it hands out the first write.
    let at_leader = settings.unsynced_bytes_max + uncommitted;
    let window =
        settings.window_bytes_max.max(if setup.has_links() { settings.unsynced_bytes_max } else { 0 });
    let at_follower = window + settings.append_bytes_max + entry;
    let behind = at_leader.max(at_follower) + of_leaders;
    let peers = u64::from(setup.nodes()) - 1;
    Memory {
        log: settings.cache_bytes_max.max(settings.recovered_bytes_max)
            + settings.apply_bytes_max
            + entry
            + uncommitted
            + behind,
        unsynced: behind,
        incoming: settings.unsynced_bytes_max + settings.chunk_bytes_max,
        // Each follower may have asked for a snapshot too.
        read_back: peers
            * (settings.append_bytes_max.max(settings.window_bytes_max).max(settings.chunk_bytes_max)
                + entry)
            + peers.max(1) * settings.chunk_bytes_max
            + settings.apply_bytes_max
            + entry,
    }
}

/// The first part that exceeds its bound.
fn excess(has: &Memory, allowed: &Memory) -> Option<(&'static str, u64, u64)> {
    parts(has, allowed).into_iter().find(|(_, bytes, most)| bytes > most)
}

#[inline(always)]
fn parts(has: &Memory, allowed: &Memory) -> [(&'static str, u64, u64); 4] {
    [
        ("entries of the log", has.log, allowed.log),
        ("writes that are not durable", has.unsynced, allowed.unsynced),
        ("pieces of a snapshot", has.incoming, allowed.incoming),
        ("what was read back", has.read_back, allowed.read_back),
    ]
}

/// The memory of each node keeps its bounds.
#[inline(always)]
pub(in crate::rules) fn see(fact: Fact<'_>, scene: Scene<'_>, notes: &mut Notes<'_>) -> Result<(), Breach> {
    match fact {
        Fact::Drained { node } => check_memory(scene, notes, node),
        Fact::Finished => check_responses(scene),
        _ => Ok(()),
    }
}

/// The leader has closed the sessions that were too many, if it could.
fn check_responses(scene: Scene<'_>) -> Result<(), Breach> {
    let most = scene.env.setup.settings.session_bytes_max;
    for node in nodes_of(scene.reachable()) {
        let Some(running) = scene.running(node).filter(|running| running.leads) else {
            continue;
        };
        let (raft, bytes) = (running.replica.raft(), running.replica.sessions().bytes());
        let is_at_rest = raft.id_at(running.replica.applied().next()).is_none();
        if bytes > most && is_at_rest {
            return Err(too_much(node, ("responses for sessions at the end", bytes, most)).at(node));
        }
    }
    Ok(())
}

/// A node has no action left: checks its memory.
fn check_memory(scene: Scene<'_>, notes: &mut Notes<'_>, node: usize) -> Result<(), Breach> {
    let Some(running) = scene.running(node) else { return Ok(()) };
    let raft = running.replica.raft();
    let terms = raft.term().0 + 1
        - raft.id_at(running.replica.applied()).map_or(0, |applied| applied.term.min(raft.term()).0);
    let (has, allowed) = (raft.memory(), allowed(&scene.env.setup, terms));
    let (open, open_max) = (running.tickets.len() as u64, scene.env.setup.settings.tickets_max);
    let used = parts(&has, &allowed).into_iter().filter(|(_, bytes, _)| *bytes > 0);
    notes.measure(Measure::Memory, used.map(|(_, bytes, most)| bytes * 100 / most.max(1)).max().unwrap_or(0));
    let settings = &scene.env.setup.settings;
    // Until it applies its first entry after a snapshot, a node keeps what recovery left.
    let applied = running.replica.applied();
    let is_cached = raft.id_at(applied.next()).is_none() && applied > raft.snapshot_last().index;
    let cached = ("applied entries", if is_cached { has.log } else { 0 }, settings.cache_bytes_max);
    match excess(&has, &allowed).or(Some(cached).filter(|(_, bytes, most)| bytes > most)) {
        Some(part) => Err(too_much(node, part)),
        None if open > open_max => {
            let what = format!("n{} has {open} open requests, and {open_max} tickets", node + 1);
            Err(Breach::new(FailureKind::Liveness, "memory", what))
        }
        None => Ok(()),
    }
}

fn too_much(node: usize, (part, bytes, most): (&str, u64, u64)) -> Breach {
    let what = format!("n{} keeps {bytes} bytes of {part}; the limit is {most}", node + 1);
    Breach::new(FailureKind::Liveness, "memory", what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_part_has_a_bound_of_its_own() {
        let most = Memory { log: 50, unsynced: 40, incoming: 20, read_back: 10 };
        assert_eq!(excess(&most, &most), None);
        let parts = [
            Memory { log: 51, ..most },
            Memory { unsynced: 41, ..most },
            Memory { incoming: 21, ..most },
            Memory { read_back: 11, ..most },
        ];
        let found: Vec<u64> = parts.iter().filter_map(|has| Some(excess(has, &most)?.2)).collect();
        assert_eq!(found, [50, 40, 20, 10]);
    }
}

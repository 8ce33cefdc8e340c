//! The settings of raft-net, with the limits of bytes divided by their weight.

use raft_core::Span;
use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_node::{COMMAND_BYTES_MAX, Limits, SEGMENT_BYTES};
use raft_sim_world::subject::Io;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::rig;
use crate::rig::{Rig, machine};

/// The settings of a process that starts.
pub(super) fn of(io: &mut Io<'_>) -> (ReplicaConfig, JournalConfig, Limits) {
    // As while leases are turned on, one member after the other.
    let is_left_out = io.setting("leases only at n1", &[false, false, false, true]) && io.id() > 1;
    let drift_ppm = rig(io).plan.drift_ppm().max(1_000);
    let raft = raft_core::Config {
        command_bytes_max: COMMAND_BYTES_MAX,
        priority: io.priority(),
        quiescence: io.setting("quiescence", &[false, true]),
        lease_drift_ppm: io.setting("lease_drift_ppm", &[None, Some(drift_ppm)]).filter(|_| !is_left_out),
        ..raft_core::Config::default()
    };
    let mut replica = ReplicaConfig { raft, ..ReplicaConfig::default() };
    if rig(io).plan.has_mixed_settings {
        mix(io, &mut replica, drift_ppm);
    }
    let mut journal = JournalConfig { segment_bytes: SEGMENT_BYTES, ..JournalConfig::default() };
    let (mut limits, raft, weight) = (Limits::default(), &mut replica.raft, rig(io).plan.byte_weight);
    [
        &mut raft.append_bytes_max,
        &mut raft.window_bytes_max,
        &mut raft.uncommitted_bytes_max,
        &mut raft.command_bytes_max,
        &mut raft.unsynced_bytes_max,
        &mut raft.apply_bytes_max,
        &mut raft.cache_bytes_max,
        &mut raft.chunk_bytes_max,
        &mut raft.snapshot_bytes_max,
        &mut raft.pinned_bytes_max,
        &mut replica.snapshot_after_bytes,
        &mut journal.batch_bytes_max,
        &mut journal.segment_bytes,
        &mut limits.reserve_bytes,
    ]
    .into_iter()
    .for_each(|bytes| *bytes /= weight);
    (replica, journal, limits)
}

/// Gives a machine settings of its own, and new ones whenever the operator restarts it. `docs/how-to/upgrades.md` allows each such
/// difference, as long as every election timeout has at least three of the longest heartbeat intervals.
fn mix(io: &mut Io<'_>, replica: &mut ReplicaConfig, drift_ppm: u32) {
    let (name, raft) = ([io.id() as u8, machine(io).restarts], &mut replica.raft);
    let mut bits = xxh3_64_with_seed(&name, rig(io).plan.seed);
    let mut below = |count: u64| {
        let rest = bits / count;
        std::mem::replace(&mut bits, rest) % count
    };
    raft.election_timeout = Span::from_millis(300 + 100 * below(4));
    raft.heartbeat_interval = Span::from_millis(25 << below(3));
    (raft.priority, raft.quiescence) = (below(3) as u8, below(2) == 1);
    raft.lease_drift_ppm = (below(2) == 1).then_some(drift_ppm);
    raft.append_bytes_max >>= below(3);
    raft.chunk_bytes_max >>= below(3);
    raft.trailing_entries >>= below(4);
    replica.snapshot_after_bytes <<= below(2);
    let raft_core::Config {
        election_timeout, heartbeat_interval, priority, quiescence, lease_drift_ppm, ..
    } = raft;
    let words = format!(
        "n{} has the election timeout {} ms, heartbeats every {} ms, priority {priority}, quiescence {quiescence}, leases {}",
        name[0],
        election_timeout.0 / 1_000,
        heartbeat_interval.0 / 1_000,
        lease_drift_ppm.is_some()
    );
    let (env, rig) = io.parts::<Rig>();
    env.trace(None, "setting", || words.clone());
    rig.story.push((env.now, words));
}

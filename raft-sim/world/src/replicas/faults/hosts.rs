//! What hosts tell their nodes while they run: that the leader is gone, other settings, and to take a snapshot. All of that may be
//! wrong or useless, and does no harm.

use raft_core::Span;
use raft_sim_oracles::failure::Breach;

use super::{Cue, Host};
use crate::env::Crash;
use crate::schedule::{FaultKind, Target};

#[inline(always)]
pub(super) fn handle(host: &mut Host<'_, '_>, cue: Cue<'_>) -> Result<(), Breach> {
    match cue {
        Cue::Begins { what: FaultKind::LeaderGone, duration, .. } => report_leader_gone(host, duration)?,
        Cue::Begins { what: FaultKind::LowerBounds(target, by), .. } => {
            lower_bounds(host, *target, (*by).max(1))?
        }
        Cue::Begins { what: FaultKind::Snapshot(target), .. } => {
            for node in host.targets(*target) {
                host.ask_for_snapshot(node)?;
            }
        }
        _ => {}
    }
    Ok(())
}

/// The hosts of all other nodes learn that the leader is gone. Half of the time that is true.
fn report_leader_gone(host: &mut Host<'_, '_>, down: u64) -> Result<(), Breach> {
    let Some(leader) = host.cluster().leader() else { return Ok(()) };
    let gone = host.cluster().members[leader];
    if host.env.choices.below(host.env.fault_stream, 2) == 1 {
        host.crash(leader, Crash::Kill { down: Some(down) })?;
    }
    for node in (0..host.cluster().nodes.len()).filter(|node| *node != leader) {
        host.tell_leader_gone(node, gone)?;
    }
    Ok(())
}

/// The hosts of these nodes lower some bounds by this factor, and times too if their settings vary. The healing, or a restart, ends that.
fn lower_bounds(host: &mut Host<'_, '_>, target: Target, by: u64) -> Result<(), Breach> {
    for node in host.targets(target) {
        let mut config = host.config(node).raft;
        for bound in [
            &mut config.append_bytes_max,
            &mut config.window_bytes_max,
            &mut config.apply_bytes_max,
            &mut config.uncommitted_bytes_max,
        ] {
            *bound = (*bound / by).max(1);
        }
        if host.env.setup.varied >> node & 1 == 1 {
            for span in [&mut config.heartbeat_interval, &mut config.retransmit_after] {
                *span = Span(span.0.div_ceil(by.min(4)));
            }
            // The node may have granted a lease for up to twice this time.
            config.election_timeout = host.env.setup.settings.replica().raft.election_timeout;
        }
        config.cache_bytes_max /= by;
        config.trailing_entries /= by;
        config.commit_notices = !config.commit_notices;
        host.reconfigure(node, config)?;
        host.env.counts.hit("nodes whose bounds were lowered while they ran");
    }
    Ok(())
}

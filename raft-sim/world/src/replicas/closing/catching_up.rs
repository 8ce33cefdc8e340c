//! A stage after the healing: a follower stays down until it needs a snapshot or a long part of the log, and then catches up under
//! steady writes.
//!
//! The stage only measures how long that takes, and how many of the writes are committed meanwhile. The fixed plans of
//! `cargo xtask speed` compare both with their recorded results. If the follower takes too long, the writes end, and the usual rule of
//! liveness applies to it.

use raft_core::Index;
use raft_sim_oracles::failure::Breach;

use crate::choices::PPM;
use crate::cluster::Scene;
use crate::counts;
use crate::env::Crash;
use crate::replicas::faults::Host;
use crate::schedule::nodes_of;

/// The writes take one part in so many of what links and disks allow.
const SHARE: u64 = 4;
/// The stage offers at most about so many bytes while the snapshot travels, and so many in a second. More would only take longer.
const OFFER_BYTES_MAX: u64 = 4 << 20;
/// The padding of each command, and the size of its entry.
const COMMAND_BYTES: u64 = 1_000;
const ENTRY_BYTES: u64 = COMMAND_BYTES + 64;
/// The writes end after so many commands, even if the follower has not caught up.
const COMMANDS_MAX: u64 = 16_000;

/// The stage, which a run has once at most.
#[derive(Clone, Debug, Default)]
pub(crate) struct CatchingUp {
    is_begun: bool,
    follower: usize,
    /// The commit index when the follower went down.
    committed: Index,
    /// When the follower came back.
    back_at: Option<u64>,
    /// The follower has caught up if it applies this index by this time.
    goal: (Index, u64),
}

/// The healed nodes have nothing to do. Begins the stage, if the run has one and the leader can do without a follower.
pub(super) fn begin_catching_up(
    host: &mut Host<'_, '_>,
    own: &mut CatchingUp,
    members: u16,
    leader: usize,
) -> Result<bool, Breach> {
    let scene = host.scene();
    let is_spared = |node: &usize| *node != leader && scene.can_elect_among(members & !(1 << *node));
    let is_due = scene.env.setup.catch_up_bytes > 0 && !own.is_begun;
    let Some(follower) = nodes_of(members).find(is_spared).filter(|_| is_due) else { return Ok(false) };
    let (cycle, settings) = (scene.cycle().max(1), &scene.env.setup.settings);
    let pieces = carried(scene, scene.snapshot_window());
    let offer = (carried(scene, settings.window_bytes_max) / SHARE)
        .min(OFFER_BYTES_MAX / scene.env.setup.catch_up_bytes.div_ceil(pieces))
        .min(OFFER_BYTES_MAX * cycle / PPM);
    // Eight arrivals a cycle, or fewer of one command each.
    let commands = (offer / ENTRY_BYTES).max(1);
    let count = commands.div_ceil(8);
    let committed = scene.cluster.oracles.committed();
    *own = CatchingUp { is_begun: true, follower, committed, ..CatchingUp::default() };
    let first = host.faults.load.begin((count, COMMAND_BYTES, (cycle * count / commands).max(1)));
    host.set_ballast(host.env.setup.catch_up_bytes);
    host.env.trace(Some(follower), "steady writes", || format!("{commands} commands in {cycle} us"));
    host.env.machines[follower].condition.abandoned = true;
    host.crash(follower, Crash::Kill { down: None })?;
    host.env.plan(host.env.now, first);
    Ok(true)
}

/// Takes the next step of the stage. Returns whether it is over.
pub(super) fn has_caught_up(
    host: &mut Host<'_, '_>,
    own: &mut CatchingUp,
    members: u16,
) -> Result<bool, Breach> {
    let (now, committed, offered) =
        (host.env.now, host.cluster().oracles.committed(), host.faults.load.offered());
    let Some(back_at) = own.back_at else {
        let has_written = committed.0 - own.committed.0 > host.env.setup.settings.trailing_entries;
        if offered > COMMANDS_MAX || (has_written && has_compacted(host, own, members)?) {
            host.bring_up(own.follower);
            (own.back_at, own.goal, host.env.struck) = (Some(now), (committed, now), now);
        }
        return Ok(false);
    };
    let follower = host.cluster().nodes[own.follower].running();
    let (applied, snapshots) = follower.map(|it| (it.replica.applied(), it.copied.0)).unwrap_or_default();
    if applied >= own.goal.0 {
        host.env.counts.hit(if snapshots == 0 {
            "followers that caught up from the log under steady writes"
        } else {
            "followers that caught up from a snapshot under steady writes"
        });
    } else if offered <= COMMANDS_MAX {
        if now > own.goal.1 {
            let timeout = host.env.setup.settings.election_timeout;
            own.goal = (committed, now + 2 * host.scene().cycle() + timeout / 3);
        }
        return Ok(false);
    }
    host.env.counts.add(counts::CATCH_UP_MICROSECONDS, now - back_at);
    host.env
        .counts
        .add(counts::CATCH_UP_COMMIT_PERCENT, (committed.0 - own.committed.0) * 100 / offered.max(1));
    host.faults.load.end();
    Ok(true)
}

/// Unless the follower is to catch up from the log, asks for snapshots until no other node has the entries that it lacks.
fn has_compacted(host: &mut Host<'_, '_>, own: &CatchingUp, members: u16) -> Result<bool, Breach> {
    let has_log =
        |node: &usize| host.cluster().raft(*node).is_some_and(|raft| raft.id_at(own.committed).is_some());
    let others = if host.env.setup.catches_up_by_log { 0 } else { members & !(1 << own.follower) };
    let with_log: Vec<usize> = nodes_of(others).filter(has_log).collect();
    with_log.iter().try_for_each(|node| host.ask_for_snapshot(*node))?;
    Ok(with_log.is_empty())
}

/// The bytes that a link carries in a [cycle](Scene::cycle), if a sender has so many under way. It carries less if its rate or its
/// queue says so, and repairs one lost datagram in each cycle.
fn carried(scene: Scene<'_>, under_way: u64) -> u64 {
    let (network, noise) = (&scene.env.setup.network, &scene.env.setup.network.noise);
    let late = u64::from(noise.loss_ppm + noise.spike_ppm + noise.reorder_ppm);
    let between_losses = (scene.env.setup.settings.datagram_bytes_max * PPM).checked_div(late);
    let limited = network.bytes_per_second > 0;
    let link = limited.then(|| network.queue_bytes.min(network.bytes_per_second * scene.cycle() / PPM));
    [between_losses, link].into_iter().flatten().fold(under_way, u64::min).max(1)
}

//! A follower catches up under steady writes. The stage is measured against physics.
//!
//! | what | what links and disks allow | what is demanded |
//! |---|---|---|
//! | writes | one window in each [cycle](Scene::cycle) | a quarter of that is offered, and three quarters of the offer are committed |
//! | a snapshot | the pieces in flight in each cycle | a quarter of that speed, from one snapshot for each leader |
//! | the log, alone or after it | one window in each cycle | a quarter of that speed, beside the new writes |
//!
//! A link carries less in a cycle if its rate or its queue says so, and repairs one lost datagram in each cycle.

use raft_core::Index;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::choices::PPM;
use crate::cluster::Scene;
use crate::counts::Tally;
use crate::schedule::nodes_of;

/// The part of what links and disks allow that is offered and demanded.
pub(crate) const SHARE: u64 = 4;

/// Cycles for probes, for the disks at both ends, and to learn what the link carries.
const SPARE_CYCLES: u64 = 16;

/// Priorities, lost heartbeats and damage that is found late explain so many elections in the stage.
const ELECTIONS_MAX: u64 = 8;

/// The padding of a command of the stage.
pub(crate) const COMMAND_BYTES: u64 = 1_000;

/// The entry of such a command.
pub(crate) const ENTRY_BYTES: u64 = COMMAND_BYTES + 64;

/// The stage after the healing.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CatchUp {
    follower: usize,
    step: Step,
    /// What was committed at its beginning, and how many elections were won.
    committed: Index,
    elections: u64,
    /// The follower has found its disk damaged, and needs the earlier entries too. Some of them may be long.
    is_rebuilt: bool,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    /// The follower is down, until the log has grown beyond what is kept behind a snapshot.
    Writing,
    /// The others take snapshots.
    Compacting { deadline: u64 },
    /// The follower is back. It has caught up if by `mark.0` it has applied `mark.1`.
    Back { deadline: u64, mark: (u64, Index), has_state: bool },
}

/// What the stage needs next.
#[derive(Clone, Debug)]
pub(crate) enum Needs {
    Time,
    /// These nodes take snapshots.
    Snapshots(Vec<usize>),
    /// This node comes back.
    Follower(usize),
    /// The follower has caught up, with so many snapshots.
    Nothing {
        snapshots: u64,
    },
}

impl CatchUp {
    /// The stage begins, and this follower goes down.
    pub(crate) fn new(scene: Scene<'_>, follower: usize) -> CatchUp {
        let (committed, elections) =
            (scene.cluster.oracles.committed(), scene.env.counts.tallied(Tally::Elections));
        CatchUp { follower, step: Step::Writing, committed, elections, is_rebuilt: false }
    }

    /// Takes the next step of the stage. So many commands were offered so far, `count` of them in each `interval`.
    pub(crate) fn advance(
        &mut self,
        scene: Scene<'_>,
        members: u16,
        offered: u64,
        (count, interval): (u64, u64),
    ) -> Result<Needs, Breach> {
        let (follower, cycle, committed) = (self.follower, scene.cycle(), scene.cluster.oracles.committed());
        let written = committed.0 - self.committed.0;
        let timeout = scene.env.setup.settings.election_timeout;
        // What is under way, and what comes while a leader is elected, is no shortfall.
        let elections = scene.env.counts.tallied(Tally::Elections) - self.elections;
        let spare =
            SPARE_CYCLES * cycle + (elections + 1) * 16 * timeout * u64::from(has_reason_to_elect(scene));
        if 4 * (written + spare * count / interval + count) < 3 * offered {
            return Err(too_slow(
                scene,
                members,
                &format!("{written} of {offered} steady writes are committed"),
            ));
        }
        if elections > ELECTIONS_MAX * u64::from(has_reason_to_elect(scene)) {
            return Err(too_slow(
                scene,
                members,
                &format!("steady writes have caused {elections} elections"),
            ));
        }
        let others = members & !(1 << follower);
        match self.step {
            Step::Writing if written > scene.env.setup.settings.trailing_entries + 2 * count => {
                let deadline = scene.bound() + state_span(scene);
                self.step = Step::Compacting { deadline };
            }
            Step::Writing => {}
            Step::Compacting { deadline } => {
                let has_log = |node: &usize| {
                    let running = scene.cluster.nodes[*node].running();
                    running.is_some_and(|running| running.replica.raft().id_at(self.committed).is_some())
                };
                let by_log = scene.env.setup.catches_up_by_log;
                let behind: Vec<usize> = nodes_of(others).filter(|node| !by_log && has_log(node)).collect();
                if let Some(node) = behind.first().filter(|_| scene.env.now > deadline) {
                    let what =
                        format!("n{} takes snapshots under steady writes, and keeps its log", node + 1);
                    return Err(too_slow(scene, members, &what).at(*node));
                }
                if !behind.is_empty() {
                    return Ok(Needs::Snapshots(behind));
                }
                let allowed = (SHARE * transfer_cycles(scene) + SPARE_CYCLES) * cycle
                    + 3 * timeout
                    + state_span(scene)
                    + if by_log { log_span(scene, written) } else { 0 };
                let (deadline, mark) = (scene.env.now + allowed, (scene.env.now, committed));
                self.step = Step::Back { deadline, mark, has_state: by_log };
                return Ok(Needs::Follower(follower));
            }
            Step::Back { mut deadline, mut mark, mut has_state } => {
                let replica = scene.cluster.nodes[follower]
                    .running()
                    .map(|running| (running.replica.applied(), running.copied.0));
                let (applied, snapshots) = replica.unwrap_or_default();
                if snapshots > 1 + elections && !scene.is_under_repair(follower) {
                    let what = format!("n{} needs {snapshots} snapshots in a row", follower + 1);
                    return Err(too_slow(scene, members, &what).at(follower));
                }
                if applied >= mark.1 {
                    return Ok(Needs::Nothing { snapshots });
                }
                if snapshots > 0 && !std::mem::replace(&mut has_state, true) {
                    let log = log_span(scene, committed.0.saturating_sub(applied.0));
                    deadline = scene.env.now + log + SPARE_CYCLES * cycle + 3 * timeout;
                }
                self.is_rebuilt |= scene.is_under_repair(follower);
                let earlier = scene.entries_span(u64::from(self.is_rebuilt) * self.committed.0);
                if scene.env.now
                    > deadline + earlier + elections * (SHARE * transfer_cycles(scene) * cycle + spare)
                {
                    let what = format!("n{} has not caught up under steady writes", follower + 1);
                    return Err(too_slow(scene, members, &what).at(follower));
                }
                if scene.env.now > mark.0 {
                    mark = (scene.env.now + 2 * cycle + timeout / 3, committed);
                }
                self.step = Step::Back { deadline, mark, has_state };
            }
        }
        Ok(Needs::Time)
    }
}

/// The bytes that a link carries in a cycle, if a sender has so many under way.
fn carried(scene: Scene<'_>, under_way: u64) -> u64 {
    let (network, noise) = (&scene.env.setup.network, &scene.env.setup.network.noise);
    let late = u64::from(noise.loss_ppm + noise.spike_ppm + noise.reorder_ppm);
    let between_losses = (scene.env.setup.settings.datagram_bytes_max * PPM).checked_div(late);
    let limited = network.bytes_per_second > 0;
    let link = limited.then(|| network.queue_bytes.min(network.bytes_per_second * scene.cycle() / PPM));
    [between_losses, link].into_iter().flatten().fold(under_way, u64::min).max(1)
}

/// The bytes of entries that a link carries in a cycle.
pub(crate) fn window(scene: Scene<'_>) -> u64 {
    carried(scene, scene.env.setup.settings.window_bytes_max)
}

/// The cycles that the snapshot needs.
pub(crate) fn transfer_cycles(scene: Scene<'_>) -> u64 {
    let settings = &scene.env.setup.settings;
    let under_way = settings.chunk_bytes_max.saturating_mul(settings.chunks_in_flight_max);
    scene.env.setup.catch_up_bytes.div_ceil(carried(scene, under_way))
}

/// The time for a follower to make up so many entries.
fn log_span(scene: Scene<'_>, entries: u64) -> u64 {
    SHARE * (entries * ENTRY_BYTES).div_ceil(window(scene)) * scene.cycle()
}

/// The time that the disks need for the state: it is read, written and read again, with a sync for each piece.
fn state_span(scene: Scene<'_>) -> u64 {
    let (disk, bytes) = (&scene.env.setup.disk, scene.env.setup.catch_up_bytes);
    let piece = 2 * (disk.sync_latency + disk.sync_steady + disk.write_latency) + disk.read_latency;
    let moved = (4 * bytes * PPM).checked_div(disk.bytes_per_second).unwrap_or(0);
    SHARE * (moved + piece * bytes.div_ceil(scene.env.setup.settings.chunk_bytes_max))
}

/// Whether links, priorities or earlier damage can end a leadership in the healed core.
fn has_reason_to_elect(scene: Scene<'_>) -> bool {
    let setup = &scene.env.setup;
    setup.network.noise != crate::swarm::Noise::default()
        || setup.network.bytes_per_second > 0
        || !setup.priorities.is_empty()
        || scene.cluster.has_diverged
        || scene.env.counts.tallied(Tally::RotUnnoticed) + scene.env.counts.tallied(Tally::SetBacks) > 0
}

fn too_slow(scene: Scene<'_>, members: u16, what: &str) -> Breach {
    let what = format!("{what}; a cycle takes {} us: {}", scene.cycle(), scene.state_of(members));
    Breach::new(FailureKind::Liveness, "catching-up", what)
}

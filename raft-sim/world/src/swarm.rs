//! Generates the run of a `Hunt` from a seed (swarm testing): the size of the cluster, its hardware, the load and the faults.
//!
//! Each kind of fault is off in half of the runs, and otherwise has a log-uniform intensity. Many runs with a few kinds
//! of fault each find more bugs than a run in which everything fails all the time. One run in eight has all faults on.
//! One run in sixteen has only latency, to detect false alarms.
//!
//! Messages and syncs take much less than an election timeout, as Raft requires (§5.6).

mod capabilities;
mod faults;
mod partitions;
mod setup;

pub use capabilities::Capabilities;
pub use setup::{CrashSetup, DiskSetup, LoadSetup, NetworkSetup, Noise, Setup};

use crate::choices::{Choices, Draw};

/// Half of the runs have this election timeout, in microseconds.
const USUAL_ELECTION_TIMEOUT: u64 = 300_000;
/// The most nodes of a run, unless that leaves room for fewer than two spares.
const NODES_MAX: u8 = 9;
/// The longest life in a run with many lives, in election timeouts.
const LIFE_TIMEOUTS: u64 = 12;
/// The longest time in which all nodes are isolated, in election timeouts.
const OUTAGE_TIMEOUTS_MAX: u64 = 300;
/// The most datagrams that the healed network loses, in parts per million.
const NOISE_PPM_MAX: u64 = 50_000;

/// What a user decides about the runs of a test. The seed decides the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Wishes {
    pub voters: Option<u8>,
    pub clients: Option<u32>,
    pub events: Option<u64>,
    pub mode: Option<Mode>,
    /// The user's state is on disk.
    pub has_store: bool,
}

#[doc(hidden)]
impl Wishes {
    pub fn want_nodes(&mut self, nodes: u8) {
        assert!((1..=7).contains(&nodes), "a cluster can begin with 1 to 7 nodes, not with {nodes}");
        self.voters = Some(nodes);
    }

    pub fn want_events(&mut self, events: u64) {
        assert!(events >= 1_000, "a run needs at least 1,000 events, not {events}");
        self.events = Some(events);
    }
}

/// How the faults of a run are drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum Mode {
    /// Each kind is off half of the time.
    Swarm,
    /// Every kind is on.
    Everything,
    /// Only latency, so any failure is either a false alarm or a bug that needs no fault.
    Control,
}

impl Mode {
    /// Whether a run has one kind of fault.
    fn is_on(self, d: &mut Draw<'_>) -> bool {
        match self {
            Mode::Swarm => one_in(d, 2),
            Mode::Everything => true,
            Mode::Control => false,
        }
    }

    /// The probability of a fault in parts per million: zero, or log-uniform up to `ppm_max`.
    fn intensity(self, d: &mut Draw<'_>, ppm_max: u64) -> u32 {
        if self.is_on(d) { d.log_uniform(100, ppm_max) as u32 } else { 0 }
    }
}

/// Generates the setup of a seed, for a subject with these capabilities.
#[doc(hidden)]
#[must_use]
pub fn draw(seed: u64, can: &Capabilities, wishes: &Wishes) -> Setup {
    let mut choices = Choices::seeded(seed);
    let d = &mut choices.open("swarm", 0);
    let mode = wishes.mode.unwrap_or(match d.below(16) {
        0 => Mode::Control,
        1 | 2 => Mode::Everything,
        _ => Mode::Swarm,
    });
    let has_faults = mode != Mode::Control;
    let voters = wishes.voters.unwrap_or([3, 3, 3, 3, 5, 5, 5, 1, 2, 4, 6, 7][d.below(12) as usize]);
    let has_operator = has_faults && one_in(d, 3);
    let spares = d.between(u64::from(voters == 1), 4).min((NODES_MAX - voters).max(2).into()) as u8;
    let spares = if has_operator && can.changes_members { spares } else { 0 };
    let nodes = voters + spares;
    let timeout = if one_in(d, 2) { USUAL_ELECTION_TIMEOUT } else { d.log_uniform(30_000, 1_000_000) };
    let drift = if has_faults && one_in(d, 2) { d.log_uniform(10, 100_000) } else { 0 };
    let events = if one_in(d, 24) { d.between(80_000, 250_000) } else { d.between(18_000, 36_000) };
    let mut setup = Setup {
        seed,
        voters,
        spares,
        lives: 1,
        events: wishes.events.unwrap_or(events),
        horizon: timeout * d.between(300, 900),
        skips_healing: false,
        outage: if has_faults && one_in(d, 4) { timeout * d.log_uniform(10, OUTAGE_TIMEOUTS_MAX) } else { 0 },
        election_timeout: timeout,
        network: draw_network(d, mode, timeout, can),
        disk: DiskSetup { write_latency: d.between(1, 50), sync_latency: d.log_uniform(10, timeout / 40) },
        crash: draw_crashes(d, mode, timeout),
        load: draw_load(d, timeout),
        clock_ppm: (0..nodes).map(|_| d.between(0, 2 * drift) as i32 - drift as i32).collect(),
        priorities: Vec::new(),
        faults: Vec::new(),
        decisions: None,
    };
    if has_faults && one_in(d, 4) {
        setup.priorities = (0..nodes).map(|_| d.below(4) as u8).collect();
    }
    draw_distances(&mut setup, d);
    if one_in(d, 12) {
        divide_into_lives(&mut setup, d);
    }
    setup.faults = faults::draw(&setup, mode, has_operator, can, &mut choices);
    setup
}

/// Yes, one time in `count`.
fn one_in(d: &mut Draw<'_>, count: u64) -> bool {
    d.below(count) == count - 1
}

fn draw_network(d: &mut Draw<'_>, mode: Mode, timeout: u64, can: &Capabilities) -> NetworkSetup {
    let latency = d.log_uniform(30, timeout / 60);
    let of_bad_datagrams = if can.checks_datagrams { mode } else { Mode::Control };
    let noise = mode.is_on(d).then(|| Noise {
        loss_ppm: d.log_uniform(100, NOISE_PPM_MAX) as u32,
        duplicate_ppm: mode.intensity(d, 200_000),
        reorder_ppm: mode.intensity(d, 250_000),
        spike_ppm: mode.intensity(d, NOISE_PPM_MAX / 4),
        spike: d.log_uniform(timeout / 100, timeout / 2),
    });
    NetworkSetup {
        latency,
        jitter: if one_in(d, 4) { 0 } else { d.log_uniform(1, latency * 2) },
        asymmetry: d.between(1, 3),
        loss_ppm: mode.intensity(d, 250_000),
        duplicate_ppm: mode.intensity(d, 200_000),
        reorder_ppm: mode.intensity(d, 250_000),
        spike_ppm: mode.intensity(d, 20_000),
        spike: d.log_uniform(timeout / 10, timeout * 3),
        old_ppm: mode.intensity(d, 20_000),
        old: d.log_uniform(timeout / 2, timeout * 40),
        corrupt_ppm: of_bad_datagrams.intensity(d, 20_000),
        misdirect_ppm: of_bad_datagrams.intensity(d, 10_000),
        noise: noise.unwrap_or_default(),
        ..NetworkSetup::default()
    }
}

/// In half of the runs, all nodes or some of them are far from the others.
fn draw_distances(setup: &mut Setup, d: &mut Draw<'_>) {
    let (nodes, distance) = (u64::from(setup.nodes()), d.log_uniform(500, setup.election_timeout / 8));
    match d.below(6) {
        0 => {
            setup.network.far = (0..nodes.div_ceil(3)).fold(0, |far, _| far | 1 << d.below(nodes));
            setup.network.far_distance = distance;
        }
        1 => setup.network.distance = distance,
        2 => setup.network.distance = setup.election_timeout / 8,
        _ => {}
    }
}

fn draw_crashes(d: &mut Draw<'_>, mode: Mode, timeout: u64) -> CrashSetup {
    CrashSetup {
        action_ppm: mode.intensity(d, 600),
        disk_ppm: mode.intensity(d, 1_500),
        hot: d.between(1, 10) as u32,
        power_ppm: d.between(0, 1_000_000) as u32,
        down: d.log_uniform(timeout / 20, timeout * 3),
    }
}

fn draw_load(d: &mut Draw<'_>, timeout: u64) -> LoadSetup {
    let clients = d.between(2, 12);
    LoadSetup {
        clients: clients as u32,
        keys: d.between(1, 6) as u32,
        // In some runs, the cluster is often idle for longer than an election timeout.
        think: if one_in(d, 8) {
            clients * d.between(1, 4) * timeout
        } else {
            d.log_uniform(timeout / 100, timeout / 2)
        },
        burst_ppm: d.log_uniform(1_000, 200_000) as u32,
        burst: d.between(2, 30) as u32,
        timeout: timeout * d.between(1, 8),
        attempts: d.between(1, 6) as u32,
        sticking_ppm: if one_in(d, 2) { 0 } else { d.between(100_000, 600_000) as u32 },
        weights: draw_weights(d),
        latency: d.log_uniform(10, timeout / 40),
        padding: if one_in(d, 3) { 0 } else { d.log_uniform(16, 2_048) },
    }
}

/// The first entries, the first snapshot and the first restart occur once in a life, and so do the bugs that need them. In a run with
/// many short lives, they come early and often.
fn divide_into_lives(setup: &mut Setup, d: &mut Draw<'_>) {
    // Each life has its own healing, which takes more events than its faults.
    setup.horizon /= 2;
    setup.lives = (setup.horizon / (setup.election_timeout * LIFE_TIMEOUTS)) as u32;
    setup.events = u64::from(setup.lives) * d.between(300, 1_000);
    setup.crash.action_ppm *= 8;
    setup.crash.disk_ppm *= 8;
}

/// Draws the weights of the kinds of operation. The clients always write and read, because otherwise the history proves nothing.
pub(crate) fn draw_weights(d: &mut Draw<'_>) -> [u32; 5] {
    [5, 0, 0, 0, 10].map(|least| least + if d.below(4) == 0 { 0 } else { d.between(1, 100) as u32 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Plan;

    #[test]
    fn every_seed_gives_a_valid_setup_that_survives_its_file() {
        let all = Capabilities::default().changes_members().transfers().snapshots().fetches_snapshots();
        for seed in 0..200 {
            let can = if seed % 2 == 0 { all.clone() } else { Capabilities::default() };
            let mut setup = draw(seed, &can, &Wishes::default());
            setup.decisions =
                (seed % 3 == 0).then(|| [("net 0 1".to_owned(), [(2, 1), (10, 0)].into())].into());
            assert!(setup.faults.is_sorted_by_key(|fault| fault.at));
            assert_eq!(Plan::parse("a plan".as_ref(), &setup.to_text()), Ok(setup.into()), "seed {seed}");
        }
    }

    #[test]
    fn a_run_without_faults_has_only_latency() {
        for seed in 0..50 {
            let wishes = Wishes { mode: Some(Mode::Control), ..Wishes::default() };
            let Setup { faults, outage, network, crash, .. } = draw(seed, &Capabilities::default(), &wishes);
            assert_eq!((faults.len(), outage, network.noise), (0, 0, Noise::default()));
            assert_eq!([network.loss_ppm, network.old_ppm, crash.action_ppm, crash.disk_ppm], [0; 4]);
        }
    }
}

//! Generates a run from a seed (swarm testing): the size of the cluster, the settings, the load and the faults. Each
//! setting can be as low as its minimum.
//!
//! Each kind of fault is off in half of the runs, and otherwise has a log-uniform intensity. Many runs with a few kinds
//! of fault each find more bugs than a run in which everything fails all the time. One run in eight has all faults on.
//! One run in sixteen has only latency, to detect false alarms.
//!
//! The search is not coverage-guided. The settings and planned faults decide most of what can happen in a run. Clones
//! of a run would all share them, whereas the next seed generates new ones.

pub(crate) mod catalogue;
mod changes;
mod environment;
mod example;
mod faults;
mod further;
mod membership;
mod pairs;
pub(crate) mod plan;
mod rollbacks;
mod scale;
mod settings;
mod setup;
mod spec;
mod text;
mod versions;

use crate::choices::{Choices, Draw};
use crate::schedule::{self, Deception, FaultKind};

use environment::Origin;
pub(crate) use further::{Further, FurtherFault};
use plan::Plan;
#[doc(hidden)]
pub use plan::file_keys::Deployment;
#[doc(hidden)]
pub use scale::scale_of;
pub use settings::Settings;
use setup::RATE_MAX;
pub(crate) use setup::is_zero;
pub(crate) use spec::{STATE_BYTES_MAX, Spec, USUAL_PADDING};

pub use setup::{CrashSetup, DiskSetup, LoadSetup, Mode, NetworkSetup, Noise, Setup};

/// What a user decides about a setup. The seed decides the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Wishes {
    pub voters: Option<u8>,
    pub clients: Option<u32>,
    pub events: Option<u64>,
    pub mode: Option<Mode>,
    /// The run is one of a `Check`, with the user's own state machine.
    pub is_users: bool,
    /// The user's state is on disk.
    pub has_store: bool,
}

#[doc(hidden)]
impl Wishes {
    /// A feature that one in this many seeds of a user's check has is about twice as frequent in the simulator's own runs, which are shorter.
    fn odds(&self, usual: u64) -> u64 {
        if self.is_users { usual } else { usual.div_ceil(2) }
    }

    pub fn want_nodes(&mut self, nodes: u8) {
        assert!((1..=7).contains(&nodes), "a cluster can begin with 1 to 7 nodes, not with {nodes}");
        self.voters = Some(nodes);
    }

    pub fn want_events(&mut self, events: u64) {
        assert!(events >= 1_000, "a run needs at least 1,000 events, not {events}");
        self.events = Some(events);
    }
}

/// Generates a random setup. [`Plan::of_seed`] also generates the seed's additions, and has a fixed plan for seed 0.
#[must_use]
pub fn draw(seed: u64, choices: &mut Choices) -> Setup {
    Plan::from(draw_spec(seed, choices, &Wishes::default())).setup
}

/// Draws the plan of a seed, as far as it is not decided.
#[doc(hidden)]
pub fn draw_as(seed: u64, choices: &mut Choices, wishes: &Wishes) -> Plan {
    let is_example = seed == 0 && *wishes == Wishes::default();
    if is_example { example::spec() } else { draw_spec(seed, choices, wishes) }.into()
}

pub(crate) fn draw_spec(seed: u64, choices: &mut Choices, wishes: &Wishes) -> Spec {
    let origin = environment::origin(choices);
    let many_voters = environment::many_voters(choices, origin, wishes);
    let mut d = choices.open("swarm", 0);
    let mode = match d.below(16) {
        1 => Mode::Control,
        2 | 3 => Mode::Everything,
        _ => Mode::Swarm,
    };
    let mode = wishes.mode.unwrap_or(mode);
    let voters = [3, 3, 3, 5, 5, 5, 1, 2, 4, 6, 7, 3][d.below(12) as usize];
    let voters = wishes.voters.or(many_voters).unwrap_or(voters);
    // The simulator's own runs are followed by walks, which find more in the same time than a longer run would.
    let (odds, usual, long) = if wishes.is_users { (24, 18_000, 80_000) } else { (48, 7_500, 40_000) };
    let events =
        if one_in(&mut d, odds) { d.between(long, long / 8 * 25) } else { d.between(usual, 2 * usual) };
    let events = wishes.events.unwrap_or(events);
    let drawn = settings::draw(&mut d);
    let settings = if origin == Origin::Defaults { Settings::default() } else { drawn };
    let timeout = settings.election_timeout;
    let mut setup = Spec::from(Setup {
        seed,
        mode,
        scale: 1,
        voters,
        spares: 0,
        lives: 1,
        events,
        horizon: timeout * d.between(300, 900),
        outage: 0,
        laggard: false,
        leftovers: mode != Mode::Control,
        bad_link: mode != Mode::Control,
        loses_leader: false,
        loses_quorum: false,
        old_version: false,
        excuses_stale_reads: false,
        skips_healing: false,
        network: draw_network(&mut d, mode, timeout),
        disk: DiskSetup {
            write_latency: d.between(1, 50),
            sync_latency: d.log_uniform(10, timeout / 40),
            sync_steady: 0,
            read_latency: 0,
            bytes_per_second: 0,
        },
        crash: draw_crashes(&mut d, mode, timeout),
        load: draw_load(&mut d, timeout),
        clock_ppm: draw_clocks(&mut d, mode, voters),
        settings,
        priorities: Vec::new(),
        faults: Vec::new(),
        decisions: None,
    });
    draw_transfers(&mut setup, choices);
    draw_noise(&mut setup, choices);
    draw_speed(&mut setup, choices);
    draw_neighbours(&mut setup, choices);
    draw_youth(&mut setup, choices, wishes);
    draw_outage(&mut setup, choices);
    draw_evenness(&mut setup, choices);
    membership::draw(&mut setup, choices, wishes);
    draw_priorities(&mut setup, choices);
    setup.faults = faults::draw(&setup, choices);
    draw_leases(&mut setup, choices);
    draw_quiescence(&mut setup, choices);
    versions::draw(&mut setup, choices, wishes);
    if mode != Mode::Control {
        let mut d = choices.open("lost", 0);
        (setup.loses_leader, setup.loses_quorum) = (d.below(2) == 1, d.below(8) == 7);
        setup.bad_link = wishes.is_users || d.below(2) == 1;
    }
    setup.load.clients = wishes.clients.unwrap_or(setup.load.clients);
    environment::draw(&mut setup, choices, origin, wishes);
    setup.has_walks = !wishes.is_users;
    setup
}

/// In one run of four, idle clusters fall quiet. In half of these runs the clients pause so long that this happens often. The draws have a
/// stream of their own.
fn draw_quiescence(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("quiescence", 0);
    let (is_drawn, has_pauses, timeouts) = (d.below(4) == 3, d.below(2) == 1, d.between(1, 4));
    setup.settings.quiescence = is_drawn;
    if is_drawn && has_pauses {
        setup.load.think = u64::from(setup.load.clients) * timeouts * setup.settings.election_timeout;
    }
}

/// In one run of three, leaders have leases. In most of these runs, clocks never jump ahead, and keep their rates. In the others, with all
/// faults or one time in four, the nodes are told that the clocks agree, and the clocks of leaders that are cut off go slow: some reads are
/// stale then. The draws have a stream of their own.
fn draw_leases(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("leases", 0);
    let (is_drawn, is_beyond) = (one_in(&mut d, 3), one_in(&mut d, 4));
    if !is_drawn {
        return;
    }
    if is_beyond && setup.mode == Mode::Swarm || setup.mode == Mode::Everything {
        (setup.settings.lease_drift_ppm, setup.excuses_stale_reads) = (Some(0), true);
        setup.load.sticking_ppm = 500_000; // Somebody must ask the old leader.
        let (timeout, mut at) = (setup.settings.election_timeout, d.exponential(setup.horizon / 16));
        while at < setup.horizon && setup.nodes() >= 3 {
            let what = FaultKind::StaleLeader(Deception::SlowClock(d.between(2, 8) as u32));
            setup.add_fault(at, timeout * d.between(2, 4), what);
            at += d.exponential(setup.horizon / 16);
        }
        schedule::sort(&mut setup.faults);
    } else {
        setup.faults.retain(|fault| !fault.what.breaks_leases());
        setup.settings.lease_drift_ppm = setup.drift_ppm();
    }
}

/// In one run of four, some nodes have a priority. Nodes without one are followers of any leader. The draws have a stream of their
/// own.
fn draw_priorities(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("priorities", 0);
    if one_in(&mut d, 4) && setup.mode != Mode::Control {
        setup.priorities = (0..setup.nodes()).map(|_| d.below(4) as u8).collect();
    }
}

/// The longest time without a majority, in election timeouts.
const OUTAGE_TIMEOUTS_MAX: u64 = 300;

/// One run in four ends its chaos with a long time in which no node reaches another one.
fn draw_outage(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("outage", 0);
    let (is_drawn, timeouts) = (one_in(&mut d, 4), d.log_uniform(10, OUTAGE_TIMEOUTS_MAX));
    if is_drawn && setup.mode != Mode::Control {
        setup.outage = timeouts * setup.settings.election_timeout;
    }
}

/// If the clocks agree and the healed links are clean, then in half of the runs all links and all disks are equally fast, and no
/// node reaches another one for a while before the healing. All nodes then wait equally long for a leader, except for the
/// timeouts that they draw themselves. A run without faults has no such outage. The draws have a stream of their own.
fn draw_evenness(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("evenness", 0);
    let (is_drawn, timeouts) = (one_in(&mut d, 2), d.between(4, 12));
    let network = &mut setup.network;
    let is_even = (&network.noise, network.bytes_per_second) == (&Noise::default(), 0)
        && setup.clock_ppm.iter().all(|ppm| *ppm == 0);
    if !is_drawn || !is_even {
        return;
    }
    let timeout = setup.settings.election_timeout;
    if setup.mode != Mode::Control {
        setup.outage = setup.outage.max(timeout * timeouts);
    }
    setup.leftovers = false;
    (network.latency, network.jitter, network.asymmetry) = (timeout / 60, 0, 1);
    (setup.disk.write_latency, setup.disk.sync_latency) = (1, 10);
}

/// The probability of a fault, in parts per million. In a swarm run it is zero half of the time, else log-uniform up to
/// `ppm_max`.
fn intensity(d: &mut Draw<'_>, mode: Mode, ppm_max: u32) -> u32 {
    let on = d.below(2) == 1;
    let ppm = d.log_uniform(100, u64::from(ppm_max)) as u32;
    match mode {
        Mode::Control | Mode::Losses | Mode::Jam => 0,
        Mode::Everything => ppm,
        Mode::Swarm if on => ppm,
        Mode::Swarm => 0,
    }
}

/// Yes, one time in `count`.
fn one_in(d: &mut Draw<'_>, count: u64) -> bool {
    d.below(count) == count - 1
}

fn draw_network(d: &mut Draw<'_>, mode: Mode, timeout: u64) -> NetworkSetup {
    let latency = d.log_uniform(30, timeout / 60);
    NetworkSetup {
        latency,
        jitter: if d.below(4) == 0 { 0 } else { d.log_uniform(1, latency * 2) },
        asymmetry: d.between(1, 3),
        loss_ppm: intensity(d, mode, 250_000),
        duplicate_ppm: intensity(d, mode, 200_000),
        reorder_ppm: intensity(d, mode, 250_000),
        spike_ppm: intensity(d, mode, 20_000),
        spike: d.log_uniform(timeout / 10, timeout * 3),
        old_ppm: intensity(d, mode, 20_000),
        old: d.log_uniform(timeout / 2, timeout * 40),
        corrupt_ppm: intensity(d, mode, 20_000),
        misdirect_ppm: intensity(d, mode, 10_000),
        bytes_per_second: 0,
        queue_bytes: 0,
        foreign_ppm: 0,
        noise: Noise::default(),
    }
}

fn draw_crashes(d: &mut Draw<'_>, mode: Mode, timeout: u64) -> CrashSetup {
    CrashSetup {
        action_ppm: intensity(d, mode, 600),
        disk_ppm: intensity(d, mode, 1_500),
        recovery_ppm: intensity(d, mode, 60_000),
        transfer_ppm: 0,
        hot: d.between(1, 10) as u32,
        power_ppm: d.between(0, 1_000_000) as u32,
        down: d.log_uniform(timeout / 20, timeout * 3),
    }
}

fn draw_load(d: &mut Draw<'_>, timeout: u64) -> LoadSetup {
    let mut weights = [0; 5];
    for weight in &mut weights {
        *weight = if d.below(4) == 0 { 0 } else { d.between(1, 100) as u32 };
    }
    // The clients always write and read, because otherwise the history proves nothing.
    weights[0] += 5;
    weights[4] += 10;
    LoadSetup {
        clients: d.between(2, 12) as u32,
        keys: d.between(1, 6) as u32,
        think: d.log_uniform(timeout / 100, timeout / 2),
        burst_ppm: d.log_uniform(1_000, 200_000) as u32,
        burst: d.between(2, 30) as u32,
        timeout: timeout * d.between(1, 8),
        attempts: d.between(1, 6) as u32,
        sessionless_ppm: d.between(100_000, 600_000) as u32,
        sticking_ppm: 0,
        weights,
        latency: d.log_uniform(10, timeout / 40),
        padding: if d.below(3) == 0 { 0 } else { d.log_uniform(16, 2_048) },
    }
}

/// In one run of four, snapshots are large and are sent in many small pieces. Crashes interrupt transfers. The draws have a
/// stream of their own, so that they change no older draw.
fn draw_transfers(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("transfers", 0);
    setup.crash.transfer_ppm = intensity(&mut d, setup.mode, 100_000);
    let (padding, piece) = (d.between(512, 2_048), d.between(16, 64));
    if one_in(&mut d, 4) {
        let settings = &mut setup.settings;
        setup.load.padding = padding;
        settings.chunk_bytes_max = piece;
        // Several such commands fit under way at a time, and a snapshot covers several of them. Otherwise clients repeat
        // unanswered commands and request more than a cluster can do, for ever.
        for bound in [
            &mut settings.window_bytes_max,
            &mut settings.unsynced_bytes_max,
            &mut settings.batch_bytes_max,
            &mut settings.snapshot_after_bytes,
        ] {
            *bound = (*bound).max(8 * padding);
        }
        // Every limit for a command has room for such a command.
        let more = 4_096u64.saturating_sub(settings.command_bytes_max);
        settings.command_bytes_max += more;
        settings.message_bytes_max += more;
    }
}

/// Disks that are always slow, and links with a limited rate. Each occurs in some runs, and is at most as slow as a cluster can
/// work with. The draws have a stream of their own, and depend on the setup so far.
fn draw_speed(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("speed", 0);
    let (settings, padding) = (&setup.settings, setup.load.padding);
    let timeout = settings.election_timeout;
    let second = |bytes: u64| (bytes.saturating_mul(1_000_000) / timeout).clamp(1_000, RATE_MAX);
    // The bytes of a command with its overhead.
    let command = 2 * padding + 512;
    // A batch that begins a segment has six syncs, and a leader steps down if they take an election timeout. Small segments begin
    // all the time, so the syncs are faster there.
    let share = if settings.segment_bytes >= 64 << 10 { 3 } else { 10 };
    let syncs = (one_in(&mut d, 3), d.log_uniform(timeout / 100, timeout / share));
    // The longest batch takes a quarter of an election timeout at most, for its writes and its new files.
    let batch = 2 * settings.segment_bytes + settings.batch_bytes_max.max(command) + (16 << 10);
    let disk = (one_in(&mut d, 4), second(d.log_uniform(4 * batch, 400 * batch)));
    // The largest message passes in an eighth of an election timeout, and a full queue in a quarter, so that a heartbeat behind
    // the queue is in time. In datagrams of the smallest size, half of the bytes are frame.
    let message = 2 * settings.append_bytes_max.max(settings.chunk_bytes_max).max(command) + (1 << 10);
    let in_a_timeout = d.log_uniform(8 * message, 200 * message);
    let link = (one_in(&mut d, 3), second(in_a_timeout), d.log_uniform(message, in_a_timeout / 4));
    // A read may take so long that the leader has lost its leadership and won it again.
    let reads = (one_in(&mut d, 4), d.log_uniform(timeout / 100, timeout / 8));
    // Half of these links have room for few messages. The leader has many appends under way.
    // Appends that do not fit are lost, and the leader must not retransmit them as fast as it sent them.
    let jam =
        (one_in(&mut d, 2), second(d.log_uniform(16 * command, 64 * command)), command * d.between(1, 3));
    if setup.mode == Mode::Control {
        return;
    }
    if let (true, read_latency) = reads {
        setup.disk.read_latency = read_latency;
    }
    if let (true, steady) = syncs {
        setup.disk.sync_steady = steady;
        // A proposal lives at least as long as a queue of proposals takes. Otherwise every proposal ends as unknown, whatever the
        // cluster does.
        setup.settings.proposal_timeout = setup.settings.proposal_timeout.max(10 * timeout);
    }
    if let (true, bytes_per_second) = disk {
        setup.disk.bytes_per_second = bytes_per_second;
    }
    if let (true, bytes_per_second, queue_bytes) = link {
        (setup.network.bytes_per_second, setup.network.queue_bytes) = (bytes_per_second, queue_bytes);
        if let (true, bytes_per_second, queue_bytes) = jam {
            let network = &mut setup.network;
            (network.bytes_per_second, network.queue_bytes) = (bytes_per_second, queue_bytes);
            // The answer to the first message arrives long before a full queue is sent.
            (network.latency, network.jitter) = (network.latency.min(60), network.jitter.min(20));
            let settings = &mut setup.settings;
            settings.append_bytes_max = settings.append_bytes_max.min(padding + 256);
            settings.chunk_bytes_max = settings.chunk_bytes_max.min(padding + 256);
            settings.window_bytes_max = 32 * command;
            setup.load.clients = setup.load.clients.max(8);
            setup.load.think = setup.load.think.min(timeout / 20);
        }
    }
}

/// Another cluster on the same network, and clients that stay with one node. The draws have a stream of their own, so that they
/// change no older draw.
fn draw_neighbours(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("neighbours", 0);
    setup.network.foreign_ppm = intensity(&mut d, setup.mode, 50_000);
    setup.load.sticking_ppm = if d.below(2) == 0 { 0 } else { d.between(100_000, 600_000) as u32 };
}

/// The longest life in a run with many lives, in election timeouts.
const YOUTH: u64 = 12;

/// One run in twelve has many short lives. The first entries, the first snapshot and the first restart occur once a life, and so
/// do the bugs that need them. Here all of them come early and often.
fn draw_youth(setup: &mut Spec, choices: &mut Choices, wishes: &Wishes) {
    let mut d = choices.open("youth", 0);
    if !one_in(&mut d, 12) {
        return;
    }
    // Each life has its own healing, which takes more events than its chaos.
    setup.horizon /= if wishes.is_users { 2 } else { 6 };
    setup.lives = (setup.horizon / (setup.settings.election_timeout * YOUTH)) as u32;
    setup.events = u64::from(setup.lives) * d.between(300, 1_000);
    if setup.settings.snapshot_after_bytes < u64::MAX {
        setup.settings.snapshot_after_bytes = d.log_uniform(100, 2_000);
    }
    let crash = &mut setup.crash;
    for ppm in [&mut crash.action_ppm, &mut crash.disk_ppm, &mut crash.recovery_ppm] {
        *ppm = ppm.saturating_mul(8).min(200_000);
    }
}

/// In half of the runs, the links of the healed core are not clean. The draws have a stream of their own.
fn draw_noise(setup: &mut Spec, choices: &mut Choices) {
    let mut d = choices.open("noise", 0);
    let (mode, timeout) = (setup.mode, setup.settings.election_timeout);
    let is_noisy = d.below(2) == 1 && mode != Mode::Control;
    // In some of these runs, a message takes many datagrams, unless the sender makes it smaller.
    let (is_long, bytes, datagram) = (one_in(&mut d, 2), d.between(16 << 10, 64 << 10), d.between(128, 256));
    if is_noisy && is_long {
        let settings = &mut setup.settings;
        let more = bytes.saturating_sub(settings.append_bytes_max.min(settings.chunk_bytes_max));
        for bound in
            [&mut settings.append_bytes_max, &mut settings.chunk_bytes_max, &mut settings.window_bytes_max]
        {
            *bound = (*bound).max(bytes);
        }
        settings.datagram_bytes_max = datagram;
        settings.message_bytes_max += more;
        // There is data to send, and a node that lacks it.
        setup.load.padding = setup.load.padding.max(1_024);
        setup.laggard = setup.voters >= 3;
    }
    let loss_max = setup::mild_ppm_max(setup.settings.datagram_bytes_max, setup.load.padding);
    let noise = Noise {
        loss_ppm: d.between(loss_max / 8, loss_max) as u32,
        duplicate_ppm: intensity(&mut d, mode, 200_000),
        reorder_ppm: intensity(&mut d, mode, 250_000),
        spike_ppm: intensity(&mut d, mode, loss_max as u32 / 4),
        spike: d.log_uniform(timeout / 100, timeout / 2),
    };
    if is_noisy {
        setup.network.noise = noise;
    }
}

fn draw_clocks(d: &mut Draw<'_>, mode: Mode, voters: u8) -> Vec<i32> {
    let most = if mode == Mode::Control || d.below(2) == 0 { 0 } else { d.log_uniform(10, 100_000) };
    (0..voters).map(|_| d.between(0, 2 * most) as i32 - most as i32).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_seed_gives_settings_that_work_and_survive_json() {
        for seed in 0..300 {
            let setup = draw(seed, &mut Choices::seeded(seed));
            setup.validate().expect("the setup of a seed is valid");
            let json = serde_json::to_string(&setup).unwrap();
            assert_eq!(serde_json::from_str::<Setup>(&json).unwrap(), setup);
            assert!(setup.faults.is_sorted_by_key(|fault| fault.at));
            assert_eq!(Spec::from(setup.clone()).is_faultless(), setup.mode == Mode::Control, "seed {seed}");
        }
    }
}

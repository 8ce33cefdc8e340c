//! What a seed means. No range here depends on what the subject can bear. Two limit what a run costs: the size of the state, and
//! the bytes that clients write.
//!
//! - cluster: 1 to 5 voters, or 7 in two of the combinations of `coincidences.rs`.
//! - settings: Even seeds use the defaults. Odd seeds draw priorities, quiescence and leases. In half of the odd seeds,
//!   each node has its own settings.
//! - network: Each machine sends through one line of 10 Mbit/s to 10 Gbit/s, with a queue of 10 ms to 2 s. Round trips
//!   take up to 100 ms. Up to 5 % of the datagrams are lost, up to 5 % arrive twice, and up to 2 % arrive again as much
//!   as 30 s later. A third of the seeds use streams instead, which keep the order and lose nothing by chance.
//! - clocks: In half of the seeds, clocks run up to 2 % fast or slow. A node with leases is configured with the
//!   true bound.
//! - machines: Disks write at least 100 MB/s, a sync takes up to 20 ms, and a command up to 2 ms. The state has up to
//!   32 MB in memory or 256 MB on disk, and is installed at 4 to 500 MB/s.
//! - large states: An eighth of the seeds have 1.1 to 4 GiB on disk, and a task that may need a snapshot transfer.
//!   There one real byte stands for 16, also in the rates and in the node's limits. Such a run needs up to 2 GB of
//!   memory.
//! - faults: A planned stop, a kill, a power loss or a pause. A disk that is full, slow, throttled or hung, or whose
//!   syncs fail. A state machine that is slow or hung. Links that are cut, one-way, flapping or late. Each fault is
//!   temporary or permanent, and the leader is the most frequent target.
//! - two faults at once: In half of the seeds with five voters, first a follower and then the leader get a permanent
//!   fault, so the leader must pick its successor among the other three.
//! - load: Writes and reads arrive at every voter, whether or not earlier ones were answered. Commands have up to 900
//!   kB. Bursts and surges reach four times the capacity.
//! - nearly idle load: In about a seventh of the seeds, a request comes only every 2 to 30 s, apart from a short burst
//!   just before each fault of the leader. No later write then helps a request that is stuck.
//! - signs: A *sign* is the network's report that no process listens at a machine, like ICMP "port unreachable". A
//!   third of the seeds have true signs, and another third have forged ones all the time.
//! - readers: In half of the seeds that are not idle, ten reads within a bound and ten pages of a feed are requested
//!   each second, at any machine.
//! - operator: Adds, removes and replaces voters, hands the leadership over, and does rolling restarts. It also
//!   abandons calls whose new member never starts. Some faults strike right after a call, also at the machine that took
//!   it.
//!
//! All datagrams of a machine share a send buffer of 425,984 bytes, which is what a stock Linux kernel grants. Datagrams for a machine
//! without power stay in that buffer for three seconds, as they do while ARP gets no answer. A failed sync ends the process, as it
//! stops a real node, and the simulator restarts the process after two seconds.

use super::{Appointment, Hardware, LastingDraft, Load, Network, Outage, Requests, Surge};
use crate::draw::Draw;
use crate::steps::{Fault, Links, Place, Signs, Task};
use crate::world::{SECOND, time_for};

const MB: u64 = 1_000_000;
/// The most bytes that the steady load writes in a run, and that a surge does.
const WRITTEN_MAX: u64 = 400 * MB;
/// In an eighth of the seeds, a real byte stands for so many.
const WEIGHT: u64 = 16;
/// The first faults and tasks come after this time.
pub(super) const QUIET_MS: u64 = 14_000;
/// And the last ones within so much more.
const BUSY_MS: u64 = 40_000;

impl LastingDraft {
    /// The plan of a seed.
    #[must_use]
    pub fn of_seed(seed: u64) -> LastingDraft {
        let (mut plan, draw) = (LastingDraft::for_any_raft(seed), &mut Draw::new(seed, "plan", 1));
        (plan.signs, plan.has_readers) =
            (draw.pick(&[Signs::None, Signs::True, Signs::Forged]), draw.below(2) == 0);
        // Later, few clusters are still without a fault.
        if draw.below(3) == 0 {
            let (at_ms, what) = (draw.between(1_500, 2_500), draw.pick(&[Fault::Kill, Fault::Stop]));
            plan.add_fault(at_ms, Some(500), Place::Leader, what);
        }
        if draw.below(4) == 0 {
            let (at_ms, for_ms) = (QUIET_MS + draw.below(BUSY_MS), Some(draw.log_uniform(100, 5_000)));
            plan.add_fault(at_ms, for_ms, target(draw), Fault::Stop);
        }
        if !plan.has_default_settings && draw.below(2) == 0 {
            mix_settings(draw, &mut plan);
        }
        if plan.voters == 5 && draw.below(2) == 0 {
            strike_twice(draw, &mut plan);
        }
        if plan.byte_weight == 1 && draw.below(6) == 0 {
            make_idle(draw, &mut plan);
        }
        plan.with_coincidence().with_imperfections()
    }

    /// Adds clocks that drift, datagrams that arrive again and syncs that fail, each to some of the seeds.
    pub(super) fn with_imperfections(mut self) -> LastingDraft {
        let draw = &mut Draw::new(self.seed, "plan", 2);
        if draw.below(2) == 0 {
            let (most, machines) =
                (draw.log_uniform(50, 20_000), usize::from(self.voters) + self.tasks.len());
            self.clock_ppm = (0..machines).map(|_| draw.below(2 * most + 1) as i32 - most as i32).collect();
        }
        if !self.network.is_stream {
            self.network.duplicate_ppm = draw.pick(&[0, 0, 1_000, 50_000]);
            self.network.old_ppm = draw.pick(&[0, 0, 1_000, 20_000]);
        }
        if draw.below(4) == 0 {
            let (at_ms, ms) = (QUIET_MS + draw.below(BUSY_MS), Some(draw.log_uniform(100, 10_000)));
            let (for_ms, target) = (draw.pick(&[ms, ms, None]), target(draw));
            self.add_fault(at_ms, for_ms, target, Fault::SyncsFail);
        }
        self
    }

    /// Adds a fault. Without `for_ms`, it lasts for ever.
    pub(super) fn add_fault(&mut self, at_ms: u64, for_ms: Option<u64>, target: Place, what: Fault) {
        self.faults.push(Outage { at_ms, for_ms, target, what });
    }

    /// The part of it that needs nothing of the whole node.
    pub(super) fn for_any_raft(seed: u64) -> LastingDraft {
        let draw = &mut Draw::new(seed, "plan", 0);
        let (voters, mut network) =
            (draw.pick(&[3, 3, 3, 3, 3, 3, 3, 3, 3, 5, 5, 5, 5, 4, 2, 1]), network(draw));
        let mut hardware = hardware(draw, &network);
        let mut tasks = tasks(draw);
        let faults = faults(draw, voters, &tasks);
        let byte_weight = if seed % 16 >= 14 { WEIGHT } else { 1 };
        if byte_weight > 1 {
            make_large(draw, &mut network, &mut hardware, &mut tasks);
        }
        let rates =
            [network.bytes_per_second / 2, hardware.disk_bytes_per_second, hardware.install_bytes_per_second];
        let copy: u64 = rates.map(|rate| time_for(hardware.state_bytes, rate)).iter().sum();
        let restarts = tasks.iter().any(|task| matches!(task.what, Task::RestartAll(_)));
        let seconds = (QUIET_MS + BUSY_MS) / 1_000
            + 30
            + (2 * copy / SECOND).min(if byte_weight > 1 { 700 } else { 400 })
            + u64::from(restarts) * 30;
        let load = Load {
            // A large state that a log holds too is never copied.
            past: draw.pick(&[if byte_weight > 1 { 1_200 } else { 0 }, 1_200, 1_200]),
            ..Load::default()
        };
        let has_default_settings = seed.is_multiple_of(2);
        let mut plan = LastingDraft {
            seed,
            voters,
            seconds,
            has_default_settings,
            has_mixed_settings: false,
            clock_ppm: Vec::new(),
            is_bare: false,
            byte_weight,
            signs: Signs::None,
            has_readers: false,
            has_shared_seed: false,
            network,
            hardware,
            load,
            faults,
            tasks,
        };
        plan.load.steady = steady(draw, &plan);
        plan.load.surges = (0..draw.pick(&[0, 0, 0, 1, 1, 2])).map(|_| surge(draw, &plan)).collect();
        if !plan.tasks.is_empty() && draw.below(3) == 0 {
            interrupt(draw, &mut plan.tasks);
        }
        if draw.below(8) == 0 {
            plan.faults.push(narrow_disk(draw, plan.load.steady));
        }
        plan
    }
}

/// The machines differ in their settings. In half of the cases, a rolling restart changes them.
fn mix_settings(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    plan.has_mixed_settings = true;
    if draw.below(2) == 0 {
        plan.tasks
            .insert(0, Appointment { at_ms: QUIET_MS, what: Task::RestartAll(draw.log_uniform(200, 3_000)) });
        plan.seconds += 30;
    }
}

/// A follower and then the leader get a lasting fault, in place of the other lasting ones. So three of five voters stay healthy, and the
/// leader must choose one of them as its successor.
fn strike_twice(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    let (at_ms, follower) =
        (draw.between(4_000, QUIET_MS + BUSY_MS / 2), Place::Follower(draw.below(4) as u8));
    let (any, other) = (trouble(draw), trouble(draw));
    let first = draw.pick(&[any, any, Fault::Cut(Links::Followers), Fault::StoreHung]);
    let second = draw.pick(&[other, other, Fault::DiskFull(100 * MB), Fault::StoreHung]);
    plan.faults.retain(|fault| fault.for_ms.is_some());
    plan.add_fault(at_ms, None, follower, first);
    let at_ms = at_ms + draw.log_uniform(1, 10_000);
    plan.add_fault(at_ms, None, Place::Leader, second);
}

/// Requests are seconds apart, so no later one helps a request that is stuck. Some come just before each fault of the leader: long
/// commands that keep its line busy, and short ones at all voters that wait behind them.
pub(super) fn make_idle(draw: &mut Draw<'_>, plan: &mut LastingDraft) {
    (plan.load.idle_ms, plan.has_readers) = (Some(draw.log_uniform(2_000, 30_000)), false);
    let (at_ms, what) = (QUIET_MS + draw.below(BUSY_MS), draw.pick(&[Fault::Kill, Fault::Cut(Links::All)]));
    plan.add_fault(at_ms, Some(draw.log_uniform(500, 10_000)), Place::Leader, what);
    let (long, lead_ms) =
        ((plan.network.bytes_per_second / 50).min(900_000), 4 + plan.network.latency_us / 1_000);
    plan.load.surges.clear();
    for fault in plan.faults.iter().filter(|fault| fault.target == Place::Leader) {
        plan.load.surges.extend([(long, Some(Place::Leader)), (20, None)].map(|(bytes, target)| {
            let requests = Requests { per_second: 1_000, reads_percent: 10, bytes };
            Surge { at_ms: fault.at_ms.saturating_sub(lead_ms), for_ms: 4, requests, target, is_once: false }
        }));
    }
}

/// One passing fault of each kind, one after the other.
pub(super) fn each_fault(seed: u64) -> Vec<Outage> {
    let draw = &mut Draw::new(seed, "plan", 3);
    let kinds = (0..).zip(troubles(draw).into_iter().chain([Fault::SyncsFail]));
    let fault = |(place, what): (u64, _)| Outage {
        at_ms: QUIET_MS + 3_000 * place,
        for_ms: Some(draw.log_uniform(100, 3_000)),
        target: target(draw),
        what,
    };
    kinds.map(fault).collect()
}

/// Before one of the tasks, the operator leaves a call. In half of the cases the leader changes before the next one.
fn interrupt(draw: &mut Draw<'_>, tasks: &mut Vec<Appointment>) {
    let (place, ms) = (draw.below(tasks.len() as u64) as usize, draw.log_uniform(200, 10_000));
    let (at_ms, whom) = (tasks[place].at_ms, target(draw));
    if draw.below(2) == 0 {
        tasks.insert(place, Appointment { at_ms, what: Task::HandOver(None) });
    }
    let what = draw.pick(&[Task::AddInVain(ms), Task::ReplaceInVain(whom, ms)]);
    tasks.insert(place, Appointment { at_ms: at_ms - ms, what });
}

/// A disk that carries from a fifth of what clients write to twice as much.
fn narrow_disk(draw: &mut Draw<'_>, steady: Requests) -> Outage {
    let written = steady.per_second * (100 - steady.reads_percent) * steady.bytes / 100;
    let what = Fault::DiskNarrow((written * draw.log_uniform(20, 200) / 100).max(10_000));
    Outage { at_ms: draw.below(QUIET_MS + BUSY_MS), for_ms: None, target: target(draw), what }
}

/// Half of the networks are those of one data centre.
fn network(draw: &mut Draw<'_>) -> Network {
    let is_stream = draw.below(3) == 0;
    if draw.below(2) == 0 {
        return Network { is_stream, ..Network::FAST };
    }
    Network {
        bytes_per_second: draw.log_uniform(1_250_000, 125 * MB),
        queue_ms: draw.log_uniform(10, 2_000),
        latency_us: draw.log_uniform(100, 50_000),
        loss_ppm: if is_stream { 0 } else { draw.pick(&[0, 0, 1_000, 10_000, 50_000]) },
        is_stream,
        ..Network::FAST
    }
}

impl Network {
    /// 10 Gbit/s, without distance or loss.
    pub(super) const FAST: Network = Network {
        bytes_per_second: 1_250 * MB,
        queue_ms: 100,
        latency_us: 100,
        loss_ppm: 0,
        duplicate_ppm: 0,
        old_ppm: 0,
        is_stream: false,
        far_us: 0,
        send_buffer_bytes: None,
    };
}

fn hardware(draw: &mut Draw<'_>, network: &Network) -> Hardware {
    let is_on_disk = draw.below(2) == 0;
    // A state in memory is written again and again.
    let most = if is_on_disk { 256 * MB } else { 32 * MB }.min(network.bytes_per_second * 100);
    let least = draw.pick(&[1_000, most / 8]);
    Hardware {
        disk_bytes_per_second: draw.log_uniform(100 * MB, 2_000 * MB),
        sync_us: draw.log_uniform(100, 20_000),
        command_us: draw.log_uniform(2, 2_000),
        state_bytes: draw.log_uniform(least, most),
        install_bytes_per_second: draw.log_uniform(4 * MB, 500 * MB),
        is_on_disk,
    }
}

/// A state of gigabytes on disk, machines on which its copy takes up to five minutes, and a task that may need one.
fn make_large(
    draw: &mut Draw<'_>,
    network: &mut Network,
    hardware: &mut Hardware,
    tasks: &mut Vec<Appointment>,
) {
    network.bytes_per_second = network.bytes_per_second.min(draw.log_uniform(60 * MB, 500 * MB)).max(60 * MB);
    (hardware.is_on_disk, hardware.state_bytes) = (true, draw.log_uniform(1_100 * MB, 4 << 30));
    hardware.install_bytes_per_second = hardware.install_bytes_per_second.max(40 * MB);
    let (whom, down_ms) = (target(draw), draw.log_uniform(2_000, 20_000));
    let what = draw.pick(&[Task::Add, Task::Replace(whom), Task::RestartAll(down_ms)]);
    tasks.truncate(1);
    tasks.insert(0, Appointment { at_ms: QUIET_MS, what });
}

/// Up to two fifths of what the cluster could take.
fn steady(draw: &mut Draw<'_>, plan: &LastingDraft) -> Requests {
    let lengths = [20, 20, 200, 200, 2_000, 20_000, 100_000, 100_000, 400_000];
    let bytes = draw.pick(if plan.byte_weight > 1 { &lengths[4..] } else { &lengths[..7] });
    let by_capacity = SECOND * 2 / 5 / plan.cost(bytes);
    let per_second = draw
        .log_uniform(8, 200)
        .min(by_capacity)
        .min(WRITTEN_MAX * plan.byte_weight / plan.seconds / bytes)
        .max(1);
    Requests { per_second, reads_percent: draw.pick(&[10, 30, 50, 90]), bytes }
}

/// A burst at one voter, or up to four times what the cluster could take.
fn surge(draw: &mut Draw<'_>, plan: &LastingDraft) -> Surge {
    let at_ms = QUIET_MS + draw.below(BUSY_MS);
    let bytes = draw.pick(&[20, 2_000, 65_000, 900_000]);
    let (is_once, reads_percent) = (draw.below(2) == 0, draw.pick(&[0, 30]));
    if draw.below(2) == 0 {
        let count = draw.log_uniform(4, (50 * MB / bytes).min(2_000));
        let requests = Requests { per_second: count * 100, reads_percent, bytes };
        return Surge { at_ms, for_ms: 10, requests, target: Some(target(draw)), is_once };
    }
    let for_ms = draw.between(5_000, 15_000);
    let above = draw.between(12, 40) * SECOND / 10 / plan.cost(bytes);
    let per_second = above.min(WRITTEN_MAX / 2 / bytes * 1_000 / for_ms).clamp(1, 2_000);
    Surge { at_ms, for_ms, requests: Requests { per_second, reads_percent, bytes }, target: None, is_once }
}

fn target(draw: &mut Draw<'_>) -> Place {
    let follower = Place::Follower(draw.below(4) as u8);
    draw.pick(&[Place::Leader, Place::Leader, Place::Leader, follower, follower, follower, Place::Newest])
}

fn tasks(draw: &mut Draw<'_>) -> Vec<Appointment> {
    let mut at_ms = QUIET_MS;
    let mut task = |draw: &mut Draw<'_>| {
        at_ms += draw.below(BUSY_MS / 2) * draw.below(3).min(1);
        let (whom, down_ms) = (target(draw), draw.log_uniform(500, 8_000));
        let kinds = [
            Task::Add,
            Task::AddAndPromote,
            Task::Remove(whom),
            Task::Remove(whom),
            Task::Replace(whom),
            Task::ReplaceInPlace(whom),
            Task::HandOver(None),
            Task::HandOver(Some(whom)),
            Task::RestartAll(down_ms),
        ];
        Appointment { at_ms: at_ms.min(QUIET_MS + BUSY_MS), what: draw.pick(&kinds) }
    };
    (0..draw.pick(&[0, 1, 1, 2, 3, 4])).map(|_| task(draw)).collect()
}

/// Half of the lasting faults are ten seconds old at the first task. Some passing faults come right after the beginning of a task.
fn faults(draw: &mut Draw<'_>, voters: u8, tasks: &[Appointment]) -> Vec<Outage> {
    let lasting = draw.pick(&[0, 1, 1, 1, 1 + u64::from(voters > 4)]);
    let mut faults: Vec<Outage> = (0..lasting + draw.pick(&[0, 0, 1, 2, 3]))
        .map(|number| {
            let mut fault = Outage {
                at_ms: QUIET_MS + draw.below(BUSY_MS),
                for_ms: None,
                target: target(draw),
                what: trouble(draw),
            };
            if number < lasting {
                fault.at_ms = draw.pick(&[fault.at_ms, fault.at_ms / 14]);
            } else {
                fault.for_ms = Some(draw.log_uniform(100, 20_000));
                if !tasks.is_empty() && draw.below(2) == 0 {
                    fault.at_ms = draw.pick(tasks).at_ms + draw.log_uniform(1, 5_000);
                    fault.target = draw.pick(&[fault.target, fault.target, Place::Caller]);
                }
            }
            fault
        })
        .collect();
    faults.sort_by_key(|fault| fault.at_ms);
    faults
}

fn trouble(draw: &mut Draw<'_>) -> Fault {
    let kinds = troubles(draw);
    draw.pick(&kinds)
}

fn troubles(draw: &mut Draw<'_>) -> [Fault; 12] {
    let (other, graph) = (draw.below(4) as u8, draw.below(1 << 32) as u32);
    let links = draw.pick(&[
        Links::All,
        Links::In,
        Links::Out,
        Links::With(other),
        Links::To(other),
        Links::Graph(graph),
    ]);
    [
        Fault::Kill,
        Fault::PowerLoss,
        Fault::Pause,
        Fault::DiskFull(draw.pick(&[0, 20 * MB, 100 * MB])),
        Fault::DiskSlow(draw.log_uniform(10, 2_000)),
        Fault::DiskHung,
        Fault::StoreSlow(draw.log_uniform(10, 10_000)),
        Fault::StoreHung,
        Fault::Cut(links),
        Fault::Cut(links),
        Fault::Flap(links, draw.log_uniform(50, 5_000), draw.log_uniform(50, 5_000)),
        Fault::Delay(links, draw.log_uniform(100, 10_000)),
    ]
}

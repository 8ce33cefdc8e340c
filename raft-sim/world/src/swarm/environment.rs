//! Environments as deployments have them, drawn without a look at the settings.
//!
//! | seeds | settings | links, disks and commands |
//! |---|---|---|
//! | 12 of 24 | the defaults; a quarter of these take snapshots more often | from here |
//! | 3 of 24 | every limit from its minimum up | from here |
//! | the others | every limit from its minimum up | as fast and short as such limits need: `swarm.rs` |

use raft_core::wire::LOSS_PERCENT_MAX;

use raft_core::journal::JournalConfig;

use super::further::{Further, FurtherFault};
use super::{Mode, Settings, Spec, Wishes, changes, one_in, pairs, rollbacks};
use crate::choices::{Choices, Draw};
use crate::schedule::{self, Change, FaultKind, Target};

/// The longest round trip, in microseconds: between continents.
const ROUND_TRIP_MAX: u64 = 300_000;
/// In one seed of so many, the hosts have no links and carry whole messages. The core then meets each loss, duplicate and
/// reordering, most of which a link would hide.
const WHOLE_MESSAGES_ONE_IN: u64 = 4;

/// Where the environment of a seed comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// From here, with the default settings.
    Defaults,
    /// From here, with drawn settings.
    Independent,
    /// It is fitted to the settings.
    Fitted,
}

/// Decides that before anything else is drawn.
pub(super) fn origin(choices: &mut Choices) -> Origin {
    let stream = choices.stream("environment", 0, 0);
    match choices.below(stream, 24) {
        0..=8 => Origin::Fitted,
        13..=15 => Origin::Independent,
        _ => Origin::Defaults,
    }
}

/// More voters than the others have, in few seeds: they take their time.
pub(super) fn many_voters(choices: &mut Choices, origin: Origin, wishes: &Wishes) -> Option<u8> {
    let d = &mut choices.open("environment", 2);
    (origin == Origin::Defaults && !wishes.is_users && one_in(d, 32)).then(|| d.between(8, 11) as u8)
}

/// Comes after the other draws of a seed, and replaces the parts that were fitted to the settings.
pub(super) fn draw(setup: &mut Spec, choices: &mut Choices, origin: Origin, wishes: &Wishes) {
    let d = &mut choices.open("environment", 5);
    if one_in(d, 4) && !wishes.is_users {
        setup.loss_percent = d.log_uniform(1, LOSS_PERCENT_MAX.into()) as u8;
    }
    setup.shares_sessions = one_in(d, 3) && !wishes.is_users;
    setup.polls_late = !one_in(d, 4) && !wishes.is_users;
    setup.has_racing_snapshots = !wishes.is_users && one_in(d, 4);
    setup.linked = u16::from(!one_in(&mut choices.open("links", 0), WHOLE_MESSAGES_ONE_IN));
    let d = &mut choices.open("environment", 1);
    let options = (setup.settings.quiescence, setup.settings.lease_drift_ppm, setup.excuses_stale_reads);
    if origin == Origin::Defaults {
        (setup.settings, setup.excuses_stale_reads) = (Settings::default(), false);
    }
    if origin != Origin::Fitted {
        draw_links(setup, d);
        draw_disks(setup, d);
    }
    // A user's state machine brings its own sizes, and its answers are compared with its whole log.
    if origin == Origin::Defaults && !wishes.is_users {
        draw_sizes(setup, d);
        // Features that are off by default need their share of the runs.
        if setup.catch_up_bytes == 0 {
            (setup.settings.quiescence, setup.settings.lease_drift_ppm, setup.excuses_stale_reads) = options;
        }
    }
    draw_applier(setup, &mut d.open("environment", 4), wishes);
    if !wishes.is_users {
        setup.wakes_after = draw_time(setup, &mut d.open("time", 0));
    }
    if setup.mode == Mode::Control {
        return;
    }
    if origin != Origin::Defaults {
        // Leases rest on the settings of other members, so those differ more often with them.
        let runs = if setup.settings.lease_drift_ppm.is_some() { 2 } else { 4 };
        setup.varied = if one_in(d, runs) { d.below(1 << setup.nodes()) as u16 } else { 0 };
    }
    // A rollback that nobody can notice ends what a run can prove.
    if d.below(3) > 0 {
        setup.faults.retain(|fault| !matches!(fault.what, FaultKind::SetBack(_)));
    }
    if setup.spares > 0 {
        setup.learners = if one_in(d, 4) { (d.below(1 << setup.spares) as u16) << setup.voters } else { 0 };
        changes::draw(setup, d);
    }
    if origin == Origin::Defaults && one_in(d, 12) {
        setup.absent_learners = d.log_uniform(1, 48) as u8;
    }
    if !wishes.is_users {
        draw_disasters(setup, d);
        if origin == Origin::Fitted && setup.voters >= 3 && one_in(d, 12) {
            prefer_far_voter(setup, d);
        }
        if origin != Origin::Defaults {
            draw_snapshot_limit(setup, d);
            pairs::draw(setup, d);
        }
    }
    (setup.damages_again, setup.is_managed) = (one_in(d, 2), setup.has_changes());
    // Only an operator can give the new epoch other members than its founder.
    setup.loses_quorum |= one_in(d, 4) && setup.is_managed;
    if origin == Origin::Fitted && !wishes.is_users {
        changes::draw_around_wrong_state(setup, d);
        rollbacks::draw_unknown_leader(setup, d);
    }
    if origin == Origin::Defaults && !wishes.is_users {
        draw_long_transfers(setup, &mut d.open("environment", 6));
    }
    draw_machines(setup, &mut d.open("environment", 3), origin, wishes);
    if !wishes.is_users {
        rollbacks::draw(setup, &mut d.open("rollbacks", 0));
        draw_release(setup, &mut d.open("releases", 0));
    }
    setup.scrub_pause = draw_scrubbing(setup, &mut d.open("scrubbing", 0));
    draw_resets(setup, &mut d.open("links", 1));
    setup.faults.retain(|fault| fault.at < setup.horizon);
    schedule::sort(&mut setup.faults);
    setup.further.sort_by_key(|fault| fault.at);
}

/// A link hides losses from the core. So half of the runs with links lose what those hold, again and again.
fn draw_resets(setup: &mut Spec, d: &mut Draw<'_>) {
    for _ in 0..if setup.has_links() && one_in(d, 2) { d.log_uniform(2, 32) } else { 0 } {
        let at = d.log_uniform(setup.settings.election_timeout, 100 * setup.settings.election_timeout);
        let what = Further::ResetLinks(d.below(setup.nodes().into()) as u8);
        setup.further.push(FurtherFault { at, what });
    }
}

/// From a rack to between continents. Links may have a rate, and lose datagrams for ever.
fn draw_links(setup: &mut Spec, d: &mut Draw<'_>) {
    let network = &mut setup.network;
    network.latency = d.log_uniform(20, 2_000);
    network.jitter = d.log_uniform(1, 2 * network.latency);
    let longest = ROUND_TRIP_MAX / 2 - (network.latency + network.jitter) * network.asymmetry;
    let distance = |d: &mut Draw<'_>| match d.below(4) {
        0 => 0,
        1 => d.log_uniform(500, 30_000),
        _ => d.between(30_000, longest),
    };
    let nodes = u64::from(setup.voters + setup.spares);
    if one_in(d, 4) {
        setup.far = (0..nodes.div_ceil(3)).fold(0, |far, _| far | 1 << d.below(nodes));
        setup.far_distance = d.between(30_000, longest);
    } else {
        setup.distance = distance(d);
        if one_in(d, 4) && setup.mode != Mode::Control {
            let at = d.log_uniform(setup.horizon / 64, setup.horizon / 2);
            setup.further.push(FurtherFault { at, what: Further::Reroute(distance(d)) });
        }
    }
    (network.bytes_per_second, network.queue_bytes) = (0, 0);
    if setup.mode == Mode::Control {
        return;
    }
    if one_in(d, 3) {
        // From 10 Mbit/s to 10 Gbit/s, with a queue for 5 to 100 ms.
        network.bytes_per_second = d.log_uniform(1_250_000, 1_250_000_000);
        network.queue_bytes = (network.bytes_per_second * d.log_uniform(5, 100) / 1_000).max(64 << 10);
    }
    if network.noise.loss_ppm > 0 {
        network.noise.loss_ppm = d.log_uniform(100, 50_000) as u32;
        network.noise.spike_ppm = network.noise.spike_ppm.min(d.log_uniform(10, 10_000) as u32);
        network.noise.spike = d.log_uniform(1_000, 150_000);
    }
}

/// From flash to a busy disk in a network.
fn draw_disks(setup: &mut Spec, d: &mut Draw<'_>) {
    let disk = &mut setup.disk;
    disk.sync_latency = d.log_uniform(20, 5_000);
    let is_slow = setup.mode != Mode::Control;
    disk.sync_steady = if is_slow && one_in(d, 5) { d.log_uniform(2_000, 70_000) } else { 0 };
    disk.bytes_per_second = if is_slow && one_in(d, 4) { d.log_uniform(20 << 20, 2 << 30) } else { 0 };
    disk.read_latency = if is_slow && one_in(d, 4) { d.log_uniform(100, 10_000) } else { 0 };
}

/// Long commands, large states and much load take their time, so few seeds have each of them.
fn draw_sizes(setup: &mut Spec, d: &mut Draw<'_>) {
    if one_in(d, 6) {
        setup.load.padding = d.log_uniform(16 << 10, setup.settings.command_bytes_max).min(1 << 20);
        // A few of them in each run.
        setup.long_ppm = ((1 << 30) / setup.load.padding) as u32;
        if one_in(d, 3) && setup.mode != Mode::Control {
            // The longest command, on a lossy path.
            (setup.load.padding, setup.long_ppm) = (setup.settings.command_bytes_max - 1_024, 100);
            setup.network.noise.loss_ppm = d.between(20_000, 50_000) as u32;
            if !one_in(d, 3) {
                // And that is long and narrow.
                setup.further.clear();
                (setup.distance, setup.far, setup.far_distance) = (d.between(100_000, 130_000), 0, 0);
                (setup.network.bytes_per_second, setup.network.queue_bytes) = (2_500_000, 64 << 10);
            }
        }
    }
    if one_in(d, 4) {
        setup.steady = d.log_uniform(2_000, 50_000);
        setup.steady_more = if one_in(d, 8) { d.log_uniform(4, 64) as u8 } else { 0 };
    }
    if one_in(d, 8) {
        setup.state_bytes =
            if one_in(d, 8) { d.between(1 << 20, 3 << 20) } else { d.log_uniform(4 << 10, 256 << 10) };
    }
    if one_in(d, 4) {
        setup.address_bytes = if one_in(d, 8) { 2_000 } else { d.between(30, 120) };
    }
    match d.below(8) {
        6 => {
            setup.catch_up_bytes =
                if one_in(d, 8) { d.between(16 << 20, 32 << 20) } else { d.between(2 << 20, 6 << 20) }
        }
        // The same as a state that is many times as large, with the default settings.
        5 | 7 => {
            setup.catch_up_bytes = d.between(1 << 20, 2 << 20);
            setup.settings.snapshot_after_bytes = setup.catch_up_bytes / 4;
            setup.settings.trailing_entries = d.below(64);
        }
        4 => (setup.catch_up_bytes, setup.catches_up_by_log) = (1 << 10, true),
        _ => {}
    }
    // The stage costs more than the rest of a run, and no rule of speed judges it.
    if !one_in(d, 4) {
        (setup.catch_up_bytes, setup.catches_up_by_log) = (0, false);
    }
    if setup.catch_up_bytes > 0 && setup.mode != Mode::Control && one_in(d, 8) {
        // A link that carries much less than a window.
        (setup.network.bytes_per_second, setup.network.queue_bytes) = (2_500_000, 64 << 10);
    }
}

/// Most snapshots have less than a block of their file. Where transfers are interrupted, some have many, and are needed often.
fn draw_long_transfers(setup: &mut Spec, d: &mut Draw<'_>) {
    if setup.crash.transfer_ppm > 0 && setup.catch_up_bytes + setup.state_bytes == 0 && one_in(d, 2) {
        let settings = &mut setup.settings;
        setup.state_bytes = d.between(48 << 10, 96 << 10);
        settings.chunk_bytes_max = d.between(2 << 10, 4 << 10);
        (settings.snapshot_after_bytes, settings.trailing_entries) = (d.log_uniform(2 << 10, 16 << 10), 0);
        setup.crash.transfer_ppm = d.between(20_000, 60_000) as u32;
    }
}

/// A quarter of the state machines run beside their replicas, and half of those are on disk. A user's state is where the user has it.
fn draw_applier(setup: &mut Spec, d: &mut Draw<'_>, wishes: &Wishes) {
    if !one_in(d, wishes.odds(4)) && !wishes.has_store {
        return;
    }
    let timeout = setup.settings.election_timeout;
    setup.is_detached = !wishes.has_store;
    setup.work_time = match d.below(4) {
        0 => 0,
        1 => d.log_uniform(1, timeout),
        _ => d.between(timeout, 6 * timeout),
    };
    setup.is_on_disk = !wishes.is_users && one_in(d, 2);
    if (setup.is_on_disk || wishes.has_store) && setup.mode != Mode::Control {
        setup.has_failing_stores = one_in(d, 2) || setup.mode == Mode::Everything;
        setup.loses_stores = if one_in(d, 2) { 1 << d.below(setup.nodes().into()) } else { 0 };
    }
}

/// A quarter of the simulator's own state machines keep the time, and most of those ask for wake-ups.
fn draw_time(setup: &Spec, d: &mut Draw<'_>) -> Option<u64> {
    let timeout = setup.settings.election_timeout;
    one_in(d, 4).then(|| if one_in(d, 4) { 0 } else { d.log_uniform(1 + timeout / 64, 64 * timeout) })
}

/// Disks and state machines that are not what they should be, and readers that do not wait.
fn draw_machines(setup: &mut Spec, d: &mut Draw<'_>, origin: Origin, wishes: &Wishes) {
    setup.has_flaky_disks = one_in(d, 6);
    setup.disk_bytes = one_in(d, 6).then(|| d.log_uniform(64 << 10, 2 << 20));
    setup.puts_off_snapshots = setup.disk_bytes.map_or(!wishes.is_users, |bytes| bytes % 2 == 1);
    setup.apply_time = if one_in(d, 12) { d.log_uniform(10, 10_000) } else { 0 };
    if setup.is_detached || wishes.has_store {
        setup.apply_time = 0;
    }
    if wishes.is_users {
        return;
    }
    let timeout = setup.settings.election_timeout;
    setup.steady_reads = if one_in(d, 8) { d.log_uniform(timeout / 8, timeout) } else { 0 };
    let diverges = setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::Diverge(..)));
    setup.has_wrong_answers = one_in(d, 12) && diverges;
    if setup.catches_up_by_log && one_in(d, 3) {
        // The same as a log that is longer than the default cache: it comes from a slow disk, and over a near link with losses.
        (setup.settings.cache_bytes_max, setup.disk.read_latency) = (64 << 10, d.between(5_000, 20_000));
        setup.network.noise.loss_ppm = d.between(10_000, 30_000) as u32;
        (setup.distance, setup.far, setup.far_distance) = (0, 0, 0);
    }
    if origin == Origin::Defaults && setup.lives == 1 && one_in(d, 64) {
        // Each start reads whole segments, so these runs are short.
        (setup.settings.segment_bytes, setup.events) =
            (JournalConfig::default().segment_bytes, setup.events.min(4_000));
    }
}

/// The voter with the highest priority is too far away to win an election.
fn prefer_far_voter(setup: &mut Spec, d: &mut Draw<'_>) {
    let (node, timeout) = (d.below(setup.voters.into()) as u8, setup.settings.election_timeout);
    (setup.far, setup.far_distance) = (1 << node, d.between(timeout + 1, 2 * timeout));
    setup.priorities = (0..setup.nodes()).map(|other| u8::from(other == node)).collect();
    // It asks only a leader that has lasted, and only while it has all committed entries.
    if setup.mode == Mode::Swarm {
        (setup.crash.action_ppm, setup.crash.disk_ppm) = (0, 0);
    }
    setup.load.think = u64::from(setup.load.clients) * 8 * timeout;
    setup.faults.retain(|fault| fault.at > 40 * timeout);
}

/// A limit that the state outgrows, always or now and then.
fn draw_snapshot_limit(setup: &mut Spec, d: &mut Draw<'_>) {
    if one_in(d, 10) {
        setup.snapshot_bytes_max = Some(d.log_uniform(64, 2_048));
    }
}

/// What takes a majority, and what operators do then.
fn draw_disasters(setup: &mut Spec, d: &mut Draw<'_>) {
    setup.is_reckless = one_in(d, 24);
    if one_in(d, 32) && setup.nodes() >= 3 {
        // Each directory is copied at another time, and all are restored at once.
        let end = setup.settings.election_timeout * d.between(20, 60);
        for node in 0..setup.nodes() {
            let at = d.between(end / 4, end - 1);
            setup.add_fault(at, end - at, FaultKind::SetBack(Target::Nodes(1 << node)));
        }
        setup.is_reckless = true;
        setup.further.extend(one_in(d, 2).then_some(FurtherFault { at: end, what: Further::SkipRecall }));
    }
    if one_in(d, 16) {
        found_anew(setup, d);
    }
    if (1..=64).contains(&setup.settings.digest_every) && setup.voters >= 3 && one_in(d, 8) {
        // Often there is no leader, or a crash ends the wrong state before it has spread.
        for number in 0..16 {
            let at = setup.settings.election_timeout * (8 * number + d.between(3, 6));
            setup.further.push(FurtherFault { at, what: Further::SpreadWrongState });
        }
    }
}

/// The responses change in one run of eight, and in every other one with frequent snapshots. These runs change no other version.
fn draw_release(setup: &mut Spec, d: &mut Draw<'_>) {
    let is_drawn = one_in(d, if setup.settings.snapshot_after_bytes < 64 << 10 { 2 } else { 8 });
    if is_drawn && !setup.old_version && !setup.faults.iter().any(|fault| fault.what.is_of_version()) {
        let at = setup.settings.election_timeout * d.log_uniform(6, 60);
        setup.further.push(FurtherFault { at, what: Further::NextRelease });
    }
}

/// Half of the runs with unnoticed damage scrub, and some of the others.
fn draw_scrubbing(setup: &Spec, d: &mut Draw<'_>) -> Option<u64> {
    let decays = setup.faults.iter().any(|fault| matches!(fault.what, FaultKind::RotUnnoticed(..)));
    let timeout = setup.settings.election_timeout;
    one_in(d, if decays { 2 } else { 8 }).then(|| d.log_uniform(1 + timeout / 4, 8 * timeout))
}

/// The cluster is founded anew, once or twice. The disk that is left is cut off for a while before, and decays afterwards.
pub(super) fn found_anew(setup: &mut Spec, d: &mut Draw<'_>) {
    let (timeout, mut at) = (setup.settings.election_timeout, 0);
    for _ in 0..d.between(1, 2) {
        let (node, lag) = (d.below(setup.voters.into()) as u8, timeout * d.below(8));
        let target = Target::Nodes(1 << node);
        at += lag + timeout * d.between(4, 24);
        setup.add_fault(at - lag, lag + 1, FaultKind::Pause(target));
        setup.further.push(FurtherFault { at, what: Further::FoundAnew(node) });
        for _ in 0..d.below(4) {
            let what = FaultKind::Rot(target, d.below(1 << 62));
            setup.add_fault(at + timeout * d.between(8, 40), timeout, what);
        }
    }
    // The operator adds members, which a setup must know.
    setup.add_fault(at, timeout, FaultKind::Change(Change::AddVoter(0)));
}

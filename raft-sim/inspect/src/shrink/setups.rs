//! The ways in which a setup becomes simpler.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use raft_sim_world::schedule::{Fault, FaultKind, Target};
use raft_sim_world::swarm::{CrashSetup, NetworkSetup, Noise, Setup};

use super::EVENTS_SHORT;
use super::search::Search;

/// A search for other seeds alone gets so many times as many of them as a change does.
const SEEDS_FACTOR: u64 = 4;
/// A short run without planned faults gets so many seeds at least.
const CHANCE_SEEDS: u64 = 31;
/// So many faults before the failure are tried alone,
const SUSPECTS: usize = 6;
/// each one so often,
const REPEATS: u64 = 12;
/// with so many election timeouts before it, in which the cluster finds a leader.
const REST_TIMEOUTS: u64 = 3;
/// A high chance, in parts per million. With all kinds of fault above it, a cluster would hardly work.
const HARSH_PPM: u32 = 50_000;

/// Each of these turns off something that is no fault of the schedule.
const FEATURES: [fn(&mut Setup); 15] = [
    |setup| setup.outage = 0,
    |setup| setup.priorities.clear(),
    |setup| setup.clock_ppm.fill(0),
    |setup| setup.crash.action_ppm = 0,
    |setup| setup.crash.disk_ppm = 0,
    |setup| setup.crash.power_ppm = 0,
    |setup| setup.network.noise = Noise::default(),
    |setup| setup.network.loss_ppm = 0,
    |setup| (setup.network.duplicate_ppm, setup.network.old_ppm, setup.network.old) = (0, 0, 0),
    |setup| (setup.network.reorder_ppm, setup.network.spike_ppm, setup.network.spike) = (0, 0, 0),
    |setup| (setup.network.corrupt_ppm, setup.network.misdirect_ppm) = (0, 0),
    |setup| (setup.network.distance, setup.network.far, setup.network.far_distance) = (0, 0, 0),
    |setup| (setup.network.jitter, setup.network.asymmetry) = (0, 1),
    |setup| (setup.load.burst_ppm, setup.load.padding) = (0, 0),
    |setup| setup.load.keys = 1,
];

/// How much of a plan a reader must keep in mind. A fault counts as much as a node.
pub(super) fn weight(setup: &Setup) -> u64 {
    let mut plain = Setup { faults: Vec::new(), decisions: None, ..setup.clone() };
    let features = FEATURES.iter().filter(|turn_off| {
        let before = plain.clone();
        turn_off(&mut plain);
        plain != before
    });
    let large = usize::from(setup.nodes()) + setup.faults.len() + setup.lives as usize;
    let small = features.count() + setup.load.clients as usize;
    (20 * large + 3 * small) as u64
}

/// Grows with the length of the chaos, the duration of the faults in milliseconds, and the nodes that they strike.
pub(super) fn strength(setup: &Setup) -> u64 {
    let struck = |fault: &Fault| match fault.what.target() {
        Some(Target::Nodes(mask)) => mask.count_ones().into(),
        Some(Target::Leader) | None => 1,
    };
    setup.events + setup.faults.iter().map(|fault| fault.duration / 1_000 + struck(fault)).sum::<u64>()
}

/// Tries each way once. Returns whether the run became smaller.
pub(super) fn simplify(search: &mut Search<'_>) -> bool {
    let ways = [
        only_chance,
        shorten,
        isolate_fault,
        fewer_participants,
        fewer_faults,
        fewer_features,
        weaker_faults,
    ];
    ways.iter().filter(|way| way(search)).count() > 0
}

/// A long run mostly fails by one of its last faults, and some luck. Any change before that fault loses the luck. So each of these faults
/// strikes alone, again and again, and has many chances in a short run.
fn isolate_fault(search: &mut Search<'_>) -> bool {
    let end = search.failure().time;
    let mut suspects = search.setup().faults.clone();
    suspects.retain(|fault| fault.at <= end);
    if search.setup().lives > 1 || suspects.len() <= REPEATS as usize {
        return false;
    }
    // First those that are not over, and of these the latest.
    suspects.sort_by_key(|fault| Reverse(((fault.at + fault.duration).min(end), fault.at)));
    suspects.iter().take(SUSPECTS).any(|fault| {
        search.try_change(|setup| {
            let rest = REST_TIMEOUTS * setup.election_timeout;
            let at = |number| rest + number * (fault.duration + rest);
            setup.faults = (0..REPEATS).map(|number| Fault { at: at(number), ..fault.clone() }).collect();
            setup.horizon = setup.horizon.min(at(REPEATS));
        })
    })
}

/// Less happens before the failure, and nothing is planned after it. This comes first, since it makes all other tries faster.
fn shorten(search: &mut Search<'_>) -> bool {
    let mut is_smaller = false;
    let failure = |search: &Search<'_>| (search.failure().life, search.failure().time);
    if search.setup().lives > 1 {
        let (life, _) = failure(search);
        is_smaller |= search.try_change(|setup| *setup = setup.of_life(life));
    }
    let size = |search: &Search<'_>| search.events() * weight(search.setup());
    loop {
        is_smaller |= end_sooner(search);
        let size_before = size(search);
        let ((life, end), events) = (failure(search), search.events());
        let is_after_chaos = events >= search.setup().events && !search.setup().skips_healing;
        let may_be_harsher = !search.is_liveness() && search.setup().decisions.is_none();
        is_smaller |= life == 0 && search.try_change(|setup| setup.faults.retain(|fault| fault.at <= end));
        is_smaller |= search.try_change(|setup| setup.events = setup.events.min(2 * events));
        let is_shorter = (is_after_chaos
            && [1, 4, 6, 7]
                .iter()
                .any(|eighths| search.try_change(|setup| setup.events = setup.events * eighths / 8)))
            || [8, 2].iter().any(|part| search.try_change(|setup| skip(setup, end - end / part)))
            || search.try_change(|setup| setup.faults.iter_mut().for_each(|fault| fault.at /= 4))
            || (may_be_harsher && search.try_change(harsher))
            || search.try_other_seeds(SEEDS_FACTOR * search.seeds);
        // Small gains are left for later, when runs are cheaper.
        if !is_shorter || (size(search) > size_before - size_before / 8) {
            return is_smaller | is_shorter;
        }
        is_smaller = true;
    }
}

/// A history that is wrong stays wrong. So the run needs no healing, and bisection finds an early event after which it may end.
fn end_sooner(search: &mut Search<'_>) -> bool {
    if !search.failure().is_of_history() {
        return false;
    }
    let before = search.events();
    search.try_change(|setup| setup.skips_healing = true);
    // The last events of a long run are not worth a try each.
    let (mut passing, few) = (0, search.events() / 256 + 1);
    let mut end = search.events().saturating_sub(few);
    while search.setup().skips_healing && passing + few < search.events() {
        if !search.try_within(0, end, |setup| setup.events = end) {
            passing = end;
        }
        end = u64::midpoint(passing, search.events());
    }
    search.events() < before
}

/// What happens by chance happens more often, and so the failure may come sooner. The list of decisions later keeps only what it needs.
fn harsher(Setup { network, crash, .. }: &mut Setup) {
    let of_links =
        [&mut network.loss_ppm, &mut network.duplicate_ppm, &mut network.old_ppm, &mut network.spike_ppm];
    for ppm in of_links.into_iter().chain([&mut crash.action_ppm, &mut crash.disk_ppm]) {
        *ppm = (*ppm * 8).min(HARSH_PPM).max(*ppm);
    }
}

/// Removes the faults that are over by then, and lets the others begin so much sooner.
fn skip(setup: &mut Setup, time: u64) {
    setup.faults.retain(|fault| fault.at + fault.duration >= time);
    for fault in &mut setup.faults {
        fault.duration -= time.saturating_sub(fault.at);
        fault.at = fault.at.saturating_sub(time);
    }
}

/// Fewer clients, operations and nodes.
fn fewer_participants(search: &mut Search<'_>) -> bool {
    let mut is_smaller = search.try_change(|setup| setup.load.clients = 1);
    is_smaller |= search.repeat(|setup| setup.load.clients /= 2);
    for count in [2, 1] {
        is_smaller |= search.repeat(|setup| remove_nodes(setup, count, |setup| &mut setup.spares));
        is_smaller |= search.repeat(|setup| remove_nodes(setup, count, |setup| &mut setup.voters));
    }
    // Clients that ask less make less progress, too.
    if !search.is_liveness() {
        is_smaller |= search.try_change(|setup| setup.load.attempts = 1);
        is_smaller |= search.try_change(|setup| setup.load.think = 4 * setup.election_timeout);
        is_smaller |= search.repeat(|setup| setup.load.think *= 3);
    }
    is_smaller
}

/// Leaves faults away: first all of a kind, then many together, then each one alone. A fault includes its end: the restart, or the healing.
fn fewer_faults(search: &mut Search<'_>) -> bool {
    let mut is_smaller = search.try_change(|setup| setup.faults.clear());
    let kinds: BTreeSet<String> = search.setup().faults.iter().map(|fault| fault.what.words()).collect();
    for kind in &kinds {
        is_smaller |= search.try_change(|setup| setup.faults.retain(|fault| fault.what.words() != *kind));
    }
    is_smaller | search.leave_away(|setup| setup.faults.len(), |setup, range| drop(setup.faults.drain(range)))
}

fn fewer_features(search: &mut Search<'_>) -> bool {
    let mut is_smaller = search.try_change(|setup| {
        setup.network =
            NetworkSetup { latency: setup.network.latency, asymmetry: 1, ..NetworkSetup::default() };
    });
    is_smaller |= search
        .try_change(|setup| setup.crash = CrashSetup { down: setup.crash.down, ..CrashSetup::default() });
    for turn_off in FEATURES {
        is_smaller |= search.try_change(turn_off);
    }
    is_smaller
}

/// The faults that are left come sooner, are shorter, and strike fewer nodes.
fn weaker_faults(search: &mut Search<'_>) -> bool {
    let mut is_smaller = false;
    for place in 0..search.setup().faults.len() {
        for part in [2, 8] {
            is_smaller |= search.repeat(|setup| {
                let before = place.checked_sub(1).map_or(0, |before| setup.faults[before].at);
                let by = setup.faults[place].at.saturating_sub(before) / part;
                setup.faults[place..].iter_mut().for_each(|fault| fault.at = fault.at.saturating_sub(by));
            });
        }
        is_smaller |= search.repeat(|setup| setup.faults[place].duration /= 2);
        for node in 0..search.setup().nodes() {
            is_smaller |= search.try_change(|setup| spare(&mut setup.faults[place], node));
        }
    }
    is_smaller
}

/// Many faults only lead to a moment that chance reaches sooner in a small cluster. So all of them give way to frequent crashes, and late or
/// lost messages. The list of decisions later keeps a few of these.
fn only_chance(search: &mut Search<'_>) -> bool {
    if search.is_liveness() || search.setup().decisions.is_some() {
        return false;
    }
    let is_of_history = search.failure().is_of_history();
    let mut is_smaller = false;
    for (voters, crashes) in [(2, false), (2, true), (3, false), (3, true)] {
        is_smaller |= search.try_within(search.seeds.max(CHANCE_SEEDS), EVENTS_SHORT, |setup| {
            (setup.lives, setup.events, setup.skips_healing) = (1, EVENTS_SHORT, is_of_history);
            setup.load.clients = setup.load.clients.min(2);
            let timeout = setup.election_timeout;
            (setup.voters, setup.spares, setup.clock_ppm) = (voters, 0, vec![0; voters.into()]);
            (setup.faults, setup.priorities) = (Vec::new(), Vec::new());
            let network = &mut setup.network;
            (network.latency, network.jitter, network.spike) = (timeout / 64, timeout / 4, 4 * timeout);
            (network.loss_ppm, network.spike_ppm) = (2 * HARSH_PPM, 4 * HARSH_PPM);
            (setup.crash.action_ppm, setup.crash.down) = (if crashes { HARSH_PPM } else { 0 }, timeout / 4);
            (setup.crash.hot, setup.load.think) = (1, timeout);
            setup.load.timeout = setup.load.timeout.min(2 * timeout);
        });
    }
    is_smaller
}

/// Removes the last nodes of a kind, if there are so many. A fault that strikes only them moves to the nodes before them.
fn remove_nodes(setup: &mut Setup, count: u8, kind: fn(&mut Setup) -> &mut u8) {
    let Some(left) = kind(setup).checked_sub(count) else { return };
    *kind(setup) = left;
    setup.clock_ppm.truncate(setup.nodes().into());
    let nodes = (1u16 << setup.nodes()) - 1;
    setup.priorities.truncate(setup.nodes().into());
    for fault in &mut setup.faults {
        if let Some(Target::Nodes(mask)) = fault.what.target_mut() {
            *mask = if *mask & nodes == 0 { (*mask >> count) & nodes } else { *mask & nodes };
        }
        if let FaultKind::Partition { cut, .. } = &mut fault.what {
            cut.truncate(setup.clock_ppm.len());
            cut.iter_mut().for_each(|receivers| *receivers &= nodes);
        }
    }
    setup.faults.retain(|fault| !matches!(fault.what.target(), Some(Target::Nodes(0))));
}

/// A fault that strikes several nodes does not strike this one.
fn spare(fault: &mut Fault, node: u8) {
    if let Some(Target::Nodes(mask)) = fault.what.target_mut()
        && mask.count_ones() > 1
    {
        *mask &= !(1 << node);
    }
}

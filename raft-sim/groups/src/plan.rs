//! What a seed means in multi-Raft.

mod options;

use raft_sim_world::dice::Dice;
use raft_sim_world::plan::{GroupsDraft, Mode, StormFault, Walks, Wishes};
use raft_sim_world::steps::{Rate, Stage};
/// All bounds of time are multiples of it.
pub(crate) use raft_sim_world::world::ELECTION_TIMEOUT as TIMEOUT;

pub(crate) use self::options::options_of;

/// The longest padding of a command.
pub(crate) const PADDING_BYTES_MAX: u64 = 900;
/// The padding of the commands that fill a link in [`Stage::BusyFollower`].
pub(crate) const LONG_PADDING_BYTES: u64 = 20_000;
/// The clients of each group, unless the user gives a number; and those of the built-in service, which should never all be busy.
const CLIENTS: u32 = 48;
const CLIENTS_MAX: u32 = 1_000;
/// A storm of the usual length counts as this many events, which is the average of a `Check` with one group.
const USUAL_EVENTS: u64 = 27_000;
/// A shorter storm would end before the first groups have leaders.
const STORM_MIN: u64 = 2 * TIMEOUT;
/// A clock that keeps true time has this rate, in parts per million.
const TRUE_RATE: u64 = 1_000_000;

/// Each kind is on in one run of this many.
const KINDS: [(StormFault, u64); 15] = [
    (StormFault::Crash, 2),
    (StormFault::Interruption, 1),
    (StormFault::Interruption, 2),
    (StormFault::Blackout, 6),
    (StormFault::Machine, 2),
    (StormFault::FullDisk, 3),
    (StormFault::Threads, 2),
    (StormFault::Links, 2),
    (StormFault::Links, 2),
    (StormFault::State, 2),
    (StormFault::RefusedRead, 4),
    (StormFault::DamageAtRest, 2),
    (StormFault::DamageAtRest, 4),
    (StormFault::Damage, 3),
    (StormFault::Rollback, 5),
];

/// The stages that come after the histories were checked. A seed has at most one of them.
const BAD_DAYS: [Stage; 14] = [
    Stage::StartOnFullDisk,
    Stage::SnapshotOnFullDisk,
    Stage::WritesOnFullDisk,
    Stage::EmptyDisk,
    Stage::Growth,
    Stage::StuckFollower,
    Stage::SlowNode,
    Stage::Recovery,
    Stage::BusyFollower,
    Stage::FarDeadline,
    Stage::OtherState,
    Stage::NeedlessBootstrap,
    Stage::IdleDamage,
    Stage::OldCopy,
];

/// The stages that demand progress while their faults last. Only a seed without an overload or one of [`BAD_DAYS`] may have one.
const UNHEALED: [Stage; 3] = [Stage::RestartsOnFullDisks, Stage::PartialPartition, Stage::TwoFaults];

/// The plan of a seed for a user's state machine. The two sizes are those of its longest command, and of its state at the end of a run.
#[must_use]
pub fn draft(seed: u64, wishes: &Wishes, command_bytes: u64, state_bytes: u64) -> GroupsDraft {
    let dice = &mut Dice(seed).split();
    let mut settings = options::draw(dice, command_bytes, state_bytes);
    let nodes = wishes.voters.unwrap_or(dice.pick(&[3, 3, 4, 4, 5]));
    let groups = if dice.one_in(32) { 24 + dice.place(25) } else { 3 + dice.place(10) };
    let (has_faults, has_all) = (wishes.mode != Some(Mode::Control), wishes.mode == Some(Mode::Everything));
    let mut is_on = |runs| has_faults && (dice.one_in(runs) || has_all);
    let faults = KINDS.into_iter().filter(|(_, runs)| is_on(*runs)).map(|(kind, _)| kind).collect();
    let (has_rate, has_drift) = (is_on(4), is_on(3));
    let drift = if has_drift { dice.pick(&[100, 10_000, 100_000]) } else { 0 };
    let clock_rates = vec![TRUE_RATE + drift; nodes.into()];
    // The fastest clock may be this much faster than the slowest one.
    let spread = (2 * drift * TRUE_RATE).div_ceil(TRUE_RATE - drift).max(1_000);
    settings.lease_drift_ppm = dice.one_in(4).then_some(spread as u32);
    let datagram = settings.datagram_bytes_max as u64;
    let least =
        (4_000 * groups as u64).max(50 * datagram.max(settings.command_bytes_max)).max(10 * state_bytes);
    let rate =
        Rate { bytes_per_second: least * dice.pick(&[1, 4]), queue_bytes: datagram * dice.pick(&[1, 4]) };
    let storm = ((10 + dice.below(20)) * TIMEOUT).saturating_mul(wishes.events.unwrap_or(USUAL_EVENTS));
    let stages = [Stage::Lasting, Stage::Rest, Stage::Outage, Stage::PowerLoss];
    GroupsDraft {
        seed,
        groups,
        clients: wishes.clients.unwrap_or(CLIENTS),
        clock_rates,
        storm: (storm / USUAL_EVENTS).max(STORM_MIN),
        faults,
        pace: dice.pick(&[4, 8, 16]),
        stages: stages.into_iter().filter(|stage| has_faults || *stage == Stage::Rest).collect(),
        has_operator: has_faults,
        has_sessions: false,
        has_services: false,
        applies_in_place: false,
        delay: dice.pick(&[200, 2_000, 10_000]),
        sync: dice.pick(&[200, 2_000, 8_000]),
        rate: has_rate.then_some(rate),
        settings,
    }
}

/// The plan of a seed for the built-in service. Only that has sessions and `Services`, and the stages that test nothing but raft-groups itself.
#[must_use]
pub fn built_in(seed: u64) -> GroupsDraft {
    let mut plan = draft(seed, &Wishes { clients: Some(CLIENTS_MAX), ..Wishes::default() }, 0, 0);
    let dice = &mut Dice(!seed).split();
    plan.has_sessions = dice.one_in(3);
    if dice.one_in(32) {
        plan.stages.push(Stage::Overload);
        options::fit_to_overload(&mut plan.settings);
    }
    // After an overload, the links are too narrow for anything else.
    let has_bad_day = dice.one_in(2) && !plan.stages.contains(&Stage::Overload);
    plan.stages.extend(has_bad_day.then(|| dice.pick(&BAD_DAYS)));
    if plan.stages.contains(&Stage::BusyFollower) {
        options::fit_to_long_commands(&mut plan.settings);
    }
    plan.settings.scrub_pause =
        (dice.one_in(4) || plan.stages.contains(&Stage::IdleDamage)).then_some(2 * TIMEOUT);
    (plan.has_services, plan.applies_in_place) = (dice.one_in(2), dice.one_in(2));
    plan.faults.extend(dice.one_in(4).then_some(StormFault::BadSector));
    plan.faults.extend(dice.one_in(4).then_some(StormFault::FileCopy));
    if !has_bad_day && !plan.stages.contains(&Stage::Overload) {
        let [restarts, partition, pair] = UNHEALED.map(Some);
        // Only five nodes keep a majority beside two faulty ones.
        let spare = pair.filter(|_| plan.clock_rates.len() == 5);
        plan.stages.extend(dice.pick(&[restarts, partition, partition, pair, spare, spare]));
    }
    plan
}

/// Checks the options of the nodes in a plan that somebody may have edited.
///
/// # Errors
/// Names the option that no node would start with.
pub fn validate(plan: &Walks) -> Result<(), String> {
    let mut setups = plan.walks.iter().flat_map(|walk| &walk.groups);
    setups
        .try_for_each(|it| options_of(&it.options).validate())
        .map_err(|error| format!("in `options`: {error}"))
}

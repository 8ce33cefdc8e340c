//! Converts the plans that the releases 0.1 wrote. Those of the presets `lasting` and `groups` are read as drafts.
//!
//! Any other file has the version 1 or 2. It has the settings, the load and a list of timed faults for one cluster. If it has `deployment.walk`, the run was only
//! that walk. A `Hunt` wrote the same keys, but left most of them at their defaults.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::Value;

use super::{GroupsDraft, LastingDraft, Walks};
use crate::dice::Dice;
use crate::steps::{Move, Place, STEPS_MAX, Step, Timing, VOTERS_MAX, Walk};

const CONVERTED: &str = "This plan is from an earlier release. It was converted to a timed walk, so its run is not the saved one.";
/// The clients send this many operations after each fault.
const CALLS: u64 = 4;

/// A plan of an earlier release, and what it means today.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Early {
    /// The file as it was saved.
    pub(super) keys: Value,
    pub(super) walks: Walks,
    /// What `walks` does not keep of the file, in sentences.
    pub(super) notes: Vec<String>,
}

/// The keys without which a file is no plan.
#[derive(Deserialize)]
#[serde(expecting = "a plan")]
struct Required {
    seed: u64,
    voters: u8,
    load: Load,
    faults: Vec<Fault>,
}

#[derive(Deserialize)]
struct Load {
    clients: u32,
}

#[derive(Deserialize)]
struct Fault {
    at: u64,
    #[serde(default)]
    duration: u64,
    /// The name of its kind, or an object that has this name as its only key.
    what: Value,
}

impl Early {
    pub(super) fn convert(keys: Value) -> serde_json::Result<Early> {
        let convert = match (keys.get("tasks"), keys.get("groups")) {
            (Some(_), _) => LastingDraft::convert,
            (None, Some(_)) => GroupsDraft::convert,
            (None, None) => return Early::of_short_faults(keys),
        };
        let mut notes = vec![CONVERTED.to_owned()];
        let mut respelled = keys.clone();
        respelled.as_object_mut().map(|keys| keys.remove("again"));
        respell(&mut respelled, false);
        Ok(Early { walks: convert(respelled, &mut notes)?, keys, notes })
    }

    fn of_short_faults(keys: Value) -> serde_json::Result<Early> {
        let Required { seed, voters, load, mut faults } = Required::deserialize(&keys)?;
        let (deployment, mut notes) = (&keys["deployment"], Vec::new());
        let walk = if deployment["walk"].is_null() {
            notes.push(CONVERTED.to_owned());
            faults.extend(Option::<Vec<Fault>>::deserialize(&deployment["faults"])?.into_iter().flatten());
            let mut dice = Dice(seed).split();
            let steps = steps_of(&faults, &mut dice, &mut notes);
            let is_of_store = steps.iter().all(|step| step.what.suits_applications());
            if !is_of_store {
                notes.push("Some of its faults need the ledger. `cargo sim` therefore runs that state machine, which has no history, and a `Check` skips those faults.".to_owned());
            }
            if voters > VOTERS_MAX {
                notes.push(format!("It has {VOTERS_MAX} voters instead of {voters}."));
            }
            let timing = timing_of(&keys, &mut notes);
            notes.push(
                "Its settings, its load, and its rates of random crashes and message loss were not kept."
                    .to_owned(),
            );
            notes.push("Each fault became the nearest step, in its order but without its time and its nodes. Its spare nodes, its further `lives` and the faults of its final stages were not kept.".to_owned());
            notes.extend(keys["decisions"].is_object().then(|| "Its `decisions` were not kept.".to_owned()));
            Walk { is_of_store, ..Walk::timed(dice.split(), voters.min(VOTERS_MAX), timing, steps) }
        } else {
            notes.push("This plan is from an earlier release. It keeps its steps, but their `dice` may now lead to another run.".to_owned());
            Walk::deserialize(&deployment["walk"])?
        };
        let scale = keys["scale"].as_u64().unwrap_or(1);
        Ok(Early { walks: Walks { seed, clients: load.clients, scale, walks: vec![walk] }, keys, notes })
    }
}

/// Turns the names of variants from `disk-full` into `DiskFull`. Each string is such a name, and so is each key inside `what` and
/// `target`.
fn respell(value: &mut Value, has_names_as_keys: bool) {
    let respelled = |name: &str| -> String {
        let capital = |word: &str| {
            word.char_indices()
                .map(|(at, it)| if at == 0 { it.to_ascii_uppercase() } else { it })
                .collect::<String>()
        };
        name.split('-').map(capital).collect()
    };
    match value {
        Value::String(name) => *name = respelled(name),
        Value::Array(items) => items.iter_mut().for_each(|item| respell(item, has_names_as_keys)),
        Value::Object(fields) => {
            for (key, mut field) in std::mem::take(fields) {
                respell(&mut field, has_names_as_keys || key == "what" || key == "target");
                fields.insert(if has_names_as_keys { respelled(&key) } else { key }, field);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The speeds of the network, the disks and the state machines.
fn timing_of(keys: &Value, notes: &mut Vec<String>) -> Timing {
    let number = |pointer: &str| keys.pointer(pointer).and_then(Value::as_u64).unwrap_or(0);
    // The rate 0 meant no limit. The other rates include the scale, which a walk applies by itself.
    let rate = |pointer, unlimited| match number(pointer) {
        0 => unlimited,
        rate => rate / number("/scale").max(1),
    };
    let drifts = keys["clock_ppm"].as_array().into_iter().flatten().filter_map(Value::as_i64);
    let saved = Timing {
        latency_us: number("/network/latency").saturating_add(number("/deployment/distance")),
        jitter_us: number("/network/jitter"),
        bytes_per_second: rate("/network/bytes_per_second", Timing::fast().bytes_per_second),
        sync_us: number("/disk/sync_latency").saturating_add(number("/disk/sync_steady")),
        disk_bytes_per_second: rate("/disk/bytes_per_second", Timing::fast().disk_bytes_per_second),
        drift_ppm: drifts.map(i64::unsigned_abs).max().unwrap_or(0),
        ..Timing::fast()
    };
    let timing = Timing {
        latency_us: saved.latency_us.min(Timing::LATENCY_US_MAX),
        jitter_us: saved.jitter_us.min(Timing::LATENCY_US_MAX),
        bytes_per_second: saved.bytes_per_second.max(Timing::BYTES_PER_SECOND_MIN),
        sync_us: saved.sync_us.min(Timing::JOB_US_MAX),
        disk_bytes_per_second: saved.disk_bytes_per_second.max(Timing::BYTES_PER_SECOND_MIN),
        drift_ppm: saved.drift_ppm.min(Timing::DRIFT_PPM_MAX),
        ..saved
    };
    if timing != saved {
        notes.push(
            "Its network or its disks are faster than in the file, because a walk has fixed timeouts."
                .to_owned(),
        );
    }
    if number("/deployment/far") > 0 {
        notes.push("Its distant nodes are as near as the others.".to_owned());
    }
    timing
}

/// The faults in their order, with operations and time between them. A calm before and a checkup after them let the cluster serve.
fn steps_of(faults: &[Fault], dice: &mut Dice, notes: &mut Vec<String>) -> Vec<Step> {
    let (mut timed, mut lost) = (Vec::new(), BTreeSet::new());
    for Fault { at, duration, what } in faults {
        let (name, detail) = match what.as_object().and_then(|kind| kind.iter().next()) {
            Some((name, detail)) => (name.as_str(), detail),
            None => (what.as_str().unwrap_or_default(), &Value::Null),
        };
        let Some((begin, end)) = moves_of(name) else {
            lost.insert(format!("`{name}`"));
            continue;
        };
        let names_node = [detail, &detail[0]].iter().any(|target| target.get("nodes").is_some())
            || detail["cut"].as_array().is_some_and(|cut| !cut.is_empty());
        let place = if names_node { Place::Any } else { Place::Leader };
        timed.push((*at, begin, place));
        timed.extend(end.map(|end| (at.saturating_add(*duration), end, place)));
    }
    if !lost.is_empty() {
        notes.push(format!(
            "These faults have no step, and were left out: {}.",
            Vec::from_iter(lost).join(", ")
        ));
    }
    timed.sort_by_key(|(at, ..)| *at);
    const FRAME: usize = 3;
    if timed.len() > STEPS_MAX - FRAME {
        notes.push(format!("Its last faults were left out, because a walk has at most {STEPS_MAX} steps."));
        timed.truncate(STEPS_MAX - FRAME);
    }
    // The steps between the faults get the room that is left.
    let every = (2 * timed.len()).div_ceil((STEPS_MAX - FRAME - timed.len()).max(1)).max(1);
    let mut moves = vec![(Move::Calm, Place::Any), (Move::Call, Place::Leader)];
    for (number, (_, what, at)) in (1_usize..).zip(timed) {
        moves.push((what, at));
        if number.is_multiple_of(every) {
            moves.extend([(Move::Call, Place::Any), (Move::Wait, Place::Any)]);
        }
    }
    moves.push((Move::Checkup, Place::Any));
    let step =
        |(what, at)| Step { times: if what == Move::Call { CALLS } else { 1 }, ..Step::new(what, at, dice) };
    moves.into_iter().map(step).collect()
}

/// The nearest step for a kind of fault, and the step that ends that fault.
fn moves_of(name: &str) -> Option<(Move, Option<Move>)> {
    let once = match name {
        "partition" | "overtake" | "stale_leader" => return Some((Move::Isolate, Some(Move::Mend))),
        "tails" | "cut_off_change" => return Some((Move::Strand, Some(Move::Mend))),
        "clog" | "hold" => return Some((Move::CutLink, Some(Move::Mend))),
        "disk_full" | "disk_low" => return Some((Move::DiskLow, Some(Move::DiskLow))),
        "set_back" => return Some((Move::CopyDisk, Some(Move::RollBack))),
        "kill" => Move::Kill,
        "power_loss" | "kill_then_power_loss" => Move::PowerLoss,
        "cluster_power_loss" => Move::Blackout,
        "pause" | "slow" | "disk_stall" => Move::Pause,
        "clock_jump" => Move::ClockAhead,
        "clock_back" => Move::ClockBack,
        "sync_error" | "write_error" => Move::FailWrite,
        "read_errors" => Move::FailRead,
        "rot" => Move::Decay,
        "rot_unnoticed" => Move::Rot,
        "snapshot" => Move::Snapshot,
        "state_damage" => Move::DamageState,
        "old_answers" => Move::Echo,
        "change" | "retire" => Move::Members,
        "cancel_change" => Move::Cancel,
        "transfer" | "step_down" => Move::Transfer,
        "wipe" => Move::Wipe,
        "leader_gone" => Move::Depose,
        "lower_bounds" => Move::Limits,
        "upgrade" | "downgrade" => Move::Level,
        "losses" => Move::Weather,
        "reset_links" => Move::Link,
        "found_anew" => Move::Refound,
        _ => return None,
    };
    Some((once, None))
}

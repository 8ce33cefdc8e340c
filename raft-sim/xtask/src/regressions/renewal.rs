//! The search for a replacement of a plan that no longer catches its bug.
//!
//! Three quarters of the time go to variants of the plan, which keep its steps. The rest goes to ordinary seeds.

// The clock only limits the search; no run reads it.
#![allow(clippy::disallowed_types)]

use std::path::PathBuf;
use std::time::{Duration, Instant};

use raft_sim_cli::shared::{Output, out, preset_name, read};
use raft_sim_world::Plan;
use raft_sim_world::dice::Dice;
use serde_json::{Value, json};

use super::records::Record;
use crate::catalogue::Simulator;
use crate::checkout::in_bugs;
use crate::hunt::{ENDLESS, Hunter};
use crate::process::printed;
use crate::workspace::Planted;

/// A short walk takes less time than the start of a process, so this many variants of it run as one plan.
const BATCH: u64 = 64;

/// Overwrites the plan of a record with one that catches the bug, and returns the violated rule. Shrinking may add a quarter to `time`.
pub(super) fn renew(
    record: &Record,
    planted: &Planted<'_>,
    hunter: &Hunter<'_>,
    time: Duration,
) -> Result<Option<String>, String> {
    let (simulator, path, began) = (record.simulator(), in_bugs(&record.run()), Instant::now());
    let (plan, name) = (json!(Plan::parse(&path, &read(&path)?)?.walks()), record.plan.replace('/', "-"));
    let catch = |run: &str| -> Result<Option<String>, String> {
        let catch = hunter.first_catch(planted, simulator, &[run.to_owned()])?;
        Ok(catch.map(|catch| catch.rule).filter(|rule| rule != ENDLESS))
    };
    // The hunter remembers the control's verdict on each run, so each file needs a name of its own.
    let file = |kind: &str, number: u64| planted.file(&format!("{kind}-{number}-{name}"));
    let replace_by = |run: &str, shrunk: PathBuf| -> Result<Option<String>, String> {
        if catch(run)?.is_none() {
            return Ok(None);
        }
        let limit = format!("--for={}s", time.as_secs().div_ceil(4));
        let mut shrink = planted.program(simulator.program());
        shrink.args(["--preset", &preset_name(simulator.preset())]);
        printed(shrink.args(["shrink", run, &limit, "--out"]).arg(&shrunk))?;
        let Some(rule) = catch(&shrunk.to_string_lossy())? else { return Ok(None) };
        Output::at(&path)?.write(&read(&shrunk)?)?;
        out!("renewed {} after {} s", record.plan, began.elapsed().as_secs());
        Ok(Some(rule))
    };
    let batch = if simulator == Simulator::Sim { BATCH } else { 1 };
    for first in (0..).step_by(batch as usize).take_while(|_| began.elapsed() < time * 3 / 4) {
        let (mut variants, candidate) = (plan.clone(), file("variants", first));
        variants["walks"] = (first..first + batch).map(|number| variant(&plan["walks"][0], number)).collect();
        Output::at(&candidate)?.write(&variants.to_string())?;
        let rule = replace_by(&candidate.to_string_lossy(), file("shrunk-variant", first))?;
        // A file that stays only takes space.
        let _ = std::fs::remove_file(candidate);
        if rule.is_some() {
            return Ok(rule);
        }
    }
    for seed in (0..).take_while(|_| began.elapsed() < time) {
        if let Some(rule) = replace_by(&seed.to_string(), file("shrunk-seed", seed))? {
            return Ok(Some(rule));
        }
    }
    Ok(None)
}

/// The walk gets other dice in some or all of its steps, and sometimes other limits on their inputs or other settings.
fn variant(walk: &Value, number: u64) -> Value {
    let (mut walk, mut dice) = (walk.clone(), Dice(number).split());
    let rarity = 1 << dice.below(4);
    for step in walk["steps"].as_array_mut().into_iter().flatten() {
        if dice.one_in(rarity) {
            step["dice"] = dice.split().0.into();
            if let Some(inputs) = step["inputs"].as_u64().filter(|_| dice.one_in(4)) {
                step["inputs"] = dice.below(2 * inputs + 2).into();
            }
        }
    }
    if dice.one_in(4) {
        walk["settings"] = dice.split().0.into();
    }
    walk
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_variants_of_a_walk_keep_its_steps_and_mostly_its_settings() {
        let steps = [json!({"what": "Calm", "dice": 1}), json!({"what": "Depose", "dice": 1})];
        let walk = json!({"settings": 1, "steps": steps});
        let count = |pointer: &str| {
            let pointer = format!("/{pointer}");
            (0..100).filter(|it| variant(&walk, *it).pointer(&pointer) == walk.pointer(&pointer)).count()
        };
        assert_eq!([count("steps/0/what"), count("steps/1/what")], [100; 2]);
        assert!((30..70).contains(&count("steps/1/dice")));
        assert!((60..90).contains(&count("settings")));
    }
}

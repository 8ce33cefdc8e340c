//! The search for a replacement of a plan that no longer catches its bug.
//!
//! Three quarters of the time go to variants of the plan, which keep its steps. The rest goes to ordinary seeds.

// The clock only limits the search; no run reads it.
#![allow(clippy::disallowed_types)]

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, Output, out, read};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::Plan;
use raft_sim_world::dice::Dice;
use raft_sim_world::run::{RunOptions, run_plan};
use serde_json::Value;

use super::records::{Record, in_checkout};
use crate::catalogue::Simulator;
use crate::hunt::{ENDLESS, Hunter, Outcome, outcome};
use crate::process::printed;
use crate::watchdog::{End, watch};
use crate::workspace::{Planted, Program};

/// Ends a `vary` whose parent has died.
const VARIANTS_MAX: u64 = 10_000_000;

/// The plan to vary, and the number of the first variant.
#[derive(Args, Clone, Debug)]
pub(crate) struct VaryArguments {
    file: PathBuf,
    from: u64,
}

/// Overwrites the plan of a record with one that catches the bug, and returns the violated rule. Shrinking may add a quarter to `time`.
pub(super) fn renew(
    record: &Record,
    planted: &Planted<'_>,
    hunter: &Hunter<'_>,
    time: Duration,
) -> Result<Option<String>, String> {
    let (simulator, path, began) = (record.simulator(), in_checkout(&record.run()), Instant::now());
    let (plan, name) = (read_json(&path)?, record.plan.replace('/', "-"));
    let catch = |run: &str| -> Result<Option<String>, String> {
        let Outcome::Failed(catch) = outcome(planted, simulator, run)? else { return Ok(None) };
        Ok((catch.rule != ENDLESS && hunter.passes(simulator, run)?).then_some(catch.rule))
    };
    // The hunter remembers the control's verdict on each run, so each file needs a name of its own.
    let file = |kind: &str, number: u64| planted.file(&format!("{kind}-{number}-{name}"));
    let replace_by = |run: &str, shrunk: PathBuf| -> Result<Option<String>, String> {
        if catch(run)?.is_none() {
            return Ok(None);
        }
        let limit = format!("--for={}s", time.as_secs().div_ceil(4));
        printed(planted.program(simulator.program()).args(["shrink", run, &limit, "--out"]).arg(&shrunk))?;
        let Some(rule) = catch(&shrunk.to_string_lossy())? else { return Ok(None) };
        Output::at(&path)?.write(&read(&shrunk)?)?;
        out!("renewed {} after {} s", record.plan, began.elapsed().as_secs());
        Ok(Some(rule))
    };
    let mut number = 0;
    while let Some(left) = (time * 3 / 4).checked_sub(began.elapsed()) {
        if simulator == Simulator::Sim {
            // A walk takes less time than the start of a process, so one process skips all variants that pass.
            let mut vary = planted.program(Program::Xtask);
            vary.arg("vary").arg(&path).arg(number.to_string());
            let End::Found(failing) = watch(&vary, left, |line| line.parse().ok())? else { break };
            number = failing;
        }
        let candidate = file("variant", number);
        Output::at(&candidate)?.write(&variant(&plan, number).to_string())?;
        if let Some(rule) = replace_by(&candidate.to_string_lossy(), file("shrunk-variant", number))? {
            return Ok(Some(rule));
        }
        number += 1;
    }
    for seed in (0..).take_while(|_| began.elapsed() < time) {
        if let Some(rule) = replace_by(&seed.to_string(), file("shrunk-seed", seed))? {
            return Ok(Some(rule));
        }
    }
    Ok(None)
}

/// The hidden command `vary`: prints the number of the next variant that violates a rule.
pub(crate) fn vary(VaryArguments { file, from }: &VaryArguments) -> Result<u8, String> {
    let plan = read_json(file)?;
    for number in *from..VARIANTS_MAX {
        let variant = Plan::parse(file, &variant(&plan, number).to_string())?;
        if run_plan(&variant, &RunOptions::default()).failure.is_some_and(|it| it.kind != FailureKind::Panic)
        {
            out!("{number}");
            break;
        }
    }
    Ok(EXIT_OK)
}

fn read_json(file: &Path) -> Result<Value, String> {
    serde_json::to_value(Plan::parse(file, &read(file)?)?.walks()).map_err(|error| error.to_string())
}

/// The first walk gets other dice in some or all of its steps, and sometimes other limits on their inputs or other settings.
fn variant(plan: &Value, number: u64) -> Value {
    let (mut plan, mut dice) = (plan.clone(), Dice(number).split());
    let (walk, rarity) = (&mut plan["walks"][0], 1 << dice.below(4));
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
    plan
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_variants_of_a_walk_keep_its_steps_and_mostly_its_settings() {
        let steps = [json!({"what": "Calm", "dice": 1}), json!({"what": "Depose", "dice": 1})];
        let plan = json!({"walks": [{"settings": 1, "steps": steps}]});
        let count = |pointer: &str| {
            let pointer = format!("/walks/0/{pointer}");
            (0..100).filter(|it| variant(&plan, *it).pointer(&pointer) == plan.pointer(&pointer)).count()
        };
        assert_eq!([count("steps/0/what"), count("steps/1/what")], [100; 2]);
        assert!((30..70).contains(&count("steps/1/dice")));
        assert!((60..90).contains(&count("settings")));
    }
}

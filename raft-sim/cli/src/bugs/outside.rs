//! Looks for planted bugs in the world of lasting faults, or in that of many groups. Each bug gets one hunt.
//!
//! The faults of these simulations were developed with the bugs in view, and several combinations and stages were written for one
//! bug each. So the results say nothing about unknown defects. A07, A11 and A17 need circumstances that seeds rarely draw, and have
//! plans in `bugs/regressions/outside`: `leader-with-a-narrow-disk`, `removal-of-the-leader-between-two-voters` and
//! `feed-beside-repeated-commands`. Seeds may miss A13 too.

use super::catalogue::Bug;
use super::simulator::verdict;
use super::{SEEDS_MEDIAN_MAX, plant_all};
use crate::out;
use crate::workspace::{Build, Planted};

/// Whether no rule of `run` is expected to catch a bug.
pub(super) fn is_needed_for(bug: &Bug) -> bool {
    matches!(&bug.expected[..], [rule, ..] if ["availability", "feed", "freshness", "learner", "settled", "succession"].contains(&rule.as_str()))
}

/// Returns whether all were caught.
pub(super) fn hunt_all(build: Build<'_>, bugs: &[Bug]) -> Result<bool, String> {
    let (control, mut all_caught) = (build.control(), true);
    plant_all(build, bugs, |bug, planted| {
        let caught = first_catch(planted, &control)?;
        all_caught &= caught.is_some();
        let verdict = caught.unwrap_or_else(|| format!("NOT CAUGHT in {SEEDS_MEDIAN_MAX} seeds"));
        out!("{:<6} {}\n       {verdict}", bug.name, bug.title);
        Ok(())
    })?;
    Ok(all_caught)
}

/// The line of the first seed that fails only with the bug.
fn first_catch(planted: &Planted<'_>, control: &Planted<'_>) -> Result<Option<String>, String> {
    let mut from = 0;
    while from < SEEDS_MEDIAN_MAX {
        let seeds = format!("{from}..{SEEDS_MEDIAN_MAX}");
        let text = verdict(planted.simulator().args(["run", "--until-caught", "--seeds", &seeds]))?;
        let seed_of = |line: &str| line.strip_prefix("seed ")?.split_once(" fails ")?.0.parse::<u64>().ok();
        let Some((seed, line)) = text.lines().filter_map(|line| Some((seed_of(line)?, line))).min() else {
            break;
        };
        if control.passes(seed.to_string())? {
            return Ok(Some(line.to_owned()));
        }
        from = seed + 1;
    }
    Ok(None)
}

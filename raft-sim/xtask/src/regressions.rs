//! `regressions`: checks that each regression plan fails with the planted bug that is recorded for it, and passes without that bug.
//!
//! The tests only demand that a plan passes. It also passes once a change to the simulator has altered its run so much that it no longer
//! reaches its defect.

pub(crate) mod records;
pub(crate) mod renewal;

use std::num::NonZeroUsize;
use std::sync::Mutex;
use std::time::Duration;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, out, parse_duration};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::seeds::cores;

use crate::catalogue::{Catalogue, Simulator};
use crate::hunt::{Hunter, Outcome, outcome};
use crate::workspace::{Planted, Program, Rejected, Workspace};
use records::{Record, Records};

/// Which plans to check or renew.
#[derive(Args, Clone, Debug)]
pub(crate) struct RegressionsArguments {
    /// Plans by file name, by bug, or by simulator: sim, outside, groups [default: all]
    #[arg(value_name = "PLAN|BUG|SIMULATOR")]
    names: Vec<String>,
    /// Overwrite each plan that no longer catches its bug with a shrunk variant that does
    #[arg(long)]
    renew: bool,
    /// Search this long for each new plan: 90s, 10m
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME", default_value = "1m", requires = "renew")]
    time: Duration,
    /// Number of plans to process in parallel [default: the number of cores]
    #[arg(long, value_name = "N")]
    jobs: Option<NonZeroUsize>,
}

pub(crate) fn main(arguments: &RegressionsArguments) -> Result<u8, String> {
    let catalogue = Catalogue::of_checkout()?;
    let records = Records::of_checkout(&catalogue)?;
    let selected = records.select(&arguments.names)?;
    let (mut due, mut wanted) = (Vec::new(), Vec::new());
    for record in &selected {
        let Some(bug) = &record.bug else { continue };
        let mut programs = vec![record.simulator().program()];
        programs.extend((arguments.renew && record.simulator() == Simulator::Sim).then_some(Program::Xtask));
        wanted.push((catalogue.select(std::slice::from_ref(bug))?[0].number, programs));
        due.push((record, bug));
    }
    if due.is_empty() {
        return Err("none of these plans has a bug, so nothing would be checked".to_owned());
    }
    let workspace = Workspace::new("bugs")?;
    let programs: Vec<_> = wanted.iter().flat_map(|(_, programs)| programs.clone()).collect();
    let build = catalogue.build(&workspace, &programs)?;
    let (hunter, progress) = (Hunter::new(build.control()), Mutex::new((records, 0)));
    build.for_each(&wanted, arguments.jobs.map_or_else(cores, NonZeroUsize::get), &|place, planted| {
        let (record, bug) = due[place];
        let verdict = match planted {
            Ok(planted) => arguments.examine(record, planted, &hunter)?,
            Err(Rejected(reason)) => Err(format!("cannot be planted: {}", reason.trim_end())),
        };
        let (records, failed) = &mut *progress.lock().expect("no hunt panics");
        match verdict {
            Ok(rule) => {
                out!("{}\t{bug}\t{rule}", record.plan);
                records.set_rule(&record.plan, rule)?;
            }
            Err(problem) => {
                out!("FAILED {}, {bug}: {problem}", record.plan);
                *failed += 1;
            }
        }
        Ok(())
    })?;
    let (_, failed) = progress.into_inner().expect("no hunt panics");
    let (all, without_bug) = (due.len(), selected.len() - due.len());
    out!("{} of {all} plans catch their bug; {without_bug} more have none", all - failed);
    Ok(if failed == 0 { EXIT_OK } else { FailureKind::Gate.exit_code() })
}

impl RegressionsArguments {
    /// The rule by which a plan catches its bug, or why it does not.
    fn examine(
        &self,
        record: &Record,
        planted: &Planted<'_>,
        hunter: &Hunter<'_>,
    ) -> Result<Result<String, String>, String> {
        let (simulator, run) = (record.simulator(), record.run());
        let problem = match outcome(planted, simulator, &run)? {
            Outcome::Failed(catch) if hunter.passes(simulator, &run)? => return Ok(Ok(catch.rule)),
            Outcome::Failed(_) => "the plan also fails without the bug",
            Outcome::Crashed => "the plan panics, which is no catch",
            Outcome::Passed => "the plan passes with the bug",
        };
        if !self.renew {
            return Ok(Err(format!("{problem}; try --renew")));
        }
        let rule = renewal::renew(record, planted, hunter, self.time)?;
        Ok(rule.ok_or_else(|| format!("{problem}, and no replacement was found; try a longer --for")))
    }
}

//! `regressions`: checks that each regression plan fails with the planted bug that is recorded for it, and passes without that bug.
//!
//! The tests only demand that a plan passes. It also passes once a change to the simulator has altered its run so much that it no longer
//! reaches its defect.

pub(crate) mod records;
mod renewal;

use std::num::NonZeroUsize;
use std::sync::Mutex;
use std::time::Duration;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, out, parse_duration};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::seeds::cores;

use crate::catalogue::Catalogue;
use crate::hunt::{Hunter, Outcome, outcome};
use crate::workspace::{Planted, Workspace};
use records::{Record, Records};

/// Which plans to check or renew.
#[derive(Args, Clone, Debug)]
pub(crate) struct RegressionsArguments {
    /// Plans by file name, by bug, or by simulator: sim, lasting, groups [default: all]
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
    let due = Vec::from_iter(
        selected.iter().filter_map(|record| Some((record, catalogue.named(&record.bug).ok()?))),
    );
    if due.is_empty() {
        return Err("none of these plans has a bug, so nothing would be checked".to_owned());
    }
    let workspace = Workspace::new("bugs")?;
    let wanted = Vec::from_iter(due.iter().map(|(record, bug)| (bug.number, record.simulator().program())));
    let build = catalogue.build(&workspace, &wanted)?;
    let (hunter, records) = (Hunter::new(build.control()), Mutex::new(records));
    let catches =
        build.map(&wanted, arguments.jobs.map_or_else(cores, NonZeroUsize::get), &|place, planted| {
            let (record @ Record { plan, bug }, _) = due[place];
            let verdict = match planted {
                Ok(planted) => arguments.examine(record, planted, &hunter)?,
                Err(reason) => Err(format!("cannot be planted: {reason}")),
            };
            match &verdict {
                Ok(rule) => {
                    out!("{plan}\t{bug}\t{rule}");
                    records.lock().expect("no hunt panics").set_rule(record, rule)?;
                }
                Err(problem) => out!("FAILED {plan}, {bug}: {problem}"),
            }
            Ok(verdict.is_ok())
        })?;
    let (caught, all) = (catches.iter().filter(|is_caught| **is_caught).count(), due.len());
    out!("{caught} of {all} plans catch their bug; {} more have none", selected.len() - all);
    Ok(if caught == all { EXIT_OK } else { FailureKind::Gate.exit_code() })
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

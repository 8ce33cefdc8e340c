//! `diff`: the first thing that two runs do differently.

use clap::Args;
use raft_sim_world::run::RunReport;

use super::{EXIT_OK, Presets, out};

/// The runs to compare.
#[derive(Args, Clone, Debug)]
pub(crate) struct DiffArguments {
    /// A seed, or a plan file; a seed that is compared with a file has the preset of that file
    #[arg(value_name = "SEED|FILE")]
    one: String,
    /// The seed or plan file to compare it with
    #[arg(value_name = "SEED|FILE")]
    other: String,
}

/// How many lines are printed before the runs part, and after.
const LINES: (usize, usize) = (8, 12);
/// The exit code when the runs differ, as that of the program `diff`.
const EXIT_DIFFERENT: u8 = 1;

pub(crate) fn main(presets: &Presets, arguments: &DiffArguments) -> Result<u8, String> {
    let is_seed = arguments.one.parse::<u64>().is_ok();
    let (first, second) =
        if is_seed { (&arguments.other, &arguments.one) } else { (&arguments.one, &arguments.other) };
    // A file runs first, so that a seed can run in its preset.
    let first = presets.trace(first)?;
    let second = Presets { chosen: first.trace.world.kind, ..presets.clone() }.trace(second)?;
    let (one, other) = if is_seed { (second, first) } else { (first, second) };
    let pairs = one.trace.records.iter().zip(&other.trace.records);
    let same = pairs.take_while(|(one, other)| one == other).count();
    if same == one.trace.records.len() && same == other.trace.records.len() {
        out!("the runs are the same, event by event");
        return Ok(EXIT_OK);
    }
    if same == 0 {
        out!("the runs differ from the beginning on");
    } else {
        out!("the same for {same} lines, which end with");
        print(&one, same.saturating_sub(LINES.0), same);
    }
    out!("\n{}:", arguments.one);
    print(&one, same, same + LINES.1);
    out!("\n{}:", arguments.other);
    print(&other, same, same + LINES.1);
    Ok(EXIT_DIFFERENT)
}

fn print(report: &RunReport, from: usize, to: usize) {
    let records = &report.trace.records;
    for record in &records[from.min(records.len())..to.min(records.len())] {
        out!("{}", report.trace.line(record));
    }
}

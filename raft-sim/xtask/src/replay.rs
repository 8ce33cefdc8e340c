//! `replay`: shows a counterexample that `explore` wrote.

use std::path::PathBuf;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, Output, check_distinct, out};
use raft_sim_explore::explore::Path;
use raft_sim_inspect::page;
use raft_sim_inspect::story::Story;
use raft_sim_world::text_file;

/// The counterexample, and the output.
#[derive(Args, Clone, Debug)]
pub(crate) struct ReplayArguments {
    /// The file that `explore` wrote
    file: PathBuf,
    /// Write a page that shows the steps
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
}

pub(crate) fn main(ReplayArguments { file, html }: &ReplayArguments) -> Result<u8, String> {
    check_distinct([Some(&**file), html.as_deref()])?;
    let text = text_file::read(file).map_err(|error| format!("can't read {}: {error}", file.display()))?;
    let path: Path = text_file::parse(file, &text, "a file of steps")?;
    let report = path.replay().map_err(|error| format!("{}: {error}", file.display()))?;
    if let Some(html) = html {
        Output::at(html)?.write(&page::of_run(&report))?;
    }
    report.trace.records.iter().for_each(|record| out!("{}", report.trace.line(record)));
    out!("\n{}", report.headline());
    out!("{}", Story::of(&report).map_or_else(|| "ok".to_owned(), |story| story.to_string()));
    Ok(report.failure.map_or(EXIT_OK, |failure| failure.kind.exit_code()))
}

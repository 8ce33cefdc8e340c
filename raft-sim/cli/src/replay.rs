//! `replay`: runs one seed or an edited plan again, tells why it failed, and shows what happened: as text, as a page, or as files
//! for other programs. Also takes the flight recording of a real node.

mod report;

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use raft_check::{export_edn, read_history};
use raft_core::replica::recording::Head;
use raft_sim_inspect::page;
use raft_sim_oracles::recording;
use raft_sim_world::header::header;
use raft_sim_world::run::{RunReport, WorldKind};

use super::output::{Output, check_distinct};
use super::{EXIT_OK, EXIT_USAGE, Presets, bundle, hint, out, parse_seeds};

pub(super) use report::counters;

/// The program whose recordings this workspace can replay.
const KV: &str = "raft-kv";

/// The run to repeat, and the output.
#[derive(Args, Clone, Debug)]
pub(crate) struct ReplayArguments {
    /// A seed, a plan file from `setup` or `shrink`, or a flight recording from `raft-kv serve --record`
    #[arg(value_name = "SEED|FILE")]
    what: String,
    /// Write a page that shows the run; it opens in any browser, without a network
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Print the whole trace, a sentence for each event
    #[arg(long)]
    text: bool,
    /// Print all counters; after a failure also the events before it
    #[arg(long)]
    details: bool,
    /// Print the trace of only these milliseconds, as in 2000..2100; for multi-Raft, with the messages of all groups
    #[arg(long, value_name = "A..B", value_parser = parse_milliseconds)]
    messages: Option<Range<u64>>,
    /// Write the result as one JSON object, like a line of `run --json`
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Write what happened as JSON lines
    #[arg(long, value_name = "FILE")]
    jsonl: Option<PathBuf>,
    /// Write the clients' operations, as `check` reads them; as EDN if the name ends in .edn
    #[arg(long, value_name = "FILE.jsonl|FILE.edn")]
    history: Option<PathBuf>,
    /// Write a log for ShiViz, with vector clocks
    #[arg(long, value_name = "FILE")]
    shiviz: Option<PathBuf>,
    /// Write a folder with the plan, the page and the trace, to attach to a bug report
    #[arg(long, value_name = "FOLDER")]
    bundle: Option<PathBuf>,
}

pub(crate) fn main(presets: &Presets, arguments: &ReplayArguments) -> Result<u8, String> {
    let file = Path::new(&arguments.what);
    if let Some(head) = recording::head(file) {
        let head = head.map_err(|error| format!("{}: {error}", file.display()))?;
        return replay_node(file, &head, arguments);
    }
    let outputs = arguments.outputs();
    check_distinct(outputs.iter().map(|(path, _)| Some(*path)).chain([Some(file)]))?;
    // A wrong path is reported at once, and not after a long run.
    let files = outputs.iter().map(|(path, _)| Output::at(path)).collect::<Result<Vec<_>, _>>()?;
    let presets = &Presets { detailed: arguments.messages.clone().unwrap_or(0..0), ..presets.clone() };
    let report = presets.trace(&arguments.what)?;
    let written: Vec<_> =
        files.iter().zip(outputs).map(|(file, (path, format))| file.write(&format(&report, path)?)).collect();
    if let Some(folder) = &arguments.bundle {
        bundle::write(presets, folder, &report)?;
    }
    report.trace.world.story.iter().for_each(|line| out!("{line}"));
    // The trace of multi-Raft is that of one group, so its story has the messages of all groups.
    if arguments.text || (arguments.messages.is_some() && report.trace.world.kind != WorldKind::Groups) {
        let times = arguments.messages.clone().unwrap_or(0..u64::MAX);
        let records = report.trace.records.iter().filter(|record| times.contains(&record.time));
        records.for_each(|record| out!("{}", report.trace.line(record)));
    }
    report::print(&report, arguments);
    // A file that can't be made must not hide the result of the run.
    written.into_iter().collect::<Result<(), _>>()?;
    Ok(report.failure.map_or(EXIT_OK, |failure| failure.kind.exit_code()))
}

/// Makes the text of a file about a run.
type Format = fn(&RunReport, &Path) -> Result<String, String>;

impl ReplayArguments {
    /// The files to write.
    fn outputs(&self) -> Vec<(&Path, Format)> {
        let formats: [(_, Format); _] = [
            (&self.html, |report, _| Ok(page::of_run(report))),
            (&self.json, |report, _| Ok(format!("{}\n", report.to_json()))),
            (&self.jsonl, |report, _| Ok(lines_of(report))),
            (&self.history, history_for),
            (&self.shiviz, |report, _| Ok(report.trace.shiviz())),
        ];
        formats.into_iter().filter_map(|(path, format)| Some((path.as_deref()?, format))).collect()
    }
}

/// What happened, as lines of JSON.
pub(super) fn lines_of(report: &RunReport) -> String {
    let records = report.trace.records.iter().map(|record| report.trace.json(record));
    std::iter::once(header(report)).chain(records).map(|line| line + "\n").collect()
}

/// The clients' operations, in the format of this file's name.
fn history_for(report: &RunReport, file: &Path) -> Result<String, String> {
    let text = report.history.clone().unwrap_or_default();
    if text.is_empty() {
        return Err("this run has no history: only the clients of the key-value store keep one".to_owned());
    }
    if file.extension().is_none_or(|extension| !extension.eq_ignore_ascii_case("edn")) {
        return Ok(text);
    }
    let (history, _) = read_history(&text).map_err(|error| error.to_string())?;
    Ok(export_edn(&history))
}

/// Returns the range in microseconds.
fn parse_milliseconds(text: &str) -> Result<Range<u64>, String> {
    let range =
        parse_seeds(text).map_err(|_| "give a range like 2000..2100, whose end is above its start")?;
    Ok(range.start.saturating_mul(1_000)..range.end.saturating_mul(1_000))
}

/// Replays the recording of a real node. That needs its state machine, which only its program has.
fn replay_node(file: &Path, head: &Head, arguments: &ReplayArguments) -> Result<u8, String> {
    let has_output = !arguments.outputs().is_empty() || arguments.bundle.is_some();
    if has_output || arguments.messages.is_some() || arguments.details {
        return Err("only --text works with a recording".to_owned());
    }
    if head.program != KV {
        let Head { program, .. } = head;
        return Err(format!(
            "{program} recorded {}: replay it there, with raft_sim::recording::replay",
            file.display()
        ));
    }
    let mut command = kv_program();
    command.arg("replay").arg(file);
    if arguments.text {
        command.arg("--text");
    }
    let status = command.status().map_err(|error| {
        let (program, file) = (command.get_program().display(), hint::path(file));
        format!("can't run {program}: {error}; install {KV}, and run: {KV} replay {file}")
    })?;
    Ok(status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(EXIT_USAGE))
}

/// The service: that of the same checkout, or the installed one.
fn kv_program() -> Command {
    if !hint::is_started_by_cargo() {
        let name = format!("{KV}{}", std::env::consts::EXE_SUFFIX);
        let beside = std::env::current_exe().map(|own| own.with_file_name(name));
        return Command::new(beside.ok().filter(|program| program.exists()).unwrap_or_else(|| KV.into()));
    }
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    command.args(["run", "--release", "--quiet", "-p", "raft-net", "--bin", KV, "--manifest-path"]);
    command.arg(hint::package().with_file_name("Cargo.toml")).arg("--");
    command
}

//! `bugs`: plants known bugs one by one into a copy of the source, and measures how soon the swarm of `run` catches each one. A
//! simulator that never found a bug proves nothing.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raft_sim::failure::FailureKind;

use super::output::Output;
use super::workspace::{Build, Planted, Rejected, Workspace, source_root};
use super::{EXIT_OK, out, parse_duration};
use catalogue::{Bug, read_catalogue};
use simulator::Catch;

mod catalogue;
mod simulator;

/// The first seeds of the three hunts for each bug. The median of the three is reported.
const RANGES: [u64; 3] = [0, 1_000_000, 2_000_000];
/// A bug must be caught within this many seeds at the median.
const SEEDS_MEDIAN_MAX: u64 = 200;
/// A hunt ends without a catch after this many seeds.
const SEEDS_MAX: u64 = 300;
/// `why` is right if the event that it names is so near to the first effect of the mistake.
const EVENTS_NEAR: u64 = 20;

/// Which bugs to plant.
#[derive(Args, Clone, Debug)]
pub(crate) struct BugsArguments {
    /// Bugs by name, as in B01 [default: all]
    names: Vec<String>,
    /// List the catalogue, plant nothing
    #[arg(long)]
    list: bool,
    /// Look for them with `explore` instead of seeds: for each bug that names a small world. With --shrink: with both, to compare
    #[arg(long)]
    explore: bool,
    /// Make a failing run of each bug small, for so long at most: 90s, 10m
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    shrink: Option<Duration>,
    /// Ask `why` when the small run was lost, for so long at most, and compare that with the first effect of the bug
    #[arg(long, value_parser = parse_duration, value_name = "TIME", requires = "shrink")]
    why: Option<Duration>,
    /// Write the results as a table in Markdown
    #[arg(long, value_name = "FILE", conflicts_with = "explore")]
    table: Option<PathBuf>,
}

pub(crate) fn main(arguments: &BugsArguments) -> Result<u8, String> {
    let mut bugs = read_catalogue(&source_root()?.join("raft-sim/bugs"), &arguments.names)?;
    if arguments.list {
        for bug in &bugs {
            out!("{}  {}  [{}]", bug.name, bug.title, bug.expected.join(", "));
        }
        return Ok(EXIT_OK);
    }
    let table = arguments.table.as_deref().map(Output::at).transpose()?;
    if arguments.explore {
        bugs.retain(|bug| bug.world.is_some());
        if bugs.is_empty() {
            return Err(
                "none of these bugs names a world; `bugs --explore` alone takes all that do".to_owned()
            );
        }
    }
    for Bug { name, title, impossible, .. } in bugs.extract_if(.., |bug| bug.impossible.is_some()) {
        out!("{name} ({title}) is impossible: {}\n", impossible.unwrap_or_default());
    }
    let workspace = Workspace::new("bugs")?;
    let changes = bugs.iter().map(|bug| bug.change(&workspace)).collect::<Result<Vec<_>, String>>()?;
    let build = workspace.build(&changes)?;
    let all_good = if arguments.explore && arguments.shrink.is_none() {
        explore_all(build, &bugs)?
    } else {
        hunt_all(build, &bugs, arguments, table.as_ref())?
    };
    Ok(if all_good { EXIT_OK } else { FailureKind::Gate.exit_code() })
}

/// Visits each bug with the simulator in which it is planted.
fn plant_all(
    build: Build<'_>,
    bugs: &[Bug],
    mut visit: impl FnMut(&Bug, &Planted<'_>) -> Result<(), String>,
) -> Result<(), String> {
    build.for_each(|number, planted| match planted {
        Ok(planted) => visit(&bugs[number], planted),
        Err(Rejected(error)) => Err(format!("{} does not compile:\n{error}", bugs[number].name)),
    })
}

/// Searches the small world of each bug.
fn explore_all(build: Build<'_>, bugs: &[Bug]) -> Result<bool, String> {
    let mut all_found = true;
    plant_all(build, bugs, |bug, planted| {
        all_found &= explore(bug, planted)?;
        Ok(())
    })?;
    Ok(all_found)
}

/// Returns whether the search found the bug.
fn explore(bug: &Bug, planted: &Planted<'_>) -> Result<bool, String> {
    let (table, is_found) = planted.explore(bug)?;
    out!("\n{}: {}\n{table}", bug.name, bug.title);
    Ok(is_found)
}

/// Looks for each bug with seeds. Returns whether all were caught soon enough, and the clean source was not.
fn hunt_all(
    build: Build<'_>,
    bugs: &[Bug],
    arguments: &BugsArguments,
    table: Option<&Output>,
) -> Result<bool, String> {
    out!("{:<6} {:<72} {:<22} {:>6} {:>8}  verdict", "bug", "mistake", "caught by", "seeds", "seconds");
    let control = build.control();
    let mut all_good = check_control(&control)?;
    let mut rows = BTreeMap::new();
    plant_all(build, bugs, |bug, planted| {
        let is_explored = arguments.explore && explore(bug, planted)?;
        all_good &= is_explored == arguments.explore;
        let mut catches = hunt(planted)?;
        all_good &= report(bug, &catches);
        let median = catches.swap_remove(1);
        // The control has seen only the first range.
        if let Some(seed) = median.caught
            && !control.passes(seed.to_string())?
        {
            out!("       seed {seed} FAILS WITHOUT THE BUG: cargo sim replay {seed}");
            all_good = false;
        }
        let small = match (median.caught, arguments.shrink) {
            (Some(seed), Some(time)) => {
                let (file, text) = planted.shrink(bug, seed, time, is_explored)?;
                let small = Small::of([planted, &control], &file, &text, arguments.why)?;
                all_good &= small.needs_bug;
                Some(small)
            }
            (_, _) => None,
        };
        rows.insert(format!("{}: {}", bug.name, bug.title), (median, small));
        table.map_or(Ok(()), |table| table.write(&markdown(&rows, arguments)))
    })?;
    if arguments.why.is_some() {
        let near = rows.values().filter(|(_, small)| small.as_ref().is_some_and(Small::is_near)).count();
        let asked = rows.len();
        out!(
            "\n`why` named an event within {EVENTS_NEAR} events of the mistake's first effect in {near} of {asked} runs"
        );
    }
    Ok(all_good)
}

/// Hunts in the three ranges by turns, until two of them have a catch: a later one could not be the median. Returns the hunts, the shortest
/// first.
fn hunt(planted: &Planted<'_>) -> Result<Vec<Catch>, String> {
    let mut catches = vec![Catch::default(); RANGES.len()];
    let mut seeds = 0;
    while seeds < SEEDS_MAX && catches.iter().filter(|catch| catch.caught.is_some()).count() < 2 {
        seeds = (seeds + seeds / 3 + 4).min(SEEDS_MAX);
        for (catch, start) in catches.iter_mut().zip(RANGES).filter(|(catch, _)| catch.caught.is_none()) {
            planted.hunt(start + catch.seeds..start + seeds, catch)?;
        }
    }
    catches.sort_by_key(|catch| (catch.oracle.is_none(), catch.seeds));
    Ok(catches)
}

/// The same build and hunt without a bug. It must find nothing; otherwise the catches prove nothing.
fn check_control(control: &Planted<'_>) -> Result<bool, String> {
    let mut catch = Catch::default();
    control.hunt(RANGES[0]..RANGES[0] + SEEDS_MEDIAN_MAX, &mut catch)?;
    let silent = catch.oracle.is_none() && catch.panics == 0;
    let verdict = if silent { "silent, as it must be" } else { "NOT SILENT" };
    let by = catch.oracle.unwrap_or_else(|| "-".into());
    let (seeds, seconds) = (catch.seeds, catch.took.as_secs_f32());
    out!("{:<6} {:<72} {by:<22} {seeds:>6} {seconds:>8.1}  {verdict}", "clean", "none: the control");
    Ok(silent)
}

/// Prints a row for hunts that are in order. Returns whether the bug was caught soon enough.
fn report(bug: &Bug, catches: &[Catch]) -> bool {
    let median = &catches[catches.len() / 2];
    let panics: u64 = catches.iter().map(|catch| catch.panics).sum();
    let by = median.oracle.as_deref().unwrap_or("-");
    let caught = median.oracle.is_some() && median.seeds <= SEEDS_MEDIAN_MAX;
    let expected = bug.expected.iter().any(|oracle| oracle == by);
    let verdict = match (caught, expected) {
        (true, true) => "caught".to_owned(),
        (true, false) => format!("caught, but {} was expected", bug.expected.join(" or ")),
        (false, _) => "NOT CAUGHT".to_owned(),
    };
    let panics =
        if panics > 0 { format!(" ({panics} panics of the core, not counted)") } else { String::new() };
    out!(
        "{:<6} {:<72} {by:<22} {:>6} {:>8.1}  {verdict}{panics}",
        bug.name,
        bug.title,
        median.seeds,
        median.took.as_secs_f32()
    );
    caught
}

/// What is left of a failing run.
struct Small {
    /// Its size at first.
    before: String,
    /// Its size now.
    after: String,
    /// The time that `shrink` took.
    seconds: String,
    /// Whether it passes without the bug. If not, `shrink` has made a run that no core can pass, or has found another bug.
    needs_bug: bool,
    /// The event at which it was lost, according to `why`.
    lost_at: Option<u64>,
    /// The first event that goes otherwise without the bug.
    first_effect: Option<u64>,
}

impl Small {
    /// Tells what `shrink` printed, and looks at the file that it wrote.
    fn of(
        [planted, control]: [&Planted<'_>; 2],
        file: &Path,
        text: &str,
        why: Option<Duration>,
    ) -> Result<Small, String> {
        // The commands after that need the planted simulator.
        let is_command = |line: &str| line.starts_with("see it") || line.starts_with("the time was up");
        for line in text.lines().take_while(|line| !is_command(line)) {
            out!("       {line}");
        }
        let field =
            |name| text.lines().find_map(|line| line.strip_prefix(name)).unwrap_or("-").trim().to_owned();
        let (before, after, seconds) = (field("before:"), field("now:"), field("seconds:"));
        let needs_bug = control.passes(file)?;
        if !needs_bug {
            out!("       {} FAILS WITHOUT THE BUG", file.display());
        }
        let mut small = Small { before, after, seconds, needs_bug, lost_at: None, first_effect: None };
        if let Some(time) = why {
            small.lost_at = planted.lost_at(file, time)?;
            small.first_effect = planted.first_effect(file, control)?;
            let event = |event: Option<u64>| event.map_or("none".to_owned(), |event| event.to_string());
            let (lost_at, first_effect) = (event(small.lost_at), event(small.first_effect));
            out!("       lost at event {lost_at}; the mistake first has an effect at event {first_effect}");
        }
        Ok(small)
    }

    /// Whether `why` named an event near the first effect of the mistake.
    fn is_near(&self) -> bool {
        self.lost_at.zip(self.first_effect).is_some_and(|(lost, first)| lost.abs_diff(first) <= EVENTS_NEAR)
    }
}

/// The results by mistake, as a table in Markdown. It has the columns that were asked for.
fn markdown(rows: &BTreeMap<String, (Catch, Option<Small>)>, arguments: &BugsArguments) -> String {
    let columns = 4 + 3 * usize::from(arguments.shrink.is_some()) + 2 * usize::from(arguments.why.is_some());
    let line = |cells: [&str; 9]| format!("| {} |\n", cells[..columns].join(" | "));
    let mut text = line([
        "mistake",
        "caught by",
        "seeds",
        "seconds",
        "a failing run",
        "what is left of it",
        "seconds for that",
        "lost at",
        "first effect",
    ]);
    text += &line(["---"; 9]);
    let event = |event: Option<u64>| event.map_or("-".to_owned(), |event| event.to_string());
    for (mistake, (median, small)) in rows {
        let small = small.as_ref();
        text += &line([
            mistake,
            median.oracle.as_deref().unwrap_or("-"),
            &median.seeds.to_string(),
            &format!("{:.1}", median.took.as_secs_f32()),
            small.map_or("-", |small| &small.before),
            small.map_or("-", |small| &small.after),
            small.map_or("-", |small| &small.seconds),
            &event(small.and_then(|small| small.lost_at)),
            &event(small.and_then(|small| small.first_effect)),
        ]);
    }
    text
}

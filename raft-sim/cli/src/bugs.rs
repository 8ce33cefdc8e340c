//! `bugs`: plants known bugs one by one into a copy of the source, and measures how soon the swarm of `run` catches each one. A
//! simulator that never found a bug proves nothing.
//!
//! The bugs are the patches in `raft-sim/bugs`, which a language model wrote. The first letter of a name gives the origin:
//!
//! - A: outages in which a healthy majority does not serve, and mistakes in reads, the feed and the leader's succession. They need
//!   `--outside`.
//! - B: bug reports, fixes and outages of other projects, and the Raft paper and thesis. B35 has no patch in its file, because the
//!   design excludes that bug.
//! - D: earlier defects of this library that its simulator did not reach at the time.
//! - G: gaps of the simulator: mutants that no rule noticed, mistakes found by reading, and bugs made to show that a rule fires.
//! - L: mistakes of the link layer, most of them against a rule of an RFC.
//! - M: mistakes of multi-Raft. They need `--groups`, or `cargo groups bugs`.
//! - R: mistakes in a restore, a forced bootstrap or a start.
//! - W: mistakes that this code had or could have, and rules of the paper, the thesis and RFCs.
//!
//! Each bug runs with three ranges of seeds. The command fails if their median needs more than 400 seeds, or if the failing run also
//! fails without the bug. A patch names the rules that should catch it, and the command says so if another rule is first. A bug that
//! only slows the cluster down expects `speed`, and must change a result of the fixed plans. Bugs that change only the bodies of
//! functions share one build of the simulator.
//!
//! A panic does not count as a catch, because the command measures the rules. A patch therefore also removes the assertions that its
//! mistake would trip. D03 and D09 also remove a later check that would mask them. A seed that does not end within a minute counts as a
//! catch, and is reported as such.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raft_sim_oracles::failure::FailureKind;

use super::checkout::source_root;
use super::output::{Output, check_distinct};
use super::workspace::{Build, Planted, Rejected, Workspace};
use super::{EXIT_OK, hint, out, parse_duration};
use catalogue::Bug;
pub(crate) use catalogue::read_catalogue;
use simulator::Catch;
pub(crate) use simulator::{printed, verdict};
use table::Row;
use witnesses::Witnesses;

mod catalogue;
mod outside;
mod simulator;
mod table;
mod witnesses;

/// The first seeds of the three hunts for each bug. The median of the three is reported.
const RANGES: [u64; 3] = [0, 1_000_000, 2_000_000];
/// A bug must be caught within this many seeds at the median.
const SEEDS_MEDIAN_MAX: u64 = 400;
/// A hunt ends without a catch after this many seeds.
const SEEDS_MAX: u64 = 500;
/// `why` is right if the event that it names is so near to the first mistake.
const EVENTS_NEAR: u64 = 20;

/// Which bugs to plant.
#[derive(Args, Clone, Debug)]
pub(crate) struct BugsArguments {
    /// Bugs by name, as in B01 [default: all]
    names: Vec<String>,
    /// List the planted bugs without applying them
    #[arg(long)]
    list: bool,
    /// Use `explore` instead of seeds, for each bug that names a small model. With --shrink, use both and compare them
    #[arg(long)]
    explore: bool,
    /// Use the complete-node simulation, `cargo outside` [default names: the bugs that only it can catch]
    #[arg(long, conflicts_with_all = ["explore", "shrink", "table"])]
    outside: bool,
    /// Use the multi-Raft bugs and their simulation, `cargo groups`
    #[arg(long, conflicts_with_all = ["explore", "shrink", "table", "outside"])]
    groups: bool,
    /// Shrink a failing run of each bug, for at most this long: 90s, 10m
    #[arg(long, value_parser = parse_duration, value_name = "TIME")]
    shrink: Option<Duration>,
    /// Run `why` on the shrunk run for at most this long, and compare its answer with the bug's first wrong result
    #[arg(long, value_parser = parse_duration, value_name = "TIME", requires = "shrink")]
    why: Option<Duration>,
    /// Update the table in this Markdown file with the results; other rows and text are kept
    #[arg(long, value_name = "FILE", conflicts_with = "explore")]
    table: Option<PathBuf>,
    /// Store the seeds that catch each bug in this file, and search again only for bugs that their stored seeds no longer catch
    #[arg(long, value_name = "FILE", conflicts_with_all = ["explore", "shrink", "outside", "groups"])]
    witnesses: Option<PathBuf>,
}

pub(crate) fn main(arguments: &BugsArguments) -> Result<u8, String> {
    let mut bugs = read_catalogue(&source_root()?.join("raft-sim/bugs"), &arguments.names)?;
    let is_elsewhere = |bug: &Bug| bug.name.starts_with('M') != arguments.groups;
    if let Some(bug) = bugs.iter().find(|bug| is_elsewhere(bug) && !arguments.names.is_empty()) {
        return Err(format!(
            "{}: the names of multi-Raft bugs begin with M, and only they take --groups",
            bug.name
        ));
    }
    bugs.retain(|bug| !is_elsewhere(bug));
    if arguments.list {
        for bug in &bugs {
            out!("{}  {}  [{}]", bug.name, bug.title, bug.expected.join(", "));
        }
        return Ok(EXIT_OK);
    }
    let needs_outside = |bug: &Bug| !arguments.groups && outside::is_needed_for(bug);
    if arguments.names.is_empty() {
        bugs.retain(|bug| needs_outside(bug) == arguments.outside);
    } else if let Some(bug) = bugs.iter().find(|bug| needs_outside(bug) && !arguments.outside) {
        return Err(format!("{} needs persistent faults; add --outside", bug.name));
    }
    check_distinct([arguments.table.as_deref(), arguments.witnesses.as_deref()])?;
    let witnesses = arguments.witnesses.as_deref().map(Witnesses::at).transpose()?;
    let table = arguments.table.as_deref().map(Output::for_updates).transpose()?;
    if arguments.explore {
        bugs.retain(|bug| bug.world.is_some());
        if bugs.is_empty() {
            return Err(
                "none of these bugs names a model to check; run `bugs --explore` without names to take all bugs that do".to_owned()
            );
        }
    }
    for Bug { name, title, impossible, .. } in bugs.extract_if(.., |bug| bug.impossible.is_some()) {
        out!("{name} ({title}) is impossible: {}\n", impossible.unwrap_or_default());
    }
    if bugs.is_empty() {
        return Err(
            "none of these bugs can be planted, so nothing would be checked; name another bug".to_owned()
        );
    }
    let mut workspace = Workspace::new("bugs")?;
    if arguments.outside {
        workspace.package = "raft-sim-outside";
    } else if arguments.groups {
        workspace.package = "raft-sim-groups";
    }
    let changes = bugs.iter().map(|bug| bug.change(&workspace)).collect::<Result<Vec<_>, String>>()?;
    let build = workspace.build(&changes)?;
    let all_good = if arguments.outside || arguments.groups {
        outside::hunt_all(build, &bugs)?
    } else if arguments.explore && arguments.shrink.is_none() {
        explore_all(build, &bugs)?
    } else {
        hunt_all(build, &bugs, arguments, table.as_ref(), witnesses)?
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
    mut witnesses: Option<Witnesses>,
) -> Result<bool, String> {
    print_row(["bug", "mistake", "caught by", "seeds", "seconds", "verdict"]);
    let control = build.control();
    let mut all_good = check_control(&control)?;
    if bugs.iter().any(|bug| bug.expected == ["speed"])
        && let Some(slower) = control.first_slower()?
    {
        return Err(format!("`speed` fails without a bug, so fix that first: {slower}"));
    }
    let mut smalls = Vec::new();
    // The control has seen only the first range.
    let mut clean: Vec<u64> = (RANGES[0]..RANGES[0] + SEEDS_MEDIAN_MAX).filter(|_| all_good).collect();
    let mut passes = |seed: u64| -> Result<bool, String> {
        if !clean.contains(&seed) && control.passes(seed.to_string())? {
            clean.push(seed);
        }
        Ok(clean.contains(&seed))
    };
    plant_all(build, bugs, |bug, planted| {
        let is_explored = arguments.explore && explore(bug, planted)?;
        all_good &= is_explored == arguments.explore;
        if bug.expected == ["speed"] {
            let slower = planted.first_slower()?;
            all_good &= slower.is_some();
            out!("{:<6} {:<72} {}", bug.name, bug.title, slower.as_deref().unwrap_or("NOT CAUGHT"));
            return Ok(());
        }
        let known = witnesses.as_ref().map_or(&[][..], |witnesses| witnesses.of(&bug.name));
        if let Some(by) = catch_again(planted, known)?
            && passes(known[0])?
            && passes(known[1])?
        {
            print_row([&bug.name, &bug.title, &by, "-", "-", "caught again, by its stored seeds"]);
            return Ok(());
        }
        let mut catches = hunt(planted)?;
        if let Some(witnesses) = &mut witnesses {
            witnesses.put(&bug.name, catches.iter().filter_map(|catch| catch.caught).take(2).collect())?;
        }
        all_good &= report(bug, &catches);
        let median = catches.swap_remove(1);
        if let Some(seed) = median.caught
            && !passes(seed)?
        {
            out!("       seed {seed} FAILS WITHOUT THE BUG: {} replay {seed}", hint::program());
            all_good = false;
        }
        let small = match (median.caught, arguments.shrink) {
            // A single run can't differ from itself.
            (Some(seed), Some(time)) if median.oracle.as_deref() != Some("repeatable-run") => {
                let (file, text) = planted.shrink(bug, seed, time, is_explored)?;
                let small = Small::of([planted, &control], &file, &text, arguments.why)?;
                all_good &= small.needs_bug;
                Some(small)
            }
            (_, _) => None,
        };
        let row = row(bug, &median, small.as_ref().filter(|small| small.needs_bug));
        smalls.extend(small);
        table.map_or(Ok(()), |file| table::put(file, &row))
    })?;
    if arguments.why.is_some() {
        let near = |event: fn(&Small) -> Option<u64>| {
            smalls.iter().filter(|small| small.is_near(event(small))).count()
        };
        out!(
            "\nWithin {EVENTS_NEAR} events of the first mistake, of {} runs: the event that `why` names in {}, the failure itself in {}",
            smalls.len(),
            near(|small| small.lost_at),
            near(|small| small.after)
        );
    }
    Ok(all_good)
}

/// Whether catches by these seeds prove that the median hunt is short enough.
fn prove_median(seeds: [u64; 2]) -> bool {
    let [first, second] =
        seeds.map(|seed| RANGES.iter().position(|start| (*start..start + SEEDS_MEDIAN_MAX).contains(&seed)));
    first.is_some() && second.is_some() && first != second
}

/// If the witnesses of a bug still catch it: the rule of the second one.
fn catch_again(planted: &Planted<'_>, witnesses: &[u64]) -> Result<Option<String>, String> {
    let Some(seeds) = witnesses.first_chunk().filter(|seeds| prove_median(**seeds)) else { return Ok(None) };
    let mut caught = None;
    for seed in *seeds {
        let mut catch = Catch::default();
        planted.hunt(seed..seed + 1, &mut catch)?;
        caught = catch.oracle;
        if caught.is_none() {
            break;
        }
    }
    Ok(caught)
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
    let verdict = if silent { "passes, as it must" } else { "FAILS" };
    let [by, seeds, seconds] = catch.cells();
    print_row(["clean", "none: the control", &by, &seeds, &seconds, verdict]);
    Ok(silent)
}

/// Prints a row for hunts that are in order. Returns whether the bug was caught soon enough.
fn report(bug: &Bug, catches: &[Catch]) -> bool {
    let median = &catches[catches.len() / 2];
    let panics: u64 = catches.iter().map(|catch| catch.panics).sum();
    let [by, seeds, seconds] = median.cells();
    let caught = median.oracle.is_some() && median.seeds <= SEEDS_MEDIAN_MAX;
    let expected = bug.expected.contains(&by);
    let verdict = match (caught, expected) {
        (true, true) => "caught".to_owned(),
        (true, false) => format!("caught, but {} was expected", bug.expected.join(" or ")),
        (false, _) => "NOT CAUGHT".to_owned(),
    };
    let panics =
        if panics > 0 { format!(" ({panics} panics of the core, not counted)") } else { String::new() };
    let failing: String =
        catches.iter().filter_map(|catch| catch.caught).map(|seed| format!(" {seed}")).collect();
    let failing = if failing.is_empty() { failing } else { format!("; failing seeds:{failing}") };
    print_row([&bug.name, &bug.title, &by, &seeds, &seconds, &format!("{verdict}{failing}{panics}")]);
    caught
}

fn print_row([bug, mistake, by, seeds, seconds, verdict]: [&str; 6]) {
    out!("{bug:<6} {mistake:<72} {by:<22} {seeds:>6} {seconds:>8}  {verdict}");
}

/// What is left of a failing run.
struct Small {
    /// Its events at first.
    before: Option<u64>,
    /// Its events now.
    after: Option<u64>,
    /// Whether it passes without the bug. If not, `shrink` has made a run that no core can pass, or has found another bug.
    needs_bug: bool,
    /// The event at which it was lost, according to `why`.
    lost_at: Option<u64>,
    /// The first event in which the wrong code has a wrong result.
    first_mistake: Option<u64>,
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
        let [before, after] = ["before:", "now:"].map(|name| {
            let size = text.lines().find_map(|line| line.strip_prefix(name))?;
            size.split(", ").find_map(|part| part.split_once(" event")?.0.parse().ok())
        });
        let needs_bug = control.passes(file)?;
        if !needs_bug {
            out!("       {} FAILS WITHOUT THE BUG", file.display());
        }
        let mut small = Small { before, after, needs_bug, lost_at: None, first_mistake: None };
        if let Some(time) = why {
            small.lost_at = planted.lost_at(file, time)?;
            small.first_mistake = planted.first_mistake(file, control)?;
            let event = |event: Option<u64>| event.map_or("none".to_owned(), |event| event.to_string());
            let (lost_at, first_mistake) = (event(small.lost_at), event(small.first_mistake));
            out!(
                "       lost at event {lost_at}; the wrong code first has a wrong result at event {first_mistake}"
            );
        }
        Ok(small)
    }

    /// Whether an event is near the first mistake.
    fn is_near(&self, event: Option<u64>) -> bool {
        event.zip(self.first_mistake).is_some_and(|(event, first)| event.abs_diff(first) <= EVENTS_NEAR)
    }
}

fn row(bug: &Bug, median: &Catch, small: Option<&Small>) -> Row {
    let [by, seeds, seconds] = median.cells();
    let events = small.map(|small| [small.before, small.after, small.first_mistake, small.lost_at]);
    let [before, after, first_mistake, lost_at] =
        events.unwrap_or_default().map(|event| event.map_or("-".to_owned(), |event| event.to_string()));
    [format!("{}: {}", bug.name, bug.title), by, seeds, seconds, before, after, first_mistake, lost_at]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn witnesses_are_early_seeds_of_two_hunts() {
        assert!(prove_median([399, 2_000_000]));
        assert_eq!([[3, 4], [400, 1_000_000], [0, u64::MAX]].map(prove_median), [false; 3]);
    }
}

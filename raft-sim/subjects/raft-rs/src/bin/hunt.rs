//! Hunts in a version of raft-rs, and writes the smallest failing run as a plan and a page.

use std::error::Error;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use raft_sim::run::RunReport;
use raft_sim::shrink::Size;
use raft_sim::story::Story;
use raft_sim::{Hunt, Plan, page};
use subject_raft_rs::{Feature, Variant, Version};

const USAGE: &str = "\
usage: hunt VERSION [+FEATURE | -FEATURE]... [OPTION]...

The features behind the known bugs of the version are off, and the others on.

  --seeds A..B    the seeds; 0..1000 by default
  --events N      the length of the faults in a run; at least 1000
  --shrink N      shrink for at most N seconds; 60 by default
  --all           list each seed that fails, and shrink none
  --replay FILE   run this plan in place of seeds
  --out NAME      write the run to NAME.json and NAME.html

Exits with 0 if no run fails, 1 if one does, and 2 for an error.";

struct Arguments {
    variant: Variant,
    seeds: Range<u64>,
    events: Option<u64>,
    shrink: Duration,
    lists_all: bool,
    replay: Option<PathBuf>,
    out: Option<String>,
}

fn main() -> ExitCode {
    match parse(std::env::args().skip(1)).and_then(|arguments| run(&arguments)) {
        Ok(has_failed) => ExitCode::from(u8::from(has_failed)),
        Err(error) => {
            let (versions, features) = (Version::NAMED.map(|it| it.0), Feature::NAMED.map(|it| it.0));
            eprintln!(
                "{error}\n\n{USAGE}\n\nversions: {}\nfeatures: {}",
                versions.join(" "),
                features.join(" ")
            );
            ExitCode::from(2)
        }
    }
}

fn parse(mut words: impl Iterator<Item = String>) -> Result<Arguments, Box<dyn Error>> {
    let variant = Variant::quiet(named(&Version::NAMED, &words.next().ok_or("a version is needed")?)?);
    let mut all = Arguments {
        variant,
        seeds: 0..1000,
        events: None,
        shrink: Duration::from_secs(60),
        lists_all: false,
        replay: None,
        out: None,
    };
    while let Some(word) = words.next() {
        let mut value = || words.next().ok_or_else(|| format!("{word} needs a value"));
        match (word.as_str(), word.split_at_checked(1)) {
            ("--seeds", _) => {
                let value = value()?;
                let (start, end) = value.split_once("..").ok_or("--seeds needs a range, such as 0..100")?;
                all.seeds =
                    Some(start.parse()?..end.parse()?).filter(|it| !it.is_empty()).ok_or("no seed to run")?;
            }
            ("--events", _) => {
                all.events =
                    Some(value()?.parse().ok().filter(|n| *n >= 1000).ok_or("--events needs 1000 or more")?);
            }
            ("--shrink", _) => all.shrink = Duration::from_secs(value()?.parse()?),
            ("--all", _) => all.lists_all = true,
            ("--replay", _) => all.replay = Some(value()?.into()),
            ("--out", _) => all.out = Some(value()?),
            (_, Some(("+", name))) => all.variant = all.variant.with(named(&Feature::NAMED, name)?),
            (_, Some(("-", name))) => all.variant = all.variant.without(named(&Feature::NAMED, name)?),
            _ => return Err(format!("{word} is unknown").into()),
        }
    }
    Ok(all)
}

fn named<T: Copy>(all: &[(&str, T)], name: &str) -> Result<T, String> {
    all.iter().find(|(known, _)| *known == name).map(|it| it.1).ok_or_else(|| format!("{name} is unknown"))
}

/// Returns whether a run has failed.
fn run(arguments: &Arguments) -> Result<bool, Box<dyn Error>> {
    let hunt = || arguments.events.into_iter().fold(arguments.variant.hunt(), Hunt::events);
    let report = if let Some(file) = &arguments.replay {
        hunt().replay(&Plan::read(file).map_err(|error| format!("{}: {error}", file.display()))?)
    } else {
        let Range { start, end } = arguments.seeds;
        let first_from =
            |seed| (seed < end).then(|| hunt().seeds(seed..end).first_failure())?.inspect(describe);
        let first = first_from(start);
        if arguments.lists_all || first.is_none() {
            let count = std::iter::successors(first, |last| first_from(last.seed + 1)).count();
            println!("{count} of the seeds {start}..{end} fail");
            return Ok(count > 0);
        }
        #[allow(clippy::disallowed_types, reason = "the clock ends the search, and no run reads it")]
        let began = std::time::Instant::now();
        let shrunk =
            first.and_then(|first| hunt().shrink(&first.plan(), &|| began.elapsed() >= arguments.shrink));
        shrunk.ok_or("the seed does not fail a second time")?.report
    };
    if let Some(story) = Story::of(&report) {
        println!("{story}");
    }
    println!("{}", Size::of(&report));
    describe(&report);
    if let Some(name) = &arguments.out {
        write(format!("{name}.json").as_ref(), &report.plan().to_text())?;
        write(format!("{name}.html").as_ref(), &page::of_run(&report))?;
    }
    Ok(report.failure.is_some())
}

fn describe(report: &RunReport) {
    match &report.failure {
        Some(it) => println!("seed {}: {} at event {}: {}", report.seed, it.oracle, it.event, it.what),
        None => println!("seed {}: no failure", report.seed),
    }
}

fn write(file: &Path, text: &str) -> Result<(), String> {
    std::fs::write(file, text).map_err(|error| format!("{}: {error}", file.display()))
}

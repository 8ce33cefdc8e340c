//! `mutants`: measures how many mechanical changes of the core are noticed. Planted bugs are mistakes that somebody thought of; mutants show
//! what nobody thought of.
//!
//! cargo-mutants makes the changes, as `.cargo/mutants.toml` says. A short hunt judges each one, and then the tests of the core judge what
//! the hunt missed. `--sample` judges a sample of mistakes in the same way.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use raft_sim_cli::Preset;
use raft_sim_cli::shared::{EXIT_OK, Shard, out, parse_duration, parse_preset, parse_seeds, preset_name};
use raft_sim_oracles::failure::FailureKind;
use serde::Deserialize;
use serde_json::Value;

use crate::catalogue::{Bug, Catalogue};
use crate::checkout::source_root;
use crate::process::run;
use crate::watchdog::{End, watch};
use crate::workspace::{Change, Planted, Program, Workspace, cargo};

/// Tests of the core that are left out: together they take twenty times as long as all others.
const SLOW_TESTS: [&str; 3] = ["::explore::", "::slow_disks::", "however_many_disks_are_damaged"];

/// Which mutants to judge, and how.
#[derive(Args, Clone, Debug)]
pub(crate) struct MutantsArguments {
    /// Only the mutants whose name contains one of these strings, as in raft/leader.rs [default: all]
    #[arg(value_name = "TEXT")]
    patterns: Vec<String>,
    /// Every N-th mutant, from number I on: 0/25 is a sample of 4 %
    #[arg(long, value_name = "I/N", default_value = "0/1")]
    shard: Shard,
    /// Test the records in this file instead of mutants. Each TEXT is then the name of a record
    #[arg(long, value_name = "FILE", conflicts_with = "shard")]
    sample: Option<PathBuf>,
    /// The seeds to run for each mutant; coverage below its minimum also counts as catching it
    #[arg(long, value_parser = parse_seeds, value_name = "A..B", default_value = "0..60")]
    seeds: Range<u64>,
    /// The presets in which those seeds run, in this order, as in replica,groups,lasting
    #[arg(long = "preset", value_name = "PRESET", value_parser = parse_preset, value_delimiter = ',', default_value = "replica")]
    presets: Vec<Preset>,
    /// Do not run the core's tests on mutants that the seeds missed
    #[arg(long)]
    no_tests: bool,
    /// Treat a mutant as hanging if no seed and no test finishes for this long
    #[arg(long, value_parser = parse_duration, value_name = "TIME", default_value = "60s")]
    timeout: Duration,
}

/// One element of `cargo mutants --list --json`.
#[derive(Deserialize)]
struct Mutant {
    name: String,
    file: String,
    diff: String,
}

/// What became of a mutant that compiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Fate {
    Rule,
    Panic,
    Hang,
    Test,
    Missed,
}

impl Fate {
    /// A word for its line, and a sentence for the summary.
    fn words(self) -> (&'static str, &'static str) {
        match self {
            Fate::Rule => ("rule", "break a rule of the simulator"),
            Fate::Panic => ("panic", "panic in the simulator"),
            Fate::Hang => ("hang", "hang in the simulator, or run out of memory"),
            Fate::Test => ("test", "pass the simulator, but fail a test of the core"),
            Fate::Missed => ("MISSED", "are not noticed"),
        }
    }
}

/// What noticed a mutant, and where.
type Catch = (Fate, String);

pub(crate) fn main(arguments: &MutantsArguments) -> Result<u8, String> {
    let workspace = Workspace::new("mutants")?;
    let (names, changes): (Vec<String>, Vec<Change>) = match &arguments.sample {
        Some(file) => arguments.read_sample(file, &workspace)?,
        None => arguments.make_mutants(&workspace)?,
    }
    .into_iter()
    .unzip();
    let build = workspace.build(changes.into_iter().map(Ok).collect(), &[Program::Sim])?;
    let mut clean = Vec::new();
    if let Some((_, how)) = arguments.judge(&build.control(), &mut clean)? {
        return Err(format!("the core fails without a mutant ({how}); fix that first, or raise --timeout"));
    }
    let wanted: Vec<_> = (0..names.len()).map(|number| (number, Program::Sim)).collect();
    // One mutant at a time, because its seeds and tests use all cores.
    let fates = build.map(&wanted, 1, &|number, planted| {
        let Ok(planted) = planted else { return Ok(None) };
        let mut runs = Vec::new();
        let (fate, how) = arguments.judge(planted, &mut runs)?.unwrap_or_else(|| {
            let changed = runs.iter().zip(&clean).filter(|(run, clean)| run != clean).count();
            (Fate::Missed, format!("changes {changed} of {} runs", clean.len()))
        });
        out!("{:<7} {}  [{how}]", fate.words().0, names[number]);
        Ok(Some(fate))
    })?;
    let mut fates = Vec::from_iter(fates.into_iter().flatten());
    let judged = fates.len();
    if judged == 0 {
        return Err("none of these mutants compiles; take more of them".to_owned());
    }
    out!("\n{judged} of {} mutants compile. Of these:", names.len());
    fates.sort_unstable();
    for (fate, count) in fates.chunk_by(Fate::eq).map(|same| (same[0], same.len())) {
        out!("{count:>7} {:>4} %  {}", (count * 100 + judged / 2) / judged, fate.words().1);
    }
    Ok(if fates.contains(&Fate::Missed) { FailureKind::Gate.exit_code() } else { EXIT_OK })
}

impl MutantsArguments {
    fn read_sample(&self, file: &Path, workspace: &Workspace) -> Result<Vec<(String, Change)>, String> {
        let sources = workspace.sources()?;
        let change = |bug: &Bug| match sources.apply(&bug.edits) {
            Ok(change) => Ok((format!("{}: {}", bug.name, bug.title), change)),
            Err(error) => Err(format!("{}: {error}", bug.name)),
        };
        Catalogue::read(file)?.select(&self.patterns)?.into_iter().map(change).collect()
    }

    fn make_mutants(&self, workspace: &Workspace) -> Result<Vec<(String, Change)>, String> {
        let change = |Mutant { name, file, diff }| match workspace.patched(&file, &diff) {
            Ok(text) => Ok((name, Change::from([(file, text)]))),
            Err(error) => Err(format!("{name}: {error}")),
        };
        self.list()?.into_iter().map(change).collect()
    }

    fn list(&self) -> Result<Vec<Mutant>, String> {
        let mut list = cargo();
        list.current_dir(source_root()).args(["mutants", "--workspace", "--list", "--json"]);
        let output = run(list.args(["--sharding", "round-robin", "--shard", &self.shard.to_string()]))?;
        let mut mutants: Vec<Mutant> = serde_json::from_slice(&output.stdout).map_err(|_| {
            format!(
                "cargo-mutants gave no list; if it is missing or older than version 27, run `cargo install cargo-mutants --locked`\n{}",
                String::from_utf8_lossy(&output.stderr).trim_end()
            )
        })?;
        // The filter of cargo-mutants 27 lets every deleted field through.
        mutants
            .retain(|it| self.patterns.is_empty() || self.patterns.iter().any(|text| it.name.contains(text)));
        if mutants.is_empty() {
            return Err("no mutant matches; `cargo mutants --workspace --list` prints their names".to_owned());
        }
        Ok(mutants)
    }

    /// Runs the seeds of each preset, and then the tests. Adds the fingerprint of each run that passes.
    fn judge(&self, planted: &Planted<'_>, fingerprints: &mut Vec<Value>) -> Result<Option<Catch>, String> {
        for preset in self.presets.iter().copied().map(preset_name) {
            if let Some((fate, how)) = self.hunt(planted, &preset, fingerprints)? {
                return Ok(Some((fate, format!("{preset}: {how}"))));
            }
        }
        if self.no_tests { Ok(None) } else { self.test(planted) }
    }

    fn hunt(
        &self,
        planted: &Planted<'_>,
        preset: &str,
        fingerprints: &mut Vec<Value>,
    ) -> Result<Option<Catch>, String> {
        let mut hunt = planted.program(Program::Sim);
        hunt.arg(format!("--preset={preset}"));
        hunt.args(["run", "--json", "/dev/stdout", "--seeds", &format!("{:?}", self.seeds)]);
        let earlier = fingerprints.len();
        let end = watch(&hunt, self.timeout, |line| {
            let report: Value = serde_json::from_str(line).ok()?;
            let Some(oracle) = report["failure"]["oracle"].as_str() else {
                fingerprints.push(report["fingerprint"].clone());
                return None;
            };
            let fate = if report["failure"]["kind"] == "panic" { Fate::Panic } else { Fate::Rule };
            Some((fate, format!("{oracle}, seed {}", report["seed"])))
        })?;
        let seed = self.seeds.start + (fingerprints.len() - earlier) as u64;
        Ok(match end {
            End::Found(catch) => Some(catch),
            End::Hung => Some((Fate::Hang, format!("seed {seed} does not end"))),
            End::Exited(status) => match status.code() {
                Some(0) => None,
                Some(code) if code == i32::from(FailureKind::Gate.exit_code()) => {
                    Some((Fate::Rule, "coverage below its minimum".to_owned()))
                }
                Some(_) => Some((Fate::Panic, format!("{status}, near seed {seed}"))),
                None => Some((Fate::Hang, format!("{status}, near seed {seed}"))),
            },
        })
    }

    fn test(&self, planted: &Planted<'_>) -> Result<Option<Catch>, String> {
        for mut tests in planted.core_tests()? {
            // A failure is enough: it is not made small, and nothing is kept of it.
            tests.env("PROPTEST_MAX_SHRINK_ITERS", "0").env("PROPTEST_DISABLE_FAILURE_PERSISTENCE", "1");
            tests.env("INSTA_UPDATE", "no").args(SLOW_TESTS.map(|name| format!("--skip={name}")));
            let failed =
                |line: &str| Some(line.strip_prefix("test ")?.strip_suffix(" ... FAILED")?.to_owned());
            let how = match watch(&tests, self.timeout, failed)? {
                End::Found(name) => name,
                End::Hung => "a test does not end".to_owned(),
                End::Exited(status) if status.success() => continue,
                End::Exited(status) => status.to_string(),
            };
            return Ok(Some((Fate::Test, how)));
        }
        Ok(None)
    }
}

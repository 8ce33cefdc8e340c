//! `explore`: exhaustive model checking of the production core in small worlds.

// The time is for people; no search reads this clock.
#![allow(clippy::disallowed_types)]

use std::path::PathBuf;
use std::time::{Duration, Instant as WallClock};

use clap::Args;
use indicatif::ProgressBar;
use raft_sim_cli::shared::{EXIT_OK, group, out, parse_duration, quoted, with_spinner};
use raft_sim_explore::explore::{
    Bounds, Broken, Counterexample, Finding, MODELS, Model, Path, Progress, Scripted, Verdict, explore,
};
use raft_sim_inspect::story::Story;
use raft_sim_oracles::failure::FailureKind;

/// The worlds to search, and when to stop.
#[derive(Args, Clone, Debug)]
pub(crate) struct ExploreArguments {
    /// The models to check, by name [default: all small models]
    #[arg(value_name = "MODEL")]
    worlds: Vec<String>,
    /// List the models without checking them
    #[arg(long)]
    list: bool,
    #[command(flatten)]
    own: Own,
    /// Stop checking a model after this time: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME")]
    time: Option<Duration>,
    /// Stop checking a model when the search uses about this many GiB of memory
    #[arg(long, value_name = "GIB", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    memory: u64,
    /// The file for the counterexample; a scripted model prints its counterexample instead
    #[arg(long, value_name = "FILE", default_value = "explored.json")]
    out: PathBuf,
}

/// A world of your own. Each bound holds for all servers together.
#[derive(Args, Clone, Debug)]
struct Own {
    /// Check a custom model with this many voters and the bounds below
    #[arg(long, value_name = "N", conflicts_with = "worlds")]
    voters: Option<u8>,
    /// The highest term
    #[arg(long, value_name = "N", default_value_t = 1, requires = "voters")]
    terms: u8,
    /// Maximum number of timer expiries, and of election timeouts without a message from a leader
    #[arg(long, value_name = "N", default_value_t = 1, requires = "voters")]
    timeouts: u8,
    /// Maximum number of proposed commands
    #[arg(long, value_name = "N", default_value_t = 0, requires = "voters")]
    proposals: u8,
    /// Maximum number of reads
    #[arg(long, value_name = "N", default_value_t = 0, requires = "voters")]
    reads: u8,
    /// The highest heartbeat round of a leader; without this bound, a model with reads would be infinite
    #[arg(long, value_name = "N", default_value_t = 2, requires = "voters")]
    rounds: u8,
    /// Maximum number of crashes, each followed by a restart
    #[arg(long, value_name = "N", default_value_t = 0, requires = "voters")]
    restarts: u8,
    /// Maximum number of restarts with a damaged disk sector
    #[arg(long, value_name = "N", default_value_t = 0, requires = "voters")]
    damages: u8,
    /// Maximum number of membership changes, in which a new server replaces the first server
    #[arg(long, value_name = "N", default_value_t = 0, requires = "voters")]
    changes: u8,
    /// Allow crashes during a disk write
    #[arg(long, requires = "voters")]
    slow_disks: bool,
}

/// A world of either kind.
enum World {
    Bounded(String, Bounds),
    Scripted(Box<Scripted>),
}

pub(crate) fn main(arguments: &ExploreArguments) -> Result<u8, String> {
    if arguments.list {
        for Model { name, about, is_small, .. } in MODELS {
            out!("{name:<18} {}{about}", if *is_small { "" } else { "(large) " });
        }
        for world in Scripted::all() {
            let kind = if world.must_break().is_some() { "(control) " } else { "" };
            out!("{:<18} {kind}{}", world.name(), world.about());
        }
        return Ok(EXIT_OK);
    }
    print_cells(["model", "states", "depth", "server steps", "seconds", "states/s", "result"]);
    let mut exit = EXIT_OK;
    for world in arguments.worlds()? {
        let result = match world {
            World::Bounded(name, bounds) => arguments.search_bounded(&name, &bounds)?,
            World::Scripted(world) => arguments.search_scripted(&world)?,
        };
        if result == FailureKind::Undecided.exit_code() {
            exit = result;
        } else if result != EXIT_OK {
            return Ok(result);
        }
    }
    Ok(exit)
}

const HOLDS: &str = "every state keeps the rules";

fn stopped(progress: &Progress) -> String {
    format!("stopped: no path of fewer than {} steps violates a rule", progress.depth)
}

fn print_row(name: &str, progress: &Progress, took: Duration, result: &str) {
    let Progress { states, depth, steps, .. } = *progress;
    let (tenths, rate) = (took.as_millis() / 100, states as u128 * 1_000 / took.as_millis().max(1));
    let [states, steps, rate] = [states as u64, steps as u64, rate as u64].map(group);
    let seconds = format!("{}.{}", tenths / 10, tenths % 10);
    print_cells([name, &states, &depth.to_string(), &steps, &seconds, &rate, result]);
}

fn print_cells([name, states, depth, steps, seconds, rate, result]: [&str; 7]) {
    out!("{name:<18} {states:>13} {depth:>6} {steps:>12} {seconds:>8} {rate:>10}  {result}");
}

fn print_steps(Counterexample { broken, steps, .. }: &Counterexample) {
    out!("");
    for (number, step) in (1..).zip(steps) {
        out!("{number:>4}  {step}");
    }
    out!("      {}: {}\n", broken.oracle, broken.what);
}

impl ExploreArguments {
    fn worlds(&self) -> Result<Vec<World>, String> {
        let Own { voters, terms, timeouts, proposals, reads, rounds, restarts, damages, changes, slow_disks } =
            self.own;
        if let Some(voters) = voters {
            let own = Bounds {
                voters,
                terms,
                timeouts,
                proposals,
                reads,
                rounds,
                restarts,
                damages,
                changes,
                slow_disks,
            };
            return Ok(vec![World::Bounded("your own".to_owned(), own)]);
        }
        let bounded = |model: &Model| World::Bounded(model.name.to_owned(), model.bounds);
        let scripted = |world| World::Scripted(Box::new(world));
        if self.worlds.is_empty() {
            let small = MODELS.iter().filter(|model| model.is_small).map(bounded);
            return Ok(small.chain(Scripted::all().into_iter().map(scripted)).collect());
        }
        let find = |name: &String| {
            let world = Model::named(name).map(bounded).or_else(|| Scripted::named(name).map(scripted));
            world.ok_or_else(|| format!("no world is called {name}; `cargo xtask explore --list` shows them"))
        };
        self.worlds.iter().map(find).collect()
    }

    /// Returns the exit code.
    fn search_bounded(&self, name: &str, bounds: &Bounds) -> Result<u8, String> {
        let (verdict, progress, took) = self.watch(name, |goes_on| explore(bounds, goes_on))?;
        let row = |result: &str| print_row(name, &progress, took, result);
        match verdict {
            Verdict::Holds if progress.steps == 0 => {
                row("nothing can happen within these bounds; raise --timeouts");
                Ok(FailureKind::Gate.exit_code())
            }
            Verdict::Holds => {
                row(HOLDS);
                Ok(EXIT_OK)
            }
            Verdict::Stopped => {
                row(&stopped(&progress));
                Ok(FailureKind::Undecided.exit_code())
            }
            Verdict::Broken(broken, path) => {
                row(&format!("BROKEN: {}", broken.oracle));
                self.tell(&broken, &path)
            }
        }
    }

    /// Returns the exit code. The steps of a control are shown only if it was asked for by name.
    fn search_scripted(&self, world: &Scripted) -> Result<u8, String> {
        let (finding, progress, took) = self.watch(world.name(), |goes_on| world.search(goes_on))?;
        let row = |result: &str| print_row(world.name(), &progress, took, result);
        match finding {
            Finding::Holds => row(HOLDS),
            Finding::BreaksAsItMust(example) => {
                row(&format!("control: breaks {}, as it must", example.broken.oracle));
                if !self.worlds.is_empty() {
                    print_steps(&example);
                }
            }
            Finding::Broken(example) => {
                row(&format!("BROKEN: {}", example.broken.oracle));
                print_steps(&example);
                out!("  search again: cargo xtask explore {}", world.name());
                return Ok(FailureKind::Invariant.exit_code());
            }
            Finding::Vacuous(why) => {
                row(&format!("PROVES NOTHING: {why}"));
                return Ok(FailureKind::Undecided.exit_code());
            }
            Finding::Stopped => {
                row(&stopped(&progress));
                return Ok(FailureKind::Undecided.exit_code());
            }
            other => return Err(format!("this program does not know the result {other:?}")),
        }
        Ok(EXIT_OK)
    }

    /// Runs a search, shows how far it is, and stops it at the limits of time and memory.
    fn watch<T>(
        &self,
        name: &str,
        search: impl FnOnce(&mut dyn FnMut(&Progress) -> bool) -> Result<(T, Progress), String>,
    ) -> Result<(T, Progress, Duration), String> {
        let began = WallClock::now();
        let most = usize::try_from(self.memory << 30).unwrap_or(usize::MAX);
        let goes_on = |bar: &ProgressBar, progress: &Progress| {
            bar.set_message(format!(
                "{name}: {} states, {} to expand, {} steps from the beginning",
                group(progress.states as u64),
                group((progress.states - progress.expanded) as u64),
                progress.depth
            ));
            self.time.is_none_or(|time| began.elapsed() < time) && progress.bytes < most
        };
        let (verdict, progress) = with_spinner("", |bar| search(&mut |progress| goes_on(bar, progress)))?;
        Ok((verdict, progress, began.elapsed()))
    }

    /// Writes the path to a violation, and tells what happens on it.
    fn tell(&self, broken: &Broken, path: &Path) -> Result<u8, String> {
        let file = self.out.display();
        let report = path.replay()?;
        // The search and the replay must agree.
        let story = Story::of(&report).ok_or_else(|| {
            format!("{}: {}, but a replay of {file} does not show it", broken.oracle, broken.what)
        })?;
        out!("\n{}", story.to_string().trim_end());
        // The story is told first: a search may have taken hours.
        let text = serde_json::to_string_pretty(path).map_err(|error| error.to_string())?;
        std::fs::write(&self.out, text + "\n").map_err(|error| {
            format!("can't write the steps to {file}: {error}; name another file with --out")
        })?;
        out!("\nNo path has fewer steps. The steps are in {file}.");
        let page = quoted(&self.out.with_extension("html"));
        out!("  see it: cargo xtask replay {} --html {page}", quoted(&self.out));
        Ok(report.failure.map_or(FailureKind::Invariant, |failure| failure.kind).exit_code())
    }
}

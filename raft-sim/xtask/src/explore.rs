//! `explore`: exhaustive model checking of the production core in small clusters.

// The time is for people; no search reads this clock.
#![allow(clippy::disallowed_types)]

use std::time::{Duration, Instant as WallClock};

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, group, out, parse_duration, with_spinner};
use raft_sim_explore::explore::{Bounds, Model, Progress, Verdict};
use raft_sim_oracles::failure::FailureKind;

/// The models to check, and when to stop.
#[derive(Args, Clone, Debug)]
pub(crate) struct ExploreArguments {
    /// The models to check, by name [default: all small models]
    #[arg(value_name = "MODEL", value_parser = Model::named, conflicts_with = "voters")]
    models: Vec<Model>,
    /// List the models without checking them
    #[arg(long)]
    list: bool,
    #[command(flatten)]
    bounds: Option<Bounds>,
    /// Stop checking a model after this time: 90s, 10m, 8h
    #[arg(long = "for", value_parser = parse_duration, value_name = "TIME")]
    time: Option<Duration>,
    /// Stop checking a model when the search uses about this many GiB of memory
    #[arg(long, value_name = "GIB", default_value_t = 8, value_parser = clap::value_parser!(u64).range(1..=1 << 20))]
    memory: u64,
}

pub(crate) fn main(arguments: &ExploreArguments) -> Result<u8, String> {
    if arguments.list {
        for Model { name, about, is_large, must_break, .. } in Model::all() {
            let kind = if is_large { "(large) " } else { must_break.map_or("", |_| "(control) ") };
            out!("{name:<18} {kind}{about}");
        }
        return Ok(EXIT_OK);
    }
    let models = match arguments.bounds {
        Some(bounds) => vec![Model::bounded("your own", "", bounds)],
        None if arguments.models.is_empty() => Model::all().into_iter().filter(|it| !it.is_large).collect(),
        None => arguments.models.clone(),
    };
    print_row(["model", "states", "depth", "server steps", "seconds", "result"]);
    let mut exit = EXIT_OK;
    for model in models {
        match arguments.check(&model)? {
            Verdict::Holds => {}
            Verdict::BreaksAsItMust(_) if arguments.models.is_empty() => {}
            Verdict::BreaksAsItMust(example) => out!("\n{example}\n"),
            Verdict::Broken(example) => {
                out!("\n{example}");
                let kind = if example.broken.oracle == "panic" {
                    FailureKind::Panic
                } else {
                    FailureKind::Invariant
                };
                return Ok(kind.exit_code());
            }
            Verdict::Vacuous(_) | Verdict::Stopped => exit = FailureKind::Undecided.exit_code(),
        }
    }
    Ok(exit)
}

impl ExploreArguments {
    /// Searches a model within the limits of time and memory, and prints its row.
    fn check(&self, model: &Model) -> Result<Verdict, String> {
        let (began, name) = (WallClock::now(), model.name);
        let (verdict, Progress { states, depth, steps, .. }) = with_spinner(name, |bar| {
            model.search(&mut |Progress { states, depth, bytes, .. }| {
                bar.set_message(format!("{name}: {} states, depth {depth}", group(*states as u64)));
                self.time.is_none_or(|time| began.elapsed() < time) && (*bytes as u64) < self.memory << 30
            })
        })?;
        let result = match &verdict {
            Verdict::Holds => "every state keeps the rules".to_owned(),
            Verdict::BreaksAsItMust(example) => {
                format!("control: breaks {}, as it must", example.broken.oracle)
            }
            Verdict::Broken(example) => format!("BROKEN: {}", example.broken.oracle),
            Verdict::Vacuous(why) => format!("PROVES NOTHING: {why}"),
            Verdict::Stopped => format!("stopped: no path of fewer than {depth} steps violates a rule"),
        };
        let [states, depth, steps, seconds] =
            [states as u64, depth.into(), steps as u64, began.elapsed().as_secs()].map(group);
        print_row([name, &states, &depth, &steps, &seconds, &result]);
        Ok(verdict)
    }
}

fn print_row([name, states, depth, steps, seconds, result]: [&str; 6]) {
    out!("{name:<18} {states:>13} {depth:>6} {steps:>12} {seconds:>8}  {result}");
}

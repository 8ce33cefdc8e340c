//! raft-groups beside raft-rs 0.7 on raft-engine 0.4.2: many groups on three nodes, on real files. The README has the method.
#![allow(clippy::disallowed_types, clippy::disallowed_methods, reason = "a host has clocks and threads")]

mod clients;
mod cluster;
mod meter;
mod network;
mod ours;
mod peer;
mod run;
mod settings;

use std::process::{self, Command, ExitCode, Stdio};
use std::{env, fs};

use raft_compare::table::{Pairs, Samples};

use crate::cluster::Node;
use crate::ours::Ours;
use crate::peer::Peer;
use crate::settings::Settings;

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let result = Settings::parse(&arguments).and_then(|settings| {
        settings.groups.iter().try_for_each(|groups| match &settings.only {
            Some(side) => run_here(&settings, side, *groups),
            None => {
                compare(&arguments, settings.pairs.unwrap_or(if *groups > 1_000 { 3 } else { 5 }), *groups)
            }
        })
    });
    result.inspect_err(|error| eprintln!("error: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn compare(arguments: &[String], pairs: usize, groups: usize) -> Result {
    let mut sides = [(Ours::NAME, Vec::new()), (Peer::NAME, Vec::new())];
    for turn in (0..pairs).flat_map(|pair| [pair % 2, 1 - pair % 2]) {
        let (side, runs) = &mut sides[turn];
        runs.push(run_apart(arguments, side, groups)?);
    }
    let [(_, ours), (_, theirs)] = sides;
    let title = format!("groups: {groups}, pairs: {pairs}");
    println!("{title:<32} {:<28} {:<28} ours / theirs", Ours::NAME, Peer::NAME);
    for (row, (name, _)) in ours[0].iter().enumerate() {
        let pairs = Pairs(ours.iter().zip(&theirs).map(|(a, b)| (a[row].1, b[row].1)).collect());
        let ratios: Option<_> = pairs.0.iter().map(|(a, b)| (*b > 0.0).then(|| a / b)).collect();
        let ratios = ratios.map_or("-".into(), |ratios| spread(&Samples::new(ratios)));
        println!("{name:<32} {:<28} {:<28} {ratios}", spread(&pairs.ours()), spread(&pairs.theirs()));
    }
    println!();
    Ok(())
}

fn spread(samples: &Samples) -> String {
    let digits = [10.0, 100.0].iter().filter(|bound| samples.median() < **bound).count();
    format!("{:.digits$} ({:.digits$} to {:.digits$})", samples.median(), samples.min(), samples.max())
}

/// Each run has its own process, so that it inherits no memory.
fn run_apart(arguments: &[String], side: &str, groups: usize) -> Result<Vec<(String, f64)>> {
    let mut command = Command::new(env::current_exe()?);
    command.args(arguments).args(["--only", side, "--groups", &groups.to_string()]);
    let output = command.stderr(Stdio::inherit()).output()?;
    if !output.status.success() {
        return Err(format!("a run has failed; repeat it with --only {side} --groups {groups}").into());
    }
    let parse = |line: &str| {
        let (name, value) = line.rsplit_once(' ').ok_or("a run has printed a line without a value")?;
        Ok((name.trim_end().into(), value.parse()?))
    };
    String::from_utf8(output.stdout)?.lines().map(parse).collect()
}

fn run_here(settings: &Settings, side: &str, groups: usize) -> Result {
    let measure = match side {
        Ours::NAME => run::measure::<Ours>,
        Peer::NAME => run::measure::<Peer>,
        _ => return Err(format!("--only takes {} or {}, not {side}", Ours::NAME, Peer::NAME).into()),
    };
    let path = settings.directory.join(format!("shards-{}", process::id()));
    fs::create_dir(&path)
        .map_err(|error| format!("{} can't be created: {error}; give another --directory", path.display()))?;
    let figures = measure(settings, groups, &path);
    fs::remove_dir_all(&path)?;
    // The first sync of the next run must not pay for this removal.
    fs::File::open(&settings.directory)?.sync_all()?;
    figures?.iter().for_each(|(name, value)| println!("{name:<32} {value:.3}"));
    Ok(())
}

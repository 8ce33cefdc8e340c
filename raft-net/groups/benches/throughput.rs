//! Measures the commands a second of three `GroupNode`s in one process: on UDP sockets with encryption, on real files, with one session
//! for each group, and with a state machine that does not say `IS_QUICK`. `docs/reference/benchmarks.md` has the result.
//!
//! The program uses only the API of release 0.1.2, so it can be built against that release too. `--beside` names such a build, and runs
//! the two programs in turn.
//!
//! Such a state machine needs a job on the thread pool and a further visit for each command, so it gains nothing from applying in place.
#![allow(clippy::float_arithmetic, reason = "it prints rates and ratios")]

mod cluster;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use raft_net_groups::Group;
use raft_net_groups::raft_net::{Consistency, Span};
use tokio::task::JoinSet;
use tokio::time::sleep;

use self::cluster::{Fallible, all, create_group, folder_on_disk, start};

const USAGE: &str = "usage: throughput [--groups 1000] [--window 1] [--seconds 3] [--heartbeat-ms 100] [--pairs 5] [--beside PROGRAM]";
const VALUE_BYTES: usize = 256;
const KEYS: u64 = 16;
/// Sessions open, and congestion windows grow, in this time.
const WARM_UP: Duration = Duration::from_secs(1);

struct Settings {
    groups: u64,
    window: u64,
    seconds: u64,
    heartbeat_ms: u64,
    pairs: u64,
    beside: Option<PathBuf>,
}

fn main() -> Fallible<()> {
    let mut settings =
        Settings { groups: 1_000, window: 1, seconds: 3, heartbeat_ms: 100, pairs: 5, beside: None };
    // `cargo bench` adds `--bench`.
    let mut arguments = std::env::args().skip(1).filter(|argument| argument != "--bench");
    while let Some(option) = arguments.next() {
        let value = arguments.next().ok_or(USAGE)?;
        let number = || value.parse().ok().filter(|number| *number > 0).ok_or(USAGE);
        match option.as_str() {
            "--groups" => settings.groups = number()?,
            "--window" => settings.window = number()?,
            "--seconds" => settings.seconds = number()?,
            "--heartbeat-ms" => settings.heartbeat_ms = number()?,
            "--pairs" => settings.pairs = number()?,
            "--beside" => settings.beside = Some(value.into()),
            _ => return Err(USAGE.into()),
        }
    }
    match &settings.beside {
        Some(other) => compare(&settings, [&std::env::current_exe()?, other]),
        None => tokio::runtime::Runtime::new()?.block_on(measure(&settings)),
    }
}

fn compare(settings: &Settings, programs: [&Path; 2]) -> Fallible<()> {
    let mut rates = [Vec::new(), Vec::new()];
    for side in (0..settings.pairs as usize).flat_map(|pair| [pair % 2, 1 - pair % 2]) {
        let Settings { groups, window, seconds, heartbeat_ms, .. } = settings;
        let arguments =
            format!("--groups {groups} --window {window} --seconds {seconds} --heartbeat-ms {heartbeat_ms}");
        let output =
            Command::new(programs[side]).args(arguments.split(' ')).stderr(Stdio::inherit()).output()?;
        let text = String::from_utf8(output.stdout)?;
        let rate = text.split(' ').next().filter(|_| output.status.success()).ok_or("a run has failed")?;
        rates[side].push(rate.parse::<f64>()?);
    }
    let ratios = rates[0].iter().zip(&rates[1]).map(|(this, other)| this / other).collect();
    let [this, other] = rates;
    for (name, mut samples, digits) in
        [("this program", this, 0), ("the other one", other, 0), ("ratio", ratios, 2)]
    {
        samples.sort_by(f64::total_cmp);
        let (least, median, most) = (samples[0], samples[samples.len() / 2], samples[samples.len() - 1]);
        println!("{name:<14} {median:.digits$} ({least:.digits$} to {most:.digits$})");
    }
    Ok(())
}

async fn measure(settings: &Settings) -> Fallible<()> {
    let folder = folder_on_disk()?;
    let nodes = start(folder.path(), Span::from_millis(settings.heartbeat_ms)).await?;
    let groups = all((0..settings.groups).map(|tag| create_group(nodes.clone(), tag)).collect()).await?;

    let (replies, is_over) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicBool::new(false)));
    let mut writers = JoinSet::new();
    for group in &groups {
        let client = group.connect();
        for _ in 0..settings.window {
            let (client, replies, is_over) = (client.clone(), Arc::clone(&replies), Arc::clone(&is_over));
            writers.spawn(async move {
                for turn in (0..).take_while(|_| !is_over.load(Relaxed)) {
                    client.propose((turn % KEYS, "x".repeat(VALUE_BYTES))).await?;
                    replies.fetch_add(1, Relaxed);
                }
                Ok(())
            });
        }
    }
    sleep(WARM_UP).await;
    let (began, before) = (Instant::now(), replies.load(Relaxed));
    sleep(Duration::from_secs(settings.seconds)).await;
    let rate = (replies.load(Relaxed) - before) as f64 / began.elapsed().as_secs_f64();
    is_over.store(true, Relaxed);
    all(writers).await?;

    for node in &nodes {
        let count = |group: Group<_>| async move { Ok(group.query((), Consistency::Linearizable).await?) };
        let writes = all(groups.iter().map(|group| count(node.group(group.id()))).collect()).await?;
        assert_eq!(writes.iter().sum::<u64>(), replies.load(Relaxed), "each node applies each write once");
    }
    println!("{rate:.0} commands a second");
    drop(groups);
    // Without a handover, which would only take time.
    drop(nodes);
    Ok(())
}

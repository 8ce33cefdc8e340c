//! Compares a small and a large state in redb, in processes with limited memory. It needs Linux.
//!
//! `cargo bench -p raft-net --bench on_disk -- [SMALL_MIB LARGE_MIB]`; the default is 40 and 4096. The files go to `TMPDIR`, which must
//! be on a disk. `docs/reference/benchmarks.md` has results.
//!
//! With `-- backup [MIB]`, it measures a backup under load and its restore instead; the default is 1024. With `-- join [MIB]`, it measures
//! joins and a rolling restart under load.
//!
//! # Method
//! The members are processes on loopback with the default settings. `RLIMIT_DATA` limits each to 512 MiB, which does not include the page
//! cache. The state consists of rows of 4,000 bytes, and a command replaces one row.
//!
//! 1. One member is filled through its log. It then takes 65,536 commands, twice. The bytes are those of its `write` calls, to log and store.
//! 2. It is restarted nine times in each of three ways, and the median counts. A kill follows 2,048 commands. A cold store has been evicted
//!    from the page cache.
//! 3. Two members join, one after the other, while clients try 500 writes a second. A member has joined when it votes and has answered a
//!    linearizable query.
//! 4. In each of 20 rounds under that load, one, two or all members are killed at a random moment. Then each acknowledged write is looked up.
//!
//! The steps in which a removed copy is freed were tuned with this benchmark.

mod backup;
mod cluster;
mod join;
mod member;
mod process;
mod rows;

use std::error::Error;
use std::process::ExitCode;
use std::{env, fs};

use cluster::{Cluster, Restart};

const KILL_ROUNDS: u64 = 20;
/// Room for three stores that may double their files, and a copy at two members, as a multiple of the state.
const ROOM_FACTOR: u64 = 8;

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args().skip(1).filter(|argument| argument != "--bench").collect();
    let size = |text: &str| text.parse::<u32>().ok().filter(|mebibytes| *mebibytes > 0).map(u64::from);
    let result = match arguments.as_slice() {
        [first, rest @ ..] if ["member", "restore", "recover"].contains(&first.as_str()) => {
            member::run(first, rest)
        }
        [first, rest @ ..] if first == "backup" || first == "join" => {
            let measure = if first == "join" { join::measure } else { backup::measure };
            match rest.first().map_or(Some(1_024), |text| size(text)) {
                Some(mebibytes) => check_room(mebibytes).and_then(|()| measure(mebibytes)),
                None => Err(format!("{rest:?} is no size in MiB; try: {first} 1024").into()),
            }
        }
        [] => compare(40, 4_096),
        sizes => match sizes.iter().map(|text| size(text)).collect::<Vec<_>>()[..] {
            [Some(small), Some(large)] if small <= large => compare(small, large),
            _ => Err(format!("{sizes:?} are not two sizes in MiB, the smaller first; try: 40 4096").into()),
        },
    };
    result.inspect_err(|error| eprintln!("error: {error}")).map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

fn check_room(large: u64) -> Result<(), Box<dyn Error>> {
    let disk = rustix::fs::statvfs(env::temp_dir())?;
    let (free, needed) = ((disk.f_bavail * disk.f_frsize) >> 20, ROOM_FACTOR * large + 1_024);
    if free < needed {
        let place = env::temp_dir();
        return Err(
            format!("{} has {free} MiB free, and {needed} are needed; set TMPDIR", place.display()).into()
        );
    }
    Ok(())
}

fn compare(small: u64, large: u64) -> Result<(), Box<dyn Error>> {
    check_room(large)?;
    let columns = (measure(small << 20, small << 20)?, measure(large << 20, small << 20)?);
    println!("| | {small} MiB | {large} MiB | ratio |\n|---|---:|---:|---:|");
    for ((name, small), (_, large)) in columns.0.into_iter().zip(columns.1) {
        let percent = (100 * large + small / 2) / small.max(1);
        println!("| {name} | {small} | {large} | {}.{:02} |", percent / 100, percent % 100);
    }
    println!("No acknowledged write was lost, and the members have equal states.");
    Ok(())
}

fn measure(bytes: u64, hot_bytes: u64) -> Result<Vec<(String, u128)>, Box<dyn Error>> {
    let (root, mut figures) = (tempfile::tempdir()?, Vec::new());
    let mut note = |name: &str, figure: u128| {
        eprintln!("{} MiB: {name}: {figure}", bytes >> 20);
        figures.push((name.to_owned(), figure));
    };
    let mut cluster = Cluster::filled(root.path(), bytes);
    let hot = format!("bytes written for a command, to rows in the first {} MiB", hot_bytes >> 20);
    note(&hot, cluster.bytes_per_write(hot_bytes).into());
    note("bytes written for a command, to any rows", cluster.bytes_per_write(bytes).into());
    let restarts = [
        (Restart::Orderly, "a shutdown"),
        (Restart::Killed, "`kill -9`"),
        (Restart::KilledAndCold, "`kill -9`, with a cold store"),
    ];
    for (restart, name) in restarts {
        let [started, served] = cluster.restart_times(restart);
        note(&format!("first answer after {name}, ms"), served.as_millis());
        note("of that, until `Node::start` returns, ms", started.as_millis());
    }
    for id in [2, 3] {
        let joined = cluster.add_under_load(id);
        note(&format!("member {id} joins under load, ms"), joined.after.as_millis());
        note("writes a second meanwhile", joined.writes as u128 * 1_000_000 / joined.after.as_micros());
        note("longest pause of the writes, ms", joined.pause.as_millis());
    }
    let checked: usize = (0..KILL_ROUNDS).map(|round| cluster.kill_at_random(round)).sum();
    note(&format!("acknowledged writes found after {KILL_ROUNDS} random kills"), checked as u128);
    let peak = format!("peak resident memory, MiB (limit {})", member::MEMORY_BYTES_MAX >> 20);
    note(&peak, (cluster.compare_and_end() >> 20).into());
    note("length of a store's file, MiB", (fs::metadata(member::store(root.path(), 1))?.len() >> 20).into());
    Ok(figures)
}

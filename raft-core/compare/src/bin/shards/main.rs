//! raft-groups beside raft-rs 0.7 on raft-engine 0.4.2: many groups on three nodes, on real files.
//!
//! # Method
//! `shards` runs three nodes in one process, on real files with real syncs. It needs Linux. Each node leads a third of the
//! groups, and each group has one command of 256 bytes in flight, or as many as `--window` says, without a session. Each run has its own process:
//!
//! 1. The groups are formed, and each commits 4 commands. The directories are copied.
//! 2. The load warms up for 0.4 seconds, and then runs for 2. The clock stops at the last reply.
//! 3. Each replica must apply exactly the commands that got a reply, in order. A refusal or a change of leader fails the run.
//! 4. Three nodes restart from the copies, which are in the page cache. The clock stops when each replica has applied
//!    the entries that it knows to be committed, and then its state must have 3 commands. The fourth needs an election, which is not measured.
//!
//! CPU time and memory are those of the whole process. Bytes written are those given to system calls, zeros included.
//! Peak memory grows with the commands of a run, so it counts against the faster side.
//! Use an idle machine: on two overloaded cores, raft-groups has failed the run with 10,000 groups.
//!
//! | both sides | |
//! |---|---|
//! | threads of a node | an event loop, which also applies and reads; a writer of the log; one for other work on files |
//! | writes | one batch with one sync is under way, and the next one collects the writes of all groups. A leader sends before it writes. A commit index is written only with entries. No compression |
//! | network | encoded messages, in one buffer for each round and receiver; no loss, no delay |
//! | members | three voters from the start |
//! | settings | a heartbeat every 500 ms, an election timeout of 5 s, pre-vote, check-quorum, no commit notices |
//! | compaction | after 4 MiB in a group, or 512 MiB in a node. **A run of 2 seconds with many groups reaches neither** |
//!
//! | | raft-groups | raft-rs on raft-engine |
//! |---|---|---|
//! | messages | its link: datagrams of 1,200 bytes, checksums, acknowledgements, congestion control | protobuf, decoded without a copy of the command; the work of TCP is left out |
//! | log files | 16 MiB, recycled; a new one is filled with zeros unless batches are large, as in raft-net; a mirrored table | 128 MiB, allocated in steps, not filled |
//! | a batch | about 1 MiB at most, and up to 8 MiB while the disk is quick | no limit |
//! | applied entries in memory | up to 16 KiB a replica | only those that a follower lacks |
//! | requests | tickets, timeouts and limits on memory; the leader decodes each command once more, as a check | none of these |
//! | finding a group | by its id, in maps | by its number, in an array |
//! | timers | one queue; idle groups become quiescent | each group gets a tick in each heartbeat interval |
//! | retries | after 500 ms, and the rollback check may take 5 s. Both are longer than the defaults | after a heartbeat; no rollback check |
//! | applying | within the replica's visit, by `poll_action_applying` | in the `Ready` loop |
//! | a snapshot | a file, with its own syncs | a value in the next batch; never sent |
//! | freeing files | collection | `purge_expired_files` at each tick |
//! | restart | one thread reads the log; the start is recorded durably; then each group loads its own entries | up to four threads read it; "logs open" includes loading all entries, in about the order of the file |
//! | overflow checks | on in raft-core and raft-groups, but not in their generic code, which this program compiles | off |
//!
//! | option | default | meaning |
//! |---|---|---|
//! | `--groups` | `1,100,1000,10000` | the numbers of groups |
//! | `--pairs`, `--seconds` | 5 (3 above 1,000 groups), 2 | runs of each side, and the length of the load |
//! | `--directory` | that of the program | where a run makes its subdirectory; it must be on a disk |
//! | `--only` | | one run of `raft-groups` or `raft-rs`, for a profile |
//! | `--inline` | off | on both sides the event loop writes the log itself |
//! | `--commit-notices` | off | on both sides leaders announce each commit |
//! | `--prefill MIB` | off | raft-engine gets files of 16 MiB, and fills so many MiB of them before the run. That resembles an engine that has run long enough to recycle files. Its restart fills some again, so ignore those rows |
//! | `--datagram BYTES` | 1,200 | the datagrams of raft-groups |
//! | `--cache BYTES` | 16,384 | the applied entries that a leader of raft-groups keeps in memory for followers that lack them |
//!
//! # Where the time of raft-groups goes
//! `work groups` runs the same load in one thread and in virtual time, so that `.ci/costs` can count its instructions:
//!
//! ```sh
//! cargo build --release --no-default-features --bin work
//! valgrind --tool=callgrind --cache-sim=yes --LL=1048576,16,64 --toggle-collect='*Lockstep*::commit' target/release/work groups 1000 1 10000
//! ```
//!
//! A command costs about 33,000 instructions and 10 allocations on three nodes. No function has more than a tenth of them. With 10,000
//! groups, most of the time goes to cache misses and the allocator.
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

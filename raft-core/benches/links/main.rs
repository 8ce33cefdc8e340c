//! How much of a long, lossy path a cluster uses, how long a commit takes there, and how a path is shared with TCP. All settings are the
//! defaults. The time is virtual, so the figures are the same on every machine.
//!
//! `cargo bench --profile release -p raft-core --bench links`. Nothing is asserted. After `--`, a text picks the rows that
//! contain it.
//!
//! Three replicas run with commands of 1,000 bytes and disks that take no time. The time of a follower that catches up begins when its paths
//! are repaired. The congestion control was tuned on the first eleven paths, on the jitter at 30 ms and on the first six paths with TCP, and
//! on jitter, bursts and route changes with other parameters than those here.
//!
//! `RAFT_TESTS=full cargo test -p raft-net --test kv -- links::long_ far_apart::long_ --nocapture` measures real processes, also beside the
//! kernel's TCP.

mod cluster;
mod host;
mod path;
mod tcp;

use cluster::{Cluster, Load};
use path::{Oddity, Path, SECOND};
use tcp::Tcp;

const SEEDS: u64 = 3;
/// What a follower has missed.
const MISSED: u64 = 64_000_000;
/// A follower that takes longer is judged by what it has by then.
const PATIENCE: u64 = 300 * SECOND;

fn main() {
    let mut words = std::env::args().skip(1).filter(|word| word != "--bench");
    let only = words.next().unwrap_or_default();
    let table = |head: &str, paths: Vec<Path>, cells: &dyn Fn(Path) -> String| {
        println!("\n| path | {head} |\n|---|{}", "---|".repeat(head.split('|').count()));
        for path in paths.into_iter().filter(|path| words_of(*path).contains(&only)) {
            println!("| {} | {} |", words_of(path), cells(path));
        }
    };
    println!(
        "Bytes of commands, in percent of what the path delivers: the median of {SEEDS} seeds, and their range."
    );
    let head = "new commands | catching up by the log | by a snapshot | bytes sent for one of the snapshot | elections";
    table(head, paths(), &shares);
    let lossy = [1, 5].map(|loss_percent| Path::new(200, 200, loss_percent));
    table("p99 of a commit in round trips, at 1 a second | at 100 | at 1,000", lossy.into(), &|path| {
        [1, 100, 1_000].map(|per_second| latency(Cluster::new(path, 0), per_second)).join(" | ")
    });
    let queues = [(50, 12), (50, 50), (50, 200), (200, 50), (200, 200), (200, 800), (10, 30), (100, 150)];
    let shared = queues
        .map(|(round_trip_ms, queue_ms)| Path { megabits: 20, ..Path::new(round_trip_ms, queue_ms, 0) });
    table("commands and TCP, if they begin first | if TCP does", shared.into(), &|path| {
        [false, true].map(|is_tcp_first| beside_tcp(Cluster::new(path, 0), is_tcp_first)).join(" | ")
    });
}

fn paths() -> Vec<Path> {
    let lossy = |(round_trip_ms, queue_ms)| [0, 1, 5].map(|loss| Path::new(round_trip_ms, queue_ms, loss));
    let mut paths = [(1, 100), (50, 100), (200, 200)].map(lossy).concat();
    let odd = |oddity, path| Path { oddity, ..path };
    paths.extend([
        Path::new(200, 50, 0),
        odd(Oddity::OneLine, Path { megabits: 10, ..Path::new(1, 1_000, 0) }),
        odd(Oddity::Reordering(10), Path::new(100, 100, 1)),
        odd(Oddity::Jitter(10), Path::new(100, 100, 1)),
        odd(Oddity::Jitter(10), Path::new(30, 100, 1)),
        odd(Oddity::Jitter(20), Path::new(70, 100, 2)),
        odd(Oddity::Reordering(6), Path::new(15, 100, 3)),
        odd(Oddity::Bursts(50), Path::new(100, 100, 2)),
        odd(Oddity::Reroute(120), Path::new(40, 100, 1)),
        odd(Oddity::Reroute(40), Path::new(120, 100, 1)),
    ]);
    paths
}

fn words_of(Path { megabits, round_trip_ms, queue_ms, loss_percent, oddity }: Path) -> String {
    let oddity = match oddity {
        Oddity::None => String::new(),
        Oddity::OneLine => ", one line for both followers".into(),
        Oddity::Reordering(ms) => format!(", jitter of {ms} ms that reorders"),
        Oddity::Jitter(ms) => format!(", jitter of {ms} ms"),
        Oddity::Bursts(datagrams) => format!(" in bursts of {datagrams}"),
        Oddity::Reroute(ms) => format!(", then a route of {ms} ms"),
    };
    format!("{megabits} Mbit/s, {round_trip_ms} ms, queue {queue_ms} ms, loss {loss_percent} %{oddity}")
}

/// What a run has measured.
struct Share {
    bytes_per_second: u64,
    sent_percent: u64,
    elections: u64,
}

fn shares(path: Path) -> String {
    let measures: [&dyn Fn(Cluster) -> Share; 3] =
        [&throughput, &|cluster| catching_up(cluster, false), &|cluster| catching_up(cluster, true)];
    let (mut elections, mut sent) = (0, 0);
    let cells = measures.map(|measure| {
        let runs: Vec<Share> = (0..SEEDS).map(|seed| measure(Cluster::new(path, seed))).collect();
        elections += runs.iter().map(|run| run.elections).sum::<u64>();
        sent = runs.iter().map(|run| run.sent_percent).max().unwrap_or(0);
        let mut all: Vec<u64> =
            runs.iter().map(|run| percent(run.bytes_per_second, path.delivered())).collect();
        all.sort_unstable();
        let (least, median, most) = (all[0], all[all.len() / 2], all[all.len() - 1]);
        if least == most { median.to_string() } else { format!("{median} ({least} to {most})") }
    });
    format!("{} | {} | {elections}", cells.join(" | "), hundredths(sent))
}

fn percent(part: u64, whole: u64) -> u64 {
    (part * 1_000 / whole + 5) / 10
}

fn hundredths(number: u64) -> String {
    format!("{}.{:02}", number / 100, number % 100)
}

/// Bytes of commands that are committed in a second, over ten seconds after three of warming up. With one line, those that
/// both followers get.
fn throughput(mut cluster: Cluster) -> Share {
    let (term, (leader, _)) = (cluster.begin_measuring(), cluster.pair());
    let [before, after] = [3, 10].map(|seconds| {
        cluster.run(seconds, Load::Full);
        let applied = |node: usize| cluster.hosts[node % cluster.hosts.len()].replica.state().0;
        if cluster.path.oddity == Oddity::OneLine {
            applied(leader + 1) + applied(leader + 2)
        } else {
            cluster.applied()
        }
    });
    Share { bytes_per_second: (after - before) / 10, sent_percent: 0, elections: cluster.term() - term }
}

/// The bytes that a follower has missed, divided by the seconds from the repair of its paths until it has applied them.
fn catching_up(mut cluster: Cluster, is_compacted: bool) -> Share {
    let ((_, behind), path) = (cluster.pair(), cluster.path);
    cluster.cut_off(behind, true);
    cluster.path = Path { megabits: 1_000, ..path };
    while cluster.applied() < MISSED || cluster.hosts.iter().any(|host| !host.open.is_empty()) {
        cluster.step(if cluster.applied() < MISSED { Load::Full } else { Load::None });
    }
    if is_compacted {
        cluster.hosts.iter_mut().for_each(|host| host.replica.take_snapshot());
    }
    cluster.path = path;
    cluster.cut_off(behind, false);
    let (term, began, missed) = (cluster.begin_measuring(), cluster.now, cluster.applied());
    let has = |cluster: &Cluster| cluster.hosts[behind].replica.state().0;
    while has(&cluster) < missed && cluster.now < began + PATIENCE {
        cluster.step(Load::None);
    }
    Share {
        bytes_per_second: has(&cluster) * SECOND / (cluster.now - began),
        sent_percent: percent(cluster.sent[behind], missed),
        elections: cluster.term() - term,
    }
}

/// Of 1,000 commands at least, after five seconds of warming up.
fn latency(mut cluster: Cluster, per_second: u64) -> String {
    cluster.begin_measuring();
    for seconds in [5, (1_000 / per_second).max(60)] {
        cluster.hosts.iter_mut().for_each(|host| host.took.clear());
        cluster.run(seconds, Load::Steady(per_second));
    }
    let mut took: Vec<u64> = cluster.hosts.iter().flat_map(|host| host.took.iter().copied()).collect();
    took.sort_unstable();
    hundredths(percent(took[took.len() * 99 / 100], cluster.path.round_trip_ms * 1_000))
}

/// The shares of the path to the one follower that is in reach, over a minute, 20 seconds after the second flow has begun.
fn beside_tcp(mut cluster: Cluster, is_tcp_first: bool) -> String {
    let (leader, follower) = cluster.pair();
    cluster.cut_off((follower + 1) % cluster.hosts.len(), true);
    let (term, tcp) = (cluster.begin_measuring(), || Some((Tcp::default(), leader, follower)));
    cluster.tcp = tcp().filter(|_| is_tcp_first);
    cluster.run(5, if is_tcp_first { Load::None } else { Load::Full });
    cluster.tcp = cluster.tcp.take().or_else(tcp);
    let [before, after] = [20, 60].map(|seconds| {
        cluster.run(seconds, Load::Full);
        [cluster.applied(), cluster.tcp.as_ref().map_or(0, |(tcp, ..)| tcp.delivered)]
    });
    let [commands, tcp] =
        [0, 1].map(|flow| percent(after[flow] - before[flow], 60 * cluster.path.delivered()));
    let elections = cluster.term() - term;
    format!(
        "{commands} and {tcp}{}",
        if elections > 0 { format!(", {elections} elections") } else { String::new() }
    )
}

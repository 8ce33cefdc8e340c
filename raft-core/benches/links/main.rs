//! How much of a long, lossy link a cluster uses: for new commands, and for a follower that catches up from the log or from a
//! snapshot. Virtual time, so the figures are the same on every machine.
//!
//! `cargo bench --profile release -p raft-core --bench links`. Nothing is asserted. After `--`, a text picks the rows that
//! contain it.

mod cluster;
mod host;
mod link;

use cluster::Cluster;
use link::{BYTES_PER_SECOND, Path, SECOND};
use raft_core::replica::ReplicaConfig;
use raft_core::wire::{Encoder, WireConfig};
use raft_core::{Config, Span};

const SEEDS: u64 = 3;
/// What a follower has missed.
const MISSED: u64 = 64_000_000;
/// A follower that takes longer is judged by what it has by then.
const PATIENCE: u64 = 300 * SECOND;

fn main() {
    println!(
        "Bytes of commands, in percent of what the link delivers. With losses: the median of {SEEDS} seeds, and their range.\n"
    );
    println!(
        "| settings | round trip | queue | loss | new commands | catching up by the log | by a snapshot |"
    );
    println!("|---|---|---|---|---|---|---|");
    let only = std::env::args().nth(1).filter(|word| word != "--bench").unwrap_or_default();
    let lossy = |(round_trip_ms, queue_ms)| {
        [0, 1, 5].map(|loss_percent| Path { round_trip_ms, queue_ms, loss_percent })
    };
    let mut paths = [(1, 100), (50, 100), (200, 200)].map(lossy).concat();
    paths.push(Path { round_trip_ms: 200, queue_ms: 50, loss_percent: 0 });
    for (name, is_fitted) in [("default", false), ("for the link", true)] {
        for path in paths.iter().copied() {
            let row = format!(
                "{name} | {} ms | {} ms | {} %",
                path.round_trip_ms, path.queue_ms, path.loss_percent
            );
            if row.contains(&only) {
                let settings = if is_fitted { for_the_link(path) } else { by_default() };
                println!("| {row} | {} |", shares(path, settings).join(" | "));
            }
        }
    }
}

fn shares(path: Path, (raft, encoder): (Config, Encoder)) -> [String; 3] {
    let config = ReplicaConfig { raft, snapshot_after_bytes: 1 << 40, ..ReplicaConfig::default() };
    let measures: [&dyn Fn(Cluster) -> u64; 3] =
        [&throughput, &|cluster| catching_up(cluster, path, false), &|cluster| {
            catching_up(cluster, path, true)
        }];
    measures.map(|measure| {
        let share =
            |seed| (measure(Cluster::new(path, &config, &encoder, seed)) * 1_000 / delivered(path) + 5) / 10;
        if path.loss_percent == 0 {
            return share(0).to_string();
        }
        let mut all: Vec<u64> = (0..SEEDS).map(share).collect();
        all.sort_unstable();
        format!("{} ({} to {})", all[all.len() / 2], all[0], all[all.len() - 1])
    })
}

/// Bytes a second that arrive, with all headers.
fn delivered(path: Path) -> u64 {
    BYTES_PER_SECOND * u64::from(100 - path.loss_percent) / 100
}

fn by_default() -> (Config, Encoder) {
    (Config::default(), Encoder::new(WireConfig::default()))
}

/// The settings that docs/replication.md recommends.
fn for_the_link(path: Path) -> (Config, Encoder) {
    let usual = Config::default();
    // What the link carries in a round trip, or in 100 ms, less headers and parity.
    let share = 90 - 3 * u64::from(path.loss_percent.min(1)) - 3 * u64::from(path.loss_percent);
    let window = BYTES_PER_SECOND * path.round_trip_ms.max(100) / 1_000 * share / 100;
    let scaled = |count: usize| (count as u64 * window).div_ceil(usual.window_bytes_max) as usize;
    let config = Config {
        election_timeout: usual.election_timeout.max(Span::from_millis(5 * path.round_trip_ms)),
        window_bytes_max: window,
        reorder_bytes_max: 2 * window,
        window_appends_max: scaled(usual.window_appends_max),
        chunks_in_flight_max: (window / usual.chunk_bytes_max) as usize,
        ..usual
    };
    let mut encoder = Encoder::new(WireConfig::default());
    encoder.expect_loss(path.loss_percent).expect("it is within the limit");
    (config, encoder)
}

/// Bytes of commands that are committed in a second, over five seconds after three of warming up.
fn throughput(mut cluster: Cluster) -> u64 {
    let [before, after] = [3, 5].map(|seconds| {
        let until = cluster.now + seconds * SECOND;
        while cluster.now < until {
            cluster.step(true);
        }
        cluster.applied()
    });
    (after - before) / 5
}

/// The bytes that a follower has missed, divided by the seconds from the repair of its links until it has applied them.
fn catching_up(mut cluster: Cluster, path: Path, is_compacted: bool) -> u64 {
    let behind = (cluster.leader().expect("a new cluster has one") + 1) % cluster.hosts.len();
    cluster.cut_off(behind, true);
    cluster.lose(0);
    while cluster.applied() < MISSED || cluster.hosts.iter().any(|host| host.open > 0) {
        cluster.step(cluster.applied() < MISSED);
    }
    if is_compacted {
        cluster.hosts.iter_mut().for_each(|host| host.replica.take_snapshot());
    }
    cluster.cut_off(behind, false);
    cluster.lose(path.loss_percent);
    let (began, missed) = (cluster.now, cluster.applied());
    let has = |cluster: &Cluster| cluster.hosts[behind].replica.state().0;
    while has(&cluster) < missed && cluster.now < began + PATIENCE {
        cluster.step(false);
    }
    has(&cluster) * SECOND / (cluster.now - began)
}

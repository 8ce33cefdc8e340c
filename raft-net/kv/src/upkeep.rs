//! Regular upkeep of the metrics.

use std::time::Duration;

use metrics_exporter_prometheus::PrometheusHandle;
use raft_net::Node;
use raft_net::secure::Connection;
use tokio::time::MissedTickBehavior;

use crate::store::Store;

/// The time between two runs. A busy node takes some ten thousand samples meanwhile.
pub(crate) const EVERY: Duration = Duration::from_secs(5);

/// Adds waiting samples to their histograms, until the task is aborted. Otherwise the samples would wait for the next scrape, and
/// without scrapes they would use more and more memory.
pub(crate) async fn run(metrics: PrometheusHandle, every: Duration) {
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        metrics.run_upkeep();
    }
}

/// Says so once if no other node answers for long. Members without the right secret are silent to each other.
pub(crate) async fn watch_peers(node: Node<Store>) {
    /// Attempts of half a minute.
    const ATTEMPTS: u32 = 60;
    while node.status().stopped.is_none() {
        tokio::time::sleep(EVERY).await;
        let peers = node.connections().await;
        let is_vain = |peer: &Connection| !peer.is_connected() && peer.attempts > ATTEMPTS;
        if !peers.is_empty() && peers.iter().all(is_vain) {
            tracing::warn!(
                "no other node has answered yet: they may be down or out of reach, or have another secret_file"
            );
            return;
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use metrics::histogram;
    use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusRecorder};

    use super::*;

    const ROUNDS: u64 = 64;
    /// Samples of 8 bytes each: 64 MiB in all rounds.
    const SAMPLES_A_ROUND: u64 = 128 << 10;
    /// Other tests in this process use less memory than this at the same time.
    const NOISE_KIB: u64 = 16 << 10;

    /// The memory of this process.
    fn memory_kib() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find(|line| line.starts_with("VmRSS")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse().unwrap()
    }

    /// The growth of this process while samples are taken without scrapes.
    async fn growth_kib(recorder: &PrometheusRecorder) -> u64 {
        let samples = metrics::with_local_recorder(recorder, || histogram!("seconds"));
        let before = memory_kib();
        for _ in 0..ROUNDS {
            for sample in 0..SAMPLES_A_ROUND {
                samples.record(sample as f64);
            }
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
        memory_kib().saturating_sub(before)
    }

    #[tokio::test]
    async fn samples_that_nobody_scrapes_take_no_memory() {
        let kept = PrometheusBuilder::new().build_recorder();
        let upkeep = tokio::spawn(run(kept.handle(), Duration::from_millis(1)));
        let growth = growth_kib(&kept).await;
        upkeep.abort();
        assert!(growth < NOISE_KIB, "grew by {growth} KiB with upkeep");
        let count = format!("seconds_count {}", ROUNDS * SAMPLES_A_ROUND);
        let text = kept.handle().render();
        assert!(text.contains(&count), "every sample counts: {text}");

        // This shows that the measurement works.
        let forgotten = PrometheusBuilder::new().build_recorder();
        let growth = growth_kib(&forgotten).await;
        assert!(growth > 2 * NOISE_KIB, "grew by {growth} KiB without upkeep");
        drop(forgotten);
    }
}

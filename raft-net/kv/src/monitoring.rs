//! The metrics at `/metrics`: those of the library, and those of the store and its clients.

use std::sync::OnceLock;
use std::time::{Duration, UNIX_EPOCH};

use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};
use metrics_exporter_prometheus::{PrometheusBuilder, PrometheusHandle};
use raft_core::{Configuration, NodeId};
use tokio::time::MissedTickBehavior;

use crate::exit::{Exit, Fatal};
use crate::store::Usage;

/// The outcomes of requests, each with its HTTP statuses. The last one takes all other statuses.
const OUTCOMES: [(&str, &[u16]); 8] = [
    ("ok", &[200, 204, 304]),
    ("not_found", &[404]),
    ("conflict", &[409, 410, 412]),
    ("redirected", &[307]),
    ("unavailable", &[503]),
    ("unknown", &[504]),
    ("no_space", &[507]),
    ("invalid", &[]),
];

/// One for each of the [`OUTCOMES`].
static REQUESTS: OnceLock<[Counter; OUTCOMES.len()]> = OnceLock::new();

pub(crate) struct Metrics {
    exporter: PrometheusHandle,
    keys: Gauge,
    bytes: Gauge,
    used_bytes: Gauge,
    quota_bytes: Gauge,
    pub(crate) watchers: Gauge,
}

impl Metrics {
    /// Installs the recorder of this process.
    pub(crate) fn install(node: u64) -> Result<Metrics, Fatal> {
        let exporter = PrometheusBuilder::new()
            .install_recorder()
            .map_err(|error| Fatal::new(Exit::Other, format!("metrics can't be recorded: {error}")))?;
        tokio::spawn(keep_up(exporter.clone(), UPKEEP_EVERY));
        describe_counter!("raft_kv_requests_total", "Requests of clients, by their final outcome.");
        let of_outcome =
            |outcome| counter!("raft_kv_requests_total", "node" => node.to_string(), "outcome" => outcome);
        REQUESTS.get_or_init(|| OUTCOMES.map(|(outcome, _)| of_outcome(outcome)));
        let described = |name: &'static str, meaning: &'static str| {
            describe_gauge!(name, meaning);
            gauge!(name, "node" => node.to_string())
        };
        let started = UNIX_EPOCH.elapsed().unwrap_or_default().as_secs_f64();
        described("raft_kv_start_time_seconds", "The Unix time at which this process started.").set(started);
        Ok(Metrics {
            exporter,
            keys: described("raft_kv_keys", "The keys in the store."),
            bytes: described("raft_kv_store_bytes", "The bytes of all keys and values."),
            used_bytes: described(
                "raft_kv_quota_used_bytes",
                "The size of the store that counts against the quota.",
            ),
            quota_bytes: described("raft_kv_quota_bytes", "The size above which the store refuses to grow."),
            watchers: described("raft_kv_watchers", "Open watches."),
        })
    }

    pub(crate) fn note_store(&self, keys: u64, bytes: u64) {
        self.keys.set(keys as f64);
        self.bytes.set(bytes as f64);
    }

    pub(crate) fn note_usage(&self, usage: Usage) {
        self.used_bytes.set(usage.used_bytes as f64);
        self.quota_bytes.set(usage.quota.map_or(f64::INFINITY, |quota| quota.bytes as f64));
    }

    /// The text for Prometheus. It leaves out the series of former members, which the recorder keeps, and which look like dead members.
    pub(crate) fn render(&self, members: &Configuration) -> String {
        let peer_of = |line: &str| line.split_once("peer=\"")?.1.split('"').next()?.parse().ok().map(NodeId);
        let is_current = |line: &&str| peer_of(line).is_none_or(|id| members.member(id).is_some());
        self.exporter.render().split_inclusive('\n').filter(is_current).collect()
    }
}

/// Counts a request of a client by the HTTP status of its answer.
pub(crate) fn count_request(status: u16) {
    let outcome = OUTCOMES.iter().position(|(_, statuses)| statuses.contains(&status));
    if let Some(counters) = REQUESTS.get() {
        counters[outcome.unwrap_or(OUTCOMES.len() - 1)].increment(1);
    }
}

/// The time between two runs of the upkeep. A busy node takes some ten thousand samples meanwhile.
const UPKEEP_EVERY: Duration = Duration::from_secs(5);

/// Adds waiting samples to their summaries. Otherwise the samples would wait for the next scrape, and
/// without scrapes they would use more and more memory.
async fn keep_up(metrics: PrometheusHandle, every: Duration) {
    let mut ticks = tokio::time::interval(every);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        ticks.tick().await;
        metrics.run_upkeep();
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use metrics::histogram;
    use metrics_exporter_prometheus::PrometheusRecorder;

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
        let upkeep = tokio::spawn(keep_up(kept.handle(), Duration::from_millis(1)));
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

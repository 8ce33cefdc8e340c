//! The page of metrics, from what a node tells a recorder.

use std::cell::RefCell;

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use raft_net_support::nodes::Cluster;

use super::{header, row};

const TOP: &str = "# Metrics

A `Node` reports these to the recorder of [`metrics`](https://docs.rs/metrics) that is installed when it starts. raft-kv serves them at `/metrics`,
together with [metrics of its own](../../raft-net/kv/README.md), and has alert rules and a dashboard.

The types are those that raft-kv and `metrics-exporter-prometheus` export by default. A summary has a label `quantile`, and the series `_sum` and `_count`.
To export histograms instead of summaries from your own program, call the exporter's `set_buckets`.

A *link* is the connection to one peer that the node maintains over UDP, with retransmission and congestion control.

| label | is on |
|---|---|
| `node` | all metrics |
| `cluster` | all metrics of the second and later clusters in a process |
| `peer` | metrics about one peer |
| `outcome`, `reason`, `kind` | counters that are split by that label |

The first cluster in a process has no `cluster` label. If all its nodes stop, the next new cluster becomes the unlabelled one.
`raft_net::label_all_clusters()` labels every cluster.

";

#[derive(Default)]
struct Rows(RefCell<String>);

impl Rows {
    fn add(&self, name: &KeyName, kind: &str, meaning: &str) {
        *self.0.borrow_mut() += &row(&[&format!("`{}`", name.as_str()), kind, meaning]);
    }

    fn check<T>(&self, key: &Key, kind: &str, handle: T) -> T {
        assert!(self.0.borrow().contains(&format!("`{}` | {kind}", key.name())), "{key} has no description");
        handle
    }
}

impl Recorder for Rows {
    fn describe_counter(&self, name: KeyName, _: Option<Unit>, meaning: SharedString) {
        self.add(&name, "counter", &meaning);
    }

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        self.check(key, "counter", Counter::noop())
    }

    fn describe_gauge(&self, name: KeyName, _: Option<Unit>, meaning: SharedString) {
        self.add(&name, "gauge", &meaning);
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        self.check(key, "gauge", Gauge::noop())
    }

    fn describe_histogram(&self, name: KeyName, _: Option<Unit>, meaning: SharedString) {
        self.add(&name, "summary", &meaning);
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        self.check(key, "summary", Histogram::noop())
    }
}

#[tokio::main(flavor = "current_thread")]
pub(super) async fn page() -> String {
    let rows = Rows::default();
    let _installed = metrics::set_default_local_recorder(&rows);
    Cluster::started(1).await.stop_all().await;
    format!("{TOP}{}{}", header(&["metric", "type", "meaning"]), rows.0.take())
}

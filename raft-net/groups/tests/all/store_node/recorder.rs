//! Keeps the metrics whose names begin with `raft_groups_`.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};

use metrics::{Counter, Gauge, Histogram, Key, KeyName, Label, Metadata, SharedString, Unit};
use raft_net::NodeId;

const PREFIX: &str = "raft_groups_";

#[derive(Clone, Default)]
pub(super) struct Recorder {
    counters: Series,
    /// Each value is the bits of an `f64`.
    gauges: Series,
}

type Series = Arc<Mutex<BTreeMap<Key, Arc<AtomicU64>>>>;

impl Recorder {
    /// Finds a metric only if its one label is `node`, and if it is a counter exactly when its name ends in `_total`.
    pub(super) fn value(&self, name: &str, node: NodeId) -> Option<u64> {
        let key = Key::from_parts(format!("{PREFIX}{name}"), vec![Label::new("node", node.0.to_string())]);
        let load = |series: &Series| Some(series.lock().unwrap().get(&key)?.load(SeqCst));
        if name.ends_with("_total") {
            load(&self.counters)
        } else {
            load(&self.gauges).map(|bits| f64::from_bits(bits) as u64)
        }
    }

    pub(super) fn count(&self) -> u64 {
        [&self.counters, &self.gauges].iter().map(|series| series.lock().unwrap().len() as u64).sum()
    }
}

fn register(series: &Series, key: &Key) -> Option<Arc<AtomicU64>> {
    key.name().starts_with(PREFIX).then(|| Arc::clone(series.lock().unwrap().entry(key.clone()).or_default()))
}

impl metrics::Recorder for Recorder {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, key: &Key, _: &Metadata<'_>) -> Counter {
        register(&self.counters, key).map_or_else(Counter::noop, |value| Counter::from_arc(value))
    }

    fn register_gauge(&self, key: &Key, _: &Metadata<'_>) -> Gauge {
        register(&self.gauges, key).map_or_else(Gauge::noop, |value| Gauge::from_arc(value))
    }

    fn register_histogram(&self, _: &Key, _: &Metadata<'_>) -> Histogram {
        Histogram::noop()
    }
}

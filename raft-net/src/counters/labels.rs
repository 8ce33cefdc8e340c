//! The labels that tell the nodes of a process apart.
//!
//! A program with one cluster has series without the label `cluster`, and its readers may count on that. So one cluster at a time goes without it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use metrics::Label;
use raft_core::{ClusterId, NodeId};

/// The cluster without the label, while a node of it runs.
static UNLABELLED: Mutex<Weak<ClusterId>> = Mutex::new(Weak::new());
/// These never take that place: their nodes would change series at a restart, and write to those of another cluster.
static LABELLED: Mutex<Vec<ClusterId>> = Mutex::new(Vec::new());
static LABELS_ALL: AtomicBool = AtomicBool::new(false);

/// Adds the label `cluster` to the metrics of every node that starts after this call. By default, the metrics of the
/// first cluster in a process lack that label. If your program runs several clusters, call this function before you
/// start any node, so that the labels do not depend on which cluster starts first.
pub fn label_all_clusters() {
    LABELS_ALL.store(true, Ordering::Relaxed);
}

pub(super) struct Labels {
    common: Vec<Label>,
    _unlabelled: Option<Arc<ClusterId>>,
}

impl Labels {
    pub(super) fn new(cluster: ClusterId, node: NodeId) -> Labels {
        let mut place = UNLABELLED.lock().unwrap_or_else(PoisonError::into_inner);
        let mut labelled = LABELLED.lock().unwrap_or_else(PoisonError::into_inner);
        let first = place.upgrade().unwrap_or_else(|| Arc::new(cluster));
        if *first != cluster && !labelled.contains(&cluster) {
            labelled.push(cluster);
        }
        let has_label = labelled.contains(&cluster) || LABELS_ALL.load(Ordering::Relaxed);
        let unlabelled = (!has_label).then_some(first).inspect(|first| *place = Arc::downgrade(first));
        let mut common = vec![Label::new("node", node.0.to_string())];
        common.extend(unlabelled.is_none().then(|| Label::new("cluster", format!("{:016x}", cluster.0))));
        Labels { common, _unlabelled: unlabelled }
    }

    pub(super) fn common(&self) -> Vec<Label> {
        self.common.clone()
    }

    pub(super) fn with(&self, name: &'static str, value: &str) -> Vec<Label> {
        [self.common(), vec![Label::new(name, value.to_owned())]].concat()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clusters_keep_their_series_through_restarts_in_any_order() {
        let start = |cluster| Labels::new(ClusterId(cluster), NodeId(1));
        let [first, second] = [1, 2].map(start).map(|labels| labels.common());
        assert_eq!((first.len(), second.len()), (1, 2));
        assert_eq!([2, 1].map(start).map(|labels| labels.common()), [second, first]);
    }
}

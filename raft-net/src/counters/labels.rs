//! The labels that tell the nodes of a process apart.
//!
//! A program with one cluster has series without the label `cluster`, and its readers may count on that. So one cluster at a time goes without it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use metrics::Label;
use raft_core::{ClusterId, NodeId};

/// The cluster without the label, while a node of it runs.
static UNLABELLED: Mutex<Weak<ClusterId>> = Mutex::new(Weak::new());
static LABELS_ALL: AtomicBool = AtomicBool::new(false);

/// Gives the metrics of each node that starts from now on the label `cluster`. Without this call, the first of the clusters that run in a
/// process has none. So call it first in a program with several clusters: then no series depends on the order of their starts.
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
        let first = place.upgrade().unwrap_or_else(|| Arc::new(cluster));
        *place = Arc::downgrade(&first);
        let unlabelled =
            Some(first).filter(|first| **first == cluster && !LABELS_ALL.load(Ordering::Relaxed));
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

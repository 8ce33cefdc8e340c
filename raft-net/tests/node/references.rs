//! The generated pages of rules and metrics. `RAFT_DOCS=write` makes these tests write them.

mod metrics;
mod rules;

use raft_net_support::pages::{header, keep_current, row};

#[test]
fn the_page_of_rules_is_current() {
    keep_current("docs/reference/rules.md", &rules::page());
}

#[test]
fn the_page_of_metrics_is_current() {
    keep_current("docs/reference/metrics.md", &metrics::page());
}

//! `status --links`: the link of each node to each other member.
//!
//! A link is `none` if the peer is unreachable or has not been contacted yet. Links between followers are idle, and
//! show their last known values.

use std::time::Duration;

use serde::Serialize;

use super::NodeStatus;
use crate::client::{self, Question};
use crate::print::table;
use crate::report::ConnectionReport;

/// What one node tells.
#[derive(Debug, Serialize)]
pub(super) struct NodeLinks {
    id: u64,
    /// None if it does not answer.
    peers: Option<Vec<ConnectionReport>>,
}

/// Asks the nodes that have told their state.
pub(super) async fn ask(all: &[NodeStatus], token: Option<&str>, patience: Duration) -> Vec<NodeLinks> {
    let mut links = Vec::new();
    for node in all {
        let answer = match node.http.as_ref().filter(|_| node.state.is_some()) {
            Some(http) => {
                client::ask(http, token, &Question::get("/connections").within(Some(patience))).await.ok()
            }
            None => None,
        };
        links.push(NodeLinks { id: node.id, peers: answer.and_then(|answer| answer.json().ok()) });
    }
    links
}

pub(super) fn links_table(all: &[NodeLinks]) -> String {
    let head = ["NODE", "PEER", "LINK", "ROUND TRIP", "LOST", "WINDOW", "QUEUE"];
    let mut rows = Vec::new();
    for NodeLinks { id, peers } in all {
        match peers {
            Some(peers) => {
                rows.extend(peers.iter().filter(|peer| !peer.is_no_member).map(|peer| row(*id, peer)))
            }
            None => rows.push(vec![id.to_string(), String::from("-"), String::from("no answer")]),
        }
    }
    rows.iter_mut().for_each(|row| row.resize(head.len(), String::from("-")));
    table(&head, &rows)
}

fn row(node: u64, ConnectionReport { id, link, .. }: &ConnectionReport) -> Vec<String> {
    let mut row = vec![node.to_string(), id.to_string()];
    let tenths = |tenths: u64, unit: &str| format!("{}.{} {unit}", tenths / 10, tenths % 10);
    if link.is_up {
        row.extend([
            String::from("up"),
            if link.round_trip_us == 0 { String::from("-") } else { tenths(link.round_trip_us / 100, "ms") },
            tenths(link.packets_lost.saturating_mul(1_000) / link.packets_sent.max(1), "%"),
            format!("{} KiB", link.window_bytes >> 10),
            format!("{} KiB", link.queue_bytes.div_ceil(1 << 10)),
        ]);
    } else {
        row.push(String::from("none"));
    }
    row
}

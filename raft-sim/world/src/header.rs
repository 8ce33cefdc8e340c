//! The first line of a trace. `docs/reference/traces.md` describes it.

use serde::Serialize;

use crate::run::RunReport;
use crate::steps::Walk;
use crate::trace::to_json;

const FORMAT: &str = "raft-sim-trace";
/// Grows when a reader of the earlier format would misunderstand the new one. New fields and new kinds of record do not count.
const VERSION: u32 = 2;

/// The first line.
#[derive(Serialize)]
struct Header {
    format: &'static str,
    version: u32,
    /// None for the steps that `explore` found.
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<u64>,
    /// The number of nodes; members and spares.
    nodes: u8,
    /// The first so many nodes are the voters at the beginning.
    voters: u8,
    clients: u32,
    /// In a multi-Raft run: the group that the records are about.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<usize>,
    /// Events of the simulator, and microseconds of virtual time, of all lives.
    events: u64,
    time: u64,
    /// How many lives the run has. The records are those of the last one.
    lives: u32,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    deployment: Vec<String>,
    fingerprint: String,
}

/// The first line of a file with the records of a run.
#[must_use]
pub fn header(report: &RunReport) -> String {
    let (setup, walk) = (&report.setup, report.trace.walk.as_ref());
    let (nodes, voters) = walk.map_or((setup.nodes(), setup.voters), Walk::nodes);
    to_json(&Header {
        format: FORMAT,
        version: VERSION,
        seed: (!report.is_explored).then_some(report.seed),
        nodes,
        voters,
        clients: if walk.is_none_or(Walk::is_of_application) { setup.load.clients } else { 0 },
        group: report.trace.group,
        events: report.events,
        time: report.virtual_time,
        lives: walk.map_or(setup.lives.max(1), |_| 1),
        deployment: walk.map_or_else(
            || report.trace.deployment.parts(),
            |_| vec!["only one random-interleaving test".to_owned()],
        ),
        fingerprint: format!("{:016x}", report.fingerprint),
    })
}

/// The first line for a history of clients that was recorded elsewhere: without a seed, and without nodes.
pub fn header_of_history() -> String {
    format!("{{\"format\":\"{FORMAT}\",\"version\":{VERSION},\"nodes\":0}}")
}

//! The first line of a trace. `docs/reference/traces.md` describes it.

use serde::Serialize;

use crate::plan::Walk;
use crate::run::RunReport;
use crate::trace::to_json;

const FORMAT: &str = "raft-sim-trace";
/// Grows when a reader of the earlier format would misunderstand the new one. New fields and new kinds of record do not count.
const VERSION: u32 = 2;

/// The first line.
#[derive(Serialize)]
struct Header {
    format: &'static str,
    version: u32,
    seed: u64,
    /// The number of nodes; members and spares.
    nodes: u8,
    /// The first so many nodes are the voters at the beginning.
    voters: u8,
    clients: u32,
    /// In a multi-Raft run: the group that the records are about.
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<usize>,
    /// The events and the microseconds of virtual time up to the last record.
    events: u64,
    time: u64,
    /// If the records are those of a walk.
    #[serde(skip_serializing_if = "Option::is_none")]
    schedule: Option<&'static str>,
    fingerprint: String,
}

/// The first line of a file with the records of a run.
#[must_use]
pub fn header(report: &RunReport) -> String {
    let trace = &report.trace;
    let (events, time) = trace.records.last().map_or((0, 0), |last| (last.event, last.time));
    to_json(&Header {
        format: FORMAT,
        version: VERSION,
        seed: report.seed,
        nodes: trace.nodes,
        voters: trace.voters,
        clients: trace.clients,
        group: trace.group,
        events,
        time,
        schedule: trace.walk.as_ref().map(Walk::schedule_name),
        fingerprint: format!("{:016x}", report.fingerprint),
    })
}

/// The first line for a history of clients that was recorded elsewhere: without a seed, and without nodes.
pub fn header_of_history() -> String {
    format!("{{\"format\":\"{FORMAT}\",\"version\":{VERSION},\"nodes\":0}}")
}

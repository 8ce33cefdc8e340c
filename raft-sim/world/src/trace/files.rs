//! Records as JSON lines. `docs/reference/traces.md` describes them.

use serde::Serialize;

use super::{Kind, Record, Trace, What};

/// A further line.
#[derive(Serialize)]
struct Line<'a> {
    event: u64,
    time: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<u8>,
    kind: Kind,
    #[serde(flatten)]
    what: &'a What,
    text: String,
}

impl Trace {
    /// A record as one line of JSON.
    #[must_use]
    pub fn json(&self, record: &Record) -> String {
        let Record { event, time, node, what } = record;
        let (event, time, node, kind) = (*event, *time, *node, what.kind());
        to_json(&Line { event, time, node, kind, what, text: self.sentence(record) })
    }
}

pub(crate) fn to_json(line: &impl Serialize) -> String {
    serde_json::to_string(line).expect("plain structs of strings and numbers always serialize")
}

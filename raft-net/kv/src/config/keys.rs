//! The keys that a configuration file sets, each with the line at which its parser has found it.

use std::collections::BTreeMap;

use serde_json::value::RawValue;
use toml::de::{DeTable, DeValue};

/// The keys of ORaft that stand for one of ours.
const ORAFT_KEYS: [(&str, &str); 6] = [
    ("id", "node_id"),
    ("data", "state_dir"),
    ("election_timeout_ms", "election_timeout_millis"),
    ("heartbeat_ms", "heartbeat_interval_millis"),
    ("raft", "port"),
    ("http", "app_port"),
];

/// The keys of a file, or of one entry of its `nodes`.
#[derive(Clone, Debug, Default)]
pub(super) struct Keys {
    lines: BTreeMap<String, usize>,
    /// The entries of `nodes`, in the order of the file.
    pub(super) nodes: Vec<Keys>,
}

impl Keys {
    /// The keys of a table that was parsed from `text`.
    pub(super) fn of_toml(text: &str, table: &DeTable<'_>) -> Keys {
        let lines = table.keys().map(|key| (key.get_ref().to_string(), line_at(text, key.span().start)));
        let nodes = table.get("nodes").and_then(|nodes| nodes.get_ref().as_array()).into_iter().flatten();
        let nodes = nodes.map(|node| DeValue::as_table(node.get_ref()).map(|node| Keys::of_toml(text, node)));
        Keys { lines: lines.collect(), nodes: nodes.map(Option::unwrap_or_default).collect() }
    }

    /// The keys of a JSON object that is a slice of `text`.
    pub(super) fn of_json(text: &str, object: &str) -> Keys {
        let values: BTreeMap<String, &RawValue> = serde_json::from_str(object).unwrap_or_default();
        let nodes: Vec<&RawValue> =
            values.get("nodes").and_then(|nodes| serde_json::from_str(nodes.get()).ok()).unwrap_or_default();
        // A raw value borrows from the text, so its address gives its position.
        let line_of = |value: &RawValue| line_at(text, value.get().as_ptr().addr() - text.as_ptr().addr());
        Keys {
            lines: values.into_iter().map(|(key, value)| (key, line_of(value))).collect(),
            nodes: nodes.into_iter().map(|node| Keys::of_json(text, node.get())).collect(),
        }
    }

    pub(super) fn has(&self, key: &str) -> bool {
        self.lines.contains_key(key)
    }

    /// The line that sets a field, under either of its names.
    pub(super) fn line_of(&self, field: &str) -> Option<usize> {
        let other = || ORAFT_KEYS.iter().find(|(ours, _)| *ours == field).map(|(_, other)| *other);
        self.lines.get(field).or_else(|| self.lines.get(other()?)).copied()
    }
}

/// The number of the line that contains this byte, from 1.
pub(super) fn line_at(text: &str, offset: usize) -> usize {
    1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count()
}

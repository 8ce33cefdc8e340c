//! Reads the counters in results of version 1, which has a separate table for each kind of counter.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::Total;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Early {
    effects: BTreeMap<String, Row>,
    tallies: BTreeMap<String, Row>,
    marks: BTreeMap<String, Row>,
    exemptions: BTreeMap<String, Row>,
    /// The times, the seeds and the first seed. Only the presets `lasting` and `groups` have this table, which repeats some effects.
    counted: BTreeMap<String, (u64, u64, u64)>,
}

#[derive(Deserialize)]
struct Row {
    #[serde(default, alias = "hits")]
    times: u64,
    seeds: Seeds,
}

#[derive(Deserialize)]
struct Seeds {
    reached: u64,
}

impl Early {
    pub(super) fn into_counters(self) -> BTreeMap<String, Total> {
        let exemptions = self.exemptions.into_iter().map(|(name, row)| (format!("exempt: {name}"), row));
        let rows = self.effects.into_iter().chain(self.tallies).chain(self.marks).chain(exemptions);
        let mut counters = BTreeMap::new();
        for (name, Row { times, seeds }) in rows {
            counters.insert(name, Total { times, seeds: seeds.reached, first_seed: None });
        }
        for (name, (times, seeds, first)) in self.counted {
            counters.insert(name, Total { times, seeds, first_seed: Some(first) });
        }
        counters
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_table_is_read_and_a_repeated_counter_counts_once() {
        let seeds = json!({ "possible": 9, "reached": 2 });
        let tables = json!({
            "effects": { "syncs": { "times": 5, "seeds": seeds } },
            "marks": { "a split vote": { "hits": 3, "evaluated": 40, "seeds": seeds } },
            "exemptions": { "quorum-lost": { "ceiling": 100, "seeds": seeds } },
            "counted": { "syncs": [5, 2, 7] },
        });
        let early: Early = serde_json::from_value(tables).unwrap();
        let expected = json!({
            "syncs": { "times": 5, "seeds": 2, "first_seed": 7 },
            "a split vote": { "times": 3, "seeds": 2, "first_seed": null },
            "exempt: quorum-lost": { "times": 0, "seeds": 2, "first_seed": null },
        });
        assert_eq!(json!(early.into_counters()), expected);
    }
}

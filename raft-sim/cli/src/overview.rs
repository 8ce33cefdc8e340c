//! The most common faults of a run or a seed sweep, in a few lines. `--details` lists all counters.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::layout::{amount, item};

const LINES: [(&str, &[&str]); 4] = [
    ("network", &["partitions", "datagrams with a flipped bit"]),
    ("crashes", &["processes killed", "power losses"]),
    ("disks", &["full disk", "disk failure", "losses of data in walks"]),
    ("time", &["clock set back", "clock set ahead", "early ticks in walks"]),
];

/// The counters of the faults that last begin with this.
const LASTING: &str = "faults: ";
/// Only this many of them are shown.
const LASTING_SHOWN: usize = 6;

/// A line for each topic of which a fault occurred. `counters` says how often each counter was hit.
pub(crate) fn faults(counters: &BTreeMap<&str, u64>) -> Vec<String> {
    let hit = |name: &&'static str| Some((*name, *counters.get(name).filter(|times| **times > 0)?));
    let usual = LINES.map(|(topic, names)| (topic, Vec::from_iter(names.iter().filter_map(hit))));
    let mut lasting = Vec::from_iter(
        counters.iter().filter_map(|(name, times)| Some((name.strip_prefix(LASTING)?, *times))),
    );
    lasting.sort_by_key(|(_, times)| Reverse(*times));
    let hidden = lasting.drain(LASTING_SHOWN.min(lasting.len())..).map(|(_, times)| times).sum();
    lasting.extend((hidden > 0).then_some(("others", hidden)));
    let mut lines = Vec::new();
    for (topic, faults) in usual.into_iter().chain([("lasting", lasting)]).filter(|(_, it)| !it.is_empty()) {
        let figures =
            Vec::from_iter(faults.iter().map(|(name, times)| format!("{name}: {}", amount(*times))));
        let line = format!("{topic:<9} {}", figures.join("; "));
        lines.push(item(if lines.is_empty() { "faults" } else { "" }, &line));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::floors;

    #[test]
    fn each_name_is_that_of_a_counter() {
        let text = faults(&floors::measured(crate::Preset::Replica).map(|it| (it.0, 1)).collect()).join("\n");
        for name in LINES.iter().flat_map(|(_, names)| *names) {
            assert!(text.contains(name), "{name}");
        }
        assert!(text.contains("processes killed: 1;"), "{text}");
    }

    #[test]
    fn the_most_common_lasting_faults_are_shown() {
        let lines = faults(&[("faults: pause", 1), ("faults: cut links", 2), ("leaders", 3)].into());
        assert_eq!(lines, [item("faults", "lasting   cut links: 2; pause: 1")]);
    }
}

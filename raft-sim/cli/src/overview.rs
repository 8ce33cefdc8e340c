//! The most common faults of a run or a seed sweep, in a few lines. `--details` lists all counters.

use super::layout::{amount, item};

const LINES: [(&str, &[&str]); 4] = [
    ("network", &["partitions", "datagrams with a flipped bit"]),
    ("crashes", &["processes killed", "power losses"]),
    ("disks", &["full disk", "disk failure", "losses of data in walks"]),
    ("time", &["clock set back", "clock set ahead", "early ticks in walks"]),
];

/// A line for each topic of which a fault occurred. `times` says how often a counter was hit.
pub(crate) fn faults(times: &dyn Fn(&str) -> u64) -> Vec<String> {
    let mut lines = Vec::new();
    for (topic, names) in LINES {
        let occurred = names.iter().filter(|name| times(name) > 0);
        let figures =
            Vec::from_iter(occurred.map(|name| format!("{name}: {}", amount(times(name))))).join("; ");
        if !figures.is_empty() {
            lines.push(item(if lines.is_empty() { "faults" } else { "" }, &format!("{topic:<9} {figures}")));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::floors;

    #[test]
    fn each_name_is_that_of_a_counter() {
        let times = |name: &str| floors::measured(crate::Preset::Replica).any(|it| it.0 == name).into();
        let text = faults(&times).join("\n");
        for name in LINES.iter().flat_map(|(_, names)| *names) {
            assert!(text.contains(name), "{name}");
        }
        assert!(text.contains("processes killed: 1;"), "{text}");
    }
}

//! The most common faults of a run or a seed sweep, in a few lines. `--details` lists all counters.

use super::layout::{amount, item};

const LINES: [(&str, &[&str]); 4] = [
    ("network", &["partitions", "datagrams with a flipped bit"]),
    ("crashes", &["processes killed", "power losses"]),
    ("disks", &["full disk", "disk failure", "losses of data in walks"]),
    ("time", &["clock set back", "clock set ahead", "early ticks in walks"]),
];

pub(crate) fn faults(counts: &[(&str, u64)]) -> Vec<String> {
    let figure = |name: &&str| {
        counts
            .iter()
            .find(|(counter, count)| counter == name && *count > 0)
            .map(|(_, count)| format!("{name}: {}", amount(*count)))
    };
    let line = |(place, (topic, names)): (usize, &(&str, &[&str]))| {
        let figures: Vec<String> = names.iter().filter_map(figure).collect();
        let figures = if figures.is_empty() { "-".to_owned() } else { figures.join("; ") };
        item(if place == 0 { "faults" } else { "" }, &format!("{topic:<9} {figures}"))
    };
    LINES.iter().enumerate().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::floors;

    #[test]
    fn each_name_is_that_of_a_counter() {
        let counts: Vec<_> = floors::measured().map(|(name, _)| (name, 1)).collect();
        let text = faults(&counts).join("\n");
        for name in LINES.iter().flat_map(|(_, names)| *names) {
            assert!(text.contains(name), "{name}");
        }
        assert!(text.contains("processes killed: 1;"), "{text}");
    }
}

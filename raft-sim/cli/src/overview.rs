//! The most common faults of a run or a seed sweep, in a few lines. `--details` lists all counters.

use super::layout::{amount, item};

/// Each name also stands for the counters that continue it after a colon, such as `datagrams dropped: ring`.
const LINES: [(&str, &[&str]); 5] = [
    ("network", &["datagrams lost", "datagrams dropped"]),
    ("crashes", &["processes killed", "power losses", "restarts"]),
    ("disks", &["unsynced sectors lost", "sectors rotted", "disks wiped"]),
    ("time", &["clock jumps", "slow nodes"]),
    ("operator", &["membership changes done", "leaders asked to hand over"]),
];

pub(crate) fn faults(counts: &[(&str, u64)]) -> Vec<String> {
    let figure = |name: &&str| {
        let own = counts.iter().filter(|(counter, _)| counter.split(':').next() == Some(name));
        let sum = own.fold(0_u64, |sum, (_, count)| sum.saturating_add(*count));
        (sum > 0).then(|| format!("{name}: {}", amount(sum)))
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
        assert!(text.contains("processes killed: 1;") && !text.contains("dropped: 1\n"), "{text}");
    }
}

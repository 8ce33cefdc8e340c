//! The records as a log for ShiViz (<https://bestchai.bitbucket.io/shiviz/>): each line has a vector clock, from which ShiViz draws what
//! could have caused what.

use std::fmt::Write as _;

use super::{Record, Trace, What};

/// The expression that ShiViz needs to read the log: the first line of the file.
const EXPRESSION: &str = r"(?<event>.*)\n(?<host>\S*) (?<clock>{.*})";

impl Trace {
    /// Formats the records of the nodes as a log for the visualizer ShiViz. The first line is the regular expression
    /// with which ShiViz parses the rest.
    #[must_use]
    pub fn shiviz(&self) -> String {
        let nodes = self.records.iter().filter_map(|record| record.node).max().unwrap_or(0);
        let mut clocks = vec![vec![0u32; nodes.into()]; nodes.into()];
        // By number of the message: the clock of its sender.
        let mut sent: Vec<Vec<u32>> = Vec::new();
        let mut text = format!("{EXPRESSION}\n\n");
        for record in &self.records {
            // A loss happens to no node.
            let (Some(node), false) = (record.node, matches!(record.what, What::Lost { .. })) else {
                continue;
            };
            let place = usize::from(node) - 1;
            if let What::Received { message, .. } = record.what
                && let Some(cause) = sent.get(message as usize)
            {
                clocks[place].iter_mut().zip(cause).for_each(|(own, other)| *own = (*own).max(*other));
            }
            clocks[place][place] += 1;
            if let What::Sent { .. } = record.what {
                sent.push(clocks[place].clone());
            }
            self.add_entry(&mut text, record, node, &clocks[place]);
        }
        text
    }

    fn add_entry(&self, text: &mut String, record: &Record, node: u8, clock: &[u32]) {
        let known = (1..).zip(clock).filter(|(_, count)| **count > 0);
        let known: Vec<String> = known.map(|(node, count)| format!("\"n{node}\": {count}")).collect();
        // Writing to a string never fails.
        let _ = writeln!(text, "{}\nn{node} {{{}}}", self.sentence(record), known.join(", "));
    }
}

//! The tables of `--details`: every counter of a batch of seeds.

use super::Totals;
use crate::layout::{group, wrap};
use crate::out;

impl Totals {
    pub(super) fn print_tables(&self) {
        out!("\n{:>15} {:>15} {:>8}  effects and situations", "times", "in seeds", "minimum");
        for (name, share, per_mille) in self.targets() {
            let (times, minimum) = (group(self.counter(name).times), group(share.floor(per_mille)));
            let seeds = format!("{} / {}", group(share.reached), group(share.possible));
            row(&format!("{times:>15} {seeds:>15} {minimum:>8}"), name);
        }
        out!("\n{:>10} {:>9} {:>9} {:>9}  sizes of a run", "p50", "p99", "maximum", "runs");
        for (name, spread) in [("events", &self.events), ("operations answered", &self.operations)] {
            let [p50, p99, most, runs] =
                [spread.at(1, 2), spread.at(99, 100), spread.most(), spread.runs()].map(group);
            row(&format!("{p50:>10} {p99:>9} {most:>9} {runs:>9}"), name);
        }
    }
}

fn row(cells: &str, name: &str) {
    out!("{}", wrap(&format!("{cells}  "), name, usize::MAX));
}

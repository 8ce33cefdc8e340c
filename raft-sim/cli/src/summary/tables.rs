//! The tables of `--details`: every counter of a batch of seeds.

use super::Totals;
use crate::floors::Share;
use crate::layout::{group, wrap};
use crate::out;

impl Totals {
    pub(super) fn print_tables(&self) {
        out!("\n{:>15} {:>15} {:>8}  effects and situations", "times", "in seeds", "minimum");
        for (name, share, per_mille) in self.targets() {
            let (times, minimum) = (group(self.counter(name).times), group(share.floor(per_mille)));
            row(&format!("{times:>15} {:>15} {minimum:>8}", fraction(share)), name);
        }
        out!("\n{:>10} {:>9} {:>9} {:>9}  sizes of a run", "p50", "p99", "maximum", "runs");
        let sizes = [("events", self.events.clone()), ("operations answered", self.operations.clone())];
        for (name, spread) in sizes {
            let [p50, p99, most, runs] =
                [spread.at(1, 2), spread.at(99, 100), spread.most(), spread.runs()].map(group);
            row(&format!("{p50:>10} {p99:>9} {most:>9} {runs:>9}"), name);
        }
    }
}

fn fraction(share: Share) -> String {
    format!("{} / {}", group(share.reached), group(share.possible))
}

fn row(cells: &str, name: &str) {
    out!("{}", wrap(&format!("{cells}  "), name, usize::MAX));
}

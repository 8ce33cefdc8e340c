//! The tables of `--details`: every counter and cost of a batch of seeds.

use raft_sim_world::exemptions::EXEMPTIONS;
use raft_sim_world::measures::MEASURES;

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
        out!(
            "\n{:>15} {:>15} {:>8}  exemptions, see docs/reference/known-issues.md",
            "in seeds",
            "per 1,000",
            "ceiling"
        );
        for (exemption, name, ceiling, _) in EXEMPTIONS {
            let share = self.exempt(*exemption);
            let per_mille = share.reached.saturating_mul(1_000).div_ceil(share.possible.max(1));
            row(&format!("{:>15} {per_mille:>15} {ceiling:>8}", fraction(share)), name);
        }
        out!("\n{:>10} {:>9} {:>9} {:>9}  sizes and costs of a run", "p50", "p99", "maximum", "runs");
        let sizes = [("events", self.events.clone()), ("operations answered", self.operations.clone())];
        let costs = MEASURES.map(|(measure, _, description)| (description, self.figures(measure)));
        for (name, spread) in sizes.into_iter().chain(costs) {
            let [p50, p99, most, runs] =
                [spread.at(1, 2), spread.at(99, 100), spread.most(), spread.runs()].map(group);
            row(&format!("{p50:>10} {p99:>9} {most:>9} {runs:>9}"), name);
        }
        let stall = format!("{:>30} {:>9}", group(self.longest_still), group(self.seeds));
        row(&stall, "longest stall of a healthy node, % of the bound");
    }
}

fn fraction(share: Share) -> String {
    format!("{} / {}", group(share.reached), group(share.possible))
}

fn row(cells: &str, name: &str) {
    out!("{}", wrap(&format!("{cells}  "), name, usize::MAX));
}

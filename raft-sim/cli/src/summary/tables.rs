//! The tables of `--details`: every effect, cost and situation of a hunt.

use raft_sim_world::counts::{COUNTS, Tally};
use raft_sim_world::exemptions::EXEMPTIONS;
use raft_sim_world::marks::MARKS;
use raft_sim_world::measures::MEASURES;

use super::Totals;
use crate::floors::{Share, measured};
use crate::layout::{group, wrap};
use crate::{labels, out};

/// Effects in groups, as a reader looks for them: the title, and the first effect.
const GROUPS: [(&str, Tally); 8] = [
    ("elections and network", Tally::Elections),
    ("crashes", Tally::Kill),
    ("disks after a crash", Tally::SectorsLost),
    ("time and speed", Tally::Pauses),
    ("failing disks", Tally::SyncErrors),
    ("snapshots", Tally::SnapshotsAsked),
    ("operations, membership and versions", Tally::Syncs),
    ("deployments", Tally::LongLinks),
];

impl Totals {
    pub(super) fn print_tables(&self) {
        for (effect, name) in COUNTS {
            if let Some((title, _)) = GROUPS.iter().find(|(_, first)| first == effect) {
                out!("\n{:>15} {:>15} {:>8}  effects: {title}", "times", "in seeds", "minimum");
            }
            let total = self.effect(*effect);
            let cells = format!("{:>15} {}", group(total.times), seeds(total.seeds, name));
            row(&cells, labels::of_tally(*effect));
        }
        out!(
            "\n{:>15} {:>15} {:>8}  exemptions, see docs/reference/known-issues.md",
            "in seeds",
            "per 1,000",
            "ceiling"
        );
        for (_, name, ceiling, _) in EXEMPTIONS {
            let Share { possible, reached } = self.exempt(name);
            let share = reached.saturating_mul(1_000).div_ceil(possible.max(1));
            let reached = format!("{} / {}", group(reached), group(possible));
            row(&format!("{reached:>15} {share:>15} {ceiling:>8}"), name);
        }
        out!("\n{:>23} {:>15} {:>8}  situations", "hits / evaluations", "in seeds", "minimum");
        for (.., name) in MARKS {
            let total = self.mark(name);
            let hits = format!("{} / {}", group(total.hits), group(total.evaluated));
            row(&format!("{hits:>23} {}", seeds(total.seeds, name)), name);
        }
        out!("\n{:>10} {:>9} {:>9} {:>9}  sizes and costs of a run", "p50", "p99", "maximum", "runs");
        let sizes = [("events", self.events.clone()), ("operations answered", self.operations.clone())];
        let costs = MEASURES.map(|(measure, ..)| (labels::of_measure(measure), self.figures(measure)));
        for (name, spread) in sizes.into_iter().chain(costs) {
            let [p50, p99, most, runs] =
                [spread.at(1, 2), spread.at(99, 100), spread.most(), spread.runs()].map(group);
            row(&format!("{p50:>10} {p99:>9} {most:>9} {runs:>9}"), name);
        }
        let stall = format!("{:>30} {:>9}", group(self.longest_still), group(self.seeds));
        row(&stall, "longest stall of a healthy node, % of the bound");
    }
}

/// The seeds that reached something, and how many must.
fn seeds(share: Share, name: &str) -> String {
    let reached = format!("{} / {}", group(share.reached), group(share.possible));
    format!("{reached:>15} {:>8}", group(share.floor(measured(name))))
}

fn row(cells: &str, name: &str) {
    out!("{}", wrap(&format!("{cells}  "), name, usize::MAX));
}

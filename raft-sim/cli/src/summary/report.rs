//! What a hunt prints at its end. Scripts read the verdict, the `FAILED` and `gate:` lines and the last
//! line, so these keep their words.

use std::ops::Range;
use std::time::Duration;

use indicatif::HumanDuration;
use raft_sim_oracles::failure::FailureKind;
use raft_sim_world::counts;

use super::{KNOWN, Total, Totals};
use crate::failures::by_rule;
use crate::layout::{LINES_MAX, amount, group, item, wrap};
use crate::{EXIT_OK, Preset, hint, out, overview};

/// Ways of failing that are printed in full; the others are only counted.
const FAILURES_SHOWN: usize = 5;

/// What the report says beside the totals.
pub(crate) struct Occasion {
    /// How the seeds were run.
    pub(crate) how: String,
    /// The seeds of a whole hunt. None for a part of a hunt, which has no coverage minimum.
    pub(crate) seeds: Option<Range<u64>>,
    /// The build that ran the seeds, if it is not this one.
    pub(crate) other_build: Option<String>,
    /// Whether the table of all counters is wanted.
    pub(crate) details: bool,
}

impl Totals {
    /// Prints the report, and returns the exit code.
    pub(crate) fn conclude(&self, occasion: &Occasion) -> u8 {
        let (seconds, tenths) = (self.milliseconds / 1_000, self.milliseconds % 1_000 / 100);
        out!("{} seeds in {seconds}.{tenths} s, {}", group(self.seeds), occasion.how);
        if occasion.details {
            self.print_counters();
        }
        let gates = if occasion.seeds.is_some() { self.gates() } else { Vec::new() };
        let mut lines = self.overview(occasion, gates.len());
        if self.failures.is_empty() {
            lines.insert(0, String::new());
            lines.push(String::new());
            lines.extend(next_steps(occasion));
            lines.extend([String::new(), format!("no violation in {} seeds", group(self.seeds))]);
        } else {
            lines.extend(self.failed(occasion.details));
        }
        let room = if occasion.details { gates.len() } else { (LINES_MAX - 1).saturating_sub(lines.len()) };
        let hidden = gates.len().saturating_sub(room.max(1));
        lines.extend(gates[hidden..].iter().map(|gate| format!("gate: {gate}")));
        out!("{}", lines.join("\n"));
        match self.worst() {
            Some(kind) => kind.exit_code(),
            None if gates.is_empty() => EXIT_OK,
            None => FailureKind::Gate.exit_code(),
        }
    }

    fn print_counters(&self) {
        out!("\n{:>15} {:>15} {:>8}  effects and situations", "times", "in seeds", "minimum");
        for (name, share, per_mille) in self.targets() {
            let (times, minimum) = (group(self.counter(name).times), group(share.floor(per_mille)));
            let seeds = format!("{} / {}", group(share.reached), group(share.possible));
            out!("{}", wrap(&format!("{times:>15} {seeds:>15} {minimum:>8}  "), name, usize::MAX));
        }
    }

    fn overview(&self, occasion: &Occasion, missed: usize) -> Vec<String> {
        let rate = |count: u64| amount(count.saturating_mul(1_000) / self.milliseconds.max(1));
        let times = |name: &str| self.counter(name).times;
        // Multi-Raft does not have this counter.
        let elections = (self.preset != Preset::Groups).then_some(times(counts::ELECTIONS));
        let size = format!(
            "{} events, {}{} client operations, {} of simulated time",
            amount(self.events.sum()),
            elections.map_or_else(String::new, |count| format!("{} elections, ", amount(count))),
            amount(times(counts::OPERATIONS_ANSWERED)),
            HumanDuration(Duration::from_secs(self.virtual_seconds))
        );
        let (events, faster) = (rate(self.events.sum()), rate(self.virtual_seconds));
        let speed = format!("{events} events a second, {faster} times as fast as real time");
        let mut lines = vec![item("size", &size), item("speed", &speed)];
        lines.extend(overview::faults(&self.counters.iter().map(|(name, it)| (&**name, it.times)).collect()));
        if self.preset == Preset::Replica {
            lines.push(item("coverage", &self.coverage(occasion, missed)));
        }
        for (name, Total { seeds, first_seed, .. }) in &self.counters {
            if let Some((defect, first)) = name.strip_prefix(KNOWN).zip(*first_seed) {
                lines.push(item("known", &format!("{defect} ({seeds} of the seeds, first {first})")));
            }
        }
        lines.extend(occasion.other_build.iter().map(|build| {
            item(
                "build",
                &format!("{build}, not this one: replay these seeds with the program that ran them"),
            )
        }));
        lines
    }

    fn coverage(&self, occasion: &Occasion, missed: usize) -> String {
        let reached = self.targets().filter(|(_, share, _)| share.reached > 0).count();
        let due = self.targets().filter(|(_, share, per_mille)| share.floor(*per_mille) > 0).count();
        let verdict = match (&occasion.seeds, missed, due) {
            (None, ..) => "minimums apply once all shards are merged".to_owned(),
            (Some(_), 0, 0) => "too few seeds for a minimum".to_owned(),
            (Some(_), 0, _) => format!("all {due} minimums for this many seeds are met"),
            (Some(_), ..) => format!("BELOW THE MINIMUM in {missed} (--details lists all)"),
        };
        format!("{reached} of {} effects and situations reached; {verdict}", self.targets().count())
    }

    fn failed(&self, details: bool) -> Vec<String> {
        let ways = by_rule(&self.failures);
        let failed = group(self.failures.len() as u64);
        let number = if ways.len() == 1 { "one way".to_owned() } else { format!("{} ways", ways.len()) };
        let mut lines = vec![format!("{failed} of {} seeds failed, in {number}", group(self.seeds))];
        let shown = if details { ways.len() } else { FAILURES_SHOWN };
        for (cheapest, others) in ways.iter().take(shown) {
            lines.push(format!("  {}", hint::failed_line(&cheapest.line)));
            lines.extend((*others > 0).then(|| format!("    and {others} more like it")));
        }
        if ways.len() > shown {
            lines.push(format!("  and {} more ways", ways.len() - shown));
        }
        lines.push(format!("to understand a failure, make its run small: {} shrink SEED", hint::program()));
        lines
    }
}

/// What to run after a hunt without a failure.
fn next_steps(occasion: &Occasion) -> Vec<String> {
    let program = hint::program();
    let mut lines = Vec::new();
    match &occasion.seeds {
        Some(Range { start, end }) => {
            let replay = format!("{program} replay {start} --html seed-{start}.html");
            lines.push(hint::next("see one run", &replay));
            let further = end.checked_add(end.saturating_sub(*start).max(1_000));
            let fast = hint::program_for(true);
            let further = further.map(|further| format!("{fast} run --seeds {end}..{further}"));
            lines.extend(further.map(|further| hint::next("run more seeds", &further)));
        }
        None => lines.push(hint::next("add up shards", &format!("{program} merge FILES"))),
    }
    if !occasion.details {
        lines.push(hint::next("all counters", "add --details"));
    }
    lines
}

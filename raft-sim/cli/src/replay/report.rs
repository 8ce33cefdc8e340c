//! What `replay` prints about a run. Scripts read the `fingerprint` line and the last line, so these keep
//! their words.

use std::path::Path;

use raft_sim_inspect::shrink::place;
use raft_sim_inspect::story::{Fact, Story};
use raft_sim_world::run::RunReport;
use raft_sim_world::trace::plain;

use super::ReplayArguments;
use crate::layout::{group, wrap};
use crate::output::quoted;
use crate::{hint, out, overview};

pub(super) fn print(report: &RunReport, arguments: &ReplayArguments) {
    out!("{}", report.headline());
    if arguments.details {
        out!("{}", counters(report));
    }
    let next = next_steps(report, arguments).join("\n");
    match Story::of(report) {
        Some(story) if arguments.details => out!("{story}\n{next}"),
        Some(story) => out!("{}\n\n{next}", evidence(report, &story).join("\n")),
        None => {
            let counts = report.counts.to_map();
            let faults = overview::faults(&counts.iter().map(|(name, times)| (&**name, *times)).collect());
            let verdict = report.failure_line().map_or("ok".to_owned(), |line| hint::failed_line(&line));
            out!("{}\n\n{next}\n\n{verdict}", faults.join("\n"));
        }
    }
}

/// A line for each counter that is not zero.
pub(crate) fn counters(report: &RunReport) -> String {
    report.counts.to_map().into_iter().map(|(name, count)| format!("{:>13} {name}\n", group(count))).collect()
}

/// The rule that was broken, and the facts that contradict each other.
fn evidence(report: &RunReport, story: &Story<'_>) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(failure) = &report.failure {
        lines.push(format!(
            "{} [{}]",
            story.rule.map_or("The run failed", |rule| rule.broken),
            failure.oracle
        ));
        let rule = story.rule.map(|rule| format!("{} ({})", rule.sentence, rule.source));
        lines.extend(rule.map(|rule| wrap("  rule:  ", &rule, 2)));
        lines.push(wrap("  found: ", &plain(&failure.what), 3));
        lines.push(format!("  where: {}", place(report)));
        lines.extend(report.trace.world.known_defect.map(|name| format!("  known: the defect {name}")));
    }
    lines.push(String::new());
    for Fact { place, label } in &story.facts {
        let record = &report.trace.records[*place];
        let (line, sentence) = (report.trace.line(record), report.trace.sentence(record));
        let when = line.strip_suffix(&sentence).unwrap_or_default();
        lines.extend([format!("  {label}:"), wrap(when, &sentence, 2)]);
    }
    lines
}

fn next_steps(report: &RunReport, arguments: &ReplayArguments) -> Vec<String> {
    let ReplayArguments { what, html, details, .. } = arguments;
    let name = Path::new(what).file_stem().map_or_else(|| what.into(), |name| name.to_string_lossy());
    let name = if what.parse::<u64>().is_ok() { format!("seed-{name}") } else { name.into_owned() };
    let (program, what) = (hint::program(), quoted(what));
    let see = match html {
        Some(page) => format!("open {} in a browser", hint::path(page)),
        None => format!("{program} replay {what} --html {}", quoted(&format!("{name}.html"))),
    };
    let mut lines = vec![hint::next("see it", &see)];
    if report.failure.is_some() {
        lines.push(hint::next("shrink it", &format!("{program} shrink {what}")));
    }
    if !details {
        let purpose = if report.failure.is_some() { "what led to it" } else { "all counters" };
        lines.push(hint::next(purpose, &format!("{program} replay {what} --details")));
    }
    lines.push(hint::next("read it all", &format!("{program} replay {what} --text")));
    lines
}

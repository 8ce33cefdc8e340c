//! Renders a run as a self-contained HTML page, with the timelines of the nodes, their logs at any moment, and all
//! events.
//!
//! The page works offline. Its template is `page.html` in the source, into which all its other files and scripts are
//! embedded.

mod history;

use std::io::Write;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use flate2::Compression;
use flate2::write::GzEncoder;
use raft_sim_world::header::header;
use raft_sim_world::run::RunReport;
use raft_sim_world::trace::Trace;

use crate::story::{Fact, Story, StoryOfPage};
use crate::why::Why;

pub use history::of_history_file;

const HTML: &str = include_str!("page/page.html");
const CSS: &str = include_str!("page/page.css");
/// In this order: a later one uses the earlier ones.
const SCRIPTS: [&str; 8] = [
    include_str!("page/data.js"),
    include_str!("page/state.js"),
    include_str!("page/view.js"),
    include_str!("page/lanes.js"),
    include_str!("page/overview.js"),
    include_str!("page/logs.js"),
    include_str!("page/list.js"),
    include_str!("page/main.js"),
];

/// Renders a run that has a trace as an HTML page.
#[must_use]
pub fn of_run(report: &RunReport) -> String {
    let story = Story::of(report).map(StoryOfPage::of);
    page(&format!("Seed {}", report.seed), &header(report), &report.trace, story.as_ref(), None)
}

/// Like [`of_run`] for a failed run, but the page also shows the result of [`why`](crate::why): the event at which the
/// failure became likely, and how many continuations from each event fail.
#[must_use]
pub fn of_why(report: &RunReport, why: &Why) -> String {
    let story = Story::of(report).map(|mut story| {
        let before = |lost: u64| report.trace.records.partition_point(|record| record.event < lost);
        let events =
            [(why.earlier_rise(), "the failure became likely here"), (why.jump(), "the run was lost here")];
        for (jump, label) in events {
            let place = jump.map(|jump| before(jump.to)).filter(|place| *place < report.trace.records.len());
            story.facts.extend(place.map(|place| Fact { place, label }));
        }
        story.facts.sort_by_key(|fact| fact.place);
        StoryOfPage::of(story)
    });
    page(&format!("Seed {}", report.seed), &header(report), &report.trace, story.as_ref(), Some(why))
}

/// Puts the parts together. The data is compressed: it is some hundred bytes for each record.
fn page(title: &str, header: &str, trace: &Trace, story: Option<&StoryOfPage>, why: Option<&Why>) -> String {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    let written = write_data(&mut packed, header, trace, story, why).and_then(|()| packed.finish());
    let data = STANDARD.encode(written.expect("a Vec takes all bytes"));
    let title = title.replace('&', "&amp;").replace('<', "&lt;").replace('{', "&#123;");
    // The longest part comes last, so that it is copied once.
    let parts = [("title", &*title), ("css", CSS), ("script", &SCRIPTS.concat()), ("data", &data)];
    parts.iter().fold(HTML.to_owned(), |html, (name, part)| html.replace(&format!("{{{{{name}}}}}"), part))
}

/// One JSON object: the lines of the trace, why the run failed, and for some events the percentage of futures that fail.
fn write_data(
    out: &mut impl Write,
    header: &str,
    trace: &Trace,
    story: Option<&StoryOfPage>,
    why: Option<&Why>,
) -> std::io::Result<()> {
    let percent = |why: &Why| why.shares.iter().map(|one| (one.event, one.percent())).collect();
    let failing: Vec<(u64, u64)> = why.map(percent).unwrap_or_default();
    let (story, failing) = (serde_json::to_string(&story)?, serde_json::to_string(&failing)?);
    write!(out, "{{\"header\":{header},\"story\":{story},\"failing\":{failing},\"records\":[")?;
    for (place, record) in trace.records.iter().enumerate() {
        let comma = if place == 0 { "" } else { "," };
        write!(out, "{comma}\n{}", trace.json(record))?;
    }
    write!(out, "]}}")
}

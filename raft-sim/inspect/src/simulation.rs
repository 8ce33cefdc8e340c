//! A preset with a system under test in it, as the test driver and the command line see it: seeds and plan files go in, and reports
//! come out.

use std::path::Path;

use raft_sim_world::Plan;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::{RunOptions, RunReport, WorldKind};
use serde_json::Value;

use crate::shrink::{Shrunk, shrink_walks};

/// Runs a plan.
pub type Runner<'a> = dyn Fn(&Walks, &RunOptions) -> RunReport + Sync + 'a;
/// Whether the time for shrinking is over.
pub type IsOver<'a> = &'a (dyn Fn() -> bool + Sync);

/// Where a plan comes from.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    Seed(u64),
    /// The name of a file, for messages, and its text.
    File(&'a Path, &'a str),
}

/// Only a [`Source::File`] can cause an error.
pub struct Simulation<'a> {
    pub kind: WorldKind,
    /// The plan that a seed means.
    pub draw: Box<dyn Fn(u64) -> Walks + Sync + 'a>,
    pub run: Box<Runner<'a>>,
    /// Checks those parts of a plan that only the host understands.
    pub validate: fn(&Walks) -> Result<(), String>,
}

impl<'a> Simulation<'a> {
    pub fn new(
        kind: WorldKind,
        draw: impl Fn(u64) -> Walks + Sync + 'a,
        run: impl Fn(&Walks, &RunOptions) -> RunReport + Sync + 'a,
    ) -> Simulation<'a> {
        Simulation { kind, draw: Box::new(draw), run: Box::new(run), validate: |_| Ok(()) }
    }

    pub fn load(&self, source: Source<'_>) -> Result<Walks, String> {
        let (file, text) = match source {
            Source::Seed(seed) => return Ok((self.draw)(seed)),
            Source::File(file, text) => (file, text),
        };
        let plan = Plan::parse(file, text)?.walks().clone();
        if plan.preset() != self.kind {
            return Err(other_world(file, plan.preset(), self.kind));
        }
        let invalid = |what| format!("{}: {what}; change it and run this again", file.display());
        (self.validate)(&plan).map(|()| plan).map_err(invalid)
    }

    pub fn run(&self, source: Source<'_>, options: &RunOptions) -> Result<RunReport, String> {
        Ok((self.run)(&self.load(source)?, options))
    }

    pub fn run_seed(&self, seed: u64, options: &RunOptions) -> RunReport {
        (self.run)(&(self.draw)(seed), options)
    }

    /// The smallest run that fails in the same way, with its trace. None if the plan does not fail. `on_progress` gets each smaller
    /// run, without its trace.
    pub fn shrink(
        &self,
        source: Source<'_>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Result<Option<Shrunk>, String> {
        Ok(shrink_walks(&self.load(source)?, &*self.run, is_over, on_progress))
    }
}

/// The sentences that say how the plan of an earlier release was converted, and where an edited plan may not do what it seems to.
pub fn notes_on(file: &Path, text: &str) -> Vec<String> {
    let Ok(plan) = Plan::parse(file, text) else { return Vec::new() };
    let walks = (0..).zip(&plan.walks().walks);
    let warnings = walks.flat_map(|(number, walk): (u64, _)| {
        walk.warnings().into_iter().map(move |warning| format!("Walk {number} {warning}."))
    });
    plan.conversion_notes().iter().cloned().chain(warnings).collect()
}

/// The preset of a plan file. None if the text is no plan.
pub fn kind_of(text: &str) -> Option<WorldKind> {
    Plan::parse(Path::new(""), text).ok().map(|plan| plan.walks().preset())
}

/// The error for a file of the world `found`, where one of `wanted` is needed.
fn other_world(file: &Path, found: WorldKind, wanted: WorldKind) -> String {
    let (file, found, wanted) = (file.display(), found.name(), wanted.name());
    format!(
        "{file} is from a simulation of {found}, and this one simulates {wanted}; give the file to the test that wrote it, or to `cargo sim replay`"
    )
}

/// Adds to a plan's text the command that replays it in a user's test. The command line refuses such a file, since it has another state machine.
pub fn with_command(plan: &str, command: &str) -> String {
    plan.replacen('{', &format!("{{\n  \"again\": {},", Value::from(command)), 1)
}

//! A world as the test driver and the command line see it: seeds and plan files go in, and reports come out.
//!
//! Each type of plan implements [`WorldPlan`]. [`new`] hides that type, so that the driver and the command line are
//! compiled once, and name neither the whole node nor multi-Raft.

use std::path::Path;

use raft_sim_world::Plan;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::{RunOptions, RunReport, WorldKind};
use raft_sim_world::swarm::Setup;
use serde_json::Value;

use crate::shrink::{Shrunk, candidates, shrink_setup, walks};

/// Runs a plan.
pub type Runner<'a, P> = dyn Fn(&P, RunOptions) -> RunReport + Sync + 'a;
/// Whether the time for shrinking is over.
pub type IsOver<'a> = &'a (dyn Fn() -> bool + Sync);

/// All that a run of one world starts from.
pub trait WorldPlan: Sized + Sync {
    const KIND: WorldKind;

    /// Parses and validates the text of `file`. An error names the file.
    fn parse(file: &Path, text: &str) -> Result<Self, String>;

    /// The text of a file to edit.
    fn text(&self) -> String;

    /// Smaller plans that may fail as this plan's run did, the boldest first.
    fn candidates(&self, _failed: &RunReport) -> Vec<Self> {
        Vec::new()
    }

    /// The smallest run that fails in the same way, with its trace. None if this plan does not fail.
    fn shrink(
        &self,
        run: &Runner<'_, Self>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Option<Shrunk> {
        candidates::shrink(self, run, is_over, on_progress)
    }
}

impl WorldPlan for Walks {
    const KIND: WorldKind = WorldKind::Replica;

    fn parse(file: &Path, text: &str) -> Result<Walks, String> {
        Plan::parse(file, text)?.walks().cloned().map_err(|error| format!("{}: {error}", file.display()))
    }

    fn text(&self) -> String {
        self.to_text()
    }

    fn shrink(
        &self,
        run: &Runner<'_, Walks>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Option<Shrunk> {
        walks::shrink(self, run, is_over, on_progress)
    }
}

impl WorldPlan for Setup {
    const KIND: WorldKind = WorldKind::Replica;

    fn parse(file: &Path, text: &str) -> Result<Setup, String> {
        Plan::parse(file, text)?.setup().map_err(|error| format!("{}: {error}", file.display()))
    }

    fn text(&self) -> String {
        self.to_text()
    }

    fn shrink(
        &self,
        run: &Runner<'_, Setup>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Option<Shrunk> {
        shrink_setup(run, self, is_over, on_progress)
    }
}

/// If a file is the plan of an earlier release, returns the sentences that say how its walk differs from the saved run.
pub fn conversion_notes(file: &Path, text: &str) -> Vec<String> {
    let plan = Plan::parse(file, text).ok().filter(|_| kind_of(text) == Some(WorldKind::Replica));
    plan.map(|plan| plan.conversion_notes().to_vec()).unwrap_or_default()
}

/// Where a plan comes from.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    Seed(u64),
    /// The name of a file, for messages, and its text.
    File(&'a Path, &'a str),
}

/// A world with a system under test in it. Only a [`Source::File`] can cause an error.
pub trait World: Sync {
    fn kind(&self) -> WorldKind;

    /// The text of the plan that a seed means.
    fn plan(&self, seed: u64) -> String;

    fn run(&self, source: Source<'_>, options: RunOptions) -> Result<RunReport, String>;

    /// See [`WorldPlan::shrink`]. `on_progress` gets each smaller run, without its trace.
    fn shrink(
        &self,
        source: Source<'_>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Result<Option<Shrunk>, String>;

    fn run_seed(&self, seed: u64, options: RunOptions) -> RunReport {
        self.run(Source::Seed(seed), options).expect("each seed has a plan")
    }
}

/// The world in which `draw` says what a seed means, and `run` runs a plan.
pub fn new<'a, P: WorldPlan + 'a>(
    draw: impl Fn(u64) -> P + Sync + 'a,
    run: impl Fn(&P, RunOptions) -> RunReport + Sync + 'a,
) -> Box<dyn World + 'a> {
    Box::new(Planned { draw: Box::new(draw), run: Box::new(run) })
}

struct Planned<'a, P> {
    draw: Box<dyn Fn(u64) -> P + Sync + 'a>,
    run: Box<Runner<'a, P>>,
}

/// The plan of a seed or a file.
pub fn load<P: WorldPlan>(source: Source<'_>, draw: &dyn Fn(u64) -> P) -> Result<P, String> {
    match source {
        Source::Seed(seed) => Ok(draw(seed)),
        Source::File(file, text) => match kind_of(text).filter(|kind| *kind != P::KIND) {
            Some(other) => Err(other_world(file, other, P::KIND)),
            None => P::parse(file, &without_command(text)),
        },
    }
}

impl<P: WorldPlan> World for Planned<'_, P> {
    fn kind(&self) -> WorldKind {
        P::KIND
    }

    fn plan(&self, seed: u64) -> String {
        (self.draw)(seed).text()
    }

    fn run(&self, source: Source<'_>, options: RunOptions) -> Result<RunReport, String> {
        Ok((self.run)(&load(source, &self.draw)?, options))
    }

    fn shrink(
        &self,
        source: Source<'_>,
        is_over: IsOver<'_>,
        on_progress: &mut dyn FnMut(&RunReport),
    ) -> Result<Option<Shrunk>, String> {
        Ok(load(source, &self.draw)?.shrink(&self.run, is_over, on_progress))
    }
}

/// The world of a plan file, by a key that only the plans of that world have. None if the text is no plan.
pub fn kind_of(text: &str) -> Option<WorldKind> {
    let keys = [
        ("tasks", WorldKind::Lasting),
        ("groups", WorldKind::Groups),
        ("walks", WorldKind::Replica),
        ("load", WorldKind::Replica),
    ];
    let plan: Value = serde_json::from_str(text).ok()?;
    keys.into_iter().find(|(key, _)| plan.get(key).is_some()).map(|(_, kind)| kind)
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

/// Undoes [`with_command`]. Unless the file was reformatted, the lines keep their numbers for error messages.
fn without_command(text: &str) -> String {
    let mut plan: Value = serde_json::from_str(text).unwrap_or_default();
    let Some(command) = plan.as_object_mut().and_then(|keys| keys.remove("again")) else {
        return text.to_owned();
    };
    let parts = text.split_once(&format!("\"again\": {command},"));
    parts.map_or_else(|| plan.to_string(), |(before, after)| format!("{before}{after}"))
}

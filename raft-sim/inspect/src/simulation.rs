//! A preset with a system under test in it, as the test driver and the command line see it: seeds and plan files go in, and reports
//! come out.

use std::path::Path;

use raft_sim_world::Plan;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::{RunOptions, RunReport, WorldKind};
use serde_json::Value;

/// Runs a plan.
pub type Runner<'a> = dyn Fn(&Walks, &RunOptions) -> RunReport + Sync + 'a;
/// Whether the time for shrinking is over.
pub type IsOver<'a> = &'a (dyn Fn() -> bool + Sync);

/// Draws the plans of a preset, and runs them.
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

    /// Checks that this simulation can run the plan of a file.
    pub fn check(&self, file: &Path, plan: &Walks) -> Result<(), String> {
        let (file, found, wanted) = (file.display(), plan.preset().name(), self.kind.name());
        if plan.preset() != self.kind {
            return Err(format!(
                "{file} is from a simulation of {found}, and this one simulates {wanted}; give the file to the test that wrote it, or to `cargo sim replay`"
            ));
        }
        (self.validate)(plan).map_err(|what| format!("{file}: {what}; change it and run this again"))
    }

    pub fn run_seed(&self, seed: u64, options: &RunOptions) -> RunReport {
        (self.run)(&(self.draw)(seed), options)
    }
}

/// The sentences that say how the plan of an earlier release was converted, and where an edited plan may not do what it seems to.
pub fn notes_on(plan: &Plan) -> Vec<String> {
    let walks = (0..).zip(&plan.walks().walks);
    let warnings = walks.flat_map(|(number, walk): (u64, _)| {
        walk.warnings().into_iter().map(move |warning| format!("Walk {number} {warning}."))
    });
    plan.conversion_notes().iter().cloned().chain(warnings).collect()
}

/// Adds to a plan's text the command that replays it in a user's test. The command line refuses such a file, since it has another state machine.
pub fn with_command(plan: &str, command: &str) -> String {
    plan.replacen('{', &format!("{{\n  \"again\": {},", Value::from(command)), 1)
}

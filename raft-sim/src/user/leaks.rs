//! Whether a run depends on nothing but its seed. If it does not, failures can't be repeated, and replicas in processes of their own may differ.

use raft_sim_inspect::simulation::Simulation;
use raft_sim_world::plan::Walks;
use raft_sim_world::run::RunOptions;

use super::failed::{file_of, write_plan};
use super::process::{identity, identity_in_new_process};

/// The run depends on what ran before in the same process.
const HISTORY: &str = "state leaks between runs: the same seed gives a different run in a new process. A static or thread-local variable of your code \
     keeps its value from run to run. Replicas are processes of their own, so keep all state in the state machine";
/// The run depends on something that is different each time.
const CHANCE: &str = "the same seed gives a different run in each new process: your code uses a clock, random numbers, an address, or the order of a \
     HashMap. Clients must draw all numbers from `Draw`, and commands must carry what `apply` needs";

/// Repeats a plan here and in new processes, and says what to do if the runs differ. `machine` is the hash of the empty state machine, and
/// `check` the number of the check in its test.
pub(super) fn advice(machine: u64, world: &Simulation<'_>, plan: &Walks, check: u32) -> Option<&'static str> {
    let file = file_of(&format!("process-{}", std::process::id()));
    let here = identity(&(world.run)(plan, &RunOptions::traced()));
    write_plan(&file, &plan.to_text(), check).ok()?;
    // Another state machine at the beginning: it is not the same check.
    let elsewhere = || identity_in_new_process(&file, check).filter(|there| there.0 == machine);
    let first = elsewhere().filter(|there| there.1 != here);
    let advice = first.and_then(|first| Some(if elsewhere()? == first { HISTORY } else { CHANCE }));
    // A file that stays harms nobody.
    let _ = std::fs::remove_file(file);
    advice
}

//! Whether a run depends on nothing but its seed. If it does not, failures can't be repeated, and replicas in processes of their own may differ.

use std::fmt::Debug;

use raft_sim_inspect::shrink::Run;
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::Plan;
use raft_sim_world::run::RunOptions;

use super::failed::{file_of, write_plan};
use super::process::{identity, identity_in_new_process};

/// What else a run depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Depends {
    /// On nothing else, as far as can be seen.
    Nothing,
    /// On what ran before in the same process.
    History,
    /// On something that is different each time.
    Chance,
}

/// Repeats a run here and in new processes. `check` is the number of the check in its test.
pub(super) fn depends(prototype: &impl Debug, run: Run<'_>, plan: &Plan, check: u32) -> Depends {
    let file = file_of(&format!("{}-{}", plan.setup.seed, std::process::id()));
    if write_plan(&file, plan).is_err() {
        return Depends::Nothing;
    }
    let here = identity(prototype, &run(plan, RunOptions::traced()));
    // Another state machine at the beginning: it is not the same check.
    let elsewhere = || identity_in_new_process(&file, check).filter(|there| there.0 == here.0);
    let depends = match elsewhere() {
        Some(first) if first != here => match elsewhere() {
            Some(second) if second == first => Depends::History,
            Some(_) => Depends::Chance,
            None => Depends::Nothing,
        },
        Some(_) | None => Depends::Nothing,
    };
    // A file that stays harms nobody.
    let _ = std::fs::remove_file(file);
    depends
}

impl Depends {
    /// What to do, if there is something.
    pub(super) fn advice(self) -> Option<&'static str> {
        match self {
            Depends::Nothing => None,
            Depends::History => Some(
                "state leaks between runs: the same run is another one in a new process. A static or thread-local variable of your code keeps \
                 its value from run to run. Replicas are processes of their own, so keep all state in the state machine",
            ),
            Depends::Chance => Some(
                "the same run is another one in each new process: your code uses a clock, random numbers, an address, or the order of a \
                 HashMap. Clients must draw all numbers from `Draw`, and commands must carry what `apply` needs",
            ),
        }
    }

    /// The failure of a check whose seeds passed.
    pub(super) fn failure(self) -> Option<Failure> {
        let what = self.advice()?.to_owned();
        Some(Failure::new(FailureKind::Nondeterminism, "repeatable-run", what))
    }
}

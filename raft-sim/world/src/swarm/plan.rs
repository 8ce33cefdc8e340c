//! A plan: a setup, and all that the simulated world has gained since [`Setup`] was frozen.

mod file;
pub(super) mod file_keys;

use std::io;
use std::path::Path;

use raft_core::ConfigError;
use serde::{Deserialize, Serialize};

use crate::choices::Choices;
use crate::steps::Walk;
use crate::swarm::{Deployment, Setup, Spec, Wishes, draw_as};
use crate::text_file;

pub(crate) use file::VERSION;

/// The complete description of a run, which [`run_plan`](crate::run::run_plan) executes.
///
/// A plan consists of a [`Setup`] and of *additions*: optional features of a run for which `Setup` has no fields.
///
/// # The file
/// `raft-sim setup SEED` prints it. It is the JSON of a [`Setup`], with two more keys:
///
/// - `version` is 2. A file without it has version 1, and a file of a later version is refused.
/// - `deployment` has the additions: distances and links, continuous load, large states, state machines that are slow or on disk, small disks,
///   learners, and further faults. `swarm/spec.rs` in the source describes each key. An addition that is left out is off.
///
/// If all additions are off, both keys are omitted. An omitted setting takes the
/// default of the current version. An omitted number in `network`, `disk` or `crash` is 0, except for `asymmetry`,
/// which is 1. All fields of `load` are required. Times are in microseconds, and probabilities (`_ppm`) in parts per
/// million.
///
/// `shrink` writes `"skips_healing": true` for a history that is not linearizable, so that the run ends soon after the wrong answer. Remove that
/// line from a regression test, so that it checks progress too.
///
/// `deployment.has_walks` adds the seed's *random walks*, which are short tests of random interleavings after the run.
/// There is one walk for every 1,300 `events`, or 8,000 in a `Check`, and at most 24. `shrink` can write `deployment.walk`, a single walk that
/// replaces the run. That walk has the seed of its `settings`, up to 1,000 `steps`, and `is_of_pair` if it is a walk of
/// two links. A walk of a `Check` also has its number of `voters`. Each step has a move (`what`), a node (`at`), perhaps a number of
/// repetitions (`times`), and the seed of all random decisions until the next step
/// (`dice`). If a step has `inputs`, only that many events follow it. As with any seed, a later version may generate
/// something else from these numbers.
///
/// Some functions take a [`Setup`] instead of a plan. If that setup equals the one that its seed generates, apart from
/// `events` and `decisions`, they run it with the seed's additions. Otherwise they run it without additions.
///
/// # Example
/// ```
/// use raft_sim::Plan;
/// use raft_sim::run::{RunOptions, run_plan};
///
/// let plan: Plan = serde_json::from_str(&Plan::of_seed(7).to_text())?;
/// let report = run_plan(&plan, &RunOptions { events_max: Some(100), ..RunOptions::default() });
/// assert_eq!(report.plan(), plan);
/// # Ok::<(), serde_json::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "file::Written", try_from = "file::Read")]
pub struct Plan {
    #[doc(hidden)]
    pub setup: Setup,
    #[doc(hidden)]
    pub deployment: Deployment,
}

impl Plan {
    /// Returns the plan that a seed generates. Seed 0 is a small example with three nodes and three faults.
    #[must_use]
    pub fn of_seed(seed: u64) -> Plan {
        draw_as(seed, &mut Choices::seeded(seed), &Wishes::default())
    }

    /// The plan of one walk, whose steps are a fuzzer's bytes.
    #[doc(hidden)]
    #[must_use]
    pub fn of_bytes(bytes: &[u8]) -> Plan {
        Plan::of_walk(&Plan::of_seed(0).setup, Walk::from_bytes(bytes))
    }

    /// The plan of one walk. It takes the seed, the scale and the clients from a setup, and lists the nodes of the walk.
    #[doc(hidden)]
    #[must_use]
    pub fn of_walk(setup: &Setup, walk: Walk) -> Plan {
        let (nodes, voters) = walk.nodes();
        let (clock_ppm, priorities, faults) = (vec![0; nodes.into()], Vec::new(), Vec::new());
        let spares = nodes - voters;
        let setup = Setup {
            voters,
            spares,
            clock_ppm,
            priorities,
            faults,
            lives: 1,
            decisions: None,
            ..setup.clone()
        };
        let mut plan = Plan::from(setup);
        plan.deployment.walk = Some(walk);
        plan
    }

    /// Reads and validates a file that contains a plan or a setup. The file may be UTF-8, or UTF-16 with a
    /// byte order mark.
    ///
    /// # Errors
    /// If the file cannot be read. If it has an unknown version or is not a valid plan, the error is
    /// [`io::ErrorKind::InvalidData`].
    #[inline]
    pub fn read(file: &Path) -> io::Result<Plan> {
        let invalid = |what: String| io::Error::new(io::ErrorKind::InvalidData, what);
        let plan = text_file::parse_plan(file, &text_file::read(file)?).map_err(invalid)?;
        plan.validate().map_err(|error| invalid(format!("{}: {error}", file.display())))?;
        Ok(plan)
    }

    /// The plan without its additions.
    #[must_use]
    pub fn setup(&self) -> &Setup {
        &self.setup
    }

    /// Returns a short description of each addition that is on.
    #[must_use]
    pub fn additions(&self) -> Vec<String> {
        self.deployment.parts()
    }

    /// Checks that a run can start from this plan, even if it was edited.
    ///
    /// # Errors
    /// If a value is not allowed. The error describes the first such value.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.setup.validate()?;
        Spec::from(self.clone()).validate_additions()
    }

    /// Formats the plan as compact, readable JSON, like [`Setup::to_text`].
    #[must_use]
    #[inline]
    pub fn to_text(&self) -> String {
        self.setup.to_text_with(file::additions(&self.deployment))
    }

    /// What a setup means to the functions that take one. If it is the setup of its seed, apart from `events` and `decisions`, it has
    /// the seed's additions: so the setup in a report repeats its run. Any other setup has none.
    #[doc(hidden)]
    pub fn implied_by(setup: &Setup) -> Plan {
        let mut drawn = Plan::of_seed(setup.seed);
        drawn.setup.events = setup.events;
        drawn.setup.decisions.clone_from(&setup.decisions);
        if drawn.setup == *setup && drawn.validate().is_ok() { drawn } else { setup.clone().into() }
    }

    /// The plan of one life.
    #[doc(hidden)]
    pub fn of_life(&self, life: u32) -> Plan {
        Spec::from(self.clone()).of_life(life).into()
    }
}

/// All additions are off.
impl From<Setup> for Plan {
    fn from(setup: Setup) -> Plan {
        Plan { setup, deployment: Deployment::default() }
    }
}

/// The additions are lost.
impl From<Plan> for Setup {
    fn from(plan: Plan) -> Setup {
        plan.setup
    }
}

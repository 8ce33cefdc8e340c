//! A plan: a setup, and all that the simulated world has gained since [`Setup`] was frozen.

mod file;

use std::io;
use std::path::Path;

use raft_core::ConfigError;
use serde::{Deserialize, Serialize};

use crate::choices::Choices;
use crate::swarm::{Deployment, Setup, Spec, Wishes, draw_as};
use crate::text_file;

pub(crate) use file::VERSION;

/// Everything that a run starts from: a [`Setup`], and the additions to it. [`run_plan`](crate::run::run_plan) runs it.
///
/// Its JSON is that of its setup, with the keys `version` and `deployment`. Both are left out if all additions are off.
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
    /// What a seed means.
    #[must_use]
    pub fn of_seed(seed: u64) -> Plan {
        draw_as(seed, &mut Choices::seeded(seed), &Wishes::default())
    }

    /// Reads and validates the file of a plan or a setup, in UTF-8 or UTF-16, with or without a byte order mark.
    ///
    /// # Errors
    /// The file can't be read. Or, as [`io::ErrorKind::InvalidData`], it has an unknown version or no valid plan.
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

    /// Each addition that is on, in words for people.
    #[must_use]
    pub fn additions(&self) -> Vec<String> {
        self.deployment.parts()
    }

    /// Checks that a run can start from this plan, even if it was edited.
    ///
    /// # Errors
    /// The first number that is not allowed.
    pub fn validate(&self) -> Result<(), ConfigError> {
        self.setup.validate()?;
        Spec::from(self.clone()).validate_additions()
    }

    /// The plan as JSON that fits on a screen, like [`Setup::to_text`].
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

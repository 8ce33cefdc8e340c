//! A plan: a setup, and all that the simulated world has gained since [`Setup`] was frozen.

mod file;

use std::io;
use std::path::Path;

use raft_core::ConfigError;
use serde::{Deserialize, Serialize};

use crate::choices::Choices;
use crate::swarm::{Deployment, Setup, USUAL_PADDING, Wishes, draw_as};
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
    pub(crate) setup: Setup,
    pub(crate) deployment: Deployment,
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
        self.deployment.validate(&self.setup)
    }

    /// The plan as JSON that fits on a screen, like [`Setup::to_text`].
    #[must_use]
    pub fn to_text(&self) -> String {
        self.setup.to_text_with(file::additions(&self.deployment))
    }

    /// What a setup means to the functions that take one. If it is the setup of its seed, apart from `events` and `decisions`, it has
    /// the seed's additions: so the setup in a report repeats its run. Any other setup has none.
    pub(crate) fn implied_by(setup: &Setup) -> Plan {
        let mut drawn = Plan::of_seed(setup.seed);
        drawn.setup.events = setup.events;
        drawn.setup.decisions.clone_from(&setup.decisions);
        if drawn.setup == *setup && drawn.validate().is_ok() { drawn } else { setup.clone().into() }
    }

    /// The plan of one life.
    pub(crate) fn of_life(&self, life: u32) -> Plan {
        let mut own =
            Plan { setup: self.setup.of_life(life), deployment: self.deployment.of_life(&self.setup, life) };
        // Long commands take longer than all else in a life, so only the first lives have them.
        if life > 1 && std::mem::take(&mut own.deployment.long_ppm) > 0 {
            own.setup.load.padding = own.setup.load.padding.min(USUAL_PADDING);
        }
        own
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

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::run::{RunOptions, run_plan, run_seed};

    fn plain() -> Plan {
        Plan::of_seed(2).setup.into()
    }

    fn far() -> Plan {
        let mut plan = plain();
        plan.deployment.far = 1;
        plan
    }

    fn parse(text: &str) -> Result<Plan, String> {
        text_file::parse_plan(Path::new("plan.json"), text)
    }

    fn brief() -> RunOptions {
        RunOptions { events_max: Some(300), ..RunOptions::default() }
    }

    #[test]
    fn a_plan_survives_its_file() {
        let mut listed = far();
        listed.setup.decisions = Some([("net 0 1".to_owned(), [(2, 1), (10, 0)].into())].into());
        for plan in (0..32).map(Plan::of_seed).chain([plain(), far(), listed]) {
            for text in [plan.to_text(), serde_json::to_string(&plan).unwrap()] {
                assert_eq!(parse(&text).as_ref(), Ok(&plan));
                assert_eq!(serde_json::from_str::<Setup>(&text).unwrap(), plan.setup, "an old program");
            }
        }
    }

    #[test]
    fn only_a_plan_with_additions_has_more_keys_than_its_setup() {
        let plan = plain();
        assert_eq!(plan.to_text(), plan.setup.to_text());
        assert_eq!(serde_json::to_string(&plan).unwrap(), serde_json::to_string(&plan.setup).unwrap());
        assert_eq!((&json!(far())["version"], &json!(far())["deployment"]["far"]), (&json!(2), &json!(1)));
    }

    #[test]
    fn the_file_of_a_setup_runs_with_the_additions_off() {
        for seed in 0..16 {
            let setup = Plan::of_seed(seed).setup;
            let report = run_plan(&parse(&setup.to_text()).unwrap(), &brief());
            assert_eq!(report.plan(), setup.into());
        }
    }

    #[test]
    fn the_setup_of_a_seed_runs_its_plan_and_an_edited_one_has_no_additions() {
        for seed in 0..16 {
            let first = run_seed(seed, &brief());
            assert_eq!((first.plan(), first.is_edited), (Plan::of_seed(seed), false));
            let again = run_seed(seed, &RunOptions { setup: Some(first.setup.clone()), ..brief() });
            assert_eq!((again.plan(), again.fingerprint), (first.plan(), first.fingerprint));
            let edited = Setup { horizon: first.setup.horizon + 1, ..first.setup };
            assert_eq!(Plan::implied_by(&edited), edited.into());
        }
    }

    #[test]
    fn a_report_keeps_the_additions_and_its_hash_covers_them() {
        let (with, without) = (run_plan(&far(), &brief()), run_plan(&plain(), &brief()));
        assert_eq!(with.plan(), far());
        assert_ne!(with.configuration_hash, without.configuration_hash);
        assert!(with.headline().to_string().contains("\ndeployment: "));
    }

    #[test]
    fn an_unknown_version_is_refused_as_such() {
        let mut later = json!(far());
        later["version"] = json!(VERSION + 1);
        assert!(serde_json::from_value::<Plan>(later.clone()).unwrap_err().to_string().contains("version 3"));
        later["new"] = json!(1);
        assert!(parse(&later.to_string()).unwrap_err().starts_with("plan.json has version 3"));
    }
}

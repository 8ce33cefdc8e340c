//! A deployment: what a [`Plan`](crate::Plan) adds to its setup.

use raft_core::ConfigError;
use serde::{Deserialize, Serialize};

use super::{Setup, Wishes};
use crate::choices::Choices;

/// The additions to a setup. In the default, all of them are off.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Deployment {
    /// The nodes that are far from the others, one bit for each.
    pub(crate) far: u16,
}

/// Draws the deployment of a seed, after all of its setup. It may rewrite the setup.
pub(super) fn draw(_setup: &mut Setup, _choices: &mut Choices, _wishes: &Wishes) -> Deployment {
    Deployment::default()
}

impl Deployment {
    /// Checks that a run can start from this deployment and a valid setup.
    pub(crate) fn validate(&self, setup: &Setup) -> Result<(), ConfigError> {
        if self.far >> setup.nodes() != 0 {
            return Err(ConfigError { setting: "deployment.far", rule: "must name only nodes of the setup" });
        }
        Ok(())
    }

    /// The deployment of one life. `setup` is that of the whole run.
    pub(crate) fn of_life(&self, _setup: &Setup, _life: u32) -> Deployment {
        self.clone()
    }

    /// Candidates for the shrinker, the boldest first.
    pub(crate) fn simpler(&self) -> Vec<Deployment> {
        Vec::from_iter((self.far != 0).then(Deployment::default))
    }

    /// Each addition that is on, in words. The shrinker counts each one like a fault.
    pub(crate) fn parts(&self) -> Vec<String> {
        Vec::from_iter((self.far != 0).then(|| "far nodes".to_owned()))
    }
}

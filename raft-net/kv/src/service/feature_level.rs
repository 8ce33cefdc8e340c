//! The feature level of the cluster: any node shows it, and the leader changes it. See docs/upgrades.md.

use std::str::FromStr;

use raft_core::{ChangeOutcome, FeatureLevel, MembershipRefused, Refused};
use raft_net::ChangeError;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tokio::time::Instant;

use super::failures::stopped;
use super::{LEADER_PATIENCE, Service};
use crate::failure::{Failure, Kind};
use crate::report::LevelReport;

/// The body of `PUT /feature-level`.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WantedLevel {
    pub(crate) level: Level,
}

/// A level that an operator asks for.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(try_from = "Value", into = "Value")]
pub(crate) enum Level {
    /// This one.
    Number(u32),
    /// The highest one that the leader knows. A client that chose it could be older, and lower the level.
    Latest,
}

impl Service {
    /// `GET /feature-level`.
    pub(crate) async fn feature_level(&self) -> Result<LevelReport, Failure> {
        let levels = self.node.feature_levels().await.map_err(|_| stopped())?;
        let (level, latest, needed) = (levels.in_force.0, levels.known.0, levels.needed.0);
        Ok(LevelReport { id: self.settings.id, level, latest, needed })
    }

    /// `PUT /feature-level`: returns when the level is committed.
    pub(crate) async fn change_feature_level(&self, wanted: Level) -> Result<LevelReport, Failure> {
        self.expect_leader().await?;
        let LevelReport { id, latest, .. } = self.feature_level().await?;
        let level = match wanted {
            Level::Number(level) => level,
            Level::Latest => latest,
        };
        if level > latest {
            let error = format!("feature level {level} is unknown: node {id} knows the levels 0 to {latest}");
            let hint = "nothing has changed; name one of these, or upgrade all members first";
            return Err(Failure::new(Kind::BadRequest, error, hint));
        }
        let deadline = Instant::now() + LEADER_PATIENCE;
        loop {
            match self.node.change_feature_level(FeatureLevel(level)).await {
                Ok(ChangeOutcome::Done) => {
                    tracing::info!(feature_level = level, "the feature level is set");
                    return self.feature_level().await;
                }
                // Only a change that waits for new voters times out or is cancelled.
                Ok(ChangeOutcome::LeaderChanged | ChangeOutcome::TimedOut | ChangeOutcome::Cancelled) => {
                    let error = "the leader stepped down; the feature level may have changed";
                    return Err(Failure::new(Kind::Unknown, error, "it is safe to ask again"));
                }
                Err(error) => self.wait_or_fail(self.level_failure(error, level), deadline).await?,
            }
        }
    }

    /// The failure, and whether it may pass soon.
    fn level_failure(&self, error: ChangeError, level: u32) -> (bool, Failure) {
        match error {
            // A new leader has not heard all members yet, and a member may just be starting.
            ChangeError::Refused(Refused::Membership(MembershipRefused::OldVersion(member))) => {
                let id = member.id.0;
                let error = format!("node {id} does not answer, or is too old for feature level {level}");
                let hint = format!(
                    "nothing has changed; start or upgrade it, or if it is lost: raft-kv remove {id}"
                );
                (true, Failure::new(Kind::Conflict, error, hint))
            }
            ChangeError::Refused(Refused::Membership(
                MembershipRefused::NotReady | MembershipRefused::UnderWay,
            )) => (true, self.change_failure(error)),
            ChangeError::Refused(_) | ChangeError::Contact(_) | ChangeError::Stopped => {
                (false, self.change_failure(error))
            }
        }
    }
}

impl FromStr for Level {
    type Err = String;

    fn from_str(text: &str) -> Result<Level, String> {
        match text {
            "latest" => Ok(Level::Latest),
            number => number.parse().map(Level::Number).map_err(|_| no_level(text)),
        }
    }
}

impl TryFrom<Value> for Level {
    type Error = String;

    fn try_from(value: Value) -> Result<Level, String> {
        value.as_str().map_or_else(|| value.to_string().parse(), str::parse)
    }
}

impl From<Level> for Value {
    fn from(level: Level) -> Value {
        match level {
            Level::Number(level) => Value::from(level),
            Level::Latest => Value::from("latest"),
        }
    }
}

fn no_level(text: &str) -> String {
    format!("{text} is no feature level: write a number from 0 up, or \"latest\"")
}

//! The feature level of the cluster: any node shows it, and the leader changes it. See docs/how-to/upgrades.md.

use raft_core::{ChangeOutcome, FeatureLevel, MembershipRefused, Refused};
use raft_net::ChangeError;

use super::Service;
use super::failures::stopped;
use crate::failure::{Failure, Kind};
use crate::level::Level;
use crate::report::LevelReport;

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
        let mut wait = self.wait(None);
        loop {
            match self.node.change_feature_level(FeatureLevel(level)).await {
                Ok(ChangeOutcome::Done) => {
                    tracing::info!(feature_level = level, "the feature level is set");
                    return self.feature_level().await.map_err(|failure| failure.after("the level is set"));
                }
                // Only a change that waits for new voters times out or is cancelled.
                Ok(ChangeOutcome::LeaderChanged | ChangeOutcome::TimedOut | ChangeOutcome::Cancelled) => {
                    let error = "the leader stepped down; the feature level may have changed";
                    return Err(Failure::new(Kind::Unknown, error, "it is safe to ask again"));
                }
                Err(error) => wait.or_fail(self.level_failure(error, level)).await?,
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

//! A replay does what the node did. A recording gives the same actions and states, and ends where the next one begins; a stored log leads to the
//! state that the cluster had.

use raft_core::LogId;
use raft_core::replica::recording::{Ending, FormatError};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::recording::Replay;

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::{Fact, Tape};
use crate::rules::notes::Notes;

/// What replays have led to.
#[derive(Clone, Debug, Default)]
pub(crate) struct Replays {
    /// The last recording of each node, if its file was whole.
    last: ByNode<Option<Box<Replay>>>,
    /// Each stored log with its node, its end and its digest. Mostly the cluster reaches that end only later.
    logs: Vec<(usize, LogId, u64)>,
}

impl Replays {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Replayed { node, tape, replay } => self.check_recording(node, tape, replay),
            Fact::LogReplayed { node, digest: Err(error), .. } => {
                broken(format!("the log of n{} can't be applied: {error}", node + 1))
            }
            Fact::LogReplayed { node, last, digest: Ok(Some(digest)) } if !scene.cluster.has_diverged => {
                self.logs.push((node, last, *digest));
                Ok(())
            }
            // The new epoch may have other entries with these names.
            Fact::Founded => {
                self.logs.clear();
                Ok(())
            }
            Fact::LookedInChaos if !scene.cluster.has_diverged => {
                self.logs.iter().try_for_each(|log| check_log(scene, *log))
            }
            _ => Ok(()),
        }
    }

    #[cold]
    fn check_recording(
        &mut self,
        node: usize,
        tape: Tape,
        replay: &Result<Replay, FormatError>,
    ) -> Result<(), Breach> {
        let broken = |what| {
            Err(Breach::new(
                FailureKind::Invariant,
                "recording",
                format!("a recording of n{} {what}", node + 1),
            ))
        };
        let before = self.last[node].take();
        let mut replay = match replay {
            Ok(replay) => replay.clone(),
            Err(error) if error.to_string().is_empty() => {
                return broken("is refused without a reason".to_owned());
            }
            Err(FormatError::Empty | FormatError::NoImage(_)) if tape == Tape::Cut => return Ok(()),
            Err(_) if tape == Tape::Flipped => return Ok(()),
            Err(error) => return broken(format!("can't be read: {error}")),
        };
        before.iter().for_each(|before| replay.check_follows(before));
        if let Some(failure) = &replay.failure {
            return broken(format!(
                "fails by {} at its event {}: {}",
                failure.oracle, replay.events, failure.what
            ));
        }
        match (tape, replay.ending) {
            (Tape::Whole, Some(Ending::Whole)) => self.last[node] = Some(Box::new(replay)),
            // A cut may lie between two frames, and a flipped length may reach beyond the end.
            (Tape::Cut, Some(Ending::Cut | Ending::Whole))
            | (Tape::Flipped | Tape::Padded, Some(Ending::Cut | Ending::Damaged(_))) => {}
            (_, ending) => return broken(format!("is wrongly taken for {ending:?}")),
        }
        Ok(())
    }
}

fn check_log(scene: Scene<'_>, (node, last, digest): (usize, LogId, u64)) -> Result<(), Breach> {
    if scene.cluster.oracles.state_after(last).is_none_or(|due| due == digest) {
        return Ok(());
    }
    broken(format!("the log of n{} has led to another state than the cluster had at {last}", node + 1))
}

fn broken(what: String) -> Result<(), Breach> {
    Err(Breach::new(FailureKind::Invariant, "stored-log", what))
}

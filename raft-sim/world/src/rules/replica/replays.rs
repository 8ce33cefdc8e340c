//! A replay does what the node did. A recording gives the same actions and states, and ends where the next one begins; a stored log leads to the
//! state that the cluster had.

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
}

impl Replays {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        _scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Replayed { node, tape, replay } => self.check_recording(node, tape, replay),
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

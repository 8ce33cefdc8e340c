//! A process runs out of actions, and lets time pass between its ticks. Otherwise a run would take for ever instead of failing.

use raft_core::RoleChange;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::{Fact, Input};
use crate::rules::notes::Notes;

/// The most actions at one moment. A large snapshot makes some thousands, and more than this is a loop.
const ACTIONS_AT_ONCE_MAX: u32 = 1_000_000;
/// The most ticks in a row that are at most a microsecond apart, which is how a host serves a timer that stays overdue.
const TICKS_AT_ONCE_MAX: u32 = 1_000;

/// The actions of each process since it last had none.
#[derive(Clone, Debug, Default)]
pub(crate) struct BusyLoops {
    announced: ByNode<Option<RoleChange>>,
    /// The time of its last tick, and how many ticks came right before it.
    ticks: ByNode<(u64, u32)>,
}

impl BusyLoops {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        let (node, does) = match fact {
            Fact::Polled { node, number: 0 } => {
                self.announced[node] = None;
                return Ok(());
            }
            Fact::Polled { node, number: ACTIONS_AT_ONCE_MAX } => {
                (node, "has one action after another, without end")
            }
            Fact::Moved { node, by: Input::Tick, .. } => {
                let ((last, before), now) = (self.ticks[node], scene.env.now);
                self.ticks[node] = (now, if now <= last + 1 { before + 1 } else { 0 });
                if before < TICKS_AT_ONCE_MAX {
                    return Ok(());
                }
                (node, "asks for one tick after another, without end")
            }
            // Crashes by chance would end such a loop again and again, before it has too many actions.
            Fact::RoleAnnounced { node, change }
                if self.announced[node].replace(*change) == Some(*change) =>
            {
                (node, "reports a change of its role, and nothing has changed")
            }
            _ => return Ok(()),
        };
        Err(Breach::new(FailureKind::Liveness, "busy-loop", format!("n{} {does}", node + 1)))
    }
}

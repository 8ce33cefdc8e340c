//! A process runs out of actions, and lets time pass between its ticks. Otherwise a run would take for ever instead of failing.

use raft_core::RoleChange;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::rules::fact::{Fact, Input};

/// The most actions at one moment. A large snapshot makes some thousands, and more than this is a loop.
const ACTIONS_AT_ONCE_MAX: u32 = 1_000_000;
/// The most ticks in a row that leave a timer due. One may, because its actions can start a timer that is due at once.
const OVERDUE_TICKS_MAX: u32 = 1;

/// The actions of each process since it last had none.
#[derive(Clone, Debug, Default)]
pub(crate) struct BusyLoops {
    announced: ByNode<Option<RoleChange>>,
    /// The ticks of each node since it last rested without a due timer.
    ticks: ByNode<u32>,
}

impl BusyLoops {
    #[inline(always)]
    pub(in crate::rules) fn see(&mut self, fact: Fact<'_>, scene: Scene<'_>) -> Result<(), Breach> {
        let (node, does) = match fact {
            Fact::Polled { node, number: 0 } => {
                self.announced[node] = None;
                return Ok(());
            }
            Fact::Polled { node, number: ACTIONS_AT_ONCE_MAX } => {
                (node, "has one action after another, without end")
            }
            Fact::Moved { node, by: Input::Tick, .. } => {
                self.ticks[node] += 1;
                return Ok(());
            }
            Fact::Rests { node, .. } if self.ticks[node] > 0 => {
                let due = scene.running(node).and_then(|it| it.replica.next_tick());
                self.ticks[node] *= u32::from(due.is_some_and(|due| due <= scene.reading(node)));
                if self.ticks[node] <= OVERDUE_TICKS_MAX {
                    return Ok(());
                }
                (node, "was ticked twice, and still asks for a tick at once")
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

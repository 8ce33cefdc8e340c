//! A node asks for a tick, and that time is exact: an earlier tick has no effect. If one has, the node would have done something later
//! than its own timers say, and only because nobody woke it. And ticks leave nothing to do at once: otherwise the node would ask
//! for one tick after the other, and its host would only turn in circles.

use raft_core::Instant;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::{ByNode, Scene};
use crate::erased::Action;
use crate::rules::fact::Fact;
use crate::rules::notes::Notes;

/// The ticks of all processes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Timers {
    /// Its last tick left it with something to do at once.
    is_overdue: ByNode<bool>,
}

impl Timers {
    #[inline(always)]
    pub(in crate::rules) fn see(
        &mut self,
        fact: Fact<'_>,
        scene: Scene<'_>,
        _: &mut Notes<'_>,
    ) -> Result<(), Breach> {
        match fact {
            Fact::Started { node, .. } => self.is_overdue[node] = false,
            Fact::ActedEarly { node, due, action } => return Err(early_tick(scene, node, due, action)),
            Fact::Ticked { node } => self.check_overdue_tick(scene, node)?,
            _ => {}
        }
        Ok(())
    }

    /// A node was ticked, and its host has performed all actions. One of them may have asked for something, as a command that is
    /// forwarded again does. So one more tick may be due at once, but not a third.
    fn check_overdue_tick(&mut self, scene: Scene<'_>, node: usize) -> Result<(), Breach> {
        let now = scene.reading(node);
        let Some(running) = scene.cluster.nodes[node].running() else { return Ok(()) };
        let overdue = running.replica.next_tick().filter(|due| *due <= now);
        let was_overdue = std::mem::replace(&mut self.is_overdue[node], overdue.is_some());
        let Some(due) = overdue.filter(|_| was_overdue) else { return Ok(()) };
        let what =
            format!("n{} was ticked twice, and still asks for a tick {} us ago", node + 1, now.since(due).0);
        Err(Breach::new(FailureKind::Liveness, "busy-loop", what))
    }
}

/// A tick that was not due has had an effect.
fn early_tick(scene: Scene<'_>, node: usize, due: Option<Instant>, action: &Action<'_>) -> Breach {
    let now = scene.reading(node);
    let asked = due.map_or("no tick".to_owned(), |due| format!("a tick in {} us", due.since(now).0));
    let what = format!("n{} asked for {asked}, and a tick now makes it {}", node + 1, words(action));
    Breach::new(FailureKind::Liveness, "early-tick", what)
}

fn words(action: &Action<'_>) -> String {
    match action {
        Action::Send(envelope) => format!("send {} to {}", envelope.message.name(), envelope.to),
        Action::Disk(_) | Action::Receive(_) | Action::TakeSnapshot(_) => "write to its disk".to_owned(),
        Action::RestoreSnapshot(_) | Action::Load(_) => "read from its disk".to_owned(),
        Action::Reply(..) => "answer a client".to_owned(),
        Action::ChangeEnded(..) => "end a change of the members".to_owned(),
        Action::RoleChanged(_) => "change its role".to_owned(),
    }
}

//! A node asks for a tick, and that time is exact: an earlier tick has no effect. If one has, the node would have done something later
//! than its own timers say, and only because nobody woke it. And ticks leave nothing to do at once: otherwise the node would ask
//! for one tick after the other, and its host would only turn in circles.

use crate::erased::Action;

use super::Host;
use crate::failure::{Breach, FailureKind};

impl Host<'_, '_> {
    /// A message reaches a node: until now, there was nothing to do. The host has performed all earlier actions.
    pub(super) fn check_early_tick(&mut self, node: usize) -> Result<(), Breach> {
        let now = self.reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let due = running.replica.next_tick();
        // A clock that was set back shows less than the timers count.
        if running.is_set_back || due.is_some_and(|due| due <= now) {
            return Ok(());
        }
        running.replica.tick(now);
        let Some(action) = running.replica.poll_action() else { return Ok(()) };
        let asked = due.map_or("no tick".to_owned(), |due| format!("a tick in {} us", due.since(now).0));
        let what = format!("n{} asked for {asked}, and a tick now makes it {}", node + 1, words(&action));
        Err(Breach::new(FailureKind::Liveness, "early-tick", what))
    }

    /// A node was ticked, and its host has performed all actions. One of them may have asked for something, as a command that is
    /// forwarded again does. So one more tick may be due at once, but not a third.
    pub(super) fn check_overdue_tick(&mut self, node: usize) -> Result<(), Breach> {
        let now = self.reading(node);
        let Some(running) = self.cluster.nodes[node].running_mut() else { return Ok(()) };
        let overdue = running.replica.next_tick().filter(|due| *due <= now);
        let was_overdue = std::mem::replace(&mut running.is_tick_overdue, overdue.is_some());
        let Some(due) = overdue.filter(|_| was_overdue) else { return Ok(()) };
        let what =
            format!("n{} was ticked twice, and still asks for a tick {} us ago", node + 1, now.since(due).0);
        Err(Breach::new(FailureKind::Liveness, "busy-loop", what))
    }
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

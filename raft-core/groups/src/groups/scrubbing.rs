//! Scrubbing: finds damage while the states in memory can still repair it.
//!
//! Without it, damage to idle groups would show only at the next start. After a power cut that is the same moment for all nodes. A replica
//! that is hit replaces the damaged files by a new snapshot, as a single node does. It keeps voting, and needs no other member.

use alloc::boxed::Box;

use raft_core::replica::StateMachine;
use raft_core::{Instant, Span};

use super::Groups;
use crate::action::{Action, Event};
use crate::job::{Job, Task};
use crate::log::{Check, Cursor, Decay};

/// Each file counts as at least this long, since it costs a seek.
const FILE_BYTES_MIN: u64 = 16 << 10;

#[derive(Default)]
pub(super) struct Scrubbing {
    cursor: Cursor,
    /// When the next check is due. None while one is under way, or if scrubbing is off.
    pub(super) due: Option<Instant>,
}

impl<S: StateMachine> Groups<S> {
    /// The next check, if it is due. Call it between two batches.
    pub(super) fn poll_check(&mut self) -> Option<Action<S>> {
        let (node, scrubbing) = (&self.node, &mut self.upkeep.scrubbing);
        scrubbing.due.filter(|due| *due <= node.now && !node.log.is_writing())?;
        let check = node.log.plan_check(&mut scrubbing.cursor);
        scrubbing.due = check.is_none().then(|| node.now.plus(node.options.scrub_pause));
        check.map(|check| Action::Job(Job::new(None, Task::Check(Box::new(check)))))
    }

    pub(super) fn handle_checked(&mut self, check: Check) {
        let node = &mut self.node;
        let micros =
            check.bytes().max(FILE_BYTES_MIN).saturating_mul(1_000_000) / node.options.scrub_bytes_per_second;
        self.upkeep.scrubbing.due = Some(node.now.plus(Span(micros)));
        for Decay { slot, through, what } in node.log.handle_checked(check) {
            // A replica that does not run finds the damage when it starts, or when it reads those entries.
            let group =
                self.groups.values_mut().find(|group| group.slot == slot && group.replica().is_some());
            let Some(group) = group else { continue };
            node.tell(group.seat.group, Event::Decayed(what));
            if let Some(running) = group.wake(node) {
                running.replica.repair_shared(through);
            }
        }
    }
}

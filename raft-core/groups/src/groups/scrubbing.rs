//! Scrubbing: finds damage while the states in memory can still repair it.
//!
//! Without it, damage to idle groups would show only at the next start. After a power cut that is the same moment for all nodes. A replica
//! that is hit replaces the damaged files by a new snapshot, as a single node does. It keeps voting, and needs no other member.
//!
//! Each pass ends with the stores. A damaged store stops its replica, because it is the state.

use alloc::boxed::Box;

use raft_core::replica::{Scrubber, StateMachine};
use raft_core::{Instant, Span};

use super::Groups;
use crate::action::{Action, Event, GroupId};
use crate::job::{Job, Task};
use crate::log::{Check, Cursor, Decay};

/// Each file counts as at least this long, since it costs a seek.
const FILE_BYTES_MIN: u64 = 16 << 10;
/// A state machine gets at least this long to check a part of its store.
const STORE_WAIT_MIN: Span = Span::from_millis(10_000);

#[derive(Default)]
pub(super) struct Scrubbing {
    cursor: Cursor,
    /// Once the pass has reached the stores: the position of the next group, and the offset in its store.
    store: Option<(usize, u64)>,
    /// The group that is checking its store, with its position and that offset.
    awaited: Option<(GroupId, usize, u64)>,
    /// When the next check is due. None while one is under way, or if scrubbing is off.
    pub(super) due: Option<Instant>,
}

impl<S: StateMachine> Groups<S> {
    /// The next check, if it is due. Call it between two batches.
    pub(super) fn poll_check(&mut self) -> Option<Action<S>> {
        let (node, scrubbing) = (&self.node, &mut self.upkeep.scrubbing);
        scrubbing.due.filter(|due| *due <= node.now && !node.log.is_writing())?;
        if scrubbing.store.is_none()
            && let Some(check) = node.log.plan_check(&mut scrubbing.cursor)
        {
            scrubbing.due = None;
            return Some(Action::Job(Job::new(None, Task::Check(Box::new(check)))));
        }
        self.scrub_next_store()
    }

    /// Asks the next replica with a store for a check, or ends the pass.
    fn scrub_next_store(&mut self) -> Option<Action<S>> {
        let (node, scrubbing) = (&mut self.node, &mut self.upkeep.scrubbing);
        let (from, offset) = scrubbing.store.take().unwrap_or_default();
        // If the replica stops or hangs before it answers, the pass continues with the next one after a pause.
        (scrubbing.due, scrubbing.awaited) = (Some(node.now.plus(node.options.scrub_pause)), None);
        let (position, group) =
            self.groups.values_mut().enumerate().skip(from).find_map(|(position, group)| {
                group.phase.running().is_some_and(|running| running.has_store).then_some((position, group))
            })?;
        let offset = if position == from { offset } else { 0 };
        (scrubbing.store, scrubbing.awaited) =
            (Some((position + 1, 0)), Some((group.seat.group, position, offset)));
        scrubbing.due = scrubbing.due.max(Some(node.now.plus(STORE_WAIT_MIN)));
        let running = group.phase.running()?;
        let Some(applier) = running.applier.take() else {
            // The turn that follows the state machine's present job begins the check.
            running.scrubs_at = Some(offset);
            return None;
        };
        group.begin_job(node, Task::ScrubStore(applier, offset));
        node.out.pop_front()
    }

    pub(super) fn handle_store_scrubbed(&mut self, group: GroupId, next: Option<u64>) {
        let scrubbing = &mut self.upkeep.scrubbing;
        let Some((_, position, offset)) = scrubbing.awaited.take_if(|(id, ..)| *id == group) else { return };
        scrubbing.store = next.map(|next| (position, next)).or(scrubbing.store);
        self.pace_scrubbing(Scrubber::store_bytes(offset, next));
    }

    fn pace_scrubbing(&mut self, bytes: u64) {
        let micros =
            bytes.max(FILE_BYTES_MIN).saturating_mul(1_000_000) / self.node.options.scrub_bytes_per_second;
        self.upkeep.scrubbing.due = Some(self.node.now.plus(Span(micros)));
    }

    pub(super) fn handle_checked(&mut self, check: Check) {
        self.pace_scrubbing(check.bytes());
        let node = &mut self.node;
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

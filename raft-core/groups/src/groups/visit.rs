//! A *visit* gives a replica one event, and performs its frequent outputs at once, while it is in the processor's cache.
//!
//! A command needs five visits: its proposal, two appends and two acknowledgements. A visit moves no timer, looks into no tree, and sums
//! nothing up. All of that is left to a full *turn* (`turn.rs`), which any other event asks for, and so does each timer. A turn also decides
//! whether the group is *steady*: only then is a visit enough.

use alloc::boxed::Box;
use core::mem::{self, offset_of};

use raft_core::Index;
use raft_core::message::Envelope;
use raft_core::replica::{OutcomeOf, StateMachine, StopReason, Ticket};
use raft_core::shared::{Drained, EntryRange, PlainWrite, ReplySink, Sink, prefetch, prefetch_bytes};
use raft_node::Skipped;

use super::group::{Group, Running};
use super::lifecycle::Phase;
use super::node::Node;
use super::writes::Writing;
use crate::Map;
use crate::action::{Action, Cue, GroupId, Signal};
use crate::handle::Handle;
use crate::job::Guard;
use crate::memory::Use;

/// So many groups fit into the processor's cache, and need no prefetch.
pub(super) const CACHED_GROUPS: usize = 64;

/// Where the frequent outputs of one replica go.
struct Outlet<'a, S: StateMachine> {
    node: &'a mut Node<S>,
    writing: &'a mut Writing,
    skipped: &'a mut Skipped,
}

impl<S: StateMachine> Sink for Outlet<'_, S> {
    #[inline]
    fn send(&mut self, envelope: &Envelope) {
        self.node.send(envelope);
    }

    #[inline]
    fn send_append<'a>(&mut self, envelope: &Envelope, entries: impl EntryRange<'a>) {
        self.node.send_append(envelope, entries);
    }

    #[inline]
    fn may_write(&mut self) -> bool {
        self.writing.may_stage(self.node)
    }

    #[inline]
    fn write<'a>(&mut self, write: PlainWrite<'_>, entries: impl EntryRange<'a>) {
        self.writing.stage_plain(self.node, write, entries);
    }
}

impl<S: StateMachine> ReplySink<S> for Outlet<'_, S> {
    #[inline]
    fn reply(&mut self, ticket: Ticket, outcome: OutcomeOf<S>) {
        self.node.out.push_back(Action::Reply(self.writing.group.key, ticket, outcome));
    }

    fn skip(&mut self, index: Index, log_start: Index) {
        self.skipped.push(index, log_start);
    }
}

impl<S: StateMachine> Group<S> {
    /// Performs the outputs of the events so far. Returns false if that needs a full turn.
    pub(super) fn visit(&mut self, node: &mut Node<S>, guard: &mut Guard<'_>) -> bool {
        let is_enough = self.is_steady && node.has_space_and_memory() && self.drain(node, guard, &mut true);
        let Some(running) = self.phase.running().filter(|_| is_enough) else { return false };
        if running.replica.has_wake_up() {
            self.arm_timer(node);
        }
        let Some(running) = self.phase.running() else { return false };
        if running.applier.is_none() || running.replica.may_have_work() {
            self.begin_work(node);
        }
        let Some(running) = self.phase.running() else { return false };
        if !self.is_followed {
            running.replica.evict_used();
        }
        node.memory.count(&mut self.held, self.held_otherwise + running.replica.entry_bytes());
        self.end_visit(node);
        true
    }

    /// The end of each visit and of each turn.
    #[inline]
    pub(super) fn end_visit(&mut self, node: &mut Node<S>) {
        self.queue_writes(node);
        self.delay_notices(node);
        if mem::take(&mut self.is_followed) {
            node.out.push_back(Action::Service(self.seat.group, Signal(Cue::Turn)));
        }
    }

    /// Performs the frequent outputs, and applies a few entries without a job while the host `may_apply` them. Returns whether no other
    /// output is left.
    pub(super) fn drain(&mut self, node: &mut Node<S>, guard: &mut Guard<'_>, may_apply: &mut bool) -> bool {
        let Some(running) = self.phase.running() else { return false };
        let (replica, applier) = (&mut running.replica, &mut running.applier);
        let outlet = &mut Outlet { node, writing: &mut self.writing, skipped: &mut running.skipped };
        let mut is_first = true;
        loop {
            let (drained, applier) = (replica.drain(outlet, *may_apply && applier.is_some()), &mut *applier);
            let (Drained::Entries, Some(applier), true) = (drained, applier, mem::take(&mut is_first)) else {
                return drained == Drained::All;
            };
            *may_apply = false;
            let guarded = guard(self.seat.group, &mut || {
                replica.apply_in_place(applier, outlet);
                *may_apply = true;
            });
            if let Err(what) = guarded {
                self.stop(node, StopReason::Failed(what));
                return false;
            }
        }
    }
}

impl<S: StateMachine> Node<S> {
    /// Whether no limit of the node asks anything of its groups.
    #[inline]
    fn has_space_and_memory(&self) -> bool {
        self.has_space() && self.memory.common(Use::Cache) > 0
    }
}

/// Prefetches for the next four visits. Each step needs what the one before has loaded: the entry of the map, the group, its replica, and
/// the allocations of that.
#[inline]
pub(super) fn prefetch_next<S: StateMachine>(
    groups: &Map<GroupId, Box<Group<S>>>,
    handle_at: impl Fn(usize) -> Option<Handle<GroupId>>,
) {
    if groups.len() > CACHED_GROUPS {
        handle_at(3).into_iter().for_each(|handle| handle.prefetch(groups));
        prefetch_groups([0, 1, 2].map(|position| handle_at(position)?.guess(groups).map(|group| &**group)));
    }
}

#[inline(never)]
pub(super) fn prefetch_groups<S: StateMachine>([next, second, third]: [Option<&Group<S>>; 3]) {
    if let Some(Phase::Running(running)) = next.map(|group| &group.phase) {
        running.replica.prefetch_parts();
    }
    if let Some(Group { phase: Phase::Running(running), is_leader, .. }) = second {
        if *is_leader {
            running.replica.prefetch(true)
        } else {
            running.replica.prefetch(false)
        }
        running.applier.iter().filter(|_| S::IS_QUICK).for_each(|applier| prefetch(&**applier));
    }
    let hot_bytes = offset_of!(Group<S>, phase) + 8 + offset_of!(Running<S>, skipped);
    third.into_iter().for_each(|group| prefetch_bytes(group, hot_bytes));
}

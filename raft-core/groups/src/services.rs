//! The [`Service`] of each group that is in use: the same code that serves the clients of a single node. It is public for raft-net-groups
//! and the simulator, and is no part of the API.

use alloc::boxed::Box;
use alloc::collections::{BinaryHeap, VecDeque};
use core::cmp::Reverse;

use raft_core::replica::erased::erase_outcome;
use raft_core::replica::{Outcome, StateMachine};
use raft_core::shared::prefetch;
use raft_core::{ChangeId, Instant, Refused, Span};
use raft_node::{Answer, Ask, Call, ClientId, Inspection, Served, Service, Unanswered, Unfed};

use crate::Map;
use crate::action::{Action, Cue, Event, GroupId, Signal};
use crate::groups::{Door, Groups};

/// A service frees its spare memory after this time without a call. If it has no session either, it is dropped.
const IDLE_AFTER: Span = Span::from_millis(5_000);

/// What the host must do for a call. The service has finished with that call.
pub enum Duty {
    /// Give the caller this result. [`Refused::Stopped`] means that the replica is unknown, removed or stopped, or has left its group.
    End(Result<Answer, Unanswered>),
    /// Run this in [`Groups::inspect`] before the next event, and give the caller the result.
    Inspect(Inspection),
}

/// The services of one node. Pass each action of the groups through [`intercept`](Services::intercept), and take all
/// [duties](Services::poll) after each call of a method.
#[derive(Default)]
pub struct Services {
    desks: Map<GroupId, Box<Desk>>,
    timers: BinaryHeap<Reverse<(Instant, GroupId)>>,
    duties: VecDeque<(GroupId, Call, Duty)>,
    /// The highest number that a dropped service has used. A replica may outlive its service, so the next one goes on from there.
    last_number: u64,
}

struct Desk {
    service: Service,
    /// Its entry among the timers. Other entries of this group are outdated.
    timer: Option<Instant>,
    used: Instant,
}

impl Services {
    /// Begins a call that may take `limit`. It leads to one [`Duty`].
    pub fn begin<S: StateMachine + 'static>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        ask: Ask,
        limit: Span,
    ) -> Call {
        let door = &mut Door { groups, now, group };
        if let Ask::Amend(_) = ask {
            door.wake();
        }
        self.open(door);
        self.serve(door, |service, door| service.begin(now, ask, limit, door))
            .expect("the group has a service")
    }

    /// Prefetches the services of the groups whose calls or replies come next.
    pub fn prefetch(&self, groups: impl Iterator<Item = GroupId>) {
        groups.filter_map(|group| self.desks.get(&group)).for_each(|desk| prefetch(&**desk));
    }

    /// See [`Service::abandon`].
    pub fn abandon<S: StateMachine + 'static>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        call: Call,
    ) {
        self.serve(&mut Door { groups, now, group }, |service, door| service.abandon(call, door));
    }

    /// Closes the session of a client that is no longer used.
    pub fn close<S: StateMachine + 'static>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        group: GroupId,
        client: ClientId,
    ) {
        self.serve(&mut Door { groups, now, group }, |service, door| service.close(client, door));
    }

    /// Tells the service of an action. Returns it, unless it was only for the service.
    pub fn intercept<S>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        action: Action<S>,
    ) -> Option<Action<S>>
    where
        S: StateMachine<Response: Send, Answer: Send> + 'static,
    {
        match action {
            Action::Reply(group, ticket, outcome)
                if self.desks.get(&group).is_some_and(|desk| desk.service.has(ticket)) =>
            {
                let mut outcome = erase_outcome::<S>(outcome);
                // The replica has ended, and may start again. The next try finds out.
                if let Outcome::Refused(refused @ Refused::Stopped) = &mut outcome {
                    *refused = Refused::NotLeader(None);
                }
                self.serve(&mut Door { groups, now, group }, |service, door| {
                    service.handle_reply(now, ticket, outcome, door)
                });
            }
            Action::Service(group, Signal(cue)) => self.handle_cue(&mut Door { groups, now, group }, cue),
            Action::Event(group, ref event) => {
                self.handle_event(&mut Door { groups, now, group }, event);
                return Some(action);
            }
            Action::Disk(_) | Action::Job(_) | Action::Reply(..) => return Some(action),
        }
        None
    }

    /// Runs the timers that are due. A call for which `is_awaited` returns false gets no further try.
    pub fn tick<S: StateMachine + 'static>(
        &mut self,
        groups: &mut Groups<S>,
        now: Instant,
        is_awaited: &dyn Fn(GroupId, Call) -> bool,
    ) {
        while let Some(&Reverse((at, group))) = self.timers.peek().filter(|timer| timer.0.0 <= now) {
            self.timers.pop();
            let Some(desk) = self.desks.get_mut(&group).filter(|desk| desk.timer == Some(at)) else {
                continue;
            };
            let door = &mut Door { groups, now, group };
            desk.timer = None;
            // `enter` and `change_membership` bypass the service, so an abandoned change would block them until `catch_up_timeout`.
            if desk.service.change().is_some() {
                desk.used = now;
                desk.service.note_heard(now, |member| door.groups.present().contains(&member.id));
                desk.service.make_way(None, door);
            }
            if desk.used.plus(IDLE_AFTER) <= now
                && let Some(last) = desk.service.shrink_to_fit(door)
            {
                self.last_number = self.last_number.max(last);
                door.swap_fresh_at(desk.service.fresh_at());
                self.desks.swap_remove(&group);
            } else {
                // A call may end in a tick, or lose its caller, without any event. So the idle timer runs as long as one is open.
                if desk.used.plus(IDLE_AFTER) <= now && desk.service.review_calls() {
                    desk.used = now;
                }
                desk.service.tick(now, &|call| is_awaited(group, call), door);
                self.settle(door);
            }
        }
    }

    /// When the next tick is needed.
    #[must_use]
    pub fn next_tick(&self) -> Option<Instant> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    /// The next thing that the host must do for a call.
    pub fn poll(&mut self) -> Option<(GroupId, Call, Duty)> {
        self.duties.pop_front()
    }

    /// The membership change under way that the service of a group has begun.
    #[must_use]
    pub fn change(&self, group: GroupId) -> Option<ChangeId> {
        self.desks.get(&group)?.service.change()
    }

    /// Whether a command, a query or a linearizable backup is open. It looks at each service.
    #[must_use]
    pub fn has_tries(&self) -> bool {
        self.desks.values().any(|desk| desk.service.has_tries())
    }

    /// The node stops. See [`Service::stop`].
    pub fn stop<S: StateMachine + 'static>(&mut self, groups: &mut Groups<S>, now: Instant) {
        for position in 0..self.desks.len() {
            let group = *self.desks.get_index(position).expect("no service is dropped here").0;
            self.serve(&mut Door { groups, now, group }, |service, _| service.stop());
        }
    }

    fn handle_cue<S: StateMachine + 'static>(&mut self, door: &mut Door<'_, S>, cue: Cue) {
        let now = door.now;
        match cue {
            Cue::Turn => _ = self.serve(door, |service, door| service.handle_progress(now, door)),
            Cue::Note(from, note) => {
                self.open(door);
                self.serve(door, |service, door| {
                    service.note_heard(now, |member| door.groups.present().contains(&member.id));
                    service.handle_note(from, &note, door)
                });
            }
            Cue::Page(call, page) => {
                let result = page.map(Answer::Page).map_err(Unanswered::Unfed);
                self.duties.push_back((door.group, call, Duty::End(result)));
            }
        }
    }

    /// After any event, a call that waits may find that its replica has stopped or is gone.
    #[allow(clippy::wildcard_enum_match_arm, reason = "the others tell the service nothing")]
    fn handle_event<S: StateMachine + 'static>(&mut self, door: &mut Door<'_, S>, event: &Event) {
        let now = door.now;
        self.serve(door, |service, door| match *event {
            Event::RoleChanged(change) if change.leader.is_some() => service.handle_leader(now),
            Event::ChangeEnded(change, outcome) => service.handle_change_ended(change, outcome, door),
            Event::Started(_) | Event::Stopped(_) | Event::Removed => service.handle_restart(),
            _ => {}
        });
    }

    fn open<S: StateMachine>(&mut self, door: &mut Door<'_, S>) {
        self.desks.entry(door.group).or_insert_with(|| {
            let service = Service::new(door.groups.raft_config(), self.last_number);
            let service = service.with_fresh_at(door.swap_fresh_at(None));
            Box::new(Desk { service, timer: None, used: door.now })
        });
    }

    /// Calls the service of a group, if it has one.
    fn serve<S: StateMachine + 'static, T>(
        &mut self,
        door: &mut Door<'_, S>,
        act: impl FnOnce(&mut Service, &mut Door<'_, S>) -> T,
    ) -> Option<T> {
        let desk = self.desks.get_mut(&door.group)?;
        desk.used = door.now;
        let result = act(&mut desk.service, door);
        self.settle(door);
        Some(result)
    }

    /// Takes what a service has for the host, and arranges its next call.
    fn settle<S: StateMachine + 'static>(&mut self, door: &mut Door<'_, S>) {
        let (group, Some(desk)) = (door.group, self.desks.get_mut(&door.group)) else { return };
        while let Some(served) = desk.service.poll(door) {
            let (call, duty) = match served {
                Served::Ended(call, result) => (call, Duty::End(result)),
                Served::Inspect(call, inspection) => (call, Duty::Inspect(inspection)),
                Served::Load(call, plan) => {
                    if door.load_page(call, plan) {
                        continue;
                    }
                    (call, Duty::End(Err(Unanswered::Unfed(Unfed::Unread))))
                }
                Served::Changed(..) => unreachable!("the host of the groups begins its changes itself"),
            };
            self.duties.push_back((group, call, duty));
        }
        if desk.service.follows_replica() {
            door.follow();
        }
        // A timer that is too early costs only a tick, so it is moved only forward in the queue.
        let idle_at = Some(desk.used.plus(IDLE_AFTER)).filter(|at| door.now < *at);
        let due = desk.service.next_tick().into_iter().chain(idle_at).min();
        if let Some(at) = due.filter(|at| desk.timer.is_none_or(|set| *at < set)) {
            desk.timer = Some(at);
            self.timers.push(Reverse((at, group)));
        }
    }
}

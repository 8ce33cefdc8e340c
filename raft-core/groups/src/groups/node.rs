//! What all groups of a node share. The methods of a group take it as a parameter.

use alloc::collections::{BinaryHeap, VecDeque};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Reverse;

use raft_core::message::{Envelope, Message};
use raft_core::replica::{Replica, StateMachine, Template};
use raft_core::shared::EntryRange;
use raft_core::{FeatureLevel, Instant, Member, NodeId, Raft, Span};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::founding::Offers;
use super::notices::Notices;
use super::space::Space;
use super::writes::Writes;
use crate::action::{Action, Event, GroupId, Tapped};
use crate::error::GroupError;
use crate::handle::Handle;
use crate::job::Spares;
use crate::log::Log;
use crate::memory::Memory;
use crate::options::Options;
use crate::peers::Peers;
use crate::transfers::{Route, Transfers};
use crate::turns::Turns;

/// Timers are rounded up to this part of a heartbeat interval, so that the heartbeats of many groups share datagrams.
const TICKS_A_HEARTBEAT: u64 = 10;
/// A group that finds no leader, or a transfer that stands still, loses its turn after so many election timeouts.
const TURN_TIMEOUTS: u64 = 3;

/// A node counts as slow for this many election timeouts after a batch or a state machine has taken too long.
const SLOW_TIMEOUTS: u64 = 32;

/// A group may follow itself so often: with the result of a quick job, and with the next command of its client.
const STREAK_MAX: u8 = 2;

pub(super) struct Node<S: StateMachine> {
    pub(super) id: NodeId,
    pub(super) options: Options,
    pub(super) template: Arc<Template>,
    /// The host's last reading of its clock, and a time that never goes back.
    pub(super) reading: Instant,
    pub(super) now: Instant,
    pub(super) started: Instant,
    /// When another node has last come or gone.
    pub(super) presence_changed: Instant,
    /// When quiet groups learn of that change.
    pub(super) presence_settles: Option<Instant>,
    pub(super) dice: Dice,
    pub(super) offers: Offers,
    pub(super) log: Log,
    pub(super) writes: Writes,
    pub(super) peers: Peers,
    pub(super) memory: Memory,
    pub(super) space: Space,
    /// The groups that may have something to do.
    pub(super) ready: VecDeque<Handle<GroupId>>,
    /// The group of the last turn, if it has something to do again. It goes first, while it is in the processor's cache.
    pub(super) follow_up: Option<Handle<GroupId>>,
    /// The group of the last turn, and how often in a row it has gone first again.
    streak: (Option<GroupId>, u8),
    timers: BinaryHeap<Reverse<(Instant, GroupId)>>,
    pub(super) notices: Notices,
    pub(super) waking: Turns,
    /// For the timers of a group without a leader.
    pub(super) electing: Turns,
    /// For a read of entries that the memory has no room for.
    pub(super) loading: Turns,
    /// For snapshots.
    pub(super) writing: Turns,
    /// For the copy of a store, from before it is written until a checkpoint has replaced it. A disk is faster than a link, so without this
    /// bound the copies of all groups would wait on the disk at once.
    pub(super) copying: Transfers,
    pub(super) sending: Transfers,
    pub(super) receiving: Transfers,
    pub(super) leaders: usize,
    /// When the rest ends that the digests of all groups have cost.
    pub(super) hashing_rests_until: Instant,
    slow_until: Instant,
    /// See [`Groups::set_feature_level`](super::Groups::set_feature_level).
    pub(super) feature_level: Option<FeatureLevel>,
    /// A group has found that the disk was rolled back.
    pub(super) is_set_back: bool,
    pub(super) has_failed: bool,
    pub(super) out: VecDeque<Action<S>>,
    pub(super) spare_jobs: Spares<S>,
    pub(super) tapped: Option<Vec<Tapped>>,
}

impl<S: StateMachine> Node<S> {
    pub(super) fn new(id: NodeId, options: Options, log: Log, now: Instant, seed: u64) -> Node<S> {
        let turn = Span(TURN_TIMEOUTS * options.replica.raft.election_timeout.0);
        Node {
            id,
            template: Arc::new(Template::new::<S>(options.replica.clone())),
            reading: now,
            now,
            started: now,
            presence_changed: now,
            presence_settles: None,
            dice: Dice { seed: xxh3_64_with_seed(&id.0.to_le_bytes(), seed), drawn: 0 },
            offers: Offers::default(),
            log,
            writes: Writes::default(),
            peers: Peers::new(&options),
            memory: Memory { bytes_max: options.memory_bytes_max, bytes: 0, groups: 0 },
            space: Space::default(),
            ready: VecDeque::new(),
            follow_up: None,
            streak: (None, 0),
            timers: BinaryHeap::new(),
            notices: Notices::default(),
            waking: Turns::new(options.wakes_max, turn),
            electing: Turns::new(options.wakes_max, turn),
            loading: Turns::new(1, options.replica.raft.election_timeout),
            writing: Turns::new(options.copies_max, turn),
            copying: Transfers::new(options.copies_max.saturating_mul(2), turn),
            sending: Transfers::new(options.copies_max, turn),
            receiving: Transfers::new(options.copies_max, turn),
            leaders: 0,
            hashing_rests_until: now,
            slow_until: Instant(0),
            feature_level: None,
            is_set_back: false,
            has_failed: false,
            out: VecDeque::new(),
            spare_jobs: Spares::new(),
            tapped: None,
            options,
        }
    }

    pub(super) fn advance(&mut self, reading: Instant) -> Instant {
        (self.now, self.reading) = (self.now.plus(reading.since(self.reading)), reading);
        self.now
    }

    pub(super) fn timeout(&self) -> Span {
        self.options.replica.raft.election_timeout
    }

    /// Notes that work has ended which began at `began`, and should have taken at most `limit`.
    pub(super) fn note_pace(&mut self, began: Instant, limit: Span) {
        if self.now.since(began) > limit {
            self.slow_until = self.now.plus(Span(SLOW_TIMEOUTS * self.timeout().0));
        }
    }

    pub(super) fn is_slow(&self) -> bool {
        self.now < self.slow_until
    }

    pub(super) fn check_disk(&self) -> Result<(), GroupError> {
        if self.has_failed { Err(GroupError::DiskFailed) } else { Ok(()) }
    }

    pub(super) fn tell(&mut self, group: GroupId, event: Event) {
        self.out.push_back(Action::Event(group, event));
    }

    pub(super) fn send(&mut self, envelope: &Envelope) {
        self.peers.send(envelope);
        self.tap(|| Tapped::Sent(envelope.clone()));
    }

    /// Sends an append with these entries in place of its own.
    #[inline]
    pub(super) fn send_append<'a>(&mut self, envelope: &Envelope, entries: impl EntryRange<'a>) {
        self.tap(|| {
            let mut whole = envelope.clone();
            if let Message::Append(append) = &mut whole.message {
                append.entries = entries.clone().cloned().collect();
            }
            Tapped::Sent(whole)
        });
        self.peers.send_append(envelope, entries);
    }

    #[inline]
    pub(super) fn tap(&mut self, what: impl FnOnce() -> Tapped) {
        if let Some(tapped) = &mut self.tapped {
            tapped.push(what());
        }
    }

    /// Moves a group's timer, if that makes it earlier. One that is too early costs only a tick.
    pub(super) fn set_timer(&mut self, group: GroupId, timer: &mut Option<Instant>, at: Instant) {
        if timer.is_some_and(|set| set <= at) {
            return;
        }
        let step = (self.options.replica.raft.heartbeat_interval.0 / TICKS_A_HEARTBEAT).max(1);
        let at = Instant(at.0.max(self.now.0.saturating_add(1)).div_ceil(step).saturating_mul(step));
        if timer.is_none_or(|set| at < set) {
            *timer = Some(at);
            self.timers.push(Reverse((at, group)));
        }
    }

    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.peek().map(|Reverse((at, _))| *at)
    }

    pub(super) fn poll_timer(&mut self) -> Option<(Instant, GroupId)> {
        self.next_timer().filter(|at| *at <= self.now)?;
        self.timers.pop().map(|Reverse(timer)| timer)
    }

    #[inline]
    pub(super) fn push_ready(&mut self, group: Handle<GroupId>) {
        if self.streak.0 == Some(group.key) && self.streak.1 < STREAK_MAX && !self.has_follow_up() {
            self.streak.1 += 1;
            self.follow_up = Some(group);
        } else {
            self.ready.push_back(group);
        }
    }

    #[inline]
    pub(super) fn has_follow_up(&self) -> bool {
        self.follow_up.is_some()
    }

    /// A turn or a visit of this group begins.
    #[inline]
    pub(super) fn begin_streak(&mut self, group: Option<GroupId>) {
        if group != self.streak.0 {
            self.streak = (group, 0);
        }
    }

    pub(super) fn turns(&mut self) -> impl Iterator<Item = &mut Turns> {
        let plain = [&mut self.waking, &mut self.electing, &mut self.writing, &mut self.loading];
        plain
            .into_iter()
            .chain(self.copying.turns())
            .chain(self.sending.turns())
            .chain(self.receiving.turns())
    }

    /// Returns whether a group may send pieces of its snapshot now. Otherwise it waits in line. If it has several receivers, the turn is
    /// charged to the first one.
    pub(super) fn take_turn_to_send(&mut self, raft: &Raft) -> bool {
        let (now, group) = (self.now, raft.identity().cluster);
        // The reads of a transfer that has ended must still be answered.
        let Some(to) = raft.snapshot_receiver() else { return true };
        self.sending.ask(now, route(raft, to), &|turns| turns.take(now, group))
    }

    /// Returns whether a group may freeze its state for a snapshot now. Otherwise it waits in line.
    pub(super) fn take_turn_to_write(&mut self, replica: &Replica<S>) -> bool {
        let (now, raft) = (self.now, replica.raft());
        let group = raft.identity().cluster;
        if self.log.is_reserve_short() {
            self.space.put_off.insert(group);
            return false;
        }
        let take_or_overtake = |turns: &mut Turns| turns.take(now, group) || turns.overtake(now, group);
        if let Some(to) = raft.snapshot_awaited_by().filter(|_| replica.wants_copy())
            && !self.copying.ask(now, route(raft, to), &take_or_overtake)
        {
            return false;
        }
        // The checkpoint that replaces a copy is urgent too, because it frees the turn that the next copy waits for.
        if raft.requested_snapshot().is_some() || replica.has_copy() {
            take_or_overtake(&mut self.writing)
        } else {
            self.writing.take(now, group)
        }
    }

    /// The copy of a store is being written, or its transfer has advanced. Others overtake it only while neither happens.
    pub(super) fn keep_copy(&mut self, replica: &Replica<S>) {
        let (now, raft) = (self.now, replica.raft());
        if let Some(to) =
            raft.snapshot_receiver().or(raft.snapshot_awaited_by()).filter(|_| replica.has_copy())
        {
            self.copying.ask(now, route(raft, to), &|turns| {
                turns.keep(now, raft.identity().cluster);
                true
            });
        }
    }

    pub(super) fn end_turns(&mut self, group: GroupId) {
        self.turns().for_each(|turns| turns.end_if(group, || true));
    }
}

fn route(raft: &Raft, to: Member) -> Route {
    Route { peer: to.id, is_for_voter: raft.configuration().is_voter(to) }
}

pub(super) struct Dice {
    seed: u64,
    drawn: u64,
}

impl Dice {
    pub(super) fn draw(&mut self) -> u64 {
        self.drawn += 1;
        xxh3_64_with_seed(&self.drawn.to_le_bytes(), self.seed)
    }
}

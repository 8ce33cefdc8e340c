//! The replicated time: the leader stamps entries with the time that has passed since the stamp before, and the state adds these up.
//!
//! ```text
//! entry  = [ stamp ] command | stamp            an entry of a stamp alone wakes the state machine
//! stamp  = 127, microseconds (varint)
//! ```
//!
//! Architecture Invariant: a stamp counts from a moment that is not before the previous stamp was made. So the replicated time can
//! lose time, and never gains any on the clocks of the leaders.

use alloc::vec::Vec;
use core::ops::Add;
use core::time::Duration;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::types::split_shapes;
use super::{Replica, StateMachine};
use crate::entry::Payload;
use crate::error::{Limit, Refused};
use crate::types::{Index, Instant, LogId, Span, Term};

/// The first byte of a stamp. No [`ReplicaCommand`](super::command::ReplicaCommand) begins with it.
const STAMP: u8 = 127;

/// An entry that changes nothing.
pub(super) const NO_TIME: [u8; 2] = [STAMP, 0];

/// The length of the longest stamp.
const STAMP_BYTES_MAX: usize = 11;

/// While a wake-up is pending, the leader stamps at least once in so many election timeouts. A restart loses no more time.
const PROGRESS_TIMEOUTS: u64 = 32;
/// A quiet cluster with a distant wake-up stamps only when this fraction of the remaining time has passed. The restart of a single member
/// wakes the cluster, and the leader then stamps at once.
const QUIET_FRACTION: u64 = 16;

/// Replicated time: how long the cluster has run, as measured by the clocks of its leaders. It is not the time of day.
///
/// The leader stamps each command with the time that has passed on its monotonic clock since the previous stamp, and
/// every member adds up the stamps. No two clocks are ever compared. A state machine opts in by implementing
/// [`time`](StateMachine::time), [`advance`](StateMachine::advance) and [`wake_at`](StateMachine::wake_at).
///
/// # Example
///
/// A lock that expires. In a unit test, you call `advance` yourself.
///
/// ```
/// use std::time::Duration;
/// use raft_core::Index;
/// use raft_core::replica::{Now, PlainMachine, Time};
///
/// #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
/// struct Lock {
///     now: Now,
///     held_until: Option<Time>,
/// }
///
/// impl PlainMachine for Lock {
///     type Command = Duration;
///     type Response = Option<Index>; // A fencing token, if the lock was free.
///     type Query = ();
///     type Answer = bool;
///
///     fn apply(&mut self, ttl: Duration) -> Option<Index> {
///         if self.held_until.is_some() {
///             return None;
///         }
///         self.held_until = Some(self.now.time + ttl);
///         Some(self.now.index)
///     }
///
///     fn query(&self, (): ()) -> bool {
///         self.held_until.is_some()
///     }
///
///     fn time(&self) -> Option<Time> {
///         Some(self.now.time)
///     }
///
///     fn advance(&mut self, now: Now) {
///         self.now = now;
///         self.held_until = self.held_until.filter(|until| *until > now.time);
///     }
///
///     fn wake_at(&self) -> Option<Time> {
///         self.held_until
///     }
/// }
///
/// let mut lock = Lock::default();
/// lock.advance(Now::new(Index(1), Time::default()));
/// assert_eq!(lock.apply(Duration::from_secs(5)), Some(Index(1)));
/// lock.advance(Now::new(Index(2), Time::default() + Duration::from_secs(5)));
/// assert!(!lock.query(()));
/// ```
///
/// # Guarantees
///
/// - All members see the same time at the same entry, also when they apply it again after a restart.
/// - The time never goes backwards. Two commands may have the same time, but the index always grows.
/// - The time runs no faster than the leaders' clocks. For example, if those clocks count 5 s from the arrival of
///   command A to the arrival of command B, then B's time is at most 5 s after A's time.
/// - While a majority runs, `advance` is called once the time from `wake_at` is reached, even in an idle cluster. The
///   call can be late by a heartbeat interval and a commit, or by an election if the leader is gone. If the last
///   command waited in a backlog, the call is late by that waiting time too.
///
/// So a lease may end late, but it ends early only if a leader's clock runs fast or jumps ahead. These guarantees do
/// not extend across a restore or a forced bootstrap, as described below.
///
/// # Wrong clocks and lost time
///
/// | Event | The replicated time | A lease ends |
/// |---|---|---|
/// | The time of day is wrong, or is set | is unaffected | on time |
/// | A follower's clock is wrong | is unaffected, unless that follower leads next | on time |
/// | A leader's clock runs fast or slow | runs at that rate | early or late |
/// | A leader's clock jumps ahead | jumps too, permanently | early, by up to the jump |
/// | A leader's clock stands still or goes back | stands still, or continues from where it was | late |
/// | An election | continues from when the new leader applied the last stamp | on time |
/// | The new leader still has commands to apply | loses the time since the last stamp | late |
/// | The new leader has restarted or restored a snapshot | loses the time from the last stamp until then | late |
/// | The entire cluster is down | stands still | late |
///
/// While a wake-up is pending, the leader writes a stamp at least every 32 election timeouts (9.6 s by default). A
/// restart loses at most that much, plus the time without a leader.
///
/// In a quiescent cluster, such as an idle multi-Raft group, the interval between stamps is 32 election timeouts or a
/// sixteenth of the time until the deadline, whichever is longer. That is 90 minutes for a deadline that is a day away.
/// When one member restarts, the leader stamps at once. But if the next leader has itself restarted since the last
/// stamp, for example because all members were down, the deadline can be late by up to one interval between stamps.
///
/// A restore advances the time by the age of the backup, and a forced bootstrap advances it by the `lost_time` that you
/// pass. If that amount is too small, clients can see the time go backwards. If it is too large, leases end early. No
/// index is used again, provided that the wall clock of the recovering machine is right.
///
/// # Adding time to a running cluster
///
/// Let a command turn the time on, so that all members switch at the same entry. Add an `Option<Now>` to the state, and
/// return `None` from `time` while that field is unset. Upgrade all members, and then propose a command that sets the
/// field to `Some(Now::default())`. After that command, you cannot return to the previous release of your program.
///
/// # Costs
///
/// A stamp takes 2 to 11 bytes of an entry, and always counts as 11 bytes towards `command_bytes_max`. A wake-up is an
/// entry with only a stamp, and the wake-ups within one heartbeat interval share an entry.
///
/// If a command turns the time on, commands that the leader accepts before it has applied that command have no stamp.
/// They get the time of the entry before them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Time(u64);

impl Time {
    /// The time at this many microseconds after the cluster began to keep time.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Time {
        Time(micros)
    }

    /// The microseconds since the cluster began to keep time.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// The duration from `earlier` to this time, or zero if this time is not later.
    #[must_use]
    pub const fn since(self, earlier: Time) -> Duration {
        Duration::from_micros(self.0.saturating_sub(earlier.0))
    }
}

/// Saturates at the end of time, so a client's duration can't make `apply` panic.
impl Add<Duration> for Time {
    type Output = Time;

    fn add(self, span: Duration) -> Time {
        Time(self.0.saturating_add(u64::try_from(span.as_micros()).unwrap_or(u64::MAX)))
    }
}

/// The log index and the replicated time of the entry that is being applied. See [`Time`] for an example.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Now {
    /// The index of the entry. It grows from entry to entry, so it can serve as a fencing token.
    pub index: Index,
    /// The replicated time.
    pub time: Time,
}

impl Now {
    /// Creates a value for a unit test of a state machine.
    #[must_use]
    pub const fn new(index: Index, time: Time) -> Now {
        Now { index, time }
    }

    /// The moment of an entry with this stamp, for a state that keeps the time.
    pub(super) fn of(state: &impl StateMachine, index: Index, stamp: Option<Span>) -> Option<Now> {
        state
            .time()
            .map(|time| Now { index, time: time + Duration::from_micros(stamp.unwrap_or_default().0) })
    }
}

/// Splits the bytes of an entry into its time stamp, if it has one, and the rest. The rest is a
/// [`ReplicaCommand`](super::command::ReplicaCommand), or is empty if the entry only wakes the state machine. The shapes
/// of the command type, which a leader may put first, are skipped.
///
/// # Errors
/// The stamp is truncated.
#[inline]
pub fn split_stamp(bytes: &[u8]) -> Result<(Option<Span>, &[u8]), postcard::Error> {
    match split_shapes(bytes)?.1 {
        [STAMP, rest @ ..] => postcard::take_from_bytes(rest).map(|(stamp, rest)| (Some(stamp), rest)),
        rest => Ok((None, rest)),
    }
}

/// What a replica needs to stamp entries, and to wake the state.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Stamps {
    /// When the last command or stamp was applied here, or the state was restored. Its stamp was made before that.
    pub(super) applied_at: Instant,
    /// The term and the moment of this node's last stamp.
    own: Option<(Term, Instant)>,
    /// No wake-up before this moment.
    rests_until: Instant,
}

impl Stamps {
    pub(super) fn new(now: Instant) -> Stamps {
        Stamps { applied_at: now, own: None, rests_until: now }
    }
}

impl<S: StateMachine> Replica<S> {
    /// Proposes an entry, with a stamp if the state keeps the time.
    pub(super) fn propose_stamped(&mut self, now: Instant, command: Bytes) -> Result<LogId, Refused> {
        if !self.glance.is_timed {
            self.stamps.own = None;
            return self.propose_with_shapes(now, command);
        }
        let term = self.raft.term();
        let since = match self.stamps.own {
            Some((of, at)) if of == term => at,
            _ if self.has_applied_all_commands() => self.stamps.applied_at,
            _ => self.now,
        };
        let mut bytes = Vec::with_capacity(command.len() + STAMP_BYTES_MAX);
        bytes.push(STAMP);
        crate::encode::append(&self.now.since(since), &mut bytes).expect("a number can be encoded");
        bytes.extend_from_slice(&command);
        let id = self.propose_with_shapes(now, bytes.into()).inspect_err(|refused| {
            // Wake-ups that follow each other without a gap could use up a small limit, and starve all clients.
            if matches!(refused, Refused::Busy(Limit::Proposals | Limit::UncommittedBytes)) {
                self.stamps.rests_until = self.now.plus(self.config.raft.heartbeat_interval);
            }
        })?;
        self.stamps.own = Some((term, self.now));
        Ok(id)
    }

    /// What a stamp counts towards `command_bytes_max`. With its real length, the same command would fit now and not later.
    pub(super) fn stamp_bytes(&self) -> u64 {
        if self.glance.is_timed { STAMP_BYTES_MAX as u64 } else { 0 }
    }

    pub(super) fn has_applied_all_commands(&self) -> bool {
        let rest = self.raft.entries(self.applied.next());
        let others = rest.take_while(|entry| !matches!(entry.payload, Payload::Command(_))).count();
        self.applied.0 + others as u64 == self.raft.last_index().0
    }

    /// When this node must act so that the state is woken. While commands wait, their stamps move the time.
    pub(super) fn next_wake(&self) -> Option<Instant> {
        let timeout = self.config.raft.election_timeout;
        let remaining = self.glance.wake_in?;
        let while_quiet = if self.raft.is_quiet() { remaining.0 / QUIET_FRACTION } else { 0 };
        let wait = remaining.min(Span(timeout.0.saturating_mul(PROGRESS_TIMEOUTS).max(while_quiet)));
        if self.is_damaged || !self.has_applied_all_commands() {
            return None;
        }
        // The state has the time of the last stamp. A leader knows when it made that, however long it has waited to be applied.
        let own = self.stamps.own.filter(|(term, _)| self.raft.is_leader() && *term == self.raft.term());
        let due =
            own.map_or(self.stamps.applied_at, |(_, made)| made).plus(wait).max(self.stamps.rests_until);
        if self.raft.is_leader() {
            return Some(due);
        }
        // The leader of a quiet cluster may be gone, and no client may come to find that out.
        self.raft.next_tick().is_none().then(|| due.plus(timeout))
    }

    /// Wakes the state if that is due. Wake-ups within one heartbeat interval share an entry.
    pub(super) fn tick_wake(&mut self, now: Instant) {
        if self.next_wake().is_none_or(|due| due > self.now) {
            return;
        }
        self.stamps.rests_until = self.now.plus(self.config.raft.heartbeat_interval);
        if self.raft.is_leader() {
            let _ = self.propose_to_core(now, Bytes::new()); // If it is refused or lost, the wake-up stays due.
        } else {
            self.raft.wake(now);
        }
    }
}

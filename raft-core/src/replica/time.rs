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

use super::{Replica, StateMachine};
use crate::entry::Payload;
use crate::error::Refused;
use crate::types::{Index, Instant, LogId, Span, Term};

/// The first byte of a stamp. No [`ReplicaCommand`](super::command::ReplicaCommand) begins with it.
const STAMP: u8 = 127;

/// The length of the longest stamp.
const STAMP_BYTES_MAX: usize = 11;

/// While a wake-up is pending, the leader stamps at least once in so many election timeouts. A restart loses no more time.
const PROGRESS_TIMEOUTS: u64 = 32;
/// A quiet cluster with a distant wake-up stamps only when this fraction of the remaining time has passed. The restart of a single member
/// wakes the cluster, and the leader then stamps at once.
const QUIET_FRACTION: u64 = 16;

/// A replicated time: how long the cluster has run, by the clocks of its leaders. It is no time of day.
///
/// All members see the same time at the same entry, and it never goes back. See [`StateMachine::time`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Time(u64);

impl Time {
    /// The time so many microseconds after the beginning.
    #[must_use]
    pub const fn from_micros(micros: u64) -> Time {
        Time(micros)
    }

    /// The microseconds since the beginning.
    #[must_use]
    pub const fn as_micros(self) -> u64 {
        self.0
    }

    /// How long after another time this one is; zero if it is not later.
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

/// The entry that a state machine applies, and its time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Now {
    /// It grows from entry to entry, so it is a fencing token.
    pub index: Index,
    /// The replicated time.
    pub time: Time,
}

impl Now {
    /// For tests of a state machine.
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

/// Takes the stamp from the bytes of an entry. The rest is a [`ReplicaCommand`](super::command::ReplicaCommand), or empty in an
/// entry that only wakes the state machine.
///
/// # Errors
/// The stamp is cut off.
#[inline]
pub fn split_stamp(bytes: &[u8]) -> Result<(Option<Span>, &[u8]), postcard::Error> {
    match bytes {
        [STAMP, rest @ ..] => postcard::take_from_bytes(rest).map(|(stamp, rest)| (Some(stamp), rest)),
        _ => Ok((None, bytes)),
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
            return self.raft.propose(now, command);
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
        let id = self.raft.propose(now, bytes.into())?;
        self.stamps.own = Some((term, self.now));
        Ok(id)
    }

    /// What a stamp counts towards `command_bytes_max`. With its real length, the same command would fit now and not later.
    pub(super) fn stamp_bytes(&self) -> u64 {
        if self.glance.is_timed { STAMP_BYTES_MAX as u64 } else { 0 }
    }

    fn has_applied_all_commands(&self) -> bool {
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

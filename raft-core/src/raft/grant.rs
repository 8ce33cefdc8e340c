//! The follower's side of a lease. With each answer to its leader, a follower may *grant* a time in which it helps no other candidate,
//! not even itself. The leader counts only on what was granted (`lease.rs`), so members may have different settings.
//!
//! - A follower grants its own election timeout, if it has leases on.
//! - A grant outlives the settings under which it was given. The length of the longest grant that may still run is stored with the hard
//!   state before a leader hears of it. After a restart the node waits that long, even if its election timeout is shorter by then.
//! - Only a campaign that the leader itself has asked for is not held back, because that leader has given up its lease.

use serde::{Deserialize, Serialize};

use super::Node;
use crate::invariant::{Checked, check};
use crate::types::{Instant, Span};

/// What a node has granted to leaders.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Grants {
    /// The length in the latest hard state. Invariant: no grant ends later than this long from now.
    pub(super) stored: Span,
    /// The length that counts from the leader's last message.
    last: Span,
    /// When the last grant ends.
    pub(super) until: Instant,
}

impl Grants {
    /// The previous process may have given the longest grant just before it ended.
    pub(super) fn restored(stored: Span, now: Instant) -> Grants {
        Grants { stored, last: Span(0), until: now.plus(stored) }
    }

    pub(super) fn check_invariants(&self, now: Instant) -> Checked {
        check(self.until.since(now) <= self.stored, "a restart would honour each grant")
    }
}

impl Node {
    /// Whether a leader's lease may rest on this node.
    pub(super) fn is_bound_by_grant(&self) -> bool {
        self.now < self.grants.until
    }

    fn wanted_grant(&self) -> Span {
        if self.config.lease_drift_ppm.is_some() && !self.is_sole_voter() {
            self.config.election_timeout
        } else {
            Span(0)
        }
    }

    /// Lets the stored length follow the settings, unless an earlier grant needs more. Returns whether the hard state must be written.
    pub(super) fn update_stored_grant(&mut self) -> bool {
        let wanted = self.wanted_grant();
        let is_due = wanted != self.grants.stored && self.grants.until.since(self.now) <= wanted;
        if is_due {
            self.grants.stored = wanted;
        }
        is_due
    }

    /// A message of the leader has arrived. The answers to it will carry a grant that counts from now.
    #[inline(always)]
    pub(super) fn renew_grant(&mut self) {
        if self.config.lease_drift_ppm.is_none() && self.grants.stored == Span(0) {
            self.grants.last = Span(0);
            return;
        }
        // A vote that waits for the disk must not be delayed by a further write.
        if self.durability.hard_state_is_durable()
            && !self.durability.has_held()
            && self.update_stored_grant()
        {
            self.durability.hard_state_changed(false);
        }
        self.grants.last = self.wanted_grant().min(self.grants.stored);
        self.grants.until = self.grants.until.max(self.now.plus(self.grants.last));
    }

    /// The grant in an answer to the leader.
    #[inline(always)]
    pub(super) fn lease_grant(&self) -> Span {
        if self.durability.hard_state_is_durable() { self.grants.last } else { Span(0) }
    }
}

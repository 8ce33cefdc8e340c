//! Before a replica acts on a difference, it checks that equal states have equal digests at all.
//!
//! The library's digests ignore the order of a hash map, but that order can still leak: into a checksum, into compressed bytes, or into a
//! list that a hand-written `Serialize` builds. So the replica restores its own snapshot several times. If these copies have different
//! digests, the digest proves nothing, and until its next start the replica compares only its sessions.
//!
//! The check covers only the state that it has copied: a hash map that has caused a difference may be empty a moment later. So the digest of
//! a `Plain` state counts only if the check was made at its index. If the state has moved on, the check is repeated with the next digest.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::taking::Comparison;
use crate::message::StateDigest;
use crate::replica::{Applier, Replica, StateMachine};
use crate::snapshot::{OutputHash, Sink, Slice};

/// The copies have about this many bytes in total, within the limits on their number.
const COPIED_BYTES: usize = 64 << 20;
const COPIES_MIN: usize = 3;
/// A map of two keys has the same order in this many copies once in eight million checks.
const COPIES_MAX: usize = 24;

/// Whether equal states have equal digests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Stability {
    /// No difference has been confirmed since the last agreement.
    #[default]
    Unchecked,
    /// A difference waits for the check.
    Due,
    Stable,
    Unstable,
}

impl<S: StateMachine> Replica<S> {
    /// Whether a difference from this digest may be acted on. If not, the check becomes due.
    pub(super) fn is_trusted(&mut self, ours: StateDigest) -> bool {
        let is_own_digest = ours.method == 0;
        if self.digests.stability == Stability::Unchecked && !is_own_digest {
            self.digests.stability = match self.digests.rounds.checked_since_agreement() {
                _ if self.digests.rounds.checked == ours.last.index => Stability::Stable,
                Some(_) if !is_of_plain(ours) => Stability::Stable,
                // A later agreement has settled the difference.
                None if self.digests.rounds.checked > ours.last.index => return false,
                Some(_) if ours.last.index != self.applied => return false,
                Some(_) | None => Stability::Due,
            };
        }
        self.digests.stability != Stability::Due
    }

    /// Repeats the check for the state of a new digest, if an earlier difference is still open.
    pub(super) fn repeat_check(&mut self, ours: StateDigest) {
        let is_open = self.digests.rounds.checked_since_agreement().is_some();
        if is_open && is_of_plain(ours) && self.digests.stability == Stability::Unchecked {
            self.digests.stability = Stability::Due;
        }
    }

    #[inline]
    pub(in crate::replica) fn is_stability_due(&self) -> bool {
        self.digests.stability == Stability::Due && !self.is_damaged
    }

    /// Runs the check of a state that is in this replica, if it is due. Returns whether it has.
    #[inline]
    pub(in crate::replica) fn check_stability(&mut self) -> bool {
        if !self.is_stability_due() || self.backlog.is_some() {
            return false;
        }
        let is_stable = self.applier_mut().has_stable_digest();
        self.take_stability(is_stable);
        true
    }

    pub(in crate::replica) fn take_stability(&mut self, is_stable: bool) {
        if is_stable {
            (self.digests.stability, self.digests.rounds.checked) = (Stability::Unchecked, self.applied);
            self.stop_if_outvoted();
        } else {
            self.digests.stability = Stability::Unstable;
            self.forget_own_digests();
        }
    }

    /// Gives an unstable digest a method that no other member has.
    pub(super) fn isolate_if_unstable(&self, ours: StateDigest) -> StateDigest {
        if self.digests.stability != Stability::Unstable {
            return ours;
        }
        let id = self.raft.identity().member.id;
        StateDigest { method: xxh3_64_with_seed(&id.0.to_le_bytes(), ours.method), ..ours }
    }
}

impl<S: StateMachine> Applier<S> {
    /// Whether several copies of the state have the same digest. A store can't be copied, so its digest is trusted.
    #[cold]
    pub(in crate::replica) fn has_stable_digest(&mut self) -> bool {
        let mut snapshot = Snapshot(Vec::new());
        if self.state.store().is_some() || S::try_write(&self.state.freeze(), &mut snapshot).is_err() {
            return true;
        }
        let copies = (COPIED_BYTES / snapshot.0.len().max(1)).clamp(COPIES_MIN, COPIES_MAX);
        let hash_of_copy = || S::restore(&mut Slice(&snapshot.0)).ok().and_then(|copy| hash_of(&copy));
        let first = hash_of_copy();
        (1..copies).all(|_| hash_of_copy() == first)
    }
}

/// The method of a `Plain` state is the version of its type. Other states are hashed in the background, while they move on.
fn is_of_plain(digest: StateDigest) -> bool {
    u8::try_from(digest.method).is_ok()
}

fn hash_of<S: StateMachine>(state: &S) -> Option<u64> {
    if let Comparison::Digest { hash, .. } = state.comparison() {
        return Some(hash);
    }
    let mut output = OutputHash::default();
    S::try_write(&state.freeze(), &mut output).ok().map(|()| output.finish())
}

struct Snapshot(Vec<u8>);

impl Sink for Snapshot {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

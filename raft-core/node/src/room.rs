//! Keeps a node from filling its disk.
//!
//! | the disk | the node |
//! |---|---|
//! | is *low*: less than the reserve is free, or would be during the next snapshot | takes only commands that free room, tells its leader, and takes a snapshot now and then |
//! | has no room for another segment of the log | also drops entries that don't fit the last one, as if the network had lost them |
//!
//! A leader acts as if it were low when the voters that answer and are not low are no quorum.

use alloc::collections::BTreeMap;

use raft_core::replica::DiskUse;
use raft_core::{Configuration, Instant, Member, Span};

use crate::is_due;

/// The shortest time between two looks at the room.
const LOOK_EVERY: Span = Span::from_millis(20);
/// How often a node that is low tells its leader, and how long that counts at least.
const REPORT_EVERY: Span = Span::from_millis(200);
const REPORT_LASTS_MIN: Span = Span::from_millis(1_500);
/// The shortest pause before a snapshot that is taken to make room. It is also four times as long as the last snapshot took.
const SNAPSHOT_PAUSE: Span = Span::from_millis(1_000);
/// A snapshot is replaced if it is so much longer than twice the state.
const SHRUNK_BYTES: u64 = 4 << 20;
/// Entries of up to this size may be deletions, and get the end of the last segment. The others leave room for what is on its way.
const SHORT_BYTES: u64 = 4 << 10;
const AFTER_SHORT: u64 = 256 << 10;
const AFTER_LONG: u64 = 4 << 20;

/// The room on a disk, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Space {
    /// What is free.
    pub free: u64,
    /// What would be free without the node's snapshots. This stays the same while one replaces another.
    pub without_snapshots: u64,
}

impl Space {
    /// If the system does not tell, the disk's own errors will.
    pub const UNKNOWN: Space = Space { free: u64::MAX, without_snapshots: u64::MAX };
}

/// Whether the file of a snapshot with so many bytes may be made. It leaves up to two segments of the reserve to the log. A short
/// one is the way out of a full disk, and needs little to spare.
#[must_use]
pub fn has_room_for_snapshot(bytes: u64, free: u64, reserve_bytes: u64, segment_bytes: u64) -> bool {
    free >= bytes.saturating_add(reserve_bytes.min(segment_bytes.saturating_mul(2)).min(bytes))
}

/// How far the file of a snapshot may grow before its length is known. The other half is for the log and the store.
#[must_use]
pub fn room_to_grow(free: u64, reserve_bytes: u64) -> u64 {
    free.saturating_sub(reserve_bytes) / 2
}

/// The room on this node's disk, and what it has heard of the others'.
#[derive(Default)]
pub(crate) struct Room {
    /// Unknown without a reserve.
    space: Space,
    /// The replica was told that the disk is low.
    pub(crate) refuses: bool,
    reserve_bytes: u64,
    pub(crate) segment_bytes: u64,
    /// How long a report counts. A voter that is silent for so long does not answer, so it spans several heartbeats.
    report_lasts: Span,
    is_low: bool,
    /// When each peer was last heard, and when it last said that it is low.
    peers: BTreeMap<Member, (Instant, Option<Instant>)>,
    /// The last snapshot found no room.
    is_put_off: bool,
    /// A snapshot was put off, and the replica takes none like it until it is asked. A store's checkpoints may succeed meanwhile.
    awaits_retry: bool,
    writes_since: Option<Instant>,
    look_at: Instant,
    report_at: Instant,
    snapshot_at: Instant,
}

impl Room {
    pub(crate) fn new(reserve_bytes: u64, segment_bytes: u64, election_timeout: Span) -> Room {
        let report_lasts = election_timeout.max(REPORT_LASTS_MIN);
        Room { space: Space::UNKNOWN, reserve_bytes, segment_bytes, report_lasts, ..Room::default() }
    }

    pub(crate) fn note_space(&mut self, space: Space) {
        if self.reserve_bytes > 0 {
            self.space = space;
        }
    }

    pub(crate) fn is_low(&self) -> bool {
        self.is_low
    }

    pub(crate) fn is_look_due(&mut self, now: Instant) -> bool {
        is_due(&mut self.look_at, now, LOOK_EVERY)
    }

    /// Whether the disk is low now.
    pub(crate) fn look(&mut self, used: DiskUse) -> bool {
        let space = self.space;
        // There is enough again only with a quarter more than the reserve: a segment alone must not switch this back and forth.
        let reserve = self.reserve_bytes.saturating_add(if self.is_low { self.reserve_bytes / 4 } else { 0 });
        // The next snapshot is beside the current one, and the one after it beside the next.
        let snapshots = used.next_snapshot.saturating_add(used.snapshot.max(used.next_snapshot));
        self.is_low = space.free < reserve || space.without_snapshots < reserve.saturating_add(snapshots);
        self.is_low
    }

    /// Whether the log can take entries of so many bytes. On a file system that copies on write, the rest of a segment needs new
    /// room all the same; only the reserve protects the log there.
    pub(crate) fn takes(&self, bytes: u64, used: impl FnOnce() -> DiskUse) -> bool {
        // A start needs a segment too.
        let floor = self.reserve_bytes.clamp(self.segment_bytes, self.segment_bytes.saturating_mul(3));
        let after = if bytes <= SHORT_BYTES { AFTER_SHORT } else { AFTER_LONG };
        self.space.free >= floor || used().segment_room >= bytes + after
    }

    pub(crate) fn note_heard(&mut self, now: Instant, peer: Member) {
        self.peers.entry(peer).or_insert((now, None)).0 = now;
    }

    pub(crate) fn note_low(&mut self, now: Instant, peer: Member) {
        self.peers.insert(peer, (now, Some(now)));
    }

    /// Whether a peer answers, and is not low.
    fn has_room(&self, now: Instant, peer: Member) -> bool {
        let is_recent = |at: Instant| now.since(at) < self.report_lasts;
        self.peers.get(&peer).is_some_and(|(heard, low)| is_recent(*heard) && !low.is_some_and(is_recent))
    }

    /// Whether a leader's commands would need a voter that is low.
    pub(crate) fn needs_low_peer(&mut self, now: Instant, own: Member, members: &Configuration) -> bool {
        self.peers.retain(|_, (heard, _)| now.since(*heard) < self.report_lasts);
        let is_one_low = self.peers.keys().any(|peer| !self.has_room(now, *peer));
        is_one_low && !members.is_quorum(|voter| voter == own || self.has_room(now, voter))
    }

    pub(crate) fn is_report_due(&mut self, now: Instant) -> bool {
        self.is_low && is_due(&mut self.report_at, now, REPORT_EVERY)
    }

    /// Whether to ask for a snapshot now. Deleted data stays on the disk until there is one.
    pub(crate) fn is_snapshot_due(&mut self, now: Instant, used: DiskUse) -> bool {
        let has_shrunk = used.snapshot > used.next_snapshot.saturating_mul(2).saturating_add(SHRUNK_BYTES);
        let is_wanted = (self.is_low || self.awaits_retry || has_shrunk) && self.writes_since.is_none();
        let is_due = is_wanted && is_due(&mut self.snapshot_at, now, SNAPSHOT_PAUSE);
        self.awaits_retry &= !is_due;
        is_due
    }

    pub(crate) fn note_snapshot_begun(&mut self, now: Instant) {
        self.writes_since = Some(now);
    }

    /// A snapshot is written or put off. Returns whether the one before it was put off.
    pub(crate) fn note_snapshot_ended(&mut self, now: Instant, is_put_off: bool) -> bool {
        let took = self.writes_since.take().map_or(0, |since| now.since(since).0);
        // Frequent checkpoints must not postpone the retry for ever.
        if is_put_off || !self.awaits_retry {
            self.snapshot_at = now.plus(SNAPSHOT_PAUSE.max(Span(4 * took)));
        }
        self.awaits_retry |= is_put_off;
        core::mem::replace(&mut self.is_put_off, is_put_off)
    }
}

#[cfg(test)]
mod tests {
    use raft_core::{Incarnation, NodeId};

    use super::*;

    #[test]
    fn a_copy_that_was_put_off_is_asked_for_again_however_many_checkpoints_succeed() {
        let (mut room, at) = (Room::new(0, 0, Span::from_millis(300)), |millis: u64| Instant(millis * 1_000));
        let used = DiskUse::default();
        room.note_snapshot_ended(at(0), true);
        let mut retries = alloc::vec::Vec::new();
        for millis in (250..3_000).step_by(250) {
            room.note_snapshot_ended(at(millis), false);
            retries.extend(room.is_snapshot_due(at(millis), used).then_some(millis));
        }
        assert_eq!(retries, [1_000]);
    }

    #[test]
    fn a_voter_with_room_counts_between_two_rare_heartbeats() {
        let [own, low, roomy] = [1, 2, 3].map(|id| Member { id: NodeId(id), incarnation: Incarnation(1) });
        let (voters, at) =
            (Configuration::of_voters([own, low, roomy]), |seconds: u64| Instant(seconds * 1_000_000));
        let mut room = Room::new(0, 0, Span::from_millis(9_000));
        room.note_heard(at(0), roomy);
        room.note_low(at(3), low);
        assert!(!room.needs_low_peer(at(3), own, &voters));
        room.note_low(at(10), low);
        assert!(room.needs_low_peer(at(10), own, &voters), "it has been silent for an election timeout");
    }
}

//! Half-joined messages: pieces in any order wait here until their message is complete, within limits.
//!
//! # Reassembly
//! `docs/reference/formats.md` draws the header of a piece, which costs 63 bytes with its frame. In each boot, an encoder numbers the messages
//! that it splits from 0. A repeat of one of its last 512 such messages gets the same number, so the receiver joins the pieces of all copies.
//! Each copy begins with a different piece, because a full queue drops the end of a burst. The receiver never requests a piece: Raft repeats
//! the message. To make repeats identical, a repeated append of one long entry has round 0 and commit index 0, and a repeated chunk of a
//! snapshot has the round of its first copy.
//!
//! | error | cause |
//! |---|---|
//! | `Malformed` | `ceil(total / size) != count`, fewer than two pieces, an ordinal beyond the last, or a `size` below 32 |
//! | `Length` | the content does not have the length that the header implies |
//! | `TooLarge` | `total` exceeds the receiver's `message_bytes_max`; nothing is stored |
//! | `Inconsistent` | the joined bytes do not match the checksum; pieces of one message differ in count, total, checksum or content; or the message names another sender or boot than its pieces |
//!
//! Pieces may arrive in any order, and duplicates are ignored. Memory grows only with the pieces that arrive. The receiver keeps at most
//! `joining_bytes_max` bytes and 128 messages for each sender, and discards the oldest message first. It keeps at most 64 senders, and
//! discards the one that has been silent for longest. A message is also discarded ten seconds after its last piece. A duplicate that arrives
//! after its message was joined starts a message that never completes, and the same limits discard it.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::WireError;
use super::datagram::{self, PieceHeader};
use super::parity::Groups;
use crate::invariant::{Checked, check};
use crate::types::{Boot, Instant, Member, Span};

/// The maximum number of senders with partly reassembled messages. Above it, the sender that has been silent longest is
/// discarded first. The limit exceeds the size of a cluster, so that a few unknown senders do not evict the members.
pub const JOINING_PEERS_MAX: usize = 64;

/// The maximum number of partly reassembled messages per sender. Above it, the oldest message is discarded first. With
/// the default settings, fewer appends than this are in flight to one follower.
pub const JOINING_MESSAGES_MAX: usize = 128;

/// How long a partly reassembled message is kept after its latest fragment arrived. A message is therefore kept while
/// its sender retransmits it, because a long message may need more copies than the path can carry in this time.
pub const JOINING_SPAN: Span = Span::from_millis(10_000);

/// The time between two searches for messages that are too old.
const SWEEP_INTERVAL: Span = Span::from_millis(1_000);

/// All half-joined messages.
#[derive(Clone, Debug)]
pub(super) struct Joining {
    bytes_max: usize,
    /// Invariant: each peer has messages, and there are at most [`JOINING_PEERS_MAX`] peers.
    peers: BTreeMap<Member, Peer>,
    /// The number of pieces so far. It orders pieces by age without a clock.
    arrivals: u64,
    swept: Instant,
    abandoned: u64,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    /// Invariant: at most [`JOINING_MESSAGES_MAX`] messages, none of them complete.
    messages: BTreeMap<MessageName, Half>,
    /// Invariant: the bytes of all messages together, at most `bytes_max`.
    bytes: usize,
    /// The arrival number of the last piece.
    heard: u64,
}

/// Identifies a message at its sender.
type MessageName = (Boot, u64);

/// A half-joined message.
#[derive(Clone, Debug)]
struct Half {
    /// The header of the first piece that arrived. The headers of the others differ only in their ordinal.
    header: PieceHeader,
    /// The pieces that arrived, by ordinal. The map grows with them, because the total is only a claim.
    pieces: BTreeMap<u32, Box<[u8]>>,
    /// Parity pieces of the groups that are not complete. Invariant: fewer than a group lacks, so all pieces together are shorter
    /// than the message.
    parities: BTreeMap<u32, Box<[u8]>>,
    bytes: usize,
    arrival: u64,
    /// When a piece last arrived, new or not.
    heard: Instant,
}

impl Joining {
    pub(super) fn new(bytes_max: usize) -> Joining {
        Joining { bytes_max, peers: BTreeMap::new(), arrivals: 0, swept: Instant(0), abandoned: 0 }
    }

    pub(super) fn bytes(&self) -> usize {
        self.peers.values().map(|peer| peer.bytes).sum()
    }

    pub(super) fn messages(&self) -> usize {
        self.peers.values().map(|peer| peer.messages.len()).sum()
    }

    pub(super) fn abandoned(&self) -> u64 {
        self.abandoned
    }

    /// Takes a piece whose header was checked. Returns the message's bytes if this was the last missing piece.
    pub(super) fn handle_piece(
        &mut self,
        now: Instant,
        header: &PieceHeader,
        content: &[u8],
    ) -> Result<Option<Vec<u8>>, WireError> {
        assert!(header.total_bytes as usize <= self.bytes_max, "validate() makes room for one message");
        self.sweep(now);
        let name = (header.from_boot, header.number);
        // Parity follows the other pieces, and most of it finds its message joined already.
        if header.is_parity
            && !self.peers.get(&header.from).is_some_and(|peer| peer.messages.contains_key(&name))
        {
            return Ok(None);
        }
        self.make_room_for_peer(header.from);
        self.arrivals += 1;
        let peer = self.peers.entry(header.from).or_default();
        peer.heard = self.arrivals;
        if !peer.messages.contains_key(&name) {
            while peer.messages.len() >= JOINING_MESSAGES_MAX {
                self.abandoned += peer.abandon_oldest_but(name);
            }
            peer.messages.insert(name, Half::new(header, self.arrivals, now));
        }
        let half = peer.messages.get_mut(&name).expect("inserted above");
        half.heard = now;
        let before = half.bytes;
        if !half.add(header, content)? {
            return Ok(None);
        }
        peer.bytes = peer.bytes - before + half.bytes;
        if half.pieces.len() < header.count as usize {
            // The loop ends: no single message is above the limit, and all others can be discarded.
            while peer.bytes > self.bytes_max {
                self.abandoned += peer.abandon_oldest_but(name);
            }
            return Ok(None);
        }
        let message = peer.remove(name).expect("found above").join();
        if peer.messages.is_empty() {
            self.peers.remove(&header.from);
        }
        // Each piece is undamaged, so the pieces are of different messages: the sender used a number twice.
        if datagram::checksum(&message) != header.checksum {
            return Err(WireError::Inconsistent);
        }
        Ok(Some(message))
    }

    fn make_room_for_peer(&mut self, from: Member) {
        if self.peers.contains_key(&from) || self.peers.len() < JOINING_PEERS_MAX {
            return;
        }
        let silent = self.peers.iter().min_by_key(|(_, peer)| peer.heard).map(|(member, _)| *member);
        if let Some(peer) = silent.and_then(|member| self.peers.remove(&member)) {
            self.abandoned += peer.messages.len() as u64;
        }
    }

    fn sweep(&mut self, now: Instant) {
        if now.since(self.swept) < SWEEP_INTERVAL {
            // If the clock went back, the interval starts again. Until it ends, only the other limits hold.
            self.swept = self.swept.min(now);
            return;
        }
        self.swept = now;
        for peer in self.peers.values_mut() {
            let too_old: Vec<MessageName> = peer
                .messages
                .iter()
                .filter(|(_, half)| now.since(half.heard) >= JOINING_SPAN)
                .map(|(name, _)| *name)
                .collect();
            for name in too_old {
                peer.remove(name);
                self.abandoned += 1;
            }
        }
        self.peers.retain(|_, peer| !peer.messages.is_empty());
    }

    pub(super) fn check_invariants(&self) -> Checked {
        check(self.peers.len() <= JOINING_PEERS_MAX, "the senders of half-joined messages are bounded")?;
        self.peers.values().try_for_each(|peer| {
            check(
                (1..=JOINING_MESSAGES_MAX).contains(&peer.messages.len()),
                "a sender is kept only with half-joined messages, and they are bounded",
            )?;
            let bytes: usize = peer.messages.values().map(|half| half.bytes).sum();
            check(
                bytes == peer.bytes && bytes <= self.bytes_max,
                "the half-joined bytes are those of the messages, and bounded",
            )?;
            peer.messages.values().try_for_each(Half::check_invariants)
        })
    }
}

impl Peer {
    fn remove(&mut self, name: MessageName) -> Option<Half> {
        let half = self.messages.remove(&name)?;
        self.bytes -= half.bytes;
        Some(half)
    }

    /// Discards the oldest message that is not `kept`. Returns the number of discarded messages: one or none.
    fn abandon_oldest_but(&mut self, kept: MessageName) -> u64 {
        let others = self.messages.iter().filter(|(name, _)| **name != kept);
        let oldest = others.min_by_key(|(_, half)| half.arrival).map(|(name, _)| *name);
        u64::from(oldest.and_then(|name| self.remove(name)).is_some())
    }
}

impl Half {
    fn new(header: &PieceHeader, arrival: u64, heard: Instant) -> Half {
        Half { header: *header, pieces: BTreeMap::new(), parities: BTreeMap::new(), bytes: 0, arrival, heard }
    }

    /// Adds a piece. Returns whether it is new.
    fn add(&mut self, header: &PieceHeader, content: &[u8]) -> Result<bool, WireError> {
        if (PieceHeader { ordinal: self.header.ordinal, is_parity: false, ..*header }) != self.header {
            return Err(WireError::Inconsistent);
        }
        let pieces = if header.is_parity { &mut self.parities } else { &mut self.pieces };
        if let Some(known) = pieces.get(&header.ordinal) {
            return if **known == *content { Ok(false) } else { Err(WireError::Inconsistent) };
        }
        self.bytes += content.len();
        pieces.insert(header.ordinal, content.into());
        if !self.parities.is_empty() {
            self.repair_group_of(header.ordinal);
        }
        Ok(true)
    }

    /// If the group has as many parity pieces as it lacks pieces, the latter take the place of the former.
    fn repair_group_of(&mut self, ordinal: u32) {
        let groups = Groups::of(self.header.count);
        let lost: Vec<u32> =
            groups.pieces_beside(ordinal).filter(|at| !self.pieces.contains_key(at)).collect();
        let parities: Vec<u32> =
            self.parities.keys().copied().filter(|at| groups.are_together(*at, ordinal)).collect();
        if parities.len() < lost.len() {
            return;
        }
        let mut sums: Vec<_> = parities.iter().filter_map(|at| self.parities.remove_entry(at)).collect();
        self.bytes -= sums.iter().map(|(_, sum)| sum.len()).sum::<usize>();
        sums.truncate(lost.len());
        for (parity, sum) in &mut sums {
            let known = groups.pieces_beside(ordinal).filter_map(|at| Some((at, &**self.pieces.get(&at)?)));
            groups.add(*parity, sum, known);
        }
        for (at, piece) in lost.iter().zip(groups.solve(&lost, sums)) {
            let piece = &piece[..self.header.bytes_of(*at)];
            self.bytes += piece.len();
            self.pieces.insert(*at, piece.into());
        }
    }

    fn check_invariants(&self) -> Checked {
        check(
            self.pieces.len() + self.parities.len() < self.header.count as usize,
            "a message is joined as soon as its pieces and their parity suffice",
        )?;
        let bytes: usize = self.pieces.values().chain(self.parities.values()).map(|piece| piece.len()).sum();
        check(bytes == self.bytes, "the bytes of a half-joined message are those of its pieces")
    }

    /// Joins the pieces. All of them arrived, so the allocation is no larger than the received bytes.
    fn join(self) -> Vec<u8> {
        let mut message = Vec::with_capacity(self.bytes);
        for piece in self.pieces.into_values() {
            message.extend_from_slice(&piece);
        }
        message
    }
}

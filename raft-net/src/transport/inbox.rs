//! What an endpoint hands to its node in one round.

use std::io;
use std::ops::Range;

use raft_core::{Boot, Member};

use crate::secure::WentBack;

/// A round takes about so many payloads, and about so many bytes. Then timers and the disk get their turn.
const PAYLOADS_MAX: usize = 512;
const BYTES_MAX: usize = 512 << 10;

/// A buffer in which an [`Endpoint`](super::Endpoint) passes received payloads and their authenticated senders to its
/// node.
#[derive(Debug, Default)]
pub struct Inbox {
    /// The sender of each payload, its boot if the transport knows it, and the payload's place in `bytes`.
    payloads: Vec<(Member, Option<Boot>, Range<usize>)>,
    bytes: Vec<u8>,
    pub(crate) error: Option<io::Error>,
    pub(crate) went_back: Option<WentBack>,
    pub(crate) gone: Vec<Member>,
}

impl Inbox {
    /// Adds a payload. The transport must have authenticated `from` as the sender, without relying on the payload's
    /// content.
    pub fn push(&mut self, from: Member, payload: &[u8]) {
        self.push_of_boot(from, None, payload);
    }

    /// Returns whether the inbox holds enough payloads for one round of the event loop. The limit is soft: a full inbox
    /// still accepts payloads.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.payloads.len() >= PAYLOADS_MAX || self.bytes.len() >= BYTES_MAX
    }

    /// Whether there is no payload.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.payloads.is_empty()
    }

    /// Reports a transient error. The node counts the error, logs it if it is the first of a series, and polls again
    /// after a millisecond.
    pub fn note_error(&mut self, error: io::Error) {
        self.error = Some(error);
    }

    /// Reports a hint that a peer's process has ended, such as a refused connection. If that peer is the leader and
    /// also fails to answer pings, an election begins without waiting for the election timeout. Because the pings
    /// verify the hint, it need not be authenticated.
    pub fn note_gone(&mut self, peer: Member) {
        if !self.gone.contains(&peer) {
            self.gone.push(peer);
        }
    }

    /// Whether there is anything for the node.
    pub(crate) fn has_news(&self) -> bool {
        !self.is_empty() || self.error.is_some() || !self.gone.is_empty()
    }

    /// The payloads in the order of their arrival, each with its sender.
    pub fn iter(&self) -> impl Iterator<Item = (Member, &[u8])> {
        self.iter_with_boots().map(|(from, _, payload)| (from, payload))
    }

    /// Takes the payloads out for which `keeps` says no. It serves raft-net-groups, and is no part of the API.
    #[cfg(feature = "groups")]
    #[doc(hidden)]
    pub fn retain(&mut self, keeps: &mut dyn FnMut(Member, &[u8]) -> bool) {
        self.payloads.retain(|(from, _, place)| keeps(*from, &self.bytes[place.clone()]));
        self.bytes.truncate(self.payloads.last().map_or(0, |(_, _, place)| place.end));
    }

    /// With a boot, the node also drops a message that names another boot.
    pub(crate) fn push_of_boot(&mut self, from: Member, boot: Option<Boot>, payload: &[u8]) {
        let start = self.bytes.len();
        self.bytes.extend_from_slice(payload);
        self.payloads.push((from, boot, start..self.bytes.len()));
    }

    pub(crate) fn iter_with_boots(&self) -> impl Iterator<Item = (Member, Option<Boot>, &[u8])> {
        self.payloads.iter().map(|(from, boot, place)| (*from, *boot, &self.bytes[place.clone()]))
    }

    /// Discards the payloads, and keeps their memory.
    pub(crate) fn clear(&mut self) {
        self.payloads.clear();
        self.bytes.clear();
    }
}

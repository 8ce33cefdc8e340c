//! The messages that have arrived for all groups, as bytes, in the order of their arrival.
//!
//! Each is decoded only at its visit. So its command is allocated right after the last visit has freed one, while that memory is still
//! in the processor's cache.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use raft_core::message::{Envelope, Message, Wake};
use raft_core::shared::{read_envelope, recycle_envelope};
use raft_core::wire::WireError;
use raft_core::{Boot, ClusterId, Entry, Epoch, Incarnation, Member, NodeId, Term};

use crate::action::GroupId;
use crate::handle::Handle;

#[derive(Default)]
pub(super) struct Arrivals {
    /// Copies of the bundles that have the messages.
    bytes: Vec<u8>,
    queue: VecDeque<Arrival>,
    /// An empty vector for the entries of the next append.
    spare: Vec<Entry>,
    /// Each message is decoded into this place, because moving it would cost a third as much again.
    decoded: Option<Envelope>,
}

pub(super) struct Arrival {
    pub(super) from: NodeId,
    pub(super) group: Handle<GroupId>,
    place: Range<usize>,
}

impl Arrivals {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Keeps a bundle. Returns its offset, which the places of its messages count from.
    pub(super) fn keep(&mut self, bundle: &[u8]) -> usize {
        if self.queue.is_empty() {
            self.bytes.clear();
        }
        self.bytes.extend_from_slice(bundle);
        self.bytes.len() - bundle.len()
    }

    #[inline]
    pub(super) fn push(&mut self, from: NodeId, group: Handle<GroupId>, place: Range<usize>) {
        self.queue.push_back(Arrival { from, group, place });
    }

    /// Drops all but the oldest `count` messages.
    pub(super) fn truncate(&mut self, count: usize) {
        self.queue.truncate(count);
        self.bytes.truncate(self.queue.back().map_or(0, |arrival| arrival.place.end));
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Arrival> {
        self.queue.pop_front()
    }

    /// The group of a message that follows so many others.
    #[inline]
    pub(super) fn group_at(&self, position: usize) -> Option<Handle<GroupId>> {
        self.queue.get(position).map(|arrival| arrival.group)
    }

    /// Decodes the message that was popped last.
    #[inline]
    pub(super) fn decode(&mut self, arrival: &Arrival) -> Result<&mut Envelope, WireError> {
        let envelope = self.decoded.get_or_insert_with(blank);
        recycle_envelope(envelope, &mut self.spare);
        read_envelope(&self.bytes[arrival.place.clone()], envelope, &mut self.spare)
            .ok_or(WireError::Malformed)?;
        if envelope.from.id == arrival.from { Ok(envelope) } else { Err(WireError::Inconsistent) }
    }

    /// Frees the memory of the last burst.
    pub(super) fn shrink_to_fit(&mut self) {
        if self.queue.is_empty() {
            *self = Arrivals::default();
        }
    }
}

#[cold]
fn blank() -> Envelope {
    let (nobody, boot) = (Member { id: NodeId(0), incarnation: Incarnation(0) }, Boot(0));
    let message = Message::Wake(Wake { term: Term(0) });
    Envelope {
        cluster: ClusterId(0),
        epoch: Epoch(0),
        from: nobody,
        from_boot: boot,
        to: nobody,
        to_boot: boot,
        message,
    }
}

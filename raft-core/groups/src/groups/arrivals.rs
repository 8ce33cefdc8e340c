//! The messages that have arrived for all groups, as bytes, in the order of their arrival.
//!
//! Each is decoded only at its visit. So its command is allocated right after the last visit has freed one, while that memory is still
//! in the processor's cache.

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use raft_core::message::{Envelope, Message, Wake};
use raft_core::shared::{prefetch_bytes, read_envelope, recycle_envelope};
use raft_core::wire::WireError;
use raft_core::{Boot, ClusterId, Entry, Epoch, Incarnation, Member, NodeId, Term};

use crate::action::GroupId;
use crate::handle::Handle;
use crate::peers::{NodeNote, unpack};

/// The most bytes of a message that are prefetched. The hardware prefetcher loads the rest of a longer message.
const PREFETCHED_BYTES: usize = 512;

#[derive(Default)]
pub(super) struct Arrivals {
    /// The bundles that have the messages, and their bytes.
    bundles: VecDeque<Vec<u8>>,
    bytes: usize,
    /// The bundle of the message that was popped last. It is none of those.
    current: Vec<u8>,
    queue: VecDeque<Arrival>,
    /// An empty vector for the entries of the next append.
    spare: Vec<Entry>,
    /// Each message is decoded into this place, because moving it would cost a third as much again.
    decoded: Option<Envelope>,
}

pub(super) struct Arrival {
    pub(super) from: NodeId,
    pub(super) group: Handle<GroupId>,
    /// In its bundle.
    place: Range<u32>,
    begins_bundle: bool,
}

impl Arrivals {
    pub(super) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.bytes as u64
    }

    /// Queues the Raft messages of a bundle, and decodes its notes.
    #[inline]
    pub(super) fn push(
        &mut self,
        from: NodeId,
        bundle: Vec<u8>,
        notes: &mut Vec<NodeNote>,
        handle_of: impl Fn(GroupId) -> Handle<GroupId>,
    ) -> Result<(), WireError> {
        let earlier = self.queue.len();
        let result = unpack(&bundle, notes, |group, place| {
            let (place, begins_bundle) = (place.start as u32..place.end as u32, self.queue.len() == earlier);
            self.queue.push_back(Arrival { from, group: handle_of(group), place, begins_bundle });
        });
        if self.queue.len() > earlier {
            self.bytes += bundle.capacity();
            self.bundles.push_back(bundle);
        }
        result
    }

    /// Drops all but the oldest `count` messages, which must end a bundle.
    pub(super) fn truncate(&mut self, count: usize) {
        for _ in self.queue.drain(count..).filter(|arrival| arrival.begins_bundle) {
            self.bytes -= self.bundles.pop_back().expect("each message has its bundle").capacity();
        }
    }

    #[inline]
    pub(super) fn pop(&mut self) -> Option<Arrival> {
        let arrival = self.queue.pop_front()?;
        if arrival.begins_bundle {
            self.current = self.bundles.pop_front().expect("each message has its bundle");
            self.bytes -= self.current.capacity();
        }
        if let Some(later) = self.queue.get(1).filter(|later| later.place.start > arrival.place.start) {
            let bytes = later.place.len().min(PREFETCHED_BYTES);
            prefetch_bytes(self.current.as_ptr().wrapping_add(later.place.start as usize), bytes);
        }
        Some(arrival)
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
        read_envelope(
            &self.current[arrival.place.start as usize..arrival.place.end as usize],
            envelope,
            &mut self.spare,
        )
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

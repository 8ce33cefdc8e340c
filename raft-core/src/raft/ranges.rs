//! The frequent outputs of the core as ranges of its log, for a host that encodes them at once.
//!
//! An [`Action`] owns its entries, so it needs a shared block and a counted reference to each command. With one command for each
//! group, that costs more than the protocol does. A [`Sink`] instead borrows the entries from the cache. `output.rs` decides what is
//! due for both.

use core::mem::offset_of;

use super::follower::Follower;
use super::output::Next;
use super::role::Role;
use super::{Node, Raft};
use crate::action::Action;
use crate::entry::{Entries, Entry, Payload};
use crate::heard::{Heard, Knowledge};
use crate::message::{Envelope, Message};
use crate::prefetch::{prefetch, prefetch_bytes};
use crate::types::{Boot, Index, LogId, Member};
use crate::write::{Durable, Persist};

/// So many bytes of a command are prefetched. The processor follows a longer one by itself.
const PREFETCHED_BYTES: usize = 256;

/// Consecutive entries in the cache.
pub trait EntryRange<'a>: ExactSizeIterator<Item = &'a Entry> + Clone {}

impl<'a, T: ExactSizeIterator<Item = &'a Entry> + Clone> EntryRange<'a> for T {}

/// The fields of a [`Knowledge`], borrowed.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "see `Knowledge`")]
pub struct KnowledgeRef<'a> {
    pub commit: Index,
    pub has_other_voters: bool,
    pub heard: &'a [(Member, Heard)],
}

impl<'a> From<&'a Knowledge> for KnowledgeRef<'a> {
    fn from(Knowledge { commit, has_other_voters, heard }: &'a Knowledge) -> KnowledgeRef<'a> {
        KnowledgeRef { commit: *commit, has_other_voters: *has_other_voters, heard }
    }
}

/// A write that only appends entries, none of which is a configuration.
#[derive(Clone, Copy, Debug)]
pub struct PlainWrite<'a> {
    /// The entry before the first one.
    pub previous: LogId,
    /// The size of the entries.
    pub bytes: u64,
    /// What the node knows beyond its log.
    pub knowledge: KnowledgeRef<'a>,
    /// The proof to return once the write is synced.
    pub durable: Durable,
}

/// Takes the frequent outputs of a core.
pub trait Sink {
    /// Sends a message that has no entries.
    fn send(&mut self, envelope: &Envelope);
    /// Sends the append in the envelope, with these entries in place of its own.
    fn send_append<'a>(&mut self, envelope: &Envelope, entries: impl EntryRange<'a>);
    /// Whether it takes a write now.
    fn may_write(&mut self) -> bool;
    /// Adds entries to the next batch of the log.
    fn write<'a>(&mut self, write: PlainWrite<'_>, entries: impl EntryRange<'a>);
}

/// What ends [`Raft::drain`].
#[derive(Clone, Copy, Debug)]
pub(crate) enum Left {
    Nothing,
    /// The sink has taken a write through this index. More outputs may follow.
    Written(Index),
    /// A plain write that the sink has not taken: see [`Raft::take_write`].
    Write,
    /// Entries to apply.
    Entries,
    /// Another output, which [`Raft::poll_action`] returns.
    Action,
}

impl Raft {
    /// Passes outputs to the sink, in the order of `poll_action`. While earlier writes are queued, it passes no write.
    #[inline]
    pub(crate) fn drain(&mut self, sink: &mut impl Sink, has_queued_write: bool) -> Left {
        loop {
            let next = self.next();
            let node = &mut self.node;
            match (next, &mut self.role) {
                (Next::Nothing, _) => return Left::Nothing,
                (Next::Append(at, want), Role::Leader(leader)) => {
                    let (to, append, count) = leader.take_append(node, at, want);
                    let envelope = node.envelope(to, Boot(0), Message::Append(append));
                    sink.send_append(&envelope, node.log.range(want.first, count));
                }
                (Next::Answer(leader, answer), Role::Follower(follower)) => {
                    if let Some(Action::Send(envelope)) = &follower.send_answer(node, leader, answer) {
                        sink.send(envelope);
                    }
                }
                (Next::Write, _) => {
                    let configured = node.configurations.latest().0;
                    let Some(after) =
                        node.durability.plain_write_after().filter(|after| configured <= *after)
                    else {
                        return Left::Action;
                    };
                    if has_queued_write || !sink.may_write() {
                        return Left::Write;
                    }
                    self.write_range(after, sink);
                    return Left::Written(self.node.log.last().index);
                }
                (Next::Apply(_), _) => return Left::Entries,
                // A leader with a silent follower may lack that follower's entries for long, without having anything to load.
                (Next::Load, _) => {
                    let load = self.poll_load();
                    self.node.notices.extend(load);
                }
                _ => return Left::Action,
            }
        }
    }

    #[inline(always)]
    fn write_range(&mut self, after: Index, sink: &mut impl Sink) {
        let (node, first) = (&mut self.node, after.next());
        let (count, bytes) = node.log.span(first, node.log.last().index, u64::MAX);
        let durable = node.durability.submit(node.now, &node.log, node.hard_state.term, count, bytes);
        let previous = node.log.id_at(after).expect("the log reaches to before an entry that is not written");
        let (commit, heard) = (node.commit, node.promises.all());
        let knowledge = KnowledgeRef { commit, has_other_voters: !node.is_sole_voter(), heard };
        sink.write(PlainWrite { previous, bytes, knowledge, durable }, node.log.range(first, count));
    }

    /// The write of [`Left::Write`], for a queue.
    pub(crate) fn take_write(&mut self) -> Persist {
        self.node.next_write()
    }

    /// The entries of [`Left::Entries`], if they were read back from the disk.
    pub(crate) fn take_loaded_entries(&mut self) -> Option<Entries> {
        self.node.applying.loaded()?;
        self.node.take_entries(self.node.apply_room()?)
    }

    /// Whether the entries of [`Left::Entries`] are in the cache, and have at most so many bytes.
    #[inline]
    pub(crate) fn has_few_entries(&self, bytes_max: u64) -> bool {
        let (node, first) = (&self.node, self.node.applying.handed_out.next());
        node.applying.loaded().is_none() && node.log.bytes_between(first, node.applicable()) <= bytes_max
    }

    /// Hands out the entries of [`Left::Entries`] that are in the cache. Returns the index of the first one, and their number.
    #[inline]
    pub(crate) fn hand_out_range(&mut self) -> (Index, usize) {
        let (done, node) = (self.node.applying.handed_out, &mut self.node);
        let room = node.apply_room().expect("entries are due only while the apply queue has room");
        let (count, bytes) = node.log.span(done.next(), node.applicable(), room);
        node.hand_out(Index(done.0 + count as u64), count, bytes);
        (done.next(), count)
    }

    /// Entries in the cache.
    #[inline]
    pub(crate) fn cached_range(&self, first: Index, count: usize) -> impl EntryRange<'_> {
        self.node.log.range(first, count)
    }

    /// An entry in the cache.
    #[inline]
    pub(crate) fn cached_entry(&self, index: Index) -> &Entry {
        self.node.log.entry(index)
    }

    /// The size of the entries in the cache.
    #[inline]
    pub(crate) fn cached_bytes(&self) -> u64 {
        self.node.log.bytes()
    }

    /// Prefetches the fields that an append or its acknowledgement will use.
    #[inline(always)]
    pub(crate) fn prefetch(&self, leads: bool) {
        prefetch_bytes(&self.node, offset_of!(Node, links));
        if leads { prefetch(&self.role) } else { prefetch_bytes(&self.role, size_of::<Follower>()) }
    }

    /// Prefetches the allocations that an append or its acknowledgement will use.
    #[inline]
    pub(crate) fn prefetch_parts(&self) {
        let node = &self.node;
        prefetch(node.promises.all());
        if let Role::Leader(leader) = &self.role {
            leader.peers.iter().for_each(prefetch);
            prefetch(node.configuration().voters.as_slice());
        }
        if let Some(Entry { payload: Payload::Command(command), .. }) = node.log.newest() {
            prefetch_bytes(command.as_ptr(), PREFETCHED_BYTES);
        }
    }
}

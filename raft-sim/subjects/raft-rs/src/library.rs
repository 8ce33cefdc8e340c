//! The versions of raft-rs behind one interface.
//!
//! The host uses the protobuf types of 0.7.0. Those of the older versions have the same bytes, so an adapter [converts](convert) by these.

mod v0_4;
mod v0_6;
mod v0_7;

use std::any::Any;
use std::cell::RefCell;
use std::error::Error;
use std::rc::Rc;

use raft_0_7::eraftpb::{ConfChangeV2, ConfState, Entry, HardState, Message, Snapshot};
use raft_sim::trace::Role;

use crate::Version;
use crate::storage::Storage;

/// The shortest election timeout. The longest is below twice this.
pub(crate) const ELECTION_TICKS: usize = 10;

/// A `RawNode`. Most methods are its own.
pub(crate) trait Node {
    /// A tick with this election timeout, in place of the one that raft-rs has drawn from the system's random numbers.
    fn tick(&mut self, timeout_ticks: usize);
    fn step(&mut self, message: &Message);
    /// Returns false if the proposal is dropped.
    fn propose(&mut self, context: Vec<u8>, data: Vec<u8>) -> bool;
    fn propose_conf_change(&mut self, change: &ConfChangeV2);
    fn apply_conf_change(&mut self, entry: &Entry) -> ConfState;
    fn read_index(&mut self, context: Vec<u8>);
    fn transfer_leader(&mut self, to: u64);
    fn request_snapshot(&mut self, applied: u64);
    fn report_snapshot_sent(&mut self, to: u64);
    fn step_down(&mut self);
    fn status(&self) -> Status;

    /// The next `Ready`. One of the next two methods must follow.
    fn ready(&mut self) -> Option<Ready>;
    /// The `Ready` is durable. Returns what follows from that, with nothing to write but the commit index.
    fn advance_append(&mut self) -> Ready;
    /// The `Ready` is in the storage, and not yet durable.
    fn advance_append_async(&mut self);
    fn on_persist_ready(&mut self, number: u64);
    fn advance_apply_to(&mut self, applied: u64);
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Status {
    pub(crate) role: Role,
    pub(crate) term: u64,
    /// 0 if none is known.
    pub(crate) leader: u64,
}

/// What a node wants done.
#[derive(Debug, Default)]
pub(crate) struct Ready {
    pub(crate) number: u64,
    pub(crate) hard: Option<HardState>,
    pub(crate) snapshot: Option<Snapshot>,
    pub(crate) entries: Vec<Entry>,
    pub(crate) committed: Vec<Entry>,
    /// The context and the index of each confirmed read.
    pub(crate) reads: Vec<(Vec<u8>, u64)>,
    /// These may leave at once.
    pub(crate) messages: Vec<Message>,
    /// These leave when this `Ready` and all earlier ones are durable.
    pub(crate) persisted_messages: Vec<Message>,
}

/// The fields of `Config` that vary.
#[derive(Debug)]
pub(crate) struct Options {
    pub(crate) id: u64,
    pub(crate) heartbeat_tick: usize,
    pub(crate) pre_vote: bool,
    pub(crate) check_quorum: bool,
    pub(crate) max_inflight_msgs: usize,
    pub(crate) max_size_per_msg: u64,
    pub(crate) batch_append: bool,
    pub(crate) priority: u8,
}

/// The storage, which the host writes and raft-rs reads.
pub(crate) type Shared = Rc<RefCell<Storage>>;

/// Implements the trait `Storage` of each version.
struct Reader(Shared);

pub(crate) fn start(
    version: Version,
    options: &Options,
    storage: Shared,
) -> Result<Box<dyn Node>, Box<dyn Error>> {
    Ok(match version {
        Version::V0_4 => Box::new(v0_4::Adapter::new(options, storage)?),
        Version::V0_6 => Box::new(v0_6::Adapter::new(options, storage)?),
        Version::V0_7 => Box::new(v0_7::Adapter::new(options, storage)?),
    })
}

pub(crate) fn encode(value: &impl protobuf::Message) -> Vec<u8> {
    value.write_to_bytes().expect("proto3 has no required fields")
}

pub(crate) fn decode<T: protobuf::Message>(bytes: &[u8]) -> T {
    T::parse_from_bytes(bytes).expect("this subject gets no damaged datagram, and its records have checksums")
}

/// The same value as a type of another version.
fn convert<A: protobuf::Message, B: protobuf::Message + Clone>(value: &A) -> B {
    (value as &dyn Any).downcast_ref().cloned().unwrap_or_else(|| decode(&encode(value)))
}

fn convert_all<A: protobuf::Message, B: protobuf::Message + Clone>(values: &[A]) -> Vec<B> {
    values.iter().map(convert).collect()
}

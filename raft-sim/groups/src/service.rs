//! The state machine of a run and its clients, whatever their types are. Groups and nodes are counted from 0.

use std::any::Any;
use std::rc::Rc;

use raft_core::Member;
use raft_sim_oracles::failure::{Breach, Failure};
use raft_sim_world::draw::Draw;

use crate::hosted::Hosted;

/// The operation that the load would like. A service may give any other one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wish {
    /// A command.
    Write,
    /// A query.
    Read,
}

/// An operation of a client.
pub enum Request {
    /// The state machine's command, in postcard.
    Command(Vec<u8>),
    /// The state machine's query.
    Query(Rc<dyn Any>),
}

/// How it has ended.
pub enum Ended {
    /// The state machine's response, in postcard.
    Response(Vec<u8>),
    /// The state machine's answer.
    Answer(Box<dyn Any>),
    /// It had no effect.
    Refused,
    /// It may have an effect, now or later.
    Unknown,
}

/// Makes state machines and requests, and judges the history of each group.
pub trait Service {
    /// The state of a replica that starts. Its store has lost what it had not synced.
    fn open(&mut self, group: usize, member: Member) -> Hosted;
    /// Removes the store of a replica, if there is one.
    fn remove(&mut self, member: Member);
    /// Begins an operation, unless all clients are busy. Each request has its own `draw`, so it stays the same when shrinking drops others.
    fn ask(&mut self, draw: &mut Draw<'_>, group: usize, id: u64, wish: Wish) -> Option<Request>;
    /// For the trace: the client of an open operation, and the operation in words. The words include the answer, if `how` has one.
    fn words(&self, group: usize, id: u64, how: Option<&Ended>) -> (u32, String);
    /// Ends it.
    fn end(&mut self, now: u64, group: usize, id: u64, how: Ended);
    /// A state machine has done some work.
    ///
    /// # Errors
    /// Its state is wrong.
    fn worked(&mut self, group: usize, node: usize, state: &mut dyn Any) -> Result<(), Failure>;
    /// Judges a history at the end.
    ///
    /// # Errors
    /// It is wrong.
    fn verdict(&mut self, group: usize) -> Result<(), Failure>;
    /// The history of a group in the format that `raft-sim check` reads, if it has that form.
    fn history(&self, _group: usize) -> Option<String> {
        None
    }
    /// The faults are over and the group has a majority, so its clients may now send their closing operations.
    fn begin_closing(&mut self, _group: usize) {}
    /// Whether all closing operations of the group have been answered.
    fn is_closed(&self, _group: usize) -> bool {
        true
    }
    /// Returns the cause behind a failure, and its group. A bug in the state machine often shows first as a breach of some other rule.
    fn explain(&mut self, group: Option<usize>, failure: Breach) -> (Option<usize>, Breach) {
        (group, failure)
    }
}

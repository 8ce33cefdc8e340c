//! The logic of a complete node, without I/O: a [`Node`] takes the time and events, and returns [actions](Action).
//!
//! ```text
//!   payloads, calls, finished disk jobs, the time
//!                       |
//!   Node   Service, peers, disk space, watchdog, scrubber
//!          Replica
//!                       |
//!   messages, disk jobs, state machine work, answers, notices
//! ```
//!
//! This crate is internal and has no stable API. raft-net, raft-groups and the simulator are built on it, so the simulator tests the
//! same client retries, membership changes and disk supervision that a real node runs. Programs should use raft-net.
//!
//! Architecture Invariant: nothing here is generic over the state machine, so all of it is compiled once.
#![no_std]

extern crate alloc;

mod action;
mod amendment;
mod config;
mod contact;
mod detector;
mod feed;
mod message;
mod node;
mod peers;
mod reach;
mod room;
mod sequence;
mod service;
mod silence;
mod watchdog;

pub use action::{Action, Notice, outcome_name};
pub use amendment::{Amendment, MemberError};
pub use config::{COMMAND_BYTES_MAX, Config, Limits, SEGMENT_BYTES, patience};
pub use contact::{Contact, Peer, ReadKey, Record};
pub use feed::{FeedJob, Page, PagePlan, Skipped, Unfed};
pub use node::{Node, Readings, Received};
pub use peers::PEERS_MAX;
pub use room::{Space, has_room_for_snapshot, room_to_grow};
pub use sequence::Sequence;
pub use service::{
    Answer, Ask, Bound, Call, ChangeError, ClientId, Inspection, Served, Server, Service, Unanswered, View,
};
pub use watchdog::Watchdog;

use raft_core::{Instant, Span};

/// Whether a time has come. If so, the next one is set.
fn is_due(at: &mut Instant, now: Instant, every: Span) -> bool {
    let is_due = *at <= now;
    if is_due {
        *at = now.plus(every);
    }
    is_due
}

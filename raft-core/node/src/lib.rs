//! The whole node without I/O: a [`Node`] takes the time and events, and returns [actions](Action).
//!
//! ```text
//!   payloads, calls, ends of disk jobs, the time
//!                       |
//!   Node   clients, member calls, peers, room, watchdog, scrubber
//!          Replica
//!                       |
//!   messages, disk jobs, works, answers, notices
//! ```
//!
//! It serves raft-net and the simulator, and is no part of the API.
//!
//! Architecture Invariant: nothing here is generic over the state machine, so all of it is compiled once.
#![no_std]

extern crate alloc;

mod action;
mod amendment;
mod clients;
mod config;
mod contact;
mod detector;
mod feed;
mod node;
mod peers;
mod reach;
mod room;
mod sequence;
mod silence;
mod watchdog;

pub use action::{Action, Call, Notice, Unanswered, Unchanged, outcome_name};
pub use amendment::{Amendment, Unamended};
pub use clients::{Ask, ClientId, Clients, Server};
pub use config::{COMMAND_BYTES_MAX, Config, Limits, SEGMENT_BYTES, patience};
pub use contact::{Contact, Peer, ReadKey, Record};
pub use feed::{Fed, FeedJob, Page, Unfed};
pub use node::{Bound, Node, Read, Readings, Received};
pub use room::{Space, has_room_for_snapshot, room_to_grow};
pub use sequence::Sequence;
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

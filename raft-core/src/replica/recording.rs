//! A flight recorder, which records all inputs of a replica so that its run can be replayed exactly.
//!
//! A replica is deterministic: the same calls give the same actions. A recording therefore has two parts. The first is
//! an *image* of the replica's in-memory state, and the second lists each later method call with the time that was
//! passed to it. A [`Recorder`] wraps a host's replica and writes both parts. A [`Player`] repeats the calls.
//!
//! ```text
//! host -> Recorder -> Part -> (a thread of the host) -> file -> Reader -> Player -> the same actions
//! ```
//!
//! Each time that the host has polled all actions, a digest of those actions is recorded, and periodically a
//! [`Checkpoint`] of the visible state is recorded too. A replay compares both. It can diverge for three reasons: the
//! program is a different build, the state machine is not deterministic, or the machine that made the recording is
//! faulty.
//!
//! # The file
//! ```text
//! magic (8 bytes), format (4 bytes), frames
//! frame = length of the body (4 bytes), XXH3-64 of the body (8 bytes), body
//! body  = kind (1 byte), content
//! ```
//! Numbers are little-endian. A recording is written without syncs. If the process is killed, the file ends inside a frame, and
//! everything before it can be replayed.
//!
//! A recording begins with the replica's whole state in memory, not with its data directory. It can therefore begin at any moment, and a
//! ring of files holds the last minutes before a failure. That state has no versioned format, so a recording needs the build that made
//! it. What the disk returned is recorded too, so a replay needs no files. No file begins while a snapshot is being received, because
//! the state of its hash cannot be serialised.
//!
//! Architecture Invariant: a recording has no keys and no secrets, because the replica has none. It does have the users' data.

mod calls;
mod detached;
mod event;
mod frame;
mod image;
mod outputs;
mod part;
mod player;
mod reader;
mod recorder;

use alloc::string::String;

use serde::{Deserialize, Serialize};

use crate::types::{Boot, Member};

pub use event::{Checkpoint, Event};
pub use part::Part;
pub use player::{OnDisk, Player};
pub use reader::{Ending, FormatError, Reader, Told};
pub use recorder::{Recorder, Tape};

/// The beginning of every recording.
pub const MAGIC: &[u8; 8] = b"RAFTtape";

/// The header of a recording, which identifies the program and the member that made it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The program, whose state machine a replay needs.
    pub program: String,
    /// Its version.
    pub version: String,
    /// A digest of the program's executable, or 0. Different builds of the same version may behave differently.
    pub build: u64,
    /// The member.
    pub member: Member,
    /// Its boot.
    pub boot: Boot,
    /// The sequence number of the recording within its boot, starting at 1. Each recording begins where the previous
    /// one ends.
    pub number: u64,
    /// The time of day when the node's clock was at zero, in microseconds since 1970.
    pub clock_began_us: u64,
}

//! A flight recorder: all that a replica was told, so that it can be run again, bit for bit.
//!
//! A replica is deterministic: the same calls give the same actions. So a recording has two things: an *image* of the replica, from
//! which it can go on, and then each call of its methods, with the time that it was given. A [`Recorder`] wraps the replica of a host
//! and writes both. A [`Player`] makes the same calls again.
//!
//! ```text
//! host -> Recorder -> Part -> (a thread of the host) -> file -> Reader -> Player -> the same actions
//! ```
//!
//! Whenever the host has polled all actions, the recording gets a digest of them, and now and then a [`Checkpoint`] with the visible
//! state. A replay compares both. It can differ for three reasons: the program is another build, the state machine is not
//! deterministic, or the machine that recorded can't be trusted.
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

pub use event::{Checkpoint, Event, Further};
pub use part::Part;
pub use player::{OnDisk, Player};
pub use reader::{Ending, FormatError, Reader, Told};
pub use recorder::{Recorder, Tape};

/// The beginning of every recording.
pub const MAGIC: &[u8; 8] = b"RAFTtape";

/// What a recording is of.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Head {
    /// The program, whose state machine a replay needs.
    pub program: String,
    /// Its version.
    pub version: String,
    /// A digest of its executable, or 0. Another build of one version may behave in another way.
    pub build: u64,
    /// The member.
    pub member: Member,
    /// Its boot.
    pub boot: Boot,
    /// Numbers the recordings of a boot, from 1 on. Each begins where the one before it ends.
    pub number: u64,
    /// The time of day when the node's clock was at zero, in microseconds since 1970.
    pub clock_began_us: u64,
}

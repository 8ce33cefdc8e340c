//! The settings of a node, beside those of its replica.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;

use raft_core::wire::WireConfig;
use raft_core::{Epoch, NodeId, Span};

use crate::contact::{Contact, ReadKey, Record};

/// The default of `command_bytes_max`: 1 MiB, and room for the replica's own fields.
pub const COMMAND_BYTES_MAX: u64 = (1 << 20) + 1_024;
/// The default of `segment_bytes`.
pub const SEGMENT_BYTES: u64 = 16 << 20;
/// Calls that repeat themselves go on for ten election timeouts, and at least so long.
const PATIENCE_MIN: Span = Span::from_millis(10_000);

/// What a node is started with.
#[derive(Clone, Debug)]
pub struct Config {
    /// Those of its replica.
    pub raft: raft_core::Config,
    /// The sizes of payloads and messages.
    pub wire: WireConfig,
    /// The longest payload that the transport carries.
    pub payload_bytes_max: usize,
    /// What the transport adds to a payload, for the text of an error.
    pub seal_bytes: usize,
    /// The size of a file of the log.
    pub segment_bytes: u64,
    /// The limits of the disk.
    pub limits: Limits,
    /// How the others reach this node.
    pub contact: Contact,
    /// Checks the keys in contacts.
    pub read_key: ReadKey,
    /// The members that the directory was made with, and the epoch of that time.
    pub founding: (Vec<Record>, Epoch),
    /// Addresses that count more than those in the log.
    pub addresses: BTreeMap<NodeId, SocketAddr>,
}

/// The limits of a node's disk.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// An operation that takes longer is worth a notice.
    pub warn_after: Span,
    /// An operation that takes longer stops the node.
    pub stop_after: Span,
    /// The room that is kept beside that for the next snapshot; 0 for none.
    pub reserve_bytes: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            warn_after: Span::from_millis(500),
            stop_after: Span::from_millis(30_000),
            reserve_bytes: 128 << 20,
        }
    }
}

/// How long a call that repeats itself goes on by default.
#[must_use]
pub fn patience(election_timeout: Span) -> Span {
    Span(election_timeout.0.saturating_mul(10)).max(PATIENCE_MIN)
}

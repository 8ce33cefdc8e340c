//! The counters that more than one module counts or reads. Every other counter is named only where it is counted.

#![allow(missing_docs, reason = "the value of each constant describes it")]

use super::Counter;

// Clients.
pub const OPERATIONS_ANSWERED: Counter = "operations answered";
pub const OPERATIONS_WITHOUT_EFFECT: Counter = "operations without effect";
pub const OPERATIONS_UNKNOWN: Counter = "operations of unknown outcome";

// The protocol.
pub const ELECTIONS: Counter = "elections won";

// The network.
pub const BYTES_SENT: Counter = "bytes sent in datagrams";
pub const LOST_AT_FULL_QUEUE: Counter = "datagrams dropped: full queue of a link";

// Processes.
pub const KILLS: Counter = "processes killed";
pub const POWER_LOSSES: Counter = "power losses";

// Walks.
pub const WALKS: Counter = "random walks";
pub const WALK_INPUTS: Counter = "inputs in walks";
pub const WALK_SNAPSHOTS: Counter = "snapshots taken in walks";
pub const WALK_RESTORES: Counter = "snapshots restored in walks";
pub const WALK_FLOODS: Counter = "floods in walks";

//! The counters that more than one module counts or reads. Every other counter is named only where it is counted.

#![allow(missing_docs, reason = "the value of each constant describes it")]

use super::Counter;

// Clients.
pub const OPERATIONS_ANSWERED: Counter = "operations answered";
pub const OPERATIONS_WITHOUT_EFFECT: Counter = "operations without effect";
pub const OPERATIONS_UNKNOWN: Counter = "operations of unknown outcome";

// The protocol.
pub const ELECTIONS: Counter = "elections won";
pub const COMMANDS_APPLIED: Counter = "commands applied";
pub const MEMBERSHIP_CHANGES: Counter = "membership changes done";
pub const TRANSFERS_REQUESTED: Counter = "leaders asked to hand over";
pub const SNAPSHOTS_REQUESTED: Counter = "snapshots that a host asked for";
pub const RESTORES_AT_START: Counter = "states restored at a start";
pub const RESTORES_WHILE_RUNNING: Counter = "states restored while running";

// The network.
pub const DATAGRAMS_DELIVERED: Counter = "datagrams delivered";
pub const DUPLICATES_DELIVERED: Counter = "duplicates delivered to a live node";
pub const STALE_RESPONSES: Counter =
    "answers of an earlier term delivered to a node that leads or campaigns again";
pub const LOST_AT_RANDOM: Counter = "datagrams lost";
pub const LOST_AFTER_HEALING: Counter = "datagrams lost while the healed core was to settle";
pub const LOST_AT_FULL_QUEUE: Counter = "datagrams dropped: full queue of a link";
pub const LOST_AT_DOWN_NODE: Counter = "datagrams to a node that was down";

// Processes and disks.
pub const KILLS: Counter = "processes killed";
pub const POWER_LOSSES: Counter = "power losses";
pub const CRASHES_AT_ACTION: Counter = "crashes between two actions";
pub const CRASHES_AT_DISK_OPERATION: Counter = "crashes between two disk operations";
pub const RESTARTS: Counter = "restarts";
pub const SYNCS: Counter = "syncs";
pub const FULL_DISKS: Counter = "full disks that stopped a node";
pub const WRITE_ERRORS: Counter = "failed writes that stopped a node";

// Walks.
pub const WALKS: Counter = "random walks";
pub const WALK_INPUTS: Counter = "inputs in walks";
pub const WALK_SNAPSHOTS: Counter = "snapshots taken in walks";
pub const WALK_RESTORES: Counter = "snapshots restored in walks";
pub const WALK_FLOODS: Counter = "floods in walks";

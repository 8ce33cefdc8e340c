//! The rules of progress and of cost. They need the time, and must know what has struck.
//!
//! No progress is demanded of a damaged node, and a repair may take any number of snapshots. `priority`, `idle` and `partial-partition` are
//! off while any node is under repair. `standstill` applies before the healing only where no fault has struck for 30 election timeouts,
//! which is rare.

pub(crate) mod answers;
pub(crate) mod bad_link;
pub(crate) mod busy_loop;
pub(crate) mod elections;
pub(crate) mod handover;
pub(crate) mod headway;
pub(crate) mod liveness;
pub(crate) mod memory;
pub(crate) mod priority;
pub(crate) mod quiescence;
pub(crate) mod room;
pub(crate) mod succession;
pub(crate) mod throughput;
pub(crate) mod waste;

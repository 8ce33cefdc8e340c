//! The rules of progress and of cost. They need the time, and must know what has struck.

pub(crate) mod answers;
pub(crate) mod bad_link;
pub(crate) mod busy_loop;
pub(super) mod due_snapshots;
pub(crate) mod elections;
pub(super) mod footprint;
pub(crate) mod handover;
pub(crate) mod headway;
pub(crate) mod liveness;
pub(crate) mod long_snapshots;
pub(crate) mod memory;
pub(crate) mod priority;
pub(crate) mod quiescence;
pub(crate) mod room;
pub(crate) mod rounds;
pub(crate) mod scrub;
pub(crate) mod succession;
pub(crate) mod throughput;
pub(crate) mod waste;

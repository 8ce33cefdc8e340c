//! What raft-groups needs to run many replicas on one log and one link. It is no part of the API.
//!
//! The replica has further methods for it, in `replica/shared.rs`.

pub use crate::journal::{SharedStart, SharedWrite, are_possible, is_possible_base, snapshot_serial};
pub use crate::prefetch::{prefetch, prefetch_bytes};
pub use crate::raft::ranges::{EntryRange, KnowledgeRef, PlainWrite, Sink};
pub use crate::raft::shared::AfterSync;
pub use crate::replica::drain::{Drained, ReplySink};
pub use crate::replica::shared_bootstrap::{
    FirstSnapshot, bootstrap_shared, next_epoch, read_shared_state, restore_shared,
};
pub use crate::wire::shared::{
    SharedLink, append_envelope, append_envelope_with, append_numbers, append_payload, append_value,
    read_envelope, recycle_envelope,
};

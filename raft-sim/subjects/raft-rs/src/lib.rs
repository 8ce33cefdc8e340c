//! raft-rs, unmodified, as a subject of the simulator. `README.md` has the findings.
//!
//! One host drives three published versions, each through a thin adapter.

mod host;
mod library;
mod storage;
mod variant;

pub use variant::{Feature, Variant, Version};

//! raft-rs with its own `MemStorage`. Neither the simulator nor the host of this crate takes part.

mod v0_4;
mod v0_6;
mod v0_7;

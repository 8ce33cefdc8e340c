//! What is done with a run that has ended: it is shrunk, explained and drawn.
//!
//! This crate may start runs and read their reports, and takes no part in one. So it is hardly optimised.

pub mod page;
pub mod shrink;
#[doc(hidden)]
pub mod simulation;
pub mod story;
pub mod why;

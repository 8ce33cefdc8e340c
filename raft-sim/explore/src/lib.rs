//! The model checker.
//!
//! This crate may use the core, and of the simulator only the code that describes a panic or a message.

pub mod explore;
#[cfg(test)]
#[path = "../../tests/all/length.rs"]
mod length;

//! The model checker.
//!
//! This crate may use the core, and of the simulator only the types of failures, traces and reports.

pub mod explore;
#[cfg(test)]
#[path = "../../tests/all/length.rs"]
mod length;

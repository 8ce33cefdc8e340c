//! All that a run needs: what a seed means, the environment, clients, faults, hosts and rules.
//!
//! This crate may use the core, the checker and the oracles. It is optimised in every build, so code that no run calls
//! belongs in a crate above it. Where that is a method of a type here, and much code, it is `#[inline]`: the crate that
//! calls it then compiles it, with its own settings.

mod acts;
pub mod choices;
mod clients;
mod cluster;
mod compat;
pub mod counts;
#[doc(hidden)]
pub mod dice;
pub mod disk;
#[doc(hidden)]
pub mod disk_ops;
mod env;
mod erased;
#[doc(hidden)]
pub mod exemptions;
mod faults;
#[doc(hidden)]
pub mod header;
pub mod kv;
#[doc(hidden)]
pub mod lease;
pub mod machine;
pub mod marks;
pub mod measures;
#[doc(hidden)]
pub mod moment;
mod replicas;
mod rules;
pub mod run;
pub mod schedule;
#[doc(hidden)]
pub mod seeds;
mod steps;
pub mod store;
pub mod subject;
pub mod swarm;
#[doc(hidden)]
pub mod text_file;
pub mod trace;
mod walk;
pub mod workload;
mod world;

pub use swarm::plan::Plan;

//! The simulator of raft-core: a deterministic world that attacks it.
//!
//! ```text
//! seed -> setup + schedule of faults + clients        (swarm.rs, schedule.rs; printed, editable as a file)
//!      -> queue of events, links, disks, clocks       (env.rs; world.rs is the loop)
//!      -> our replicas, or the processes of a subject (replicas.rs, subject.rs)
//!      -> rules at every event; linearizability and liveness at the end
//!      -> fingerprint, counts of effects, trace       (trace.rs, counts.rs)
//! ```
//!
//! One seed is one execution: one thread, no floating point, ordered collections, and every decision from
//! [`choices`].
//!
//! # Which type to use
//!
//! - [`Check`] attacks your own state machine, in a plain `#[test]`.
//! - [`Hunt`] attacks your own host loop, or another Raft library: any [`Subject`](subject::Subject).
//! - [`run::run_seed`] runs one seed of the built-in key-value store, as `cargo sim` does.
//! - [`Plan`] is what a seed means, or what a file says. [`run::run_plan`] runs it.
//! - [`check`](mod@check) decides whether a recorded client history is linearizable. It works without the simulator.
//!
//! ```
//! #[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
//! struct Sum(u64);
//!
//! impl raft_sim::PlainMachine for Sum {
//!     type Command = u64;
//!     type Response = u64;
//!     type Query = ();
//!     type Answer = u64;
//!     fn apply(&mut self, add: u64) -> u64 {
//!         self.0 += add;
//!         self.0
//!     }
//!     fn query(&self, (): ()) -> u64 {
//!         self.0
//!     }
//! }
//!
//! // In a #[test]:
//! raft_sim::Check::plain(Sum::default(), |draw| draw.below(10), |_| ()).seeds(0..2).run();
//! ```

pub mod check;
pub mod choices;
mod clients;
mod cluster;
mod compat;
pub mod counts;
pub mod disk;
mod disk_ops;
mod env;
mod erased;
#[doc(hidden)]
pub mod exemptions;
pub mod explore;
pub mod failure;
mod faults;
mod header;
pub mod kv;
#[cfg(test)]
mod length;
mod machine;
pub mod marks;
pub mod measures;
pub mod oracle;
pub mod page;
pub mod recording;
mod replicas;
mod rules;
pub mod run;
pub mod schedule;
pub mod shrink;
pub mod store;
pub mod story;
pub mod subject;
pub mod swarm;
#[doc(hidden)]
pub mod text_file;
pub mod trace;
mod user;
pub mod why;
pub mod workload;
mod world;

pub use choices::Draw;
pub use machine::Machine;
pub use raft_core::replica::{Now, Plain, PlainMachine, Time};
pub use swarm::plan::Plan;
pub use user::{Check, Clients, Drawn, Faults, Hunt, Mixed, Operation, Summary};
pub use workload::{Answer, Ask};

//! A deterministic world for nodes of many groups. `docs/how-to/testing.md` has its faults and its rules.
//!
//! ```text
//! plan.rs -> script.rs -> report.rs          what a seed means; the stages of a run; its result and its trace
//!    |- load.rs, operator.rs, faults.rs     act on the cluster
//!    `- cluster.rs                          a host for each `Groups` and its `Services`, with disks and links; tells the judge what happens
//!          |- hosted.rs, service.rs         any state machine, and its clients
//!          `- judge.rs <- medium.rs         the rules; the bytes that survive a power loss
//! ```

mod cluster;
mod driver;
mod env;
mod faults;
mod hosted;
mod judge;
mod keys;
mod load;
mod medium;
mod operator;
mod plan;
mod progress;
mod report;
mod script;
mod service;

pub use driver::report;
pub use hosted::Hosted;
pub use plan::Plan;
pub use report::Report;
pub use script::run_recorded;
pub use service::{Ended, Request, Service, Wish};

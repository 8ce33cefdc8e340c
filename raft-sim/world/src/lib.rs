//! All that a run needs: what a seed means, the engine, clients, faults, hosts and rules.
//!
//! This crate may use the core, the checker and the oracles. It is optimised in every build, so code that no run calls
//! belongs in a crate above it. Where that is a method of a type here, and much code, it is `#[inline]`: the crate that
//! calls it then compiles it, with its own settings.
//!
//! # What to change for a new part
//!
//! - **A step.** Add a variant to `Move` in `steps.rs`, with a phrase in `steps/phrases.rs` and its words in `steps/words.rs`.
//!   Perform it in `world.rs` if it needs nothing of the processes, and otherwise in each host that can: `walk/moves.rs`,
//!   `subject/moves.rs`, or the crate of multi-Raft. It must be possible in any state, because the shrinker deletes steps freely.
//! - **A fault that lasts.** Add a variant to `Fault` in `steps/fault.rs`, and give it its effect in `world/faults.rs`.
//! - **A counter.** Call `counts.hit("name")` or `counts.sometimes("name", condition)`; it needs no declaration. It gets a
//!   coverage minimum at the next `cargo xtask shares`. If you rename or delete it, do the same in `cli/src/shares.txt`.
//! - **A rule** (an invariant that the simulator checks). Add it under `walk/rules/`. A safety rule that needs only
//!   messages, disk contents and applied commands belongs in `raft-sim/oracles/`, and a property of any Raft in its `invariants/`.
//!   Describe the rule in `raft-sim/inspect/src/story/rules.rs`, and plant a bug that it catches.
//!
//! # Words in the simulator's source and output
//!
//! | word | meaning |
//! |---|---|
//! | walk | the run of one cluster, from a list of steps |
//! | world, engine | the network, the disks, the clocks and the faults of a walk, and the loop that performs its steps |
//! | host | what runs the processes of a world: complete nodes, multi-Raft nodes, or a subject |
//! | preset | a way to turn a seed into walks, with the workload and the rules of progress that suit them |
//! | schedule | what orders the events of a walk: it is shuffled or timed |
//! | ledger | the state machine of the walks that test this library in most detail |
//! | calm | the step that ends all faults, after which the cluster must recover |
//! | drill | in a walk: a recovery from a damaged copy of a disk, or the restore of a lost cluster |
//! | oracle | a rule: an invariant that the simulator checks |
//! | floor, gate | the minimum share of seeds that must reach a counter |
//! | subject | the system under test of a `Hunt`: any Raft implementation, as one simulated process |
//! | fact | an event that a subject reports to the rules |
//! | future | a continuation of a run with other random numbers, in `why` |
//! | script, cue | what may happen in a scripted model of `explore`, and one such event |
//! | calm run | a run without faults from a state of such a model; the cluster must recover |
//! | control | a scripted model that lacks one assumption, and must violate a rule |

pub mod counts;
#[doc(hidden)]
pub mod dice;
pub mod disk;
#[doc(hidden)]
pub mod disk_ops;
pub mod draw;
#[doc(hidden)]
pub mod header;
pub mod kv;
#[doc(hidden)]
pub mod lasting;
#[doc(hidden)]
pub mod lease;
pub mod machine;
mod places;
#[doc(hidden)]
pub mod plan;
#[doc(hidden)]
pub mod retired_keys;
mod rules;
pub mod run;
#[doc(hidden)]
pub mod seeds;
#[doc(hidden)]
pub mod steps;
pub mod store;
pub mod subject;
#[doc(hidden)]
pub mod text_file;
pub mod trace;
mod walk;
pub mod workload;
#[doc(hidden)]
pub mod world;

pub use plan::Plan;

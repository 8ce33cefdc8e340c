//! All that a run needs: what a seed means, the environment, clients, faults, hosts and rules.
//!
//! This crate may use the core, the checker and the oracles. It is optimised in every build, so code that no run calls
//! belongs in a crate above it. Where that is a method of a type here, and much code, it is `#[inline]`: the crate that
//! calls it then compiles it, with its own settings.
//!
//! # What to change for a new part
//!
//! - **A fault.** Add a variant to the fault enum `Further`, or a field to `Spec`. Count its effect where it
//!   happens. A fault that suits any Raft needs a match arm in `strike_environment` or `strike_processes`. A fault specific
//!   to our replica goes in `replicas/faults/` and `Faults::cue`.
//! - **A step of a walk.** Add a variant to `Move` in `steps.rs`, with a phrase there and its words in `steps/words.rs`.
//!   Perform it in `walk/moves.rs`. It must be possible in any state, because the shrinker deletes steps freely.
//! - **A counter.** Call `counts.hit("name")` or `counts.sometimes("name", condition)`; it needs no declaration. It gets a
//!   coverage minimum at the next `cargo xtask shares`. If you rename or delete it, do the same in `cli/src/shares.txt`.
//! - **A rule** (an invariant that the simulator checks). Add a file under `rules/`. If the rule holds for any Raft, list
//!   it in `rules/raft.rs`. Otherwise, call it from `Rules::show`. A safety rule that needs only messages, disk contents
//!   and applied commands belongs in `raft-sim/oracles/`. Describe the rule in `raft-sim/inspect/src/story/rules.rs`, and
//!   plant a bug that it catches.
//!
//! # Words in the simulator's source and output
//!
//! | word | meaning |
//! |---|---|
//! | world | one simulation with its event loop; in `explore`, a small cluster whose runs are all tried |
//! | hunt | a run of many seeds, with one verdict |
//! | swarm | the generator that turns a seed into a plan |
//! | setup, deployment | the two parts of a plan: the frozen `Setup`, and later additions that are off by default |
//! | subject | the system under test: any Raft implementation, as one simulated process |
//! | fact | an event that a host reports to the rules |
//! | oracle | a rule: an invariant that the simulator checks |
//! | life | the lifetime of one cluster; some seeds have several |
//! | chaos, storm | the phase of a run in which faults occur |
//! | core (of a run) | the quorum that is healed after the faults, and must make progress |
//! | spare | a simulated node that is not yet a member |
//! | sound, healthy | a machine without a fault; a sound machine that has also had time to catch up |
//! | walk | a random-interleaving test, whose events are ordered without regard to time |
//! | drill | in a walk: a recovery from a damaged copy of a disk, or the restore of a lost cluster |
//! | decision | one random choice, such as a delay or a loss; it has a stream and a number |
//! | mark, situation | a counter of a rare state or event of the protocol |
//! | floor, gate | the minimum share of seeds that must reach a fault or a situation |
//! | future | a continuation of a run with other decisions, in `why` |
//! | script, cue | what may happen in a scripted model of `explore`, and one such event |
//! | calm run | a run without faults from a state of such a model; the cluster must recover |
//! | control | a scripted model that lacks one assumption, and must violate a rule |

mod acts;
pub mod choices;
mod clients;
mod cluster;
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
mod marks;
pub mod measures;
#[doc(hidden)]
pub mod moment;
mod replicas;
#[doc(hidden)]
pub mod retired_keys;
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
#[doc(hidden)]
pub use walk::{Application, Failed};

//! All that a run needs: what a seed means, the environment, clients, faults, hosts and rules.
//!
//! This crate may use the core, the checker and the oracles. It is optimised in every build, so code that no run calls
//! belongs in a crate above it. Where that is a method of a type here, and much code, it is `#[inline]`: the crate that
//! calls it then compiles it, with its own settings.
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

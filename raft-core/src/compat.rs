//! What is kept only for programs and data of earlier releases. Other code calls it only to convert a released format.
//!
//! Commit b2acc02 also had the modules `action`, `config`, `entry`, `error`, `load`, `membership`, `raft`, `types`,
//! `write` and `replica::snapshots` in its API. An alias can't have the name of a private module, so they are public
//! where they are declared. For rustdoc they are private: `doc(hidden)` would take their types out of the description
//! that `.ci/api` compares.
//!
//! Names of b2acc02 that were only renamed or moved still work as hidden aliases. Where that commit contradicts 0.1.0,
//! 0.1.0 stands:
//!
//! - `Action` and `ReplicaAction` have the new variants `Receive` and `ChangeEnded`. Snapshot chunks come with
//!   `Receive`, not in `Write::chunks`.
//! - `Outcome::Answer` and `Action::ReadReady` have another field, which says how the read was confirmed.
//!   `Refused::Busy` has a `Limit`.
//! - `shelf_bytes_max` is `reorder_bytes_max`. `granted` of the vote answers is `decision`, and
//!   `SnapshotChunkAnswer::restart` is `reception`.
//! - `Payload::FeatureLevel`, `Payload::Digest` and `StopReason::UnknownEntry` are gone; nothing wrote such entries.
//! - In raft-sim, `Check::options` became `nodes`, `clients`, `events` and `faults`, answers must be `PartialEq`, and
//!   `RunOptions::trace` is a `bool`.
//!
//! # How to extend a frozen type
//!
//! A program may match every variant and name every field of the public types of 0.1.0, in any crate of this workspace.
//! These types therefore take no new variant, no new field and no `#[non_exhaustive]`. They grow as follows.
//!
//! - `Status`, `NodeStatus`: add a getter to `Raft`, `Replica` or `Node`. It returns one value, or an open struct about
//!   one topic, as `Node::feature_levels` does.
//! - `Action`, `ReplicaAction`: express a new task with the existing actions, or add a `poll_*` method that the host
//!   must turn on, as `Replica::detached` turns on `poll_work`. An old host then never gets a task that it can't
//!   perform.
//! - `HeartbeatAnswer`, `AppendAcknowledgement`, `HardState`: a lease grant travels in the upper bits of
//!   `feature_level`, and is stored beside the hard state (`raft/grant.rs`). An old program sees the plain level,
//!   unless it has turned leases on.
//! - The simulator's `Setup` and `RunOptions`: a `Plan`, which has private fields, holds a `Setup` and everything
//!   newer, and `run_plan` runs it. A plan file is a setup file with more keys and a `version`. An old setup runs with
//!   all additions off.
//! - The simulator's `Effect`: the hidden enum `Tally` has all counters, and `Counts::to_map` reports them by name. The
//!   coverage minimums of the newer counters are in `raft-sim/cli/src/floors/wider.rs`.
//! - The simulator's `FaultKind`: newer faults are variants of the private enum `Further`.
//! - The model checker's `Bounds`, `Event` and `Model`: `Scripted`, which has private fields, holds all newer faults
//!   and settings.
//!
//! The following types **do not exist yet**. The first change that needs one should build it, make the code work with
//! the new type, and put the conversions in `compat`.
//!
//! - For `Config` and the other settings: a `#[non_exhaustive]` struct `Options` that holds the `Config` and the new
//!   settings, with `Default` and `From<Config>`, and a `with_options` beside each `new`. An old program gets the
//!   default of each new setting, which must therefore suit it.
//! - For `StopReason`, `StopCause` and the other reasons and errors: a `#[non_exhaustive]` enum with all reasons,
//!   behind a new getter. Each new reason maps to the old variant whose remedy is safe for it, so that `stopped` is
//!   still `Some` whenever the node has stopped.
//! - For `Message`: a private enum of further messages. Such a message travels in the `command` of a `Forward`, after a
//!   first byte that no command has, and only at a feature level that knows it. An old host carries it like any other
//!   message.

use alloc::vec::Vec;

use crate::error::RestoreError;
use crate::journal::{Directory, JournalConfig, OnDamage, Recovery};
use crate::raft::Raft;
use crate::replica::{Bootstrap, BootstrapError, ReplicaConfig, StateMachine};
use crate::types::LogId;
use crate::write::Restored;

/// The paths at the root of the crate. They name the same items, so a program may import both with `*`.
pub(crate) mod root {
    #[deprecated(note = "use the path in `raft_core::message`")]
    pub use crate::message::{Envelope, Message};
    #[deprecated(note = "use the path in `raft_core::snapshot`")]
    pub use crate::snapshot::{Chunk, Discard, SnapshotMeta};
}

impl Raft {
    #[doc(hidden)]
    #[deprecated(note = "use `stopped().is_some()`")]
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.stopped().is_some()
    }
}

impl Restored {
    #[doc(hidden)]
    #[deprecated(note = "use `term_starts`")]
    #[must_use]
    pub fn runs(&self) -> &[LogId] {
        self.term_starts()
    }
}

/// Gives a command of an early log other bytes, or leaves it as it is. It must leave its own results alone.
pub type Translate = fn(&[u8]) -> Option<Vec<u8>>;

/// As [`Recovery::start`]. If that migrates a directory of b2acc02, `translate` may give each command of its log
/// other bytes: `raft-kv` has a command whose answer was another one there.
///
/// # Errors
/// As [`Recovery::start`].
pub fn recover_translating(
    config: JournalConfig,
    directory: &dyn Directory,
    on_damage: OnDamage,
    translate: Option<Translate>,
) -> Result<Recovery, RestoreError> {
    Recovery::start_with(config, directory, on_damage, translate)
}

/// As [`Recovery::salvage`], and as [`recover_translating`].
///
/// # Errors
/// As [`Recovery::salvage`].
pub fn salvage_translating(
    config: JournalConfig,
    directory: &dyn Directory,
    translate: Option<Translate>,
) -> Result<Recovery, RestoreError> {
    Recovery::salvage_with(config, directory, None, translate)
}

/// As [`Bootstrap::plan`], and as [`recover_translating`].
///
/// # Errors
/// As [`Bootstrap::plan`].
pub fn plan_translating<S: StateMachine>(
    directory: (&JournalConfig, &dyn Directory),
    state: (S, &ReplicaConfig),
    random: u64,
    translate: Option<Translate>,
) -> Result<Bootstrap<S>, BootstrapError> {
    Bootstrap::plan_with(directory, state, random, translate)
}

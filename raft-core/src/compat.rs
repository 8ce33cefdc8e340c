//! What is kept only for programs and data of earlier releases. Other code calls it only to convert a released format.
//!
//! Commit b2acc02 also had the modules `action`, `config`, `entry`, `error`, `load`, `membership`, `raft`, `types`,
//! `write` and `replica::snapshots` in its API. An alias can't have the name of a private module, so they are public
//! where they are declared. For rustdoc they are private.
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

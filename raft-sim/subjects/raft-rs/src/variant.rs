//! What a hunt runs: a version of raft-rs, and the features that the host uses.

use std::collections::BTreeSet;

use raft_sim::Hunt;
use raft_sim::subject::Capabilities;

use crate::host::{Host, MESSAGES};

/// A version of raft-rs, and the features that the host uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Variant {
    pub(crate) version: Version,
    features: BTreeSet<Feature>,
}

/// A published version of the crate `raft`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// 0.4.0.
    V0_4,
    /// 0.6.0.
    V0_6,
    /// 0.7.0.
    V0_7,
}

/// A use of raft-rs that the host can do without. One that a version lacks has no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Feature {
    /// Followers call `read_index` too.
    FollowerReads,
    /// A new node has an empty log and term 0. Without this, it has a snapshot of index 1 and term 1.
    EmptyStart,
    /// Some runs set `Config::priority`.
    Priorities,
    /// Followers call `request_snapshot`.
    RequestSnapshot,
    /// Leaders call `transfer_leader`.
    Transfers,
    /// The members change, in runs with pre-vote.
    Changes,
    /// They also change in runs without pre-vote.
    ChangesWithoutPreVote,
    /// Some runs set `Config::batch_append`.
    BatchAppend,
    /// Some runs write in the background, with `advance_append_async`.
    AsyncWrites,
    /// Some runs apply committed entries some ticks later.
    LateApply,
}

impl Variant {
    /// The version with all features but those behind its known bugs.
    #[must_use]
    pub fn quiet(version: Version) -> Variant {
        use Feature::{
            Changes, ChangesWithoutPreVote, EmptyStart, FollowerReads, Priorities, RequestSnapshot,
        };
        let mut off = vec![FollowerReads, EmptyStart, Priorities, RequestSnapshot, ChangesWithoutPreVote];
        off.extend((version == Version::V0_4).then_some(Changes));
        let all = Feature::NAMED.into_iter().map(|(_, feature)| feature);
        Variant { version, features: all.filter(|feature| !off.contains(feature)).collect() }
    }

    /// The same with one more feature.
    #[must_use]
    pub fn with(mut self, feature: Feature) -> Variant {
        self.features.insert(feature);
        self
    }

    /// The same with one feature less.
    #[must_use]
    pub fn without(mut self, feature: Feature) -> Variant {
        self.features.remove(&feature);
        self
    }

    /// The hunt for this variant.
    #[must_use]
    pub fn hunt(&self) -> Hunt<'_> {
        let mut capabilities = Capabilities::default().snapshots().messages(&MESSAGES.map(|(_, name)| name));
        if self.has(Feature::Changes) {
            capabilities = capabilities.changes_members();
        }
        if self.has(Feature::Transfers) {
            capabilities = capabilities.transfers();
        }
        if self.has(Feature::RequestSnapshot) {
            capabilities = capabilities.fetches_snapshots();
        }
        Hunt::new(capabilities, |io| Host::start(io, self))
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        use Feature::{AsyncWrites, BatchAppend, Priorities, RequestSnapshot};
        let is_since_0_6 = [AsyncWrites, BatchAppend, Priorities, RequestSnapshot].contains(&feature);
        self.features.contains(&feature) && (self.version >= Version::V0_6 || !is_since_0_6)
    }
}

impl Version {
    /// Each version, with its number.
    pub const NAMED: [(&str, Version); 3] =
        [("0.4.0", Version::V0_4), ("0.6.0", Version::V0_6), ("0.7.0", Version::V0_7)];
}

impl Feature {
    /// Each feature, with its name on the command line.
    pub const NAMED: [(&str, Feature); 10] = [
        ("follower-reads", Feature::FollowerReads),
        ("empty-start", Feature::EmptyStart),
        ("priorities", Feature::Priorities),
        ("request-snapshot", Feature::RequestSnapshot),
        ("transfers", Feature::Transfers),
        ("changes", Feature::Changes),
        ("changes-without-pre-vote", Feature::ChangesWithoutPreVote),
        ("batch-append", Feature::BatchAppend),
        ("async-writes", Feature::AsyncWrites),
        ("late-apply", Feature::LateApply),
    ];
}

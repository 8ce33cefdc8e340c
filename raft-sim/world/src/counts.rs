//! Effects, counted where they happen. An injected fault that changes nothing does not count.

mod tally;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::exemptions::{EXEMPTIONS, Exemption};

#[doc(hidden)]
pub use tally::{TALLIES, Tally};

macro_rules! effects {
    ($($variant:ident $name:literal),* $(,)?) => {
        /// Something that happened in a run.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[allow(missing_docs)] // The names in reports say it.
        pub enum Effect { $(#[serde(rename = $name)] $variant),* }

        /// The effects in order, by their names in reports.
        pub const EFFECTS: &[(Effect, &str)] = &[$((Effect::$variant, $name)),*];
    };
}

effects! {
    Elections "elections won",
    Delivered "datagrams delivered",
    Messages "messages joined and handled",
    DuplicateDelivered "duplicates delivered to a live node",
    LongAppends "appends with several entries",
    Reordered "datagrams that overtook another",
    EarlierBoot "datagrams from an earlier boot delivered",
    CorruptRefused "corrupted datagrams refused",
    MisaddressedRefused "misaddressed messages refused",
    Violations "other violations reported",
    BurstAfterClog "datagrams delivered late by a clog",
    BurstAfterHold "datagrams delivered late with their kind",
    LateToLeader "datagrams delivered ever later to a leader",
    AnsweredAgain "answers of an earlier term delivered to a node that leads or campaigns again",
    SnapshotAgain "pieces of a snapshot delivered to a node with a newer one",
    OtherClusters "messages of another cluster or epoch refused",
    DroppedLoss "datagrams lost",
    DroppedHandover "requests of a removed leader to its successor lost",
    DroppedNoise "datagrams lost while the healed core was to settle",
    DroppedIsolate "datagrams dropped: isolate one",
    DroppedHalves "datagrams dropped: halves",
    DroppedOneWay "datagrams dropped: one way",
    DroppedBridge "datagrams dropped: bridge",
    DroppedRing "datagrams dropped: ring",
    DroppedLeader "datagrams dropped: leader cut off",
    DroppedKind "datagrams dropped: by message kind",
    DroppedOvertake "datagrams dropped: leader overtaken",
    BytesQueued "bytes that waited in the queue of a link",
    DroppedQueue "datagrams dropped: full queue of a link",
    DroppedUnheard "datagrams dropped: leader not heard",
    DroppedBadLink "datagrams dropped: a bad link of the healed core",
    DroppedForEver "datagrams dropped: outside of the core",
    DroppedDown "datagrams to a node that was down",
    Kill "processes killed",
    KillInWrite "processes killed inside a write",
    PowerLoss "power losses",
    PowerLossAfterKill "power losses while the process was down",
    ClusterPowerLoss "power losses of the whole cluster",
    CrashAtAction "crashes between two actions",
    CrashAtDiskOp "crashes between two disk operations",
    CrashHot "crashes in a hot window",
    CrashInTransfer "crashes at a piece of a long transfer",
    CrashInRecovery "crashes during recovery",
    Restarts "restarts",
    SectorsLost "unsynced sectors lost",
    NamesLost "unsynced creations and removals lost",
    TornRead "torn batches that recovery read",
    Rewritten "batches that recovery rewrote",
    Seals "last batches that a host wanted vouched for when idle",
    HardStateCopyRead "damaged hard-state copies that recovery read",
    Pauses "pauses during which something arrived",
    SlowNodes "slow nodes",
    ClockJumps "clock jumps",
    SlowClocks "clocks that went slow under a leader",
    ClocksSetBack "clocks set back under a running node",
    ClocksSetBackFar "clocks set back by a hundred election timeouts and more",
    SlowSyncs "syncs on disks that are slow all the time",
    DiskTimeByBytes "microseconds that disk operations took for their bytes",
    SyncErrors "failed syncs that stopped a node",
    WriteErrors "failed writes that stopped a node",
    DiskFull "full disks that stopped a node",
    BelowReserve "commands refused because only the reserve of a disk was left",
    RoomAgain "nodes that run again on a disk that had been full",
    ReadErrors "failed reads that stopped a node",
    ReadErrorsAtStart "starts that a failed read ended",
    NoRoom "snapshots for which a full disk had no room",
    Stalls "disk operations that a stall held up",
    Rot "sectors rotted",
    RotZeros "sectors rotted to zeros",
    FilesGone "files that a disk lost",
    RotUnnoticed "sectors rotted under a running node",
    RotSkipped "rot left out because the others need the disk",
    RotNoticed "rot that recovery noticed",
    SetBacks "disks set back to an older state",
    Twins "disks cloned, so that two processes took one boot number",
    SetBacksSkipped "set-backs left out because of damaged disks or a replaced member",
    SetBacksNoticed "set-backs that the node noticed",
    SetBacksWithoutLoss "set-backs after which every other member had heard nothing more",
    SetBacksUnnoticed "set-backs that those who answered could not notice",
    AbstentionsEntered "abstentions entered",
    AbstentionsCleared "abstentions cleared",
    SnapshotsAsked "snapshots that a host asked for",
    SnapshotsFrozen "snapshots begun",
    SnapshotsTaken "snapshots taken over by the core",
    SnapshotsRefused "snapshots overtaken before they were written",
    SnapshotsInterrupted "snapshots whose writing a crash ended",
    SnapshotsDamaged "damaged snapshots that recovery met",
    Orphans "snapshot files that recovery removed",
    SegmentsRemoved "segments removed",
    Installs "snapshots installed",
    RestoredAtStart "states restored at a start",
    RestoredRunning "states restored while running",
    StatesDamaged "damaged states for which a host asked the leader",
    StatesReplaced "damaged states that the leader's replaced",
    StatesRebuilt "damaged states that a restart rebuilt, because no other node could send one",
    EntriesLoaded "entries read back",
    ChunksLoaded "pieces of snapshots read back",
    LoadsLate "reads for a leader that had stepped down and was elected again",
    LoadsGone "reads of data that was removed meanwhile",
    LoadsDamaged "reads that met damage",
    RotRead "rot that stopped a running node",
    TransfersOfTen "transfers of ten and more pieces begun",
    TransfersInterrupted "transfers of ten and more pieces interrupted by a crash",
    TransfersFinished "transfers of ten and more pieces installed",
    Syncs "syncs",
    Applied "commands applied",
    OpsOk "operations answered",
    OpsFailed "operations without effect",
    OpsUnknown "operations of unknown outcome",
    OpsExpired "answers: session expired",
    CommandsOnFollowers "commands that a follower answered",
    OpsRefused "answers: refused",
    OpsLost "answers: lost",
    OpsAnsweredUnknown "answers: unknown",
    OpsTimedOut "attempts without an answer in time",
    OpsRetried "attempts beyond the first",
    OpsWithoutSession "mutations without a session answered",
    SessionsOpened "sessions opened",
    SessionsClosed "sessions closed",
    ClosesRefused "sessions that could not be closed yet: the feature level is too low",
    ReadsOnFollowers "reads answered by a node that does not lead",
    ReadsByLease "reads that a leader answered alone, under a lease",
    StaleReads "stale reads under a lease that the clocks had outlived",
    ReadsOfOthers "reads that saw another client's write",
    DigestsCompared "digests of another member's state compared",
    ChangesBegun "membership changes begun",
    ChangesDone "membership changes done",
    ChangesCancelled "membership changes cancelled",
    ChangesTimedOut "membership changes whose new voters did not catch up",
    ChangesCutOff "membership changes cut off by a new leader",
    ChangesSkipped "membership changes left out because of damaged disks",
    ChangesRefusedUnderWay "membership changes refused: another one is under way",
    ChangesRefusedNotReady "membership changes refused: the leader is new",
    ChangesRefusedNoQuorum "membership changes refused: too few voters heard",
    ChangesRefusedHandover "membership changes refused: the leadership is handed over",
    CancelsRefused "membership changes cancelled too late",
    JointLeftLater "joint configurations left by a later leader",
    ConfigurationsTruncated "configurations truncated",
    BackAfterRemoval "servers that came back and did not know of their removal",
    HandoversAsked "leaders asked to hand over",
    StepDownsAsked "leaders asked to give their leadership up",
    LeadersReportedGone "nodes that were told that their leader is gone",
    SettingsChanged "nodes whose bounds were lowered while they ran",
    Divergences "states that differed, and only their digests showed it",
    DivergencesNoticed "nodes that stopped because their state differed",
    HandoversRefused "leaders without the wanted successor",
    HandoversDone "leaders elected at the wish of their predecessor",
    HandoversStalled "requests to succeed a leader whose disk stood still",
    Successions "leaders of the healed core that handed over to the wanted successor",
    OperationsAtNoLeader "operations asked of a node that had just stepped down",
    Upgrades "nodes started with the newer version",
    Downgrades "nodes started with the earlier version",
    LevelsRaised "feature levels raised",
    LevelsLowered "feature levels lowered",
    LevelsRefused "feature levels not raised: a member does not know the new one",
    OldVersionsStopped "earlier versions that stopped or did not start: the feature level was raised",
    UnknownMessages "messages that an earlier version could not read",
    Wiped "disks wiped",
    WipesSkipped "wipes left out because the others need the disk",
    Strangers "messages of earlier incarnations refused",
    FellQuiet "leaders that fell quiet, since the cluster was idle",
    WokenByClients "quiet nodes that a request woke",
    WokenByPeers "quiet nodes that a message woke",
    WokenByOperator "quiet nodes that the operator woke",
    QuietLeadersLost "quiet leaders lost for ever, and replaced at the next request",
    LeadersLost "leaders lost for ever at the end, and replaced",
    FoundedAnew "clusters founded anew from one member, since the others were lost",
    GrownAgain "clusters that were founded anew and took further members",
    EpochsOver "lost members that came back, and learned that their epoch is over",
    CalmLooks "looks at clusters in the chaos that nothing had struck for long",
    LateVoters "new voters that did not know it at the healing",
    Outages "long times without a majority before the healing",
    CoreSmallerThanCluster "liveness with a proper subset",
}

/// The places in [`Counts`]: first the effects, then the tallies, then the exemptions.
const FIRST_TALLY: usize = EFFECTS.len();
const FIRST_EXEMPTION: usize = FIRST_TALLY + TALLIES.len();
const PLACES: usize = FIRST_EXEMPTION + EXEMPTIONS.len();

/// How often each effect happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counts([u64; PLACES]);

impl Default for Counts {
    fn default() -> Counts {
        Counts([0; PLACES])
    }
}

impl Counts {
    /// Counts one.
    pub fn add(&mut self, effect: Effect) {
        self.0[effect as usize] += 1;
    }

    /// Counts a datagram that is lost at once, and returns the effect.
    pub(crate) fn lost(&mut self, effect: Effect) -> Option<Effect> {
        self.add(effect);
        Some(effect)
    }

    /// Counts many.
    pub fn add_many(&mut self, effect: Effect, count: u64) {
        self.0[effect as usize] += count;
    }

    /// Adds the counts of another run.
    pub fn add_all(&mut self, other: &Counts) {
        for (own, more) in self.0.iter_mut().zip(other.0) {
            *own += more;
        }
    }

    /// How often an effect happened.
    #[must_use]
    pub fn get(&self, effect: Effect) -> u64 {
        self.0[effect as usize]
    }

    /// Counts one.
    pub(crate) fn tally(&mut self, tally: Tally) {
        self.tally_many(tally, 1);
    }

    /// Counts many.
    pub(crate) fn tally_many(&mut self, tally: Tally, count: u64) {
        self.0[FIRST_TALLY + tally as usize] += count;
    }

    /// How often something happened that is no [`Effect`].
    #[doc(hidden)]
    #[must_use]
    pub fn tallied(&self, tally: Tally) -> u64 {
        self.0[FIRST_TALLY + tally as usize]
    }

    /// Marks the run as one that needed an exemption. To do so again changes nothing.
    pub(crate) fn exempt(&mut self, exemption: Exemption) {
        self.0[FIRST_EXEMPTION + exemption as usize] = 1;
    }

    /// Whether the run needed an exemption, in any of its lives.
    #[doc(hidden)]
    #[must_use]
    pub fn is_exempt(&self, exemption: Exemption) -> bool {
        self.0[FIRST_EXEMPTION + exemption as usize] > 0
    }

    /// The names of the exemptions that the run needed.
    pub(crate) fn exemptions(&self) -> Vec<&'static str> {
        EXEMPTIONS
            .iter()
            .filter(|(exemption, ..)| self.is_exempt(*exemption))
            .map(|(_, name, ..)| *name)
            .collect()
    }

    /// All counts by name, including those that are zero. Some of them are no [`Effect`].
    #[must_use]
    pub fn to_map(&self) -> BTreeMap<&'static str, u64> {
        let effects = EFFECTS.iter().map(|(effect, name)| (*name, self.get(*effect)));
        let mut map = BTreeMap::new();
        map.extend(effects.chain(TALLIES.iter().map(|(tally, name)| (*name, self.tallied(*tally)))));
        map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tallies_and_exemptions_add_up_over_lives_and_are_no_effects() {
        let (mut life, mut run) = (Counts::default(), Counts::default());
        life.tally(Tally::FarLinks);
        life.tally_many(Tally::FarLinks, 2);
        life.exempt(Exemption::ClocksBeyondBound);
        assert!(run.exemptions().is_empty());
        run.add_all(&life);
        run.add_all(&life);
        assert_eq!((run.tallied(Tally::FarLinks), run.exemptions()), (6, vec!["clocks-beyond-bound"]));
        assert_eq!(run.to_map().values().sum::<u64>(), 6);
    }

    #[test]
    fn no_two_counts_have_one_name() {
        assert_eq!(Counts::default().to_map().len(), EFFECTS.len() + TALLIES.len());
    }
}

//! What an input may bring a node into while it sends snapshots, changes the members or gets another state. The committed seeds
//! reach every one of these, and a test says so: a change of the grammar can't lose them unnoticed.

/// A situation of snapshots or of membership, as it shows outside of the node.
///
/// Add each new one to `SITUATIONS` in `tests/all/fuzz_regressions.rs`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Situation {
    /// It leads others.
    Leads,
    /// It commits something that it leads others to.
    Commits,
    /// A snapshot of its own is taken while it leads, and the log's beginning goes.
    Compacts,
    /// A follower asks below the beginning of the log, and gets the first piece of a snapshot.
    Offers,
    /// As many pieces are under way as may be.
    FillsWindow,
    /// A piece is answered, and another one goes out.
    Advances,
    /// A piece goes out again.
    Repeats,
    /// The follower had a part already: what comes next starts beyond all that was sent.
    SkipsAhead,
    /// The same, in a later term than the one in which that part was sent.
    ResumesInLaterTerm,
    /// The follower lost its part, and the first piece comes again.
    BeginsAnew,
    /// All pieces are there, and the follower is asked whether the snapshot is installed.
    AsksForInstallation,
    /// The snapshot is installed, and the log goes on after it.
    Finishes,
    /// An acknowledgement from below the snapshot's end, which the log still reaches, ends the transfer.
    FinishesEarly,
    /// Two followers get a snapshot at once.
    TwoAtOnce,
    /// A snapshot without content is sent.
    SendsEmpty,
    /// A newer snapshot is refused, since a follower is receiving the current one.
    NewerIsRefused,
    /// A newer snapshot takes the current one's place while that is sent.
    NewerIsTaken,
    /// What was to be sent is gone from the disk, and the transfer begins anew.
    FindsGone,
    /// A follower that was getting a snapshot gets a newer one.
    SendsNewer,
    /// What was to be sent is damaged, and the node stops.
    StopsOnDamage,
    /// A follower restarts while it gets a snapshot, and is asked where it is.
    FollowerRestarts,
    /// The node is deposed while it sends one.
    IsDeposed,
    /// The node crashes while it sends one.
    Crashes,
    /// A follower says that it has more of the snapshot than there is.
    HasMoreThanAll,
    /// An answer is about another snapshot.
    AnswersAboutAnother,
    /// A follower has less than it said before, and does not say why.
    GoesBack,
    /// A follower rejects an append while it gets a snapshot.
    RejectsMeanwhile,
    /// A follower acknowledges more than there is, while it gets a snapshot.
    AcknowledgesTooMuch,
    /// After all of that, a follower with nothing is brought up to date by a snapshot.
    BringsUp,
    /// A change of the voters that the node accepted is done.
    ChangesMembers,
    /// It enters a joint configuration as a leader.
    EntersJoint,
    /// It leaves a joint configuration that an earlier leader entered.
    InheritsJoint,
    /// A change is cancelled in time.
    CancelsChange,
    /// A change is given up, since its new voters do not catch up.
    GivesChangeUp,
    /// The node is deposed while it changes the members.
    LosesChange,
    /// It asks another member to succeed it.
    HandsOver,
    /// It does so because it has removed itself.
    HandsOverRemoved,
    /// It campaigns because its leader asked it to.
    SucceedsLeader,
    /// It tells a server that it is no member.
    RefusesStranger,
    /// It began without any members, and is one by now.
    Joins,
    /// A snapshot replaces its damaged state, and covers entries that are not written yet.
    ReplacesState,
    /// It is a learner, and campaigns because its log is newer than that of a candidate.
    CampaignsAsLearner,
}

//! What happens in a scripted world. A script names who does what; when it happens, and what the network does, is searched.
//!
//! Servers are counted from 1 here, as in all that people read.

use std::fmt;

use raft_core::message::Envelope;

/// The most parts of a script.
pub(super) const PARTS_MAX: usize = 6;

/// A cue, and the server to which it happens.
pub(super) type Line = (usize, Cue);

/// The settings of a world, and all that happens there beside messages.
#[derive(Clone, Debug)]
pub(super) struct Script {
    pub(super) voters: u8,
    /// A server that starts asks what the others have heard of it.
    pub(super) recalls: bool,
    pub(super) quiesces: bool,
    pub(super) has_leases: bool,
    /// A server that stops for its disk or its state is started again at once.
    pub(super) restarts: bool,
    /// What happens before the search, after n1 is elected and all have applied its first entry.
    pub(super) opening: Vec<Opening>,
    /// The cues of each part happen in their order, and at any moment between those of the other parts.
    pub(super) parts: Vec<Vec<Line>>,
    /// No message passes between these servers during the search.
    pub(super) cut: Vec<(usize, usize)>,
    /// Nor in the calm run.
    pub(super) stays_cut: bool,
    /// In the calm run, a client asks the last server that is up.
    pub(super) has_client: bool,
}

impl Default for Script {
    fn default() -> Script {
        Script {
            voters: 3,
            recalls: false,
            quiesces: false,
            has_leases: false,
            restarts: true,
            opening: Vec::new(),
            parts: Vec::new(),
            cut: Vec::new(),
            stays_cut: false,
            has_client: true,
        }
    }
}

impl Script {
    /// Whether a message would have to cross a link that is cut.
    pub(super) fn cuts(&self, envelope: &Envelope) -> bool {
        let (from, to) = (envelope.from.id.0 as usize, envelope.to.id.0 as usize);
        self.cut.contains(&(from, to)) || self.cut.contains(&(to, from))
    }
}

/// One step before the search. Each message arrives at once, or is lost for good.
#[derive(Clone, Copy, Debug)]
pub(super) enum Opening {
    Do(usize, Cue),
    /// From now on, this server's messages are lost in both directions.
    Away(usize),
    /// So many heartbeat intervals pass for all who are not away.
    Pass(u8),
}

/// Something that happens to a server. A cue that is not possible waits, as a proposal at a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Cue {
    /// Its next timer ends. Not while it waits for the answers to its recall.
    Timer,
    /// It looks at its clock, and does what is due.
    Tick,
    /// A heartbeat interval passes on its clock, and its timers are late. If the next cue lets the next server wait, nothing comes between.
    Wait,
    /// The same for an election timeout: it loses its patience with its leader.
    Silence,
    /// Its wait for the answers to its recall ends without them.
    Impatience,
    Propose,
    Read,
    /// Its host wants something of it.
    Wake,
    /// An operator asks for the voters with these numbers, and may be refused.
    Change(usize, usize),
    /// The same with `is_forced`.
    Force(usize, usize),
    Snapshot,
    Restart,
    Die,
    /// Its data directory is copied.
    Copy,
    /// It starts from the copy.
    SetBack,
    /// The same, but only once another server knows its commit index.
    SetBackOnceHeard,
    /// It starts with a damaged first batch, and so loses its log.
    LoseLog,
    /// Its state machine is damaged, and its host says so.
    LoseState,
    /// Its state machine is damaged, and nobody notices.
    Rot,
    FoundAnew,
}

impl Cue {
    /// Whether the server starts anew.
    pub(super) fn is_start(self) -> bool {
        matches!(self, Cue::Restart | Cue::SetBack | Cue::SetBackOnceHeard | Cue::LoseLog | Cue::FoundAnew)
    }
}

impl fmt::Display for Cue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cue::Timer => "its next timer ends",
            Cue::Tick => "it does what is due",
            Cue::Wait => "a heartbeat interval passes",
            Cue::Silence => "an election timeout passes",
            Cue::Impatience => "it waits no longer for the answers to its recall",
            Cue::Propose => "a client proposes a command",
            Cue::Read => "a client reads",
            Cue::Wake => "its host wakes it",
            Cue::Change(..) => "an operator asks for other voters",
            Cue::Force(..) => "an operator forces other voters",
            Cue::Snapshot => "it takes a snapshot",
            Cue::Restart => "it restarts",
            Cue::Die => "its machine is lost",
            Cue::Copy => "its data directory is copied",
            Cue::SetBack | Cue::SetBackOnceHeard => "it starts from the copy of its data directory",
            Cue::LoseLog => "it starts with a damaged log",
            Cue::LoseState => "its state is damaged, and it requests a snapshot",
            Cue::Rot => "its state is damaged, and nobody notices",
            Cue::FoundAnew => "a bootstrap is forced from it",
        })
    }
}

/// What a world is about. A search that never gets there proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    Elected,
    Commits,
    RollbackNoticed,
    Repaired,
    UncheckedVote,
    ElectedByUncheckedVote,
    NewEpochCommits,
    EpochOver,
    LeaderFallsQuiet,
    LeaderWakes,
    ChangeRefused,
    ChangeDone,
    DamagedLeads,
    HandsOver,
    GivesUp,
    LeaseRead,
    SnapshotInstalled,
}

impl fmt::Display for Situation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Situation::Elected => "another leader is elected",
            Situation::Commits => "a leader of the first epoch commits",
            Situation::RollbackNoticed => "a rollback is noticed",
            Situation::Repaired => "an abstention ends",
            Situation::UncheckedVote => "a candidate gets an unchecked vote",
            Situation::ElectedByUncheckedVote => "an unchecked vote decides an election",
            Situation::NewEpochCommits => "a leader of the new epoch commits",
            Situation::EpochOver => "a server learns that its epoch is over",
            Situation::LeaderFallsQuiet => "a leader falls quiet",
            Situation::LeaderWakes => "a quiet leader wakes",
            Situation::ChangeRefused => "a change of the voters is refused",
            Situation::ChangeDone => "a change of the voters is done",
            Situation::DamagedLeads => "a server without a state leads",
            Situation::HandsOver => "a leader asks a successor to campaign",
            Situation::GivesUp => "a leader without a state stops",
            Situation::LeaseRead => "a lease answers a read",
            Situation::SnapshotInstalled => "a leader's snapshot arrives",
        })
    }
}

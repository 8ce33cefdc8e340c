//! What happens in a scripted world. A script names who does what; when it happens, and what the network does, is searched.
//!
//! Servers are counted from 1 here, as in all that people read.

use raft_core::message::Envelope;

use super::Cue;

/// The most parts of a script.
pub(super) const PARTS_MAX: usize = 6;

/// A cue, and the server to which it happens.
pub(super) type Line = (usize, Cue);

/// The settings of a world, and all that happens there beside messages.
#[derive(Clone, Debug, Default)]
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

impl Script {
    /// Three voters, which are restarted if they stop, and a client. Nothing happens to them.
    pub(super) fn trio() -> Script {
        Script { voters: 3, restarts: true, has_client: true, ..Script::default() }
    }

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

/// What a world is about. A search that never gets there proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Situation {
    /// Another leader is elected.
    Elected,
    /// A leader of the first epoch commits.
    Commits,
    /// A rollback is noticed.
    RollbackNoticed,
    /// An abstention ends.
    Repaired,
    /// A candidate gets an unchecked vote.
    UncheckedVote,
    /// An unchecked vote decides an election.
    ElectedByUncheckedVote,
    /// A leader of the new epoch commits.
    NewEpochCommits,
    /// A server learns that its epoch is over.
    EpochOver,
    /// A leader falls quiet.
    LeaderFallsQuiet,
    /// A quiet leader wakes.
    LeaderWakes,
    /// A change of the voters is refused.
    ChangeRefused,
    /// A change of the voters is done.
    ChangeDone,
    /// A server without a state leads.
    DamagedLeads,
    /// A leader asks a successor to campaign.
    HandsOver,
    /// A leader without a state stops.
    GivesUp,
    /// A lease answers a read.
    LeaseRead,
    /// A leader's snapshot arrives.
    SnapshotInstalled,
}

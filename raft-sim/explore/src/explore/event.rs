//! The events that can happen to a server.

use std::fmt;

/// An event at one server. `M` is the type that identifies a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Event<M> {
    Receive(M),
    Cue(Cue),
}

impl<M> Event<M> {
    /// Whether the server restarts.
    pub(super) fn is_start(&self) -> bool {
        use Cue::*;
        matches!(
            self,
            Event::Cue(Restart(_) | Damage(_) | Blank(_) | SetBack | SetBackOnceHeard | LoseLog | FoundAnew)
        )
    }

    /// The same event with another identifier of its message.
    pub(super) fn map<N>(self, identify: impl FnOnce(M) -> N) -> Event<N> {
        match self {
            Event::Receive(message) => Event::Receive(identify(message)),
            Event::Cue(cue) => Event::Cue(cue),
        }
    }
}

/// An event other than a message. In a script, a cue that is not possible yet, such as a proposal at a follower, waits until it is.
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
    /// An election timeout passes without a message from a leader, but the server's own timer has not expired yet.
    LeaderTimeout,
    Propose,
    /// A client reads. In a script, only a leader takes the read.
    Read,
    /// Its host wants something of it.
    Wake,
    /// An operator asks for the voters with these numbers, and may be refused.
    Change(usize, usize),
    /// The same with `is_forced`.
    Force(usize, usize),
    /// An operator replaces the first voter with a new server.
    Replace,
    Snapshot,
    /// Its disk has synced the batch under way.
    Synced,
    /// It crashes and restarts. Its disk keeps all synced data, and this many operations of the batch under way.
    Restart(u16),
    /// It restarts after being idle, and this sector of its disk is corrupted. Sectors are numbered across all files,
    /// in the order of their names.
    Damage(u16),
    /// It restarts after being idle, and this sector of its disk has zeros, as if it had never been written.
    Blank(u16),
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
    /// The bound that limits this cue in a model without a script, by its place in [`Bounds::budgets`](super::Bounds::budgets).
    #[allow(
        clippy::wildcard_enum_match_arm,
        reason = "a sync has no limit, and only scripts have the other cues"
    )]
    pub(super) fn budget(self) -> Option<usize> {
        match self {
            Cue::Timer | Cue::LeaderTimeout => Some(0),
            Cue::Propose => Some(1),
            Cue::Read => Some(2),
            Cue::Restart(_) => Some(3),
            Cue::Damage(_) | Cue::Blank(_) => Some(4),
            Cue::Replace => Some(5),
            _ => None,
        }
    }
}

impl fmt::Display for Cue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Cue::Timer => "its next timer ends",
            Cue::Tick => "it does what is due",
            Cue::Wait => "a heartbeat interval passes",
            Cue::Silence | Cue::LeaderTimeout => "an election timeout passes",
            Cue::Impatience => "it waits no longer for the answers to its recall",
            Cue::Propose => "a client proposes a command",
            Cue::Read => "a client reads",
            Cue::Wake => "its host wakes it",
            Cue::Change(..) | Cue::Replace => "an operator asks for other voters",
            Cue::Force(..) => "an operator forces other voters",
            Cue::Snapshot => "it takes a snapshot",
            Cue::Synced => "its disk completes a sync",
            Cue::Restart(0) => "it restarts",
            Cue::Restart(kept) => return write!(f, "it restarts after {kept} operations of its batch"),
            Cue::Damage(sector) => return write!(f, "it restarts with sector {sector} corrupted"),
            Cue::Blank(sector) => return write!(f, "it restarts with sector {sector} zeroed"),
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

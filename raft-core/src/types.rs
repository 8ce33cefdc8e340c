//! The basic types of Raft. A term can't be passed where an index belongs.

use core::fmt;

use serde::{Deserialize, Serialize};

/// A server's number, which the operator chooses and which is unique in its cluster.
///
/// A member that replaces another may reuse the number, because its new data directory has another `Incarnation`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u64);

/// Identifies a server's data directory. It is chosen at random when the directory is created, so a server with a wiped
/// disk is a new member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Incarnation(pub u64);

/// A member of a cluster. Votes and progress are stored per member, never per [`NodeId`] alone.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The server.
    pub id: NodeId,
    /// Its data directory.
    pub incarnation: Incarnation,
}

/// A boot number, which counts how often a data directory has been opened by recovery, as happens at every start. The
/// journal increments and syncs it before the node sends a message.
///
/// Zero means "unknown" in an envelope's `to_boot`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Boot(pub u64);

/// A random number that identifies one start of a member. Two copies of a data directory can start with the same boot
/// number, but they get different nonces. Zero means "unknown".
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Nonce(pub u64);

/// The cluster that a message or a file belongs to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ClusterId(pub u64);

/// The generation of a cluster, which changes with each [forced bootstrap](crate::journal::found_anew). Members of
/// different epochs reject each other's messages, so the recovered cluster and the old members cannot mix their logs.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Epoch(pub u32);

impl Epoch {
    /// One of 65,536 later epochs; never the very next, whose session ids a cluster that skipped 2^32 indexes would have.
    /// A member that abstains may have been stopped by one of them, and takes one of the upper
    /// half. Others take one of the lower half.
    pub(crate) fn after(self, random: u64, abstains: bool) -> Epoch {
        Epoch(self.0.saturating_add(2 + (random & 0x7fff) as u32 + (u32::from(abstains) << 15)))
    }
}

/// The version of the library's protocol that a cluster uses. It does not cover your own commands. During a rolling
/// upgrade, the cluster stays at a level that its oldest member supports. See
/// [`Raft::change_feature_level`](crate::Raft::change_feature_level).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct FeatureLevel(pub u32);

/// Raft's logical clock (Raft §5.1). Zero is before the first election.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Term(pub u64);

/// A position in the log. The first entry is at 1; 0 is the position before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Index(pub u64);

/// An entry's identity: two different entries never have the same term and index (Raft §5.3, Log Matching).
///
/// Ordered as Raft §5.4.1 compares logs: by term first, then by index.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct LogId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// Its position.
    pub index: Index,
}

/// The sequence number of a round of heartbeats, or of a request. A reply to a leader's round proves that the sender of
/// that round was still the leader when the round began (thesis §6.4).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Round(pub u64);

/// A reading of the host's monotonic clock, in microseconds since a moment that the host chooses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Instant(pub u64);

/// A duration in microseconds. All timeouts and intervals in the settings have this type.
///
/// # Example
/// ```
/// use raft_core::{Config, Span};
///
/// let config = Config { election_timeout: Span::from_millis(1_000), ..Config::default() };
/// assert_eq!(config.election_timeout, Span(1_000_000));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Span(pub u64);

/// Identifies a membership change at the leader that accepted it. The numbering starts again when the node restarts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChangeId(pub u64);

/// The number of a read at the node that accepted it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ReadId(pub u64);

impl Index {
    /// The next position.
    ///
    /// # Panics
    /// At 2^64 - 1, which no log reaches: at a million entries a second that takes half a million years.
    #[must_use]
    #[inline]
    pub fn next(self) -> Index {
        Index(self.0.checked_add(1).expect("a log never has 2^64 entries"))
    }

    /// The position before this one; 0 stays 0.
    #[must_use]
    pub fn previous(self) -> Index {
        Index(self.0.saturating_sub(1))
    }
}

impl Round {
    /// The next round.
    #[must_use]
    pub fn next(self) -> Round {
        Round(self.0 + 1)
    }
}

impl FeatureLevel {
    /// The newest level that this version knows.
    ///
    /// The levels 0 to 4 come from the releases 0.1.0 to 0.1.3. This version uses one protocol at all of them.
    pub const LATEST: FeatureLevel = FeatureLevel(4);
}

impl Boot {
    /// How far a message's boot number may be above the sender's last known boot number. This allows one restart a
    /// second for two years, or for twelve days if every restart detects that the disk was rolled back.
    pub const AHEAD_MAX: u64 = 1 << 26;
    /// The highest boot number that is accepted from a member whose boot number is not known yet. This allows one
    /// restart a second for a century.
    pub(crate) const FIRST_HEARD_MAX: Boot = Boot(1 << 32);
}

impl Term {
    /// The next term.
    ///
    /// # Panics
    /// At 2^64 - 1. No peer can cause this: a message whose term is above [`Term::MAX`] is a violation.
    #[must_use]
    pub fn next(self) -> Term {
        Term(self.0.checked_add(1).expect("terms from peers are at most Term::MAX"))
    }

    /// The highest term that a message may carry. Real elections never reach it, and it is far enough from the end
    /// of the integers that later terms do not overflow.
    pub const MAX: Term = Term(1 << 62);

    /// How many terms a message may be ahead of its receiver. This allows a hundred elections a second for a year, so
    /// peers accept every term that a node adopts, yet no single message can bring a node near [`Term::MAX`].
    pub const AHEAD_MAX: u64 = 1 << 32;
}

impl Instant {
    /// This moment plus a span, saturating at the end of time.
    #[must_use]
    #[inline]
    pub fn plus(self, span: Span) -> Instant {
        Instant(self.0.saturating_add(span.0))
    }

    /// The span since an earlier moment; zero if that moment is not earlier.
    #[must_use]
    #[inline]
    pub fn since(self, earlier: Instant) -> Span {
        Span(self.0.saturating_sub(earlier.0))
    }
}

impl Span {
    /// A span of whole milliseconds.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Span {
        Span(millis * 1_000)
    }
}

macro_rules! short_debug {
    ($($name:ident $letter:literal),*) => {$(
        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!($letter, "{}"), self.0)
            }
        }
        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Debug::fmt(self, f)
            }
        }
    )*};
}

// People read transcripts of ten thousand lines, so values are short: `t3 i17`, not `Term(3), Index(17)`.
short_debug!(NodeId "n", Incarnation "x", Boot "b", Nonce "nonce", ClusterId "c", Epoch "e", FeatureLevel "level", Term "t", Index "i", Round "r", Instant "@", Span "us", ReadId "read", ChangeId "change");

impl fmt::Debug for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.term, self.index)
    }
}

impl fmt::Display for LogId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.id, self.incarnation)
    }
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// How a voter answers a candidate (Raft §5.2, §5.4.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum VoteDecision {
    /// The candidate does not get the vote.
    Refused,
    /// The candidate gets the vote: its log is at least as up to date as the voter's.
    Granted,
    /// The candidate gets the vote of a node that abstains. This voter did not compare the logs, because its own log may lack
    /// entries that it acknowledged. [`Configuration::elects`](crate::Configuration::elects) defines when such a vote counts.
    GrantedUnchecked,
    /// The candidate gets the vote of a node that runs on a copy of its files. This voter has compared the logs, but its
    /// own may be out of date. The vote counts like an unchecked one, unless all voters have compared their logs.
    GrantedByCopy,
}

impl VoteDecision {
    /// Whether the candidate gets the vote, checked or unchecked.
    #[must_use]
    pub fn is_granted(self) -> bool {
        self != VoteDecision::Refused
    }
}

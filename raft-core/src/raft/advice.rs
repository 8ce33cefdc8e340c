//! Settings that do not fit the deployment. The node goes on as well as it can, and says what to change.

use core::fmt;

use serde::{Deserialize, Serialize};

use super::leader::Leader;
use super::role::Role;
use super::{Node, Raft};
use crate::types::{Member, Span};

/// A command at a follower takes up to so many round trips, and as many writes.
const COMMAND_STEPS: u64 = 3;

/// A setting that an operator should change. The `Display` text names the setting and the reason.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Advice {
    /// The voters take more than half of an election timeout to reply. Elections need many attempts, and never succeed
    /// once a reply takes two election timeouts.
    #[non_exhaustive]
    LongRoundTrip {
        /// The last round trip that was measured.
        round_trip: Span,
    },
    /// There is no leader, and the disk needs more than half of an election timeout for a write. That is too slow,
    /// because the candidate's write and then a voter's write must both finish within one election timeout.
    #[non_exhaustive]
    SlowDisk {
        /// How long the last write took.
        write: Span,
    },
    /// Links and disks are so slow that commands may take longer than `proposal_timeout`, and end with an unknown outcome.
    #[non_exhaustive]
    ShortProposalTimeout {
        /// How long a command at the farthest member may take.
        command: Span,
    },
    /// Clients wrote more than `pinned_bytes_max` while a follower was catching up, so the follower must start over.
    #[non_exhaustive]
    FollowerOvertaken {
        /// The follower.
        member: Member,
    },
    /// The state is larger than `snapshot_bytes_max`. The log is not compacted until a snapshot fits within that limit.
    #[non_exhaustive]
    StateTooLong {
        /// The length of the last snapshot that was refused.
        bytes: u64,
    },
    /// The list of members and their addresses does not fit in a snapshot's metadata. The log is not compacted until
    /// the list fits.
    TooManyMembers,
}

impl Advice {
    /// The field of [`Config`](crate::Config) to raise on all members, or `None` if no setting helps.
    #[must_use]
    pub fn setting(&self) -> Option<&'static str> {
        match self {
            Advice::LongRoundTrip { .. } | Advice::SlowDisk { .. } => Some("election_timeout"),
            Advice::ShortProposalTimeout { .. } => Some("proposal_timeout"),
            Advice::FollowerOvertaken { .. } => Some("pinned_bytes_max"),
            Advice::StateTooLong { .. } => Some("snapshot_bytes_max"),
            Advice::TooManyMembers => None,
        }
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut too_slow = |what: &str, span: Span, setting: &str| {
            let millis = span.0.div_ceil(1_000);
            write!(f, "{what} {millis} ms; raise {setting} to {} ms on all members", 4 * millis)
        };
        match *self {
            Advice::LongRoundTrip { round_trip } => {
                too_slow("the other voters answer after", round_trip, "election_timeout")
            }
            Advice::SlowDisk { write } => too_slow("a write takes", write, "election_timeout"),
            Advice::ShortProposalTimeout { command } => {
                too_slow("a command may take", command, "proposal_timeout")
            }
            Advice::FollowerOvertaken { member } => {
                write!(
                    f,
                    "{member} had not caught up when a new snapshot was due, and must start over; raise pinned_bytes_max"
                )
            }
            Advice::StateTooLong { bytes } => write!(
                f,
                "a snapshot of {bytes} bytes is too long, and the log grows; raise snapshot_bytes_max on all members"
            ),
            Advice::TooManyMembers => {
                write!(
                    f,
                    "the member list does not fit in a snapshot, so the log grows; remove learners or shorten addresses"
                )
            }
        }
    }
}

impl Leader {
    /// The time in which the peers that still answer make a majority. A near one that has fallen silent is no help.
    fn present_round_trip(&self, node: &Node) -> Span {
        let link = |member: Member| self.peer(member).map_or(Span(0), |peer| peer.round_trip.link());
        let heard =
            self.peers.iter().map(|(member, _)| *member).filter(|member| self.is_heard(node, *member));
        let (longest, timeout) = (heard.map(link).max().unwrap_or_default(), node.config.election_timeout.0);
        let takes =
            |member| if self.is_heard(node, member) { link(member) } else { link(member).max(longest) };
        Span(timeout - node.configuration().quorum_value(|member| timeout.saturating_sub(takes(member).0)))
    }
}

impl Raft {
    /// Returns what an operator should change, based on what this node has observed recently. Call it periodically.
    #[must_use]
    pub fn advice(&self) -> Option<Advice> {
        let (round_trip, overtaken) = match &self.role {
            Role::Leader(leader) => (
                leader.present_round_trip(&self.node).max(leader.claimants_round_trip(&self.node)),
                leader.overtaken,
            ),
            Role::Follower(follower) if follower.leader.is_some() => (Span(0), None),
            Role::Follower(_) | Role::PreCandidate(_) | Role::Candidate(_) => {
                (self.node.pre_votes.round_trip(), None)
            }
        };
        if round_trip.0 > self.node.config.election_timeout.0 / 2 {
            return Some(Advice::LongRoundTrip { round_trip });
        }
        let write = self.node.durability.last_took();
        if self.leader().is_none() && write.0 > self.node.config.election_timeout.0 / 2 {
            return Some(Advice::SlowDisk { write });
        }
        if let Role::Leader(leader) = &self.role {
            let link = leader.peers.iter().map(|(_, peer)| peer.round_trip.link()).max().unwrap_or_default();
            let command = Span(link.0.saturating_add(write.0).saturating_mul(COMMAND_STEPS));
            if command > self.node.config.proposal_timeout {
                return Some(Advice::ShortProposalTimeout { command });
            }
        }
        let too_many = (!self.configuration().fits_snapshot()).then_some(Advice::TooManyMembers);
        overtaken.map(|member| Advice::FollowerOvertaken { member }).or(too_many)
    }
}

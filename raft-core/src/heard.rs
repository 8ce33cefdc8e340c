//! What members know of each other's promises. A data directory may be set back to an older state: a restored backup, a virtual
//! machine's snapshot, a copied disk. Nothing in it shows that, but the other members remember more than it holds.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::types::{Boot, Incarnation, Index, LogId, Member, NodeId, Nonce, Span, Term};

/// The promises (terms, votes and acknowledgements) that a member has received from one peer. If the peer's disk lacks
/// one of them, that disk was rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Heard {
    /// The peer's highest boot number.
    pub boot: Boot,
    /// The nonce of that boot, or zero if it is unknown. A different nonce shows that two starts have used the same
    /// boot number.
    pub nonce: Nonce,
    /// The highest term in a message that the peer sends only once its term is durable.
    pub term: Term,
    /// The last entry that the peer reported as durable in that term, or zero if there is none. A follower reports this
    /// with an acknowledgement, and a leader with its commit index.
    pub acknowledged: LogId,
    /// Whether the peer voted for this member in that term.
    pub voted: bool,
}

/// Stands for the candidate of a vote that may have been lost. No server has this number.
pub(crate) const FORGOTTEN_CANDIDATE: Member =
    Member { id: NodeId(u64::MAX), incarnation: Incarnation(u64::MAX) };

impl Heard {
    /// Notes a promise of this term. Promises of earlier terms no longer matter: a later leader may have released them.
    pub(crate) fn note_term(&mut self, term: Term) {
        if term > self.term {
            *self = Heard { boot: self.boot, nonce: self.nonce, term, ..Heard::default() };
        }
    }

    /// Notes that its disk has this entry, as it said in this term.
    pub(crate) fn note_acknowledged(&mut self, term: Term, entry: LogId) {
        if term == self.term {
            self.acknowledged = self.acknowledged.max(entry);
        }
    }
}

/// What a node knows about the cluster in addition to its log. It is written with each batch of the log and needs no
/// sync of its own, so it may be slightly out of date after a restart.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Knowledge {
    /// The entries through this index are committed.
    pub commit: Index,
    /// Whether the cluster has another voter, which could repair this member.
    pub has_other_voters: bool,
    /// The promises of the other members.
    pub heard: Vec<(Member, Heard)>,
}

/// What has changed in a node's [`Knowledge`] since its last write.
#[derive(Clone, Debug, PartialEq, Eq, Default, Serialize, Deserialize)]
pub(crate) struct News {
    pub(crate) commit: Index,
    pub(crate) has_other_voters: bool,
    /// None if it has not changed.
    pub(crate) heard: Option<Arc<[(Member, Heard)]>>,
    /// The longest lease grant that may run. It is stored with the hard state, whose public type takes no new field.
    pub(crate) grant: Span,
}

impl Knowledge {
    pub(crate) fn take(&mut self, news: News) {
        self.commit = news.commit;
        self.has_other_voters = news.has_other_voters;
        if let Some(heard) = news.heard {
            self.heard.clear();
            self.heard.reserve_exact(heard.len());
            self.heard.extend_from_slice(&heard);
        }
    }
}

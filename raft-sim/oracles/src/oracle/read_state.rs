//! What the rules for reads need to know of a member.

use std::collections::BTreeMap;

use raft_core::replica::Ticket;
use raft_core::{Boot, Index, Member, Round, Term};

/// What a member said and heard in this boot that reads rest on.
#[derive(Clone, Debug, Default)]
pub(crate) struct Reads {
    /// The newest round that left it as a leader, with its term.
    pub(super) sent: (Term, Round),
    /// The newest round that each peer answered.
    pub(super) answered: BTreeMap<Member, (Term, Round)>,
    /// The newest round that a quorum answered, the leader included.
    pub(super) confirmed: (Term, Round),
    /// The number of its newest question to a leader.
    pub(super) question: Round,
    /// Questions that reached it: the newest round that had left it when each first came.
    pub(super) questions: BTreeMap<(Member, Boot, Round), (Term, Round)>,
    /// Reads that were asked of this member itself.
    pub(super) open: BTreeMap<Ticket, Read>,
}

/// A read between its question and its answer.
#[derive(Clone, Debug)]
pub(super) struct Read {
    /// What was committed when it came.
    pub(super) due: Index,
    /// The newest round that had left this member then.
    pub(super) sent: (Term, Round),
    /// The newest question that had left this member then.
    pub(super) question: Round,
    /// A leader's answer has confirmed it, or this member led as the sole voter.
    pub(super) is_confirmed: bool,
}

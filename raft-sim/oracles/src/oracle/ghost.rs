//! The ghost: the history from all messages and all media together. The oracles compare each new message with it.

use std::collections::BTreeMap;
use std::sync::Arc;

use raft_core::{Boot, Configuration, Index, LogId, Member, Round, Term};

use super::image::{Held, Log};
use super::in_force::Appended;
use super::member_model::MemberModel;
use super::quorum::is_quorum;
use crate::invariants::{AppliedCommands, CommittedLog, KnownEntries, Leaders, Votes};

/// The messages of one term.
#[derive(Clone, Debug, Default)]
pub(crate) struct TermGhost {
    /// The place of the configuration whose voters elected its leader.
    pub(crate) elected_by: Option<LogId>,
    /// The members that requested votes, with their last entries.
    pub(crate) candidates: BTreeMap<Member, LogId>,
    /// The leader's log, as far as its messages contain it.
    pub(crate) told: BTreeMap<Index, Term>,
    /// The last index of that log that each member acknowledged.
    pub(crate) acknowledged: BTreeMap<Member, Index>,
    /// The commit index that the leader last reported.
    pub(crate) commit: Index,
}

/// The common history.
#[derive(Clone, Debug, Default)]
pub(crate) struct Ghost {
    /// Every configuration that was ever sent or durable. The founding configuration is at index 0.
    pub(crate) configurations: BTreeMap<LogId, Appended>,
    /// Every entry that was ever sent or durable.
    pub(crate) entries: KnownEntries<Member>,
    /// The members that have sent a leader's message.
    pub(crate) leaders: Leaders<Member>,
    pub(crate) votes: Votes<Member>,
    /// By term.
    pub(crate) terms: BTreeMap<Term, TermGhost>,
    /// The committed log.
    pub(crate) committed: Log,
    /// Each advance of the committed log: its new end, and the term whose quorum committed it.
    pub(crate) advances: CommittedLog<()>,
    /// The configuration whose quorum committed the end of the committed log.
    pub(crate) committed_by: Arc<Configuration>,
    /// Read-index questions: the end of the committed log when the question was first sent.
    pub(crate) questions: BTreeMap<(Member, Boot, Round), Index>,
    /// Answers to damaged nodes, by the boot that asked: the lowest last index in a leader's answer.
    pub(crate) repairs: BTreeMap<(Member, Boot), Index>,
    /// The commands that the state machines applied, in order.
    pub(crate) applied: AppliedCommands<Member>,
}

impl Ghost {
    /// An empty history.
    pub(crate) fn new(founding: &Configuration) -> Ghost {
        let founding = Appended::new(founding, LogId::default(), Index(0));
        Ghost {
            committed_by: founding.configuration.clone(),
            configurations: BTreeMap::from_iter([(LogId::default(), founding)]),
            ..Ghost::default()
        }
    }

    /// The messages of a term.
    pub(crate) fn term_mut(&mut self, term: Term) -> &mut TermGhost {
        self.terms.entry(term).or_default()
    }

    /// The term of the entry that the leader of `term` has at `index`.
    ///
    /// By the log matching property, one sent entry determines all entries before it, as far as they were ever sent or durable.
    pub(crate) fn leader_entry(&self, term: Term, index: Index) -> Told {
        let Some((&at, &of)) = self.terms.get(&term).and_then(|ghost| ghost.told.range(index..).next())
        else {
            return Told::Never;
        };
        let mut id = LogId { term: of, index: at };
        while id.index > index {
            let Some(term) = self.entries.get(id).and_then(|entry| entry.previous) else {
                return Told::Implied;
            };
            id = LogId { term, index: id.index.previous() };
        }
        Told::Term(id.term)
    }
}

/// Whether a quorum holds these entries from `from` on, or held them until a damage that is not repaired.
pub(crate) fn is_held(
    configuration: &Configuration,
    models: &[MemberModel],
    from: Index,
    entries: &[Held],
) -> bool {
    is_quorum(configuration, |member| {
        models.iter().any(|model| model.member == member && model.has_held(from, entries))
    })
}

/// The leader's entry at an index, as far as its appends show it; see [`Ghost::leader_entry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Told {
    /// The leader's log has an entry of this term there.
    Term(Term),
    /// The leader's log reaches this index, but the entry itself was never seen.
    Implied,
    /// No message of the leader reaches this index.
    Never,
}

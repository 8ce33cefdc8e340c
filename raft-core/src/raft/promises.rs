//! The latest promises of the other members, which this node remembers for them: see `recall.rs`.

use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::Sender;
use crate::error::Violation;
use crate::heard::Heard;
use crate::invariant::{Checked, check, is_unique};
use crate::membership::Configuration;
use crate::message::{Envelope, Message};
use crate::types::{Boot, LogId, Member, Nonce, Term};

/// What was heard of each member. Invariant: each change reaches the disk with the next write.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Promises {
    heard: Vec<(Member, Heard)>,
    /// `heard` has changed since it was last handed to the disk.
    has_news: bool,
    /// The copy of `heard` that the disk got last. Once the disk is done with it, the next copy takes its memory.
    #[serde(skip)]
    copy: Option<Arc<[(Member, Heard)]>>,
}

impl Promises {
    /// Those that the disk has.
    pub(super) fn new(heard: Vec<(Member, Heard)>) -> Promises {
        Promises { heard, has_news: false, copy: None }
    }

    pub(super) fn all(&self) -> &[(Member, Heard)] {
        &self.heard
    }

    #[inline(always)]
    pub(super) fn of(&self, member: Member) -> Option<&Heard> {
        self.heard.iter().find(|(of, _)| *of == member).map(|(_, heard)| heard)
    }

    fn of_mut(&mut self, member: Member) -> Option<&mut Heard> {
        self.heard.iter_mut().find(|(of, _)| *of == member).map(|(_, heard)| heard)
    }

    /// Whether a message can tell nothing new about its sender, like nearly all: its boot and its term are known, and it is no vote.
    #[inline(always)]
    pub(super) fn has_heard_all(&self, envelope: &Envelope) -> bool {
        self.of(envelope.from)
            .is_some_and(|heard| heard.boot == envelope.from_boot && heard.term >= envelope.message.term())
            && !matches!(envelope.message, Message::VoteAnswer(_))
    }

    /// Stores the highest boot of each member.
    pub(super) fn note_boot(
        &mut self,
        member: Member,
        seen: Boot,
        present: &Configuration,
    ) -> Result<(), Violation> {
        match self.of_mut(member) {
            Some(Heard { boot: known, .. }) if seen < *known => {
                return Err(Violation::BootWentBack { member, known: *known, seen });
            }
            Some(Heard { boot: known, .. }) if seen.0 > known.0.saturating_add(Boot::AHEAD_MAX) => {
                return Err(Violation::ImpossibleBoot { member, known: *known, seen });
            }
            Some(heard) if seen == heard.boot => {}
            Some(heard) => {
                (heard.boot, heard.nonce) = (seen, Nonce(0));
                self.has_news = true;
            }
            None if seen > Boot::FIRST_HEARD_MAX => {
                return Err(Violation::ImpossibleBoot { member, known: Boot(0), seen });
            }
            None => {
                // Members that left are forgotten, or each new incarnation would take memory for ever.
                self.heard.retain(|(of, _)| present.names(*of));
                self.heard.reserve_exact(1);
                self.heard.push((member, Heard { boot: seen, ..Heard::default() }));
                self.has_news = true;
            }
        }
        Ok(())
    }

    /// Stores the first nonce of a member's highest boot.
    pub(super) fn note_nonce(&mut self, from: Sender, nonce: Nonce) {
        if let Some(heard) = self.of_mut(from.member)
            && heard.boot == from.boot
            && heard.nonce == Nonce(0)
        {
            heard.nonce = nonce;
            self.has_news = true;
        }
    }

    /// Notes the promises that a message makes by itself. Acknowledgements are noted by the leader, which knows the entry.
    pub(super) fn note_message(&mut self, envelope: &Envelope) {
        let Some(term) = envelope.message.promised_term() else { return };
        let Some(heard) = self.of_mut(envelope.from) else { return };
        let is_later = term > heard.term;
        heard.note_term(term);
        let is_vote = matches!(&envelope.message, Message::VoteAnswer(m) if m.decision.is_granted())
            && term == heard.term
            && !heard.voted;
        heard.voted |= is_vote;
        self.has_news |= is_later || is_vote;
    }

    /// Notes that a member said in this term that its disk has this entry.
    pub(super) fn note_acknowledged(&mut self, member: Member, term: Term, entry: LogId) {
        if let Some(heard) = self.of_mut(member) {
            let before = heard.acknowledged;
            heard.note_acknowledged(term, entry);
            let is_news = before != heard.acknowledged;
            self.has_news |= is_news;
        }
    }

    /// A copy for the next write, if anything has changed since the last one.
    #[inline]
    pub(super) fn take_news(&mut self) -> Option<Arc<[(Member, Heard)]>> {
        if !core::mem::take(&mut self.has_news) {
            return None;
        }
        match self.copy.as_mut().and_then(Arc::get_mut) {
            Some(free) if free.len() == self.heard.len() => free.copy_from_slice(&self.heard),
            Some(_) | None => self.copy = None,
        }
        Some(Arc::clone(self.copy.get_or_insert_with(|| self.heard[..].into())))
    }

    pub(super) fn check_invariants(&self) -> Checked {
        check(is_unique(&self.heard, |(member, _)| *member), "each member has one record of promises")?;
        check(
            self.heard.iter().all(|(_, heard)| heard.acknowledged.term <= heard.term),
            "nobody has acknowledged an entry of a later term than its own",
        )?;
        check(
            self.has_news || self.copy.as_ref().is_none_or(|copy| copy[..] == self.heard[..]),
            "each change of the promises reaches the disk",
        )
    }
}

//! What no Raft survives: a member has lost a promise, can't know it, and goes on.
//!
//! # All exemptions of the multi-Raft simulation
//! `cargo groups run` counts each kind.
//!
//! - A group need not make progress while one of its possible configurations cannot elect a leader.
//! - A replica can lose a promise by a rollback or without a trace. Once it makes a new promise or forwards a command before a peer has told
//!   it of the loss (at once, for an only voter), its group is exempt from all rules but `tickets`, `removed`, `only-the-hit`, `set-back`
//!   and those of a node, until the group has come to rest. It stays exempt from linearizability, `stale-read` and `freshness`. An
//!   only voter can give the term and index of a lost entry to another entry, so its group stays exempt from `log-matching` until it rests
//!   with a log that has passed the lost entries. If a group violates one of these rules, it is deleted, and the run continues.
//! - While a node has less than 256 bytes of memory for each replica, `memory` ignores the entries that leaders append themselves.
//! - While a group's only voter has a wrong state, which outvotes each newcomer, the group is exempt from `moves`. The operator restarts
//!   that voter.

use raft_core::message::{Envelope, Message};
use raft_core::{Index, LogId, Nonce, Raft};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::trace::What;

use super::{GroupRecord, SeatRecord};
use crate::env::Env;
use crate::medium::Row;

pub(crate) const UNNOTICED_ROLLBACK: &str = "exempt: a group after an unnoticed rollback";
pub(crate) const SILENT_LOSS: &str = "exempt: a group after a loss without a trace";

/// These rules rest on no promise of a member.
const NEVER_EXCUSED: [&str; 4] = ["tickets", "removed", "only-the-hit", "set-back"];

/// A disk lacks a promise, and its replica has not found that out.
#[derive(Clone, Copy)]
pub(super) struct Unaware {
    exemption: &'static str,
    /// Of the question of its present start.
    nonce: Option<Nonce>,
    /// An answer to that has shown the loss.
    pub(super) is_told: bool,
    has_gone_on: bool,
}

impl GroupRecord {
    /// A replica that does not run has this row again, which lacks a promise. Its log had ended at `lost`. An only voter has nobody to ask.
    pub(super) fn lose_promise(&mut self, node: usize, row: &Row, lost: LogId, exemption: &'static str) {
        let unaware = Unaware { exemption, nonce: None, is_told: false, has_gone_on: false };
        self.seats[node].iter_mut().for_each(|seat| seat.unaware = Some(unaware));
        if self.is_only_voter(row) {
            (self.exemption, self.has_rested) = (Some(exemption), false);
            self.reusable_through = self.reusable_through.max((lost > row.last).then_some(lost));
        }
    }

    /// Whether the replica with this row is the only voter, or was so when the row was written.
    pub(super) fn is_only_voter(&self, row: &Row) -> bool {
        !row.knowledge.has_other_voters
            || self.oracles.live_configurations().any(|it| it.voters.iter().eq([row.identity.member]))
    }

    /// A replica with this row takes a message.
    pub(super) fn note_witness(&mut self, node: usize, row: &Row, envelope: &Envelope) {
        if let Message::RecallAnswer(answer) = &envelope.message
            && let Some(unaware) = self.seats[node].as_mut().and_then(|seat| seat.unaware.as_mut())
            && unaware.nonce == Some(answer.nonce)
            && !unaware.has_gone_on
            && !row.state.abstaining
        {
            unaware.is_told |=
                (answer.heard.term, answer.heard.acknowledged.index) > (row.state.term, row.last.index);
        }
    }

    /// A replica sends a message. Questions harm nobody; a forwarded command may get the outcome of an earlier one.
    pub(super) fn note_going_on(&mut self, env: &mut Env, node: usize, message: &Message) {
        let Some(unaware) = self.seats[node].as_mut().and_then(|seat| seat.unaware.as_mut()) else { return };
        if let Message::Recall(question) = message {
            unaware.is_told &= unaware.nonce.replace(question.nonce) == Some(question.nonce);
        } else if unaware.is_told {
            let goes_on = matches!(message, Message::AppendAcknowledgement(_) | Message::RequestVote(_));
            self.demand(env, !goes_on, "set-back", node, || {
                "has learned that its disk lost a term or an entry, but does not abstain".into()
            });
        } else if message.promised_term().is_some() || matches!(message, Message::Forward(_)) {
            unaware.has_gone_on = true;
            (self.exemption, self.has_rested) = (Some(unaware.exemption), false);
        }
    }

    /// All members have the same log, and nothing is under way. So no lost promise can do further harm, but it may have done some.
    pub(crate) fn rested(&mut self, env: &mut Env, node: usize, leader: &Raft) {
        self.ask(env, None, |oracles| oracles.survey());
        let mut ids = (1..=self.oracles.committed().0).filter_map(|index| leader.id_at(Index(index)));
        let has_all = ids.all(|id| self.oracles.committed_term(id.index) == Some(id.term));
        self.demand(env, has_all, "committed-never-lost", node, || {
            "leads an idle group, but its log differs from the committed entries".into()
        });
        // An only voter sends nothing, so after a rollback its snapshot may already cover the place at which its history has forked.
        if let Some(index) = self.oracles.first_committed_lost(node) {
            self.demand(env, false, "committed-never-lost", node, || {
                format!("leads an idle group, but its history lacks {index}, which was committed")
            });
        }
        self.has_rested = true;
        self.reusable_through.take_if(|lost| *lost <= leader.status().last);
        self.seats.iter_mut().flatten().for_each(|seat| seat.unaware = None);
    }

    pub(crate) fn fail(&mut self, env: &mut Env, mut failure: Breach) {
        // The random incarnation of a node's present replica says nothing to a reader.
        for SeatRecord { member, .. } in self.seats.iter().flatten() {
            failure.what = failure.what.replace(&member.to_string(), &member.id.to_string());
        }
        // These rules remember what was committed before the rest.
        let is_of_history = failure.kind == FailureKind::Linearizability
            || ["stale-read", "freshness", "settled"].contains(&&*failure.oracle);
        let is_of_reuse = self.reusable_through.is_some() && failure.oracle == "log-matching";
        let may_follow =
            (!self.has_rested || is_of_history || is_of_reuse) && !NEVER_EXCUSED.contains(&&*failure.oracle);
        match self.exemption.filter(|_| may_follow) {
            _ if self.is_void => {}
            None => env.fail(Some(self.number), failure),
            Some(exemption) => {
                self.is_void = true;
                env.count(exemption);
                let what = || What::Note { about: exemption, detail: failure.what };
                env.record(self.number, failure.node, what);
            }
        }
    }
}

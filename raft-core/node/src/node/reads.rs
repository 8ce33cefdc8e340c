//! Reads that need not be linearizable. The state of this node answers one if it is known to be fresh enough; any other is linearizable.
//!
//! Only a linearizable read shows how old the state is: after its answer, the state has all that was acknowledged before it *began*. A
//! heartbeat would show nothing, since it may be late, or come from a deposed leader. And no two clocks are compared.

use alloc::collections::BTreeMap;

use raft_core::replica::erased::{AnyAnswer, AnyQuery};
use raft_core::{Index, Instant, Span};

use super::Node;
use crate::action::{Action, Call, Unanswered};
use crate::clients::Ask;

/// What the state must have for a read.
#[derive(Clone, Copy, Debug)]
pub enum Bound {
    /// All that was acknowledged more than so long ago.
    Age(Span),
    /// The entries through this index.
    Index(Index),
}

/// How a read goes on.
pub enum Read {
    /// Give the query to the state as it is.
    Local(AnyQuery),
    /// It ends in [`Action::Answered`] or [`Action::ReadLocally`].
    Called(Call),
}

#[derive(Default)]
pub(super) struct Reads {
    /// The state has all that was acknowledged before this time.
    fresh_at: Option<Instant>,
    /// Those that have become linearizable, and when they began.
    open: BTreeMap<Call, (Instant, Bound)>,
    /// The one of them that only renews `fresh_at`, so that steady readers need not wait.
    renewal: Option<Call>,
}

impl Node {
    /// Answers a query within a time, from a state within a bound.
    pub fn read(&mut self, now: Instant, query: AnyQuery, bound: Bound, limit: Span) -> Read {
        let age = self.reads.fresh_at.map(|at| now.since(at));
        let (is_fresh, is_ageing) = match bound {
            Bound::Age(most) => (age.is_some_and(|age| age < most), age >= Some(Span(most.0 / 2))),
            Bound::Index(index) => (index <= self.replica.applied(), false),
        };
        if !is_fresh || self.replica.is_damaged() {
            return Read::Called(self.confirm(now, query, bound, limit));
        }
        if is_ageing && self.reads.renewal.is_none() {
            self.reads.renewal = Some(self.confirm(now, query.clone(), bound, self.patience));
        }
        Read::Local(query)
    }

    fn confirm(&mut self, now: Instant, query: AnyQuery, bound: Bound, limit: Span) -> Call {
        let call = self.call_query(now, query, limit);
        self.reads.open.insert(call, (now, bound));
        call
    }

    /// A read whose index is applied by now needs no majority any more.
    pub(super) fn release_reads(&mut self) {
        if self.replica.is_damaged() || self.replica.stopped().is_some() {
            return;
        }
        self.reads.open.retain(|call, (_, bound)| {
            let is_covered = matches!(*bound, Bound::Index(index) if index <= self.replica.applied());
            let Some(Ask::Query(query)) = is_covered.then(|| self.clients.take_back(*call)).flatten() else {
                return true;
            };
            self.out.push_back(Action::ReadLocally(*call, query));
            false
        });
    }

    /// A linearizable query has ended. Returns its end for the host, if that has asked for it.
    pub(super) fn end_read(
        &mut self,
        call: Call,
        mut result: Result<AnyAnswer, Unanswered>,
    ) -> Option<Action> {
        if let Some((began, bound)) = self.reads.open.remove(&call).filter(|_| result.is_ok()) {
            self.reads.fresh_at = self.reads.fresh_at.max(Some(began));
            if matches!(bound, Bound::Index(index) if index > self.replica.applied()) {
                result = Err(Unanswered::Ahead(self.replica.applied()));
            }
        }
        let is_renewal = self.reads.renewal.take_if(|renewal| *renewal == call).is_some();
        (!is_renewal).then_some(Action::Answered(call, result))
    }
}

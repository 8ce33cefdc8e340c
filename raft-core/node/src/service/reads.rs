//! Reads that need not be linearizable. The state of this node answers one if it is known to be fresh enough; any other is linearizable.
//!
//! Only a linearizable read shows how old the state is: after its answer, the state has all that was acknowledged before it *began*. A
//! heartbeat would show nothing, since it may be late, or come from a deposed leader. And no two clocks are compared.

use alloc::collections::BTreeMap;

use raft_core::replica::Ticket;
use raft_core::replica::erased::AnyQuery;
use raft_core::{Boot, Instant, Span};

use super::clients::Request;
use super::{Bound, Call, Inspection, Served, Server, Service, Unanswered, View};

#[derive(Default)]
pub(super) struct Reads {
    /// The state includes every command that was acknowledged before this time. That holds only until the replica restarts, because it
    /// then replays its log from an older state.
    fresh_at: Option<(Boot, Instant)>,
    /// Those that have become linearizable, and when they began.
    open: BTreeMap<Call, (Instant, Bound)>,
    /// The one of them that only renews `fresh_at`, so that steady readers need not wait.
    renewal: Option<Call>,
}

impl Reads {
    pub(super) fn has_open(&self) -> bool {
        !self.open.is_empty()
    }

    pub(super) fn is_renewal(&self, call: Call) -> bool {
        self.renewal == Some(call)
    }

    pub(super) fn forget_freshness(&mut self) {
        self.fresh_at = None;
    }
}

impl Service {
    /// In this boot, the state includes every command that was acknowledged before this time. A host that drops an idle service passes the
    /// value to the next service, so that bounded reads still need no quorum.
    #[must_use]
    pub fn fresh_at(&self) -> Option<(Boot, Instant)> {
        self.reads.fresh_at
    }

    /// Takes over [`fresh_at`](Service::fresh_at) from an earlier service of the same replica.
    #[must_use]
    pub fn with_fresh_at(mut self, fresh_at: Option<(Boot, Instant)>) -> Service {
        self.reads.fresh_at = fresh_at;
        self
    }

    /// Answers a query from a state within a bound.
    pub(super) fn read(
        &mut self,
        now: Instant,
        call: Call,
        (query, bound): (AnyQuery, Bound),
        deadline: Instant,
        server: &mut dyn Server,
    ) {
        let view = server.view().ok().filter(|view| !view.is_damaged && !view.is_joining);
        let is_of_this_boot =
            |(boot, _): &(Boot, Instant)| view.as_ref().is_some_and(|view| view.raft.boot() == *boot);
        let age = self.reads.fresh_at.filter(is_of_this_boot).map(|(_, at)| now.since(at));
        let (is_fresh, is_ageing) = match (bound, view.map(|view| view.applied)) {
            (Bound::None, _) => (true, false),
            (_, None) => (false, false),
            (Bound::Age(most), Some(_)) => (age.is_some_and(|age| age < most), age >= Some(Span(most.0 / 2))),
            (Bound::Index(index), Some(applied)) => (index <= applied, false),
        };
        if !is_fresh {
            return self.confirm(now, call, (query, bound), deadline, server);
        }
        if is_ageing && self.reads.renewal.is_none() {
            let renewal = self.next_call();
            self.reads.renewal = Some(renewal);
            self.confirm(now, renewal, (query.clone(), bound), now.plus(self.patience), server);
        }
        self.out.push_back(Served::Inspect(call, Inspection::Read(query, bound)));
    }

    fn confirm(
        &mut self,
        now: Instant,
        call: Call,
        (query, bound): (AnyQuery, Bound),
        deadline: Instant,
        server: &mut dyn Server,
    ) {
        self.clients.begin(now, call, Request::Query(query), deadline, server);
        self.reads.open.insert(call, (now, bound));
    }

    /// A read whose index is applied by now needs no majority any more.
    pub(super) fn release_reads(&mut self, view: &View<'_>) {
        if view.is_damaged || view.is_joining || view.has_stopped {
            return;
        }
        self.reads.open.retain(|call, (_, bound)| {
            let is_covered = matches!(*bound, Bound::Index(index) if index <= view.applied);
            let Some(Request::Query(query)) = is_covered.then(|| self.clients.take_back(*call)).flatten()
            else {
                return true;
            };
            self.out.push_back(Served::Inspect(*call, Inspection::Read(query, *bound)));
            false
        });
    }

    /// The replica may have applied the index of a read after it answered the query of this ticket. That answer would lack the index,
    /// so the state is read again.
    pub(super) fn release_answered_read(&mut self, ticket: Ticket, server: &dyn Server) {
        if self.reads.has_open()
            && let Some(call) = self.clients.call_of(ticket)
            && let Some(&(_, Bound::Index(index))) = self.reads.open.get(&call)
            && let Ok(view) = server.view()
            && index <= view.applied
        {
            self.release_reads(&view);
        }
    }

    /// Notes the end of a read that has become linearizable. Returns what the host must do, unless the call was only a renewal.
    pub(super) fn end_read(&mut self, served: Served, server: &dyn Server) -> Option<Served> {
        let Served::Ended(call, mut result) = served else { return Some(served) };
        if let Some((began, bound)) = self.reads.open.remove(&call).filter(|_| result.is_ok())
            && let Ok(View { raft, applied, .. }) = server.view()
        {
            self.reads.fresh_at = self.reads.fresh_at.max(Some((raft.boot(), began)));
            if matches!(bound, Bound::Index(index) if index > applied) {
                result = Err(Unanswered::Ahead(applied));
            }
        }
        let is_renewal = self.reads.renewal.take_if(|renewal| *renewal == call).is_some();
        (!is_renewal).then_some(Served::Ended(call, result))
    }
}

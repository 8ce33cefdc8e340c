//! Each open request is in exactly the indexes that fit the event it waits for.

use super::{FORWARD_WINDOW, ForwardState, Ticket, Tickets, Waiting};
use crate::invariant::{Checked, check, is_ascending};

impl<Q> Tickets<Q> {
    /// All open requests, in order.
    pub(in crate::replica) fn iter(&self) -> impl Iterator<Item = (&Ticket, &Waiting<Q>)> {
        self.open.iter()
    }

    pub(in crate::replica) fn check_invariants(&self) -> Checked {
        check(self.open.len() <= self.open_max(), "the open requests are bounded")?;
        check(
            is_ascending(self.iter().map(|(ticket, _)| ticket.0).chain([self.issued + 1])),
            "the open requests have tickets that were issued, in order",
        )?;
        let (mut timers, mut places) = (0, 0);
        // Most requests have the same order in each index, which saves a search.
        let (mut by_log, mut by_timer) = (self.by_log.iter().peekable(), self.timers.iter().peekable());
        let (mut by_read, mut by_request) =
            (self.by_read.iter().peekable(), self.by_request.iter().peekable());
        for (key @ &ticket, waiting) in self.iter() {
            if let Some(at) = waiting.timer() {
                check(
                    by_timer.next_if_eq(&&(at, ticket)).is_some() || self.timers.contains(&(at, ticket)),
                    "the timer of each request runs",
                )?;
                timers += 1;
            }
            let (is_listed, count) = match waiting {
                Waiting::Held { .. } => (true, 0),
                Waiting::Logged(id) => {
                    (by_log.next_if_eq(&(id, key)).is_some() || self.by_log(*id) == Some(ticket), 1)
                }
                Waiting::Reading { read, .. } => {
                    (by_read.next_if_eq(&(read, key)).is_some() || self.by_read(*read) == Some(ticket), 1)
                }
                Waiting::Ready { index, .. } => (self.ready.contains(&(*index, ticket)), 1),
                Waiting::Forwarded(forwarded) => {
                    let request = &forwarded.request;
                    let is_listed = match forwarded.progress {
                        ForwardState::Queued => {
                            self.unanswered.contains(request) && self.sending.contains(request)
                        }
                        ForwardState::Sent => self.unanswered.contains(request),
                        ForwardState::Accepted(id) => self.accepted.contains(&(id.index, ticket)),
                    };
                    let is_next = by_request.next_if_eq(&(request, key)).is_some();
                    (is_listed && (is_next || self.by_request.get(request) == Some(&ticket)), 2)
                }
            };
            check(is_listed, "the event that a request waits for finds it")?;
            places += count;
        }
        let of_forwards = self.by_request.len() + self.unanswered.len() + self.accepted.len();
        let listed = self.by_log.len() + self.by_read.len() + self.ready.len() + of_forwards;
        check(listed == places && self.timers.len() == timers, "a request that has ended is in no index")?;
        check(
            self.sending.iter().all(|request| self.unanswered.contains(request)),
            "only a forward without an answer is sent",
        )?;
        let is_known = |oldest: &u64| *oldest <= self.requests && self.requests - oldest < FORWARD_WINDOW;
        check(
            self.unanswered.first().is_none_or(is_known),
            "each forward without an answer is in its leader's window",
        )
    }
}

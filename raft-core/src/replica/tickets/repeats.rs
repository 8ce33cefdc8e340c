//! Repeats of forwards while the leader answers none. A whole burst would only fill the path again, so a few go out, and the others follow
//! the first answer.

use serde::{Deserialize, Serialize};

use super::{Ticket, Tickets, Waiting};
use crate::types::{Instant, Span};

/// In each `forward_retry`, repeats go out until they have so many bytes.
const BYTES_MAX: u64 = 8 << 10;
/// A shorter command counts as so long.
const BYTES_LEAST: u64 = 512;

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct Repeats {
    /// When a forward was last answered.
    answered: Instant,
    /// So many bytes were due since then.
    due: (u64, Instant),
    /// A repeat was left out since the last answer.
    is_owed: bool,
}

impl<Q> Tickets<Q> {
    /// The wait for the answer to a forward is over.
    pub(in crate::replica) fn retry(&mut self, ticket: Ticket, now: Instant, retry: Span) {
        let Some(Waiting::Forwarded(forwarded)) = self.get(ticket) else { return };
        let (request, bytes) = (forwarded.request, BYTES_LEAST.max(forwarded.command.len() as u64));
        let is_probe = now.since(self.repeats.answered).0 / 2 >= retry.0 && !self.sending.contains(&request);
        self.send_again(ticket, now, retry);
        if !is_probe {
            return;
        }
        let (before, since) =
            Some(self.repeats.due).filter(|(_, since)| now.since(*since) < retry).unwrap_or((0, now));
        self.repeats.due = (before + bytes, since);
        if before >= BYTES_MAX {
            self.repeats.is_owed |= self.sending.remove(&request);
        }
    }

    /// The leader answers some forward.
    pub(in crate::replica) fn note_answer(&mut self, now: Instant) {
        self.repeats.answered = now;
        if core::mem::take(&mut self.repeats.is_owed) {
            self.sending.extend(&self.unanswered);
        }
    }
}

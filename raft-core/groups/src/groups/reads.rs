//! A leader whose read hangs may be unable to send what a majority lacks, or to apply its own log, while its heartbeats keep the others from
//! electing one that can. It then takes no message until a read ends. So it loses its office, and wins no election.
//!
//! This happens when commands and a disk read have both waited for four election timeouts. The wait doubles each time,
//! up to 1,024 election timeouts, until the node restarts.

use core::mem;

use raft_core::{Index, Instant, Raft, Span};

/// A leader waits so many election timeouts without applying an entry. That doubles whenever the read was only slow.
const PATIENCE_TIMEOUTS: u64 = 4;
const DOUBLINGS_MAX: u8 = 8;

/// The reads of one replica.
#[derive(Default)]
pub(super) struct Reads {
    under_way: u32,
    doublings: u8,
    is_hung: bool,
    /// A forwarded command has come since the last review. The reads may be why it never enters the log.
    has_command: bool,
    /// Since when no read has ended, and commands have waited at this leader after this applied index. The commit index would not do: a
    /// leader that cannot apply refuses commands, but still commits the entries that open and close sessions.
    waiting: Option<(Instant, Index)>,
}

impl Reads {
    pub(super) fn note_begun(&mut self) {
        self.under_way += 1;
    }

    pub(super) fn is_idle(&self) -> bool {
        self.under_way == 0
    }

    pub(super) fn note_command(&mut self) {
        self.has_command = self.under_way > 0;
    }

    pub(super) fn note_ended(&mut self) {
        (self.under_way, self.waiting, self.has_command) = (self.under_way - 1, None, false);
        self.doublings = (self.doublings + u8::from(mem::take(&mut self.is_hung))).min(DOUBLINGS_MAX);
    }

    /// Returns whether the replica must take no message.
    #[inline]
    pub(super) fn review(&mut self, now: Instant, timeout: Span, raft: &Raft, applied: Index) -> bool {
        if self.under_way > 0 {
            let status = raft.status();
            let waits = mem::take(&mut self.has_command) || status.commit < status.last.index;
            let known = self.waiting.filter(|(_, index)| *index == applied);
            self.waiting = known.or(waits.then_some((now, applied))).filter(|_| raft.is_leader());
            let since = self.waiting.map_or(now, |(since, _)| since);
            self.is_hung |=
                now.since(since).0 >= timeout.0.saturating_mul(PATIENCE_TIMEOUTS << self.doublings);
        }
        self.is_hung
    }
}

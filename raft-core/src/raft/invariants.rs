//! Rules that hold after every event. A check takes time linear in the log: tests, fuzzers and the simulator make
//! it, production does not.

use alloc::format;
use alloc::string::String;

use super::Raft;
use super::output::Output;
use super::role::Role;
use crate::entry::Entry;
use crate::types::Span;

impl Raft {
    /// Checks everything that must hold between two calls.
    ///
    /// # Errors
    /// The broken rule, in words: a defect of this crate.
    #[doc(hidden)]
    pub fn check_invariants(&self) -> Result<(), String> {
        let last = self.node.log.last();
        let (base, snapshot) = (self.node.log.base().index, self.snapshot_last().index);
        let (applied, handed_out) = (self.node.applying.applied, self.node.applying.handed_out);
        if base > snapshot || (snapshot > applied && !self.node.applying.is_replaced()) {
            return Err(format!("base {base} <= snapshot {snapshot} <= applied {applied} does not hold"));
        }
        let marks = [applied, handed_out, self.node.commit, last.index];
        if !marks.is_sorted() {
            return Err(format!("applied <= handed out <= commit <= last does not hold: {marks:?}"));
        }
        if self.node.durability.log_durable() > last.index {
            return Err(format!(
                "durable through {}, beyond the last entry {last}",
                self.node.durability.log_durable()
            ));
        }
        if handed_out > self.node.durability.log_durable() {
            return Err(format!("handed out through {handed_out} before it is durable"));
        }
        if last.term > self.node.hard_state.term {
            return Err(format!(
                "the last entry {last} is of a later term than {}",
                self.node.hard_state.term
            ));
        }
        if self.node.log.cached_from() > last.index.next() || self.node.log.cached_from() <= base {
            return Err(format!(
                "entries in memory from {}, in a log {base}..{last}",
                self.node.log.cached_from()
            ));
        }
        let mut previous: Option<crate::types::LogId> = None;
        for entry in self.node.log.iter() {
            if previous.is_some_and(|p| p.index.next() != entry.index || p.term > entry.term) {
                return Err(format!("the log is broken at {}", entry.id()));
            }
            if self.node.log.term_at(entry.index) != Some(entry.term) {
                return Err(format!("the starts of terms do not agree with the entry {}", entry.id()));
            }
            previous = Some(entry.id());
        }
        let is_in_memory =
            |entry: &&Entry| entry.index >= self.node.log.cached_from() && self.node.log.holds(entry.id());
        if let Some(entry) = self.node.log.recent().flatten().find(|entry| !is_in_memory(entry)) {
            return Err(format!("{} is at hand, and not in memory", entry.id()));
        }
        if self.node.loads.has_twice() {
            return Err("two requests to read back for the same purpose".into());
        }
        self.check_role()
    }

    /// Checks that polling has missed no output: polls every kind of output again, on a copy. An idle node also runs the last tick
    /// that it would skip. To be called after the node was polled until no action was left.
    ///
    /// # Errors
    /// The action that was missed: a defect of this crate.
    #[doc(hidden)]
    pub fn check_silence(&self) -> Result<(), String> {
        let mut asked_again = self.clone();
        asked_again.node.next_output = Output::Message;
        if let Some(action) = asked_again.poll_action() {
            return Err(format!("an output was passed over: {action:?}"));
        }
        let Some(idle) = self.node.idle_until.since(self.node.now).0.checked_sub(1) else { return Ok(()) };
        let (mut skipped, last) = (self.clone(), self.node.reading.plus(Span(idle)));
        skipped.tick(last);
        asked_again.run_timers(last);
        // No tick changes an entry, and the log may have many megabytes.
        let state = |mut raft: Raft| {
            let (cached_from, log) = (raft.node.log.cached_from(), &mut raft.node.log);
            log.evict(log.last().index, 0);
            (cached_from, postcard::to_allocvec(&raft))
        };
        match asked_again.poll_action() {
            Some(action) => Err(format!("an idle node skips a tick that causes {action:?}")),
            None if state(skipped) == state(asked_again) => Ok(()),
            None => Err("an idle node skips a tick that changes it".into()),
        }
    }

    fn check_role(&self) -> Result<(), String> {
        let last = self.node.log.last();
        match &self.role {
            Role::Leader(leader) => {
                for (member, peer) in &leader.peers {
                    if peer.matched >= peer.next || peer.next > last.index.next() {
                        return Err(format!(
                            "{member}: match {} < next {} <= last + 1 = {} does not hold",
                            peer.matched,
                            peer.next,
                            last.index.next()
                        ));
                    }
                }
                let own = self.node.log.term_at(leader.term_start);
                if leader.term_start > self.node.log.base().index && own != Some(self.node.hard_state.term) {
                    return Err(format!("the leader has no entry of its own at {}", leader.term_start));
                }
                Ok(())
            }
            Role::Follower(follower) => {
                if follower.confirmed > last.index.max(self.node.commit) {
                    return Err(format!("confirmed {} beyond the last entry {last}", follower.confirmed));
                }
                if let Some(first) = follower.reordered.first().filter(|first| first.index <= last.index) {
                    return Err(format!(
                        "{first} waits in the reorder buffer, and the log reaches to {last}"
                    ));
                }
                Ok(())
            }
            Role::PreCandidate(_) | Role::Candidate(_) => {
                if self.node.hard_state.abstaining {
                    return Err("an abstaining node campaigns".into());
                }
                Ok(())
            }
        }
    }
}

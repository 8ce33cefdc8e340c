//! The feeds and the stale backups that wait until the replica has applied an entry.

use alloc::collections::{BTreeMap, VecDeque};
use core::mem;

use raft_core::{Index, Instant, Refused};

use super::{Answer, Call, Inspection, Served, Server, Unanswered, View};
use crate::feed::{Fed, Page, Unfed};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Feed,
    /// Its index is 0 until the replica has been asked what it knows to be committed.
    Backup,
    /// A backup that waits until those entries are applied. That may take any time, so its deadline does not count.
    Replay,
}

#[derive(Default)]
pub(super) struct Waits {
    /// By the awaited index, each with its deadline. If the first one must wait, so must all others.
    waiting: BTreeMap<(Index, Call), (Purpose, Instant)>,
    /// When the calls are next checked for a deadline that has passed, or a caller that has gone.
    sweep_at: Option<Instant>,
    /// With this many calls, they are checked at once. Otherwise dropped feeds would pile up while nothing is written.
    sweep_from: usize,
}

impl Waits {
    pub(super) fn insert(&mut self, index: Index, call: Call, purpose: Purpose, deadline: Instant) {
        self.waiting.insert((index, call), (purpose, deadline));
        let at = if self.waiting.len() > self.sweep_from { Instant(0) } else { deadline };
        self.sweep_at = Some(self.sweep_at.map_or(at, |earlier| earlier.min(at)));
    }

    /// A restarted replica may have lost entries, or the knowledge that they are committed, so the deadline of each waiting backup
    /// counts again. The backup keeps its index: it fails rather than omit an entry that was known to be committed.
    pub(super) fn restart_backups(&mut self) {
        for ((index, call), (purpose, deadline)) in mem::take(&mut self.waiting) {
            let purpose = if purpose == Purpose::Replay { Purpose::Backup } else { purpose };
            self.insert(index, call, purpose, deadline);
        }
    }

    pub(super) fn sweep_soon(&mut self) {
        self.sweep_at = Some(Instant(0));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) fn next_tick(&self) -> Option<Instant> {
        self.sweep_at.filter(|at| !self.is_empty() && *at < Instant(u64::MAX))
    }

    pub(super) fn tick(
        &mut self,
        now: Instant,
        is_awaited: &dyn Fn(Call) -> bool,
        out: &mut VecDeque<Served>,
    ) {
        if self.next_tick().is_none_or(|at| now < at) {
            return;
        }
        self.waiting.retain(|&(index, call), &mut (purpose, deadline)| {
            let goes_on = (now < deadline || purpose == Purpose::Replay) && is_awaited(call);
            match purpose {
                _ if goes_on => {}
                Purpose::Feed => out.push_back(Served::Ended(call, Ok(Answer::Page(Page::empty(index))))),
                Purpose::Backup | Purpose::Replay => {
                    out.push_back(Served::Ended(call, Err(Unanswered::NoState)))
                }
            }
            goes_on
        });
        let timed = self.waiting.values().filter(|(purpose, _)| *purpose != Purpose::Replay);
        self.sweep_at = timed.map(|(_, deadline)| *deadline).min();
        self.sweep_from = 2 * self.waiting.len();
    }

    /// Ends the first call, if the replica has what it waits for.
    pub(super) fn poll(&mut self, server: &dyn Server) -> Option<Served> {
        let (&(index, call), &(purpose, deadline)) = self.waiting.first_key_value()?;
        let served = match (server.view(), purpose) {
            (Err(Refused::Stopped), _) => Served::Ended(call, Err(Unanswered::Refused(Refused::Stopped))),
            (Err(_), _) => return None,
            (Ok(view), Purpose::Feed) => page(&view, call, index)?,
            // Its log was cut, so its state may lack any number of commands that it had acknowledged.
            (Ok(view), Purpose::Backup | Purpose::Replay) if view.raft.standing().abstaining => {
                Served::Ended(call, Err(Unanswered::NoState))
            }
            (Ok(view), Purpose::Backup) if index == Index(0) => {
                // A replica that has just started has not read its snapshot and its log yet, and that may take any time. One that knows
                // of no committed entry has only its empty state, which is no backup.
                let standing = view.raft.standing();
                let known = standing.commit.min(standing.durable);
                let purpose = if known > Index(0) { Purpose::Replay } else { purpose };
                self.waiting.pop_first();
                self.waiting.insert((known.max(Index(1)), call), (purpose, deadline));
                return self.poll(server);
            }
            (Ok(view), Purpose::Backup | Purpose::Replay) if view.applied < index => {
                // A replica that is damaged, or does not know that the index is committed, needs a leader. There may never be one.
                let needs_leader = view.is_damaged || view.raft.standing().commit < index;
                let next = if needs_leader { Purpose::Backup } else { Purpose::Replay };
                if next != purpose {
                    self.insert(index, call, next, deadline);
                }
                return None;
            }
            (Ok(_), Purpose::Backup | Purpose::Replay) => Served::Inspect(call, Inspection::Backup),
        };
        self.waiting.pop_first();
        Some(served)
    }
}

/// None while the replica may still apply an entry from this index on.
fn page(view: &View<'_>, call: Call, from: Index) -> Option<Served> {
    let applies = || view.applied < view.raft.standing().commit && !view.is_damaged;
    let page = match Fed::of(view, from) {
        Some(Fed::Now(page)) => page,
        Some(Fed::Load(plan)) => return Some(Served::Load(call, plan)),
        None if view.is_removed && !applies() => Err(Unfed::Removed),
        None => return None,
    };
    Some(Served::Ended(call, page.map(Answer::Page).map_err(Unanswered::Unfed)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_feeds_do_not_pile_up_behind_one_that_waits() {
        let (mut waits, mut out) = (Waits::default(), VecDeque::new());
        for number in 0..1_000 {
            waits.insert(Index(5), Call(number), Purpose::Feed, Instant(u64::MAX));
            waits.tick(Instant(1), &|call| call == Call(0), &mut out);
            assert!(waits.waiting.len() <= 2);
        }
        assert!(waits.waiting.contains_key(&(Index(5), Call(0))));
        assert_eq!(waits.waiting.len() + out.len(), 1_000, "the host learns of each call that has ended");
    }
}

//! The feeds and the stale backups that wait until the replica has applied an entry.

use alloc::collections::{BTreeMap, VecDeque};

use raft_core::{Index, Instant, Refused, Span};

use super::{Answer, Call, Inspection, Served, Server, Unanswered, View};
use crate::feed::{Fed, Page, Unfed};

/// A backup outlasts its deadline while its replica replays the log, which may take any time. The deadline then moves by this much,
/// because a restart or damage can end the replay.
const EXTENSION: Span = Span::from_millis(1_000);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Feed,
    /// Its index is 0 until the replica has been asked what it knows to be committed. The index then stays, even if a restart lowers
    /// the commit index: the backup fails rather than omit a committed entry.
    Backup,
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
        can_replay: &dyn Fn(Index) -> bool,
        out: &mut VecDeque<Served>,
    ) {
        if self.next_tick().is_none_or(|at| now < at) {
            return;
        }
        self.waiting.retain(|&(index, call), (purpose, deadline)| {
            if *deadline <= now && *purpose == Purpose::Backup && can_replay(index.max(Index(1))) {
                *deadline = now.plus(EXTENSION);
            }
            let goes_on = now < *deadline && is_awaited(call);
            match purpose {
                _ if goes_on => {}
                Purpose::Feed => out.push_back(Served::Ended(call, Ok(Answer::Page(Page::empty(index))))),
                Purpose::Backup => out.push_back(Served::Ended(call, Err(Unanswered::NoState))),
            }
            goes_on
        });
        self.sweep_at = self.waiting.values().map(|(_, deadline)| *deadline).min();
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
            (Ok(view), Purpose::Backup) if view.raft.status().abstaining => {
                Served::Ended(call, Err(Unanswered::NoState))
            }
            (Ok(view), Purpose::Backup) if index == Index(0) => {
                // A replica that has just started has not read its snapshot and its log yet, and that may take any time. One that knows
                // of no committed entry has only its empty state, which is no backup.
                self.waiting.pop_first();
                self.waiting.insert((replayable(&view).max(Index(1)), call), (purpose, deadline));
                return self.poll(server);
            }
            (Ok(view), Purpose::Backup) if view.applied < index => return None,
            (Ok(_), Purpose::Backup) => Served::Inspect(call, Inspection::Backup),
        };
        self.waiting.pop_first();
        Some(served)
    }
}

/// Whether the replica can apply the entry at this index without a leader, and without waiting for a write to its disk.
pub(super) fn can_replay(server: &dyn Server, index: Index) -> bool {
    server.view().is_ok_and(|view| !view.is_damaged && index <= replayable(&view))
}

/// The last entry that the replica has on its disk and knows to be committed.
fn replayable(view: &View<'_>) -> Index {
    let status = view.raft.status();
    status.commit.min(status.durable)
}

/// None while the replica may still apply an entry from this index on.
fn page(view: &View<'_>, call: Call, from: Index) -> Option<Served> {
    let applies = || view.applied < view.raft.status().commit && !view.is_damaged;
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
            waits.tick(Instant(1), &|call| call == Call(0), &|_| false, &mut out);
            assert!(waits.waiting.len() <= 2);
        }
        assert!(waits.waiting.contains_key(&(Index(5), Call(0))));
        assert_eq!(waits.waiting.len() + out.len(), 1_000, "the host learns of each call that has ended");
    }
}

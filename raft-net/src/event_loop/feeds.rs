//! The feeds that wait for an entry. A round of the event loop looks only at those that it can serve.

use std::collections::BTreeMap;

use raft_core::Index;

use crate::disk::PageReply;

#[derive(Default)]
pub(super) struct Feeds {
    /// By their first index, and the number of their request.
    waiting: BTreeMap<(Index, u64), PageReply>,
    requests: u64,
    /// With so many, those without a reader are dropped.
    sweep_at: usize,
}

impl Feeds {
    pub(super) fn push(&mut self, from: Index, reply: PageReply) {
        if self.waiting.len() >= self.sweep_at {
            self.waiting.retain(|_, reply| !reply.is_closed());
            self.sweep_at = 2 * self.waiting.len();
        }
        self.requests += 1;
        self.waiting.insert((from, self.requests), reply);
    }

    /// The feed with the lowest index, if `page` has something for it. Otherwise no feed can go on.
    pub(super) fn pop<T>(&mut self, page: impl FnOnce(Index) -> Option<T>) -> Option<(T, PageReply)> {
        loop {
            let first = self.waiting.first_entry()?;
            if !first.get().is_closed() {
                return Some((page(first.key().0)?, first.remove()));
            }
            first.remove();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot::{self, Receiver};

    use super::*;

    fn wait(feeds: &mut Feeds, from: u64) -> Receiver<Result<raft_node::Page, raft_node::Unfed>> {
        let (reply, reader) = oneshot::channel();
        feeds.push(Index(from), reply);
        reader
    }

    #[test]
    fn a_round_stops_at_the_first_feed_that_must_wait() {
        let (mut feeds, mut asked) = (Feeds::default(), Vec::new());
        let _readers = [9, 3, 8, 3, 2].map(|from| wait(&mut feeds, from));
        drop(wait(&mut feeds, 1));
        let mut page = |Index(from)| {
            asked.push(from);
            (from <= 5).then_some(())
        };
        while feeds.pop(&mut page).is_some() {}
        assert_eq!((asked, feeds.waiting.len()), (vec![2, 3, 3, 8], 2));
    }

    #[test]
    fn dropped_feeds_do_not_pile_up_behind_one_that_waits() {
        let mut feeds = Feeds::default();
        let _reader = wait(&mut feeds, 5);
        (0..1_000).for_each(|_| drop(wait(&mut feeds, 6)));
        assert_eq!(feeds.waiting.len(), 2);
    }
}

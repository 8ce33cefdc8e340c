//! The newest entries of the log, in memory.

use alloc::vec::Vec;
use core::{fmt, slice};

use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::entry::{Entries, Entry};
use crate::short_queue::ShortQueue;

/// With one command in flight, a leader has that command, and one or two that its slowest follower has not acknowledged.
const INLINE: usize = 3;
/// Fewer entries are kept one by one: a block of their own would cost more than their clones.
const RUN_ENTRIES_MIN: usize = 4;
/// A run stays in memory until its last entry is evicted. So this much may be there beyond the limit of the cache.
const RUN_BYTES_MAX: u64 = 512 << 10;

/// Consecutive entries, by their position from 0 on. Each has a sum: its size and that of all entries before it, counted from any beginning.
///
/// Many entries that come together stay in the block that messages and writes share. A clone of each would count a reference to its command, and
/// the first one would allocate the counter.
#[derive(Clone, Default)]
pub(super) struct Cache {
    parts: ShortQueue<Part, INLINE>,
    sums: ShortQueue<u64, INLINE>,
}

#[derive(Clone)]
enum Part {
    One(Entry),
    /// Never empty.
    Run(Entries),
}

impl Part {
    #[inline]
    fn entries(&self) -> &[Entry] {
        match self {
            Part::One(entry) => slice::from_ref(entry),
            Part::Run(run) => run,
        }
    }

    #[inline]
    fn first_index(&self) -> u64 {
        self.entries()[0].index.0
    }
}

fn is_worth_a_run(count: usize, bytes: u64) -> bool {
    count >= RUN_ENTRIES_MIN && bytes <= RUN_BYTES_MAX
}

impl Cache {
    #[inline]
    pub(super) fn len(&self) -> usize {
        self.sums.len()
    }

    #[inline]
    pub(super) fn sums(&self) -> &ShortQueue<u64, INLINE> {
        &self.sums
    }

    #[inline(always)]
    pub(super) fn push(&mut self, entry: Entry, sum: u64) {
        self.sums.push_back(sum);
        self.parts.push_back(Part::One(entry));
    }

    /// Adds entries after one with the sum `before`.
    pub(super) fn extend(&mut self, run: &Entries, before: u64) {
        let mut sum = before;
        self.sums.extend(run.iter().map(|entry| {
            sum += entry.size();
            sum
        }));
        if is_worth_a_run(run.len(), sum - before) {
            self.parts.push_back(Part::Run(run.clone()));
        } else {
            self.push_clones(run);
        }
    }

    fn push_clones(&mut self, entries: &[Entry]) {
        entries.iter().for_each(|entry| self.parts.push_back(Part::One(entry.clone())));
    }

    /// The part with the entry at a position, and its place in that part.
    #[inline]
    fn locate(&self, position: usize) -> (usize, usize) {
        if self.parts.len() == self.len() { (position.min(self.len()), 0) } else { self.search(position) }
    }

    fn search(&self, position: usize) -> (usize, usize) {
        if position >= self.len() {
            return (self.parts.len(), 0);
        }
        let index = self.parts[0].first_index() + position as u64;
        // Each later entry is at most one part, and most calls are for the newest entries.
        let (mut low, mut high) = (self.parts.len().saturating_sub(self.len() - position), self.parts.len());
        while high - low > 1 {
            let middle = low.midpoint(high);
            if self.parts[middle].first_index() <= index { low = middle } else { high = middle }
        }
        (low, (index - self.parts[low].first_index()) as usize)
    }

    #[inline]
    pub(super) fn entry(&self, position: usize) -> &Entry {
        let (part, place) = self.locate(position);
        &self.parts[part].entries()[place]
    }

    /// `count` entries from a position on.
    #[inline]
    pub(super) fn range(
        &self,
        position: usize,
        count: usize,
    ) -> impl ExactSizeIterator<Item = &Entry> + Clone {
        let (mut part, place) = self.locate(position);
        let mut rest = self.parts.get(part).map_or(&[][..], |first| &first.entries()[place..]);
        // With a range, the iterator knows its length, and a block is collected in one allocation.
        (0..count).map(move |_| {
            if rest.is_empty() {
                part += 1;
                rest = self.parts[part].entries();
            }
            rest.split_off_first().expect("no part is empty")
        })
    }

    pub(super) fn iter_from(&self, position: usize) -> impl Iterator<Item = &Entry> {
        self.range(position, self.len().saturating_sub(position))
    }

    /// The newest entry, if finding it reads no allocation.
    #[cfg(feature = "groups")]
    #[inline]
    pub(super) fn newest(&self) -> Option<&Entry> {
        match (self.parts.heap_capacity() == 0).then(|| self.parts.back())?? {
            Part::One(entry) => Some(entry),
            Part::Run(_) => None,
        }
    }

    /// `count` entries from a position on, which have so many bytes, in one block.
    pub(super) fn run(&mut self, position: usize, count: usize, bytes: u64) -> Entries {
        let (part, place) = self.locate(position);
        if let Part::Run(run) = &self.parts[part]
            && place + count <= run.len()
        {
            return run.part(place, count);
        }
        let is_rest = position + count == self.len() && is_worth_a_run(count, bytes);
        if !is_rest || !(part..self.parts.len()).all(|at| matches!(self.parts[at], Part::One(_))) {
            return self.range(position, count).cloned().collect();
        }
        let run: Entries = self.parts.on_heap(|parts| {
            let mut moved = parts.drain(part..);
            let next = |_| match moved.next() {
                Some(Part::One(entry)) => entry,
                Some(Part::Run(_)) | None => unreachable!("there is a part for each of these entries"),
            };
            (0..count).map(next).collect()
        });
        self.parts.push_back(Part::Run(run.clone()));
        run
    }

    #[inline]
    pub(super) fn drop_oldest(&mut self, count: usize) {
        let (part, place) = self.locate(count);
        self.parts.drop_front(part);
        self.sums.drop_front(count);
        if place > 0
            && let Some(Part::Run(run)) = self.parts.front_mut()
        {
            *run = run.part(place, run.len() - place);
        }
    }

    /// Keeps the oldest `count` entries.
    pub(super) fn truncate(&mut self, count: usize) {
        let (part, place) = self.locate(count);
        let cut = self.parts.on_heap(|parts| parts.drain(part..).next());
        self.sums.on_heap(|sums| sums.truncate(count));
        if let Some(cut) = cut {
            self.push_clones(&cut.entries()[..place]);
        }
    }

    /// Frees spare capacity, and the evicted entries of the oldest run.
    pub(super) fn shrink_to_fit(&mut self) {
        if let Some(Part::Run(run)) = self.parts.front_mut() {
            run.shrink_to_fit();
        }
        // Without any room, each command after a pause would move all entries to a larger block.
        if self.parts.heap_capacity() > 2 * self.parts.len() {
            self.parts.shrink_to_fit();
        }
        if self.sums.heap_capacity() > 2 * self.sums.len() {
            self.sums.shrink_to_fit();
        }
    }

    /// All entries with their sums.
    pub(super) fn iter(&self) -> impl Iterator<Item = (&Entry, u64)> {
        self.iter_from(0).zip(self.sums.iter().copied())
    }
}

impl FromIterator<(Entry, u64)> for Cache {
    fn from_iter<I: IntoIterator<Item = (Entry, u64)>>(entries: I) -> Cache {
        let (parts, sums) = entries.into_iter().map(|(entry, sum)| (Part::One(entry), sum)).unzip();
        Cache { parts, sums }
    }
}

/// Neither this nor an image shows the parts, which decide nothing.
impl fmt::Debug for Cache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Serialize for Cache {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut list = serializer.serialize_seq(Some(self.len()))?;
        self.iter().try_for_each(|item| list.serialize_element(&item))?;
        list.end()
    }
}

impl<'de> Deserialize<'de> for Cache {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Cache, D::Error> {
        Vec::<(Entry, u64)>::deserialize(deserializer).map(Cache::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::entry::{Payload, entries_size};
    use crate::types::{Index, Term};

    fn entry(index: u64, command: Bytes) -> Entry {
        Entry { term: Term(1), index: Index(index), payload: Payload::Command(command) }
    }

    proptest! {
        #[test]
        fn it_behaves_as_a_plain_list(steps in vec((0..8u8, 0..12usize, 0..100usize), 0..60)) {
            let (mut cache, mut list) = (Cache::default(), Vec::<(Entry, u64)>::new());
            for (step, (kind, count, position)) in steps.into_iter().enumerate() {
                let position = position % (list.len() + 1);
                let (last, before) = list.last().map_or((7, 99), |(entry, sum)| (entry.index.0, *sum));
                match kind {
                    0..=2 => {
                        let run: Entries = (1..=count as u64).map(|n| entry(last + n, [1].repeat(step).into())).collect();
                        let new = (0..count).map(|n| (run[n].clone(), before + entries_size(&run[..=n])));
                        list.extend(new.clone());
                        if kind == 0 { cache.extend(&run, before) } else { new.for_each(|(entry, sum)| cache.push(entry, sum)) }
                    }
                    3 | 4 => {
                        let from = if kind == 3 { position } else { list.len().saturating_sub(count) };
                        let wanted: Entries = list[from..].iter().take(count).map(|(entry, _)| entry.clone()).collect();
                        if !wanted.is_empty() {
                            prop_assert_eq!(cache.run(from, wanted.len(), entries_size(&wanted)), wanted);
                        }
                    }
                    5 => cache.drop_oldest(list.drain(..count.min(position)).count()),
                    6 => {
                        list.truncate(position);
                        cache.truncate(position);
                    }
                    _ => cache.shrink_to_fit(),
                }
                prop_assert!(cache.iter_from(position).eq(list.iter().skip(position).map(|(entry, _)| entry)));
                prop_assert!(list.iter().enumerate().all(|(position, (entry, _))| cache.entry(position) == entry));
                prop_assert_eq!(postcard::to_allocvec(&cache), postcard::to_allocvec(&list));
            }
        }
    }

    /// A cache that has handed out its eight entries, and their commands.
    fn shared(length: usize) -> (Cache, Vec<Bytes>) {
        let commands: Vec<Bytes> = (0..8).map(|_| [1].repeat(length).into()).collect();
        let mut cache: Cache =
            (1..).zip(&commands).map(|(n, command)| (entry(n, command.clone()), n)).collect();
        cache.run(0, 8, 8 * length as u64);
        (cache, commands)
    }

    #[test]
    fn only_a_short_run_keeps_evicted_commands_and_only_until_a_pause() {
        for (length, is_freed) in [(100, false), (100_000, true)] {
            let (mut cache, commands) = shared(length);
            cache.drop_oldest(1);
            assert_eq!(commands[0].is_unique(), is_freed);
            cache.shrink_to_fit();
            assert!(commands[0].is_unique());
        }
    }

    #[test]
    fn truncated_commands_are_freed() {
        let (mut cache, commands) = shared(100);
        cache.truncate(7);
        assert!(commands[7].is_unique() && !commands[6].is_unique());
    }
}

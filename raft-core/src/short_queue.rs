//! A queue that keeps its first few items inside itself.

use alloc::boxed::Box;
use alloc::collections::{VecDeque, vec_deque};
use core::fmt;
use core::ops::Index;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// First in, first out. Up to `N` items need no allocation.
///
/// A group with one command in flight has one or two items in each of its queues. With thousands of groups, an allocation for each
/// queue would cost a cache miss at each use.
#[derive(Clone)]
#[repr(C)] // Asking whether it is empty reads only its beginning.
pub(crate) struct ShortQueue<T, const N: usize> {
    len: usize,
    /// All items, once there have been more than `N`.
    #[allow(clippy::box_collection, reason = "the box keeps a short queue small")]
    spilled: Option<Box<VecDeque<T>>>,
    /// Invariant: without `spilled`, exactly the first `len` places are filled. Otherwise none is.
    inline: [Option<T>; N],
}

impl<T, const N: usize> ShortQueue<T, N> {
    /// A queue on the heap that has not outgrown this capacity moves back when it has become short. A larger one has seen a burst, and
    /// keeps its room for the next one.
    const FIRST_CAPACITY: usize = 2 * N + 2;

    pub(crate) const fn new() -> ShortQueue<T, N> {
        ShortQueue { len: 0, spilled: None, inline: [const { None }; N] }
    }

    #[inline]
    pub(crate) fn with_capacity(capacity: usize) -> ShortQueue<T, N> {
        let spilled = (capacity > N).then(|| Box::new(VecDeque::with_capacity(capacity)));
        ShortQueue { spilled, ..ShortQueue::new() }
    }

    #[inline(always)]
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    #[inline(always)]
    pub(crate) fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The number of items that fit into its allocation, which is zero if it has none.
    #[inline]
    pub(crate) fn heap_capacity(&self) -> usize {
        self.spilled.as_ref().map_or(0, |items| items.capacity())
    }

    #[inline(always)]
    pub(crate) fn get(&self, position: usize) -> Option<&T> {
        match &self.spilled {
            None => self.inline.get(position)?.as_ref(),
            Some(items) => items.get(position),
        }
    }

    #[inline(always)]
    pub(crate) fn front(&self) -> Option<&T> {
        self.get(0)
    }

    #[inline(always)]
    pub(crate) fn front_mut(&mut self) -> Option<&mut T> {
        match &mut self.spilled {
            None => self.inline[0].as_mut(),
            Some(items) => items.front_mut(),
        }
    }

    #[inline(always)]
    pub(crate) fn back(&self) -> Option<&T> {
        self.get(self.len.wrapping_sub(1))
    }

    #[inline(always)]
    pub(crate) fn push_back(&mut self, item: T) {
        match (&mut self.spilled, self.inline.get_mut(self.len)) {
            (None, Some(place)) => fill(place, Some(item)),
            (None, None) => self.spill().push_back(item),
            (Some(items), _) => items.push_back(item),
        }
        self.len += 1;
    }

    #[inline(always)]
    pub(crate) fn pop_front(&mut self) -> Option<T> {
        self.len = self.len.checked_sub(1)?;
        if let Some(items) = &mut self.spilled {
            let first = items.pop_front();
            self.return_if_short();
            return first;
        }
        let first = self.inline[0].take();
        for at in 1..N {
            if at <= self.len {
                let next = self.inline[at].take();
                fill(&mut self.inline[at - 1], next);
            }
        }
        first
    }

    /// Removes the oldest `count` items.
    #[inline(always)]
    pub(crate) fn drop_front(&mut self, count: usize) {
        if count == 1 {
            self.pop_front();
        } else {
            self.drop_several(count);
        }
    }

    fn drop_several(&mut self, count: usize) {
        if self.spilled.is_some() {
            self.on_heap(|items| _ = items.drain(..count));
            self.return_if_short();
        } else {
            (0..count).for_each(|_| _ = self.pop_front());
        }
    }

    /// Moves the items to the heap, for an operation that is rare or concerns many of them.
    #[inline(never)]
    pub(crate) fn on_heap<R>(&mut self, change: impl FnOnce(&mut VecDeque<T>) -> R) -> R {
        let items = self.spill();
        let result = change(items);
        self.len = items.len();
        result
    }

    #[inline(never)]
    fn spill(&mut self) -> &mut VecDeque<T> {
        self.spilled.get_or_insert_with(|| {
            let mut items = VecDeque::with_capacity(Self::FIRST_CAPACITY);
            items.extend(self.inline.iter_mut().map_while(Option::take));
            Box::new(items)
        })
    }

    #[inline(always)]
    fn return_if_short(&mut self) {
        if self.len < N && self.heap_capacity() <= Self::FIRST_CAPACITY {
            self.shrink_to_fit();
        }
    }

    /// Frees spare capacity.
    #[inline]
    pub(crate) fn shrink_to_fit(&mut self) {
        if self.spilled.is_some() {
            self.shrink_spilled();
        }
    }

    #[inline(never)]
    fn shrink_spilled(&mut self) {
        if let Some(mut items) = self.spilled.take_if(|items| items.len() <= N) {
            self.inline = core::array::from_fn(|_| items.pop_front());
        }
        self.spilled.iter_mut().for_each(|items| items.shrink_to_fit());
    }

    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&T) -> bool) {
        if self.spilled.is_some() {
            return self.on_heap(|items| items.retain(keeps));
        }
        for _ in 0..self.len {
            let kept = self.pop_front().filter(&mut keeps);
            self.extend(kept);
        }
    }

    /// The number of items at the front for which `is_before` holds. It must hold for none after them.
    pub(crate) fn partition_point(&self, mut is_before: impl FnMut(&T) -> bool) -> usize {
        match &self.spilled {
            None => self.iter().take_while(|item| is_before(item)).count(),
            Some(items) => items.partition_point(is_before),
        }
    }

    /// The iterator knows its length, which postcard needs.
    #[inline]
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        let spilled = self.spilled.as_ref().map_or_else(vec_deque::Iter::default, |items| items.iter());
        let inline = &self.inline[..self.len - spilled.len()];
        inline.iter().map(|place| place.as_ref().expect("the first places are filled")).chain(spilled)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        let spilled =
            self.spilled.as_mut().map_or_else(vec_deque::IterMut::default, |items| items.iter_mut());
        self.inline.iter_mut().filter_map(Option::as_mut).chain(spilled)
    }
}

/// Assigns to an empty place. An assignment would first look for an old item to drop.
#[inline(always)]
fn fill<T>(place: &mut Option<T>, item: Option<T>) {
    core::mem::forget(core::mem::replace(place, item));
}

impl<T, const N: usize> Default for ShortQueue<T, N> {
    fn default() -> ShortQueue<T, N> {
        ShortQueue::new()
    }
}

impl<T, const N: usize> Index<usize> for ShortQueue<T, N> {
    type Output = T;

    #[inline(always)]
    fn index(&self, position: usize) -> &T {
        self.get(position).expect("the position is within the queue")
    }
}

impl<T, const N: usize> FromIterator<T> for ShortQueue<T, N> {
    #[inline]
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> ShortQueue<T, N> {
        let items = items.into_iter();
        let mut queue = ShortQueue::with_capacity(items.size_hint().0);
        queue.extend(items);
        queue
    }
}

impl<T, const N: usize> Extend<T> for ShortQueue<T, N> {
    #[inline]
    fn extend<I: IntoIterator<Item = T>>(&mut self, items: I) {
        let items = items.into_iter();
        if items.size_hint().0 > N {
            self.on_heap(|spilled| spilled.extend(items));
        } else {
            items.for_each(|item| self.push_back(item));
        }
    }
}

/// Neither this nor the encoding shows where the items are, which decides nothing.
impl<T: fmt::Debug, const N: usize> fmt::Debug for ShortQueue<T, N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl<T: Serialize, const N: usize> Serialize for ShortQueue<T, N> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de, T: Deserialize<'de>, const N: usize> Deserialize<'de> for ShortQueue<T, N> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ShortQueue<T, N>, D::Error> {
        let mut queue = ShortQueue::new();
        queue.extend(VecDeque::deserialize(deserializer)?);
        Ok(queue)
    }
}

#[cfg(test)]
mod tests {
    use alloc::rc::Rc;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_and_is_written_as_a_plain_queue(steps in vec((0..9u32, 0..6usize), 0..40)) {
            let (mut ours, mut plain) = (ShortQueue::<_, 3>::new(), VecDeque::new());
            for (item, (step, count)) in (0u32..).zip(steps) {
                match step {
                    0 | 1 => prop_assert_eq!(ours.pop_front(), plain.pop_front()),
                    2 => {
                        ours.retain(|other| (item + other) % 3 > 0);
                        plain.retain(|other| (item + other) % 3 > 0);
                    }
                    3 => ours.drop_front(plain.drain(..count.min(plain.len())).count()),
                    4 => ours.shrink_to_fit(),
                    5 => {
                        ours.extend((0..count).map(|_| item));
                        plain.extend((0..count).map(|_| item));
                    }
                    _ => {
                        ours.push_back(item);
                        plain.push_back(item);
                    }
                }
                prop_assert_eq!((ours.front(), ours.back(), ours.len()), (plain.front(), plain.back(), plain.len()));
                prop_assert_eq!(ours.partition_point(|it| *it < item / 2), plain.partition_point(|it| *it < item / 2));
                let bytes = postcard::to_allocvec(&plain).expect("it can be written");
                prop_assert_eq!(&postcard::to_allocvec(&ours).expect("so can ours"), &bytes);
                let read: ShortQueue<u32, 3> = postcard::from_bytes(&bytes).expect("it was written");
                prop_assert!(read.iter().eq(&plain) && ours.iter().eq(&plain));
            }
        }
    }

    #[test]
    fn a_short_burst_leaves_no_allocation_and_leaks_no_item() {
        let (mut queue, item) = (ShortQueue::<_, 2>::new(), Rc::new(()));
        for (burst, is_kept) in [(2, false), (5, false), (100, true)] {
            (0..burst).for_each(|_| queue.push_back(Rc::clone(&item)));
            while queue.pop_front().is_some() {}
            assert_eq!((queue.heap_capacity() > 0, Rc::strong_count(&item)), (is_kept, 1));
        }
    }
}

//! A queue that mostly has one item or none.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::queue::Queue;

/// First in, first out. The newest item needs no allocation: a node that gets a command now and then has one write, one batch to apply
/// and one run of entries, and would allocate a [`Queue`] for each of them every time.
///
/// Invariant: without a newest item there are no older ones.
#[derive(Clone, Debug)]
pub(crate) struct ShortQueue<T> {
    older: Queue<T>,
    newest: Option<T>,
}

impl<T> Default for ShortQueue<T> {
    fn default() -> ShortQueue<T> {
        ShortQueue::new()
    }
}

impl<T> ShortQueue<T> {
    pub(crate) const fn new() -> ShortQueue<T> {
        ShortQueue { older: Queue::new(), newest: None }
    }

    /// Frees spare capacity.
    pub(crate) fn shrink_to_fit(&mut self) {
        self.older.shrink_to_fit();
    }

    pub(crate) fn len(&self) -> usize {
        self.older.len() + usize::from(self.newest.is_some())
    }

    pub(crate) fn front(&self) -> Option<&T> {
        self.older.front().or(self.newest.as_ref())
    }

    pub(crate) fn back(&self) -> Option<&T> {
        self.newest.as_ref()
    }

    pub(crate) fn before_back(&self) -> Option<&T> {
        self.older.back()
    }

    #[inline(always)]
    pub(crate) fn push_back(&mut self, item: T) {
        if let Some(before) = self.newest.replace(item) {
            self.older.push_back(before);
        }
    }

    #[inline(always)]
    pub(crate) fn pop_front(&mut self) -> Option<T> {
        self.older.pop_front().or_else(|| self.newest.take())
    }

    pub(crate) fn retain(&mut self, mut keeps: impl FnMut(&T) -> bool) {
        self.older.retain(&mut keeps);
        self.newest =
            self.newest.take().filter(keeps).or_else(|| self.older.remove(self.older.len().checked_sub(1)?));
    }

    pub(crate) fn clear(&mut self) {
        *self = ShortQueue::new();
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.older.iter().chain(&self.newest)
    }

    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.older.iter_mut().chain(&mut self.newest)
    }
}

/// The bytes are those of a [`Queue`], which is what recordings have.
impl<T: Serialize> Serialize for ShortQueue<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all = Queue::new();
        all.extend(self.iter());
        all.serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for ShortQueue<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ShortQueue<T>, D::Error> {
        let mut queue = ShortQueue::new();
        Queue::deserialize(deserializer)?.into_iter().for_each(|item| queue.push_back(item));
        Ok(queue)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::VecDeque;

    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_and_is_written_as_a_plain_queue(steps in vec(0..6u32, 0..30)) {
            let (mut ours, mut plain) = (ShortQueue::new(), VecDeque::new());
            for (item, step) in (0u32..).zip(steps) {
                match step {
                    0 => prop_assert_eq!(ours.pop_front(), plain.pop_front()),
                    1 => {
                        ours.retain(|other| (item + other) % 3 > 0);
                        plain.retain(|other| (item + other) % 3 > 0);
                    }
                    _ => {
                        ours.push_back(item);
                        plain.push_back(item);
                    }
                }
                prop_assert_eq!((ours.front(), ours.back(), ours.len()), (plain.front(), plain.back(), plain.len()));
                prop_assert_eq!(ours.before_back(), plain.iter().nth_back(1));
                let bytes = postcard::to_allocvec(&Some(&plain).filter(|plain| !plain.is_empty())).expect("it can be written");
                prop_assert_eq!(&postcard::to_allocvec(&ours).expect("so can ours"), &bytes);
                ours = postcard::from_bytes(&bytes).expect("it was written");
                prop_assert!(ours.iter().eq(&plain));
            }
        }
    }
}

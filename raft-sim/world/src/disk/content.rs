//! The bytes of a file in the cache and on the medium.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

/// Mostly the medium lacks only the last write, and nobody looks at it before the sync. Then it needs no bytes of its own.
#[derive(Clone, Debug)]
pub(super) struct Content {
    cache: Arc<Vec<u8>>,
    /// Until this is set, the medium is the cache cut to `length`, with `replaced` at `replaced_at`.
    medium: OnceLock<Arc<Vec<u8>>>,
    length: usize,
    replaced: Vec<u8>,
    replaced_at: usize,
}

impl Content {
    pub(super) fn zeros(length: usize) -> Content {
        let cache = Arc::new(vec![0; length]);
        Content { cache, medium: OnceLock::new(), length, replaced: Vec::new(), replaced_at: 0 }
    }

    pub(super) fn cache(&self) -> &[u8] {
        &self.cache
    }

    pub(super) fn medium(&self) -> &[u8] {
        if self.is_joined() && self.replaced.is_empty() { &self.cache[..self.length] } else { self.split() }
    }

    fn is_joined(&self) -> bool {
        self.medium.get().is_none()
    }

    /// Gives the medium bytes of its own.
    pub(super) fn split(&self) -> &Arc<Vec<u8>> {
        self.medium.get_or_init(|| {
            let mut medium = Arc::clone(&self.cache);
            undo(&mut medium, self.length, self.replaced_at, &self.replaced);
            medium
        })
    }

    pub(super) fn cache_mut(&mut self) -> &mut Vec<u8> {
        self.split();
        Arc::make_mut(&mut self.cache)
    }

    pub(super) fn medium_mut(&mut self) -> &mut Vec<u8> {
        self.split();
        Arc::make_mut(self.medium.get_mut().expect("it is split"))
    }

    /// Writes to the cache. A gap before the bytes is zeros.
    pub(super) fn write(&mut self, start: usize, bytes: &[u8]) {
        if start > self.cache.len() || (start < self.length && !self.replaced.is_empty()) {
            self.split();
        } else if start < self.length && self.is_joined() {
            self.replaced.extend_from_slice(&self.cache[start..self.length.min(start + bytes.len())]);
            self.replaced_at = start;
        }
        put(Arc::make_mut(&mut self.cache), start, bytes);
    }

    /// These bytes reach the medium. If earlier ones were lost, they read as zeros.
    pub(super) fn settle(&mut self, range: Range<usize>) {
        let cache = Arc::clone(&self.cache);
        put(self.medium_mut(), range.start, &cache[range]);
    }

    /// All writes reach the medium, unless it is split. Returns whether they have.
    pub(super) fn settle_all(&mut self) -> bool {
        self.replaced.clear();
        self.length = self.cache.len();
        self.is_joined()
    }

    /// The cache has only what the medium has.
    pub(super) fn drop_cache(&mut self) {
        match self.medium.take() {
            Some(medium) => self.cache = medium,
            None => undo(&mut self.cache, self.length, self.replaced_at, &self.replaced),
        }
        self.settle_all();
    }
}

fn undo(file: &mut Arc<Vec<u8>>, length: usize, start: usize, replaced: &[u8]) {
    if file.len() > length {
        Arc::make_mut(file).truncate(length);
    }
    if !replaced.is_empty() {
        put(Arc::make_mut(file), start, replaced);
    }
}

fn put(file: &mut Vec<u8>, start: usize, bytes: &[u8]) {
    file.resize(file.len().max(start), 0);
    let (inside, beyond) = bytes.split_at(bytes.len().min(file.len() - start));
    file[start..start + inside.len()].copy_from_slice(inside);
    file.extend_from_slice(beyond);
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dice::Dice;

    #[test]
    fn it_behaves_as_two_vectors() {
        for seed in 0..2_000 {
            let d = &mut Dice(seed);
            let (mut content, mut cache, mut medium) = (Content::zeros(8), vec![0; 8], vec![0; 8]);
            for step in 1..12 {
                let (start, count) = (d.place(cache.len() + 2), d.place(4));
                match d.place(9) {
                    0..=3 => {
                        content.write(start, &[step].repeat(count));
                        cache.resize(cache.len().max(start + count), 0);
                        cache[start..start + count].fill(step);
                    }
                    4 | 5 if content.settle_all() => medium.clone_from(&cache),
                    6 if start < cache.len() => {
                        content.settle(start..start + 1);
                        medium.resize(medium.len().max(start + 1), 0);
                        medium[start] = cache[start];
                    }
                    7 => {
                        content.cache_mut().truncate(start);
                        cache.truncate(start);
                    }
                    _ => {
                        content.drop_cache();
                        cache.clone_from(&medium);
                    }
                }
                // A look at the medium may split it.
                assert_eq!(
                    (content.cache(), content.clone().medium()),
                    (&cache[..], &medium[..]),
                    "seed {seed}"
                );
            }
        }
    }
}

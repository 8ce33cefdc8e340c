//! Configurations, packed: one word for base and state, then the bits.

use std::hash::BuildHasher as _;

use hashbrown::hash_table::Entry;
use hashbrown::{DefaultHashBuilder, HashTable};

/// All configurations seen, by number.
#[derive(Default)]
pub(super) struct Configurations {
    words: Vec<u64>,
    parents: Vec<u32>,
    stride: usize,
    /// The numbers, by the hash of their words.
    table: HashTable<u32>,
    hasher: DefaultHashBuilder,
}

/// One configuration, unpacked enough to work on.
#[derive(Clone, Debug)]
pub(super) struct Scratch {
    pub(super) base: u32,
    pub(super) state: u32,
    /// The bits of the window, then the bits of the optional operations.
    bits: Vec<u64>,
    mask_words: usize,
}

impl Configurations {
    pub(super) fn new(bit_words: usize) -> Configurations {
        Configurations { stride: bit_words + 1, ..Configurations::default() }
    }

    pub(super) fn len(&self) -> usize {
        self.parents.len()
    }

    pub(super) fn words(&self) -> usize {
        self.words.len()
    }

    /// Adds a configuration, and returns its number if it is new.
    ///
    /// Architecture Invariant: configurations are compared in full. A checker that trusts hashes prunes states that it never saw.
    pub(super) fn insert(&mut self, new: &Scratch, parent: u32) -> Option<u32> {
        let stored = |number: &u32| {
            let words = &self.words[*number as usize * self.stride..][..self.stride];
            (words[0], &words[1..])
        };
        let (head, bits) = (u64::from(new.base) << 32 | u64::from(new.state), &*new.bits);
        let (hash, rehash) =
            (self.hasher.hash_one((head, bits)), |it: &u32| self.hasher.hash_one(stored(it)));
        let Entry::Vacant(slot) = self.table.entry(hash, |it| stored(it) == (head, bits), rehash) else {
            return None;
        };
        let number = *slot.insert(self.parents.len() as u32).get();
        self.words.push(head);
        self.words.extend_from_slice(bits);
        self.parents.push(parent);
        Some(number)
    }

    pub(super) fn parent(&self, number: u32) -> Option<u32> {
        Some(self.parents[number as usize]).filter(|parent| *parent != u32::MAX)
    }

    pub(super) fn load(&self, number: u32, into: &mut Scratch) {
        let at = number as usize * self.stride;
        into.base = (self.words[at] >> 32) as u32;
        into.state = self.words[at] as u32;
        into.bits.copy_from_slice(&self.words[at + 1..at + self.stride]);
    }
}

impl Scratch {
    pub(super) fn new(mask_words: usize, optional_words: usize) -> Scratch {
        Scratch { base: 0, state: 0, bits: vec![0; mask_words + optional_words], mask_words }
    }

    /// The number of operations from the base up that have a bit.
    pub(super) fn width(&self) -> u32 {
        self.mask_words as u32 * 64
    }

    /// Whether the required operation has taken effect. It must lie below the window's end.
    pub(super) fn has(&self, index: u32) -> bool {
        if index < self.base {
            return true;
        }
        let bit = (index - self.base) as usize;
        bit / 64 < self.mask_words && self.bits[bit / 64] >> (bit % 64) & 1 == 1
    }

    pub(super) fn set(&mut self, index: u32) {
        let bit = (index - self.base) as usize;
        assert!(bit / 64 < self.mask_words, "the window is as wide as the plan computed");
        self.bits[bit / 64] |= 1 << (bit % 64);
    }

    pub(super) fn optional(&self, index: u32) -> bool {
        self.bits[self.mask_words + index as usize / 64] >> (index % 64) & 1 == 1
    }

    pub(super) fn set_optional(&mut self, index: u32) {
        self.bits[self.mask_words + index as usize / 64] |= 1 << (index % 64);
    }

    /// Moves the base up to the first operation that has not taken effect.
    pub(super) fn advance(&mut self) {
        let window = &mut self.bits[..self.mask_words];
        let whole = window.iter().take_while(|word| **word == u64::MAX).count();
        if whole > 0 {
            window.rotate_left(whole);
            let kept = window.len() - whole;
            window[kept..].fill(0);
            self.base += whole as u32 * 64;
        }
        let Some(first) = window.first() else { return };
        let shift = first.trailing_ones();
        if shift == 0 {
            return;
        }
        for word in 0..window.len() {
            let above = window.get(word + 1).copied().unwrap_or(0);
            window[word] = window[word] >> shift | above << (64 - shift);
        }
        self.base += shift;
    }
}

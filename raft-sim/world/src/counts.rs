//! Counters of what happened in a run. They count actual effects, so an injected fault that changes nothing is not
//! counted.
//!
//! A counter needs no declaration. It is named where it is counted, and reports list it under that name:
//!
//! ```
//! let mut counts = raft_sim::counts::Counts::default();
//! let (entries, bytes) = (1, 512);
//! counts.hit("appends");
//! counts.sometimes("appends with several entries", entries > 1);
//! counts.add("bytes appended", bytes);
//! assert_eq!(Vec::from_iter(counts.to_map()), [("appends", 1), ("bytes appended", 512)]);
//! ```

mod shared;

use std::collections::BTreeMap;
use std::fmt;

pub use shared::*;

/// The name of a counter.
pub type Counter = &'static str;

/// The size of the hash table. Names are literals, and a run meets a few hundred of them at most.
const SLOTS: usize = 1_024;
/// A slot without an entry.
const FREE: u16 = u16::MAX;

/// How often each thing happened.
///
/// A run counts several times in each event, so a counter is found by the address of its name, without comparing text. One name
/// can have several addresses, and every reader adds those up. No result therefore depends on an address.
#[derive(Clone)]
pub struct Counts {
    /// One entry for each address. Invariant: no count is zero.
    entries: Vec<(Counter, u64)>,
    /// A hash table with linear probing, from an address to its position in `entries`. Invariant: at least one slot is free.
    slots: [u16; SLOTS],
}

impl Counts {
    /// Counts one occurrence.
    #[inline]
    pub fn hit(&mut self, name: Counter) {
        self.add(name, 1);
    }

    /// Counts one occurrence if the condition holds.
    #[inline]
    pub fn sometimes(&mut self, name: Counter, condition: bool) {
        self.add(name, condition.into());
    }

    /// Adds an amount.
    #[inline(always)]
    pub fn add(&mut self, name: Counter, amount: u64) {
        if amount > 0 {
            self.increase(name, amount);
        }
    }

    /// Adds the counts of another run.
    pub fn add_all(&mut self, other: &Counts) {
        for (name, amount) in &other.entries {
            self.add(name, *amount);
        }
    }

    /// The value of a counter, which is zero if it was never counted. This searches all counters.
    #[must_use]
    pub fn get(&self, name: &str) -> u64 {
        self.entries.iter().filter(|(own, _)| *own == name).map(|(_, count)| count).sum()
    }

    /// The counters that are not zero, by name.
    #[must_use]
    pub fn to_map(&self) -> BTreeMap<Counter, u64> {
        let mut map = BTreeMap::new();
        for (name, count) in &self.entries {
            *map.entry(*name).or_default() += count;
        }
        map
    }

    fn increase(&mut self, name: Counter, amount: u64) {
        // Few names are shorter than eight bytes, so the lowest bits of an address would not tell more of them apart.
        let mut slot = name.as_ptr().addr() / 8 % SLOTS;
        while let Some((own, count)) = self.entries.get_mut(usize::from(self.slots[slot])) {
            if std::ptr::eq(*own, name) {
                *count += amount;
                return;
            }
            slot = (slot + 1) % SLOTS;
        }
        self.insert(slot, name, amount);
    }

    #[cold]
    #[inline(never)]
    fn insert(&mut self, slot: usize, name: Counter, amount: u64) {
        assert!(self.entries.len() + 1 < SLOTS, "a run has too many counters; raise `SLOTS`");
        self.slots[slot] = self.entries.len() as u16;
        self.entries.push((name, amount));
    }
}

impl Default for Counts {
    fn default() -> Counts {
        Counts { entries: Vec::new(), slots: [FREE; SLOTS] }
    }
}

impl PartialEq for Counts {
    fn eq(&self, other: &Counts) -> bool {
        self.to_map() == other.to_map()
    }
}

impl Eq for Counts {}

impl fmt::Debug for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_map().fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_add_up_over_walks() {
        let (mut walk, mut run) = (Counts::default(), Counts::default());
        walk.hit(KILLS);
        walk.add(KILLS, 2);
        walk.sometimes(POWER_LOSSES, false);
        run.add_all(&walk);
        run.add_all(&walk);
        assert_eq!(run.get(KILLS), 6);
        assert!(!run.to_map().contains_key(POWER_LOSSES));
    }

    #[test]
    fn a_counter_is_identified_by_its_text_and_not_by_its_address() {
        // All of these begin in the same few slots, and the last two at the same address.
        let text: Counter = "abab";
        let (mut counts, mut reversed) = (Counts::default(), Counts::default());
        let names = [&text[2..], &text[..2], text];
        names.iter().for_each(|name| counts.hit(name));
        names.iter().rev().for_each(|name| reversed.hit(name));
        assert_eq!(Vec::from_iter(counts.to_map()), [("ab", 2), ("abab", 1)]);
        assert_eq!((counts.get("ab"), counts.get("a")), (2, 0));
        assert_eq!(counts, reversed);
    }
}

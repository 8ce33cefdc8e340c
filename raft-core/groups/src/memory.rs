//! One bound on the memory of all replicas.
//!
//! ```text
//! 0 ── caches ── 1/8 ── own commands ── 2/8 ── forwarded ones ── 4/8 ── replication ── 6/8 ── equal shares ── 1
//! ```
//!
//! Each use has room above the one before it. So nodes that are full of their own commands still commit each other's.

/// Up to how many eighths of the bound a use may fill the memory.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Use {
    Cache = 1,
    Command = 2,
    Forward = 4,
    Replication = 6,
}

#[derive(Debug)]
pub(crate) struct Memory {
    pub(crate) bytes_max: u64,
    pub(crate) bytes: u64,
    pub(crate) groups: usize,
}

impl Memory {
    /// What is left for a use, beside the shares.
    pub(crate) fn common(&self, what: Use) -> u64 {
        (self.bytes_max / 8 * what as u64).saturating_sub(self.bytes)
    }

    /// How many more bytes a group may take, which holds so many.
    pub(crate) fn room(&self, what: Use, held: u64) -> u64 {
        self.common(what).max((self.bytes_max / 4 / self.groups.max(1) as u64).saturating_sub(held))
    }

    /// Counts more bytes for a group, if there is room.
    pub(crate) fn take(&mut self, what: Use, held: &mut u64, bytes: u64) -> bool {
        let fits = bytes <= self.common(what) || bytes <= self.room(what, *held);
        if fits {
            self.count(held, *held + bytes);
        }
        fits
    }

    /// A group holds so many bytes now.
    pub(crate) fn count(&mut self, held: &mut u64, bytes: u64) {
        self.bytes = self.bytes - core::mem::replace(held, bytes) + bytes;
    }
}

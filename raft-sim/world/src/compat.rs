//! What is kept only for programs of earlier releases. New code uses none of it.

pub(crate) mod plan;

use crate::counts::{COUNTS, Counts, Effect, Tally};

/// The names that [`crate::choices`] had in commit b2acc02.
pub(crate) mod choices {
    #[doc(hidden)]
    #[deprecated(note = "a decision's place is the hash of its stream's name, and its number in the stream")]
    pub type Place = (u64, u64);
}

/// What [`crate::trace`] has had since release 0.1.0, and is made from a whole report.
pub(crate) mod trace {
    pub use crate::header::header;
}

impl crate::marks::Mark {
    #[doc(hidden)]
    #[deprecated(note = "use `BufferedJoined`")]
    #[allow(non_upper_case_globals, reason = "it stands for a variant")]
    pub const ShelfJoined: Self = Self::BufferedJoined;
}

impl Tally {
    /// The count that an effect names.
    pub(crate) fn of(effect: Effect) -> Tally {
        COUNTS[effect as usize].0
    }
}

impl Counts {
    /// Counts one occurrence of an effect.
    pub fn add(&mut self, effect: Effect) {
        self.tally(Tally::of(effect));
    }

    /// Counts `count` occurrences of an effect.
    pub fn add_many(&mut self, effect: Effect, count: u64) {
        self.tally_many(Tally::of(effect), count);
    }

    /// How often an effect happened.
    #[must_use]
    pub fn get(&self, effect: Effect) -> u64 {
        self.tallied(Tally::of(effect))
    }
}

//! Counters of what happened in a run. They count actual effects, so an injected fault that changes nothing is not
//! counted.

mod names;

use std::collections::BTreeMap;

use crate::exemptions::{EXEMPTIONS, Exemption};

pub use names::{COUNTS, Tally};

/// The places in [`Counts`]: first the counts, then the exemptions.
const FIRST_EXEMPTION: usize = COUNTS.len();
const PLACES: usize = FIRST_EXEMPTION + EXEMPTIONS.len();

/// How often each effect happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counts([u64; PLACES]);

impl Default for Counts {
    fn default() -> Counts {
        Counts([0; PLACES])
    }
}

impl Counts {
    /// Counts a datagram that is lost at once, and returns the reason.
    pub(crate) fn lost(&mut self, why: Tally) -> Option<Tally> {
        self.tally(why);
        Some(why)
    }

    /// Adds the counts of another run.
    pub fn add_all(&mut self, other: &Counts) {
        for (own, more) in self.0.iter_mut().zip(other.0) {
            *own += more;
        }
    }

    /// Counts one.
    #[doc(hidden)]
    pub fn tally(&mut self, tally: Tally) {
        self.tally_many(tally, 1);
    }

    /// Counts many.
    #[doc(hidden)]
    pub fn tally_many(&mut self, tally: Tally, count: u64) {
        self.0[tally as usize] += count;
    }

    /// How often something happened.
    #[doc(hidden)]
    #[must_use]
    pub fn tallied(&self, tally: Tally) -> u64 {
        self.0[tally as usize]
    }

    /// Marks the run as one that needed an exemption. To do so again changes nothing.
    pub(crate) fn exempt(&mut self, exemption: Exemption) {
        self.0[FIRST_EXEMPTION + exemption as usize] = 1;
    }

    /// Whether the run needed an exemption, in any of its lives.
    #[doc(hidden)]
    #[must_use]
    pub fn is_exempt(&self, exemption: Exemption) -> bool {
        self.0[FIRST_EXEMPTION + exemption as usize] > 0
    }

    /// The names of the exemptions that the run needed.
    pub(crate) fn exemptions(&self) -> Vec<&'static str> {
        EXEMPTIONS
            .iter()
            .filter(|(exemption, ..)| self.is_exempt(*exemption))
            .map(|(_, name, ..)| *name)
            .collect()
    }

    /// All counters by name, including those that are zero.
    #[must_use]
    pub fn to_map(&self) -> BTreeMap<&'static str, u64> {
        let mut map = BTreeMap::new();
        map.extend(COUNTS.iter().map(|(count, name)| (*name, self.tallied(*count))));
        map
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tallies_and_exemptions_add_up_over_lives() {
        let (mut life, mut run) = (Counts::default(), Counts::default());
        life.tally(Tally::FarLinks);
        life.tally_many(Tally::FarLinks, 2);
        life.exempt(Exemption::ClocksBeyondBound);
        assert!(run.exemptions().is_empty());
        run.add_all(&life);
        run.add_all(&life);
        assert_eq!((run.tallied(Tally::FarLinks), run.exemptions()), (6, vec!["clocks-beyond-bound"]));
        assert_eq!(run.to_map().values().sum::<u64>(), 6);
    }

    #[test]
    fn no_two_counts_have_one_name() {
        assert_eq!(Counts::default().to_map().len(), COUNTS.len());
    }
}

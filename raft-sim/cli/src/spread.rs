//! A figure of many runs: what half of them had at most, and what the worst one had.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// By value: the number of runs that had it. It grows with the number of different values, not with the runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct Spread(BTreeMap<u64, u64>);

impl Spread {
    /// Adds a run.
    pub(crate) fn add(&mut self, value: u64) {
        *self.0.entry(value).or_default() += 1;
    }

    /// Adds the runs of another spread.
    pub(crate) fn add_all(&mut self, other: &Spread) {
        for (value, runs) in &other.0 {
            let own = self.0.entry(*value).or_default();
            *own = own.saturating_add(*runs);
        }
    }

    /// The number of runs.
    pub(crate) fn runs(&self) -> u64 {
        self.0.values().fold(0, |sum, runs| sum.saturating_add(*runs))
    }

    /// The values of all runs together.
    pub(crate) fn sum(&self) -> u64 {
        self.0.iter().fold(0, |sum, (value, runs)| sum.saturating_add(value.saturating_mul(*runs)))
    }

    /// `part` of `of` runs have less than this value, or the same; 0 without a run.
    pub(crate) fn at(&self, part: u64, of: u64) -> u64 {
        let place = self.runs().saturating_mul(part) / of;
        let mut through = 0_u64;
        let value = self.0.iter().find(|(_, runs)| {
            through = through.saturating_add(**runs);
            through > place
        });
        value.map_or(0, |(value, _)| *value)
    }

    /// The highest value; 0 without a run.
    pub(crate) fn most(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(value, _)| *value)
    }
}

#[cfg(test)]
impl FromIterator<u64> for Spread {
    fn from_iter<T: IntoIterator<Item = u64>>(values: T) -> Spread {
        let mut spread = Spread::default();
        values.into_iter().for_each(|value| spread.add(value));
        spread
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_those_of_the_sorted_values() {
        let values = [5, 1, 9, 5, 5, 2, 7, 1];
        let mut sorted = values;
        sorted.sort_unstable();
        let mut spread: Spread = values[..3].iter().copied().collect();
        spread.add_all(&values[3..].iter().copied().collect());
        for part in 0..8 {
            assert_eq!(spread.at(part, 8), sorted[part as usize]);
        }
        assert_eq!((spread.runs(), spread.sum(), spread.most()), (8, 35, 9));
        assert_eq!((Spread::default().at(1, 2), Spread::default().most()), (0, 0));
    }
}

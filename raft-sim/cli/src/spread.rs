//! A histogram of one metric over many runs.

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

    /// The values of all runs together.
    pub(crate) fn sum(&self) -> u64 {
        self.0.iter().fold(0, |sum, (value, runs)| sum.saturating_add(value.saturating_mul(*runs)))
    }

    /// The median, or 0 without a run.
    pub(crate) fn median(&self) -> u64 {
        let place = self.0.values().copied().fold(0, u64::saturating_add) / 2;
        let mut through = 0_u64;
        let value = self.0.iter().find(|(_, runs)| {
            through = through.saturating_add(**runs);
            through > place
        });
        value.map_or(0, |(value, _)| *value)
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
    fn the_median_and_the_sum_are_those_of_all_values() {
        let mut spread = Spread::from_iter([4, 1, 9]);
        spread.add_all(&Spread::from_iter([4, 5, 2, 7, 1, 8]));
        assert_eq!((spread.median(), spread.sum()), (4, 41));
        assert_eq!(Spread::default().median(), 0);
    }
}

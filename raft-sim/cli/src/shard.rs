//! Shards: parts of a hunt, for as many machines.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

/// Shard `index` of `count`. The first index is 0, as in Slurm's arrays and in Kubernetes' Indexed Jobs.
///
/// Invariant: `index < count`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shard {
    pub(crate) index: u32,
    pub(crate) count: u32,
}

impl Shard {
    /// The only shard of a hunt that is not split.
    pub(crate) const WHOLE: Shard = Shard { index: 0, count: 1 };

    /// The seeds of this shard: a range. All shards together have each of `all` once.
    pub(crate) fn seeds(self, all: &Range<u64>) -> Result<Range<u64>, String> {
        let length = all.end - all.start;
        if length < u64::from(self.count) {
            return Err(format!(
                "{length} seeds are too few for {} shards; take more seeds or fewer shards",
                self.count
            ));
        }
        let begin = |index: u32| {
            let before = u128::from(length) * u128::from(index) / u128::from(self.count);
            all.start + u64::try_from(before).expect("a part of the length is at most the length")
        };
        Ok(begin(self.index)..begin(self.index + 1))
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let numbers = text.split_once('/').and_then(|(index, count)| {
            Some(Shard { index: index.parse().ok()?, count: count.parse().ok()? })
        });
        let shard = numbers.ok_or_else(|| format!("`{text}` is not a shard like 0/8, the first of eight"))?;
        match shard.count {
            0 => Err("there must be at least one shard, as in 0/1".to_owned()),
            count if shard.index >= count => {
                Err(format!("shards count from 0: the last one of {count} is {}/{count}", count - 1))
            }
            _ => Ok(shard),
        }
    }
}

impl TryFrom<String> for Shard {
    type Error = String;

    fn try_from(text: String) -> Result<Shard, String> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shards_have_each_seed_once() {
        for (all, count) in [(0..1_000, 8), (5..12, 7), (3..20, 4), (7..8, 1)] {
            let mut next = all.start;
            for index in 0..count {
                let seeds = Shard { index, count }.seeds(&all).expect("there are enough seeds");
                assert!(seeds.start == next && !seeds.is_empty(), "{index}/{count} of {all:?}");
                next = seeds.end;
            }
            assert_eq!(next, all.end);
        }
        let last = Shard { index: u32::MAX - 1, count: u32::MAX };
        assert_eq!(last.seeds(&(0..u64::MAX)).map(|seeds| seeds.end), Ok(u64::MAX));
        assert!(Shard { index: 0, count: 8 }.seeds(&(0..7)).is_err());
    }

    #[test]
    fn a_shard_is_below_the_count() {
        assert_eq!("7/8".parse(), Ok(Shard { index: 7, count: 8 }));
        for wrong in ["", "3", "8/8", "0/0", "-1/8", "1/8/2", "a/b", "0/99999999999"] {
            assert!(wrong.parse::<Shard>().is_err(), "{wrong}");
        }
    }
}

//! The coverage minimums: how many seeds of a batch must hit each counter.
//!
//! `shares.txt` says how many of 1,000 seeds reached each one in a large batch, and a later batch must reach half of that. A change
//! that silently disables a fault therefore fails the batch. A counter that the file does not list has no minimum.
//! `cargo xtask shares` writes the file; see CONTRIBUTING.md.

use super::Preset;

/// Each line has a share in seeds per 1,000, a space and a name.
const SHARES: &str = include_str!("shares.txt");

/// The seeds that were run, and those among them that reached something.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Share {
    pub(crate) possible: u64,
    pub(crate) reached: u64,
}

/// If this many seeds are expected, chance leaves out half of them once in three million hunts (Chernoff: `exp(-expected / 8)`).
const EXPECTED_FOR_HALF: u64 = 120;
/// If this many seeds are expected, chance leaves out all of them once in five hundred million hunts (`exp(-expected)`).
const EXPECTED_FOR_ONE: u64 = 20;

impl Share {
    /// How many seeds must reach it, if the measured share is `per_mille`; 0 while chance may decide.
    pub(crate) fn floor(self, per_mille: u64) -> u64 {
        let expected = self.possible.saturating_mul(per_mille) / 1_000;
        match expected {
            EXPECTED_FOR_HALF.. => expected / 2,
            EXPECTED_FOR_ONE.. => 1,
            _ => 0,
        }
    }
}

/// The counters that were measured, each with the number of seeds in 1,000 that hit it. Only the default preset has any.
pub(crate) fn measured(preset: Preset) -> impl Iterator<Item = (&'static str, u64)> {
    let rows =
        SHARES.lines().filter(move |_| preset == Preset::Replica).filter_map(|line| line.split_once(' '));
    rows.filter_map(|(share, name)| Some((name, share.parse().ok()?)))
}

/// The line of `shares.txt` for a counter.
pub(crate) fn line(name: &str, share: Share) -> String {
    format!("{} {name}\n", share.reached.saturating_mul(1_000) / share.possible.max(1))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn chance_closes_no_gate() {
        let of = |possible| Share { possible, reached: 0 };
        assert_eq!(of(1_000).floor(900), 450);
        assert_eq!(of(1_000).floor(119), 1, "too few for a half");
        assert_eq!(of(1_000).floor(19), 0, "too few for any");
        assert_eq!(of(0).floor(1_000), 0);
    }

    #[test]
    fn the_file_has_each_name_once_and_most_have_a_minimum_in_a_thousand_seeds() {
        let shares: BTreeMap<&str, u64> = measured(Preset::Replica).collect();
        assert_eq!(
            shares.len(),
            SHARES.lines().count(),
            "write shares.txt again, as CONTRIBUTING.md describes"
        );
        let of_thousand = Share { possible: 1_000, reached: 0 };
        let gated = shares.values().filter(|per_mille| of_thousand.floor(**per_mille) > 0);
        assert!(gated.count() * 10 > shares.len() * 7);
    }
}

//! The coverage minimums: how many seeds of a hunt must reach each effect and each situation.
//!
//! `shares.txt` says how many of 1,000 seeds reached each one in a long hunt, and a later hunt must reach half of that. A change
//! that silently disables a fault therefore fails the hunt. `cargo xtask shares` writes the file; see CONTRIBUTING.md.

use serde::{Deserialize, Serialize};

/// Each line has a share in seeds per 1,000, a space and a name.
const SHARES: &str = include_str!("shares.txt");

/// The seeds that were run, and those among them that reached something.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Share {
    pub(crate) possible: u64,
    pub(crate) reached: u64,
}

/// If this many seeds are expected, chance leaves out half of them once in three million hunts (Chernoff: `exp(-expected / 8)`).
const EXPECTED_FOR_HALF: u64 = 120;
/// If this many seeds are expected, chance leaves out all of them once in five hundred million hunts (`exp(-expected)`).
const EXPECTED_FOR_ONE: u64 = 20;
/// If at most half of this many seeds are expected, chance gives more than all of them once in three million hunts (Chernoff:
/// `exp(-expected / 3)`).
const ALLOWED_MIN: u64 = 90;

impl Share {
    /// Adds a seed.
    pub(crate) fn add(&mut self, is_reached: bool) {
        self.possible += 1;
        self.reached += u64::from(is_reached);
    }

    /// Adds the seeds of another shard.
    pub(crate) fn add_all(&mut self, other: Share) {
        self.possible = self.possible.saturating_add(other.possible);
        self.reached = self.reached.saturating_add(other.reached);
    }

    /// How many seeds must reach it, if the measured share is `per_mille`; 0 while chance may decide.
    pub(crate) fn floor(self, per_mille: u64) -> u64 {
        let expected = self.possible.saturating_mul(per_mille) / 1_000;
        match expected {
            EXPECTED_FOR_HALF.. => expected / 2,
            EXPECTED_FOR_ONE.. => 1,
            _ => 0,
        }
    }

    /// How many seeds may reach it, if its ceiling is `per_mille`. A small hunt may have more than that share, since chance may decide.
    pub(crate) fn allowed(self, per_mille: u64) -> u64 {
        (self.possible.saturating_mul(per_mille) / 1_000).max(ALLOWED_MIN)
    }
}

/// How many of 1,000 seeds reached the effect or situation with this name. One that was never measured has no minimum.
pub(crate) fn measured(name: &str) -> u64 {
    let mut rows = SHARES.lines().filter_map(|line| line.split_once(' '));
    rows.find(|(_, own)| *own == name).and_then(|(share, _)| share.parse().ok()).unwrap_or(0)
}

/// The line of `shares.txt` for an effect or a situation.
pub(crate) fn line(name: &str, share: Share) -> String {
    format!("{} {name}\n", share.reached.saturating_mul(1_000) / share.possible.max(1))
}

#[cfg(test)]
mod tests {
    use raft_sim_world::counts::COUNTS;
    use raft_sim_world::marks::MARKS;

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
        let names: Vec<&str> = COUNTS.iter().map(|it| it.1).chain(MARKS.iter().map(|it| it.2)).collect();
        let written: String =
            names.iter().map(|name| line(name, Share { possible: 1_000, reached: measured(name) })).collect();
        assert!(written.lines().eq(SHARES.lines()), "write shares.txt again, as CONTRIBUTING.md describes");
        let of_thousand = Share { possible: 1_000, reached: 0 };
        let gated = names.iter().filter(|name| of_thousand.floor(measured(name)) > 0);
        assert!(gated.count() * 10 > names.len() * 7);
    }
}

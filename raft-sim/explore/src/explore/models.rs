//! Worlds that are small enough to be searched to their end, and large enough for the mistakes that Raft's rules are there to prevent.

use super::Bounds;

/// A predefined, named set of [`Bounds`].
#[derive(Clone, Copy, Debug)]
pub struct Model {
    /// Its name.
    pub name: &'static str,
    /// What happens in it.
    pub about: &'static str,
    /// Its size.
    pub bounds: Bounds,
    /// Whether the search takes only seconds. The other models need minutes, and gigabytes of memory.
    pub is_small: bool,
}

impl Model {
    /// Returns the model with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<&'static Model> {
        MODELS.iter().find(|model| model.name == name)
    }
}

const fn small(name: &'static str, about: &'static str, bounds: Bounds) -> Model {
    Model { name, about, bounds, is_small: true }
}

const fn large(name: &'static str, about: &'static str, bounds: Bounds) -> Model {
    Model { name, about, bounds, is_small: false }
}

/// Two servers and one term, in which nothing happens.
const PAIR: Bounds = Bounds {
    voters: 2,
    terms: 1,
    timeouts: 0,
    proposals: 0,
    reads: 0,
    rounds: u8::MAX,
    restarts: 0,
    damages: 0,
    changes: 0,
    slow_disks: false,
};
/// The same with three servers.
const TRIO: Bounds = Bounds { voters: 3, ..PAIR };

/// All predefined models.
#[rustfmt::skip]
pub const MODELS: &[Model] = &[
    small("election", "three servers elect a leader, which takes a command",
        Bounds { timeouts: 1, proposals: 1, ..TRIO }),
    small("log", "two servers elect leaders in two terms, which take a command",
        Bounds { terms: 2, timeouts: 3, proposals: 1, ..PAIR }),
    small("vote", "one of two servers crashes while it writes its vote",
        Bounds { timeouts: 2, restarts: 1, slow_disks: true, ..PAIR }),
    small("restart", "one of two servers restarts while a leader takes a command",
        Bounds { terms: 2, timeouts: 2, proposals: 1, restarts: 1, ..PAIR }),
    small("read", "a client reads from one of two servers while the leader changes",
        Bounds { terms: 2, timeouts: 2, proposals: 1, reads: 1, rounds: 2, ..PAIR }),
    small("member", "a new server takes the place of the only one",
        Bounds { timeouts: 2, proposals: 1, changes: 1, voters: 1, ..PAIR }),
    small("damage", "a sector is damaged on one of two disks while a leader takes a command",
        Bounds { timeouts: 1, proposals: 1, damages: 1, ..PAIR }),
    small("rivals", "two of three servers campaign in one term",
        Bounds { timeouts: 2, ..TRIO }),
    large("rivals-crash", "two of three servers campaign in one term, and one crashes while it writes",
        Bounds { timeouts: 2, restarts: 1, slow_disks: true, ..TRIO }),
    large("successor", "three servers elect leaders in two terms, which take a command",
        Bounds { terms: 2, timeouts: 2, proposals: 1, ..TRIO }),
    large("heir", "three servers elect leaders in two terms, and the second one must have what the first one committed",
        Bounds { terms: 2, timeouts: 3, ..TRIO }),
    large("replacement", "a new server takes the place of one of two, while the leader changes",
        Bounds { terms: 2, timeouts: 2, changes: 1, ..PAIR }),
];

//! Worlds that are small enough to be searched to their end, and large enough for the mistakes that Raft's rules are there to prevent.

use super::{Bounds, Model};

#[rustfmt::skip]
pub(super) fn all() -> Vec<Model> {
    let pair = Bounds { voters: 2, terms: 1, rounds: u8::MAX, ..Bounds::default() };
    let trio = Bounds { voters: 3, ..pair };
    let small = Model::bounded;
    let large = |name, about, bounds| Model { is_large: true, ..Model::bounded(name, about, bounds) };
    vec![
        small("election", "three servers elect a leader, which takes a command",
            Bounds { timeouts: 1, proposals: 1, ..trio }),
        small("log", "two servers elect leaders in two terms, which take a command",
            Bounds { terms: 2, timeouts: 3, proposals: 1, ..pair }),
        small("vote", "one of two servers crashes while it writes its vote",
            Bounds { timeouts: 2, restarts: 1, slow_disks: true, ..pair }),
        small("restart", "one of two servers restarts while a leader takes a command",
            Bounds { terms: 2, timeouts: 2, proposals: 1, restarts: 1, ..pair }),
        small("read", "a client reads from one of two servers while the leader changes",
            Bounds { terms: 2, timeouts: 2, proposals: 1, reads: 1, rounds: 2, ..pair }),
        small("member", "a new server takes the place of the only one",
            Bounds { timeouts: 2, proposals: 1, changes: 1, voters: 1, ..pair }),
        small("damage", "a sector is damaged on one of two disks while a leader takes a command",
            Bounds { timeouts: 1, proposals: 1, damages: 1, ..pair }),
        small("rivals", "two of three servers campaign in one term",
            Bounds { timeouts: 2, ..trio }),
        large("rivals-crash", "two of three servers campaign in one term, and one crashes while it writes",
            Bounds { timeouts: 2, restarts: 1, slow_disks: true, ..trio }),
        large("successor", "three servers elect leaders in two terms, which take a command",
            Bounds { terms: 2, timeouts: 2, proposals: 1, ..trio }),
        large("heir", "three servers elect leaders in two terms, and the second one must have what the first one committed",
            Bounds { terms: 2, timeouts: 3, ..trio }),
        large("replacement", "a new server takes the place of one of two, while the leader changes",
            Bounds { terms: 2, timeouts: 2, changes: 1, ..pair }),
    ]
}

//! The target `link` on seeded random inputs, as a property test.

use fuzz_harness::link::{Reached, reach};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::length::short_or_full;

/// Three inputs of four have no rewritten packet, and two no restart either: the target checks more then.
fn input(seed: u64) -> Vec<u8> {
    let kinds = [250, 250, 252, 256][(seed / 4 % 4) as usize];
    let step = |number: u64| {
        let bits = xxh3_64_with_seed(&number.to_le_bytes(), seed);
        [((bits >> 32) % kinds) as u8, bits as u8, (bits >> 8) as u8, (bits >> 16) as u8]
    };
    [seed as u8].into_iter().chain((0..500).flat_map(step)).collect()
}

#[test]
fn long_links_keep_their_promises_on_any_path() {
    let (seeds, mut all) = (short_or_full(400, 40_000), Reached::default());
    for seed in 0..seeds {
        let Ok(one) = std::panic::catch_unwind(|| reach(&input(seed))) else { panic!("seed {seed}") };
        all.delivered += one.delivered;
        all.lost += one.lost;
        all.forged += one.forged;
        all.given_up += one.given_up;
    }
    assert!(all.delivered > 30 * seeds && all.lost > 5 * seeds, "{all:?}");
    assert!(all.forged > seeds / 2 && all.given_up > seeds / 8, "{all:?}");
}

//! The log of many groups, with a crash at each of its operations.

use fuzz_harness::shared_log::{Counts, play};
use xxhash_rust::xxh3::xxh3_64_with_seed;

#[test]
fn long_no_crash_loses_anything_and_damage_hits_only_its_groups() {
    let seeds = if std::env::var("RAFT_TESTS").is_ok_and(|form| form == "full") { 2_000 } else { 20 };
    let mut counts = Counts::new();
    for seed in 0..seeds {
        let input: Vec<u8> = (0..100).flat_map(|at| xxh3_64_with_seed(&[at], seed).to_le_bytes()).collect();
        println!("seed {seed}");
        play(&input, seed % 20 == 0, &mut counts);
    }
    println!("{counts:?}");
    assert!(counts.len() == 9 && counts.values().all(|count| *count >= 10));
}

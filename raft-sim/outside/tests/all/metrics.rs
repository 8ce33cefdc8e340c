//! The metrics of a run, on which `cargo xtask speed` rests.

use raft_sim_outside::Metrics;

use super::*;

/// The report of ten seconds in which a fault lasts from second 2 to second 6.
fn run_with(target: Target, what: Trouble) -> Report {
    let faults = vec![Fault { at_ms: 2_000, for_ms: Some(4_000), target, what }];
    let report = run_node(&Plan { seconds: 10, faults, ..plain() });
    assert_eq!(failure(&report), "");
    report
}

#[test]
fn a_percentile_is_a_latency_that_occurred() {
    let metrics = Metrics { latencies: vec![10, 20, 30, 40], ..Metrics::default() };
    assert_eq!([0, 50, 51, 99, 200].map(|percent| metrics.latency(percent)), [10, 20, 30, 40, 40]);
    assert_eq!(Metrics::default().latency(50), 0);
}

#[test]
fn a_follower_lags_while_it_is_cut_off_but_not_while_it_is_down() {
    let [cut, down] = [Trouble::Cut(Links::All), Trouble::Kill].map(|it| run_with(Target::Follower(0), it));
    assert!((2 * SECOND..4 * SECOND).contains(&cut.metrics.lagging), "{}", cut.metrics.lagging);
    assert!(down.metrics.lagging < SECOND, "{}", down.metrics.lagging);
    assert_eq!(cut.metrics.latencies.len() as u64, count(&cut, "requests done"));
    assert!(cut.metrics.latency(100) > 3 * SECOND, "the follower's clients wait for the links");
}

#[test]
fn a_pause_counts_from_the_end_of_a_fault_and_lasts_until_the_end_of_the_run() {
    let [mended, lasting] = [Some(4_000), None].map(|for_ms| {
        let kill =
            |place| Fault { at_ms: 2_000, for_ms, target: Target::Follower(place), what: Trouble::Kill };
        run_node(&Plan { seconds: 10, faults: vec![kill(0), kill(1)], ..plain() }).metrics
    });
    assert!(mended.longest_pause < 2 * SECOND, "{}", mended.longest_pause);
    assert!(lasting.longest_pause > 7 * SECOND, "{}", lasting.longest_pause);
    assert!(mended.last_term > lasting.last_term);
}

#[test]
fn a_shared_seed_stays_in_the_file_and_changes_the_run() {
    let own = Plan { seconds: 2, ..plain() };
    let shared = Plan { has_shared_seed: true, ..own.clone() };
    assert_eq!(Plan::from_json(&shared.to_json()).as_ref(), Ok(&shared));
    let [own, shared] =
        [own, shared].map(|plan| run_recorded(&plan, &whole_node::start, None, false).0.fingerprint);
    assert_ne!(own, shared);
}

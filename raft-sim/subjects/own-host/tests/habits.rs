//! A careful host passes, and each mistake is caught.

use subject_own_host::{Habit, hunt};

#[test]
fn a_careful_host_passes() {
    hunt(Habit::Careful).events(4_000).seeds(0..40).run();
}

#[test]
fn a_host_that_queues_its_batches_passes() {
    hunt(Habit::Queues).events(4_000).seeds(0..40).run();
}

fn is_caught(habit: Habit) {
    let report = hunt(habit).events(4_000).seeds(0..200).first_failure().expect("a seed fails");
    let failure = report.failure.expect("the run has failed");
    println!("{habit:?}: seed {}, {}: {}", report.seed, failure.oracle, failure.what);
    let careful = hunt(Habit::Careful).replay(&hunt(habit).events(4_000).plan(report.seed));
    assert_eq!(careful.failure, None, "the mistake is the cause");
}

#[test]
fn a_batch_that_is_reported_before_its_sync_is_caught() {
    is_caught(Habit::ReportsBeforeSync);
}

#[test]
fn going_on_after_a_failed_write_is_caught() {
    is_caught(Habit::GoesOnAfterFailure);
}

#[test]
fn batches_out_of_order_are_caught() {
    is_caught(Habit::BatchesOutOfOrder);
}

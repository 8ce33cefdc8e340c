//! The event at which a failing run was lost is found.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_sim::choices::Choices;
use raft_sim::run::{RunOptions, run_seed};
use raft_sim::{Plan, swarm};
use raft_sim_inspect::why::{NoAnswer, why};

/// A leader with a lease answers stale reads if its clock slows down: see `leases.rs`. Whether a client asks it then is a matter of chance.
#[test]
fn long_more_futures_fail_after_the_event_than_before() {
    let failing = crate::leases::slow_clocks().find_map(|setup| {
        let (seed, options) =
            (setup.seed, RunOptions { setup: Some(setup.clone()), ..RunOptions::default() });
        // Longer runs take longer.
        let failure = run_seed(seed, &options).failure.filter(|failure| failure.event < 4_000);
        failure.map(|failure| (setup, failure))
    });
    let (setup, failure) = failing.expect("one of them has a stale read");
    let found = why(&Plan::implied_by(&setup), 4, 2, &|| false).expect("it fails");
    assert_eq!(found.failure, failure);
    assert!(found.shares.is_sorted_by_key(|share| share.event));
    assert_eq!(found.shares.last().map(|last| (last.event, last.failed)), Some((failure.event, 4)));
    let jump = found.jump().expect("a slow clock decides it");
    assert!(jump.from < jump.to && jump.to <= failure.event, "{jump:?}");
    assert!(jump.percent_before < jump.percent_after, "{jump:?}");
    assert_eq!(
        why(&Plan::implied_by(&setup), 4, 1, &|| false).map(|again| again.shares),
        Ok(found.shares),
        "on any number of threads"
    );
    assert_eq!(why(&Plan::implied_by(&setup), 4, 1, &|| true).err(), Some(NoAnswer::NoTime));
}

#[test]
fn a_run_that_does_not_fail_was_not_lost() {
    let healthy = swarm::draw(7, &mut Choices::seeded(7));
    assert_eq!(why(&Plan::implied_by(&healthy), 8, 1, &|| false).err(), Some(NoAnswer::Passes));
}

/// The control: the links lose everything, so no future has a leader.
#[test]
fn a_run_that_was_lost_from_its_beginning_has_no_jump() {
    let mut setup = swarm::draw(1, &mut Choices::seeded(1));
    (setup.events, setup.faults, setup.load.clients) = (100, Vec::new(), 1);
    (setup.network.loss_ppm, setup.network.noise.loss_ppm) = (1_000_000, 1_000_000);
    let found = why(&Plan::implied_by(&setup), 4, 2, &|| false).expect("it fails");
    assert_eq!(found.jump(), None, "{found:?}");
    assert!(found.is_complete);
    let asked = AtomicU64::new(0);
    let cut_off = why(&Plan::implied_by(&setup), 4, 1, &|| asked.fetch_add(1, Ordering::Relaxed) >= 8)
        .expect("two events were tried");
    assert_eq!((cut_off.is_complete, cut_off.jump()), (false, None), "what was not measured is no jump");
}

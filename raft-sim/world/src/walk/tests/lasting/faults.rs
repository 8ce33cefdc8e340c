//! Each fault and each kind of load has its effect on a run, and the metrics show it.

use super::*;
use crate::counts::LOST_AT_FULL_QUEUE;
use crate::plan::LastingDraft;

/// Each fault strikes the only voter, and so shows in what its clients get.
#[test]
fn each_fault_of_a_machine_strikes() {
    let alone = plain(20).with(|it| it.voters = 1);
    let (all, slow) = (alone.pass().0.operations().0, 100_000);
    for fault in [
        Fault::Kill,
        Fault::PowerLoss,
        Fault::Stop,
        Fault::Pause,
        Fault::DiskFull(0),
        Fault::DiskSlow(slow),
        Fault::DiskNarrow(100),
        Fault::DiskHung,
        Fault::SyncsFail,
        Fault::StoreSlow(slow),
        Fault::StoreHung,
    ] {
        let left = alone.clone().fault(2_000, Leader, fault).pass().0.operations().0;
        assert!(left < all * 2 / 3, "{fault:?}: {left} of {all}");
    }
}

#[test]
fn each_fault_of_the_leaders_links_costs_it_the_leadership() {
    use Links::{All, In, Out};
    for fault in [Fault::Cut(In), Fault::Cut(Out), Fault::Flap(All, 1_000, 1_000), Fault::Delay(All, 1_000)] {
        assert!(plain(38).fault(12_000, Leader, fault).pass().count("leaders") > 1, "{fault:?}");
    }
}

/// Some seeds draw leases. The node is told the true bound, and readers give their ages by its clock.
#[test]
fn reads_stay_fresh_beside_clocks_that_drift() {
    for seed in 0..6 {
        let mut case = plain(12).with(|it| (it.seed, it.timing.drift_ppm) = (seed, 100_000));
        (case.deployment.settings, case.deployment.has_readers) = (Variety::Uniform, true);
        assert!(
            case.fault(6_000, Leader, Fault::Cut(Links::All)).pass().count("reads within a bound: judged")
                > 20
        );
    }
}

#[test]
fn datagrams_arrive_again_unless_they_are_in_a_stream() {
    let events = |duplicate_ppm, old_ppm, stream_buffer_bytes| {
        let network =
            crate::steps::Network { duplicate_ppm, old_ppm, stream_buffer_bytes, ..Default::default() };
        plain(25).with(|it| it.timing.network = network).pass().0.events
    };
    let usual = events(0, 0, None);
    assert!(events(250_000, 0, None) > usual * 21 / 20 && events(0, 250_000, None) > usual * 41 / 40);
    assert_eq!(events(250_000, 250_000, Some(1 << 20)), events(0, 0, Some(1 << 20)));
}

#[test]
fn a_rolling_restart_with_mixed_settings_keeps_the_service() {
    let case = plain(45).with(|it| it.deployment.settings = Variety::Mixed).task(2, Task::RestartAll(500));
    assert_eq!(case.pass().count("restarts by the operator"), 3);
}

#[test]
fn seeds_draw_each_hardship() {
    fn has(walk: &Walk, is_it: fn(Move) -> bool) -> bool {
        walk.steps.iter().any(|step| is_it(step.what))
    }
    let hardships: [fn(&Walk, Timing) -> bool; 10] = [
        |_, timing| timing.network.far_us > 0,
        |_, timing| timing.network.send_buffer_bytes.is_some(),
        |_, timing| timing.drift_ppm > 0,
        |_, timing| timing.network.duplicate_ppm > 0,
        |_, timing| timing.network.old_ppm > 0,
        |walk, _| has(walk, |what| what == Move::Fault(Fault::StateDamaged)),
        |walk, _| has(walk, |what| what == Move::Fault(Fault::SyncsFail)),
        |walk, _| has(walk, |what| what == Move::Fault(Fault::Cut(Links::Followers))),
        |walk, _| matches!(walk.steps[0].what, Move::Requests(steady) if steady.interval_us > SECOND),
        |walk, _| {
            walk.lasting.is_some_and(|it| it.settings == Variety::Mixed)
                && has(walk, |what| matches!(what, Move::Task(Task::RestartAll(_))))
        },
    ];
    let walks = Vec::from_iter((0..300).flat_map(|seed| Walks::from(LastingDraft::of_seed(seed)).walks));
    for (place, has) in hardships.iter().enumerate() {
        assert!(walks.iter().filter(|walk| has(walk, walk.timing.unwrap())).count() >= 3, "{place}");
    }
}

#[test]
fn the_plan_of_each_seed_survives_its_file() {
    for plan in (0..500).map(|seed| Walks::from(LastingDraft::of_seed(seed))) {
        assert_eq!(crate::Plan::parse("a plan".as_ref(), &plan.to_text()), Ok(plan.into()));
    }
}

#[test]
fn only_datagrams_for_a_machine_without_power_fill_the_send_buffer() {
    let dropped = [Fault::Kill, Fault::PowerLoss].map(|fault| {
        let case = plain(8).with(|it| it.timing.network.send_buffer_bytes = Some(10_000));
        case.fault(2_000, Follower(0), fault).run().count(LOST_AT_FULL_QUEUE)
    });
    assert!(dropped[0] == 0 && dropped[1] > 0, "{dropped:?}");
}

#[test]
fn a_store_is_scrubbed_soon_with_mixed_settings_and_otherwise_after_ten_minutes() {
    for (settings, seconds, rounds) in [(Variety::Mixed, 30, 3), (Variety::Default, 620, 1)] {
        let mut case = plain(seconds).with(|it| it.steady = requests(1, 50, 20));
        case.deployment = Deployment { settings, is_on_disk: true, state_bytes: 1 << 20, ..case.deployment };
        // Each of the three stores has four parts.
        assert!(case.pass().count("parts of stores that were scrubbed") >= rounds * 3 * 4);
    }
}

#[test]
fn a_percentile_is_a_latency_that_occurred() {
    let metrics = Metrics { latencies: vec![10, 20, 30, 40], ..Metrics::default() };
    assert_eq!([0, 50, 51, 99, 200].map(|percent| metrics.latency(percent)), [10, 20, 30, 40, 40]);
    assert_eq!(Metrics::default().latency(50), 0);
}

#[test]
fn a_follower_lags_while_it_is_cut_off_but_not_while_it_is_down() {
    let [cut, down] = [Fault::Cut(Links::All), Fault::Kill]
        .map(|fault| plain(10).step(2_000, Some(4_000), Follower(0), Move::Fault(fault)).pass());
    assert!((2 * SECOND..4 * SECOND).contains(&cut.metrics().lagging), "{}", cut.metrics().lagging);
    assert!(down.metrics().lagging < SECOND, "{}", down.metrics().lagging);
    assert_eq!(cut.metrics().latencies.len() as u64, cut.0.operations().0);
    assert!(cut.metrics().latency(100) > 3 * SECOND, "the follower's clients wait for the links");
}

#[test]
fn a_pause_counts_from_the_end_of_a_fault() {
    let [mended, lasting] = [Some(4_000), None].map(|for_ms| {
        let kill = |case: Case, place| case.step(2_000, for_ms, Follower(place), Move::Fault(Fault::Kill));
        (0..2).fold(plain(10), kill).pass().metrics().clone()
    });
    assert!(mended.longest_pause < 2 * SECOND, "{}", mended.longest_pause);
    assert!(mended.last_term > lasting.last_term);
}

#[test]
fn the_seed_and_a_shared_seed_of_the_processes_change_the_run() {
    let cases = [
        plain(2),
        plain(2),
        plain(2).with(|it| it.seed = 1),
        plain(2).with(|it| it.deployment.has_shared_seed = true),
    ];
    let [one, again, other, shared] = cases.map(|case| case.pass().0.fingerprint);
    assert!(one == again && one != other && one != shared);
}

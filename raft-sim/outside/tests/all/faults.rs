//! Each fault and each kind of load has its effect on a run.

use super::flaws::{flawed, refuses_at_one_member, time};
use super::*;

/// Each fault strikes the only voter, and so shows in what its clients get.
#[test]
fn each_fault_of_a_machine_strikes() {
    let done = |faults: Vec<Fault>| {
        count(&run_node(&Plan { voters: 1, seconds: 20, faults, ..plain() }), "requests done")
    };
    let (all, slow) = (done(Vec::new()), 100_000);
    for what in [
        Trouble::Kill,
        Trouble::PowerLoss,
        Trouble::Stop,
        Trouble::Pause,
        Trouble::DiskFull(0),
        Trouble::DiskSlow(slow),
        Trouble::DiskNarrow(100),
        Trouble::DiskHung,
        Trouble::SyncsFail,
        Trouble::StoreSlow(slow),
        Trouble::StoreHung,
    ] {
        let left = done(vec![Fault { at_ms: 2_000, for_ms: None, target: Target::Leader, what }]);
        assert!(left < all * 2 / 3, "{what:?}: {left} of {all}");
    }
}

#[test]
fn each_fault_of_the_leaders_links_costs_it_the_leadership() {
    use raft_sim_outside::plan::Links::{All, In, Out};
    for what in
        [Trouble::Cut(In), Trouble::Cut(Out), Trouble::Flap(All, 1_000, 1_000), Trouble::Delay(All, 1_000)]
    {
        let faults = vec![Fault { at_ms: 12_000, for_ms: None, target: Target::Leader, what }];
        let report = run_node(&Plan { faults, ..plain() });
        assert!(report.failure.is_none() && count(&report, "leaders") > 1, "{what:?}: {:#?}", report.story);
    }
}

#[test]
fn only_a_fast_clock_shows_a_time_after_the_end_of_the_run() {
    let start =
        flawed(|io, request| if time(io) > 30_200_000 { io.exit() } else { Some(request) }, |_, _| None);
    let found = |clock_ppm| failure(&run(&Plan { seconds: 30, clock_ppm, ..plain() }, &start));
    assert_eq!(found(vec![0, -100_000]), "");
    assert!(found(vec![0, 100_000]).contains("n2 ends itself"));
}

/// The seed draws leases. The node is told the true bound, and readers give their ages by its clock.
#[test]
fn reads_stay_fresh_beside_clocks_that_drift() {
    let faults = vec![lasting(6_000, Target::Leader, Trouble::Cut(Links::All))];
    let plan = Plan { seconds: 12, has_default_settings: false, has_readers: true, faults, ..plain() };
    let mut with_leases = 0;
    for seed in 0..6 {
        let report = run_node(&Plan { seed, clock_ppm: vec![-100_000, 100_000, -100_000], ..plan.clone() });
        assert_eq!(failure(&report), "", "seed {seed}");
        with_leases +=
            report.story.iter().filter(|line| line.contains("lease_drift_ppm = Some(222223)")).count();
    }
    assert!(with_leases > 0);
}

#[test]
fn datagrams_arrive_again_unless_they_are_in_a_stream() {
    let again = |duplicate_ppm, old_ppm, is_stream| {
        let mut plan = Plan { seconds: 15, ..plain() };
        (plan.network.duplicate_ppm, plan.network.old_ppm, plan.network.is_stream) =
            (duplicate_ppm, old_ppm, is_stream);
        let report = run_node(&plan);
        assert_eq!(failure(&report), "");
        count(&report, "duplicates delivered to a live node")
    };
    assert!(again(50_000, 0, false) > 20 && again(0, 50_000, false) > 5);
    assert_eq!([again(0, 0, false), again(50_000, 50_000, true)], [0, 0]);
}

#[test]
fn mixed_settings_differ_between_machines_and_change_in_a_rolling_restart() {
    let tasks = vec![task(2, Work::RestartAll(500))];
    let plan = Plan { has_default_settings: false, has_mixed_settings: true, seconds: 35, tasks, ..plain() };
    let report = run_node(&plan);
    let settings: Vec<_> =
        report.story.iter().filter_map(|line| Some(line.split_once("election timeout")?.1)).collect();
    assert_eq!((failure(&report).as_str(), settings.len()), ("", 6), "{:#?}", report.story);
    assert!(settings[0] != settings[1] && settings[..3] != settings[3..], "{settings:#?}");
}

#[test]
fn an_idle_cluster_gets_few_requests_and_must_do_them() {
    let mut plan = Plan { seconds: 60, ..plain() };
    plan.load.idle_ms = Some(4_000);
    assert!((5..30).contains(&run_node(&plan).judged()));
    let deaf = flawed(|_, _| None, |_, _| None);
    assert!(failure(&run(&plan, &deaf)).starts_with("availability"));
}

#[test]
fn seeds_draw_each_hardship_and_a_plan_without_its_key_has_none() {
    let has: [fn(&Plan) -> bool; 10] = [
        |plan| plan.network.far_us > 0,
        |plan| plan.network.send_buffer_bytes.is_some(),
        |plan| plan.faults.iter().any(|fault| fault.what == Trouble::StateDamaged),
        |plan| plan.clock_ppm.iter().any(|ppm| *ppm != 0),
        |plan| plan.network.duplicate_ppm > 0,
        |plan| plan.network.old_ppm > 0,
        |plan| plan.faults.iter().any(|fault| fault.what == Trouble::SyncsFail),
        |plan| plan.has_mixed_settings && plan.tasks.iter().any(|it| matches!(it.what, Work::RestartAll(_))),
        |plan| plan.load.idle_ms.is_some(),
        |plan| plan.faults.iter().any(|fault| fault.what == Trouble::Cut(Links::Followers)),
    ];
    for (place, has) in has.iter().enumerate() {
        assert!((0..300).map(Plan::of_seed).filter(has).count() >= 3 && !has(&plain()), "{place}");
    }
}

#[test]
fn a_trace_has_each_kind_of_record_and_does_not_change_the_run() {
    let (start, faults) =
        (flawed(refuses_at_one_member, |_, _| None), vec![lasting(1_000, Target::Newest, Trouble::Pause)]);
    let plan = Plan { faults, ..plain() };
    let [quiet, traced] = [false, true].map(|trace| run_recorded(&plan, &start, None, trace).0);
    assert_eq!((quiet.fingerprint, &quiet.failure), (traced.fingerprint, &traced.failure));
    assert_eq!(quiet.culprit().map(|culprit| culprit.node), Some(2));
    let kinds: BTreeSet<Kind> = traced.trace.records.iter().map(|record| record.what.kind()).collect();
    assert!(kinds.len() == 5 && quiet.trace.records.is_empty() && traced.history.is_some());
    assert!(traced.trace.records.iter().any(|record| matches!(record.what, What::Committed { .. })));
    let story = Story::of(&traced).expect("it fails").to_string();
    assert!(story.contains("raft-sim/outside/src/availability.rs"), "{story}");
}

/// Clients that ask for nothing but one closing read, which they repeat until it is answered.
#[derive(Default)]
struct ReadsAtTheEnd {
    may_ask: bool,
    is_closed: bool,
}

impl Operations for ReadsAtTheEnd {
    fn ask(&mut self, _: u64, _: u64, _: Wish, _: &mut Draw<'_>) -> Option<(bool, Vec<u8>)> {
        std::mem::take(&mut self.may_ask).then(|| (false, vec![0, 0]))
    }

    fn end(&mut self, _: u64, _: u64, reply: &Reply) -> Result<(), String> {
        self.is_closed = matches!(reply, Reply::Done(_));
        self.may_ask = !self.is_closed;
        Ok(())
    }

    fn verdict(&mut self, failure: Option<Breach>) -> Option<Breach> {
        failure
    }

    fn begin_closing(&mut self) {
        self.may_ask = true;
    }

    fn is_closed(&self) -> bool {
        self.is_closed
    }
}

#[test]
fn all_faults_end_for_the_closing_operations() {
    for what in [Trouble::Kill, Trouble::Pause, Trouble::DiskHung, Trouble::StoreHung, Trouble::SyncsFail] {
        let plan =
            Plan { voters: 1, seconds: 5, faults: vec![lasting(1_000, Target::Leader, what)], ..plain() };
        let mut clients = ReadsAtTheEnd::default();
        let (_, report) = run_recorded(&plan, &whole_node::start, Some(&mut clients), false);
        assert_eq!(
            (failure(&report).as_str(), report.judged(), clients.is_closed),
            ("", 0, true),
            "{what:?}"
        );
    }
    let (plan, deaf) = (Plan { seconds: 1, ..plain() }, flawed(|_, _| None, |_, _| None));
    let (_, report) = run_recorded(&plan, &deaf, Some(&mut ReadsAtTheEnd::default()), false);
    assert!(failure(&report).contains("a closing operation has no answer"), "{}", failure(&report));
}

#[test]
fn only_datagrams_for_a_machine_without_power_fill_the_send_buffer() {
    let dropped = [Trouble::Kill, Trouble::PowerLoss].map(|what| {
        let mut plan =
            Plan { seconds: 8, faults: vec![lasting(2_000, Target::Follower(0), what)], ..plain() };
        plan.network.send_buffer_bytes = Some(10_000);
        count(&run_node(&plan), "datagrams that met a full send buffer")
    });
    assert!(dropped[0] == 0 && dropped[1] > 0, "{dropped:?}");
}

#[test]
fn a_damaged_state_is_replaced_and_the_rule_fires_if_it_is_not() {
    let faults = [Trouble::Flap(Links::All, 4_000, 100), Trouble::StateDamaged];
    let mut plan =
        Plan { faults: faults.map(|what| lasting(2_000, Target::Follower(0), what)).into(), ..plain() };
    plan.hardware.state_bytes = 100_000;
    let report = run_node(&plan);
    assert_eq!((failure(&report), count(&report, "states installed")), (String::new(), 1));
    let loses_snapshots =
        flawed(|_, request| Some(request), |_, bytes| (bytes.len() > 1_000).then_some(u64::MAX));
    let found = failure(&run(&plan, &loses_snapshots));
    assert!(found.contains("still waits for a new state"), "{found}");
}

#[test]
fn a_store_is_scrubbed_soon_with_mixed_settings_and_otherwise_after_ten_minutes() {
    for (has_mixed_settings, seconds, rounds) in [(true, 30, 3), (false, 620, 1)] {
        let mut plan =
            Plan { has_mixed_settings, has_default_settings: !has_mixed_settings, seconds, ..plain() };
        (plan.hardware.is_on_disk, plan.hardware.state_bytes) = (true, 1 << 20);
        plan.load.steady.per_second = 1;
        let report = run_node(&plan);
        assert_eq!(failure(&report), "");
        // Each of the three stores has four parts.
        assert!(
            count(&report, "parts of stores that were scrubbed") >= rounds * 3 * 4,
            "{:?}",
            report.counts
        );
    }
}

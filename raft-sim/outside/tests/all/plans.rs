//! The node in fixed plans: regressions, known defects, and scenarios of its leadership and membership.

use super::flaws::{Flaw, flawed};
use super::*;

#[test]
fn what_failed_once_does_not_fail_again() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bugs/regressions/outside");
    let files: Vec<_> = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    assert!(files.len() >= 13);
    let run = |at: u64| (&files[at as usize], run_node(&read(&files[at as usize])));
    let mut reports = Vec::new();
    sweep(cores(), 0..files.len() as u64, &run, &|_| false, &mut |report| reports.push(report));
    for (file, report) in reports {
        assert_eq!(failure(&report), "", "{}", file.display());
        let judged = ["each must be done", "under overload"]
            .map(|how| count(&report, &format!("requests judged: {how}")));
        let is_idle = fs::read_to_string(file).unwrap().contains("\"idle_ms\":");
        assert!(judged[0] + judged[1] > if is_idle { 3 } else { 50 }, "{}", file.display());
    }
}

#[test]
fn each_known_defect_has_a_plan_that_shows_it_and_is_on_the_page_of_limits() {
    let page = fs::read_to_string(
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/known-issues.md"),
    )
    .unwrap();
    for defect in KNOWN_DEFECTS {
        let plan = read(format!("defects/outside/{}.json", defect.name).as_ref());
        assert_eq!(known_defect(&plan, &run_node(&plan), &run_node), Some(defect.name));
        assert!(page.contains(&format!("`{}`", defect.name)), "{}", defect.name);
    }
}

#[test]
fn long_the_first_seeds_pass_or_have_a_known_defect() {
    for seed in 0..short_or_full(2, 30) {
        let plan = Plan::of_seed(seed);
        let report = run_node(&plan);
        let is_known = known_defect(&plan, &report, &run_node).is_some();
        assert!(report.failure.is_none() || is_known, "seed {seed}: {}", failure(&report));
    }
}

#[test]
fn a_plan_is_one_run_and_survives_its_file() {
    assert!((0..500).map(Plan::of_seed).all(|plan| Plan::from_json(&plan.to_json()) == Ok(plan)));
    let [one, again, other] = [1, 1, 2]
        .map(|seed| run_recorded(&Plan { seed, ..plain() }, &whole_node::start, None, false).0.fingerprint);
    assert!(one == again && one != other);
}

/// Clients write at three fifths of the line, so the log that follows the copy is longer than `pinned_bytes_max`.
#[test]
fn long_a_member_joins_under_load_with_one_copy() {
    let mut plan =
        Plan { voters: 1, seconds: short_or_full(30, 85), tasks: vec![task(10, Work::Add)], ..plain() };
    let size = short_or_full(1, 10);
    (plan.hardware.state_bytes, plan.hardware.is_on_disk) = (size * 3_000_000 * size, true);
    (plan.network.bytes_per_second, plan.network.is_stream, plan.load.past) = (size * 1_200_000, true, 1_200);
    plan.load.steady = Requests { per_second: size * 18, reads_percent: 0, bytes: 40_000 };
    let report = run_node(&plan);
    assert_eq!(
        [count(&report, "calls done"), count(&report, "states installed")],
        [1, 1],
        "{:#?}",
        report.story
    );
}

#[test]
fn a_short_stall_of_the_leaders_store_costs_no_leadership() {
    let stall = Fault { at_ms: 3_000, for_ms: Some(1_200), target: Target::Leader, what: Trouble::StoreHung };
    let mut plan = Plan { seconds: 8, faults: vec![stall], ..plain() };
    (plan.load.steady.per_second, plan.hardware.command_us) = (500, 1_000);
    assert_eq!(count(&run_node(&plan), "leaders"), 1);
}

/// The only voter is unfit itself, by a burst of writes.
#[test]
fn a_newcomer_that_installs_its_state_replaces_no_voter() {
    let mut plan =
        Plan { voters: 1, seconds: 20, tasks: vec![task(11, Work::Replace(Target::Leader))], ..plain() };
    (plan.hardware.state_bytes, plan.hardware.install_bytes_per_second) = (2_000_000, 100_000);
    (plan.hardware.command_us, plan.load.past) = (2_000, 1_500);
    let requests = Requests { per_second: 700, reads_percent: 0, bytes: 20 };
    plan.load.surges.push(Surge { at_ms: 9_000, for_ms: 4_000, requests, target: None, is_once: false });
    let report = run_node(&plan);
    assert_eq!(
        [count(&report, "states installed"), count(&report, "calls done")],
        [1, 0],
        "{:#?}",
        report.story
    );
}

/// The log behind the copy would fill the disk of the only voter.
#[test]
fn a_copy_for_a_dead_newcomer_is_given_up_when_room_runs_out() {
    let mut plan =
        Plan { voters: 1, seconds: 90, byte_weight: 16, tasks: vec![task(10, Work::Add)], ..plain() };
    (plan.hardware.state_bytes, plan.hardware.is_on_disk, plan.load.past) = (200_000_000, true, 1_500);
    plan.network.bytes_per_second = 100_000_000;
    plan.load.steady = Requests { per_second: 50, reads_percent: 0, bytes: 40_000 };
    let fault = |at_ms, target, what| Fault { at_ms, for_ms: None, target, what };
    plan.faults = vec![
        fault(11_500, Target::Newest, Trouble::Kill),
        fault(12_000, Target::Leader, Trouble::DiskFull(300_000_000)),
    ];
    let report = run_node(&plan);
    assert_eq!(
        [count(&report, "states installed"), count(&report, "requests refused")],
        [0, 0],
        "{:#?}",
        report.story
    );
}

/// An odd seed draws priorities, which must not bring the leadership back for long.
#[test]
fn a_leader_hands_over_to_a_voter_that_reaches_more_and_all_serve() {
    use raft_sim_outside::plan::Links::{To, With};
    for (seed, voters, target, links) in [
        (0, 3, Target::Leader, With(0)),
        (1, 3, Target::Leader, To(0)),
        (5, 3, Target::Follower(0), To(0)),
        (9, 5, Target::Leader, With(1)),
    ] {
        let faults = vec![Fault { at_ms: 12_000, for_ms: None, target, what: Trouble::Cut(links) }];
        let plan = Plan { seed, voters, seconds: 90, has_default_settings: seed == 0, faults, ..plain() };
        let report = run_node(&plan);
        let lost = count(&report, "requests refused") + count(&report, "requests with an unknown outcome");
        assert!(
            report.failure.is_none() && lost == 0 && count(&report, "leaders") <= 5,
            "{lost}: {:#?}",
            report.story
        );
    }
}

/// Either end of a cut link can go, and so can a dead voter beside a slow one.
#[test]
fn a_removal_that_leaves_no_worse_a_majority_is_done() {
    let fault = |at_ms, target, what| Fault { at_ms, for_ms: None, target, what };
    let cut = vec![fault(2_000, Target::Leader, Trouble::Cut(Links::With(0)))];
    let slow = vec![
        fault(2_000, Target::Follower(0), Trouble::DiskSlow(400)),
        fault(2_000, Target::Follower(1), Trouble::Kill),
    ];
    for (faults, leaving) in [(cut.clone(), 0), (cut, 1), (slow, 1)] {
        let report = run_node(&Plan {
            faults,
            tasks: vec![task(14, Work::Remove(Target::Follower(leaving)))],
            ..plain()
        });
        assert_eq!((failure(&report).as_str(), count(&report, "calls done")), ("", 1), "{:#?}", report.story);
    }
}

#[test]
fn a_voter_that_is_down_costs_no_leadership() {
    let faults =
        vec![Fault { at_ms: 2_000, for_ms: Some(9_000), target: Target::Follower(0), what: Trouble::Kill }];
    assert_eq!(count(&run_node(&Plan { faults, ..plain() }), "leaders"), 1);
}

/// In the 240 ms after the second stop, only a handover can give a leader.
#[test]
fn a_leader_that_stops_chooses_no_successor_that_has_just_stopped() {
    for place in 0..4 {
        let stop = |at_ms, target| Fault { at_ms, for_ms: None, target, what: Trouble::Stop };
        let faults = vec![stop(2_759, Target::Follower(place)), stop(2_760, Target::Leader)];
        let report = run_node(&Plan { voters: 5, seconds: 3, faults, ..plain() });
        assert_eq!(count(&report, "leaders"), 2, "{:#?}", report.story);
    }
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn a_learner_is_a_member_once_it_is_added_and_votes_only_after_the_second_call() {
    let plan = Plan { seconds: 8, tasks: vec![Task { at_ms: 3_000, what: Work::AddAndPromote }], ..plain() };
    let report = run_node(&plan);
    assert_eq!(
        (&*failure(&report), count(&report, "learners added"), count(&report, "calls done")),
        ("", 1, 2)
    );
    let flaws: [(&str, Flaw); 2] = [
        ("and votes", |_, request| match request {
            Request::AddLearner { id, newcomer } => {
                Some(Request::Amend { id, leaving: None, newcomer: Some(newcomer) })
            }
            other => Some(other),
        }),
        ("no machine has had", |_, request| match request {
            Request::AddLearner { id, .. } => Some(Request::AddLearner { id, newcomer: 1 }),
            other => Some(other),
        }),
    ];
    for (words, flaw) in flaws {
        let found = failure(&run(&plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(words), "{words}: {found}");
    }
}

#[test]
fn each_plan_of_an_open_defect_fails() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bugs/defects/outside");
    for file in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        assert!(failure(&run_node(&read(&file))).starts_with("availability"), "{}", file.display());
    }
}

#[test]
fn a_plan_file_may_have_crlf_and_no_impossible_values() {
    let text = plain().to_json();
    assert_eq!(Plan::from_json(&text.replace('\n', "\r\n")), Ok(plain()));
    for (from, to, told) in [
        ("\"clock_ppm\": []", "\"clock_ppm\": [5, -2147483648]", "clock_ppm is 2147483648"),
        ("\"has_mixed_settings\": false", "\"has_mixed_settings\": true", "set one to false"),
        ("\"old_ppm\":0", "\"old_ppm\":999999", "old_ppm is 999999"),
        ("\"past\"", "\"idle_ms\":0,\"past\"", "idle_ms is 0"),
    ] {
        let error = Plan::from_json(&text.replace(from, to)).unwrap_err();
        assert!(error.contains(told), "{error}");
    }
}

#[test]
fn a_second_fault_in_the_same_moment_excuses_a_slow_succession() {
    let faults = vec![
        lasting(4_000, Target::Leader, Trouble::Stop),
        lasting(4_000, Target::Follower(0), Trouble::Cut(Links::All)),
    ];
    assert_eq!(failure(&run_node(&Plan { seconds: 6, faults, ..plain() })), "");
}

#[test]
fn a_value_out_of_range_is_refused_with_its_range() {
    let many = plain().to_json().replace("\"voters\": 3", "\"voters\": 99");
    assert_eq!(Plan::from_json(&many), Err("voters is 99; give a number from 1 to 7".to_owned()));
}

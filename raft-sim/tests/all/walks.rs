//! The random walks that follow a run.

use raft_sim::Plan;
use raft_sim::counts::Counts;
use raft_sim::run::{FailureReport, RunOptions, RunReport, run_plan, run_seed};
use raft_sim::trace::What;
use serde_json::{Value, json};

fn one_walk(is_of_pair: bool, moves: &[&str]) -> Result<Plan, serde_json::Error> {
    let steps: Vec<Value> = moves
        .iter()
        .zip(0..)
        .map(|(what, dice)| json!({ "what": what, "at": "Leader", "dice": dice }))
        .collect();
    let mut plan = json!(Plan::of_seed(1));
    plan["deployment"] = json!({ "walk": { "is_of_pair": is_of_pair, "settings": 7, "steps": steps } });
    serde_json::from_value(plan)
}

fn traced(plan: &Plan) -> RunReport {
    run_plan(plan, &RunOptions { trace: true, ..RunOptions::default() })
}

#[test]
fn walks_change_much_and_hardly_ever_end_early() {
    let mut counts = Counts::default();
    for seed in 0..4 {
        let report = run_seed(seed, &RunOptions::default());
        assert_eq!(report.failure_line(), None);
        counts.add_all(&report.counts);
    }
    let walks = counts.get("random walks");
    assert!(walks >= 4 * 8, "{walks}");
    for name in
        ["elections in walks", "snapshots restored in walks", "calms in which the cluster of a walk settled"]
    {
        assert!(counts.get(name) >= 2 * walks, "{} {name}", counts.get(name));
    }
    assert!(counts.get("walks that ended since an only voter lost data") * 20 <= walks);
}

#[test]
fn a_plan_can_be_one_walk_which_is_the_same_with_a_trace_and_from_its_file() {
    for is_of_pair in [false, true] {
        let plan = one_walk(is_of_pair, &["Calm", "Weather", "Commands", "Crash", "Calm"]).unwrap();
        let (report, plain) = (
            traced(&plan),
            run_plan(&serde_json::from_str(&plan.to_text()).unwrap(), &RunOptions::default()),
        );
        assert_eq!(report.failure_line(), None);
        assert!(report.events > 20);
        assert_eq!((report.fingerprint, report.events), (plain.fingerprint, plain.events));
        assert_eq!(report.plan(), plan);
        assert!(has_step(&report, "crash the process"));
    }
}

fn has_step(report: &RunReport, name: &str) -> bool {
    report
        .trace
        .records
        .iter()
        .any(|it| matches!(&it.what, What::Note { about: "step", detail } if detail == name))
}

#[test]
fn a_walk_goes_on_in_the_cluster_that_replaces_a_lost_one() {
    let report = traced(
        &one_walk(false, &["Calm", "Commands", "Calm", "Refound", "Join", "Commands", "Calm"]).unwrap(),
    );
    assert_eq!(report.failure_line(), None);
    let counts = &report.counts;
    let restores = counts.get("drills that restored a backup")
        + counts.get("drills that forced a bootstrap from a copy of a disk");
    assert_eq!((restores, counts.get("calms in which the cluster of a walk settled")), (1, 4));
}

#[test]
fn a_failing_walk_keeps_only_the_steps_that_it_needs() {
    // The core has no such defect, so this run has a rule of its own.
    let run = |plan: &Plan, _| {
        let mut report = traced(plan);
        let failure = raft_sim_oracles::failure::Failure::new(
            raft_sim::FailureKind::Invariant,
            "core",
            "both".to_owned(),
        );
        let fails = has_step(&report, "seal the log") && has_step(&report, "crash the process");
        report.failure = fails.then(|| FailureReport::of(failure, report.events, 0));
        report
    };
    let plan = one_walk(false, &["Calm", "Seal", "Commands", "Beat", "Crash", "Query", "Calm"]).unwrap();
    let shrunk = raft_sim::shrink::shrink_with(&run, &plan, &|| false, &mut |_| {}).unwrap();
    let left = json!(shrunk.report.plan());
    let moves: Vec<&Value> =
        left["deployment"]["walk"]["steps"].as_array().unwrap().iter().map(|step| &step["what"]).collect();
    assert_eq!(moves, ["Seal", "Crash"]);
}

#[test]
fn an_unknown_move_and_too_many_steps_are_refused() {
    assert!(
        one_walk(false, &["Dance"])
            .unwrap_err()
            .to_string()
            .contains("unknown variant `Dance`, expected one of")
    );
    let error = one_walk(false, &["ClockBack"; 1_001]).unwrap().validate().unwrap_err();
    assert_eq!((error.setting, error.rule), ("deployment.walk", "must have at most 1,000 steps"));
}

#[test]
fn the_trace_of_a_walk_has_its_members_and_how_long_its_faults_last() {
    let steps = ["Calm", "Join", "Calm", "Strand", "Wait", "Mend", "ClockBack", "Calm"];
    let report = traced(&one_walk(false, &steps).unwrap());
    assert_eq!(report.failure_line(), None);
    let (mut faults, mut voter_counts) = (Vec::new(), Vec::new());
    for record in &report.trace.records {
        if let What::Fault { name, until, .. } = &record.what {
            faults.push((name.as_str(), *until > record.time));
        } else if let What::Members { voters, .. } = &record.what {
            voter_counts.push(voters.len());
        }
    }
    assert_eq!(faults, [("partition", true), ("clock set back", false)]);
    // The isolated leader begins to remove itself, and loses that entry later.
    assert_eq!(voter_counts, [3, 3, 3, 2, 3]);
}

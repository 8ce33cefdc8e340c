//! Walks: their plans, their traces, and what a `Check` does with them.

use std::time::Duration;

use raft_check::Outcome;
use raft_sim::counts::Counts;

use raft_sim::run::{FailureReport, RunOptions, RunReport, run_plan, run_seed};
use raft_sim::trace::What;
use raft_sim::{Ask, Check, Clients, Draw, Faults, Operation, Plan};
use raft_sim_inspect::shrink::shrink_walks;
use raft_sim_oracles::failure::Failure;
use raft_sim_world::plan::Walks;
use serde_json::{Value, json};

use crate::sum::{self, Flaw, Sum};

fn one_walk(is_of_pair: bool, moves: &[&str]) -> Result<Plan, serde_json::Error> {
    let steps: Vec<Value> = moves
        .iter()
        .zip(0..)
        .map(|(what, dice)| json!({ "what": what, "at": "Leader", "dice": dice }))
        .collect();
    let walk = json!({ "is_of_pair": is_of_pair, "settings": 7, "steps": steps });
    serde_json::from_value(json!({ "version": 3, "seed": 1, "clients": 1, "walks": [walk] }))
}

fn traced(plan: &Plan) -> RunReport {
    run_plan(plan, &RunOptions::traced())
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
    assert!(walks >= 4 * 4, "{walks}");
    for name in [
        "elections won",
        "snapshots restored in walks",
        "calms in which the cluster of a walk settled",
        "calls that the shipped client answered in walks",
    ] {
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
    let run = |plan: &Walks, _: &RunOptions| {
        let mut report = traced(&plan.clone().into());
        let failure = Failure::new(raft_sim::FailureKind::Invariant, "core", "both".to_owned());
        let fails = has_step(&report, "seal the log") && has_step(&report, "crash the process");
        report.failure = fails.then(|| FailureReport::of(failure, report.events, 0));
        report
    };
    let plan = one_walk(false, &["Calm", "Seal", "Commands", "Beat", "Crash", "Query", "Calm"]).unwrap();
    let shrunk = shrink_walks(plan.walks(), &run, &|| false, &mut |_| {}).unwrap();
    let left = json!(shrunk.report.plan());
    let moves: Vec<&Value> =
        left["walks"][0]["steps"].as_array().unwrap().iter().map(|step| &step["what"]).collect();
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
    let error = one_walk(false, &["ClockBack"; 1_001]).unwrap_err().to_string();
    assert!(error.contains("walk 0 must have at most 1,000 steps"), "{error}");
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

#[test]
fn a_step_that_is_repeated_too_often_and_too_many_voters_are_refused() {
    let rule_against = |edit: &dyn Fn(&mut Value)| {
        let mut plan = json!(one_walk(false, &["Call"]).unwrap());
        edit(&mut plan["walks"][0]);
        let error = serde_json::from_value::<Plan>(plan).unwrap_err().to_string();
        error[error.find("must").unwrap()..error.find(';').unwrap()].to_owned()
    };
    assert_eq!(
        rule_against(&|walk| walk["steps"][0]["times"] = json!(129)),
        "must have no step with `times` above 128"
    );
    let repeats_calm =
        |walk: &mut Value| walk["steps"][0] = json!({ "what": "Calm", "at": "Any", "times": 2, "dice": 0 });
    assert_eq!(rule_against(&repeats_calm), "must have `times` only in steps of the kind `Call`");
    for voters in [0, 8] {
        assert_eq!(rule_against(&|walk| walk["voters"] = json!(voters)), "must have 1 to 7 voters");
    }
}

#[test]
fn a_check_runs_the_users_state_machine_with_all_faults_or_with_none() {
    let counts = |faults, nodes| {
        let report =
            sum::check(Flaw::None, sum::add_or_ask).events(17_000).faults(faults).nodes(nodes).run_one(1);
        assert_eq!(report.failure_line(), None);
        report.counts
    };
    for nodes in [1, 3, 7] {
        let counts = counts(Faults::All, nodes);
        for name in ["operations answered", "power losses", "snapshots restored in walks"] {
            assert!(
                counts.get(name) > counts.get("random walks"),
                "{nodes} nodes: {} {name}",
                counts.get(name)
            );
        }
    }
    let calm = counts(Faults::None, 3);
    assert!(calm.get("operations answered") > 100, "{calm:?}");
    for name in ["processes killed", "power losses", "partitions", "full disk", "disk failure"] {
        assert_eq!(calm.get(name), 0, "{name}");
    }
}

/// A walk adds this many clients only when all others are busy.
fn one_from_client_20_on(_: &mut Draw<'_>, client: u32) -> Ask<u64, ()> {
    Ask::Command(if client >= 20 { 1 } else { 2 })
}

#[test]
fn a_users_failure_in_a_walk_is_shrunk_explained_and_replayed() {
    let check = sum::check(Flaw::None, one_from_client_20_on)
        .specification((), |(), ask, _| *ask != Ask::Command(1))
        .nodes(3)
        .events(4_000)
        .seeds(0..4);
    let found = check.first_failure().expect("a walk adds clients");
    let replayed = check.replay(&found.plan());
    assert_eq!(replayed.failure, found.failure);
    assert!(
        replayed.trace.records.iter().any(|it| matches!(&it.what, What::Called { asks, .. } if asks == "1"))
    );

    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| check.run())).unwrap_err();
    let message = panic.downcast_ref::<String>().expect("the message is formatted");
    assert!(message.contains("specification: the command 1 "), "{message}");
    let left =
        message.split(" walk has ").nth(1).and_then(|rest| rest.split(' ').next()?.parse::<u64>().ok());
    assert!(left.is_some_and(|steps| steps <= 20), "{message}");
}

/// Clients that rely on the clock. At the end, client 0 reads until two seconds have passed.
#[derive(Clone, Default)]
struct Punctual {
    closed_at: Option<Duration>,
}

impl Clients<Sum> for Punctual {
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> Ask<u64, ()> {
        sum::add_or_ask(draw, client)
    }

    fn closing(&mut self, draw: &mut Draw<'_>, client: u32, _: u32) -> Option<Ask<u64, ()>> {
        let end = *self.closed_at.get_or_insert(draw.now()) + Duration::from_secs(2);
        (client == 0 && draw.now() < end).then_some(Ask::Query(()))
    }

    fn check(&self, operations: &[Operation<Sum>]) -> Result<(), String> {
        let is_instant =
            |it: &&Operation<Sum>| matches!(it.outcome, Outcome::Ok { at, .. } if at.time <= it.call.time);
        operations.iter().find(is_instant).map_or(Ok(()), |it| Err(format!("{it:?} took no time")))
    }
}

#[test]
fn operations_take_time_in_a_walk_and_the_final_ones_can_wait_for_the_clock() {
    let check = Check::with_clients(Sum::new(Flaw::None), Punctual::default()).events(2_000);
    for seed in 0..3 {
        let report = check.run_one(seed);
        assert_eq!((report.failure_line(), report.counts.get("random walks")), (None, 2));
    }
}

#[test]
fn a_thousand_clients_finish_their_walks() {
    let report = sum::check(Flaw::None, sum::add_or_ask).clients(1_000).nodes(7).events(8_000).run_one(1);
    assert_eq!(report.failure_line(), None);
    assert!(report.counts.get("operations answered") >= 3 * 1_000);
}

#[test]
fn why_finds_the_event_after_which_a_walk_fails() {
    // The core has no such defect, so this run has a rule of its own: it fails if the node that the seed picks crashes.
    let mut plan =
        json!(one_walk(false, &["Calm", "Commands", "Crash", "Calm", "Commands", "Calm"]).unwrap());
    plan["walks"][0]["steps"][2]["at"] = json!("Any");
    let plan: Plan = serde_json::from_value(plan).unwrap();
    let crash = |report: &RunReport| {
        let record =
            report.trace.records.iter().find(|it| matches!(it.what, What::Killed | What::PowerLost { .. }));
        record.map(|it| (it.node, it.what == What::Killed, it.event)).expect("the step crashes a node")
    };
    let (node, is_kill, event) = crash(&traced(&plan));
    let run = |plan: &Walks, _: &RunOptions| {
        let mut report = traced(&plan.clone().into());
        let failure = Failure::new(raft_sim::FailureKind::Invariant, "core", "that crash".to_owned());
        let (crashed, was_killed, _) = crash(&report);
        report.failure =
            ((crashed, was_killed) == (node, is_kill)).then(|| FailureReport::of(failure, report.events, 0));
        report
    };
    let why =
        raft_sim_inspect::why::why(&run(plan.walks(), &RunOptions::default()), 32, &run, &|| false).unwrap();
    assert_eq!(
        why.jump().map(|jump| (jump.from, jump.to, jump.percent_after)),
        Some((event, event + 1, 100))
    );
}

//! Plans, their files, and the runs that they mean.

use std::path::Path;

use raft_sim::Plan;
use raft_sim::counts;
use raft_sim::run::{RunOptions, run_plan, run_seed};
use raft_sim::swarm::Setup;
use raft_sim_world::text_file;
use serde_json::json;

fn plain() -> Plan {
    Plan::of_seed(2).setup.into()
}

fn far() -> Plan {
    let mut plan = plain();
    plan.deployment.far = 1;
    plan
}

fn parse(text: &str) -> Result<Plan, String> {
    text_file::parse_plan(Path::new("plan.json"), text)
}

fn brief() -> RunOptions {
    RunOptions { events_max: Some(300), ..RunOptions::default() }
}

#[test]
fn a_plan_survives_its_file() {
    let mut listed = far();
    listed.setup.decisions = Some([("net 0 1".to_owned(), [(2, 1), (10, 0)].into())].into());
    for plan in (0..32).map(Plan::of_seed).chain([plain(), far(), listed]) {
        for text in [plan.to_text(), serde_json::to_string(&plan).unwrap()] {
            assert_eq!(parse(&text).as_ref(), Ok(&plan));
            assert_eq!(serde_json::from_str::<Setup>(&text).unwrap(), plan.setup, "an old program");
        }
    }
}

#[test]
fn only_a_plan_with_additions_has_more_keys_than_its_setup() {
    let plan = plain();
    assert_eq!(plan.to_text(), plan.setup.to_text());
    assert_eq!(serde_json::to_string(&plan).unwrap(), serde_json::to_string(&plan.setup).unwrap());
    assert_eq!((&json!(far())["version"], &json!(far())["deployment"]["far"]), (&json!(2), &json!(1)));
}

#[test]
fn the_file_of_a_setup_runs_with_the_additions_off() {
    for seed in 0..16 {
        let setup = Plan::of_seed(seed).setup;
        let report = run_plan(&parse(&setup.to_text()).unwrap(), &brief());
        assert_eq!(report.plan(), setup.into());
    }
}

#[test]
fn the_setup_of_a_seed_runs_its_plan_and_an_edited_one_has_no_additions() {
    for seed in 0..16 {
        let first = run_seed(seed, &brief());
        assert_eq!((first.plan(), first.is_edited), (Plan::of_seed(seed), false));
        let again = run_seed(seed, &RunOptions { setup: Some(first.setup.clone()), ..brief() });
        assert_eq!((again.plan(), again.fingerprint), (first.plan(), first.fingerprint));
        let edited = Setup { horizon: first.setup.horizon + 1, ..first.setup };
        assert_eq!(Plan::implied_by(&edited), edited.into());
    }
}

#[test]
fn a_report_keeps_the_additions_and_its_hash_covers_them() {
    let (with, without) = (run_plan(&far(), &brief()), run_plan(&plain(), &brief()));
    assert_eq!(with.plan(), far());
    assert_ne!(with.configuration_hash, without.configuration_hash);
    assert!(with.headline().to_string().contains("\nalso simulated: "));
}

#[test]
fn an_unknown_version_is_refused_as_such() {
    let mut later = json!(far());
    later["version"] = json!(3);
    assert!(serde_json::from_value::<Plan>(later.clone()).unwrap_err().to_string().contains("version 3"));
    later["new"] = json!(1);
    assert!(parse(&later.to_string()).unwrap_err().starts_with("plan.json has version 3"));
}

#[test]
fn seed_0_is_small_enough_to_read_and_each_of_its_faults_costs_a_leader() {
    assert_eq!(Plan::of_seed(0).validate(), Ok(()));
    let report = run_seed(0, &RunOptions::default());
    assert_eq!((report.failure_line(), report.setup.nodes()), (None, 3));
    assert!(report.events < 3_000 && report.operations().0 >= 20, "{report}");
    let elections = report.counts.get(counts::ELECTIONS);
    assert!(elections > report.setup.faults.len() as u64, "{report}");
}

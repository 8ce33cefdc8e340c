//! Plans as files, the fixed defects, the trace of a failing group, and shrinking.

use std::any::Any;
use std::assert_matches;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::{Index, Member};
use raft_sim_groups::{Ended, Hosted, Request, Service, Wish, built_in, draft, run_built_in, validate};
use raft_sim_inspect::shrink::shrink_walks;
use raft_sim_oracles::failure::{Failure, FailureKind};
use raft_sim_world::Plan;
use raft_sim_world::draw::Draw;
use raft_sim_world::plan::{GroupsDraft, Mode, StormFault, Walks, Wishes};
use raft_sim_world::run::{RunOptions, RunReport, run_walks};
use raft_sim_world::steps::Stage;
use raft_sim_world::trace::What;
use serde_json::{Value, json};

/// The plan with another value for a key of its walk, which is a JSON pointer.
fn edited(plan: &Walks, key: &str, value: Value) -> Result<Walks, String> {
    let mut file: Value = serde_json::from_str(&plan.to_text()).expect("a plan is JSON");
    *file["walks"][0].pointer_mut(key).expect("a walk has this key") = value;
    let plan = Plan::parse("a plan".as_ref(), &file.to_string())?.walks().clone();
    validate(&plan).map(|()| plan)
}

fn run(plan: impl Into<Walks>) -> RunReport {
    run_built_in(&plan.into(), &RunOptions::default(), &(0..0))
}

/// Runs a plan of one walk. With a trace, the story has every record.
fn run_with(plan: &Walks, digits: &mut Digits, is_traced: bool) -> RunReport {
    let digits = RefCell::new(digits);
    run_walks(plan, is_traced, &|walk, is_traced| {
        raft_sim_groups::run(walk, plan.clients, *digits.borrow_mut(), is_traced, &(0..u64::MAX))
    })
}

/// A plan without faults, with a storm of a quarter of the usual length.
fn calm(seed: u64) -> GroupsDraft {
    draft(seed, &Wishes { mode: Some(Mode::Control), events: Some(7_000), ..Wishes::default() }, 0, 0)
}

#[test]
fn the_plans_of_fixed_defects_pass() {
    let files =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../bugs/regressions/groups")).unwrap();
    let paths = Vec::from_iter(files.map(|file| file.unwrap().path()));
    assert!(paths.len() >= 3);
    for path in paths {
        assert_eq!(run(Plan::read(&path).unwrap().walks().clone()).failure, None, "{}", path.display());
    }
}

fn defect(name: &str) -> Walks {
    let path = format!("{}/../bugs/defects/groups/{name}.json", env!("CARGO_MANIFEST_DIR"));
    Plan::read(path.as_ref()).expect("the defect has a plan").walks().clone()
}

#[test]
fn long_the_plans_of_known_defects_fail() {
    for (name, rule) in [
        ("heartbeats-starve-snapshots", "moves"),
        ("light-group-loses-its-leader", "fair-share"),
        ("overload-outlasts-its-cause", "succession"),
    ] {
        let RunReport { failure, trace, .. } = run(defect(name));
        assert_eq!(
            (failure.map(|it| it.oracle).as_deref(), trace.world.known_defect),
            (Some(rule), None),
            "{name}"
        );
    }
}

#[test]
fn a_known_defect_that_seeds_meet_is_named_and_documented() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/known-issues.md");
    let page = std::fs::read_to_string(page).unwrap();
    for name in ["balancing-ignores-reach", "cut-leader-needs-a-low-disk"] {
        let report = run(defect(name));
        assert_eq!(report.trace.world.known_defect, Some(name));
        assert_eq!(report.failure.unwrap().oracle, "availability");
        assert!(page.contains(&format!("(`{name}`)")), "{name}");
    }
}

#[test]
fn both_ends_of_a_cut_serve_without_balancing() {
    let plan = edited(&defect("balancing-ignores-reach"), "/groups/options/balances_leaders", json!(false));
    let report = run(plan.unwrap());
    assert_eq!((report.failure, report.counts.get("judged: requests at one end of a cut")), (None, 2));
}

#[test]
fn a_known_defect_does_not_hide_a_later_failure() {
    let plan = defect("balancing-ignores-reach");
    let run = |digits: &mut Digits| run_with(&plan, digits, false);
    let mut sound = Digits::default();
    assert!(run(&mut sound).trace.world.known_defect.is_some());
    let report = run(&mut Digits { wrong_verdict: Some(sound.verdicts), ..Digits::default() });
    assert_eq!((&*report.failure.unwrap().oracle, report.trace.world.known_defect), ("clients", None));
}

/// Otherwise the shrinker would take the lack of a node for a smaller form of the failure.
#[test]
fn a_stage_does_not_fail_for_lack_of_nodes() {
    use Stage::*;
    for stage in [
        Growth,
        BusyFollower,
        OtherState,
        EmptyDisk,
        Recovery,
        NeedlessBootstrap,
        OldCopy,
        RestartsOnFullDisks,
        PartialPartition,
        TwoFaults,
    ] {
        for nodes in 1..=2 {
            let mut plan = GroupsDraft {
                stages: vec![stage],
                clock_rates: vec![1_000_000; nodes],
                storm: 600_000,
                ..calm(1)
            };
            (plan.settings.command_bytes_max, plan.settings.segment_bytes) = (21_024, 32_768);
            let report = run(plan);
            assert_eq!(
                report.failure.filter(|_| report.trace.world.known_defect.is_none()),
                None,
                "{stage:?} on {nodes}"
            );
        }
    }
}

#[test]
fn a_plan_comes_back_from_its_file_however_that_was_saved() {
    for plan in (0..200).map(|seed| Walks::from(built_in(seed))) {
        let saved_on_windows = plan.to_text().replace('\n', "\r\n");
        assert_eq!(Plan::parse("a plan".as_ref(), &saved_on_windows), Ok(plan.into()));
    }
}

#[test]
fn a_wrong_file_is_refused_with_its_key() {
    for (key, value, words) in [
        ("/groups/count", json!(0), "`count`"),
        ("/voters", json!(0), "1 to 7 voters"),
        (
            "/timing/network",
            json!({"link": {"bytes_per_second": 0, "queue_bytes": 1}}),
            "`bytes_per_second` of a link",
        ),
        ("/steps/0/what", json!({"Stage": "Flood"}), "unknown variant `Flood`"),
        ("/groups/options/segment_bytes", json!(100), "segment_bytes"),
    ] {
        let error = edited(&built_in(0).into(), key, value).unwrap_err();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn the_settings_of_a_user_apply() {
    let report = run(calm(1));
    assert_eq!(
        (&report.failure, report.counts.to_map().into_keys().find(|name| name.starts_with("fault"))),
        (&None, None)
    );
    assert!(report.operations().0 > 10);

    let (mode, events) = (Some(Mode::Everything), Some(54_000));
    let wished =
        draft(1, &Wishes { voters: Some(7), clients: Some(2), mode, events, ..Wishes::default() }, 0, 0);
    assert_eq!((wished.clock_rates.len(), wished.faults.len(), wished.clients), (7, 15, 2));
    assert_eq!(
        wished.storm,
        2 * draft(1, &Wishes { voters: Some(7), mode, ..Wishes::default() }, 0, 0).storm
    );
}

#[test]
fn a_lease_is_wrong_if_the_clocks_drift_more_than_the_nodes_are_told() {
    let rule = |seed, drift_ppm: u32| {
        let (clock_rates, faults) = (vec![1_100_000; 3], vec![StormFault::Links]);
        let mut plan = GroupsDraft { clock_rates, faults, pace: 4, storm: 6_000_000, ..calm(seed) };
        plan.settings.lease_drift_ppm = Some(drift_ppm);
        run(plan).failure.map(|failure| failure.oracle)
    };
    let seed = (0..200).find(|seed| rule(*seed, 0).is_some_and(|rule| rule == "lease"));
    assert_eq!(rule(seed.expect("the rule notices the drift"), 222_223), None);
}

/// It keeps the last digit that it was given. With a flaw, it panics if a 7 follows a 3.
#[derive(Clone, Copy, serde::Serialize, serde::Deserialize)]
struct Digit {
    last: u64,
    has_flaw: bool,
}

impl StateMachine for Digit {
    type Command = u64;
    type Response = ();
    type Query = ();
    type Answer = ();
    type Image = Digit;

    fn apply(&mut self, _: Index, digit: u64) {
        if self.has_flaw && (self.last, digit) == (3, 7) {
            std::panic::resume_unwind(Box::new("7 follows 3"));
        }
        self.last = digit;
    }

    fn query(&self, (): ()) {}

    fn freeze(&self) -> Digit {
        *self
    }

    fn write(image: &Digit, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Digit, SourceError> {
        read_value(input)
    }
}

#[derive(Default)]
struct Digits {
    has_flaw: bool,
    /// The verdict of this group fails.
    wrong_group: Option<usize>,
    /// The verdict with this number fails, counted from 1 over all groups.
    wrong_verdict: Option<u64>,
    verdicts: u64,
    /// Each group has so many closing operations. With `is_closing_refused`, they are too long for any replica.
    closing_operations: u64,
    is_closing_refused: bool,
    /// By group: the closing operations that are still to be answered.
    closing: BTreeMap<usize, u64>,
    open: BTreeMap<u64, u64>,
}

impl Service for Digits {
    fn open(&mut self, _: usize, _: Member) -> Hosted {
        Hosted::new(Digit { last: 0, has_flaw: self.has_flaw })
    }

    fn remove(&mut self, _: Member) {}

    fn ask(&mut self, draw: &mut Draw<'_>, group: usize, id: u64, _: Wish) -> Option<Request> {
        let digit = 3 + 2 * draw.below(3);
        let length = if self.is_closing_refused && self.closing.contains_key(&group) { 5_000 } else { 1 };
        self.open.insert(id, digit);
        Some(Request::Command(vec![digit as u8; length]))
    }

    fn words(&self, _: usize, id: u64, _: Option<&Ended>) -> (u32, String) {
        (0, self.open[&id].to_string())
    }

    fn end(&mut self, _: u64, group: usize, id: u64, how: Ended) {
        self.open.remove(&id);
        if let (Some(left), Ended::Response(_)) = (self.closing.get_mut(&group), how) {
            *left = left.saturating_sub(1);
        }
    }

    fn worked(&mut self, _: usize, _: usize, _: &mut dyn Any) -> Result<(), Failure> {
        Ok(())
    }

    fn verdict(&mut self, group: usize) -> Result<(), Failure> {
        let failure = Failure::new(FailureKind::Invariant, "clients", "a token is given twice".into());
        self.verdicts += 1;
        if self.wrong_group == Some(group) || self.wrong_verdict == Some(self.verdicts) {
            Err(failure)
        } else {
            Ok(())
        }
    }

    fn begin_closing(&mut self, group: usize) {
        self.closing.insert(group, self.closing_operations);
    }

    fn is_closed(&self, group: usize) -> bool {
        self.closing[&group] == 0
    }
}

fn called(report: &RunReport) -> Vec<&str> {
    let records = report.trace.records.iter();
    records
        .filter_map(|it| if let What::Called { asks, .. } = &it.what { Some(&**asks) } else { None })
        .collect()
}

#[test]
fn a_panic_of_a_state_machine_names_its_group_and_node_and_shrinks_to_its_operations() {
    let run = |plan: &Walks, options: &RunOptions| {
        run_with(plan, &mut Digits { has_flaw: true, ..Digits::default() }, options.trace)
    };
    let plan = draft(0, &Wishes::default(), 0, 0).into();
    let report = run(&plan, &RunOptions::default());
    let place = format!("g{} on n{}", report.trace.world.group.unwrap(), report.culprit().unwrap().node);
    assert_eq!(report.failure.as_ref().unwrap().what, format!("{place}: 7 follows 3"));

    let small = shrink_walks(&plan, &run, &|| false, &mut |_| {}).unwrap().report;
    assert_eq!((called(&small), small.trace.voters), (vec!["3", "7"], 1));
}

#[test]
fn the_trace_of_a_failure_has_only_its_group_and_does_not_change_the_run() {
    let plan = draft(2, &Wishes::default(), 0, 0).into();
    let [traced, plain] = [true, false]
        .map(|trace| run_with(&plan, &mut Digits { wrong_group: Some(2), ..Digits::default() }, trace));
    assert_eq!((traced.fingerprint, &traced.failure), (plain.fingerprint, &plain.failure));
    assert_eq!(traced.failure.as_ref().unwrap().what, "g2: a token is given twice");
    let mut digits = Digits { wrong_group: Some(2), ..Digits::default() };
    let story =
        raft_sim_groups::run(&plan.walks[0], plan.clients, &mut digits, true, &(0..0)).log.trace.world.story;
    let groups =
        story.iter().filter_map(|line| line.split_whitespace().nth(2).filter(|word| word.starts_with('g')));
    assert_eq!(BTreeSet::from_iter(groups), BTreeSet::from(["g2"]));

    let (trace, mut received) = (&traced.trace, 0);
    for record in &trace.records {
        if let What::Received { message, from, .. } = record.what {
            let (sent, _) = trace.sent(message).unwrap();
            assert!(
                sent.node == Some(from)
                    && matches!(sent.what, What::Sent { to, .. } if record.node == Some(to))
            );
            received += 1;
        }
    }
    let has = |is_it: fn(&What) -> bool| trace.records.iter().any(|record| is_it(&record.what));
    assert!(
        received > 0
            && has(|it| matches!(it, What::Applied { .. }))
            && has(|it| matches!(it, What::PowerLost { .. }))
    );
    assert_matches!(trace.records.last().unwrap().what, What::Failed { .. });
    let all_groups = traced.trace.world.story.iter().filter(|line| line.contains(" asks: ")).count();
    assert!(called(&traced).len() < all_groups);
}

#[test]
fn closing_operations_are_sent_until_they_are_answered() {
    let mut digits = Digits { closing_operations: 100, ..Digits::default() };
    assert_eq!(run_with(&calm(1).into(), &mut digits, false).failure, None);
    assert!(digits.closing.len() >= 3 && digits.closing.values().all(|left| *left == 0));

    let mut digits = Digits { closing_operations: 100, is_closing_refused: true, ..Digits::default() };
    let failure = run_with(&calm(1).into(), &mut digits, false).failure.unwrap();
    assert_eq!((&*failure.oracle, &failure.what[..4]), ("availability", "g0: "));
}

#[test]
fn a_run_says_that_an_exemption_has_covered_a_failure() {
    let has_caveat = |seed| {
        let (clock_rates, faults) = (vec![1_000_000], vec![StormFault::Rollback]);
        let report = run(GroupsDraft { clock_rates, faults, pace: 4, ..calm(seed) });
        report.failure.is_none() && report.trace.world.is_exempt && !report.trace.world.caveats.is_empty()
    };
    assert!((0..8).any(has_caveat));
    assert!(run(calm(0)).trace.world.caveats.is_empty());
}

//! The world of lasting faults: its plans, its faults, and each clause of its rule.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use raft_sim_inspect::story::Story;
use raft_sim_oracles::failure::Breach;
use raft_sim_outside::plan::{Fault, Links, Requests, Signs, Surge, Target, Task, Trouble, Work};
use raft_sim_outside::{
    KNOWN_DEFECTS, Operations, Plan, Report, Start, Wish, known_defect, run_recorded, whole_node,
};
use raft_sim_world::choices::Draw;
use raft_sim_world::seeds::{cores, sweep};
use raft_sim_world::subject::{DiskFailed, Io, Reply, Request, Subject};
use raft_sim_world::trace::{Kind, What};

const SECOND: u64 = 1_000_000;

fn short_or_full<T>(short: T, full: T) -> T {
    if std::env::var_os("RAFT_TESTS").is_some() { full } else { short }
}

fn read(file: &Path) -> Plan {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../bugs").join(file);
    Plan::from_json(&fs::read_to_string(file).expect("the plan is there")).expect("it can be read")
}

/// Three voters on a fast network, with ten requests a second, and without faults.
fn plain() -> Plan {
    Plan { faults: Vec::new(), ..read("regressions/outside/leader-with-a-hung-store.json".as_ref()) }
}

fn run(plan: &Plan, start: &Start<'_>) -> Report {
    run_recorded(plan, start, None, false).1
}

/// The plan that greedy shrinking ends with.
fn shrink(plan: &Plan, start: &Start<'_>) -> Plan {
    let failure_of = |plan: &Plan| run_recorded(plan, start, None, false).0.failure;
    let (mut best, mut failure) = (plan.clone(), failure_of(plan).expect("it fails"));
    let rule = failure.oracle.clone();
    let fails_alike = |other: Plan| failure_of(&other).filter(|it| it.oracle == rule).map(|it| (other, it));
    while let Some(smaller) = best.smaller(&failure).into_iter().find_map(fails_alike) {
        (best, failure) = smaller;
    }
    best
}

fn run_node(plan: &Plan) -> Report {
    run(plan, &whole_node::start)
}

fn failure(report: &Report) -> String {
    report.failure.as_ref().map_or(String::new(), |it| format!("{}: {}", it.oracle, it.what))
}

fn count(report: &Report, what: &str) -> u64 {
    report.counts.get(what).copied().unwrap_or(0)
}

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
        assert!(judged[0] + judged[1] > 50, "{}", file.display());
    }
}

#[test]
fn each_known_defect_has_a_plan_that_shows_it_and_is_on_the_page_of_limits() {
    let page =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/limits.md")).unwrap();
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

fn task(second: u64, what: Work) -> Task {
    Task { at_ms: second * 1_000, what }
}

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

/// Takes a request in the place of the node, or hands it on.
type Flaw = fn(&mut Io<'_>, Request) -> Option<Request>;
/// The time until which a payload is held back, by the present time and its bytes.
type Hold = fn(u64, &[u8]) -> Option<u64>;

struct Flawed {
    node: Box<dyn Subject>,
    flaw: Flaw,
    hold: Hold,
    held: BTreeSet<(u64, Vec<u8>)>,
}

/// The clocks of the machines are whole thousands of seconds apart.
fn time(io: &Io<'_>) -> u64 {
    io.now() % (1_000 * SECOND)
}

impl Subject for Flawed {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        self.held.insert(((self.hold)(time(io), bytes).unwrap_or(0), bytes.to_vec()));
        while self.held.first().is_some_and(|(until, _)| *until <= time(io)) {
            self.held.pop_first().inspect(|(_, bytes)| self.node.handle_datagram(io, bytes));
        }
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.node.handle_timer(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        (self.flaw)(io, request).into_iter().for_each(|request| self.node.handle_request(io, request));
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, job: u64, result: Result<(), DiskFailed>) {
        self.node.handle_disk(io, job, result);
    }
}

type Started = Result<Box<dyn Subject>, Box<dyn std::error::Error>>;

fn flawed(flaw: Flaw, hold: Hold) -> impl Fn(&mut Io<'_>) -> Started {
    move |io| Ok(Box::new(Flawed { node: whole_node::start(io)?, flaw, hold, held: BTreeSet::new() }))
}

fn reply(io: &mut Io<'_>, id: u64, reply: Reply) -> Option<Request> {
    io.reply(id, reply);
    None
}

fn refuses_at_one_member(io: &mut Io<'_>, request: Request) -> Option<Request> {
    if let (2, Request::Command { id, .. }) = (io.id(), &request) {
        reply(io, *id, Reply::Refused)
    } else {
        Some(request)
    }
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn each_clause_of_the_rule_fires() {
    let with_task = Plan { tasks: vec![task(14, Work::Remove(Target::Follower(0)))], ..plain() };
    let surging = |is_once| {
        let mut plan = plain();
        let requests = Requests { per_second: 100, reads_percent: 50, bytes: 20 };
        plan.hardware.command_us = if is_once { 10 } else { 9_000 };
        plan.load.surges.push(Surge { at_ms: 0, for_ms: 40_000, requests, target: None, is_once });
        plan
    };
    let cases: [(&str, Plan, Flaw); 9] = [
        ("n2 has not done a write", plain(), refuses_at_one_member),
        ("no read was done", surging(false), |io, request| match request {
            Request::Query { id, .. } => reply(io, id, Reply::Refused),
            other => Some(other),
        }),
        ("neither done nor refused", surging(true), |io, request| match request {
            Request::Once { id, .. } => reply(io, id, Reply::Unknown),
            other => Some(other),
        }),
        ("has not ended within", with_task.clone(), |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Amend { .. }))
        }),
        ("is possible, and is refused", with_task.clone(), |io, request| match request {
            Request::Amend { id, .. } => reply(io, id, Reply::Refused),
            other => Some(other),
        }),
        ("all calls have ended with the voters", with_task, |io, request| match request {
            Request::Amend { id, .. } => reply(io, id, Reply::Done(Vec::new())),
            other => Some(other),
        }),
        ("the term has grown", surging(true), |io, request| match request {
            Request::Once { id, .. } => reply(io, id, Reply::Refused).or(Some(Request::HandOver)),
            other => Some(other),
        }),
        ("ends itself", plain(), |io, request| if time(io) > 5 * SECOND { io.exit() } else { Some(request) }),
        ("linearizability", plain(), |io, request| match request {
            Request::Query { id, .. } if io.id() == 2 => reply(io, id, Reply::Done(vec![0, 0])),
            other => Some(other),
        }),
    ];
    for (told, plan, flaw) in cases {
        let found = failure(&run(&plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(told), "expected {told:?}, found {found:?}");
    }
}

/// The only voter is replaced, so no machine of the majority from before is left to blame.
#[test]
fn a_change_that_ends_the_service_breaks_the_rule() {
    let start = flawed(
        |io, request| {
            if let (2, Request::Command { id, .. }) = (io.id(), &request) {
                reply(io, *id, Reply::Unknown)
            } else {
                Some(request)
            }
        },
        |_, _| None,
    );
    let mut plan = Plan { voters: 1, tasks: vec![task(14, Work::Replace(Target::Leader))], ..plain() };
    plan.load.steady.per_second = 20;
    let found = failure(&run(&plan, &start));
    assert!(found.contains("a change has ended the service"), "{found}");
}

#[test]
fn a_failure_is_shrunk_and_is_no_known_defect() {
    let start = flawed(refuses_at_one_member, |_, _| None);
    let mut plan = Plan { seconds: 100, voters: 5, tasks: vec![task(5, Work::HandOver(None))], ..plain() };
    plan.network.latency_us = 5_000;
    let run = |plan: &Plan| run(plan, &start);
    assert_eq!(known_defect(&plan, &run(&plan), &run), None);
    let small = shrink(&plan, &start);
    assert_eq!(Plan { seconds: plain().seconds, ..small }, plain());
}

/// The leader makes the change and stands still. Its answers are late, and the questions to the next leader are later still: they
/// arrive when a new machine has the number of the removed one.
#[test]
fn a_call_that_has_ended_changes_nothing_later() {
    let hold: Hold = |now, bytes| match bytes[1..].strip_prefix(b"\xFFamend ")? {
        [0, ..] => (14_600_000..17_500_000).contains(&now).then_some(27 * SECOND),
        _ => Some(now + 3 * SECOND),
    };
    let faults =
        vec![Fault { at_ms: 14_500, for_ms: Some(2_000), target: Target::Leader, what: Trouble::Pause }];
    let tasks = vec![task(14, Work::Remove(Target::Follower(0))), task(14, Work::Add)];
    for seed in 0..4 {
        let plan = Plan { seed, voters: 5, faults: faults.clone(), tasks: tasks.clone(), ..plain() };
        let report = run(&plan, &flawed(|_, request| Some(request), hold));
        assert_eq!((failure(&report).as_str(), count(&report, "calls done")), ("", 2), "{:#?}", report.story);
    }
}

/// Runs `cargo outside`. Returns its exit code, its standard output and its error output.
fn outside(arguments: &[&str]) -> (Option<i32>, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-sim-outside"));
    let output =
        command.current_dir(env!("CARGO_MANIFEST_DIR")).args(arguments).output().expect("the program runs");
    (
        output.status.code(),
        String::from_utf8(output.stdout).expect("it prints text"),
        String::from_utf8(output.stderr).expect("it prints text"),
    )
}

#[test]
fn the_program_prints_a_shrunk_plan_that_fails_alike_and_has_a_page() {
    let [plan, page] =
        ["json", "html"].map(|it| format!("{}/outside-shrunk.{it}", env!("CARGO_TARGET_TMPDIR")));
    let (code, small, said) = outside(&["shrink", "../bugs/defects/outside/no-link.json", "--for", "2s"]);
    assert!(code == Some(0) && said.contains("now: ") && said.contains("[liveness] availability"), "{said}");
    std::fs::write(&plan, small).unwrap();
    let (code, said, _) = outside(&["replay", &plan, "--html", &page]);
    assert!(code == Some(5) && said.contains(" has the known defect no-link at "), "{said}");
    assert!(said.lines().last().is_some_and(|line| line.starts_with("fingerprint ")), "{said}");
    assert!(std::fs::read_to_string(page).unwrap().contains("</html>"));
}

#[test]
fn the_program_tells_a_failure_and_refuses_wrong_input() {
    for (arguments, code, told) in [
        (&["replay", "../bugs/defects/outside/no-link.json"][..], 5, "must serve: n1 n2 n3"),
        (
            &["replay", "../bugs/regressions/outside/leader-with-a-hung-store.json", "--messages", "0..900"],
            0,
            "a heartbeat (term 1",
        ),
        (&["replay", "Cargo.toml"], 2, "line 1"),
        (&["replay", "gone.json"], 2, "give a seed, or the file"),
        (&["run", "--seeds", "3..3"], 2, "holds no seed"),
        (&["shrink", "../bugs/regressions/outside/leader-with-a-hung-store.json"], 2, "nothing to shrink"),
        (&["replay", "0", "--messages", "9..9"], 2, "give a range"),
        (&["plan", "7"], 0, "\"seed\": 7"),
    ] {
        let (found, out, err) = outside(arguments);
        let text = out + &err;
        assert!(found == Some(code) && text.contains(told), "{arguments:?}: {found:?} {text}");
    }
    let many = plain().to_json().replace("\"voters\": 3", "\"voters\": 99");
    assert_eq!(Plan::from_json(&many), Err("voters is 99; give a number from 1 to 7".to_owned()));
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn the_rules_of_readers_and_of_the_succession_fire_only_with_a_flaw() {
    let plan = |what, signs| {
        let faults = vec![Fault { at_ms: 4_000, for_ms: None, target: Target::Leader, what }];
        Plan { seconds: 10, faults, signs, has_readers: true, ..plain() }
    };
    let cut = plan(Trouble::Cut(Links::All), Signs::Forged);
    let cases: [(&str, Plan, Flaw); 8] = [
        ("still runs", Plan { voters: 1, ..plan(Trouble::Stop, Signs::None) }, |_, request| {
            Some(request).filter(|it| *it != Request::Stop)
        }),
        ("says that they begin", cut.clone(), |io, request| match request {
            Request::Feed { id, .. } => page(io, id, Err(Some(1))),
            other => Some(other),
        }),
        ("as if it were removed", cut.clone(), |io, request| match request {
            Request::Feed { id, .. } => page(io, id, Err(None)),
            other => Some(other),
        }),
        ("freshness", cut.clone(), |_, request| match request {
            Request::ReadWithin { id, bytes, age } => Some(Request::ReadWithin { id, bytes, age: 9 * age }),
            other => Some(other),
        }),
        ("freshness", cut.clone(), |_, request| match request {
            Request::ReadAfter { id, bytes, .. } => Some(Request::ReadAfter { id, bytes, index: 0 }),
            other => Some(other),
        }),
        ("feed", cut.clone(), |_, request| match request {
            Request::Feed { id, from } => Some(Request::Feed { id, from: from + 1 }),
            other => Some(other),
        }),
        ("nobody leads", plan(Trouble::Kill, Signs::True), |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Sign { .. }))
        }),
        ("nobody leads", plan(Trouble::Stop, Signs::None), |io, request| {
            if request == Request::Stop { io.exit() } else { Some(request) }
        }),
    ];
    for (words, plan, flaw) in cases {
        assert_eq!(failure(&run_node(&plan)), "");
        let found = failure(&run(&plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(words), "{words}: {found}");
    }
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "each flaw is of one kind of request")]
fn readers_must_be_served_and_make_up_for_no_other_client() {
    let light = Plan { seconds: 25, has_readers: true, ..plain() };
    let (mut heavy, mut with_snapshot) = (light.clone(), light.clone());
    (heavy.hardware.command_us, heavy.load.steady.per_second) = (9_000, 100);
    with_snapshot.load.past = 10;
    for plan in [&light, &heavy, &with_snapshot] {
        assert_eq!(failure(&run_node(plan)), "");
    }
    let cases: [(&str, &Plan, Flaw); 7] = [
        ("n2 has not done a read within an age", &light, |io, request| match request {
            Request::ReadWithin { id, .. } if io.id() == 2 => reply(io, id, Reply::Refused),
            other => Some(other),
        }),
        ("n2 has not done a step of a feed", &light, |io, request| match request {
            Request::Feed { id, from } if io.id() == 2 => page(io, id, Ok(from)),
            other => Some(other),
        }),
        ("no read after a write was done", &heavy, |_, request| {
            Some(request).filter(|it| !matches!(it, Request::ReadAfter { .. }))
        }),
        ("no step of a feed was done", &heavy, |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Feed { .. }))
        }),
        ("no read was done", &heavy, |_, request| {
            Some(request).filter(|it| !matches!(it, Request::Query { .. }))
        }),
        ("does not know version", &light, |_, request| match request {
            Request::ReadAfter { id, bytes, index } => {
                Some(Request::ReadAfter { id, bytes, index: index + 99 })
            }
            other => Some(other),
        }),
        ("without a reason", &with_snapshot, |io, request| match request {
            Request::Feed { id, from } if time(io) > 15 * SECOND => page(io, id, Err(Some(from + 1))),
            other => Some(other),
        }),
    ];
    for (words, plan, flaw) in cases {
        let found = failure(&run(plan, &flawed(flaw, |_, _| None)));
        assert!(found.contains(words), "{words}: {found}");
    }
}

/// Replies with no commands and the next index, or with the first index that is not gone: none at a removed machine.
fn page(io: &mut Io<'_>, id: u64, index: Result<u64, Option<u64>>) -> Option<Request> {
    let bytes = postcard::to_allocvec(&index.map(|next| (0_u8, next))).expect("numbers have an encoding");
    reply(io, id, Reply::Done(bytes))
}

#[test]
fn an_election_beside_forged_signs_is_blamed_and_a_handover_is_not() {
    let plan = Plan { seconds: 8, signs: Signs::Forged, ..plain() };
    let deaf = flawed(|_, request| Some(request), |now, _| (now / SECOND == 4).then_some(u64::MAX));
    assert!(failure(&run(&plan, &deaf)).contains("forged signs"));
    let restless = flawed(
        |io, request| Some(if time(io) / SECOND == 4 { Request::HandOver } else { request }),
        |_, _| None,
    );
    let report = run(&plan, &restless);
    assert!(report.failure.is_none() && count(&report, "leaders") > 1, "{:#?}", report.story);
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

fn lasting(at_ms: u64, target: Target, what: Trouble) -> Fault {
    Fault { at_ms, for_ms: None, target, what }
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

/// Takes a failed disk operation for a good one.
struct Careless(Box<dyn Subject>);

impl Subject for Careless {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        self.0.handle_datagram(io, bytes);
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.0.handle_timer(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        self.0.handle_request(io, request);
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, job: u64, _: Result<(), DiskFailed>) {
        self.0.handle_disk(io, job, Ok(()));
    }
}

#[test]
fn a_node_that_ignores_a_failed_sync_loses_writes_and_ours_does_not() {
    let passing = |at_ms, what| Fault { at_ms, for_ms: Some(3_000), target: Target::Leader, what };
    let faults = vec![passing(2_000, Trouble::SyncsFail), passing(9_000, Trouble::PowerLoss)];
    let plan = Plan { voters: 1, seconds: 30, faults, ..plain() };
    let report = run_node(&plan);
    assert_eq!(failure(&report), "");
    assert!(
        count(&report, "processes that ended themselves") > 0 && report.judged() > 0,
        "{:#?}",
        report.story
    );
    assert_ne!(failure(&run(&plan, &|io| Ok(Box::new(Careless(whole_node::start(io)?))))), "");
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
    let has: [fn(&Plan) -> bool; 7] = [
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
fn a_plan_file_may_have_a_byte_order_mark_and_no_impossible_values() {
    let text = plain().to_json();
    assert_eq!(Plan::from_json(&format!("\u{feff}{}", text.replace('\n', "\r\n"))), Ok(plain()));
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

#[allow(clippy::wildcard_enum_match_arm, reason = "the flaw is of one kind of request")]
fn reads_nothing_at_one_member(io: &mut Io<'_>, request: Request) -> Option<Request> {
    match request {
        Request::Query { id, .. } if io.id() == 1 => reply(io, id, Reply::Done(vec![0, 0])),
        other => Some(other),
    }
}

#[test]
fn a_wrong_answer_shrinks_to_the_two_operations_that_its_story_shows() {
    let start = flawed(reads_nothing_at_one_member, |_, _| None);
    let small = shrink(&Plan { seconds: 20, ..plain() }, &start);
    let (report, _) = run_recorded(&small, &start, None, true);
    assert_eq!(report.operations(), (2, 0, 0), "{}", small.to_json());
    let story = Story::of(&report).expect("it fails, and is traced");
    assert_eq!((story.operations.len(), story.facts.len()), (2, 2), "{story}");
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

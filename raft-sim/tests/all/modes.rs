//! One `Check` in all three modes: its settings and rules apply in each, and a bug is reported and replayed in the same way.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use raft_sim::{Answer, Ask, Check, Clients, Draw, Faults, Operation, Plain, PlainMachine};
use serde::{Deserialize, Serialize};

const MODES: [&str; 3] = ["replicas", "lasting", "groups"];
/// The user's test, which the tests here start in new processes.
const USERS_TEST: &str = "modes::locks_work_in_each_mode";
const RULE: &str = "the count is right";

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
enum Bug {
    #[default]
    None,
    /// A lock that is refused is counted too. Only the invariant knows that.
    CountsRefusals,
    /// A token is the number of held locks, so it comes again. Only `Clients::check` knows that.
    ReusesTokens,
    /// `apply` panics at the unlock of a lock that nobody holds.
    Panics,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Order {
    Lock(u64),
    Unlock(u64),
    /// The closing operation of a client.
    Leave(u32),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Locks {
    bug: Bug,
    held: BTreeSet<u64>,
    count: usize,
    tokens: usize,
}

impl PlainMachine for Locks {
    type Command = Order;
    /// The fencing token of a lock.
    type Response = Option<usize>;
    type Query = ();
    type Answer = usize;

    fn apply(&mut self, order: Order) -> Option<usize> {
        match order {
            Order::Lock(name) if self.held.insert(name) => {
                (self.count, self.tokens) = (self.count + 1, self.tokens + 1);
                return Some(if self.bug == Bug::ReusesTokens { self.count } else { self.tokens });
            }
            Order::Lock(_) => self.count += usize::from(self.bug == Bug::CountsRefusals),
            Order::Unlock(name) if self.bug == Bug::Panics && !self.held.contains(&name) => {
                panic!("not held")
            }
            Order::Unlock(name) => self.count -= usize::from(self.held.remove(&name)),
            Order::Leave(_) => {}
        }
        None
    }

    fn query(&self, (): ()) -> usize {
        self.count
    }
}

/// By client: whether its closing operation was answered.
#[derive(Clone, Default)]
struct Holders(BTreeMap<u32, bool>);

impl Clients<Plain<Locks>> for Holders {
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> Ask<Order, ()> {
        self.0.insert(client, false);
        match draw.below(3) {
            0 => Ask::Command(Order::Lock(draw.below(4))),
            1 => Ask::Command(Order::Unlock(draw.below(4))),
            _ => Ask::Query(()),
        }
    }

    fn closing(&mut self, _: &mut Draw<'_>, client: u32, number: u32) -> Option<Ask<Order, ()>> {
        (number == 0).then_some(Ask::Command(Order::Leave(client)))
    }

    fn ended(&mut self, client: u32, operation: &Operation<Plain<Locks>>) {
        if let Ask::Command(Order::Leave(_)) = operation.operation {
            self.0.insert(client, operation.outcome.answer().is_some());
        }
    }

    fn check(&self, operations: &[Operation<Plain<Locks>>]) -> Result<(), String> {
        if let Some((client, _)) = self.0.iter().find(|(_, has_left)| !**has_left) {
            return Err(format!("client {client} has not left"));
        }
        let mut tokens = BTreeSet::new();
        operations.iter().try_for_each(|operation| match operation.outcome.answer() {
            Some(Answer::Response(Some(token))) if !tokens.insert(token) => {
                Err(format!("the token {token} is given twice"))
            }
            _ => Ok(()),
        })
    }
}

fn check(bug: Bug) -> Check<Plain<Locks>, Holders> {
    Check::with_clients(Plain(Locks { bug, ..Locks::default() }), Holders::default())
        .invariant(RULE, |all| all.iter().all(|locks| locks.count == locks.held.len()))
        .events(3_000)
        .seeds(0..1)
}

/// Three checks in one test. `LOCKS_BUG` names the mode in which the machine has a bug, and `LOCKS_SETTING` a further setting.
#[test]
fn locks_work_in_each_mode() {
    let check = |mode: &str| {
        let check = check(if env::var("LOCKS_BUG").is_ok_and(|it| it == mode) {
            Bug::CountsRefusals
        } else {
            Bug::None
        });
        match &*env::var("LOCKS_SETTING").unwrap_or_default() {
            "calm" => check.faults(Faults::None),
            "calm and long" => check.faults(Faults::None).events(12_000),
            "all faults" => check.faults(Faults::All).events(12_000),
            "no shrinking" => check.shrink_for(Duration::ZERO),
            _ => check,
        }
    };
    check("replicas").run();
    check("lasting").lasting().run();
    check("groups").in_groups().run();
}

/// Runs a line of the shell, with this test program in the place of `cargo test`. Returns whether it passed, and its output.
fn shell(line: &str) -> (bool, String) {
    let (variables, rest) = line.split_once("cargo test").expect("it is a command of cargo");
    let arguments = rest.split_once(" -- ").expect("it names the test").1;
    let mut command = Command::new("sh");
    command.args(["-c", &format!("{variables} \"$0\" --nocapture {arguments}")]);
    command.arg(env::current_exe().expect("a test is a program")).env("RUST_BACKTRACE", "0");
    for name in ["RAFT_SIM_SEEDS", "RAFT_SIM_START", "RAFT_SIM_SHRINK_SECONDS"] {
        command.env_remove(name);
    }
    let output = command.output().expect("the shell starts");
    (output.status.success(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

fn users_test(variables: &str) -> (bool, String) {
    shell(&format!("{variables} cargo test -- --exact {USERS_TEST}"))
}

/// The rest of the line that begins so.
#[track_caller]
fn line<'a>(said: &'a str, begin: &str) -> &'a str {
    said.lines()
        .find_map(|line| line.strip_prefix(begin))
        .unwrap_or_else(|| panic!("no `{begin}` in {said}"))
        .trim()
}

/// Each number that stands before this word.
fn numbers(text: &str, word: &str) -> Vec<u64> {
    let words: Vec<&str> = text.split_whitespace().collect();
    words
        .windows(2)
        .filter(|pair| pair[1].starts_with(word))
        .filter_map(|pair| pair[0].parse().ok())
        .collect()
}

#[test]
fn a_bug_is_reported_in_one_form_and_its_command_replays_it() {
    for (number, mode) in (1..).zip(MODES) {
        let only = format!("LOCKS_BUG={mode} RAFT_SIM_CHECK={number}");
        let (has_passed, said) = users_test(&format!("{only} LOCKS_SETTING='no shrinking'"));
        assert!(!has_passed && line(&said, "before:") == line(&said, "now:"), "{said}");

        // The shrinker ends by itself much sooner, but the default limit can cut it short on a busy machine.
        let (has_passed, said) = users_test(&format!("{only} RAFT_SIM_SHRINK_SECONDS=300"));
        assert!(!has_passed && said.contains(&format!("{USERS_TEST} fails with seed 0\n")), "{said}");
        let [before, now] = ["before:", "now:"].map(|size| numbers(line(&said, size), "event")[0]);
        assert!(now < before && numbers(line(&said, "now:"), "operation")[0] <= 8, "{said}");
        let (failure, place) = (line(&said, &format!("[invariant] {RULE}:")), line(&said, "where:"));
        assert!(
            failure.contains("applied Lock(") && !failure.contains("on n") && place.contains("node n"),
            "{said}"
        );
        assert_eq!(place.starts_with("group g"), mode == "groups", "{said}");
        let page = Path::new(line(&said, "page:"));
        assert!(fs::read_to_string(page).unwrap().contains("</html>"));

        let again = line(&said, "again:");
        let (has_passed, replayed) = shell(&format!("LOCKS_BUG={mode} {again}"));
        assert!(
            !has_passed && replayed.contains(failure) && line(&replayed, "where:") == place,
            "{replayed}"
        );
        let (has_passed, fixed) = shell(again);
        assert!(has_passed && fixed.matches("1 seeds passed").count() == 1, "{fixed}");

        let (file, other) = (page.with_extension("json"), number % 3 + 1);
        let (has_passed, said) =
            users_test(&format!("RAFT_SIM_REPLAY='{}' RAFT_SIM_CHECK={other}", file.display()));
        assert!(!has_passed && said.contains(".json is from a simulation of "), "{said}");
    }
}

#[test]
fn a_panic_of_the_state_machine_names_its_node() {
    let failed = check(Bug::Panics).first_failure().expect("it panics");
    assert!(failed.culprit().is_some(), "{:?}", failed.failure);
}

#[test]
#[ignore = "it fails; the next test runs it"]
fn ignored_locks() {
    check(Bug::CountsRefusals).shrink_for(Duration::ZERO).run();
}

#[test]
fn no_command_passes_by_skipping_the_check() {
    let (_, said) = shell("cargo test -- --ignored --exact modes::ignored_locks");
    let (has_passed, replayed) = shell(line(&said, "again:"));
    assert!(!has_passed && replayed.contains(RULE), "{replayed}");

    let (has_passed, said) = users_test("RAFT_SIM_CHECK=0");
    assert!(!has_passed && said.contains("the first is 1"), "{said}");

    let ignored =
        |variables: &str| shell(&format!("{variables} cargo test -- --ignored --exact modes::ignored_locks"));
    let (has_passed, said) = ignored("RAFT_SIM_CHECK=2");
    assert!(!has_passed && said.contains(RULE), "without a file, the number skips nothing: {said}");
    let replay = line(&said, "again:").split_once(" cargo test").unwrap().0;
    let (has_passed, said) = ignored(&format!("{replay} RAFT_SIM_CHECK=2"));
    assert!(!has_passed && said.contains("nothing was replayed"), "{said}");
    let (has_passed, said) = ignored(&format!("{replay} RAFT_SIM_ASKED=1"));
    assert!(!has_passed, "{said}");
    let (has_passed, said) = ignored(&format!("RAFT_SIM_START={}", u64::MAX));
    assert!(!has_passed && said.contains("no seed to run"), "{said}");

    // The variables of that failure are still set when other tests run.
    let (has_passed, said) = shell(&format!("{replay} RAFT_SIM_CHECK=9 cargo test -- modes::locks_work_in"));
    assert!(has_passed && said.matches("seeds passed").count() == 3, "{said}");
    assert!(said.contains("names a run of another test"), "{said}");
}

#[test]
fn clients_that_send_no_command_fail_in_each_mode() {
    let readers = || Check::new(Plain(Locks::default()), |_, _| Ask::Query(())).events(1_000).seeds(0..1);
    let calm = || readers().faults(Faults::None).nodes(1);
    let tests: [&dyn Fn(); 4] =
        [&|| _ = calm().run(), &|| _ = calm().first_failure(), &|| calm().lasting().run(), &|| {
            calm().in_groups().run()
        }];
    for test in tests {
        let panic = catch_unwind(AssertUnwindSafe(test)).expect_err("nothing was tested");
        let said = panic.downcast_ref::<String>().unwrap();
        assert!(
            said.contains("vacuity") && said.contains("in 21 of the runs, no command was answered"),
            "{said}"
        );
    }
    assert_eq!(calm().without_rule("vacuity").run().seeds, 1);
}

#[test]
fn a_file_that_cant_be_replayed_is_an_error_in_each_mode() {
    let broken = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("modes-broken.json");
    fs::write(&broken, "{\n  \"seed\": }").unwrap();
    for number in 1..=3 {
        for (file, words) in [(Path::new("/no/such.json"), "unset the variable"), (&broken, "line 2")] {
            let replay = format!("RAFT_SIM_REPLAY='{}'", file.display());
            let (has_passed, said) = users_test(&format!("{replay} RAFT_SIM_CHECK={number}"));
            assert!(!has_passed && line(&said, "RAFT_SIM_REPLAY=").contains(words), "{said}");
        }
    }
}

#[test]
fn faults_and_events_apply_in_each_mode() {
    let [calm, long, all] = ["calm", "calm and long", "all faults"].map(|setting| {
        let (has_passed, said) = users_test(&format!("LOCKS_SETTING='{setting}'"));
        assert!(has_passed, "{said}");
        (numbers(&said, "operations"), numbers(&said, "crashes"))
    });
    assert_eq!(calm.1, [0, 0, 0]);
    for (mode, name) in MODES.iter().enumerate() {
        assert!(calm.0[mode] < long.0[mode] && all.1[mode] > 0, "{name}: {calm:?} {long:?} {all:?}");
    }
}

#[test]
fn the_rule_of_the_clients_is_checked_in_each_mode_and_its_failure_is_replayed() {
    let [wrong, right] =
        [Bug::ReusesTokens, Bug::None].map(|bug| check(bug).shrink_for(Duration::from_secs(1)));
    let found = wrong.first_failure().expect("a token comes again");
    assert!(
        found.failure.as_ref().is_some_and(|it| it.oracle == "clients" && it.what.contains("given twice"))
    );
    assert_eq!(
        (wrong.replay(&found.plan()).failure, right.replay(&found.plan()).failure),
        (found.failure, None)
    );

    let found = wrong.clone().lasting().first_failure().expect("a token comes again");
    assert!(found.rule == "clients" && found.what.contains("given twice"), "{found}");
    let replay = |check: &Check<_, _>| check.clone().lasting().replay(&found.plan).unwrap().map(|it| it.what);
    assert_eq!((replay(&wrong), replay(&right)), (Some(found.what.clone()), None));

    let found = wrong.clone().seeds(0..4).in_groups().first_failure().expect("a token comes again");
    assert!(found.rule == "clients" && found.what.contains(&format!("g{}", found.group.unwrap())), "{found}");
    let replay =
        |check: &Check<_, _>| check.clone().in_groups().replay(&found.plan).unwrap().map(|it| it.what);
    assert_eq!((replay(&wrong), replay(&right)), (Some(found.what.clone()), None));
}

#[test]
fn a_run_without_a_healthy_majority_passes_and_says_so() {
    let plan = check(Bug::CountsRefusals)
        .shrink_for(Duration::ZERO)
        .nodes(1)
        .lasting()
        .first_failure()
        .unwrap()
        .plan;
    let mut plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    let steps = plan["walks"][0]["steps"].as_array_mut().unwrap();
    steps.retain(|step| step["time_ms"] == 0 || step["what"] == "Checkup");
    steps.insert(
        1,
        serde_json::json!({ "what": { "Fault": "Kill" }, "at": "Leader", "time_ms": 500, "dice": 1 }),
    );
    let file = PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("modes-no-majority.json");
    fs::write(&file, format!("\u{feff}{plan:#}").replace('\n', "\r\n")).unwrap();
    let (has_passed, said) = users_test(&format!("RAFT_SIM_REPLAY='{}' RAFT_SIM_CHECK=2", file.display()));
    assert!(has_passed && said.contains("no majority was healthy"), "{said}");
}

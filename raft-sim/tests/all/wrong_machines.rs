//! State machines that are wrong on purpose. Each is caught, and the message says what is wrong with it.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim::{Answer, Ask, Check, Clients, Draw, Faults, Machine, Operation, Plain, PlainMachine};
use serde::{Deserialize, Serialize};

use crate::length::short_or_full;
use crate::sum::{self, Flaw, add_or_ask};

/// The message with which a check fails.
fn failure<S: Machine + Send, C: Clients<S>>(check: Check<S, C>) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| check.run())).expect_err("it is wrong");
    let message = *panic.downcast::<String>().expect("a message");
    println!("{message}");
    message
}

/// The same in the full form. The short form has only the failure of the first seed that fails, and saves the
/// seconds in which a check shrinks the run.
fn verdict<S: Machine + Send, C: Clients<S>>(check: Check<S, C>) -> String {
    let first = |check: Check<S, C>| {
        let failure = (0..20).find_map(|seed| check.run_one(seed).failure).expect("it is wrong");
        format!("[{}] {}: {}", failure.kind.name(), failure.oracle, failure.what)
    };
    short_or_full::<fn(_) -> _>(first, failure)(check)
}

/// Accounts with 100 coins each. A transfer to the own account makes money.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Bank(BTreeMap<u8, u64>);

const ACCOUNTS: u8 = 4;

fn bank(customers: Customers) -> Check<Plain<Bank>, Customers> {
    Check::with_clients(Plain(Bank((0..ACCOUNTS).map(|account| (account, 100)).collect())), customers)
}

impl PlainMachine for Bank {
    type Command = (u8, u8, u64);
    type Response = bool;
    type Query = u8;
    type Answer = u64;

    fn apply(&mut self, (from, to, amount): (u8, u8, u64)) -> bool {
        let (left, had) = (self.0[&from].checked_sub(amount), self.0[&to]);
        let Some(left) = left else { return false };
        self.0.insert(from, left);
        self.0.insert(to, had + amount);
        true
    }

    fn query(&self, account: u8) -> u64 {
        self.0[&account]
    }
}

/// The clients of a bank. They are of one type, so that the simulator is compiled once for all of them.
#[derive(Clone, Copy, PartialEq)]
enum Customers {
    /// They only transfer.
    Paying,
    /// They also ask for balances.
    Curious,
    /// They only transfer, and expect that no transfer is refused.
    Suspicious,
}

impl Clients<Plain<Bank>> for Customers {
    fn next(&mut self, draw: &mut Draw<'_>, _client: u32) -> Ask<(u8, u8, u64), u8> {
        let is_query = *self == Customers::Curious && draw.below(2) == 1;
        let mut account = || draw.below(ACCOUNTS.into()) as u8;
        if is_query {
            return Ask::Query(account());
        }
        let (from, to) = (account(), account());
        Ask::Command((from, to, draw.below(50)))
    }

    fn check(&self, operations: &[Operation<Plain<Bank>>]) -> Result<(), String> {
        let is_refused =
            |one: &&Operation<Plain<Bank>>| one.outcome.answer() == Some(&Answer::Response(false));
        match operations.iter().find(is_refused).filter(|_| *self == Customers::Suspicious) {
            Some(refused) => Err(format!("{:?} was refused", refused.operation)),
            None => Ok(()),
        }
    }
}

#[test]
fn long_a_bank_that_makes_money_breaks_an_invariant() {
    let total = |bank: &&Plain<Bank>| bank.0.0.values().sum::<u64>();
    let check = bank(Customers::Paying);
    let message = verdict(check.invariant("no money is made", move |banks| {
        banks.iter().all(|bank| total(bank) == 100 * u64::from(ACCOUNTS))
    }));
    assert!(message.contains("[invariant] no money is made"), "{message}");
}

/// The last line of a failure is a command. It repeats the smallest run, and writes its page.
#[test]
fn a_failure_is_repeated_by_its_command() {
    const NAME: &str = "wrong_machines::a_failure_is_repeated_by_its_command";
    let message = failure(
        bank(Customers::Paying).invariant("nobody has more", |banks| banks.iter().all(|bank| is_poor(bank))),
    );
    if std::env::var_os("RAFT_SIM_REPLAY").is_some() {
        return;
    }
    assert!(message.starts_with(&format!("{NAME} fails with seed 0")), "{message}");
    let (_, again) = message.split_once("again:  RAFT_SIM_REPLAY='").expect("a command");
    let (file, command) = again.split_once("' cargo test").expect("a file");
    assert!(command.ends_with(&format!(" -p raft-sim -- --exact {NAME}")), "{command}");
    let page = std::path::Path::new(file).with_extension("html");
    let profile = std::path::Path::new(env!("CARGO_BIN_EXE_raft-sim")).with_file_name("raft-sim-runs");
    assert_eq!(page.parent(), Some(&*profile), "the tutorial names this folder");
    std::fs::remove_file(&page).expect("the failed check wrote its page");
    // What cargo does with this command, once everything is built.
    let program = std::env::current_exe().expect("this test has a program");
    let run = std::process::Command::new(program)
        .args(["--exact", NAME, "--nocapture"])
        .env("RAFT_SIM_REPLAY", file)
        .output()
        .expect("it starts again");
    let printed = String::from_utf8_lossy(&run.stdout);
    assert!(
        run.status.success() && printed.contains("[invariant] nobody has more: does not hold"),
        "{printed}"
    );
    assert!(page.exists(), "the page is written again");
}

fn is_poor(bank: &Plain<Bank>) -> bool {
    bank.0.0.values().all(|coins| *coins < 150)
}

/// It adds wrong, in the same way on all replicas. Only a specification of its own can know.
#[test]
fn long_a_bank_that_answers_wrong_breaks_its_specification() {
    let check = bank(Customers::Curious);
    let message =
        verdict(check.specification([100u64; ACCOUNTS as usize], |accounts, ask, answer| match ask {
            Ask::Command((from, to, amount)) => {
                let is_covered = accounts[usize::from(*from)] >= *amount;
                if is_covered {
                    accounts[usize::from(*from)] -= amount;
                    accounts[usize::from(*to)] += amount;
                }
                answer.is_none_or(|answer| *answer == Answer::Response(is_covered))
            }
            Ask::Query(account) => {
                answer.is_none_or(|answer| *answer == Answer::Answer(accounts[usize::from(*account)]))
            }
        }));
    assert!(message.contains("[linearizability] specification"), "{message}");
}

#[test]
fn long_a_rule_of_the_clients_is_broken() {
    let message = verdict(bank(Customers::Suspicious));
    assert!(message.contains("clients: Command(") && message.contains("was refused"), "{message}");
}

#[test]
fn an_apply_that_is_not_deterministic() {
    let message = failure(sum::check(Flaw::TossesACoin, add_or_ask));
    assert!(message.contains("[nondeterminism] deterministic-apply: `apply` is not"), "{message}");
    assert!(message.contains("random numbers") && !message.contains("state leaks"), "{message}");
}

/// Chance decides which two replicas differ first, and each pair has its own path to the message.
#[test]
fn an_apply_that_is_not_deterministic_names_its_command_once() {
    for _ in 0..24 {
        let report = sum::check(Flaw::TossesACoin, |_, _| Ask::Command(1)).nodes(1).events(1_000).run_one(0);
        let what = report.failure.expect("the replicas differ").what;
        assert!(what.matches("the command 1").count() <= 1 && !what.contains("1 the query"), "{what}");
    }
}

#[test]
fn long_a_state_in_an_order_that_is_not_deterministic() {
    let message = verdict(sum::check(Flaw::Hashes, add_or_ask));
    assert!(message.contains("in another order") && message.contains("BTreeMap"), "{message}");
}

#[test]
fn long_replicas_that_share_their_memory() {
    let message = verdict(sum::check(Flaw::SharesMemory, add_or_ask));
    assert!(message.contains("separate-states") && message.contains("share memory"), "{message}");
}

#[test]
fn long_a_snapshot_that_lacks_a_part_of_the_state() {
    let message = verdict(sum::check(Flaw::ForgetsTheCount, add_or_ask));
    assert!(message.contains("snapshot-restores-state: a snapshot does not restore"), "{message}");
}

#[test]
fn long_an_apply_that_panics() {
    let message = verdict(sum::check(Flaw::DividesByZero, add_or_ask));
    assert!(message.contains("`apply` of your code panicked at raft-sim/tests/all/sum.rs:"), "{message}");
    assert!(message.contains("attempt to divide by zero"), "{message}");
}

#[test]
fn long_a_state_that_leaks_between_runs() {
    let message = verdict(sum::check(Flaw::CountsInAStatic, add_or_ask));
    // The short form shows that a run fails. Only a whole check looks for the reason.
    if short_or_full(false, true) {
        assert!(message.contains("reason: state leaks between runs"), "{message}");
    }
}

/// No two runs begin with the same command by chance.
fn add_anything(draw: &mut Draw<'_>, _client: u32) -> Ask<u64, ()> {
    if draw.below(2) == 0 { Ask::Command(draw.below(1 << 32)) } else { Ask::Query(()) }
}

#[test]
fn a_state_that_leaks_although_replicas_agree() {
    let message = failure(sum::check(Flaw::KeepsTheFirstInAStatic, add_anything).seeds(0..3).events(2_000));
    assert!(message.contains("repeatable-run: state leaks between runs"), "{message}");
}

/// Each mode has a test of its own, because the new process that repeats a run skips the earlier checks of its test.
fn assert_leak_is_found(run: fn(Check<sum::Sum, raft_sim::Drawn<sum::Asker>>)) {
    let check = sum::check(Flaw::KeepsTheFirstInAStatic, add_anything).seeds(0..1).events(2_000);
    let panic = catch_unwind(AssertUnwindSafe(|| run(check))).expect_err("it leaks");
    let message = *panic.downcast::<String>().expect("a message");
    assert!(message.contains("repeatable-run: state leaks between runs"), "{message}");
}

#[test]
fn a_state_that_leaks_under_faults_that_last() {
    assert_leak_is_found(|check| check.lasting().run());
}

#[test]
fn a_state_that_leaks_in_groups() {
    assert_leak_is_found(|check| check.in_groups().run());
}

#[test]
fn clients_that_ask_something_else_each_time() {
    let random = |_: &mut Draw<'_>, _| Ask::Command(sum::random());
    let message = failure(sum::check(Flaw::None, random).events(2_000));
    assert!(message.contains("Clients must draw all numbers from `Draw`"), "{message}");
}

#[test]
fn a_right_machine_passes_and_says_what_was_run() {
    let summary = sum::check(Flaw::None, add_or_ask).seeds(0..4).nodes(3).clients(5).run();
    assert!(summary.seeds == 4 && summary.operations > 100 && summary.crashes > 0, "{summary}");
}

#[test]
fn long_a_right_machine_passes_in_clusters_of_every_size_with_all_faults_or_none() {
    for nodes in 1..=short_or_full(3, 7) {
        for faults in [Faults::None, Faults::All] {
            let check = sum::check(Flaw::None, add_or_ask).nodes(nodes).faults(faults);
            let report = check.events(3_000).run_one(nodes.into());
            assert_eq!((report.failure_line(), report.trace.voters), (None, nodes), "{faults:?}");
        }
    }
}

/// A command that postcard writes, and can't read.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Documents;

impl PlainMachine for Documents {
    type Command = serde_json::Value;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: serde_json::Value) {}

    fn query(&self, (): ()) {}
}

#[test]
fn a_command_that_cant_be_encoded_is_named_and_only_its_test_replays_it() {
    let message =
        failure(Check::plain(Documents, |_| serde_json::json!(1), |_| ()).nodes(1).events(1_000).seeds(0..1));
    assert!(message.contains("unreadable-type") && message.contains("serde_json::value::Value"), "{message}");
    #[cfg(feature = "cli")]
    {
        let again =
            message.lines().find_map(|line| line.strip_prefix("again: ")).expect("it says how").trim();
        let text = std::fs::read(again.split('\'').nth(1).expect("it names the file")).expect("it is there");
        let folder = crate::program::Folder::new("users");
        crate::program::raft_sim(&["replay", &folder.write("copy.json", text)]).assert_refused(&[again]);
    }
}

/// Its response omits a field, so that it can't be read back.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Terse {
    #[serde(skip_serializing_if = "Option::is_none")]
    note: Option<u8>,
}

impl PlainMachine for Terse {
    type Command = u8;
    type Response = Terse;
    type Query = ();
    type Answer = ();

    fn apply(&mut self, _: u8) -> Terse {
        Terse { note: None }
    }

    fn query(&self, (): ()) {}
}

#[test]
fn a_response_that_a_retry_would_not_get_is_named() {
    let message =
        failure(Check::plain(Terse { note: Some(1) }, |_| 1, |_| ()).nodes(1).events(1_000).seeds(0..1));
    assert!(message.contains("unreadable-type") && message.contains("note"), "{message}");
}

#[test]
fn a_state_that_cant_be_read_back_is_found_without_a_command_that_reaches_it() {
    #[derive(Clone, Debug, Default, Serialize, Deserialize)]
    struct Rarely {
        extra: Option<serde_json::Value>,
    }
    impl PlainMachine for Rarely {
        type Command = ();
        type Response = ();
        type Query = ();
        type Answer = ();

        fn apply(&mut self, (): ()) {}

        fn query(&self, (): ()) {}
    }
    let message = failure(Check::plain(Rarely::default(), |_| (), |_| ()).nodes(1).events(1_000).seeds(0..1));
    assert!(
        message.contains("unreadable-type") && message.contains("the field `extra` of `Rarely`"),
        "{message}"
    );
}

#[test]
fn long_wrong_machines_are_caught_under_faults_that_last() {
    let all = [
        (Flaw::DividesByZero, "panic"),
        (Flaw::TossesACoin, "deterministic-apply"),
        (Flaw::ForgetsTheCount, "snapshot-restores-state"),
        (Flaw::SharesMemory, "separate-states"),
    ];
    for (flaw, rule) in &all[..short_or_full(1, all.len())] {
        let found = sum::check(*flaw, add_or_ask).lasting().first_failure().expect(rule);
        assert_eq!(found.rule, *rule, "{found}");
    }
}

#[test]
fn the_rules_of_the_user_hold_under_faults_that_last() {
    let check = || bank(Customers::Curious).seeds(0..1);
    let rule = |check: Check<_, _>| check.lasting().first_failure().map(|found| found.rule);
    assert_eq!(rule(check()), None);
    let poor = check().invariant("nobody has more", |banks| banks.iter().all(|bank| is_poor(bank)));
    assert_eq!(rule(poor.clone()).as_deref(), Some("nobody has more"));
    assert_eq!(rule(poor.without_rule("nobody has more")), None);
    let unanswered = check().specification((), |(), _, answer| answer.is_none());
    assert_eq!(rule(unanswered).as_deref(), Some("specification"));
}

//! State machines that are wrong on purpose. Each is caught, and the message says what is wrong with it.

#![allow(clippy::disallowed_types, reason = "a HashMap in a state machine is one of the mistakes")]

use std::collections::{BTreeMap, HashMap};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_sim::{Answer, Ask, Check, Clients, Draw, Faults, Machine, Operation, Plain, PlainMachine};
use serde::{Deserialize, Serialize};

/// The message with which a check fails.
fn failure<S: Machine + Send, C: Clients<S>>(check: Check<S, C>) -> String {
    let panic = catch_unwind(AssertUnwindSafe(|| check.run())).expect_err("it is wrong");
    let message = *panic.downcast::<String>().expect("a message");
    println!("{message}");
    message
}

/// Accounts with 100 coins each. A transfer to the own account makes money.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Bank(BTreeMap<u8, u64>);

const ACCOUNTS: u8 = 4;

fn bank() -> Plain<Bank> {
    Plain(Bank((0..ACCOUNTS).map(|account| (account, 100)).collect()))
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

fn transfer(draw: &mut Draw<'_>, _client: u32) -> Ask<(u8, u8, u64), u8> {
    let mut account = || draw.below(ACCOUNTS.into()) as u8;
    let (from, to) = (account(), account());
    Ask::Command((from, to, draw.below(50)))
}

#[test]
fn a_bank_that_makes_money_breaks_an_invariant() {
    let total = |bank: &&Plain<Bank>| bank.0.0.values().sum::<u64>();
    let check = Check::new(bank(), transfer);
    let message = failure(check.invariant("no money is made", move |banks| {
        banks.iter().all(|bank| total(bank) == 100 * u64::from(ACCOUNTS))
    }));
    assert!(message.contains("[invariant] no money is made"), "{message}");
}

/// The last line of a failure is a command. It repeats the smallest run, and writes its page.
#[test]
fn a_failure_is_repeated_by_its_command() {
    const NAME: &str = "wrong_machines::a_failure_is_repeated_by_its_command";
    let message = failure(
        Check::new(bank(), transfer)
            .invariant("nobody has more", |banks| banks.iter().all(|bank| is_poor(bank))),
    );
    if std::env::var_os("RAFT_SIM_REPLAY").is_some() {
        return;
    }
    assert!(message.starts_with(&format!("{NAME} fails with seed 0")), "{message}");
    let (_, again) = message.split_once("again:  RAFT_SIM_REPLAY='").expect("a command");
    let (file, command) = again.split_once("' cargo test").expect("a file");
    assert!(command.ends_with(&format!(" -p raft-sim -- --exact {NAME}")), "{command}");
    let page = std::path::Path::new(file).with_extension("html");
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
fn a_bank_that_answers_wrong_breaks_its_specification() {
    let check = Check::new(bank(), |draw, client| match draw.below(2) {
        0 => transfer(draw, client),
        _ => Ask::Query(draw.below(ACCOUNTS.into()) as u8),
    });
    let message =
        failure(check.specification([100u64; ACCOUNTS as usize], |accounts, ask, answer| match ask {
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

/// Clients that expect something which is not so.
#[derive(Clone)]
struct Suspicious;

impl Clients<Plain<Bank>> for Suspicious {
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> Ask<(u8, u8, u64), u8> {
        transfer(draw, client)
    }

    fn check(&self, operations: &[Operation<Plain<Bank>>]) -> Result<(), String> {
        let is_refused =
            |one: &&Operation<Plain<Bank>>| one.outcome.answer() == Some(&Answer::Response(false));
        match operations.iter().find(is_refused) {
            Some(refused) => Err(format!("{:?} was refused", refused.operation)),
            None => Ok(()),
        }
    }
}

#[test]
fn a_rule_of_the_clients_is_broken() {
    let message = failure(Check::with_clients(bank(), Suspicious));
    assert!(message.contains("clients: Command(") && message.contains("was refused"), "{message}");
}

/// A sum in a serde type, with one more thing that is wrong.
macro_rules! sum {
    ($name:ident, $state:ty, |$state_name:ident, $add:ident| $apply:expr) => {
        #[derive(Clone, Debug, Default, Serialize, Deserialize)]
        struct $name($state);

        impl PlainMachine for $name {
            type Command = u64;
            type Response = u64;
            type Query = ();
            type Answer = u64;

            fn apply(&mut self, $add: u64) -> u64 {
                let $state_name = &mut self.0;
                $apply
            }

            fn query(&self, (): ()) -> u64 {
                0
            }
        }
    };
}

fn small(draw: &mut Draw<'_>) -> u64 {
    draw.below(10)
}

fn nothing(_draw: &mut Draw<'_>) {}

// Each call tosses a coin, so two replicas may well agree for a while.
sum!(Lottery, u64, |sum, add| {
    *sum += add + std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 7) % 2;
    *sum
});

#[test]
fn an_apply_that_is_not_deterministic() {
    let message = failure(Check::plain(Lottery::default(), small, nothing));
    assert!(message.contains("[nondeterminism] deterministic-apply: `apply` is not"), "{message}");
    assert!(message.contains("random numbers") && !message.contains("state leaks"), "{message}");
}

// The first name in a HashMap is another one on each replica.
sum!(Hashed, HashMap<u64, u64>, |counts, add| {
    *counts.entry(add).or_default() += 1;
    0
});

#[test]
fn a_state_in_an_order_that_is_not_deterministic() {
    let message = failure(Check::plain(Hashed::default(), small, nothing));
    assert!(message.contains("in another order") && message.contains("BTreeMap"), "{message}");
}

/// All clones of it are one.
#[derive(Clone, Debug, Default)]
struct Shared(Arc<AtomicU64>);

impl StateMachine for Shared {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    type Image = u64;

    fn apply(&mut self, _index: Index, add: u64) -> u64 {
        self.0.fetch_add(add, Ordering::Relaxed) + add
    }

    fn query(&self, (): ()) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn freeze(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn write(image: &u64, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Shared, SourceError> {
        read_value(input).map(|sum| Shared(Arc::new(AtomicU64::new(sum))))
    }
}

#[test]
fn replicas_that_share_their_memory() {
    let message = failure(Check::mixed(Shared::default(), small, nothing));
    assert!(message.contains("separate-states") && message.contains("share memory"), "{message}");
}

/// Its snapshot forgets how many commands there were.
#[derive(Clone, Debug, Default)]
struct Forgetful {
    sum: u64,
    count: u64,
}

impl StateMachine for Forgetful {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = (u64, u64);
    type Image = u64;

    fn apply(&mut self, _index: Index, add: u64) -> u64 {
        (self.sum, self.count) = (self.sum + add, self.count + 1);
        self.sum
    }

    fn query(&self, (): ()) -> (u64, u64) {
        (self.sum, self.count)
    }

    fn freeze(&self) -> u64 {
        self.sum
    }

    fn write(image: &u64, out: &mut dyn Sink) {
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Forgetful, SourceError> {
        read_value(input).map(|sum| Forgetful { sum, count: 0 })
    }
}

#[test]
fn a_snapshot_that_lacks_a_part_of_the_state() {
    let message = failure(Check::mixed(Forgetful::default(), small, nothing));
    assert!(message.contains("snapshot-restores-state: a snapshot does not restore"), "{message}");
}

// A rare command divides by zero.
sum!(Fragile, u64, |sum, add| {
    *sum += 100 / (add ^ 7);
    *sum
});

#[test]
fn an_apply_that_panics() {
    let message = failure(Check::plain(Fragile::default(), small, nothing));
    assert!(
        message.contains("`apply` of your code panicked at raft-sim/tests/all/wrong_machines.rs:"),
        "{message}"
    );
    assert!(message.contains("attempt to divide by zero"), "{message}");
}

/// Commands that were ever applied in this process.
static EVER: AtomicU64 = AtomicU64::new(0);

sum!(Leaking, u64, |sum, add| {
    *sum += add;
    *sum + EVER.fetch_add(1, Ordering::Relaxed)
});

#[test]
fn a_state_that_leaks_between_runs() {
    let message = failure(Check::plain(Leaking::default(), small, nothing));
    assert!(message.contains("reason: state leaks between runs"), "{message}");
}

/// The first command in this process. All replicas agree on it here, and would not in processes of their own.
static FIRST: OnceLock<u64> = OnceLock::new();

sum!(Imprinted, u64, |sum, add| {
    *sum += add;
    *sum + FIRST.get_or_init(|| add)
});

#[test]
fn a_state_that_leaks_although_replicas_agree() {
    let message = failure(Check::plain(Imprinted::default(), small, nothing).seeds(0..3).events(2_000));
    assert!(message.contains("repeatable-run: state leaks between runs"), "{message}");
}

#[test]
fn clients_that_ask_something_else_each_time() {
    let random = |_: &mut Draw<'_>| std::hash::BuildHasher::hash_one(&std::hash::RandomState::new(), 7);
    let message = failure(Check::plain(Right::default(), random, nothing).events(2_000));
    assert!(message.contains("Clients must draw all numbers from `Draw`"), "{message}");
}

// Nothing is wrong with this one.
sum!(Right, u64, |sum, add| {
    *sum = sum.wrapping_add(add);
    *sum
});

#[test]
fn a_right_machine_passes_and_says_what_was_run() {
    let summary = Check::plain(Right::default(), small, nothing).seeds(0..4).nodes(3).clients(5).run();
    assert!(summary.seeds == 4 && summary.operations > 100 && summary.crashes > 0, "{summary}");
}

#[test]
fn a_right_machine_passes_in_clusters_of_every_size_with_all_faults_or_none() {
    for nodes in 1..=7 {
        for faults in [Faults::None, Faults::All] {
            let check = Check::plain(Right::default(), small, nothing).nodes(nodes).faults(faults);
            let report = check.events(3_000).run_one(nodes.into());
            assert_eq!((report.failure_line(), report.setup.voters), (None, nodes), "{faults:?}");
        }
    }
}

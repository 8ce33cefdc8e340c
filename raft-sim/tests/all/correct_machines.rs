//! `Check` accuses no correct state machine, of whatever kind. Slow calls are drawn by the seeds, for all of them.
//!
//! `RAFT_SIM_START=N RAFT_SIM_SEEDS=500 cargo test -p raft-sim --test simulations correct_machines::long_` runs other seeds.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use raft_core::replica::{Format, Versioned};
use raft_redb::redb::{ReadTransaction, ReadableTable, TableDefinition, WriteTransaction};
use raft_redb::{Redb, RedbMachine, StateTable};
use raft_sim::store::{DiskMachine, Simulated, StoreError, open_redb};
use raft_sim::{Check, Clients, Draw, Now, Plain, PlainMachine, Time};
use serde::{Deserialize, Serialize};

use crate::length::short_or_full;

const KEYS: u64 = 6;

/// Takes a key, for so many milliseconds or for ever.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Take {
    key: u64,
    millis: Option<u64>,
}

impl Versioned for Take {
    type Previous = u64;
    const PREVIOUS: Format<u64> = Format::FIRST;

    fn upgrade(key: u64) -> Take {
        Take { key, millis: None }
    }

    fn downgrade(&self) -> Option<u64> {
        Some(self.key)
    }
}

fn take(draw: &mut Draw<'_>) -> Take {
    let key = draw.below(KEYS);
    Take { key, millis: (key > 0).then(|| 1 << draw.below(14)) }
}

fn key(draw: &mut Draw<'_>) -> u64 {
    draw.below(KEYS)
}

fn end_of(take: &Take, now: Time) -> u64 {
    take.millis.map_or(u64::MAX, |millis| (now + Duration::from_millis(millis)).as_micros())
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Kind {
    Untimed,
    /// Keys expire when a command comes.
    Timed,
    /// It is woken when a key expires, and frees one key each time.
    Woken,
    /// It is woken every 50 ms, for ever.
    Periodic,
    /// It asks to be woken at the end of time.
    Never,
    /// A mistake: it is woken when a key expires, and does not free it.
    Sleepless,
}

/// The end of each key that is taken.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Keys {
    kind: Kind,
    time: Time,
    ends: BTreeMap<u64, u64>,
}

/// The first release kept no time.
impl Versioned for Keys {
    type Previous = Vec<u64>;
    const PREVIOUS: Format<Vec<u64>> = Format::FIRST;

    fn upgrade(taken: Vec<u64>) -> Keys {
        Keys { ends: taken.into_iter().map(|key| (key, u64::MAX)).collect(), ..Keys::new(Kind::Untimed) }
    }

    fn downgrade(&self) -> Option<Vec<u64>> {
        Some(self.ends.keys().copied().collect())
    }
}

impl Keys {
    fn new(kind: Kind) -> Keys {
        Keys { kind, time: Time::default(), ends: BTreeMap::new() }
    }
}

impl PlainMachine for Keys {
    type Command = Take;
    type Response = bool;
    type Query = u64;
    type Answer = bool;
    const COMMANDS: Format<Take> = Format::VERSIONED;
    const STATE: Format<Keys> = Format::VERSIONED;

    fn apply(&mut self, take: Take) -> bool {
        self.ends.insert(take.key, end_of(&take, self.time)).is_none()
    }

    fn query(&self, key: u64) -> bool {
        self.ends.contains_key(&key)
    }

    fn time(&self) -> Option<Time> {
        (self.kind != Kind::Untimed).then_some(self.time)
    }

    fn advance(&mut self, now: Now) {
        self.time = now.time;
        let due = self.ends.iter().find(|(_, end)| **end <= now.time.as_micros()).map(|(key, _)| *key);
        if let Some(key) = due.filter(|_| self.kind != Kind::Sleepless) {
            self.ends.remove(&key);
        }
    }

    fn wake_at(&self) -> Option<Time> {
        let first = self.ends.values().min().filter(|end| **end < u64::MAX);
        match self.kind {
            Kind::Untimed | Kind::Timed => None,
            Kind::Woken | Kind::Sleepless => first.copied().map(Time::from_micros),
            Kind::Never => Some(self.time + Duration::MAX),
            Kind::Periodic => Some(self.time + Duration::from_millis(50)),
        }
    }
}

fn in_memory(kind: Kind) -> Check<Plain<Keys>, impl Clients<Plain<Keys>>> {
    Check::plain(Keys::new(kind), take, key).events(short_or_full(4_000, 20_000))
}

const ENDS: TableDefinition<u64, u64> = TableDefinition::new("ends");

/// The same in redb, with wake-ups.
struct InRedb;

impl RedbMachine for InRedb {
    type Command = Take;
    type Response = bool;
    type Query = u64;
    type Answer = bool;
    const TABLES: &[&dyn StateTable] = &[&ENDS];
    const KEEPS_TIME: bool = true;
    const COMMANDS: Format<Take> = Format::VERSIONED;

    fn apply(&self, state: &WriteTransaction, now: Now, take: Take) -> Result<bool, StoreError> {
        Ok(state.open_table(ENDS)?.insert(take.key, end_of(&take, now.time))?.is_none())
    }

    fn query(&self, state: &ReadTransaction, key: u64) -> Result<bool, StoreError> {
        Ok(state.open_table(ENDS)?.get(key)?.is_some())
    }

    fn advance(&self, state: &WriteTransaction, now: Now) -> Result<(), StoreError> {
        Ok(state.open_table(ENDS)?.retain(|_, end| end > now.time.as_micros())?)
    }

    fn wake_at(&self, state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        let mut first = u64::MAX;
        for row in state.open_table(ENDS)?.iter()? {
            first = first.min(row?.1.value());
        }
        Ok((first < u64::MAX).then_some(Time::from_micros(first)))
    }
}

fn in_redb() -> Check<Simulated<Redb<InRedb>>, impl Clients<Simulated<Redb<InRedb>>>> {
    Check::on_disk(|disk| open_redb(disk, InRedb), take, key).events(2_000)
}

#[test]
fn long_versions_pass() {
    in_memory(Kind::Untimed).seeds(0..short_or_full(2, 40)).run();
}

#[test]
fn long_the_time_passes() {
    in_memory(Kind::Timed).seeds(0..short_or_full(4, 40)).run();
}

#[test]
fn long_wake_ups_pass() {
    in_memory(Kind::Woken).seeds(0..short_or_full(4, 40)).run();
}

#[test]
fn long_wake_ups_without_end_pass() {
    in_memory(Kind::Periodic).seeds(0..short_or_full(4, 40)).run();
}

#[test]
fn long_redb_with_time_wake_ups_and_versions_passes() {
    in_redb().seeds(0..short_or_full(1, 10)).run();
}

#[test]
fn long_time_and_wake_ups_pass_under_faults_that_last() {
    in_memory(Kind::Woken).seeds(0..short_or_full(2, 20)).lasting().run();
}

fn message_of(check: impl FnOnce()) -> String {
    let panic = catch_unwind(AssertUnwindSafe(check)).expect_err("it fails");
    let message = *panic.downcast::<String>().expect("a message");
    println!("{message}");
    message
}

#[test]
fn a_wake_up_that_is_never_cleared_is_named() {
    let failure = in_memory(Kind::Sleepless).events(1_000).run_one(0).failure.expect("it is wrong");
    assert_eq!(failure.oracle, "wake-up");
    assert!(failure.what.contains("`wake_at` still returns a time that has come"), "{}", failure.what);
}

#[test]
fn a_wake_up_at_the_end_of_time_is_no_mistake() {
    in_memory(Kind::Never).events(1_000).seeds(0..2).run();
}

#[test]
fn a_rule_of_the_replay_that_is_off_leaves_the_others_on() {
    /// Its snapshot lacks the sum, and its wake-up is always due.
    #[derive(Clone, Debug, Default, Serialize, Deserialize)]
    struct TwoMistakes(Time, #[serde(skip)] u64);

    impl PlainMachine for TwoMistakes {
        type Command = u64;
        type Response = u64;
        type Query = u64;
        type Answer = ();

        fn apply(&mut self, by: u64) -> u64 {
            self.1 += by + 1;
            self.1
        }

        fn query(&self, _: u64) {}

        fn time(&self) -> Option<Time> {
            Some(self.0)
        }

        fn advance(&mut self, now: Now) {
            self.0 = now.time;
        }

        fn wake_at(&self) -> Option<Time> {
            Some(Time::default())
        }
    }

    let check = Check::plain(TwoMistakes::default(), key, key).faults(raft_sim::Faults::None).events(1_000);
    let first = check.run_one(0).failure.expect("it is wrong").oracle;
    assert_eq!(first, "snapshot-restores-state");
    let next =
        check.without_rule(&first).without_rule("clients").run_one(0).failure.expect("it is still wrong");
    assert_eq!(next.oracle, "wake-up");
}

#[test]
fn a_rule_that_is_off_hides_no_other_one_and_is_named() {
    let check = || in_memory(Kind::Sleepless).events(1_000).seeds(0..1).without_rule("wake-up");
    assert_eq!(check().run().seeds, 1);
    let few = || {
        check().try_invariant("few keys", |states| match states.iter().map(|keys| keys.ends.len()).max() {
            Some(taken @ 3..) => Err(format!("{taken} are taken")),
            Some(_) | None => Ok(()),
        })
    };
    let message = message_of(|| _ = few().shrink_for(Duration::ZERO).run());
    assert!(
        message.contains(": 3 are taken. The states: ") && message.ends_with("off:    wake-up"),
        "{message}"
    );
    assert_eq!(few().without_rule("few keys").run().seeds, 1);
    assert!(message_of(|| _ = check().without_rule("wakeup")).contains("no rule is named `wakeup`"));
}

#[test]
fn long_a_failure_of_redb_is_shrunk_and_told_in_a_sentence() {
    let check = in_redb().seeds(0..1).try_invariant("key 0 stays free", |stores| {
        if stores.iter().any(|store| store.query(0) == Ok(true)) { Err("it is taken".into()) } else { Ok(()) }
    });
    let message = message_of(|| _ = check.shrink_for(Duration::from_secs(short_or_full(0, 240))).run());
    let told = "does not hold after a store has applied Take { key: 0, millis: None } at index";
    assert!(message.contains(told) && message.contains(": it is taken\n"), "{message}");
    let events = |line: &str| {
        let (before, _) = message.split_once(line)?.1.split_once(" events")?;
        before.rsplit(' ').next()?.replace(',', "").parse::<u64>().ok()
    };
    let (before, now) = events("before:").zip(events("now:")).expect("the message has both sizes");
    assert!(now <= before / short_or_full(1, 4), "{message}");
}

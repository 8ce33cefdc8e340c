//! State machines that keep the time, under the faults of clocks.

use std::collections::BTreeMap;
use std::time::Duration;

use raft_sim::{Answer, Ask, Check, Clients, Draw, Faults, Now, Operation, Plain, PlainMachine, Time};
use serde::{Deserialize, Serialize};

/// Locks by number, each with its fencing token and its end.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Locks {
    now: Now,
    held: BTreeMap<u8, (u64, Time)>,
    /// A mistake: it keeps the time where no snapshot has it.
    is_forgetful: bool,
    #[serde(skip)]
    unsaved: Time,
}

impl PlainMachine for Locks {
    type Command = (u8, Duration);
    /// The token, if the lock was free.
    type Response = Option<u64>;
    type Query = u8;
    type Answer = Option<u64>;

    fn time(&self) -> Option<Time> {
        Some(if self.is_forgetful { self.unsaved } else { self.now.time })
    }

    fn advance(&mut self, now: Now) {
        (self.now, self.unsaved) = (now, now.time);
        self.held.retain(|_, (_, until)| *until > now.time);
    }

    fn wake_at(&self) -> Option<Time> {
        self.held.values().map(|(_, until)| *until).min()
    }

    fn apply(&mut self, (lock, ttl): (u8, Duration)) -> Option<u64> {
        let token = self.now.index.0;
        Some(self.held.entry(lock).or_insert((token, self.now.time + ttl)).0).filter(|held| *held == token)
    }

    fn query(&self, lock: u8) -> Option<u64> {
        self.held.get(&lock).map(|(token, _)| *token)
    }
}

/// Clients that trust a lock for its time to live, counted from their request, less what the clocks may be wrong by.
#[derive(Clone, Default)]
struct Holders {
    /// None if the clocks are not trusted at all.
    percent: Option<u64>,
    ttl_ms_max: u64,
    asked_at: BTreeMap<u32, Duration>,
    /// By lock and token: until when its holder trusts it, and when it learned that it has it.
    grants: BTreeMap<(u8, u64), (Duration, Duration)>,
}

impl Clients<Plain<Locks>> for Holders {
    fn next(&mut self, draw: &mut Draw<'_>, client: u32) -> Ask<(u8, Duration), u8> {
        self.asked_at.insert(client, draw.now());
        let (lock, ttl) = (draw.below(3) as u8, Duration::from_millis(draw.between(1, self.ttl_ms_max)));
        if draw.below(2) == 0 { Ask::Query(lock) } else { Ask::Command((lock, ttl)) }
    }

    fn ended(&mut self, client: u32, operation: &Operation<Plain<Locks>>) {
        if let (
            Ask::Command((lock, ttl)),
            raft_sim::check::Outcome::Ok { answer: Answer::Response(Some(token)), at },
        ) = (&operation.operation, &operation.outcome)
        {
            let trusted = *ttl * self.percent.unwrap_or(0) as u32 / 100;
            self.grants
                .insert((*lock, *token), (self.asked_at[&client] + trusted, Duration::from_micros(at.time)));
        }
    }

    fn check(&self, _: &[Operation<Plain<Locks>>]) -> Result<(), String> {
        let pairs = self.grants.iter().zip(self.grants.iter().skip(1));
        let mut early =
            pairs.filter(|((one, (until, _)), (next, (_, from)))| one.0 == next.0 && from < until);
        match early.find(|_| self.percent.is_some()) {
            Some((one, next)) => Err(format!("two clients trust one lock at once: {one:?} and {next:?}")),
            None => Ok(()),
        }
    }
}

fn check(locks: Locks, percent: Option<u64>) -> Check<Plain<Locks>, Holders> {
    check_with_ttl(locks, percent, 400)
}

fn check_with_ttl(locks: Locks, percent: Option<u64>, ttl_ms_max: u64) -> Check<Plain<Locks>, Holders> {
    Check::with_clients(Plain(locks), Holders { percent, ttl_ms_max, ..Holders::default() }).events(5_000)
}

/// In this seed a quiet only voter has its next event after the deadline of a stage.
#[test]
fn a_sleep_until_a_far_wake_up_is_no_lack_of_progress() {
    check_with_ttl(Locks::default(), None, 10_000).faults(Faults::All).seeds(76..77).run();
}

#[test]
fn locks_are_linearizable_whatever_the_clocks_do() {
    check(Locks::default(), None).seeds(0..12).run();
}

#[test]
fn long_groups_with_locks_come_to_rest() {
    check(Locks::default(), None).seeds(0..crate::length::short_or_full(3, 100)).in_groups().run();
}

#[test]
fn with_sound_clocks_no_lock_ends_early() {
    check(Locks::default(), Some(100)).faults(Faults::None).seeds(0..6).run();
}

#[test]
#[should_panic(expected = "two clients trust one lock")]
fn a_clock_that_jumps_ends_a_lock_early() {
    check(Locks::default(), Some(50)).faults(Faults::All).seeds(0..300).shrink_for(Duration::ZERO).run();
}

#[test]
fn a_time_that_no_snapshot_keeps_is_caught() {
    let check = check(Locks { is_forgetful: true, ..Locks::default() }, None);
    let failure = (0..20).find_map(|seed| check.run_one(seed).failure).expect("it is wrong");
    assert!(failure.what.contains("`time` must return"), "{}", failure.what);
}

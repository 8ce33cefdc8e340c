//! Programs with different types take turns on the directory of a sole voter.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails there")]

#[path = "all/rng.rs"]
mod rng;

use std::assert_matches;
use std::collections::BTreeMap;

use raft_core::journal::{Directory, Files, Journal, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::replica::{
    Format, Outcome, OutcomeOf, Plain, PlainMachine, Replica, ReplicaAction, ReplicaConfig, StateMachine,
    Versioned,
};
use raft_core::snapshot::{Sink, Source, SourceError};
use raft_core::{
    ClusterId, Configuration, Epoch, Identity, Incarnation, Instant, Member, NodeId, RestoreError, Restored,
};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use self::rng::Rng;

struct Host<S: StateMachine> {
    replica: Replica<S>,
    files: Files,
    now: Instant,
    snapshot_bytes: u64,
}

fn new_directory() -> Files {
    let mut files = Files::new();
    let member = Member { id: NodeId(1), incarnation: Incarnation(101) };
    let identity = Identity { cluster: ClusterId(7), epoch: Epoch(0), member };
    perform(&mut files, &initialise(identity, &Configuration::of_voters([member])));
    files
}

fn recover(files: &mut Files) -> (Journal, Restored) {
    let journal = JournalConfig { segment_bytes: 64 << 10, ..JournalConfig::default() };
    let recovery = Recovery::start(journal, files, OnDamage::Refuse).unwrap();
    perform(files, recovery.ops());
    recovery.finish()
}

impl<S: StateMachine> Host<S> {
    fn open(files: Files, state: S) -> Result<Host<S>, RestoreError> {
        Host::open_with(files, state, ReplicaConfig::default())
    }

    fn open_with(mut files: Files, state: S, config: ReplicaConfig) -> Result<Host<S>, RestoreError> {
        let (journal, disk) = recover(&mut files);
        let config = ReplicaConfig { snapshot_after_bytes: 4 << 10, ..config };
        let replica = Replica::new(config, journal, disk, state, Instant(0), 7)?;
        Ok(Host { replica, files, now: Instant(0), snapshot_bytes: 0 })
    }

    /// A member that has applied its log, or has stopped.
    fn start(files: Files, state: S) -> Host<S> {
        let mut host = Host::open(files, state).unwrap();
        host.elect();
        host.settle();
        host
    }

    /// Ends as soon as the member leads, before the first entry of its term is durable.
    fn elect(&mut self) {
        while !self.replica.raft().is_leader() && self.replica.stopped().is_none() {
            match self.replica.poll_action() {
                Some(action) => drop(self.perform(action)),
                None => {
                    self.now = Instant(self.now.0 + 100_000);
                    self.replica.tick(self.now);
                }
            }
        }
    }

    /// Returns the last reply.
    fn settle(&mut self) -> Option<OutcomeOf<S>> {
        let mut reply = None;
        while let Some(action) = self.replica.poll_action() {
            reply = self.perform(action).or(reply);
        }
        reply
    }

    fn perform(&mut self, action: raft_core::replica::ActionOf<S>) -> Option<OutcomeOf<S>> {
        let Host { replica, files, now, .. } = self;
        match action {
            ReplicaAction::Disk(batch) => {
                perform(files, &batch.ops);
                replica.handle_batch_done(*now);
            }
            ReplicaAction::TakeSnapshot(job) => match job.write(&mut |op| {
                perform(files, &[op]);
                Ok::<(), String>(())
            }) {
                Ok(written) => {
                    self.snapshot_bytes += written.meta().length;
                    replica.handle_snapshot_written(*now, &written);
                }
                Err(error) => replica.handle_snapshot_failed(*now, &error.to_string()),
            },
            ReplicaAction::RestoreSnapshot(job) => {
                let restored = job.read(&mut |file, offset, bytes| files.read(file, offset, bytes));
                replica.handle_restored(*now, &job, restored);
            }
            ReplicaAction::Load(job) => {
                replica
                    .handle_loaded(*now, job.run(&mut |file, offset, bytes| files.read(file, offset, bytes)));
            }
            ReplicaAction::Reply(_, outcome) => return Some(outcome),
            ReplicaAction::Send(_)
            | ReplicaAction::Receive(_)
            | ReplicaAction::ChangeEnded(..)
            | ReplicaAction::RoleChanged(_) => {}
        }
        None
    }

    fn propose(&mut self, command: S::Command) -> OutcomeOf<S> {
        let _ = self.replica.propose(self.now, None, command);
        self.settle().unwrap()
    }

    fn snapshot(mut self) -> Host<S> {
        self.replica.take_snapshot();
        self.settle();
        self
    }

    #[track_caller]
    fn assert_stopped(&self, words: &str) {
        let reason = self.replica.stopped().expect("it has stopped").to_string();
        assert!(reason.contains(words), "{reason}");
    }
}

/// Keeps each command.
#[derive(Clone, Serialize, Deserialize)]
struct Kept<C>(Vec<C>);

fn kept<C>() -> Plain<Kept<C>> {
    Plain(Kept(Vec::new()))
}

impl<C: Clone + Serialize + DeserializeOwned + Send> PlainMachine for Kept<C> {
    type Command = C;
    type Response = ();
    type Query = ();
    type Answer = ();

    fn apply(&mut self, command: C) {
        self.0.push(command);
    }

    fn query(&self, (): ()) {}
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Order {
    Deposit(u32),
    Withdraw(u32),
    Note(String),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Inserted {
    Deposit(u32),
    Bonus(u32),
    Withdraw(u32),
}

fn account() -> Host<Plain<Kept<Order>>> {
    let mut host = Host::start(new_directory(), kept());
    assert_eq!(
        [Order::Deposit(100), Order::Withdraw(30)].map(|order| host.propose(order)),
        [const { Outcome::Done(()) }; 2]
    );
    host
}

#[test]
fn a_changed_command_type_is_refused_before_anything_is_applied() {
    for files in [account().files, account().snapshot().files] {
        let wrong = Host::start(files, kept::<Inserted>()).snapshot();
        wrong.assert_stopped("`Inserted` has moved its variant `Withdraw` from position 2 to 3");
        assert_eq!(wrong.replica.state().0.0, []);
        let right = Host::start(wrong.files, kept::<Order>());
        assert_eq!(right.replica.state().0.0, [Order::Deposit(100), Order::Withdraw(30)]);
    }
}

#[test]
fn commands_that_the_wrong_program_logs_before_it_stops_are_skipped() {
    // The log does not show that its last entry is committed, so the wrong program applies it only as the leader.
    let mut first = Host::start(new_directory(), kept::<Order>());
    assert_eq!(first.propose(Order::Withdraw(30)), Outcome::Done(()));
    let mut wrong = Host::open(first.files, kept::<Inserted>()).unwrap();
    wrong.elect();
    let _ = wrong.replica.propose(wrong.now, None, Inserted::Bonus(1));
    assert_eq!(wrong.propose(Inserted::Bonus(2)), Outcome::Unknown);
    let logged = wrong.replica.status().last.index;

    let mut right = Host::start(wrong.files, kept::<Order>());
    assert_eq!(right.replica.applied(), logged.next(), "the log has both commands");
    assert_eq!(right.propose(Order::Deposit(5)), Outcome::Done(()));
    assert_eq!(right.replica.state().0.0, [Order::Withdraw(30), Order::Deposit(5)]);
}

#[test]
fn a_wrong_first_start_on_a_log_without_shapes_does_not_lock_the_right_program_out() {
    // The shapes do not fit into an entry, so the log is like that of a release without them.
    let mut config = ReplicaConfig::default();
    config.raft.command_bytes_max = 32;
    let mut old = Host::open_with(new_directory(), kept::<Order>(), config).unwrap();
    old.elect();
    assert_eq!(old.propose(Order::Withdraw(30)), Outcome::Done(()));

    let mut wrong = Host::open(old.files, kept::<[u32; 3]>()).unwrap();
    wrong.elect();
    assert_matches!(wrong.propose([1, 2, 3]), Outcome::Refused(_));
    assert!(wrong.replica.stopped().is_some());
    let right = Host::start(wrong.files, kept::<Order>());
    assert_eq!(right.replica.stopped(), None);
    assert_eq!(right.replica.state().0.0, [Order::Withdraw(30)]);
}

#[test]
fn a_program_that_conflicts_only_with_earlier_shapes_does_not_lock_the_right_program_out() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Older {
        Deposit(u32),
    }
    #[derive(Clone, Serialize, Deserialize)]
    enum Other {
        Deposit(u32),
        Fee(i32),
    }
    let mut first = Host::start(new_directory(), kept::<Order>());
    let _ = first.replica.open_session(first.now);
    first.settle();
    let mut rolled_back = Host::start(first.files, kept::<Older>());
    let _ = rolled_back.replica.open_session(rolled_back.now);
    rolled_back.settle();

    // Its applier is slow, so it leads before it has applied anything.
    let mut files = rolled_back.files;
    let (journal, disk) = recover(&mut files);
    let (replica, _applier) =
        Replica::detached(ReplicaConfig::default(), journal, disk, kept::<Other>(), Instant(0), 7).unwrap();
    let mut wrong = Host { replica, files, now: Instant(0), snapshot_bytes: 0 };
    wrong.elect();
    let _ = wrong.replica.propose(wrong.now, None, Other::Fee(5));
    wrong.settle();
    let mut right = Host::start(wrong.files, kept::<Order>());
    assert_eq!(right.propose(Order::Withdraw(30)), Outcome::Done(()));
}

/// Runs a program for a random number of steps, and then kills it. Returns the directory, and the commands that were acknowledged.
fn run_briefly<C: Clone + Serialize + DeserializeOwned + Send>(
    files: Files,
    rng: &mut Rng,
    command: impl Fn(u32) -> C,
) -> (Files, Vec<u32>) {
    let mut host = Host::open(files, kept::<C>()).unwrap();
    let (mut open, mut acknowledged) = (BTreeMap::new(), Vec::new());
    host.elect();
    for _ in 0..rng.below(40) {
        match rng.below(8) {
            0 => host.replica.take_snapshot(),
            1 | 2 => {
                let amount = rng.below(1 << 30) as u32;
                open.insert(host.replica.propose(host.now, None, command(amount)), amount);
            }
            _ => match host.replica.poll_action() {
                Some(ReplicaAction::Reply(ticket, Outcome::Done(()))) => acknowledged.push(open[&ticket]),
                Some(action) => drop(host.perform(action)),
                None => {}
            },
        }
    }
    (host.files, acknowledged)
}

#[test]
fn programs_that_take_turns_under_crashes_neither_misread_nor_block_the_data() {
    #[derive(Clone, Serialize, Deserialize)]
    enum Renamed {
        Credit(u32),
        Withdraw(u64),
    }
    #[derive(Clone, Serialize, Deserialize)]
    enum Signed {
        Deposit(u32),
        Withdraw(i32),
    }
    for seed in 0..300 {
        let (mut rng, mut files, mut expected) = (Rng(seed), account().files, vec![30]);
        for _ in 0..8 {
            let (program, acknowledged) = (rng.below(4), &mut Vec::new());
            (files, *acknowledged) = match program {
                0 => run_briefly(files, &mut rng, Order::Withdraw),
                1 => run_briefly(files, &mut rng, |amount| Renamed::Withdraw(amount.into())),
                2 => run_briefly(files, &mut rng, Inserted::Withdraw),
                _ => run_briefly(files, &mut rng, |amount| Signed::Withdraw(amount as i32)),
            };
            assert!(program < 2 || acknowledged.is_empty(), "seed {seed}: a wrong program has served");
            expected.append(acknowledged);
        }
        let mut right = Host::start(files, kept::<Order>());
        assert_eq!(right.propose(Order::Deposit(5)), Outcome::Done(()), "seed {seed}");
        let kept = &right.replica.state().0.0;
        assert!(expected.iter().all(|amount| kept.contains(&Order::Withdraw(*amount))), "seed {seed}");
        assert!(
            kept[1..kept.len() - 1].iter().all(|order| matches!(order, Order::Withdraw(..0x4000_0000))),
            "seed {seed}"
        );
    }
}

#[test]
fn snapshots_write_bytes_in_proportion_to_the_commands() {
    let mut host = Host::start(new_directory(), kept::<Order>());
    for _ in 0..500 {
        assert_eq!(host.propose(Order::Note("x".repeat(1_000))), Outcome::Done(()));
    }
    assert!((500_000..4 * 500_000).contains(&host.snapshot_bytes), "{} bytes", host.snapshot_bytes);
}

#[test]
fn a_snapshot_is_decoded_without_a_copy_of_its_bytes() {
    #[derive(Serialize, Deserialize)]
    struct Second(BTreeMap<u32, String>, bool);
    impl Versioned for Second {
        type Previous = BTreeMap<u32, String>;
        const PREVIOUS: Format<Self::Previous> = Format::FIRST;

        fn upgrade(values: Self::Previous) -> Second {
            Second(values, false)
        }

        fn downgrade(&self) -> Option<Self::Previous> {
            Some(self.0.clone())
        }
    }
    struct Pipe(std::collections::VecDeque<u8>);
    impl Sink for Pipe {
        fn write(&mut self, bytes: &[u8]) {
            self.0.extend(bytes);
        }
    }
    impl Source for Pipe {
        fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
            Ok(std::io::Read::read(&mut self.0, buffer).unwrap())
        }
    }
    for (format, is_new) in [(Format::FIRST, true), (Format::VERSIONED, false), (Format::VERSIONED, true)] {
        let value = Second((0..400).map(|key| (key, "x".repeat(10_000))).collect(), is_new);
        let (mut pipe, mut read) = (Pipe(Default::default()), None);
        format.write(&value, &mut pipe);
        let peak = allocation_counter::measure(|| read = Some(format.read(&mut pipe).unwrap())).bytes_max;
        assert!(read.is_some_and(|read| (read.0, read.1) == (value.0, is_new)));
        assert!(peak < 4_500_000, "{peak} bytes for a state of 4 MB");
    }
}

//! Subjects: what their machines do to them, and that their mistakes are found. Real libraries are in `raft-sim/subjects`.

use std::sync::atomic::{AtomicU64, Ordering};

use raft_sim::FailureKind;
use raft_sim::counts;
use raft_sim::story::Story;
use raft_sim::subject::{Capabilities, Fact, Io, Reply, Request, Store, Subject, Wal};
use raft_sim::{Hardship, Hunt, Plan};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    None,
    SkipsSync,
    IgnoresFailure,
    DropsQueries,
    DropsSomeQueries,
    Panics,
    RepliesAnything,
    RefusesToStart,
    Loops,
    Spins,
}

/// A cluster of one node.
struct Alone {
    mistake: Mistake,
    wal: Wal,
    store: Store,
    last: u64,
}

impl Subject for Alone {
    fn handle_datagram(&mut self, _: &mut Io<'_>, _: &[u8]) {}

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        io.set_timer(io.now());
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        if let Request::Query { id, bytes } = &request {
            let is_dropped = self.mistake == Mistake::DropsQueries
                || (self.mistake == Mistake::DropsSomeQueries && id % 3 == 0);
            if !is_dropped {
                io.report(Fact::Read { id: *id, index: self.last });
                io.reply(*id, Reply::Done(self.store.query(bytes)));
            }
        }
        let Request::Command { id, bytes } = request else { return };
        assert!(self.mistake != Mistake::Panics, "no room for entry {}", self.last);
        let ops = self.wal.append(&bytes);
        let result = io.perform(&ops[..ops.len() - usize::from(self.mistake == Mistake::SkipsSync)]);
        if result.is_err() && self.mistake != Mistake::IgnoresFailure {
            io.exit();
        }
        self.last += 1;
        let response = self.store.apply(self.last, &bytes);
        for _ in 0..if self.mistake == Mistake::Loops { u64::MAX } else { 0 } {
            io.report(Fact::Acknowledged { term: 0, through: 0 });
        }
        io.reply(
            id,
            Reply::Done(if self.mistake == Mistake::RepliesAnything { Vec::new() } else { response }),
        );
    }
}

fn start(io: &mut Io<'_>, mistake: Mistake) -> Result<Alone, Box<dyn std::error::Error>> {
    let (wal, commands) = Wal::open(io)?;
    if mistake == Mistake::RefusesToStart && !commands.is_empty() {
        return Err("the file is not empty".into());
    }
    io.set_timer(if mistake == Mistake::Spins { 0 } else { u64::MAX });
    let mut store = Store::default();
    (1..).zip(&commands).for_each(|(index, command)| _ = store.apply(index, command));
    Ok(Alone { mistake, wal, store, last: commands.len() as u64 })
}

fn hunt(mistake: Mistake) -> Hunt<'static> {
    Hunt::new(Capabilities::default(), move |io| start(io, mistake)).nodes(1).events(2_000).seeds(0..60)
}

#[test]
fn a_careful_subject_passes_and_each_fault_of_a_machine_strikes_it() {
    let hunt = hunt(Mistake::None);
    assert!(hunt.run().operations > 10_000);
    let reports: Vec<_> = (0..60).map(|seed| hunt.replay(&hunt.plan(seed))).collect();
    for effect in [
        counts::KILLS,
        counts::POWER_LOSSES,
        "crashes between two actions",
        "crashes in a disk operation",
        "syncs that failed",
        "writes that failed",
        "operations that found the disk full",
        "clock set ahead",
    ] {
        assert!(reports.iter().any(|report| report.counts.get(effect) > 0), "{effect:?}");
    }
}

#[test]
fn each_mistake_is_found() {
    for (mistake, rules) in [
        (Mistake::SkipsSync, &["stale-read", "linearizability"][..]),
        (Mistake::IgnoresFailure, &["stale-read", "linearizability", "disk-operation"]),
        (Mistake::DropsQueries, &["slow-answer"]),
        (Mistake::DropsSomeQueries, &["slow-answer"]),
        (Mistake::Panics, &["panic"]),
        (Mistake::RepliesAnything, &["outcome"]),
        (Mistake::RefusesToStart, &["recovery-refused"]),
        (Mistake::Loops, &["busy-loop"]),
        (Mistake::Spins, &["busy-loop"]),
    ] {
        let failure = hunt(mistake).first_failure().and_then(|report| report.failure);
        assert!(failure.as_ref().is_some_and(|it| rules.contains(&&*it.oracle)), "{mistake:?}: {failure:?}");
    }
}

#[test]
fn a_failure_is_shrunk_and_its_file_repeats_it() {
    let hunt = hunt(Mistake::SkipsSync);
    let found = hunt.first_failure().unwrap();
    let small = hunt.shrink(&found.plan(), &|| false).unwrap().report;
    assert!(small.events < 40 && small.events < found.events, "{} events", small.events);
    let plan: Plan = serde_json::from_str(&small.plan().to_text()).unwrap();
    let again = hunt.replay(&plan);
    assert_eq!((again.fingerprint, &again.failure), (small.fingerprint, &small.failure));
    assert!(Story::of(&again).unwrap().to_string().contains("loses power"));
}

#[test]
fn a_subject_that_is_not_deterministic_is_told() {
    let starts = AtomicU64::new(0);
    let hunt = Hunt::new(Capabilities::default(), |io| {
        let (wal, _) = Wal::open(io)?;
        let start = starts.fetch_add(1, Ordering::Relaxed);
        io.report(Fact::Applied { index: 1, content: &start.to_le_bytes() });
        Ok(Alone { mistake: Mistake::None, wal, store: Store::default(), last: 1 })
    });
    let hunt = hunt.nodes(1).events(1_000).faults(raft_sim::Faults::None);
    let (mut one, other) = (hunt.replay(&hunt.plan(0)), hunt.replay(&hunt.plan(0)));
    one.compare(&other);
    assert_eq!(one.failure.unwrap().kind, FailureKind::Nondeterminism);
}

#[test]
fn a_capability_without_its_facts_proves_nothing() {
    let hunt = Hunt::new(Capabilities::default().transfers(), |io| {
        Ok(Alone { mistake: Mistake::None, wal: Wal::open(io)?.0, store: Store::default(), last: 0 })
    });
    let hunt = hunt.nodes(1).events(1_000).faults(raft_sim::Faults::None);
    assert_eq!(hunt.replay(&hunt.plan(0)).failure.unwrap().kind, FailureKind::Gate);
}

#[test]
fn a_careful_subject_passes_under_faults_that_last() {
    hunt(Mistake::None).seeds(0..12).lasting().run();
}

#[test]
fn mistakes_are_found_under_faults_that_last() {
    for (mistake, rule) in [
        (Mistake::DropsSomeQueries, "availability"),
        (Mistake::SkipsSync, "stale-read"),
        (Mistake::Panics, "panic"),
        (Mistake::RepliesAnything, "outcome"),
        (Mistake::RefusesToStart, "recovery-refused"),
    ] {
        let lasting = hunt(mistake).lasting().without(Hardship::Overload);
        let found = lasting.first_failure().unwrap_or_else(|| panic!("{mistake:?} is not found"));
        assert_eq!(found.rule, rule, "{mistake:?}: {found}");
        let again = lasting.replay(&found.plan).unwrap().unwrap();
        assert_eq!((again.what, again.story), (found.what, found.story));
        assert!(hunt(Mistake::None).lasting().replay(&found.plan).unwrap().is_none(), "{mistake:?}");
    }
    assert!(hunt(Mistake::None).lasting().replay("{").unwrap_err().contains("line 1"));
}

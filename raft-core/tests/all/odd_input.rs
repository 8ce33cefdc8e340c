//! Files, stores and snapshots with right checksums, and with content that no node writes.

mod fields;
mod follower;
mod store;

use std::assert_matches;
use std::time::Duration;

use raft_core::journal::{Directory, Files, read};
use raft_core::message::{
    AppendAcknowledgement, FollowerState, Message, TimeoutNow, VoteAnswer, VoteDecision,
};
use raft_core::replica::command::ReplicaCommand;
use raft_core::replica::store::{Misfit, Stored};
use raft_core::replica::{BootstrapError, ForcedBootstrap, Replica, ReplicaConfig, Scrubber, StopReason};
use raft_core::*;

use self::fields::Field;
use self::follower::{JOURNAL, append, hear, install, new_follower, start};
use self::store::Empty;
use crate::cluster::{Counter, directory, member, voters};

const NOW: Instant = Instant(0);
const SEGMENT: &str = "segment-00000000000000000001";

fn perform(files: &mut Files, op: journal::DiskOp) -> Result<(), String> {
    journal::perform(files, &[op]);
    Ok(())
}

fn recover(files: &mut Files) -> (journal::Journal, Restored) {
    let recovery = journal::Recovery::start(JOURNAL, files, journal::OnDamage::Abstain).unwrap();
    journal::perform(files, recovery.ops());
    recovery.finish()
}

/// Two entries of term 2, each in its own batch. The first one is committed.
fn short_log() -> Files {
    let mut cluster = new_follower();
    (0..2).for_each(|_| append(&mut cluster, Term(2), Payload::Noop));
    cluster.disk(1).clone()
}

/// Logs without a snapshot, after one from a leader, and after an own one while another one arrives.
fn directories() -> [Files; 4] {
    let mut cluster = new_follower();
    install(&mut cluster, Term(2), 5, &[0], 3);
    let installed = cluster.disk(1).clone();
    append(
        &mut cluster,
        Term(2),
        Payload::Command(ReplicaCommand::Open { origin: None }.encode().expect("it is short").into()),
    );
    append(&mut cluster, Term(2), Payload::Noop);
    cluster.at(1).take_snapshot();
    cluster.settle();
    append(&mut cluster, Term(3), Payload::Configuration(voters(3).into()));
    install(&mut cluster, Term(5), 20, &[0], 2);
    [new_follower().disk(1).clone(), short_log(), installed, cluster.disk(1).clone()]
}

/// Starts a node, which then scrubs, leads, follows, takes a snapshot and installs one, as far as it will.
fn outcome(files: Files) -> Result<&'static str, RestoreError> {
    let mut cluster = start(files)?;
    cluster.settle();
    let mut scrubber = Scrubber::new(NOW);
    scrubber.set_pace(NOW, 1 << 30, Span(0));
    for now in (0..4).map(|step| Instant(step << 40)) {
        let Some(job) = scrubber.poll(now, cluster.at(1)) else { continue };
        let scrubbed = job.run(&mut |file, offset, bytes| cluster.disk(1).read(file, offset, bytes));
        scrubber.finish(now, scrubbed, cluster.at(1)).inspect(|damaged| cluster.at(1).repair(damaged));
    }
    let Status { term, last, abstaining, .. } = cluster.at(1).status();
    hear(&mut cluster, Message::TimeoutNow(TimeoutNow { term }));
    let (term, round, feature_level) = (term.next(), Round(1), FeatureLevel::LATEST);
    hear(&mut cluster, Message::VoteAnswer(VoteAnswer { term, decision: VoteDecision::Granted }));
    for matched in [last.index, last.index.next()] {
        hear(
            &mut cluster,
            Message::AppendAcknowledgement(AppendAcknowledgement {
                term,
                round,
                matched,
                follower: FollowerState { feature_level, ..FollowerState::default() },
            }),
        );
    }
    cluster.at(1).take_snapshot();
    append(&mut cluster, term.next(), Payload::Noop);
    install(&mut cluster, term.next(), 20, &[0], 3);
    let replica = cluster.at(1);
    Ok(match replica.stopped() {
        _ if abstaining => "abstains",
        Some(_) => "stops",
        None if replica.applied() == Index(20) => "follows",
        None => "ignores the leader",
    })
}

/// Whether a forced bootstrap makes a node that starts. Such a node must commit.
fn is_salvaged(mut files: Files) -> bool {
    let ahead = Index(1 << 40);
    let plan = ForcedBootstrap::plan((&JOURNAL, &files), (Counter::default(), &ReplicaConfig::default()), 1);
    let done = plan.and_then(|plan| plan.perform((ahead, Duration::ZERO), &mut files, &mut perform));
    let Ok(Ok(mut cluster)) = done.map(|()| start(files)) else { return false };
    cluster.now = Instant(1 << 40);
    cluster.run(1);
    assert!(cluster.at(1).applied() > ahead);
    true
}

/// A node does what the tools say of its files.
fn check(files: Files) {
    let damage = read::contents(&read::view(&files)).map(|contents| contents.damage);
    match (damage, outcome(files.clone()), is_salvaged(files)) {
        (Err(refusal), outcome, _) => assert_eq!(outcome, Err(refusal)),
        (Ok(damage), Ok(outcome), _) => assert_eq!(outcome == "abstains", damage.is_some()),
        (Ok(_), Err(RestoreError::OldVersion { .. }), _)
        | (Ok(_), Err(RestoreError::Unsupported { .. }), false) => {}
        other => panic!("{other:?}"),
    }
}

#[test]
fn each_number_in_a_directory_may_be_odd() {
    let changes: [fn(u64) -> u64; 5] =
        [|_| 0, |old| old.wrapping_sub(1), |old| old + 1, |_| u64::MAX >> 1, |_| u64::MAX];
    let mut failures = Vec::new();
    for (directory, files) in directories().iter().enumerate() {
        assert_eq!((outcome(files.clone()), is_salvaged(files.clone())), (Ok("follows"), true));
        for field in fields::all(files) {
            assert!(field.changed(files, &|old| old) == *files, "{field:?} has another layout");
            for (number, change) in changes.iter().enumerate() {
                let files = field.changed(files, change);
                if std::panic::catch_unwind(|| check(files)).is_err() {
                    failures.push(format!("directory {directory}, {field:?}, change {number}"));
                }
            }
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn a_number_that_could_overflow_is_refused_with_the_name_of_its_file() {
    let files = short_log();
    // The counters of a hard state and of a segment's header, and the term and the index of an entry.
    let parts: [(_, _, &[_]); 3] = [
        ("hard-state-a", 512, &[24, 32, 40, 64, 72]),
        (SEGMENT, 0, &[64, 72, 80, 88, 96, 104, 112, 120, 128]),
        (SEGMENT, 1_024, &[50, 51]),
    ];
    for (file, start, places) in parts {
        for field in places.iter().map(|&at| Field { file, start, at }) {
            let outcome = outcome(field.changed(&files, &|_| 1 << 63));
            let is_refused =
                matches!(&outcome, Err(RestoreError::Unsupported { file, .. }) if file == field.file);
            assert!(is_refused, "{field:?}: {outcome:?}");
        }
    }
}

#[test]
fn a_log_that_contradicts_itself_is_damaged() {
    // The last index of the snapshot, the last discarded index, and the term of the second entry.
    for (start, at, what) in
        [(0, 112, "no snapshot covers"), (0, 128, "no snapshot covers"), (1_536, 50, "a lower term")]
    {
        let files = Field { file: SEGMENT, start, at }.changed(&short_log(), &|_| 1);
        assert!(read::durable_log(&read::view(&files)).unwrap_err().to_string().contains(what));
        assert_eq!((outcome(files.clone()), is_salvaged(files)), (Ok("abstains"), true));
    }
}

#[test]
fn a_snapshot_that_ends_in_another_term_than_the_log_has_there_is_damage() {
    let [.., mut files] = directories();
    for (file, at) in [("segment-00000000000000000002", 112), ("snapshot-00000000000000000002", 41)] {
        files = Field { file, start: 0, at }.changed(&files, &|_| 8);
    }
    assert_eq!(outcome(files), Ok("abstains"));
}

#[test]
fn a_snapshot_with_a_session_of_a_later_entry_is_not_restored() {
    let mut cluster = new_follower();
    install(&mut cluster, Term(1), 5, &[1, 6, 5, 0, 0], 3); // Session 6 was last used by entry 5.
    let stopped = cluster.at(1).stopped();
    assert_matches!(stopped, Some(StopReason::Snapshot { what }) if what.contains("session table"));
}

#[test]
fn a_store_with_a_session_of_a_later_entry_or_with_the_highest_term_is_refused() {
    for (term, session, used, is_odd) in
        [(2, 1, 1, false), (2, 1, 2, true), (2, 2, 1, true), (u64::MAX, 1, 1, true)]
    {
        let head = postcard::to_allocvec(&(1_u8, ClusterId(7), member(1), Term(term), Index(1))).unwrap();
        let notes = [(vec![b'h'], head), (vec![b's', 0, 0, 0, 0, 0, 0, 0, session], vec![used, 0])];
        let state = || Empty(Some(Stored::new(Index(1), notes.clone())));
        let (mut files, config) = (short_log(), ReplicaConfig::default());
        let plan = ForcedBootstrap::plan((&JOURNAL, &files), (state(), &config), 1);
        assert_eq!(matches!(plan, Err(BootstrapError::Misfit(Misfit::Unreadable(_)))), is_odd);
        let (journal, disk) = recover(&mut files);
        let error = Replica::detached(config, journal, disk, state(), NOW, 1).err();
        assert_eq!(error.is_some_and(|error| error.to_string().contains("notes can't be read")), is_odd);
    }
}

/// An earlier release could found such a cluster. The store is ahead of the log, as after an interrupted attempt.
#[test]
fn a_forced_bootstrap_needs_no_room_for_the_members_that_it_drops() {
    let mut founding = voters(3);
    founding.learners = (4..40).map(member).collect();
    founding.addresses = (4..40).map(|id| (member(id), "a".repeat(200))).collect();
    let mut files = directory(member(1), Epoch(0), &founding);
    let head = postcard::to_allocvec(&(1_u8, ClusterId(7), member(1), Term(1), Index(5))).unwrap();
    let state = Empty(Some(Stored::new(Index(5), [(vec![b'h'], head)])));
    let plan = ForcedBootstrap::plan((&JOURNAL, &files), (state, &ReplicaConfig::default()), 1).unwrap();
    assert_eq!(plan.report().last.index, Index(5));
    plan.perform((Index(1 << 40), Duration::ZERO), &mut files, &mut perform).unwrap();
    assert!(recover(&mut files).1.configuration().members().eq([member(1)]));
}

#[test]
fn entries_that_are_read_back_unasked_are_not_applied() {
    let mut files = short_log();
    let entries = read::contents(&read::view(&files)).unwrap().entries;
    let mut raft = Raft::new(Config::default(), recover(&mut files).1, NOW, 1).unwrap();
    let mut applied = Vec::new();
    while let Some(action) = raft.poll_action() {
        if let Action::Load(request) = action {
            raft.handle_loaded(NOW, request, Loaded::Entries(entries.clone()));
        } else if let Action::Apply(entries) = action {
            applied.extend(entries.iter().map(|entry| entry.index));
        }
    }
    assert_eq!(applied, [Index(1)]);
}

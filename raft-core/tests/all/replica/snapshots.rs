//! When a replica takes a snapshot, and what it does with the files.

use std::assert_matches;

use raft_core::journal::{JournalConfig, perform};
use raft_core::message::{Envelope, Message, SnapshotChunk};
use raft_core::replica::{Outcome, ReplicaAction, ReplicaConfig, SnapshotJob, StopReason};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Config, Configuration, Index, Limit, Refused, Round, Span};
use xxhash_rust::xxh3::xxh3_64;

use super::world::{Counter, World, member};

const SHORT: Span = Span::from_millis(100);

/// Everything is small, so that all of it happens.
pub(crate) fn compacting() -> World {
    let raft = Config {
        cache_bytes_max: 500,
        trailing_entries: 3,
        chunk_bytes_max: 100,
        append_bytes_max: 200,
        apply_bytes_max: 500,
        ..Config::default()
    };
    let config =
        ReplicaConfig { raft, snapshot_after_bytes: 1_000, digest_every: 5, ..ReplicaConfig::default() };
    let mut world = World::found(config, Configuration::of_voters((1..=3).map(member)), 3);
    world.journal =
        JournalConfig { segment_bytes: 4_096, recovered_bytes_max: 300, ..JournalConfig::default() };
    for id in 1..=3 {
        world.restart(id);
    }
    world
}

/// Polls a replica until it wants a snapshot written.
fn poll_snapshot(world: &mut World, id: u64) -> Option<SnapshotJob<Counter>> {
    let polled = std::iter::from_fn(|| world.at(id).poll_action());
    polled.into_iter().next().map(|action| match action {
        ReplicaAction::TakeSnapshot(job) => job,
        other => panic!("{other:?}: everything else was done before"),
    })
}

fn write_snapshot(world: &mut World, id: u64, job: &SnapshotJob<Counter>) {
    let now = world.now;
    let node = world.nodes.get_mut(&id).unwrap();
    let files = &mut node.files;
    let written = job.write(&mut |op| {
        perform(files, &[op]);
        Ok::<(), String>(())
    });
    node.replica.handle_snapshot_written(now, &written.expect("the disk is whole"));
}

/// A leader should slow its clients down when its log has grown far beyond `snapshot_after_bytes`. Today only a low disk does that.
#[test]
fn known_defect_the_log_grows_without_a_bound_while_a_snapshot_is_written() {
    let mut world = compacting();
    let leader = world.elect();
    world.propose(leader, None, 1);
    world.pass(SHORT);
    world.at(leader).take_snapshot();
    let _unfinished = poll_snapshot(&mut world, leader).expect("there is something to cover");
    for _ in 0..1_000 {
        world.propose(leader, None, 1);
        world.pass(Span::from_millis(1));
    }
    let grown = world.at(leader).raft().applied_since_snapshot();
    assert!(grown > 20 * world.config.snapshot_after_bytes, "only {grown} bytes: is the defect fixed?");
}

/// The first snapshot lacks what was applied while it was written. Who asks for another one then gets it.
#[test]
fn a_snapshot_that_is_asked_for_while_one_is_written_is_taken_afterwards() {
    let mut world = World::new(1);
    let leader = world.elect();
    world.propose(leader, None, 1);
    world.pass(SHORT);
    world.at(leader).take_snapshot();
    let first = poll_snapshot(&mut world, leader).expect("there is something to cover");
    world.propose(leader, None, 1);
    world.pass(SHORT);
    let applied = world.at(leader).applied();
    assert!(applied > first.last().index);
    world.at(leader).take_snapshot();
    assert!(poll_snapshot(&mut world, leader).is_none(), "one is being written");

    write_snapshot(&mut world, leader, &first);
    assert_eq!(world.at(leader).status().snapshot, first.last());
    world.settle();
    assert_eq!(world.at(leader).status().snapshot.index, applied, "nobody asked again");
}

#[test]
fn entries_that_leave_the_cache_while_a_snapshot_is_written_count_towards_the_next_one() {
    let mut world = compacting();
    let leader = world.elect();
    world.pass(SHORT);
    world.at(leader).take_snapshot();
    let first = poll_snapshot(&mut world, leader).expect("there is something to cover");
    let covered = world.at(leader).raft().applied_since_snapshot();
    for _ in 0..100 {
        world.propose(leader, None, 1);
        world.pass(Span::from_millis(1));
    }
    let later = world.at(leader).raft().applied_since_snapshot() - covered;
    write_snapshot(&mut world, leader, &first);
    assert_eq!(world.at(leader).raft().applied_since_snapshot(), later);
    world.settle();
    assert!(world.at(leader).status().snapshot > first.last(), "the next one is due at once");
}

/// No client is answered from a damaged state. Each one gets its answer from the leader's state, or learns that its command's outcome is
/// unknown.
#[test]
fn a_damaged_state_answers_nobody_and_is_replaced() {
    let mut world = World::new(3);
    let leader = world.elect();
    let hurt = world.follower(leader);
    world.propose(leader, None, 5);
    world.pass(SHORT);
    let now = world.now;
    assert_eq!(world.at(leader).request_snapshot(now), Err(Refused::Leads));

    world.loses = |envelope| matches!(envelope.message, Message::SnapshotChunk(_));
    *world.state_mut(hurt) = Counter::default();
    world.at(hurt).request_snapshot(now).expect("another node leads");
    let (query, command) = (world.query(hurt), world.propose(hurt, None, 1));
    world.pass(SHORT);
    assert_eq!((world.reply(hurt, query), world.reply(hurt, command)), (None, None));
    assert!(world.at(hurt).is_damaged() && world.at(leader).state().sum == 6);
    world.at(hurt).take_snapshot();
    assert!(poll_snapshot(&mut world, hurt).is_none(), "nobody needs a snapshot of that");

    world.loses = |_| false;
    world.pass(Span::from_millis(1_000));
    // The command came after the query, which may see it or not.
    assert_matches!(world.reply(hurt, query), Some(Outcome::Answer(5 | 6, _)));
    assert_matches!(world.reply(hurt, command), Some(Outcome::Done(6) | Outcome::Unknown));
    assert!(!world.at(hurt).is_damaged());
    world.assert_equal();
}

/// A node below its reserve takes no command: of its own clients, and of followers if it leads.
#[test]
fn commands_are_refused_below_the_reserve_of_the_disk() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    for (low, refuses) in [(leader, [leader, follower]), (follower, [follower, follower])] {
        world.at(low).handle_disk_low(true);
        let tickets = refuses.map(|id| (id, world.propose(id, None, 1)));
        let query = world.query(low);
        world.pass(SHORT);
        for (id, ticket) in tickets {
            let limit = if id == low { Limit::DiskReserve } else { Limit::OfLeader };
            assert_eq!(world.reply(id, ticket), Some(Outcome::Refused(Refused::Busy(limit))));
        }
        assert!(matches!(world.reply(low, query), Some(Outcome::Answer(..))), "reads go on");
        world.at(low).handle_disk_low(false);
        let ticket = world.propose(low, None, 1);
        world.pass(SHORT);
        assert_matches!(world.reply(low, ticket), Some(Outcome::Done(_)));
    }
}

#[test]
fn many_terms_lead_to_a_snapshot_however_few_bytes_they_have() {
    let config = ReplicaConfig { snapshot_after_terms: 4, ..ReplicaConfig::default() };
    let mut world = World::found(config, Configuration::of_voters([member(1)]), 1);
    for terms in 1..=5 {
        world.elect();
        world.pass(SHORT);
        assert_eq!(world.at(1).status().snapshot.index > Index(0), terms > 4, "with {terms} terms");
        world.restart(1);
    }
}

#[test]
fn a_snapshot_that_cant_be_written_stops_the_node() {
    let mut world = World::new(1);
    let (leader, what) = (world.elect(), "it wrote other bytes");
    world.pass(SHORT);
    world.at(leader).take_snapshot();
    assert!(poll_snapshot(&mut world, leader).is_some());
    let now = world.now;
    world.at(leader).handle_snapshot_failed(now, what);
    assert_eq!(world.at(leader).stopped(), Some(&StopReason::Snapshot { what: what.to_owned() }));
}

#[test]
fn snapshots_do_not_pile_up_behind_a_slow_batch() {
    let mut world = compacting().detached();
    let leader = world.elect();
    world.pass(SHORT);
    // The follower has the entries on its disk, and applies them one by one while the disk stands still.
    let follower = leader % 3 + 1;
    (world.slow_machines, world.steps) = (vec![follower], 0);
    (0..12).for_each(|_| _ = world.propose(leader, None, 1));
    world.pass(SHORT);
    world.slow_disks = vec![follower];
    let files = |world: &World| {
        world.nodes[&follower].files.keys().filter(|name| name.starts_with("snapshot-")).count()
    };
    let mut most = 0;
    for step in 0..40 {
        world.at(follower).take_snapshot();
        world.settle();
        if world.nodes[&follower].work.is_some() {
            world.finish_work(follower);
        }
        // The next batch, which removes the old files, is slow too.
        let (now, node) = (world.now, world.nodes.get_mut(&follower).unwrap());
        if step == 6
            && let Some(ops) = node.batches.pop_front()
        {
            perform(&mut node.files, &ops);
            node.replica.handle_batch_done(now);
        }
        most = most.max(files(&world));
    }
    assert_eq!((world.at(follower).applied(), most), (world.at(leader).applied(), 3));
    (world.slow_disks, world.slow_machines) = Default::default();
    world.pass(SHORT);
    assert_eq!((world.at(follower).status().snapshot.index, files(&world)), (world.at(leader).applied(), 1));
}

#[test]
fn a_received_snapshot_is_removed_if_its_entries_come_before_it_is_written() {
    let mut world = World::new(3);
    let leader = world.elect();
    let follower = world.follower(leader);
    world.pass(SHORT);
    world.cut_off = vec![follower];
    world.propose(leader, None, 1);
    world.settle();
    let is_append = |it: &&Envelope| it.to == member(follower) && matches!(it.message, Message::Append(_));
    let append = world.sent.iter().rfind(is_append).unwrap().clone();
    let last = world.at(leader).status().last;
    let configuration = world.at(leader).raft().configuration().clone();
    let snapshot = SnapshotMeta { last, configuration, length: 5, digest: xxh3_64(b"state") }.into();
    let chunk =
        SnapshotChunk { term: last.term, round: Round(1), snapshot, offset: 0, bytes: "state".into() };

    world.cut_off.clear();
    world.network.extend([Envelope { message: Message::SnapshotChunk(chunk), ..append.clone() }, append]);
    world.pass(SHORT);
    world.assert_equal();
    assert_eq!(world.nodes[&follower].files.keys().find(|name| name.starts_with("snapshot-")), None);
}

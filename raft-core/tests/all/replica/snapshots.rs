//! When a replica takes a snapshot, and what it does with the files.

use std::assert_matches;

use raft_core::journal::perform;
use raft_core::message::{Envelope, Message, SnapshotChunk};
use raft_core::replica::{Outcome, ReplicaAction, ReplicaConfig, SnapshotJob, StopReason};
use raft_core::snapshot::SnapshotMeta;
use raft_core::{Index, Limit, Refused, Round, Span};
use xxhash_rust::xxh3::xxh3_64;

use super::compacting;
use crate::cluster::{Cluster, Counter, member, write_snapshot};

const SHORT: Span = Span::from_millis(100);

/// Polls a replica until it wants a snapshot written.
fn poll_snapshot(cluster: &mut Cluster, id: u64) -> Option<SnapshotJob<Counter>> {
    let polled = std::iter::from_fn(|| cluster.at(id).poll_action());
    polled.into_iter().next().map(|action| match action {
        ReplicaAction::TakeSnapshot(job) => job,
        other => panic!("{other:?}: everything else was done before"),
    })
}

fn finish_snapshot(cluster: &mut Cluster, id: u64, job: &SnapshotJob<Counter>) {
    let (now, written) = (cluster.now, write_snapshot(job, cluster.disk(id)));
    cluster.at(id).handle_snapshot_written(now, &written);
}

/// A leader should slow its clients down when its log has grown far beyond `snapshot_after_bytes`. Today only a low disk does that.
#[test]
fn known_defect_the_log_grows_without_a_bound_while_a_snapshot_is_written() {
    let mut cluster = compacting();
    let leader = cluster.elect();
    cluster.add(leader, 1);
    cluster.run_for(SHORT);
    cluster.at(leader).take_snapshot();
    let _unfinished = poll_snapshot(&mut cluster, leader).expect("there is something to cover");
    for _ in 0..1_000 {
        cluster.add(leader, 1);
        cluster.run(1);
    }
    let grown = cluster.at(leader).raft().applied_since_snapshot();
    assert!(grown > 20 * cluster.config.snapshot_after_bytes, "only {grown} bytes: is the defect fixed?");
}

/// The first snapshot lacks what was applied while it was written. Who asks for another one then gets it.
#[test]
fn a_snapshot_that_is_asked_for_while_one_is_written_is_taken_afterwards() {
    let mut cluster = Cluster::new(1);
    let leader = cluster.elect();
    cluster.add(leader, 1);
    cluster.run_for(SHORT);
    cluster.at(leader).take_snapshot();
    let first = poll_snapshot(&mut cluster, leader).expect("there is something to cover");
    cluster.add(leader, 1);
    cluster.run_for(SHORT);
    let applied = cluster.at(leader).applied();
    assert!(applied > first.last().index);
    cluster.at(leader).take_snapshot();
    assert!(poll_snapshot(&mut cluster, leader).is_none(), "one is being written");

    finish_snapshot(&mut cluster, leader, &first);
    assert_eq!(cluster.at(leader).status().snapshot, first.last());
    cluster.settle();
    assert_eq!(cluster.at(leader).status().snapshot.index, applied, "nobody asked again");
}

#[test]
fn entries_that_leave_the_cache_while_a_snapshot_is_written_count_towards_the_next_one() {
    let mut cluster = compacting();
    let leader = cluster.elect();
    cluster.run_for(SHORT);
    cluster.at(leader).take_snapshot();
    let first = poll_snapshot(&mut cluster, leader).expect("there is something to cover");
    let covered = cluster.at(leader).raft().applied_since_snapshot();
    for _ in 0..100 {
        cluster.add(leader, 1);
        cluster.run(1);
    }
    let later = cluster.at(leader).raft().applied_since_snapshot() - covered;
    finish_snapshot(&mut cluster, leader, &first);
    assert_eq!(cluster.at(leader).raft().applied_since_snapshot(), later);
    cluster.settle();
    assert!(cluster.at(leader).status().snapshot > first.last(), "the next one is due at once");
}

/// No client is answered from a damaged state. Each one gets its answer from the leader's state, or learns that its command's outcome is
/// unknown.
#[test]
fn a_damaged_state_answers_nobody_and_is_replaced() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let hurt = cluster.follower(leader);
    cluster.add(leader, 5);
    cluster.run_for(SHORT);
    let now = cluster.now;
    assert_eq!(cluster.at(leader).request_snapshot(now), Err(Refused::Leads));

    cluster.network.drops = |envelope| matches!(envelope.message, Message::SnapshotChunk(_));
    *cluster.state_mut(hurt) = Counter::default();
    cluster.at(hurt).request_snapshot(now).expect("another node leads");
    let (query, command) = (cluster.query(hurt), cluster.add(hurt, 1));
    cluster.run_for(SHORT);
    assert_eq!((cluster.reply(hurt, query), cluster.reply(hurt, command)), (None, None));
    assert!(cluster.at(hurt).is_damaged() && cluster.at(leader).state().sum == 6);
    cluster.at(hurt).take_snapshot();
    assert!(poll_snapshot(&mut cluster, hurt).is_none(), "nobody needs a snapshot of that");

    cluster.network.drops = |_| false;
    cluster.run(1_000);
    // The command came after the query, which may see it or not.
    assert_matches!(cluster.reply(hurt, query), Some(Outcome::Answer(5 | 6, _)));
    assert_matches!(cluster.reply(hurt, command), Some(Outcome::Done(6) | Outcome::Unknown));
    assert!(!cluster.at(hurt).is_damaged());
    cluster.assert_converged();
}

/// A node below its reserve takes no command: of its own clients, and of followers if it leads.
#[test]
fn commands_are_refused_below_the_reserve_of_the_disk() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    for (low, refuses) in [(leader, [leader, follower]), (follower, [follower, follower])] {
        cluster.at(low).handle_disk_low(true);
        let tickets = refuses.map(|id| (id, cluster.add(id, 1)));
        let query = cluster.query(low);
        cluster.run_for(SHORT);
        for (id, ticket) in tickets {
            let limit = if id == low { Limit::DiskReserve } else { Limit::OfLeader };
            assert_eq!(cluster.reply(id, ticket), Some(Outcome::Refused(Refused::Busy(limit))));
        }
        assert!(matches!(cluster.reply(low, query), Some(Outcome::Answer(..))), "reads go on");
        cluster.at(low).handle_disk_low(false);
        let ticket = cluster.add(low, 1);
        cluster.run_for(SHORT);
        assert_matches!(cluster.reply(low, ticket), Some(Outcome::Done(_)));
    }
}

#[test]
fn many_terms_lead_to_a_snapshot_however_few_bytes_they_have() {
    let config = ReplicaConfig { snapshot_after_terms: 4, ..ReplicaConfig::default() };
    let mut cluster = Cluster::with_config(1, config);
    for terms in 1..=5 {
        cluster.elect();
        cluster.run_for(SHORT);
        assert_eq!(cluster.at(1).status().snapshot.index > Index(0), terms > 4, "with {terms} terms");
        cluster.start(1);
    }
}

#[test]
fn a_snapshot_that_cant_be_written_stops_the_node() {
    let mut cluster = Cluster::new(1);
    let (leader, what) = (cluster.elect(), "it wrote other bytes");
    cluster.run_for(SHORT);
    cluster.at(leader).take_snapshot();
    assert!(poll_snapshot(&mut cluster, leader).is_some());
    let now = cluster.now;
    cluster.at(leader).handle_snapshot_failed(now, what);
    assert_eq!(cluster.at(leader).stopped(), Some(&StopReason::Snapshot { what: what.to_owned() }));
}

#[test]
fn snapshots_do_not_pile_up_behind_a_slow_batch() {
    let mut cluster = compacting().detached();
    let leader = cluster.elect();
    cluster.run_for(SHORT);
    // The follower has the entries on its disk, and applies them one by one while the disk stands still.
    let follower = leader % 3 + 1;
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![follower], Some(1));
    (0..12).for_each(|_| _ = cluster.add(leader, 1));
    cluster.run_for(SHORT);
    cluster.hosts.stalled_disks = vec![follower];
    let files = |cluster: &Cluster| {
        cluster.disks[&follower].keys().filter(|name| name.starts_with("snapshot-")).count()
    };
    let mut most = 0;
    for step in 0..40 {
        cluster.at(follower).take_snapshot();
        cluster.settle();
        if cluster.processes[&follower].work.is_some() {
            cluster.finish_work(follower);
        }
        // The next batch, which removes the old files, is slow too.
        let now = cluster.now;
        if step == 6
            && let Some((_, ops)) = cluster.process(follower).batch.take()
        {
            perform(cluster.disk(follower), &ops);
            cluster.at(follower).handle_batch_done(now);
        }
        most = most.max(files(&cluster));
    }
    assert_eq!((cluster.at(follower).applied(), most), (cluster.at(leader).applied(), 3));
    (cluster.hosts.stalled_disks, cluster.hosts.stalled_appliers) = Default::default();
    cluster.run_for(SHORT);
    assert_eq!(
        (cluster.at(follower).status().snapshot.index, files(&cluster)),
        (cluster.at(leader).applied(), 1)
    );
}

#[test]
fn a_received_snapshot_is_removed_if_its_entries_come_before_it_is_written() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    cluster.run_for(SHORT);
    cluster.network.isolated = vec![follower];
    cluster.add(leader, 1);
    cluster.settle();
    let is_append = |it: &&Envelope| it.to == member(follower) && matches!(it.message, Message::Append(_));
    let append = cluster.hosts.sent.iter().rfind(is_append).unwrap().clone();
    let last = cluster.at(leader).status().last;
    let configuration = cluster.at(leader).raft().configuration().clone();
    let snapshot = SnapshotMeta { last, configuration, length: 5, digest: xxh3_64(b"state") }.into();
    let chunk =
        SnapshotChunk { term: last.term, round: Round(1), snapshot, offset: 0, bytes: "state".into() };

    cluster.network.isolated.clear();
    [Envelope { message: Message::SnapshotChunk(chunk), ..append.clone() }, append]
        .into_iter()
        .for_each(|envelope| cluster.network.inject(envelope));
    cluster.run_for(SHORT);
    cluster.assert_converged();
    assert_eq!(cluster.disks[&follower].keys().find(|name| name.starts_with("snapshot-")), None);
}

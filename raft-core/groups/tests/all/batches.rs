//! A busy group writes into the next batch while the disk still has the one before.

use raft_core::Span;
use raft_core::journal::DiskOp;
use raft_core::replica::Outcome;
use raft_groups::{Action, Options};

use crate::cluster::{Cluster, MS};

#[test]
fn the_end_of_one_batch_acknowledges_no_entry_of_the_next_one() {
    let mut options = Options::default();
    options.balances_leaders = false;
    let mut cluster = Cluster::new(3, options);
    let id = cluster.found(1)[0];
    assert_eq!(cluster.leader_of(id), 0);
    cluster.commit(0, &[id], "awake");
    let stall_followers = |cluster: &mut Cluster, is_stalled| {
        cluster.machines[1..].iter_mut().for_each(|machine| machine.is_stalled = is_stalled);
    };

    stall_followers(&mut cluster, true);
    let tickets = ["first", "second"].map(|command| {
        let ticket = cluster.call(0, |groups, now| groups.propose(now, id, None, &command.to_owned()));
        cluster.pass(10 * MS);
        ticket.unwrap()
    });
    let done = |cluster: &Cluster| {
        tickets.map(|ticket| matches!(cluster.machines[0].replies.get(&(id, ticket)), Some(Outcome::Done(_))))
    };
    assert_eq!(done(&cluster), [false, false]);

    for expected in [[true, false], [true, true]] {
        // In one step, each follower ends one batch.
        stall_followers(&mut cluster, false);
        cluster.step();
        stall_followers(&mut cluster, true);
        cluster.pass(10 * MS);
        assert_eq!(done(&cluster), expected);
    }
}

/// The second command fills the group's part of a batch, so the third one waits in the replica's queue.
#[test]
fn a_write_that_waits_does_not_take_back_the_stored_commit_index() {
    let mut options = Options::default();
    (options.balances_leaders, options.batch_bytes_max) = (false, 1 << 10);
    let mut cluster = Cluster::new(3, options);
    let (id, command) = (cluster.found(1)[0], "x".repeat(300));
    let commit_at_follower = |cluster: &mut Cluster| {
        cluster.call(1, |groups, _| groups.replica(id).unwrap().raft().status().commit)
    };
    (0..5).for_each(|_| _ = cluster.commit(0, &[id], &command));
    let before = commit_at_follower(&mut cluster);

    cluster.machines[1].is_stalled = true;
    (0..3).for_each(|_| _ = cluster.commit(0, &[id], &command));
    for _ in 0..2 {
        cluster.machines[1].is_stalled = false;
        cluster.step();
        cluster.machines[1].is_stalled = true;
        cluster.pass(10 * MS);
    }
    (cluster.machines[1].is_cut_off, cluster.machines[1].is_stalled) = (true, false);
    cluster.start(1);
    cluster.pass(50 * MS);
    assert!(commit_at_follower(&mut cluster) >= before);
}

#[test]
fn a_busy_log_of_one_group_is_sealed_only_when_it_rests() {
    let tables = |cluster: &Cluster| {
        let files = cluster.machines[0].disk.files.iter();
        Vec::from_iter(files.filter(|(name, _)| name.starts_with("table-")).map(|(_, bytes)| bytes.clone()))
    };
    for count in [1, 2] {
        let mut cluster = Cluster::new(1, Options::default());
        let ids =
            Vec::from_iter((0..count).map(|tag| cluster.call(0, |it, now| it.found(now, tag)).unwrap()));
        cluster.commit(0, &ids, "first");
        let (before, timeout) = (tables(&cluster), cluster.options.replica.raft.election_timeout.0);
        for _ in 0..12 {
            cluster.pass(timeout / 3);
            cluster.commit(0, &ids, "busy");
        }
        let busy = tables(&cluster);
        assert_eq!(busy == before, count == 1);
        cluster.pass(3 * timeout);
        assert!(tables(&cluster) != busy);
    }
}

/// The disk takes 6 ms for a mebibyte.
#[test]
fn batches_grow_beyond_a_mebibyte_only_if_they_take_a_small_part_of_the_election_timeout() {
    let syncs = [100, 3_000].map(|timeout| {
        let mut options = Options::default();
        let raft = &mut options.replica.raft;
        (raft.election_timeout, raft.heartbeat_interval) = (Span(timeout * MS), Span(10 * MS));
        let mut cluster = Cluster::new(1, options);
        let ids = Vec::from_iter((0..60).map(|tag| cluster.call(0, |it, now| it.found(now, tag)).unwrap()));
        let command = "x".repeat(50_000);
        cluster.commit(0, &ids, &command);
        let before = cluster.machines[0].disk.syncs;
        (0..3).for_each(|_| _ = cluster.commit(0, &ids, &command));
        cluster.machines[0].disk.syncs - before
    });
    assert!(syncs[0] >= 9 && syncs[1] <= 4, "{syncs:?}");
}

#[test]
fn groups_that_take_their_turns_early_still_share_one_batch() {
    let mut options = Options::default();
    options.balances_leaders = false;
    let mut cluster = Cluster::new(3, options);
    let ids = cluster.found(6);
    let ids = [ids[0], ids[3]];
    cluster.commit(0, &ids, "awake");
    cluster.pass(10 * MS);
    cluster.call(0, |groups, now| {
        for (id, command) in ids.into_iter().zip(["first", "second"]) {
            groups.propose(now, id, None, &command.to_owned()).unwrap();
            assert_eq!(groups.turns_waiting(), 1);
            assert!(groups.poll_turns(&mut |_, _| Ok(())).is_none());
            assert_eq!(groups.turns_waiting(), 0);
        }
        let Some(Action::Disk(batch)) = groups.poll_action() else { panic!("the batch is due") };
        let has = |command: &[u8]| {
            batch.ops.iter().any(|op| {
                matches!(op, DiskOp::Write { bytes, .. } if bytes.windows(command.len()).any(|it| it == command))
            })
        };
        assert!(has(b"first") && has(b"second"));
    });
}

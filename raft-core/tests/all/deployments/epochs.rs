//! Forced bootstraps, which begin a new epoch from one member.

use raft_core::journal::{DiskOp, Files, OnDamage, Recovery, perform};
use raft_core::replica::{Outcome, StopReason};
use raft_core::{ChangeOutcome, Epoch};

use crate::cluster::Cluster;

/// Adds servers with new disks to the epoch of server 1, which leads.
fn grow(cluster: &mut Cluster, epoch: Epoch, others: &[u64]) {
    others.iter().for_each(|id| cluster.join(*id, epoch));
    cluster.change_voters(1, &[&[1], others].concat()).unwrap();
    assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);
    cluster.run(100);
}

/// The epochs in the names of files.
fn epoch_files(files: &Files) -> Vec<Epoch> {
    files.keys().filter_map(|name| name.strip_prefix("epoch-")).map(|n| Epoch(n.parse().unwrap())).collect()
}

/// The survivor lags, so the entry that opens the new session has the index of one that opened a lost session.
#[test]
fn a_session_of_an_earlier_epoch_is_not_taken_for_a_new_one() {
    let mut cluster = Cluster::local(3);
    let add_in_session = |cluster: &mut Cluster, request, by| {
        let ticket = cluster.add_in_session(3, request, by);
        cluster.outcome(3, ticket)
    };
    let kept = cluster.open_session(3);
    cluster.crash(3);
    cluster.write(1, 9);
    cluster.write(1, 9);
    let lost = cluster.open_session(1);
    let index = cluster.at(1).applied();

    cluster.force_bootstrap(3, 5);
    let new = cluster.open_session(3);
    assert_eq!(cluster.at(3).applied(), index);
    for old in [kept, lost] {
        assert_eq!(add_in_session(&mut cluster, (old, 1), 2), Outcome::Expired);
        let now = cluster.now;
        let ticket = cluster.at(3).close_session(now, old);
        assert_eq!(cluster.outcome(3, ticket), Outcome::Closed);
    }
    for _ in 0..2 {
        assert_eq!(add_in_session(&mut cluster, (new, 1), 3), Outcome::Done(4));
    }
    assert_eq!(cluster.read(3), [1, 3]);

    let now = cluster.now;
    cluster.at(3).close_session(now, new);
    assert_eq!(add_in_session(&mut cluster, (new, 2), 4), Outcome::Expired);
}

#[test]
fn a_founder_that_loses_its_log_keeps_its_epoch_and_is_repaired() {
    let mut cluster = Cluster::local(3);
    let epoch = cluster.force_bootstrap(1, 5);
    grow(&mut cluster, epoch, &[4]);
    cluster.damage_disk(1);
    assert_eq!(cluster.at(1).raft().identity().epoch, epoch);
    cluster.run_until(|cluster| !cluster.at(1).status().abstaining);
    assert_eq!(cluster.read(1), [1]);
}

/// The first entry of the new epoch takes the place of one that was committed.
#[test]
fn a_founder_without_a_log_knows_of_no_commit() {
    let mut cluster = Cluster::local(3);
    cluster.write(1, 2);
    cluster.damage_disk(3);
    let anew = cluster.plan_epoch(3, 5);
    perform(cluster.disk(3), &anew.ops);
    cluster.start(3);
    let status = cluster.at(3).status();
    assert_eq!((anew.known_commit.0, status.commit.0, status.last.index.0), (0, 0, 1));
}

/// The old members know server 2 by its old disk, and are a majority of the old cluster.
#[test]
fn a_server_with_a_new_disk_stops_the_members_of_the_old_epoch() {
    let mut cluster = Cluster::local(5);
    let epoch = cluster.force_bootstrap(1, 5);
    grow(&mut cluster, epoch, &[2, 6]);
    cluster.crash(1);
    (3..=5).for_each(|id| cluster.start(id));
    cluster.run(10);
    for id in 3..=5 {
        assert_eq!(cluster.at(id).stopped(), Some(&StopReason::EpochOver { epoch }));
    }
    cluster.run(2_000);
    assert_eq!(cluster.read(6), [1]);
}

/// The first epoch was a mistake. It has the highest random number, and the second one the lowest.
#[test]
fn an_epoch_from_a_stopped_member_is_later_than_the_one_that_stopped_it() {
    let mut cluster = Cluster::local(3);
    let mistake = cluster.force_bootstrap(3, u64::MAX);
    cluster.start(1);
    cluster.run(10);
    assert_eq!(cluster.at(1).stopped(), Some(&StopReason::EpochOver { epoch: mistake }));

    let epoch = cluster.force_bootstrap(1, 0);
    assert!(epoch > mistake, "{epoch:?} after {mistake:?}");
    cluster.write(1, 2);
}

/// Release 0.1.0 wrote the epoch into the log only.
#[test]
fn an_epoch_without_a_file_gets_one_at_the_next_start_wherever_that_crashes() {
    for is_compacted in [false, true] {
        let mut cluster = Cluster::local(3);
        let epoch = cluster.force_bootstrap(1, 5);
        if is_compacted {
            cluster.pad_and_compact(0);
        }
        let mut old = cluster.disks[&1].clone();
        assert!(old.remove(&format!("epoch-{}", epoch.0)).is_some());

        let journal = cluster.journal.clone();
        let ops_of = |files: &Files| {
            Recovery::start(journal.clone(), files, OnDamage::Abstain).unwrap().ops().to_vec()
        };
        let ops = ops_of(&old);
        let creates = |op: &DiskOp| matches!(op, DiskOp::Create { file, .. } if file.starts_with("epoch-"));
        assert!(ops[ops.iter().position(creates).unwrap()..].contains(&DiskOp::SyncDirectory));
        for performed in 0..=ops.len() {
            let mut files = old.clone();
            perform(&mut files, &ops[..performed]);
            cluster.start_from(1, files);
            assert_eq!(epoch_files(&cluster.disks[&1]), [epoch]);
            assert_eq!(cluster.at(1).raft().identity().epoch, epoch);
        }
        assert!(!ops_of(&cluster.disks[&1]).iter().any(creates), "the file is made once");
    }
}

/// A member with the new epoch and the old voters could never lead or follow.
#[test]
fn a_crash_while_an_epoch_is_founded_leaves_the_old_one_or_the_new_one() {
    let mut cluster = Cluster::local(3);
    let anew = cluster.plan_epoch(1, 5);
    let before = cluster.disks[&1].clone();
    let mut seen = Vec::new();
    for performed in 0..=anew.ops.len() {
        let mut files = before.clone();
        perform(&mut files, &anew.ops[..performed]);
        cluster.start_from(1, files);
        let files = epoch_files(&cluster.disks[&1]);
        let raft = cluster.at(1).raft();
        seen.push((raft.identity().epoch, raft.configuration().voters.len(), files));
    }
    seen.dedup();
    assert_eq!(seen, [(Epoch(0), 3, vec![]), (anew.epoch, 1, vec![anew.epoch])]);
}

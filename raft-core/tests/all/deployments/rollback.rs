//! Data directories that are restored from copies: one of them, or all.

use raft_core::journal::Files;
use raft_core::message::Message;
use raft_core::replica::{Outcome, StopReason};
use raft_core::{ChangeOutcome, NodeId, Span};

use crate::cluster::{Cluster, involves, member};

fn is_set_back(cluster: &mut Cluster, id: u64) -> bool {
    matches!(cluster.at(id).stopped(), Some(StopReason::SetBack { .. }))
}

/// Server 1 alone knows what server 2 has acknowledged, and is out of reach until the others have begun a new term.
#[test]
fn an_answer_that_comes_after_the_term_has_grown_still_counts() {
    for is_restored in [true, false] {
        let mut cluster = Cluster::local(3);
        let (copy, term) = (cluster.disks[&2].clone(), cluster.at(2).raft().term());
        cluster.crash(3);
        cluster.write(1, 2);
        cluster.network.drops = |envelope| involves(envelope, 1);
        let files = if is_restored { copy } else { cluster.disks[&2].clone() };
        cluster.start_from(2, files);
        cluster.start(3);
        cluster.run_until(|cluster| cluster.at(2).raft().term() > term);
        cluster.elect();
        assert_eq!(cluster.at(2).stopped(), None);

        cluster.network.drops = |envelope| {
            involves(envelope, 1)
                && !matches!(envelope.message, Message::Recall(_) | Message::RecallAnswer(_))
        };
        cluster.run(3_000);
        let expected = is_restored.then_some(StopReason::SetBack { witness: member(1) });
        assert_eq!(cluster.at(2).stopped(), expected.as_ref());
    }
}

/// 1. Server 1 leads, takes a command that server 2 forwards, and crashes. Its answer is lost.
/// 2. It starts from a copy of an earlier term. Server 3 notices that by the boot, and knows no later term either.
/// 3. It starts again, and gets the forward once more. Its disk does not say that it has led that term.
#[test]
fn a_leader_that_was_set_back_refuses_no_command_that_it_has_taken() {
    let mut cluster = Cluster::local(3);
    cluster.make_leader(2);
    let copy = cluster.disks[&1].clone();
    cluster.start(1);
    cluster.run(200);
    cluster.write(2, 2); // Server 3 writes the new boot with this entry.
    cluster.crash(3);
    cluster.make_leader(1);

    cluster.network.drops = |envelope| matches!(envelope.message, Message::ForwardAnswer(_));
    let ticket = cluster.add(2, 3);
    cluster.run(2);
    cluster.network.drops = |envelope| involves(envelope, 1) && involves(envelope, 2);
    cluster.start(3);
    cluster.start_from(1, copy);
    cluster.run(10);
    assert_eq!(cluster.at(1).stopped(), Some(&StopReason::SetBack { witness: member(3) }));

    cluster.network.drops = |_| false;
    cluster.start(1);
    assert_eq!(cluster.outcome(2, ticket), Outcome::Done(6));
    assert_eq!(cluster.read(2), [1, 2, 3]);
}

/// Copies the directories in the order 2, 1, 3, each while its server is down. That ends the term of server 1, and only the last
/// copy has the second write, an entry of the next term. Server 2 has forwarded it, in a boot that its own copy does not know.
fn rolling_backup() -> (Cluster, Vec<(u64, Files)>) {
    let mut cluster = Cluster::local(3);
    cluster.at(2).take_snapshot();
    cluster.run(10);
    let mut copies = Vec::new();
    for id in [2, 1, 3] {
        if id == 3 {
            cluster.make_leader(1);
            cluster.write(2, 2);
            cluster.run(100);
        }
        copies.push((id, cluster.disks[&id].clone()));
        cluster.start(id);
        cluster.run(2_000);
    }
    cluster.write(1, 4);
    cluster.processes.clear();
    cluster.run(10);
    (cluster, copies)
}

/// Otherwise servers 1 and 2 would elect a second leader of the term of the second write, and equal ids would name different entries.
#[test]
fn directories_that_are_all_restored_stop_although_the_check_is_turned_off() {
    let (mut cluster, copies) = rolling_backup();
    cluster.config.raft.recall_timeout = Span(0);
    copies.into_iter().for_each(|(id, copy)| cluster.start_from(id, copy));
    cluster.run(2_000);
    assert_eq!([1, 2, 3].map(|id| is_set_back(&mut cluster, id)), [true, true, false]);
    assert!(cluster.at(1).stopped().unwrap().to_string().contains("force a bootstrap"));

    [1, 2].into_iter().for_each(|id| cluster.start(id));
    cluster.run(5_000);
    assert_eq!(cluster.leader(), None, "restarts do not help: two of three abstain");
}

#[test]
fn a_cluster_goes_back_to_a_backup_by_one_copy_and_a_new_epoch() {
    for (restored, additions) in [(3, &[1, 2, 3][..]), (2, &[1, 3])] {
        let (mut cluster, copies) = rolling_backup();
        cluster.disks.extend(copies.into_iter().filter(|(id, _)| *id == restored));
        let epoch = cluster.force_bootstrap(restored, 5);
        for id in (1..=3).filter(|id| *id != restored) {
            cluster.join(id, epoch);
        }
        cluster.change_voters(restored, &[1, 2, 3]).unwrap();
        assert_eq!(cluster.change_outcome(), ChangeOutcome::Done);

        let now = cluster.now;
        cluster.at(restored).transfer_leadership(now, Some(NodeId(1))).unwrap();
        cluster.run(100);
        cluster.write(2, 3);
        for id in 1..=3 {
            assert_eq!(cluster.read(id), additions);
        }
    }
}

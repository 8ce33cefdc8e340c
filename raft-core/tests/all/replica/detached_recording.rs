//! Recordings of detached replicas. Every cluster replays its own when it ends; these tests make sure of what is in them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::journal::ReadFailed;
use raft_core::replica::recording::{Event, Reader};
use raft_core::replica::store::StoreError;

use super::compacting;
use crate::cluster::recordings::replay;
use crate::cluster::{Cluster, Command, Counter};

/// Ends the recordings of a node, and returns them.
fn recordings(cluster: &mut Cluster, id: u64) -> Vec<Vec<u8>> {
    cluster.at(id).end();
    cluster.hosts.recordings[&id].lock().unwrap().clone()
}

fn count(files: &[Vec<u8>], is_counted: impl Fn(&Event<'_>) -> bool) -> usize {
    let mut count = 0;
    for file in files {
        let mut reader = Reader::open(file).unwrap();
        reader.player::<Counter>().unwrap();
        while let Some(told) = reader.next_event::<Counter>().unwrap() {
            count += usize::from(is_counted(&told.event));
        }
    }
    count
}

#[test]
fn the_next_recording_begins_between_two_works_with_the_entries_that_wait() {
    let mut cluster = Cluster::new(3).detached();
    let leader = cluster.elect();
    (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![leader], Some(2));
    for _ in 0..6 {
        cluster.submit(leader, Command::Add(1));
    }
    let before = cluster.hosts.recordings[&leader].lock().unwrap().len();
    cluster.process(leader).is_rotation_due = true;
    cluster.settle();
    assert_eq!(cluster.hosts.recordings[&leader].lock().unwrap().len(), before, "a work is out");
    for _ in 0..3 {
        cluster.finish_work(leader);
    }
    let files = recordings(&mut cluster, leader);
    let first = Reader::open(&files[before]).unwrap().player::<Counter>().unwrap();
    assert_eq!((first.replica().state().sum, first.replica().pending().len()), (1, 5));
    assert_eq!(count(&files[before..], |event| *event == Event::Worked(1)), 2);
}

#[test]
fn a_state_that_changes_by_itself_is_found_at_a_checkpoint() {
    let mut cluster = Cluster::new(1).detached();
    cluster.elect();
    cluster.run(2_000);
    // The state must not change between the last event of one recording and the image of the next.
    cluster.submit(1, Command::Add(1));
    cluster.state_mut(1).sum += 1;
    cluster.run(2_000);
    cluster.process(1).is_rotation_due = true;
    cluster.settle();
    let errors: Vec<_> = recordings(&mut cluster, 1).iter().filter_map(|file| replay(file).err()).collect();
    assert!(errors.len() == 1 && errors[0].contains("instead of"), "{errors:?}");
}

#[test]
fn checkpoints_are_taken_of_a_busy_state_machine_and_of_an_idle_one() {
    for is_busy in [false, true] {
        let mut cluster = Cluster::new(1).detached();
        cluster.elect();
        (cluster.hosts.stalled_appliers, cluster.hosts.work_items_max) = (vec![1], Some(1));
        for _ in 0..4 {
            if is_busy {
                cluster.submit(1, Command::Add(1));
                cluster.submit(1, Command::Add(1));
            }
            // A query is an event in a cluster that has no others.
            cluster.query(1);
            cluster.run(1_100);
            cluster.finish_work(1);
        }
        let checkpoints = count(&recordings(&mut cluster, 1), |event| matches!(event, Event::Checkpoint(_)));
        assert!(checkpoints >= 2, "{checkpoints} checkpoints; busy: {is_busy}");
    }
}

#[test]
fn a_restored_state_is_in_the_recording() {
    let mut cluster = compacting().detached();
    let leader = cluster.elect();
    let follower = cluster.follower(leader);
    for _ in 0..100 {
        cluster.submit(leader, Command::Add(1));
    }
    cluster.start(follower);
    cluster.run(1_500);
    cluster.assert_converged();
    let files = recordings(&mut cluster, follower);
    assert_eq!(count(&files, |event| matches!(event, Event::Restored(_, None))), 1);
}

#[test]
fn a_replay_repeats_the_panic_of_the_state_machine() {
    let mut cluster = Cluster::new(1).detached();
    cluster.elect();
    (cluster.hosts.stalled_appliers, cluster.hosts.skips_replay) = (vec![1], true);
    cluster.add(1, 1);
    cluster.submit(1, Command::Panic);
    let (now, node) = (cluster.now, cluster.process(1));
    let (work, applier) = (node.work.take().unwrap(), node.applier.as_mut().unwrap());
    let run = || applier.run(work, &mut |_, _, _| Err(ReadFailed::Missing), &mut || false);
    assert!(catch_unwind(AssertUnwindSafe(run)).is_err());
    node.replica.handle_applier_failed(now, StoreError::new("it has panicked"));
    cluster.settle();
    let files = recordings(&mut cluster, 1);
    let panic = catch_unwind(|| replay(files.last().unwrap())).unwrap_err();
    assert_eq!(panic.downcast_ref(), Some(&"the counter was told to panic"));
}

//! Recordings of detached replicas. Every world replays its own when it ends; these tests make sure of what is in them.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_core::Span;
use raft_core::journal::ReadFailed;
use raft_core::replica::recording::{Event, Reader};
use raft_core::replica::store::StoreError;

use super::recording::replay;
use super::snapshots::compacting;
use super::world::{Command, Counter, World};

/// Ends the recordings of a node, and returns them.
fn recordings(world: &mut World, id: u64) -> Vec<Vec<u8>> {
    world.at(id).end();
    world.files[&id].lock().unwrap().clone()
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
    let mut world = World::new(3).detached();
    let leader = world.elect();
    (world.slow_machines, world.steps) = (vec![leader], 1);
    for _ in 0..6 {
        world.command(leader, Command::Add(1));
    }
    let before = world.files[&leader].lock().unwrap().len();
    world.begin_anew(leader);
    world.settle();
    assert_eq!(world.files[&leader].lock().unwrap().len(), before, "a work is out");
    for _ in 0..3 {
        world.finish_work(leader);
    }
    let files = recordings(&mut world, leader);
    let first = Reader::open(&files[before]).unwrap().player::<Counter>().unwrap();
    assert_eq!((first.replica().state().sum, first.replica().pending().len()), (1, 5));
    assert_eq!(count(&files[before..], |event| *event == Event::Worked(1)), 2);
}

#[test]
fn a_state_that_changes_by_itself_is_found_at_a_checkpoint() {
    let mut world = World::new(1).detached();
    world.elect();
    world.pass(Span::from_millis(2_000));
    world.is_tampered = true;
    // The state must not change between the last event of one recording and the image of the next.
    world.command(1, Command::Add(1));
    world.nodes.get_mut(&1).unwrap().applier.as_mut().unwrap().state_mut().sum += 1;
    world.pass(Span::from_millis(2_000));
    world.begin_anew(1);
    world.settle();
    let errors: Vec<_> = recordings(&mut world, 1).iter().filter_map(|file| replay(file).err()).collect();
    assert!(errors.len() == 1 && errors[0].contains("instead of"), "{errors:?}");
}

#[test]
fn checkpoints_are_taken_of_a_busy_state_machine_and_of_an_idle_one() {
    for is_busy in [false, true] {
        let mut world = World::new(1).detached();
        world.elect();
        (world.slow_machines, world.steps) = (vec![1], 0);
        for _ in 0..4 {
            if is_busy {
                world.command(1, Command::Add(1));
                world.command(1, Command::Add(1));
            }
            // A query is an event in a cluster that has no others.
            world.query(1);
            world.pass(Span::from_millis(1_100));
            world.finish_work(1);
        }
        let checkpoints = count(&recordings(&mut world, 1), |event| matches!(event, Event::Checkpoint(_)));
        assert!(checkpoints >= 2, "{checkpoints} checkpoints; busy: {is_busy}");
    }
}

#[test]
fn a_restored_state_is_in_the_recording() {
    let mut world = compacting().detached();
    let leader = world.elect();
    let follower = world.follower(leader);
    for _ in 0..100 {
        world.command(leader, Command::Add(1));
    }
    world.restart(follower);
    world.pass(Span::from_millis(1_500));
    world.assert_equal();
    let files = recordings(&mut world, follower);
    assert_eq!(count(&files, |event| matches!(event, Event::Restored(_, None))), 1);
}

#[test]
fn a_replay_repeats_the_panic_of_the_state_machine() {
    let mut world = World::new(1).detached();
    world.elect();
    (world.slow_machines, world.is_tampered) = (vec![1], true);
    world.propose(1, None, 1);
    world.command(1, Command::Panic);
    let (now, node) = (world.now, world.nodes.get_mut(&1).unwrap());
    let (work, applier) = (node.work.take().unwrap(), node.applier.as_mut().unwrap());
    let run = || applier.run(work, &mut |_, _, _| Err(ReadFailed::Missing), &mut || false);
    assert!(catch_unwind(AssertUnwindSafe(run)).is_err());
    node.replica.handle_applier_failed(now, StoreError::new("it has panicked"));
    world.settle();
    let files = recordings(&mut world, 1);
    let panic = catch_unwind(|| replay(files.last().unwrap())).unwrap_err();
    assert_eq!(panic.downcast_ref(), Some(&"the counter was told to panic"));
}

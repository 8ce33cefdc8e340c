//! The flight recorder. Every world of these tests is recorded, and each node must run again in the same way.

use std::sync::{Arc, Mutex};

use raft_core::journal::{Files as Disk, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::message::Message;
use raft_core::replica::erased::{AnyCommand, AnyMachine};
use raft_core::replica::recording::{Ending, Event, FormatError, Head, Part, Reader, Recorder, Tape};
use raft_core::replica::{Applier, ReplicaAction, ReplicaConfig, StateMachine};
use raft_core::snapshot::Sink;
use raft_core::{Boot, Configuration, Instant, Span};

use super::snapshots::compacting;
use super::world::{Command, Counter, World, identity, member};

/// The recordings of a node, oldest first.
pub(crate) type Files = Arc<Mutex<Vec<Vec<u8>>>>;

struct Into<'a>(&'a mut Vec<u8>);

impl Sink for Into<'_> {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

fn head_and_tape<S: StateMachine + 'static>(recorder: &Recorder<S>, files: Files) -> (Head, Tape<S::Image>) {
    let head = Head {
        program: "test".into(),
        version: "1".into(),
        build: 0,
        member: recorder.raft().identity().member,
        boot: recorder.raft().boot(),
        number: 0,
        clock_began_us: 0,
    };
    let tape = Box::new(move |part: Part<S::Image>| {
        let mut files = files.lock().unwrap();
        if part.is_start() {
            files.push(Vec::new());
        }
        part.write(&mut Into(files.last_mut().unwrap()));
        true
    });
    (head, tape)
}

/// Records a node that has just started.
pub(crate) fn record(recorder: &mut Recorder<Counter>, applier: Option<&Applier<Counter>>, files: Files) {
    let (head, tape) = head_and_tape(recorder, files);
    match applier {
        Some(applier) => assert!(recorder.record_detached(head, tape, applier)),
        None => recorder.record(head, tape),
    }
}

/// A recording that gave the same actions again.
#[derive(Debug)]
pub(crate) struct Played {
    boot: Boot,
    rounds: u64,
    first: u64,
    last: Option<u64>,
}

impl Played {
    /// The next recording of a boot begins with the state in which the one before it ended.
    pub(crate) fn check_follows(&self, before: Option<&Played>) {
        if let Some(before) = before.filter(|before| before.boot == self.boot) {
            assert_eq!(before.last, Some(self.first));
        }
    }
}

/// Runs a recording again. The error is the event at which the node did something else.
pub(crate) fn replay(file: &[u8]) -> Result<Played, String> {
    let mut reader = Reader::open(file).unwrap();
    let mut player = reader.player::<Counter>().unwrap();
    let (mut events, mut rounds) = (0, 0);
    while let Some(told) = reader.next_event::<Counter>().unwrap() {
        events += 1;
        match told.event {
            Event::Polled { actions, is_all, digest } => {
                for _ in 0..actions {
                    if player.poll_action().is_none() {
                        return Err(format!("event {events}: an action is missing"));
                    }
                }
                if is_all && let Some(action) = player.poll_action() {
                    return Err(format!("event {events}: one more action: {action:?}"));
                }
                if player.digest() != digest {
                    return Err(format!("event {events}: other actions"));
                }
                rounds += 1;
            }
            Event::Checkpoint(due) => {
                let found = player.checkpoint();
                if found != due {
                    return Err(format!("event {events}: {found} instead of {due}"));
                }
            }
            event => drop(player.tell(told.now, event, told.restored)),
        }
    }
    assert_eq!(reader.ending(), Some(Ending::Whole));
    let (boot, first, last) = (reader.head().boot, reader.image_digest(), player.image_digest());
    Ok(Played { boot, rounds, first, last })
}

fn recorded() -> Vec<u8> {
    let mut world = World::new(3);
    let leader = world.elect();
    for by in 0..20 {
        world.propose(leader, None, by);
        world.pass(Span::from_millis(300));
    }
    let files = world.files[&leader].lock().unwrap();
    files.iter().max_by_key(|file| file.len()).unwrap().clone()
}

#[test]
fn a_state_that_changes_by_itself_is_found() {
    let mut world = World::new(3);
    let leader = world.elect();
    world.propose(leader, None, 1);
    world.pass(Span::from_millis(100));
    world.state_mut(leader).sum += 1;
    world.propose(leader, None, 1);
    world.pass(Span::from_millis(2_000));
    world.at(leader).end();
    let files = world.files[&leader].lock().unwrap().clone();
    let results: Vec<_> = files.iter().map(|file| replay(file)).collect();
    assert!(results.iter().any(Result::is_err), "{results:?}");
}

/// The burst is longer than a replica admits.
#[test]
fn commands_that_were_not_held_are_not_held_in_a_replay() {
    let (mut disk, files, now) = (Disk::default(), Files::default(), Instant(1_000_000));
    perform(&mut disk, &initialise(identity(1), &Configuration::of_voters([member(1)])));
    let journal = JournalConfig { segment_bytes: 4 << 20, ..JournalConfig::default() };
    let recovery = Recovery::start(journal, &disk, OnDamage::Refuse).unwrap();
    let (journal, restored) = recovery.finish();
    let machine = AnyMachine::new(Counter::default());
    let (replica, applier) =
        machine.detach(ReplicaConfig::default(), journal, restored, Instant(0), 1).unwrap();
    let mut recorder = Recorder::new(replica);
    let (head, tape) = head_and_tape(&recorder, files.clone());
    assert!(recorder.record_any(head, tape, &applier));
    recorder.handle_link(now, member(2), Some(1 << 20));
    recorder.tick(now);
    for commands in [0, 30_000] {
        let (before, command) = (recorder.raft().status().last.index, Command::Add(u64::MAX));
        for _ in 0..commands {
            _ = recorder.propose_at_once(now, None, &AnyCommand::new::<Counter>(command.clone()));
        }
        assert_eq!(recorder.raft().status().last.index.0, before.0 + commands);
        while let Some(action) = recorder.poll_action() {
            if let ReplicaAction::Disk(_) = action {
                recorder.handle_batch_done(now);
            }
        }
    }
    recorder.end();
    assert!(replay(&files.lock().unwrap()[0]).unwrap().rounds > 1);
}

#[test]
fn a_recording_that_is_cut_anywhere_is_read_up_to_its_last_whole_part() {
    let file = recorded();
    let whole = replay(&file).expect("it is the same node").rounds;
    let mut most = 0;
    for length in (0..file.len()).step_by(97).chain([file.len()]) {
        let Ok(mut reader) = Reader::open(&file[..length]) else { continue };
        let Ok(mut player) = reader.player::<Counter>() else { continue };
        let mut rounds = 0;
        while let Some(told) = reader.next_event::<Counter>().expect("its parts are whole") {
            rounds += u64::from(matches!(told.event, Event::Polled { .. }));
            let _ = player.tell(told.now, told.event, told.restored);
            while player.poll_action().is_some() {}
        }
        assert!(rounds >= most && matches!(reader.ending(), Some(Ending::Cut | Ending::Whole)));
        most = rounds;
    }
    assert_eq!(most, whole);
}

#[test]
fn a_damaged_byte_is_found_wherever_it_is() {
    let file = recorded();
    for at in (0..file.len()).step_by(61) {
        let mut damaged = file.clone();
        damaged[at] ^= 0x20;
        let Ok(mut reader) = Reader::open(&damaged) else { continue };
        if reader.player::<Counter>().is_err() {
            continue;
        }
        while reader.next_event::<Counter>().expect("what has a checksum can be read").is_some() {}
        // A damaged length may reach beyond the end.
        assert!(matches!(reader.ending(), Some(Ending::Damaged(_) | Ending::Cut)), "byte {at}");
    }
}

#[test]
fn other_files_are_refused_with_the_reason() {
    let file = recorded();
    assert_eq!(Reader::open(b"").unwrap_err(), FormatError::Empty);
    assert_eq!(Reader::open(b"seed = 5").unwrap_err(), FormatError::Foreign);
    assert_eq!(Reader::open(b"a text that is longer than the head").unwrap_err(), FormatError::Foreign);
    assert_eq!(Reader::open(&file[..9]).unwrap_err(), FormatError::NoImage(Ending::Cut));
    let mut newer = file.clone();
    newer[8] = 9;
    let mut reader = Reader::open(&newer).expect("the head is the same in all formats");
    let error = reader.player::<Counter>().map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("format 9") && error.contains("recorded it, build"), "{error}");
    assert!(reader.next_event::<Counter>().is_err());
    assert_eq!(Reader::open(&newer[..20]).unwrap_err(), FormatError::Format(9));
    let reader = Reader::open(&file).expect("it is whole");
    assert_eq!((reader.head().program.as_str(), reader.head().boot), ("test", Boot(1)));
    assert!([1, 2, 3].map(member).contains(&reader.head().member));
}

#[test]
fn a_recording_that_is_asked_for_while_a_snapshot_comes_in_begins_after_it() {
    for mut world in [compacting(), compacting().detached()] {
        let leader = world.elect();
        let away = world.follower(leader);
        world.cut_off = vec![away];
        world.pass(world.config.raft.election_timeout);
        for _ in 0..200 {
            world.propose(leader, None, 1);
            world.pass(Span::from_millis(1));
        }
        world.cut_off.clear();
        world.loses = |it| matches!(&it.message, Message::SnapshotChunk(chunk) if chunk.offset > 0);
        world.pass(Span::from_millis(2_000));
        let (files, node) = (Files::default(), world.nodes.get_mut(&away).unwrap());
        record(&mut node.replica, node.applier.as_ref(), files.clone());
        world.pass(Span::from_millis(200));
        assert!(files.lock().unwrap().is_empty(), "there is no image yet");
        world.loses = |_| false;
        world.pass(Span::from_millis(5_000));
        world.assert_equal();
        world.at(away).end();
        assert!(files.lock().unwrap().iter().map(|file| replay(file).unwrap().rounds).sum::<u64>() > 0);
    }
}

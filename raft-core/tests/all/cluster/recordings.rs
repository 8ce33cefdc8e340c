//! Flight recordings in memory, and their replay.

use std::sync::{Arc, Mutex};

use raft_core::Boot;
use raft_core::replica::recording::{Ending, Event, Head, Part, Reader, Recorder, Tape};
use raft_core::replica::{Applier, StateMachine};
use raft_core::snapshot::Sink;

use super::Counter;

/// The recordings of a node, oldest first.
pub(crate) type Recordings = Arc<Mutex<Vec<Vec<u8>>>>;

pub(crate) struct Appender<'a>(pub(crate) &'a mut Vec<u8>);

impl Sink for Appender<'_> {
    fn write(&mut self, bytes: &[u8]) {
        self.0.extend_from_slice(bytes);
    }
}

pub(crate) fn head_and_tape<S: StateMachine + 'static>(
    recorder: &Recorder<S>,
    files: Recordings,
) -> (Head, Tape<S::Image>) {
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
        part.write(&mut Appender(files.last_mut().unwrap()));
        true
    });
    (head, tape)
}

/// Records a node that has just started.
pub(crate) fn record(
    recorder: &mut Recorder<Counter>,
    applier: Option<&Applier<Counter>>,
    files: Recordings,
) {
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
    pub(crate) rounds: u64,
    first: u64,
    last: Option<u64>,
}

/// Replays all recordings of a server. Within a boot, each must begin with the state in which the one before it ended.
pub(super) fn check_replays(id: u64, files: &Recordings) {
    let mut before: Option<Played> = None;
    for (number, file) in files.lock().unwrap().iter().enumerate() {
        let played = replay(file).unwrap_or_else(|what| panic!("server {id}, recording {number}: {what}"));
        if let Some(before) = before.filter(|before| before.boot == played.boot) {
            assert_eq!(before.last, Some(played.first));
        }
        before = Some(played);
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

//! Replays a production node from its flight recording, bit for bit.
//!
//! The replica receives the recorded calls, and must produce the recorded actions. Meanwhile, the oracles check every
//! rule that can be checked on a single node.

mod report;
mod watched;

use std::fs::File;
use std::io::Read as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;

use raft_core::Instant;
use raft_core::journal::read::{self, Written};
use raft_core::replica::recording::{Event, FormatError, Head, MAGIC, Player, Reader};
use raft_core::replica::{ActionOf, ReplicaAction, RestoredState, StateMachine};

use crate::failure::panic_message;
use crate::failure::{Failure, FailureKind};
use crate::oracle::Alone;

pub use report::Replay;
use watched::Watched;

/// A callback that receives each event as a line of text.
pub type Print<'a> = Box<dyn FnMut(String) + 'a>;

/// Replays a recording of a node with the state machine `S`. `print` gets each event as a line.
///
/// # Errors
/// [`FormatError`] if there is nothing to replay. A failure of the replay is in the result.
pub fn replay<S: StateMachine>(file: &[u8], print: Option<Print<'_>>) -> Result<Replay, FormatError> {
    let mut reader = Reader::open(file)?;
    let mut replay = Replay::new(reader.head().clone());
    // The recorded node may have panicked here, too.
    let ended = catch_unwind(AssertUnwindSafe(|| {
        let player = reader.player::<Watched<S>>()?;
        let oracles = oracles_of(&player);
        (replay.is_checked, replay.images.0) = (oracles.is_some(), reader.image_digest());
        Run { player, oracles, batch: None, replay: &mut replay, print }.run(&mut reader)
    }));
    match ended {
        Ok(result) => result?,
        Err(panic) => {
            let what = panic_message(panic.as_ref());
            replay.failure = Some(Failure::new(FailureKind::Panic, "panic", what));
        }
    }
    replay.ending = reader.ending();
    Ok(replay)
}

/// Reads the header of a flight recording. Returns `None` if the file cannot be read or is not a recording, and an
/// error if it is a recording whose header cannot be parsed.
#[must_use]
pub fn head(file: &Path) -> Option<Result<Head, FormatError>> {
    // The head is in front, and short.
    let mut beginning = Vec::new();
    File::open(file).ok()?.take(1 << 16).read_to_end(&mut beginning).ok()?;
    let head = Reader::open(&beginning).map(|reader| reader.head().clone());
    beginning.starts_with(MAGIC).then_some(head)
}

struct Run<'a, 'p, S: StateMachine> {
    player: Player<Watched<S>>,
    /// None if the state of the disk can't be told.
    oracles: Option<Alone>,
    /// The batch under way.
    batch: Option<Written>,
    replay: &'a mut Replay,
    print: Option<Print<'p>>,
}

impl<S: StateMachine> Run<'_, '_, S> {
    /// Makes all recorded calls, until the end or the first failure.
    fn run(&mut self, reader: &mut Reader<'_>) -> Result<(), FormatError> {
        while let Some(told) = reader.next_event::<Watched<S>>()? {
            self.replay.reached(told.now);
            if let Some(print) = &mut self.print {
                print(report::line(self.replay, &told.event));
            }
            let result = if let Event::Polled { actions, is_all, digest } = told.event {
                self.poll(actions, is_all, digest)
            } else if let Event::Checkpoint(due) = told.event {
                let found = self.player.checkpoint();
                self.replay.compare(due, found)
            } else {
                self.tell(told.now, told.event, told.restored)
            };
            if let Err(failure) = result {
                self.replay.failure = Some(failure);
                return Ok(());
            }
        }
        self.replay.images.1 = self.player.image_digest();
        Ok(())
    }

    fn tell(
        &mut self,
        now: Instant,
        event: Event<'_>,
        restored: Option<RestoredState<Watched<S>>>,
    ) -> Result<(), Failure> {
        let mut snapshot = None;
        if let Some(oracles) = &mut self.oracles {
            if let Event::Message(envelope) = &event {
                oracles.delivered(envelope)?;
            } else if let Event::BatchDone = &event {
                oracles.synced(self.batch.take())?;
            } else if let Event::Restored(last, None) = &event {
                snapshot = Some(last.index);
            }
        }
        // The recorded node has reported the same violation.
        let _ = self.player.tell(now, event, restored);
        self.check_applied()?;
        // A newer snapshot may have made this one useless.
        if let Some(last) = snapshot.filter(|last| *last == self.player.replica().applied())
            && let Some(oracles) = &mut self.oracles
        {
            oracles.restored(last);
        }
        Ok(())
    }

    /// Takes as many actions as the recorded host did.
    fn poll(&mut self, actions: u32, is_all: bool, digest: u32) -> Result<(), Failure> {
        let mut count = 0;
        // One more than there should be is enough to know.
        let most = if is_all { actions.saturating_add(1) } else { actions };
        while count < most
            && let Some(action) = self.player.poll_action()
        {
            count += 1;
            self.check(&action)?;
        }
        self.check_applied()?;
        self.replay.compare_round((actions, digest), (count, self.player.digest()))
    }

    fn check(&mut self, action: &ActionOf<Watched<S>>) -> Result<(), Failure> {
        self.check_applied()?;
        let Some(oracles) = &mut self.oracles else { return Ok(()) };
        if let ReplicaAction::Send(envelope) = action {
            oracles.sent(envelope)?;
        } else if let ReplicaAction::Disk(batch) = action {
            let written = read::written(self.player.directory_identity(), &batch.ops);
            let unreadable = |file| {
                Failure::new(FailureKind::Invariant, "journal", format!("{file}: a batch can't be read back"))
            };
            self.batch = Some(written.map_err(unreadable)?);
        }
        Ok(())
    }

    fn check_applied(&mut self) -> Result<(), Failure> {
        let applied = self.player.state_mut().take_applied();
        let Some(oracles) = &mut self.oracles else { return Ok(()) };
        Ok(applied.into_iter().try_for_each(|index| oracles.applied(index))?)
    }
}

fn oracles_of<S: StateMachine<Query = ()>>(player: &Player<S>) -> Option<Alone> {
    let replica = player.replica();
    let disk = player.on_disk()?;
    Some(Alone::new(replica.raft().identity(), replica.raft().boot(), &disk, replica.applied()))
}

//! What a replay found.

use std::fmt;

use raft_core::Instant;
use raft_core::replica::recording::{Checkpoint, Ending, Event, Head};

use crate::failure::{Failure, FailureKind};

/// The result of a replay.
#[derive(Clone, Debug)]
pub struct Replay {
    /// What was replayed.
    pub head: Head,
    /// The number of events.
    pub events: u64,
    /// How often the host polled actions, and got the recorded ones.
    pub rounds: u64,
    /// The time of the first event, and of the last one.
    pub covered: Option<(Instant, Instant)>,
    /// How many checkpoints matched the recording.
    pub checkpoints: u64,
    /// The last of them, with the number of its event.
    pub last: Option<(u64, Checkpoint)>,
    /// Whether the oracles could check the node: see [`Alone`](crate::oracle::Alone).
    pub is_checked: bool,
    /// How the recording ends. None after a failure.
    pub ending: Option<Ending>,
    /// The first failure.
    pub failure: Option<Failure>,
    /// Digests of the node's whole state, at the beginning and at the end.
    pub(super) images: (u64, Option<u64>),
}

impl Replay {
    pub(super) fn new(head: Head) -> Replay {
        Replay {
            head,
            events: 0,
            rounds: 0,
            covered: None,
            checkpoints: 0,
            last: None,
            is_checked: false,
            ending: None,
            failure: None,
            images: (0, None),
        }
    }

    /// Checks that this recording begins in the state in which `before` ended, and sets `failure` if it does not.
    ///
    /// The check applies only if this is the next recording of the same boot, `before` is complete, and this replay has
    /// no failure yet.
    pub fn check_follows(&mut self, before: &Replay) {
        let (head, earlier) = (&self.head, &before.head);
        let is_next = (head.member, head.boot, head.number)
            == (earlier.member, earlier.boot, earlier.number.saturating_add(1));
        let is_whole = before.ending == Some(Ending::Whole) && self.failure.is_none();
        if is_next && is_whole && before.images.1 != Some(self.images.0) {
            let what = String::from(
                "the recording before this one leads to another state than this one begins with",
            );
            self.failure = Some(Failure::new(FailureKind::Nondeterminism, "state", what));
        }
    }

    /// The next event begins.
    pub(super) fn reached(&mut self, now: Instant) {
        self.events += 1;
        let first = self.covered.map_or(now, |(first, _)| first);
        self.covered = Some((first, now));
    }

    /// Compares the number of actions in a round, and the digest of all actions.
    pub(super) fn compare_round(&mut self, due: (u32, u32), found: (u32, u32)) -> Result<(), Failure> {
        if due != found {
            let what = "the node does something else than the recorded one";
            return Err(Failure::new(FailureKind::Nondeterminism, "actions", what.to_owned()));
        }
        self.rounds += 1;
        Ok(())
    }

    pub(super) fn compare(&mut self, due: Checkpoint, found: Checkpoint) -> Result<(), Failure> {
        if due != found {
            let what = format!("the states differ\n  recorded {due}\n  replayed {found}");
            return Err(Failure::new(FailureKind::Nondeterminism, "checkpoint", what));
        }
        self.checkpoints += 1;
        self.last = Some((self.events, found));
        Ok(())
    }

    fn fmt_failure(&self, failure: &Failure, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { kind, oracle, what } = failure;
        writeln!(f, "FAILED [{}] {oracle}: {what}", kind.name())?;
        let now = self.covered.map_or(Instant(0), |(_, last)| last);
        write!(f, "at event {} ({} of the node's clock)", self.events, Seconds(now.0))?;
        match &self.last {
            Some((event, _)) => writeln!(f, "; all was equal through event {event}"),
            None => writeln!(f, "; there was no checkpoint before"),
        }?;
        if *kind == FailureKind::Nondeterminism {
            let Head { program, version, build, .. } = &self.head;
            let build = format!("{program} {version}, build {build:016x}");
            writeln!(f, "the state machine is not deterministic, or another build recorded: {build}")?;
        }
        writeln!(f, "--text prints the events")
    }
}

impl fmt::Display for Replay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (first, last) = self.covered.unwrap_or_default();
        let Replay { events, rounds, checkpoints, .. } = self;
        writeln!(f, "{} s, {events} events, {rounds} rounds of actions", Seconds(last.since(first).0))?;
        if let Some((_, last)) = &self.last {
            writeln!(f, "{checkpoints} checkpoints equal; the last: {last}")?;
        }
        match &self.ending {
            Some(Ending::Cut) => writeln!(f, "the recording ends inside a part: the process was killed")?,
            Some(Ending::Damaged(at)) => {
                writeln!(f, "the recording is damaged at byte {at}: the rest was not replayed")?;
            }
            Some(Ending::Whole) | None => {}
        }
        match &self.failure {
            Some(failure) => self.fmt_failure(failure, f),
            None if self.is_checked => writeln!(f, "ok: the same actions, and no rule is broken"),
            None => writeln!(f, "ok: the same actions; the rules could not tell the state of the disk"),
        }
    }
}

/// Microseconds, as seconds.
struct Seconds(u64);

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:06}", self.0 / 1_000_000, self.0 % 1_000_000)
    }
}

/// An event as a line of text: its number, the node's clock, and the call.
pub(super) fn line(replay: &Replay, event: &Event<'_>) -> String {
    let now = Seconds(replay.covered.map_or(0, |(_, last)| last.0));
    let event = if let Event::Message(envelope) = event {
        format!("{} from {}: {:?}", envelope.message.name(), envelope.from, envelope.message)
    } else if let Event::Checkpoint(checkpoint) = event {
        format!("Checkpoint: {checkpoint}")
    } else {
        format!("{event:?}")
    };
    format!("{:>8} {now:>12} {event}", replay.events)
}

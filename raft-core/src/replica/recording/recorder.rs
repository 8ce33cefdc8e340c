//! The replica of a host, which can be recorded.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::ops::Deref;
use core::{fmt, mem};

use super::event::Event;
use super::image::Image;
use super::outputs::Outputs;
use super::part::{Content, Part, State};
use super::{Head, frame};
use crate::encode;
use crate::replica::work::{Look, Seen};
use crate::replica::{ActionOf, Replica, StateMachine};
use crate::types::{Instant, Span};

/// Events are handed over when they have this size.
const EVENTS_BYTES: usize = 64 << 10;
/// Events are also handed over when the last ones were handed over this long ago, so that a kill loses few.
const HAND_OVER_EVERY: Span = Span(20_000);
/// The time between two checkpoints.
const CHECKPOINT_EVERY: Span = Span(1_000_000);

/// Takes the parts of a recording, in order. It returns false to end the recording.
pub type Tape<I> = Box<dyn FnMut(Part<I>) -> bool + Send>;

/// A wrapper that records the calls to a replica while it has a [`Tape`].
///
/// It repeats the mutating methods of [`Replica`] under the same names, and gives out only a shared reference for all
/// other methods. A host therefore can't give its replica any input that is not recorded.
pub struct Recorder<S: StateMachine> {
    pub(super) replica: Replica<S>,
    pub(super) recording: Option<Recording<S::Image>>,
    /// The state of a detached replica, until its next work.
    pub(super) seen: Option<Box<Seen<S::Image>>>,
    /// The applier has a work of the recorder's own.
    pub(super) is_looking: bool,
}

pub(super) struct Recording<I> {
    tape: Tape<I>,
    head: Head,
    /// The encoded events that were not handed over, after their first byte and the time before them.
    events: Vec<u8>,
    /// The time of the last event.
    now: Instant,
    outputs: Outputs,
    /// The replica was told something since it last had no action.
    is_told: bool,
    /// How many actions were polled since the last event.
    polled: u32,
    /// The tape takes no more.
    is_over: bool,
    handed_over: Instant,
    checked: Instant,
    /// What is to be seen of the state of a detached replica.
    pub(super) look: Option<Look>,
}

impl<S: StateMachine> fmt::Debug for Recorder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a replica, recorded: {}", self.recording.is_some())
    }
}

impl<S: StateMachine> Deref for Recorder<S> {
    type Target = Replica<S>;

    fn deref(&self) -> &Replica<S> {
        &self.replica
    }
}

impl<S: StateMachine> Recorder<S> {
    /// Wraps a replica, without starting a recording.
    #[must_use]
    pub fn new(replica: Replica<S>) -> Recorder<S> {
        Recorder { replica, recording: None, seen: None, is_looking: false }
    }

    /// Begins a recording. Call this right after [`Replica::new`], or after a poll that returned no action.
    ///
    /// This method sets `head.number`. A snapshot that was partly received before the node started is discarded. While
    /// a snapshot is being received, the recording begins only after that transfer.
    ///
    /// # Panics
    /// If the replica is detached: call [`record_detached`](Recorder::record_detached).
    pub fn record(&mut self, head: Head, tape: Tape<S::Image>) {
        assert!(
            self.replica.applier.is_some() || self.seen.is_some(),
            "a detached replica needs `record_detached`"
        );
        self.replica.raft.drop_resumed_transfer();
        let now = self.replica.reading;
        self.recording = Some(Recording {
            tape,
            head: Head { number: 0, ..head },
            events: Vec::new(),
            now,
            outputs: Outputs::default(),
            polled: 0,
            is_told: true, // The start of a node causes actions, too.
            is_over: false,
            handed_over: now,
            checked: now,
            look: None,
        });
        self.begin_anew();
    }

    /// Ends the current recording and begins the next, with no gap between their events. Call this after a poll that
    /// returned no action.
    ///
    /// Returns `false` if the switch must wait, because no image can be taken while a snapshot is being received. A
    /// detached replica must also wait for its applier, so call this again before each `poll_work`.
    pub fn begin_anew(&mut self) -> bool {
        let Some(recording) = &mut self.recording else { return false };
        recording.look = Some(Look::State);
        if !Image::is_possible(&self.replica) {
            return false;
        }
        let here = self.replica.applier.as_ref().map(|applier| applier.see(Look::State));
        let Some(Seen { digests, frozen: Some((sessions, frozen)) }) =
            here.or_else(|| self.seen.take().map(|seen| *seen))
        else {
            return false;
        };
        let Some(image) = Image::of(&self.replica) else { return false };
        recording.look = None;
        if recording.head.number > 0 {
            recording.check(&self.replica, digests);
        }
        recording.hand_over();
        recording.head.number += 1;
        recording.outputs = Outputs::default();
        let state = State { sessions, image: frozen, write: S::write };
        recording.hand_out(Content::Start(Box::new((recording.head.clone(), image, state))));
        true
    }

    /// The state, for methods that need `&mut`. What they change is not recorded, and a replay will not have it.
    #[must_use]
    pub fn state_mut(&mut self) -> &mut S {
        self.replica.state_mut()
    }

    /// Ends the recording, and drops its tape.
    pub fn end(&mut self) {
        self.recording = None;
    }

    /// See [`Replica::poll_action`].
    #[must_use]
    pub fn poll_action(&mut self) -> Option<ActionOf<S>> {
        let action = self.replica.poll_action();
        let Some(recording) = &mut self.recording else { return action };
        match &action {
            Some(action) => {
                recording.outputs.note::<S>(action);
                recording.polled += 1;
            }
            None if recording.head.number == 0 => {
                self.end_round();
                self.begin_anew();
            }
            None if recording.is_told => self.end_round(),
            None => {}
        }
        action
    }

    pub(super) fn note<'a>(&mut self, now: Instant, event: impl FnOnce() -> Event<'a>) {
        if let Some(recording) = &mut self.recording {
            recording.is_told = true;
            recording.add_call(now, &event());
        }
    }

    /// All actions were polled.
    fn end_round(&mut self) {
        let Some(recording) = &mut self.recording else { return };
        let now = recording.now;
        recording.is_told = false;
        recording.end_poll(true);
        if now.since(recording.checked) >= CHECKPOINT_EVERY {
            let here = self.replica.applier.as_ref().map(|applier| applier.see(Look::Digest).digests);
            match here.or(self.seen.as_ref().map(|seen| seen.digests)) {
                Some(digests) => recording.check(&self.replica, digests),
                None => recording.look = recording.look.or(Some(Look::Digest)),
            }
        }
        if recording.events.len() >= EVENTS_BYTES || now.since(recording.handed_over) >= HAND_OVER_EVERY {
            recording.hand_over();
        }
        if recording.is_over {
            self.recording = None;
        }
    }
}

impl<I> Recording<I> {
    pub(super) fn add_call(&mut self, now: Instant, event: &Event<'_>) {
        if self.polled > 0 {
            self.end_poll(false);
        }
        self.add(now, event);
    }

    fn add(&mut self, now: Instant, event: &Event<'_>) {
        if self.events.is_empty() {
            self.events = frame::body();
            encode::append(&self.now, &mut self.events).expect("a number can be encoded");
        }
        // A clock that goes back is recorded, too.
        let elapsed = now.0.wrapping_sub(self.now.0);
        encode::append(&(elapsed, event), &mut self.events).expect("messages and requests can be encoded");
        self.now = now;
    }

    /// Some actions were polled, or all.
    fn end_poll(&mut self, is_all: bool) {
        let (actions, digest) = (mem::take(&mut self.polled), self.outputs.digest() as u32);
        self.add(self.now, &Event::Polled { actions, is_all, digest });
    }

    fn check<S: StateMachine>(&mut self, replica: &Replica<S>, digests: (Option<u64>, u64)) {
        self.checked = self.now;
        self.look.take_if(|look| *look == Look::Digest);
        let checkpoint = replica.checkpoint(digests, self.outputs.digest());
        self.add(self.now, &Event::Checkpoint(checkpoint));
    }

    pub(super) fn hand_over(&mut self) {
        self.handed_over = self.now;
        if !self.events.is_empty() {
            let events = mem::take(&mut self.events);
            self.hand_out(Content::Events(events));
        }
    }

    pub(super) fn hand_out(&mut self, content: Content<I>) {
        // What happens before the first image can't be replayed.
        if !self.is_over && self.head.number > 0 {
            self.is_over = !(self.tape)(Part(content));
        }
    }
}

/// If the host panics, the last events are those that matter.
impl<I> Drop for Recording<I> {
    fn drop(&mut self) {
        self.hand_over();
    }
}

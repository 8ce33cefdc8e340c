//! The state machine of a recorded node, with a note of each command that it applies.

use raft_core::Index;
use raft_core::replica::{Format, Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError};

/// Wraps a state machine. It has no queries, because a recording has none.
#[derive(Clone, Debug)]
pub(super) struct Watched<S> {
    inner: S,
    /// The indexes of the commands since the last call of [`Watched::take_applied`].
    applied: Vec<Index>,
}

impl<S> Watched<S> {
    pub(super) fn take_applied(&mut self) -> Vec<Index> {
        std::mem::take(&mut self.applied)
    }
}

impl<S: StateMachine> StateMachine for Watched<S> {
    type Command = S::Command;
    type Response = S::Response;
    type Query = ();
    type Answer = ();
    type Image = S::Image;
    const COMMANDS: Format<S::Command> = S::COMMANDS;
    const RESPONSES: Format<S::Response> = S::RESPONSES;
    const READ_BACK_BYTES_MAX: u64 = S::READ_BACK_BYTES_MAX;

    fn apply(&mut self, index: Index, command: S::Command) -> S::Response {
        self.applied.push(index);
        self.inner.apply(index, command)
    }

    fn query(&self, (): ()) {}

    fn freeze(&self) -> S::Image {
        self.inner.freeze()
    }

    fn write(image: &S::Image, out: &mut dyn Sink) {
        S::write(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Watched<S>, SourceError> {
        Ok(Watched { inner: S::restore(input)?, applied: Vec::new() })
    }

    fn frees_room(command: &S::Command) -> bool {
        S::frees_room(command)
    }

    fn time(&self) -> Option<Time> {
        self.inner.time()
    }

    fn advance(&mut self, now: Now) {
        self.inner.advance(now);
    }

    fn wake_at(&self) -> Option<Time> {
        self.inner.wake_at()
    }

    fn digest(&self) -> Option<u64> {
        self.inner.digest()
    }

    fn comparison(&self) -> raft_core::replica::Comparison {
        self.inner.comparison()
    }
}

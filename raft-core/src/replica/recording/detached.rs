//! Records a detached replica. What a recording needs of the state comes back from the applier, with the result of a work.

use alloc::borrow::Cow;
use alloc::boxed::Box;

use super::Head;
use super::event::Event;
use super::image::Image;
use super::part::{Content, State};
use super::recorder::{Recorder, Tape};
use crate::replica::applier::Rules;
use crate::replica::erased::{AnyApplier, AnyCommand, AnyImage, Erased};
use crate::replica::store::StoreError;
use crate::replica::work::{Done, Look, Seen, Task};
use crate::replica::{Applier, Measured, SessionRequest, StateMachine, Ticket, Work, Worked};
use crate::types::Instant;

impl<S: StateMachine> Recorder<S> {
    /// Begins a recording like [`record`](Recorder::record), for a detached replica whose applier is idle.
    ///
    /// Returns `false` for a state on disk. Such a state is not recorded, because each recording would begin with a
    /// full copy of it.
    pub fn record_detached(&mut self, head: Head, tape: Tape<S::Image>, applier: &Applier<S>) -> bool {
        self.record_seen(head, tape, || applier.see(Look::State))
    }

    fn record_seen(
        &mut self,
        head: Head,
        tape: Tape<S::Image>,
        see: impl FnOnce() -> Seen<S::Image>,
    ) -> bool {
        if self.replica.raft.uses_checkpoints() {
            return false;
        }
        self.seen = Some(Box::new(see()));
        self.record(head, tape);
        true
    }

    /// See [`Replica::poll_work`](crate::replica::Replica::poll_work).
    #[must_use]
    pub fn poll_work(&mut self) -> Option<Work<S>> {
        if self.is_looking {
            return None;
        }
        let look = self.recording.as_ref().and_then(|recording| recording.look);
        let is_wanted = look.is_some() && self.seen.is_none() && Image::is_possible(&self.replica);
        // An image has no work under way, so the replica's next one waits. A digest comes with that one, if there is one.
        let next = if is_wanted && look == Some(Look::State) { None } else { self.replica.poll_work() };
        let Some(mut work) = next else {
            self.is_looking = is_wanted;
            return is_wanted.then(|| Work {
                task: Task::Nothing,
                rules: Rules::of(&self.replica.config),
                look,
            });
        };
        self.seen = None;
        if let Some(recording) = &mut self.recording {
            recording.add_call(self.replica.reading, &Event::Work);
            let is_restore = matches!(work.task, Task::Restore(_));
            work.look = if is_restore { Some(Look::State) } else { look.map(|_| Look::Digest) };
        }
        Some(work)
    }

    /// See [`Replica::handle_worked`](crate::replica::Replica::handle_worked).
    ///
    /// # Panics
    /// If no work is outstanding.
    pub fn handle_worked(&mut self, now: Instant, mut worked: Worked<S>) {
        self.seen = worked.seen.take();
        if core::mem::take(&mut self.is_looking) {
            return;
        }
        if let Done::Restored(last, result) = &worked.done {
            let frozen = self.seen.as_mut().and_then(|seen| seen.frozen.take()).filter(|_| result.is_ok());
            if let (Some(recording), Some((sessions, image))) = (&mut self.recording, frozen) {
                recording.hand_over();
                recording.hand_out(Content::Restored(Box::new(State { sessions, image, write: S::write })));
            }
            let what = result.as_ref().err().map(|error| Cow::Borrowed(error.what.as_str()));
            self.note(now, || Event::Restored(*last, what));
        } else {
            self.note(now, || Event::Worked(worked.steps));
        }
        // A replica that stops takes a part of the work, or none. Then its index is not that of the digest.
        self.replica.handle_worked(now, worked);
        self.seen.take_if(|_| self.replica.stopped.is_some());
    }

    /// See [`Replica::handle_applier_failed`](crate::replica::Replica::handle_applier_failed). A replay performs the
    /// work that was in progress, and so reproduces a panic.
    pub fn handle_applier_failed(&mut self, now: Instant, error: StoreError) {
        self.note(now, || Event::ApplierFailed);
        self.replica.handle_applier_failed(now, error);
    }
}

#[doc(hidden)]
impl Recorder<Erased> {
    /// As [`record_detached`](Recorder::record_detached).
    #[inline]
    pub fn record_any(&mut self, head: Head, tape: Tape<AnyImage>, applier: &AnyApplier) -> bool {
        self.record_seen(head, tape, || applier.see(Look::State))
    }

    /// See [`Replica::handle_hashed`](crate::replica::Replica::handle_hashed).
    #[inline]
    pub fn handle_hashed(&mut self, now: Instant, measured: Measured) {
        self.note(now, || Event::Hashed(measured));
        self.replica.handle_hashed(now, measured);
    }

    /// As [`propose`](Recorder::propose).
    #[inline]
    pub fn propose_any(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Ticket {
        self.propose_encoded(now, request, command.encode(), true)
    }

    /// As [`propose_any`](Recorder::propose_any), but the command is not held behind a burst. So a leader appends or refuses it now.
    #[inline]
    pub fn propose_at_once(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        command: &AnyCommand,
    ) -> Ticket {
        self.propose_encoded(now, request, command.encode(), false)
    }
}

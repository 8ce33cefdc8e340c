//! The methods of a replica that change it: each is recorded, and then called.

use alloc::borrow::Cow;
use alloc::boxed::Box;

use alloc::vec::Vec;

use bytes::Bytes;

use super::event::Event;
use super::part::{Content, State};
use super::recorder::Recorder;
use crate::config::{Config, ConfigError};
use crate::error::{Refused, Violation};
use crate::journal::{DamagedFile, WrittenSnapshot};
use crate::membership::Target;
use crate::message::Envelope;
use crate::replica::clients::encode_command;
use crate::replica::{
    LoadOutcome, RestoreJob, RestoredState, SessionId, SessionRequest, StateMachine, Ticket,
};
use crate::snapshot::SourceError;
use crate::types::{ChangeId, FeatureLevel, Instant, Member, NodeId};

impl<S: StateMachine> Recorder<S> {
    /// See [`Replica::handle_message`](crate::replica::Replica::handle_message).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn handle_message(&mut self, now: Instant, envelope: Envelope) -> Result<(), Violation> {
        self.note(now, || Event::Message(Cow::Borrowed(&envelope)));
        self.replica.handle_message(now, envelope)
    }

    /// See [`Replica::handle_link`](crate::replica::Replica::handle_link).
    pub fn handle_link(&mut self, now: Instant, peer: Member, room: Option<u64>) {
        self.note(now, || Event::Link(peer, room));
        self.replica.handle_link(now, peer, room);
    }

    #[doc(hidden)]
    pub fn handle_outreached(&mut self, now: Instant, voter: Member) {
        self.note(now, || Event::Outreached(voter));
        self.replica.handle_outreached(now, voter);
    }

    #[doc(hidden)]
    pub fn handle_voters_low(&mut self, are_low: bool) {
        self.note(self.replica.reading, || Event::VotersLow(are_low));
        self.replica.handle_voters_low(are_low);
    }

    /// See [`Replica::tick`](crate::replica::Replica::tick).
    pub fn tick(&mut self, now: Instant) {
        self.note(now, || Event::Tick);
        self.replica.tick(now);
    }

    /// See [`Replica::handle_batch_done`](crate::replica::Replica::handle_batch_done).
    pub fn handle_batch_done(&mut self, now: Instant) {
        self.note(now, || Event::BatchDone);
        self.replica.handle_batch_done(now);
    }

    /// See [`Replica::handle_receive_done`](crate::replica::Replica::handle_receive_done).
    pub fn handle_receive_done(&mut self, now: Instant) {
        self.note(now, || Event::ReceiveDone);
        self.replica.handle_receive_done(now);
    }

    /// See [`Replica::handle_no_room`](crate::replica::Replica::handle_no_room).
    pub fn handle_no_room(&mut self, now: Instant, performed: usize) {
        self.note(now, || Event::NoRoom(performed as u64));
        self.replica.handle_no_room(now, performed);
    }

    /// See [`Replica::handle_disk_failed`](crate::replica::Replica::handle_disk_failed).
    pub fn handle_disk_failed(&mut self, now: Instant) {
        self.note(now, || Event::DiskFailed);
        self.replica.handle_disk_failed(now);
    }

    /// See [`Replica::handle_disk_low`](crate::replica::Replica::handle_disk_low).
    pub fn handle_disk_low(&mut self, is_low: bool) {
        self.note(self.replica.reading, || Event::DiskLow(is_low));
        self.replica.handle_disk_low(is_low);
    }

    /// See [`Replica::seal`](crate::replica::Replica::seal).
    pub fn seal(&mut self) {
        self.note(self.replica.reading, || Event::Seal);
        self.replica.seal();
    }

    /// See [`Replica::open_session`](crate::replica::Replica::open_session).
    pub fn open_session(&mut self, now: Instant) -> Ticket {
        self.note(now, || Event::Open);
        self.replica.open_session(now)
    }

    /// See [`Replica::close_session`](crate::replica::Replica::close_session).
    pub fn close_session(&mut self, now: Instant, session: SessionId) -> Ticket {
        self.note(now, || Event::Close(session));
        self.replica.close_session(now, session)
    }

    /// See [`Replica::propose`](crate::replica::Replica::propose).
    pub fn propose(&mut self, now: Instant, request: Option<SessionRequest>, command: S::Command) -> Ticket {
        self.propose_encoded(now, request, encode_command::<S>(&command), true)
    }

    pub(super) fn propose_encoded(
        &mut self,
        now: Instant,
        request: Option<SessionRequest>,
        body: Result<Vec<u8>, Refused>,
        may_wait: bool,
    ) -> Ticket {
        self.note(now, || Event::Propose {
            request,
            body: body.as_deref().ok().map(Bytes::copy_from_slice),
            may_wait,
        });
        self.replica.propose_encoded(now, request, body, may_wait)
    }

    /// See [`Replica::abandon`](crate::replica::Replica::abandon).
    pub fn abandon(&mut self, ticket: Ticket) {
        self.note(self.replica.reading, || Event::Abandon(ticket));
        self.replica.abandon(ticket);
    }

    /// See [`Replica::query`](crate::replica::Replica::query).
    pub fn query(&mut self, now: Instant, query: S::Query) -> Ticket {
        self.note(now, || Event::Query);
        self.replica.query(now, query)
    }

    /// See [`Replica::change_membership`](crate::replica::Replica::change_membership).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn change_membership(&mut self, now: Instant, target: Target) -> Result<ChangeId, Refused> {
        self.note(now, || Event::ChangeMembership(Cow::Borrowed(&target)));
        self.replica.change_membership(now, target)
    }

    /// See [`Replica::cancel_change`](crate::replica::Replica::cancel_change).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn cancel_change(&mut self, now: Instant, id: ChangeId) -> Result<(), Refused> {
        self.note(now, || Event::CancelChange(id));
        self.replica.cancel_change(now, id)
    }

    /// See [`Replica::transfer_leadership`](crate::replica::Replica::transfer_leadership).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn transfer_leadership(&mut self, now: Instant, to: Option<NodeId>) -> Result<(), Refused> {
        self.note(now, || Event::Transfer(to));
        self.replica.transfer_leadership(now, to)
    }

    /// See [`Replica::step_down`](crate::replica::Replica::step_down).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn step_down(&mut self, now: Instant) -> Result<(), Refused> {
        self.note(now, || Event::StepDown);
        self.replica.step_down(now)
    }

    /// See [`Replica::change_feature_level`](crate::replica::Replica::change_feature_level).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn change_feature_level(&mut self, now: Instant, level: FeatureLevel) -> Result<ChangeId, Refused> {
        self.note(now, || Event::ChangeFeatureLevel(level));
        self.replica.change_feature_level(now, level)
    }

    /// See [`Replica::handle_leader_gone`](crate::replica::Replica::handle_leader_gone).
    pub fn handle_leader_gone(&mut self, now: Instant, leader: Member) {
        self.note(now, || Event::LeaderGone(leader));
        self.replica.handle_leader_gone(now, leader);
    }

    /// See [`Replica::wake`](crate::replica::Replica::wake).
    pub fn wake(&mut self, now: Instant) {
        self.note(now, || Event::Wake);
        self.replica.wake(now);
    }

    /// See [`Replica::reconfigure`](crate::replica::Replica::reconfigure).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn reconfigure(&mut self, now: Instant, config: Config) -> Result<(), ConfigError> {
        self.note(now, || Event::Reconfigure(Cow::Borrowed(&config)));
        self.replica.reconfigure(now, config)
    }

    /// See [`Replica::take_snapshot`](crate::replica::Replica::take_snapshot).
    pub fn take_snapshot(&mut self) {
        self.note(self.replica.reading, || Event::TakeSnapshot);
        self.replica.take_snapshot();
    }

    /// See [`Replica::repair`](crate::replica::Replica::repair).
    pub fn repair(&mut self, damaged: &DamagedFile) {
        self.note(self.replica.reading, || Event::Repair(damaged.file));
        self.replica.repair(damaged);
    }

    /// See [`Replica::request_snapshot`](crate::replica::Replica::request_snapshot).
    ///
    /// # Errors
    /// The same as for the replica's method.
    pub fn request_snapshot(&mut self, now: Instant) -> Result<(), Refused> {
        self.note(now, || Event::RequestSnapshot);
        self.replica.request_snapshot(now)
    }

    /// See [`Replica::handle_snapshot_written`](crate::replica::Replica::handle_snapshot_written).
    pub fn handle_snapshot_written(&mut self, now: Instant, written: &WrittenSnapshot) {
        self.note(now, || Event::SnapshotWritten(written.serial, Cow::Borrowed(written.meta())));
        self.replica.handle_snapshot_written(now, written);
    }

    /// See [`Replica::handle_snapshot_put_off`](crate::replica::Replica::handle_snapshot_put_off).
    pub fn handle_snapshot_put_off(&mut self) {
        self.note(self.replica.reading, || Event::SnapshotPutOff);
        self.replica.handle_snapshot_put_off();
    }

    /// See [`Replica::handle_snapshot_failed`](crate::replica::Replica::handle_snapshot_failed).
    pub fn handle_snapshot_failed(&mut self, now: Instant, what: &str) {
        self.note(now, || Event::SnapshotFailed(Cow::Borrowed(what)));
        self.replica.handle_snapshot_failed(now, what);
    }

    /// See [`Replica::handle_restored`](crate::replica::Replica::handle_restored).
    pub fn handle_restored(
        &mut self,
        now: Instant,
        job: &RestoreJob,
        result: Result<RestoredState<S>, SourceError>,
    ) {
        if let (Some(recording), Ok(restored)) = (&mut self.recording, &result) {
            recording.hand_over();
            let (sessions, image) = (restored.sessions.clone(), restored.state.freeze());
            recording.hand_out(Content::Restored(Box::new(State { sessions, image, write: S::write })));
        }
        let what = result.as_ref().err().map(|error| Cow::Borrowed(error.what.as_str()));
        self.note(now, || Event::Restored(job.last, what));
        self.replica.handle_restored(now, job, result);
    }

    /// See [`Replica::handle_loaded`](crate::replica::Replica::handle_loaded).
    pub fn handle_loaded(&mut self, now: Instant, outcome: LoadOutcome) {
        self.note(now, || Event::Loaded(Cow::Borrowed(&outcome.request), Cow::Borrowed(&outcome.loaded)));
        self.replica.handle_loaded(now, outcome);
    }
}

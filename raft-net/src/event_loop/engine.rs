//! The part of the event loop that never waits: events go in, replies and datagrams come out.

mod amendments;
mod applying;
mod members;
mod publishing;
mod room;

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use raft_core::message::{Envelope, Message};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{OutcomeOf, ReplicaAction, StateMachine, Ticket};
use raft_core::wire::{Decoder, Encoder};
use raft_core::{
    ChangeId, FeatureLevel, Index, Instant, Limit, Member, Refused, RoleChange, RoleName, Span, Violation,
};
use tokio::sync::watch;

use self::amendments::Amendments;
use self::members::{ASIDE, Asker, Attempt, Change};
use self::publishing::end_office;
use super::advising::Advising;
use super::peers::Peers;
use super::receiving::Receiving;
use super::request::{Request, Waiter, outcome_name};
use super::room::Room;
use super::sending::Sending;
use super::violations::{Telling, Violations, kind_of};
use super::votes::Votes;
use super::watchdog::Watchdog;
use crate::clock::{Clock, micros};
use crate::config::DiskConfig;
use crate::contact::Contact;
use crate::counters::Counters;
use crate::disk::{Answer, BatchReport, Disk, JobDone, Jobs};
use crate::error::{ChangeError, ProposeError, StopReason};
use crate::recording::Recording;
use crate::secure::{Computed, Job, Secure, Transmit, WentBack};
use crate::status::{DiskFigures, LogLine, NetworkFigures, NodeStatus, Proven, SafetyProof};
use crate::udp::SendReport;

/// The shortest time between two publications of the status. A change of role, term or leader is published at once.
const PUBLISH_EVERY: Span = Span(10_000);

/// After this idle time, the journal writes a record that marks its last batch as durable.
const SEAL_AFTER: Span = Span(1_000_000);

/// The most entries of the log in one answer.
const LOG_LINES_MAX: usize = 10_000;

/// The parts of an engine.
pub(super) struct Parts<S: StateMachine> {
    pub(super) replica: Recorder<S>,
    pub(super) secure: Secure,
    pub(super) peers: Peers,
    pub(super) known_level: FeatureLevel,
    pub(super) voters_timeout: Span,
    pub(super) clock: Clock,
    pub(super) encoder: Encoder,
    pub(super) decoder: Decoder,
    pub(super) counters: Counters,
    pub(super) watchdog: Watchdog,
    pub(super) disk_timeouts: DiskConfig,
    pub(super) room: Room,
    pub(super) contacts: watch::Sender<BTreeMap<Member, Contact>>,
}

/// Owns all state of a node.
pub(super) struct Engine<S: StateMachine> {
    replica: Recorder<S>,
    secure: Secure,
    peers: Peers,
    /// The highest feature level that this node knows.
    known_level: FeatureLevel,
    is_removed: bool,
    clock: Clock,
    encoder: Encoder,
    decoder: Decoder,
    counters: Counters,
    watchdog: Watchdog,
    disk_timeouts: DiskConfig,
    room: Room,
    /// The replica was told that the disk is low.
    refuses: bool,
    /// What the peers say of themselves, and when this node tells them next.
    contacts: watch::Sender<BTreeMap<Member, Contact>>,
    introduce_at: Instant,
    waiters: BTreeMap<Ticket, Waiter<S>>,
    changes: BTreeMap<ChangeId, Change>,
    attempts: Vec<Attempt>,
    amendments: Amendments,
    /// How long an attempt waits for the voters.
    voters_timeout: Span,
    /// When the last batch ended, if no record marks it as durable yet.
    seal_from: Option<Instant>,
    votes: Votes,
    elections: u64,
    leader: Option<Member>,
    disk: DiskFigures,
    durable: Index,
    network: NetworkFigures,
    receiving: Receiving,
    sending: Sending,
    /// Messages that were dropped after their session accepted them, by reason.
    dropped: BTreeMap<&'static str, u64>,
    violations: Violations,
    advising: Advising,
    status: watch::Sender<NodeStatus>,
    published: Instant,
    is_published: bool,
    stopped: Option<StopReason>,
}

impl<S: StateMachine> Engine<S> {
    pub(super) fn new(parts: Parts<S>) -> (Engine<S>, watch::Receiver<NodeStatus>) {
        let Parts {
            replica,
            secure,
            peers,
            known_level,
            voters_timeout,
            clock,
            encoder,
            decoder,
            counters,
            watchdog,
            disk_timeouts,
            room,
            contacts,
        } = parts;
        let raft = replica.status();
        let identity = replica.raft().identity();
        let durable = raft.durable;
        let configuration = Arc::new(replica.raft().configuration().clone());
        let (status, receiver) = watch::channel(NodeStatus {
            raft,
            configuration,
            cluster: identity.cluster,
            epoch: identity.epoch,
            boot: replica.raft().boot(),
            votes_for: Vec::new(),
            votes_against: Vec::new(),
            elections: 0,
            disk: DiskFigures::default(),
            network: NetworkFigures::default(),
            safety_broken: Vec::new(),
            is_removed: false,
            stopped: None,
        });
        let engine = Engine {
            replica,
            secure,
            peers,
            known_level,
            is_removed: false,
            clock,
            encoder,
            decoder,
            counters,
            watchdog,
            disk_timeouts,
            room,
            refuses: false,
            contacts,
            introduce_at: Instant(0),
            waiters: BTreeMap::new(),
            changes: BTreeMap::new(),
            attempts: Vec::new(),
            amendments: Amendments::default(),
            voters_timeout,
            seal_from: None,
            votes: Votes::default(),
            elections: 0,
            leader: None,
            disk: DiskFigures::default(),
            durable,
            network: NetworkFigures::default(),
            receiving: Receiving::default(),
            sending: Sending::default(),
            dropped: BTreeMap::new(),
            violations: Violations::default(),
            advising: Advising::default(),
            status,
            published: Instant(0),
            is_published: false,
            stopped: None,
        };
        (engine, receiver)
    }

    /// Handles a datagram from any source. If it fails a check, it is only counted.
    pub(super) fn handle_datagram(&mut self, from: SocketAddr, datagram: &[u8]) {
        let now = self.clock.now();
        self.network.datagrams_in += 1;
        self.receiving.note_success();
        // The sessions count their dropped datagrams by reason.
        let Ok(Some(received)) = self.secure.handle_datagram(now, from, datagram) else { return };
        if let [ASIDE, text @ ..] = received.payload {
            let (from, text) = (received.from, text.to_vec());
            return self.handle_aside(from, &text);
        }
        match self.decoder.handle_datagram(now, received.payload) {
            Ok(Some(envelope)) if (envelope.from, envelope.from_boot) == (received.from, received.boot) => {
                self.handle_message(now, envelope)
            }
            Ok(Some(_)) => self.drop_message("wrong_sender"),
            Ok(None) => {}
            Err(_) => self.drop_message("wire"),
        }
    }

    /// The next step of a handshake to compute.
    pub(super) fn poll_handshake(&mut self) -> Option<Job> {
        self.secure.poll_job()
    }

    /// Handles the end of such a step.
    pub(super) fn handle_handshake(&mut self, computed: Computed, took: Span) {
        let now = self.clock.now();
        self.secure.handle_computed(now, computed, took);
        self.look_for_old_disks(now);
    }

    /// Notes that reading from the socket failed. The event loop tries again. Only the first failure of a series is logged.
    pub(super) fn note_receive_failed(&mut self, error: &io::Error) {
        self.is_published = false;
        if self.receiving.note_failure(self.clock.now()) {
            let count = self.receiving.errors();
            tracing::warn!(%error, count, "receiving datagrams fails; it is tried on, and counted: see raft_receive_errors_total");
        }
        self.network.receive_errors = self.receiving.errors();
    }

    fn handle_message(&mut self, now: Instant, envelope: Envelope) {
        self.network.messages_in += 1;
        self.is_published = false;
        self.room.note_heard(now, envelope.from);
        if !self.has_room_for(&envelope.message) {
            return self.drop_message("no_room");
        }
        if let Message::VoteAnswer(answer) = &envelope.message {
            self.votes.note(answer.term, answer.decision.is_granted(), envelope.from);
        }
        let (from, is_answer) = (envelope.from, matches!(envelope.message, Message::HeartbeatAnswer(_)));
        if let Err(violation) = self.replica.handle_message(now, envelope) {
            self.note_violation(now, from, &violation);
            self.drop_message("violation");
        }
        self.repeat_changes(now, is_answer);
    }

    /// Finds peers whose data directory is an old copy. They get no session, so the core never sees their messages.
    fn look_for_old_disks(&mut self, now: Instant) {
        if let Some(WentBack { member, known, seen }) = self.secure.poll_went_back() {
            self.is_published = false;
            self.note_violation(now, member, &Violation::BootWentBack { member, known, seen });
        }
    }

    fn note_violation(&mut self, now: Instant, from: Member, violation: &Violation) {
        match self.violations.note(now, from, violation) {
            Telling::Quiet => tracing::debug!(%violation, "a message was dropped"),
            Telling::Stuck { left_out } => tracing::warn!(
                %violation,
                left_out,
                "this node can't catch up with its leader; give it the snapshot_bytes_max of the other members"
            ),
            Telling::Loud { left_out } => tracing::error!(
                kind = kind_of(violation),
                what = %Proven(violation),
                from = from.id.0,
                left_out,
                "proof that the cluster's safety is broken: {}",
                SafetyProof::CURE
            ),
        }
    }

    fn drop_message(&mut self, reason: &'static str) {
        *self.dropped.entry(reason).or_default() += 1;
    }

    /// Handles a request of a handle.
    pub(super) fn handle_request(&mut self, request: Request<S>) {
        self.is_published = false;
        let now = self.clock.now();
        match request {
            Request::Propose { reply, .. } if self.refuses && !self.takes(0) => {
                drop(reply.send(Err(ProposeError::Refused(Refused::Busy(Limit::DiskReserve)))));
            }
            Request::Propose { request, command, reply } => {
                let ticket = self.replica.propose(now, request, command);
                self.waiters.insert(ticket, Waiter::Propose(reply));
            }
            Request::Open { reply } => {
                let ticket = self.replica.open_session(now);
                self.waiters.insert(ticket, Waiter::Open(reply));
            }
            Request::Close { session, reply } => {
                let ticket = self.replica.close_session(now, session);
                self.waiters.insert(ticket, Waiter::Close(reply));
            }
            Request::Query { query, reply } => {
                let ticket = self.replica.query(now, query);
                self.waiters.insert(ticket, Waiter::Query(reply));
            }
            Request::ChangeMembership { edit, reply } => {
                self.begin_change(now, edit(self.replica.raft().configuration()), Asker::Handle(reply));
            }
            Request::Amend { call, amendment, tell } => self.ask_leader(call, amendment, tell),
            Request::ChangeFeatureLevel { level, reply } => self.begin_level_change(now, level, reply),
            Request::FeatureLevels { reply } => drop(reply.send(self.feature_levels())),
            Request::Advice { reply } => drop(reply.send(self.replica.advice())),
            Request::CancelChange { newcomer, reply } => drop(reply.send(self.cancel_change(now, newcomer))),
            Request::Transfer { to, reply } => {
                let begun = self.replica.transfer_leadership(now, to);
                drop(reply.send(begun.map_err(ChangeError::Refused)));
            }
            Request::Record { reply } => {
                let identity = self.replica.raft().identity();
                let level = self.replica.raft().feature_level();
                drop(reply.send(self.peers.record(identity, level)));
            }
            Request::Ignore { id } => self.peers.ignore(id),
            Request::SetAddress { id, address } => self.peers.set_address(id, address),
            Request::Publish { reply } => {
                self.publish(now);
                let _ = reply.send(());
            }
            Request::Connections { reply } => drop(reply.send(self.secure.connections())),
            Request::Dropped { reply } => drop(reply.send(self.all_dropped())),
            Request::Log { from, limit, reply } => {
                let entries = self.replica.raft().entries(from.max(Index(1)));
                drop(reply.send(entries.take(limit.min(LOG_LINES_MAX)).map(LogLine::of).collect()));
            }
            // The event loop handles these.
            Request::Stale(_) | Request::Shutdown => {}
        }
    }

    fn all_dropped(&self) -> Vec<(&'static str, u64)> {
        let own = self.dropped.iter().map(|(reason, count)| (*reason, *count));
        self.secure.dropped().chain(own).collect()
    }

    /// Handles the end of a batch. After a failure this node sends nothing, not even messages that were ready.
    pub(super) fn handle_disk(&mut self, answer: Answer) {
        self.is_published = false;
        let now = self.clock.now();
        match answer {
            Answer::Done(report) => {
                self.seal_from = Some(now);
                self.note_batch(&report);
                self.replica.handle_batch_done(now);
            }
            Answer::Failed(what) => self.handle_disk_failed(now, what),
        }
    }

    fn handle_disk_failed(&mut self, now: Instant, what: String) {
        tracing::error!(what, "the disk failed; this node is silent from here on");
        self.replica.handle_disk_failed(now);
        self.stopped.get_or_insert(StopReason::DiskFailed(what));
    }

    /// Handles the end of a job of the snapshot and read threads.
    pub(super) fn handle_job(&mut self, done: JobDone) {
        self.is_published = false;
        let now = self.clock.now();
        match done {
            JobDone::Written(written) => {
                let meta = written.meta();
                tracing::info!(last = %meta.last, bytes = meta.length, "a snapshot is durable");
                self.room.note_snapshot_ended(now, false);
                self.disk.snapshots += 1;
                self.disk.snapshot_bytes_last = meta.length;
                self.replica.handle_snapshot_written(now, &written);
            }
            JobDone::PutOff(bytes) => self.put_snapshot_off(now, bytes),
            JobDone::DiskFailed(what) => self.handle_disk_failed(now, what),
            JobDone::Received => self.replica.handle_receive_done(now),
            JobDone::NoRoom(what, performed) => {
                tracing::error!(%what, "no room for a snapshot that comes in; free some, it will be sent again");
                self.replica.handle_no_room(now, performed);
            }
            JobDone::Unwritable(what) => self.replica.handle_snapshot_failed(now, &what),
            JobDone::Loaded(outcome) => self.replica.handle_loaded(now, outcome),
            JobDone::Died => {
                self.stopped.get_or_insert(StopReason::Broken);
            }
        }
    }

    fn note_batch(&mut self, report: &BatchReport) {
        let disk = &mut self.disk;
        disk.batches += 1;
        disk.syncs += report.syncs;
        disk.bytes += report.bytes;
        disk.batch_us_last = micros(report.elapsed);
        disk.batch_us_max = disk.batch_us_max.max(disk.batch_us_last);
        disk.sync_us_last = micros(report.sync_last);
        disk.sync_us_max = disk.sync_us_max.max(micros(report.sync_max));
        self.counters.batch(report);
    }

    /// Runs all timers that are due.
    pub(super) fn handle_time(&mut self) {
        let now = self.clock.now();
        self.repeat_changes(now, false);
        if self.replica.next_tick().is_some_and(|due| due <= now) {
            self.replica.tick(now);
        }
        if self.secure.next_tick().is_some_and(|due| due <= now) {
            self.secure.tick(now);
        }
        if self.seal_from.is_some_and(|from| from.plus(SEAL_AFTER) <= now) {
            self.seal();
        }
        // If the journal hangs, a leader has stepped down long before this.
        if self.watchdog.look(now) {
            self.replica.handle_disk_failed(now);
            self.stopped.get_or_insert(StopReason::DiskStalled(self.disk_timeouts.stop_after));
        }
        self.look_for_room(now);
        self.introduce(now);
        if let Some(advice) = self.advising.poll_news(now, || self.replica.advice()) {
            tracing::warn!(setting = advice.setting(), "advice: {advice}");
        }
    }

    /// Makes the journal write a record that marks its last batch as durable.
    pub(super) fn seal(&mut self) {
        self.seal_from = None;
        self.replica.seal();
    }

    /// Performs all actions of the replica.
    pub(super) fn drain(&mut self, disk: &Disk, jobs: &Jobs<S>) {
        self.follow_members();
        while let Some(action) = self.replica.poll_action() {
            match action {
                ReplicaAction::Send(envelope) => self.send(&envelope),
                ReplicaAction::Disk(batch) => disk.perform(batch),
                ReplicaAction::TakeSnapshot(job) => {
                    tracing::info!(last = %job.last(), "writes a snapshot");
                    self.room.note_snapshot_begun(self.clock.now());
                    jobs.write(job);
                }
                ReplicaAction::Receive(job) => jobs.receive(job),
                ReplicaAction::RestoreSnapshot(_) => {
                    unreachable!("the applier of a detached replica restores")
                }
                ReplicaAction::Load(job) => jobs.load(job),
                ReplicaAction::Reply(ticket, outcome) => self.reply(ticket, outcome),
                ReplicaAction::ChangeEnded(id, outcome) => self.end_change(id, outcome),
                ReplicaAction::RoleChanged(change) => self.note_role(change),
            }
        }
        if self.stopped.is_none() {
            self.stopped = self.replica.stopped().cloned().map(StopReason::Replica);
        }
        let now = self.clock.now();
        if !self.is_published && (self.published.plus(PUBLISH_EVERY) <= now) {
            self.publish(now);
        }
    }

    /// Begins the next file of the recording if the present one is full. All actions were polled.
    pub(super) fn follow(&mut self, recording: &Recording) {
        recording.follow(&mut self.replica);
    }

    /// Ends the recording, so that its thread can end, too.
    pub(super) fn end_recording(&mut self) {
        self.replica.end();
    }

    fn send(&mut self, envelope: &Envelope) {
        let (now, to) = (self.clock.now(), envelope.to);
        let secure = &mut self.secure;
        let mut refused = None;
        let sent = self.encoder.encode(envelope, &mut |payload| {
            refused = secure.seal(now, to, payload).err().or(refused);
        });
        match (sent, refused) {
            (Ok(()), None) => self.network.messages_out += 1,
            (Ok(()), Some(error)) => tracing::debug!(%error, "a message can't be sent"),
            (Err(error), _) => tracing::error!(%error, %to, "a message can't be sent"),
        }
    }

    fn reply(&mut self, ticket: Ticket, outcome: OutcomeOf<S>) {
        self.counters.outcome(outcome_name(&outcome));
        if let Some(waiter) = self.waiters.remove(&ticket) {
            waiter.answer(outcome);
        }
    }

    fn note_role(&mut self, change: RoleChange) {
        let RoleChange { role, term, leader } = change;
        if leader.is_some() && leader != self.leader {
            self.elections += 1;
        }
        self.leader = leader.or(self.leader);
        match role {
            RoleName::Leader => tracing::info!(term = term.0, "became leader"),
            RoleName::Follower => match leader {
                Some(leader) => tracing::info!(term = term.0, leader = leader.id.0, "became follower"),
                None => tracing::info!(term = term.0, "became follower, leader unknown"),
            },
            RoleName::PreCandidate => tracing::info!(term = term.0, "became pre-candidate"),
            RoleName::Candidate => tracing::info!(term = term.0, "became candidate"),
        }
        self.publish(self.clock.now());
    }

    /// The next datagram to send. None once the node has stopped.
    pub(super) fn poll_transmit(&mut self) -> Option<Transmit> {
        if self.stopped.is_some() { None } else { self.secure.poll_transmit() }
    }

    pub(super) fn note_sent(&mut self, report: &SendReport) {
        self.sending.note(self.clock.now(), report);
        self.network.datagrams_out += report.sent as u64;
        self.network.datagrams_unsent += (report.would_block + report.too_large + report.failed) as u64;
    }

    /// The next time at which a timer is due.
    pub(super) fn next_wake(&self) -> tokio::time::Instant {
        let publish = (!self.is_published).then(|| self.published.plus(PUBLISH_EVERY));
        let seal = self.seal_from.map(|from| from.plus(SEAL_AFTER));
        let look = Some(self.watchdog.next_look());
        let (replica, sessions) = (self.replica.next_tick(), self.secure.next_tick());
        let all = [replica, sessions, self.peers.next_tick(self.replica.raft()), look, publish, seal];
        let attempts = self.attempts.iter().map(|attempt| attempt.until);
        self.clock.when(all.into_iter().flatten().chain(attempts).min().unwrap_or(Instant(u64::MAX)))
    }

    /// Why the node stops. None while it runs.
    pub(super) fn reason(&self) -> Option<StopReason> {
        self.stopped.clone()
    }

    /// Whether no write is queued or under way.
    pub(super) fn is_settled(&self) -> bool {
        self.replica.is_disk_idle()
    }

    /// Drops the channels of all open requests. A caller that waits for a command gets an unknown outcome. The status shows no
    /// office from now on, although the disk may take long to close.
    pub(super) fn fail_waiters(&mut self) {
        self.status.send_modify(end_office);
        self.waiters.clear();
        self.changes.clear();
        self.attempts.clear();
    }

    /// How long to wait for the disk threads to end.
    pub(super) fn close_timeout(&self, reason: &StopReason) -> Duration {
        match reason {
            // The node has waited long enough for the thread that hangs. The others may need a moment.
            StopReason::DiskStalled(_) => self.disk_timeouts.warn_after,
            StopReason::Shutdown
            | StopReason::DiskFailed(_)
            | StopReason::Replica(_)
            | StopReason::Broken => self.disk_timeouts.stop_after,
        }
    }

    /// Publishes the last status.
    pub(super) fn stop(&mut self, reason: StopReason) {
        self.stopped = Some(reason);
        self.publish(self.clock.now());
    }
}

//! The part of the event loop that never waits: events go in, replies and payloads come out.

mod amendments;
mod applying;
mod members;
mod messages;
mod proposing;
mod publishing;
mod room;
mod scrubbing;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::erased::Erased;
use raft_core::replica::recording::Recorder;
use raft_core::replica::{OutcomeOf, ReplicaAction, Scrubber, Ticket};
use raft_core::wire::{Decoder, Encoder};
use raft_core::{ChangeId, FeatureLevel, Index, Instant, Member, RoleChange, RoleName, Span};
use tokio::sync::watch;

use self::amendments::Amendments;
use self::members::{Asker, Attempt, Change};
use self::publishing::end_office;
use super::advising::Advising;
use super::network::Network;
use super::peers::Peers;
use super::receiving::Receiving;
use super::request::{Request, Waiter, outcome_name};
use super::room::Room;
use super::violations::Violations;
use super::votes::Votes;
use super::watchdog::Watchdog;
use crate::clock::{Clock, micros};
use crate::config::DiskConfig;
use crate::contact::Contact;
use crate::counters::Counters;
use crate::disk::{Answer, BatchReport, Disk, JobDone, Jobs};
use crate::error::{ChangeError, StopReason};
use crate::recording::Recording;
use crate::status::{DiskFigures, LogLine, NetworkFigures, NodeStatus, ScrubFigures};

/// The shortest time between two publications of the status. A change of role, term, leader or members is published at once.
const PUBLISH_EVERY: Span = Span(10_000);

/// After this idle time, the journal writes a record that marks its last batch as durable.
const SEAL_AFTER: Span = Span(1_000_000);

/// The most entries of the log in one answer.
const LOG_LINES_MAX: usize = 10_000;

/// The parts of an engine.
pub(super) struct Parts {
    pub(super) replica: Recorder<Erased>,
    pub(super) network: Network,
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
pub(super) struct Engine {
    replica: Recorder<Erased>,
    network: Network,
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
    waiters: BTreeMap<Ticket, Waiter>,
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
    /// The figures that the transport does not count.
    traffic: NetworkFigures,
    receiving: Receiving,
    /// Messages that were dropped after the transport accepted them, by reason.
    dropped: BTreeMap<&'static str, u64>,
    violations: Violations,
    advising: Advising,
    scrubber: Scrubber,
    scrubbed: ScrubFigures,
    status: watch::Sender<NodeStatus>,
    published: Instant,
    is_published: bool,
    stopped: Option<StopReason>,
    /// The threads have ended. Only then does the status show a stop, since callers may open directory and store again at once.
    is_closed: bool,
}

impl Engine {
    pub(super) fn new(parts: Parts) -> (Engine, watch::Receiver<NodeStatus>) {
        let Parts {
            replica,
            network,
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
            network,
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
            traffic: NetworkFigures::default(),
            receiving: Receiving::default(),
            dropped: BTreeMap::new(),
            violations: Violations::default(),
            advising: Advising::default(),
            scrubber: Scrubber::new(clock.now()),
            scrubbed: ScrubFigures::default(),
            status,
            published: Instant(0),
            is_published: false,
            is_closed: false,
            stopped: None,
        };
        (engine, receiver)
    }

    /// Handles a request of a handle.
    pub(super) fn handle_request(&mut self, request: Request) {
        self.is_published = false;
        let now = self.clock.now();
        match request {
            Request::Propose(proposal) => self.propose(now, proposal),
            Request::ProposeNext(sequence, proposal) => self.propose_next(now, &sequence, proposal),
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
            Request::ExpectLoss { percent, reply } => _ = reply.send(self.encoder.expect_loss(percent)),
            Request::Scrub { bytes_per_second, pause } => {
                self.scrubber.set_pace(now, bytes_per_second, pause)
            }
            Request::Scrubbed { reply } => _ = reply.send(self.scrub_figures()),
            Request::Publish { reply } => {
                self.publish(now);
                let _ = reply.send(());
            }
            Request::Connections { reply } => drop(reply.send(self.network.connections())),
            Request::Dropped { reply } => drop(reply.send(self.figures().dropped)),
            Request::Log { from, limit, reply } => {
                let entries = self.replica.raft().entries(from.max(Index(1)));
                drop(reply.send(entries.take(limit.min(LOG_LINES_MAX)).map(LogLine::of).collect()));
            }
            // The event loop handles these.
            Request::Stale(_) | Request::Shutdown => {}
        }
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
            JobDone::Scrubbed(scrubbed) => self.end_scrub(now, scrubbed),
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
    pub(super) fn drain(&mut self, disk: &Disk, jobs: &Jobs) {
        if self.stopped.is_some() || self.replica.stopped().is_some() {
            // A transport may send a payload at once, and nothing is sent after a failure.
            self.network.close();
        }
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
        self.begin_scrub(now, jobs);
        if !self.is_published && (self.published.plus(PUBLISH_EVERY) <= now || self.has_other_members()) {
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

    fn reply(&mut self, ticket: Ticket, outcome: OutcomeOf<Erased>) {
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

    /// The next time at which a timer is due.
    pub(super) fn next_wake(&self) -> tokio::time::Instant {
        let publish = (!self.is_published).then(|| self.published.plus(PUBLISH_EVERY));
        let seal = self.seal_from.map(|from| from.plus(SEAL_AFTER));
        let look = Some(self.watchdog.next_look());
        let (peers, scrub) = (self.peers.next_tick(self.replica.raft()), self.scrubber.next_tick());
        let all = [self.replica.next_tick(), peers, look, publish, seal, scrub];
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
        (self.stopped, self.is_closed) = (Some(reason), true);
        self.publish(self.clock.now());
    }
}

//! The part of the event loop that never waits: events go in, replies and payloads come out.

mod applying;
mod messages;
mod notices;
mod publishing;
mod requests;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::erased::Erased;
use raft_core::replica::{ActionOf, Outcome, ReplicaAction, Ticket};
use raft_core::{FeatureLevel, Index, Instant, Member, RoleChange, RoleName, Span, Term};
use raft_node::{Action, Call, Node, Readings, Served, Space, Unanswered, outcome_name};
use tokio::sync::{OwnedSemaphorePermit, watch};

use self::publishing::end_office;
use super::advising::Advising;
use super::applying::{Stale, StaleAsker};
use super::network::Network;
use super::receiving::Receiving;
use super::request::{Caller, Waiter};
use super::violations::Violations;
use super::votes::Votes;
use crate::clock::{Clock, micros};
use crate::config::{DiskConfig, NodeConfig};
use crate::contact::{Contact, peers_of};
use crate::counters::Counters;
use crate::disk::scrubbing::ScrubReport;
use crate::disk::{Activity, Answer, BatchReport, Disk, JobDone, Jobs, room};
use crate::error::StopReason;
use crate::positions::Positions;
use crate::status::{DiskFigures, NetworkFigures, NodeStatus, ScrubFigures};

/// The shortest time between two publications of the status. A change of role, term, leader or members is published at once.
const PUBLISH_EVERY: Span = Span(10_000);

/// Gives the node its events, and performs its actions. It decides nothing.
pub(crate) struct Engine {
    pub(crate) node: Node,
    pub(crate) network: Network,
    /// The highest feature level that this node knows.
    pub(crate) known_level: FeatureLevel,
    clock: Clock,
    pub(super) counters: Counters,
    /// The threads that work on the data directory.
    threads: [Activity; 5],
    /// None without a reserve.
    space: Option<watch::Receiver<Space>>,
    disk_timeouts: DiskConfig,
    /// What the peers say of themselves.
    contacts: watch::Sender<BTreeMap<Member, Contact>>,
    waiters: BTreeMap<Ticket, Waiter>,
    callers: BTreeMap<Call, Caller>,
    /// Feeds may wait for ever, so they do not count as open requests.
    feeds: BTreeMap<Call, Caller>,
    /// Those of the calls of this round. A call keeps its permit only if it looks at the state at once.
    permits: BTreeMap<Call, OwnedSemaphorePermit>,
    votes: Votes,
    elections: u64,
    /// The last term whose end as the leader was logged.
    last_led: Term,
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
    pub(crate) scrubbed: ScrubFigures,
    /// The last round of scrubbing that has begun.
    scrub_round: Option<u64>,
    pub(super) status: watch::Sender<NodeStatus>,
    published: Instant,
    is_published: bool,
    stopped: Option<StopReason>,
    /// The threads have ended. Only then does the status show a stop, since callers may open directory and store again at once.
    is_closed: bool,
}

impl Engine {
    /// Fails if the thread that watches the free space can't be started.
    pub(super) fn new(
        node: Node,
        network: Network,
        config: &NodeConfig,
        clock: Clock,
        threads: [Activity; 5],
        contacts: watch::Sender<BTreeMap<Member, Contact>>,
        positions: &Positions,
    ) -> io::Result<Engine> {
        let has_reserve = config.disk.reserve_bytes > 0;
        let space = has_reserve.then(|| room::watch(config.directory.clone())).transpose()?;
        let replica = node.replica();
        let raft = replica.status();
        let identity = replica.raft().identity();
        let durable = raft.durable;
        positions.applied.store(replica.applied());
        let counters = Counters::new(identity.cluster, identity.member.id);
        if raft.abstaining {
            counters.damaged_at_start();
        }
        let configuration = Arc::new(replica.raft().configuration().clone());
        let status = watch::Sender::new(NodeStatus {
            raft,
            progress: replica.raft().progress(),
            waits_for: replica.raft().waits_for(),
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
        Ok(Engine {
            node,
            network,
            known_level: config.replica.raft.feature_level,
            clock,
            counters,
            threads,
            space,
            disk_timeouts: config.disk.clone(),
            contacts,
            waiters: BTreeMap::new(),
            callers: BTreeMap::new(),
            feeds: BTreeMap::new(),
            permits: BTreeMap::new(),
            votes: Votes::default(),
            elections: 0,
            last_led: Term(0),
            leader: None,
            disk: DiskFigures::default(),
            durable,
            traffic: NetworkFigures::default(),
            receiving: Receiving::default(),
            dropped: BTreeMap::new(),
            violations: Violations::default(),
            advising: Advising::default(),
            scrubbed: ScrubFigures::default(),
            scrub_round: None,
            status,
            published: Instant(0),
            is_published: false,
            is_closed: false,
            stopped: None,
        })
    }

    /// Handles the end of a batch. After a failure this node sends nothing, not even messages that were ready.
    pub(super) fn handle_disk(&mut self, answer: Answer) {
        self.is_published = false;
        let now = self.clock.now();
        match answer {
            Answer::Done(report) => {
                self.note_batch(&report);
                self.node.handle_batch_done(now);
            }
            Answer::Failed(what) => self.handle_disk_failed(now, what),
        }
    }

    fn handle_disk_failed(&mut self, now: Instant, what: String) {
        tracing::error!(what, "the disk failed; this node is silent from here on");
        self.node.replica_mut().handle_disk_failed(now);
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
                self.disk.snapshots += 1;
                self.node.handle_snapshot_written(now, &written);
            }
            JobDone::PutOff(bytes) => self.node.handle_snapshot_put_off(now, bytes),
            JobDone::DiskFailed(what) => self.handle_disk_failed(now, what),
            JobDone::Received => self.node.replica_mut().handle_receive_done(now),
            JobDone::NoRoom(what, performed) => {
                tracing::error!(%what, "not enough disk space to receive a snapshot; free some space, and the leader will send it again");
                self.node.replica_mut().handle_no_room(now, performed);
            }
            JobDone::Unwritable(what) => self.node.replica_mut().handle_snapshot_failed(now, &what),
            JobDone::Loaded(outcome) => self.node.replica_mut().handle_loaded(now, outcome),
            JobDone::Scrubbed(ScrubReport { scrubbed, is_inconclusive, free_bytes }) => {
                self.scrubbed.bytes += scrubbed.bytes();
                self.counters.scrubbed(self.scrubbed);
                self.node.handle_scrubbed(now, scrubbed, is_inconclusive, free_bytes);
            }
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
        let space = self.space.as_ref().map_or(Space::UNKNOWN, |space| *space.borrow());
        let readings = Readings { space, operations: &self.threads.each_ref().map(Activity::under_way) };
        let is_awaited = |call| self.callers.get(&call).or(self.feeds.get(&call)).is_some_and(Caller::waits);
        self.node.tick(now, readings, &is_awaited);
        if self.node.is_stalled() {
            self.stopped.get_or_insert(StopReason::DiskStalled(self.disk_timeouts.stop_after));
        }
        if let Some(advice) = self.advising.poll_news(now, || self.node.replica().advice()) {
            tracing::warn!(setting = advice.setting(), "advice: {advice}");
        }
    }

    /// Performs all actions of the node. Queries for the state as it is go to `stale`.
    pub(super) fn drain(&mut self, disk: &Disk, jobs: &Jobs, stale: &mut Vec<Stale>) {
        if self.stopped.is_some() || self.node.replica().stopped().is_some() {
            // A transport may send a payload at once, and nothing is sent after a failure.
            self.network.close();
        }
        let now = self.clock.now();
        while let Some(action) = self.node.poll_action(now) {
            match action {
                Action::Replica(action) => self.perform(now, action, disk, jobs),
                Action::Send(to, note) => self.send_note(to, &note),
                Action::SendToAll(note) => {
                    self.network.reachable().into_iter().for_each(|to| self.send_note(to, &note))
                }
                Action::SetPeers(table) => {
                    if let Err(error) = self.network.set_peers(&peers_of(&table)) {
                        tracing::error!(%error, "the members' keys can't be used; the peers stay as they were");
                    }
                }
                Action::Served(Served::Inspect(call, inspection)) => {
                    if let Some(Caller::Call(reply, _)) = self.callers.remove(&call) {
                        let _permit = self.permits.remove(&call);
                        stale.push(Stale { asker: StaleAsker::Call(inspection, reply), _permit });
                    }
                }
                Action::Served(Served::Load(call, plan)) => {
                    if let Some(Caller::Call(reply, _)) = self.feeds.remove(&call) {
                        jobs.feed(self.node.load_page(plan), reply);
                    }
                }
                Action::Served(end) => self.end_call(end),
                Action::Probe(peer) => self.network.probe(peer),
                Action::Scrub(job) => {
                    let round = self.node.scrubber().rounds();
                    if self.scrub_round.replace(round) != Some(round) {
                        disk.scrub_small_files();
                    }
                    jobs.scrub(job);
                }
                Action::ScrubStore(offset) => {
                    stale.push(Stale { asker: StaleAsker::Scrub(offset), _permit: None })
                }
                Action::Notice(notice) => self.take_notice(notice),
            }
        }
        self.permits.clear();
        if self.stopped.is_none() {
            self.stopped = self.node.replica().stopped().cloned().map(StopReason::Replica);
        }
        if !self.is_published && (self.published.plus(PUBLISH_EVERY) <= now || self.has_other_members()) {
            self.publish(now);
        }
    }

    fn perform(&mut self, now: Instant, action: ActionOf<Erased>, disk: &Disk, jobs: &Jobs) {
        match action {
            ReplicaAction::Send(envelope) => self.send(now, &envelope),
            ReplicaAction::Disk(batch) => disk.perform(batch),
            ReplicaAction::TakeSnapshot(job) => {
                tracing::info!(last = %job.last(), "writes a snapshot");
                jobs.write(job);
            }
            ReplicaAction::Receive(job) => jobs.receive(job),
            ReplicaAction::Load(job) => jobs.load(job),
            ReplicaAction::Reply(ticket, outcome) => {
                self.counters.outcome(outcome_name(&outcome));
                if let Some(waiter) = self.waiters.remove(&ticket) {
                    if let (Waiter::Propose(_, began), Outcome::Done(_)) = (&waiter, &outcome) {
                        self.counters.proposal(now.since(*began));
                    }
                    waiter.answer(outcome);
                }
            }
            ReplicaAction::RoleChanged(change) => self.note_role(change),
            ReplicaAction::RestoreSnapshot(_) | ReplicaAction::ChangeEnded(..) => {
                unreachable!("the applier restores, and the node ends the changes")
            }
        }
    }

    /// Answers the caller. After a change the status is published first, so that it shows the result.
    fn end_call(&mut self, end: Served) {
        let (Served::Ended(call, _) | Served::Changed(call, _)) = end else { return };
        match (end, self.callers.remove(&call).or_else(|| self.feeds.remove(&call))) {
            (Served::Ended(_, result), Some(Caller::Call(reply, began))) => {
                // A client's call counts once, however many tries it has taken.
                match &result {
                    Ok(raft_node::Answer::Response(_)) | Err(Unanswered::ResponseLost(_)) => {
                        self.counters.outcome("done")
                    }
                    Ok(raft_node::Answer::Answer(_)) => self.counters.outcome("answered"),
                    Err(Unanswered::Refused(_)) => self.counters.outcome("refused"),
                    Err(Unanswered::Unknown) => self.counters.outcome("unknown"),
                    Ok(_) | Err(_) => {}
                }
                if let Some(began) = began.filter(|_| result.is_ok()) {
                    self.counters.proposal(self.clock.now().since(began));
                } else if matches!(result, Ok(raft_node::Answer::Amended) | Err(Unanswered::Member(_))) {
                    self.publish(self.clock.now());
                }
                drop(reply.send(result));
            }
            (Served::Changed(_, result), Some(Caller::Change(reply))) => {
                self.publish(self.clock.now());
                drop(reply.send(result));
            }
            _ => {}
        }
    }

    fn note_role(&mut self, change: RoleChange) {
        let RoleChange { role, term, leader } = change;
        if leader.is_some() && leader != self.leader {
            self.elections += 1;
        }
        self.leader = leader.or(self.leader);
        let end = self.node.replica().raft().last_leadership_end();
        if let Some(end) = end.filter(|end| std::mem::replace(&mut self.last_led, end.term) < end.term) {
            let successor = end.successor.map(|member| member.id.0);
            tracing::info!(term = end.term.0, successor, "no longer leads, because {}", end.reason);
        }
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
        let publish = if self.is_published { Instant(u64::MAX) } else { self.published.plus(PUBLISH_EVERY) };
        self.clock.when(self.node.next_tick().min(publish))
    }

    /// How many requests wait for their outcomes.
    pub(super) fn open_requests(&self) -> usize {
        self.waiters.len() + self.callers.len()
    }

    /// Why the node stops. None while it runs.
    pub(super) fn reason(&self) -> Option<StopReason> {
        self.stopped.clone()
    }

    /// Says yes once after a shutdown was asked for: when nobody needs this node any more.
    pub(super) fn poll_left(&mut self) -> bool {
        self.node.poll_left(self.clock.now())
    }

    /// Drops the channels of all open requests. A caller that waits for a command gets an unknown outcome. The status shows no
    /// office from now on, although the disk may take long to close.
    pub(super) fn fail_waiters(&mut self) {
        self.status.send_modify(end_office);
        self.waiters.clear();
        self.feeds.clear();
        self.node.stop(self.clock.now()).into_iter().for_each(|end| self.end_call(end));
        self.callers.clear();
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

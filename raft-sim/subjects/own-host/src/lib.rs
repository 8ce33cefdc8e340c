//! The host of `raft-core/examples/replica.rs` as a subject, with a framing of its own, and with the mistakes that hosts make.
//!
//! Its framing has no congestion control. A host for a real network should use `wire::Links`, as that example does.

use std::collections::{BTreeMap, VecDeque};
use std::error::Error;

use raft_core::journal::{
    Directory, DiskOp, JournalConfig, OnDamage, Recovery, SnapshotWriteError, initialise,
};
use raft_core::message::{Envelope, Message};
use raft_core::replica::{ActionOf, Outcome, Replica, ReplicaAction, ReplicaConfig, Ticket};
use raft_core::{
    ClusterId, Configuration, Epoch, Identity, Incarnation, Instant, Member, NodeId, RoleName, Span, wire,
};
use raft_sim::Hunt;
use raft_sim::subject::{Capabilities, DiskFailed, Fact, Io, Reply, Request, Store, Subject};
use raft_sim::trace::Facts;
use raft_sim::trace::Role;

/// This file says that a directory is initialised.
const READY: &str = "ready";
/// Each datagram begins with this.
const FRAME: &[u8] = b"own1";

/// How a host treats the batches of its journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// It reports a batch after its last sync has returned, and stops after a failure.
    Careful,
    /// It takes the next batch at once, but writes them in order, and tells nobody anything until all are synced. That is safe too.
    Queues,
    /// A mistake: like `Queues`, but the batches go to a pool of threads, and overtake each other.
    BatchesOutOfOrder,
    /// A mistake: like `Queues`, but messages and replies leave at once.
    ReportsBeforeSync,
    /// A mistake: a batch that has failed is reported as done.
    GoesOnAfterFailure,
}

/// The hunt for hosts with this habit.
pub fn hunt(habit: Habit) -> Hunt<'static> {
    let capabilities = Capabilities::default().snapshots().transfers().messages(&[
        "PreVote",
        "RequestVote",
        "VoteAnswer",
        "Append",
        "AppendAcknowledgement",
        "Heartbeat",
        "SnapshotChunk",
    ]);
    Hunt::new(capabilities, move |io| Host::start(io, habit))
}

struct Host {
    replica: Replica<Store>,
    habit: Habit,
    /// By ticket: the id of the request.
    requests: BTreeMap<Ticket, u64>,
    /// The batches that wait for the disk, and how many it has.
    waiting: VecDeque<Vec<DiskOp>>,
    writing: usize,
    /// What waits until those are synced.
    held: Vec<ActionOf<Store>>,
}

fn member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(id * 1_000) }
}

impl Host {
    fn start(io: &mut Io<'_>, habit: Habit) -> Result<Host, Box<dyn Error>> {
        if io.disk().read(READY).is_none() {
            let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(io.id()) };
            io.perform(&initialise(
                identity,
                &Configuration::of_voters(io.founders().into_iter().map(member)),
            ))?;
            io.perform(&[DiskOp::Create { file: READY.into(), bytes: 0 }])?;
        }
        io.perform(&[DiskOp::SyncDirectory])?;
        let journal = JournalConfig { segment_bytes: 65_536, ..JournalConfig::default() };
        let recovery = Recovery::start(journal, io.disk(), OnDamage::Refuse)?;
        io.perform(recovery.ops())?;
        let (journal, disk) = recovery.finish();
        let (term, vote) = (disk.hard_state().term.0, disk.hard_state().vote.map(|member| member.id.0));
        io.report(Fact::Recovered { term, vote, last: disk.last().index.0 });

        let (mut config, timeout) = (ReplicaConfig::default(), io.election_timeout());
        config.raft.election_timeout = Span(timeout);
        config.raft.heartbeat_interval = Span(timeout / 5);
        config.raft.retransmit_after = Span(timeout / 2);
        config.forward_retry = Span(timeout / 2);
        let replica = Replica::new(config, journal, disk, Store::default(), Instant(io.now()), io.random())?;
        let (requests, waiting, held) = Default::default();
        let mut host = Host { replica, habit, requests, waiting, writing: 0, held };
        host.drain(io);
        Ok(host)
    }

    /// Does everything that the replica asks for. To be called after each event.
    fn drain(&mut self, io: &mut Io<'_>) {
        while let Some(action) = self.replica.poll_action() {
            let tells = matches!(action, ReplicaAction::Send(_) | ReplicaAction::Reply(..));
            if tells && self.writing > 0 && matches!(self.habit, Habit::Queues | Habit::BatchesOutOfOrder) {
                self.held.push(action);
            } else if self.perform(io, action).is_err() {
                io.exit();
            }
        }
        if self.replica.stopped().is_some() {
            io.exit();
        }
        if let Some(at) = self.replica.next_tick() {
            io.set_timer(at.0);
        }
    }

    fn perform(&mut self, io: &mut Io<'_>, action: ActionOf<Store>) -> Result<(), DiskFailed> {
        let now = Instant(io.now());
        match action {
            ReplicaAction::Send(envelope) => send(io, &envelope),
            ReplicaAction::Disk(batch) => {
                self.waiting.push_back(batch.ops);
                self.feed_disk(io);
                if !self.waits_for_syncs() {
                    self.replica.handle_batch_done(now);
                }
            }
            ReplicaAction::Receive(job) => {
                io.perform(&job.ops)?;
                self.replica.handle_receive_done(now);
            }
            ReplicaAction::TakeSnapshot(job) => match job.write(&mut |op| io.perform(&[op])) {
                Ok(written) => self.replica.handle_snapshot_written(now, &written),
                Err(SnapshotWriteError::Disk(failed)) => return Err(failed),
                Err(error) => self.replica.handle_snapshot_failed(now, &error.to_string()),
            },
            ReplicaAction::RestoreSnapshot(job) => {
                let restored =
                    job.read(&mut |file, offset, bytes| Directory::read(io.disk(), file, offset, bytes));
                self.replica.handle_restored(now, &job, restored);
            }
            ReplicaAction::Load(job) => {
                let loaded =
                    job.run(&mut |file, offset, bytes| Directory::read(io.disk(), file, offset, bytes));
                self.replica.handle_loaded(now, loaded);
            }
            ReplicaAction::Reply(ticket, outcome) => {
                let reply = match outcome {
                    Outcome::Done(bytes) | Outcome::Answer(bytes, _) => Reply::Done(bytes),
                    Outcome::Refused(_) | Outcome::Lost => Reply::Refused,
                    _ => Reply::Unknown,
                };
                io.reply(self.requests.remove(&ticket).expect("each ticket ends once"), reply);
            }
            ReplicaAction::ChangeEnded(..) => {}
            ReplicaAction::RoleChanged(change) => {
                let role = match change.role {
                    RoleName::Follower => Role::Follower,
                    RoleName::PreCandidate => Role::PreCandidate,
                    RoleName::Candidate => Role::Candidate,
                    RoleName::Leader => Role::Leader,
                };
                io.report(Fact::Role { role, term: change.term.0 });
            }
        }
        Ok(())
    }

    fn waits_for_syncs(&self) -> bool {
        matches!(self.habit, Habit::Careful | Habit::GoesOnAfterFailure)
    }

    fn feed_disk(&mut self, io: &mut Io<'_>) {
        if (self.writing == 0 || self.habit == Habit::BatchesOutOfOrder)
            && let Some(ops) = self.waiting.pop_front()
        {
            io.submit(ops);
            self.writing += 1;
        }
    }
}

/// Sends a message, and reports what it promises.
fn send(io: &mut Io<'_>, envelope: &Envelope) {
    let (to, message, term) = (envelope.to.id.0, &envelope.message, envelope.message.term().0);
    let mut about = Facts { name: message.name(), term: Some(term), ..Facts::default() };
    match message {
        Message::RequestVote(_) => io.report(Fact::Voted { term, candidate: io.id() }),
        Message::VoteAnswer(answer) if answer.decision.is_granted() => {
            about.yes = Some(true);
            io.report(Fact::Voted { term, candidate: to });
        }
        Message::Append(append) => {
            about.index = Some(append.previous.index.0);
            (about.index_term, about.commit) = (Some(append.previous.term.0), Some(append.commit.0));
            about.count = Some(append.entries.len() as u64);
        }
        Message::AppendAcknowledgement(answer) => {
            about.index = Some(answer.matched.0);
            io.report(Fact::Acknowledged { term, through: answer.matched.0 });
        }
        _ => {}
    }
    io.send(to, &[FRAME, &wire::to_bytes(envelope)].concat(), about);
}

impl Subject for Host {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        let Some(Ok(envelope)) = bytes.strip_prefix(FRAME).map(wire::from_bytes) else { return };
        // A violation is a peer's fault: the message is dropped, and the node goes on.
        let _ = self.replica.handle_message(Instant(io.now()), envelope);
        self.drain(io);
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.replica.tick(Instant(io.now()));
        self.drain(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        let now = Instant(io.now());
        match request {
            Request::Command { id, bytes } => {
                _ = self.requests.insert(self.replica.propose(now, None, bytes), id)
            }
            Request::Query { id, bytes } => _ = self.requests.insert(self.replica.query(now, bytes), id),
            Request::Transfer { to } => _ = self.replica.transfer_leadership(now, Some(NodeId(to))),
            Request::Snapshot => self.replica.take_snapshot(),
            _ => {}
        }
        self.drain(io);
    }

    fn handle_disk(&mut self, io: &mut Io<'_>, _job: u64, result: Result<(), DiskFailed>) {
        if result.is_err() && self.habit != Habit::GoesOnAfterFailure {
            io.exit();
        }
        self.writing -= 1;
        self.feed_disk(io);
        if self.waits_for_syncs() {
            self.replica.handle_batch_done(Instant(io.now()));
        } else if self.writing == 0 {
            std::mem::take(&mut self.held).into_iter().for_each(|action| _ = self.perform(io, action));
        }
        self.drain(io);
    }
}

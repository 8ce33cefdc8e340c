//! The one task that owns a node. It waits for events, handles all that have arrived, and then performs the actions that they
//! cause.
//!
//! ```text
//! wait for one event -> handle the others that are there -> drain the replica -> begin a work -> flush the transport -> (again)
//! ```
//!
//! All events of one round share one batch and few messages, since the core builds them when it is polled.
//!
//! Architecture Invariant: nothing here is generic over the state machine, so the loop is compiled once, in this crate.

mod advising;
mod applying;
mod engine;
mod gathering;
mod network;
mod receiving;
mod request;
mod violations;
mod votes;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use raft_core::journal::Translate;
use raft_core::journal::{Journal, RecoveryReport};
use raft_core::replica::erased::{AnyApplier, AnyMachine, Erased};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{DetachError, Replica, ReplicaConfig};
use raft_core::{Boot, Member, Restored};
use raft_node::{Inspection, Unanswered};
use tokio::sync::{mpsc, watch};

use crate::alarm::Alarm;
use crate::clock::Clock;
use crate::config::{NodeConfig, RecordConfig};
use crate::contact::{Contact, peers_of, read_key};
use crate::directory::{self, FoundingRecord, MemberRecord, Opened};
use crate::disk::{DataFiles, DataReader, Disk, Jobs};
use crate::error::{StartError, StopReason};
use crate::positions::Positions;
use crate::recording::Recording;
use crate::secure::{PrivateKey, SEAL_BYTES};
use crate::status::NodeStatus;
use crate::transport::inquiry::Responder;
use crate::transport::{Endpoint, Inbox, Opening};

use applying::{Applying, State};
pub(crate) use applying::{Stale, StaleAsker};
pub(crate) use engine::Engine;
use gathering::Gathering;
use network::Network;
pub(crate) use request::{Proposal, Request};

/// The most requests that are taken at once.
const EVENTS_MAX: usize = 256;

/// The pause after an error of the transport. A lasting error must not spin a core.
const PAUSE: Duration = Duration::from_millis(1);

/// Opens the endpoint of a node: [`Transport::open`](crate::transport::Transport::open).
pub(crate) type OpenTransport<'a> = Box<dyn FnOnce(Opening) -> Result<Box<dyn Endpoint>, StartError> + 'a>;

/// A node whose directory is recovered, and whose replica has started.
pub(crate) struct Recovered {
    config: NodeConfig,
    files: DataFiles,
    reader: DataReader,
    key: PrivateKey,
    founding: FoundingRecord,
    /// The digest of the program, if there is to be a recording.
    build: u64,
    clock: Clock,
    replica: Replica<Erased>,
    applier: AnyApplier,
    is_quick: bool,
}

/// Recovers the directory, and starts the replica.
pub(crate) async fn recover(
    config: NodeConfig,
    state: AnyMachine,
    translate: Option<Translate>,
) -> Result<Recovered, StartError> {
    config.validate().map_err(StartError::Config)?;
    let (config, opened, build) = open(config, translate).await?;
    let Opened { files, reader, journal, restored, report, key, founding } = opened;
    log_recovery(restored.identity().member, restored.boot(), &report);

    let (clock, is_quick) = (Clock::start(), state.is_quick());
    let settings = crate::build::identified(config.replica.clone());
    let (mut replica, applier) =
        detach(settings, (journal, restored), state, clock, config.directory.clone()).await?;
    replica.hash_elsewhere();
    Ok(Recovered { config, files, reader, key, founding, build, clock, replica, applier, is_quick })
}

/// Opens the transport and starts the task. The status channel closes when the task ends.
pub(crate) fn start(
    recovered: Recovered,
    transport: OpenTransport<'_>,
    requests: mpsc::Receiver<Request>,
    contacts: watch::Sender<BTreeMap<Member, Contact>>,
    positions: Arc<Positions>,
) -> Result<watch::Receiver<NodeStatus>, StartError> {
    let Recovered { config, files, reader, key, founding, build, clock, replica, applier, is_quick } =
        recovered;
    let (identity, boot) = (replica.raft().identity(), replica.raft().boot());
    let contact = raft_node::Contact {
        key: key.public().to_string(),
        address: config.addresses.get(&identity.member.id).copied().unwrap_or(config.listen),
        note: config.note.clone(),
    };
    let (limits, segment_bytes) = (config.disk.limits(), config.journal.segment_bytes);
    let settings = raft_node::Config {
        raft: config.replica.raft.clone(),
        wire: config.wire.clone(),
        payload_bytes_max: config.wire.datagram_bytes_max,
        seal_bytes: SEAL_BYTES,
        segment_bytes,
        limits,
        contact,
        read_key,
        founding: (founding.members.iter().map(MemberRecord::for_node).collect(), founding.epoch),
        addresses: config.addresses.clone(),
    };
    let (mut node, table) = raft_node::Node::new(settings, Recorder::new(replica), clock.now());
    if let Some(member) = node.unreachable() {
        return Err(StartError::NoAddress(member));
    }
    // A founder that has lost its log may have lost the keys of all members that came later.
    if let Some(misfit) = node.replica().misfit().filter(|_| table.is_empty()) {
        return Err(StartError::of_misfit(config.directory, misfit.clone()));
    }
    let responder = Responder::new(config.listen, config.replica.raft.election_timeout);
    let opening = Opening {
        member: identity.member,
        boot,
        cluster: identity.cluster,
        listen: config.listen,
        peers: peers_of(&table),
        message_bytes_max: config.wire.message_bytes_max,
        key,
        secrets: config.secrets.clone(),
        datagram_bytes_max: config.wire.datagram_bytes_max,
        socket_buffer_bytes: config.socket_buffer_bytes,
        responder: Arc::clone(&responder),
    };
    let network = Network::open(transport, opening)?;
    node.set_payload_bytes_max(network.payload_bytes_max());

    let no_thread = |error| StartError::System(format!("no thread for the disk: {error}"));
    let restoring = reader.for_another_thread("raft-apply");
    let jobs = Jobs::start(&files, reader, (limits.reserve_bytes, segment_bytes)).map_err(no_thread)?;
    let [snapshots, incoming, reads] = jobs.activities();
    let threads = [files.activity(), restoring.activity(), snapshots, incoming, reads];
    let disk = Disk::start(files, directory::mend_while_running).map_err(no_thread)?;
    let mut engine =
        Engine::new(node, network, &config, clock, threads, contacts, &positions).map_err(no_thread)?;
    let record = config.record.map(|record| (record, build));
    let recording = Recording::start(record, engine.node.replica_mut(), &applier, clock);
    let state = State::new(applier, positions, engine.counters.of_state());
    let status = engine.status.subscribe();
    responder.follow(status.clone());
    let span = tracing::info_span!("raft", node = identity.member.id.0);
    let applying = Applying::start(state, is_quick, restoring, span.clone())
        .map_err(|error| StartError::System(format!("no thread for the state machine: {error}")))?;
    let event_loop = EventLoop {
        engine,
        recording,
        requests,
        disk,
        jobs,
        applying,
        held: Vec::new(),
        inbox: Inbox::default(),
    };
    tokio::spawn(tracing::Instrument::instrument(event_loop.run(), span));
    Ok(status)
}

fn log_recovery(member: Member, boot: Boot, report: &RecoveryReport) {
    let RecoveryReport { torn, rewritten, hard_state_copies_damaged, copies_repaired, damaged_at, orphans } =
        report;
    tracing::info!(
        node = member.id.0,
        boot = boot.0,
        torn_batches_cut = torn,
        batches_rewritten = rewritten,
        copies_repaired = hard_state_copies_damaged + copies_repaired,
        orphans_removed = orphans,
        "recovered the data directory"
    );
    if let Some((file, offset)) = damaged_at {
        tracing::warn!(
            node = member.id.0,
            file,
            offset,
            "the log was damaged and is cut there; this node does not vote until its peers have repaired it"
        );
    }
}

/// Recovers the directory on a thread that may block. Returns the digest of the program, too, if there is to be a recording.
async fn open(
    config: NodeConfig,
    translate: Option<Translate>,
) -> Result<(NodeConfig, Opened, u64), StartError> {
    let task = tokio::task::spawn_blocking(move || {
        let opened = directory::open(&config, translate);
        let build = if config.record.is_some() { RecordConfig::build() } else { 0 };
        opened.map(|opened| (config, opened, build))
    });
    let opened = task.await.map_err(|error| StartError::System(format!("recovery died: {error}")))?;
    opened.map_err(StartError::Directory)
}

/// Starts the replica on a thread that may block: a state on disk is opened.
async fn detach(
    config: ReplicaConfig,
    (journal, restored): (Journal, Restored),
    state: AnyMachine,
    clock: Clock,
    directory: PathBuf,
) -> Result<(Replica<Erased>, AnyApplier), StartError> {
    let seed = getrandom::u64().map_err(|error| StartError::System(error.to_string()))?;
    let task =
        tokio::task::spawn_blocking(move || state.detach(config, journal, restored, clock.now(), seed));
    match task.await.map_err(|error| StartError::System(format!("the state machine died: {error}")))? {
        Ok((replica, applier)) => {
            if let Some(misfit) = replica.misfit() {
                tracing::warn!(%misfit, "the state on disk is replaced by a copy");
            }
            Ok((replica, applier))
        }
        Err(DetachError::Restore(error)) => Err(crate::DirectoryError::Restore { directory, error }.into()),
        Err(DetachError::Misfit(misfit)) => Err(StartError::of_misfit(directory, misfit)),
        Err(error) => Err(StartError::System(error.to_string())),
    }
}

struct EventLoop {
    engine: Engine,
    recording: Recording,
    requests: mpsc::Receiver<Request>,
    disk: Disk,
    jobs: Jobs,
    applying: Applying,
    /// Stale queries on their way to the state. They wait until a copy has replaced a state that does not fit its log.
    held: Vec<Stale>,
    /// Stored only to reuse its capacity.
    inbox: Inbox,
}

impl EventLoop {
    async fn run(mut self) {
        let reason = self.serve().await;
        let EventLoop { mut engine, recording, mut requests, disk, jobs, applying, held, .. } = self;
        drop(held);
        tracing::info!(%reason, "the node stops");
        refuse_all(&mut requests);
        engine.network.close();
        engine.fail_waiters();
        // A thread may hang in a system call for ever. It still holds the directory's lock then.
        let timeout = engine.close_timeout(&reason);
        let closed = tokio::time::timeout(timeout, async {
            disk.close().await;
            jobs.close().await;
        });
        if closed.await.is_err() {
            tracing::warn!("a thread of the disk hangs; the directory is in use until this process ends");
        }
        if tokio::time::timeout(timeout, applying.close(reason == StopReason::Shutdown)).await.is_err() {
            tracing::warn!("the state machine does not return; it is dropped when it does");
        }
        // The thread of the recording ends only after this.
        engine.node.replica_mut().end();
        if tokio::time::timeout(timeout, recording.close()).await.is_err() {
            tracing::warn!("the disk of the recording hangs; its last events may be missing");
        }
        engine.stop(reason);
    }

    /// Runs rounds until the node stops. Returns the reason.
    async fn serve(&mut self) -> StopReason {
        let (mut alarm, mut gathering) = (Alarm::new(), Gathering::default());
        let (mut shutting_down, mut has_left) = (false, false);
        loop {
            self.engine.drain(&self.disk, &self.jobs, &mut self.held);
            self.recording.follow(self.engine.node.replica_mut());
            if let Some(reason) = self.engine.reason() {
                return reason;
            }
            if self.held.iter().any(|stale| !self.must_wait(stale)) {
                std::mem::take(&mut self.held).into_iter().for_each(|stale| self.ask(stale));
                continue;
            }
            if shutting_down && self.engine.poll_left() {
                has_left = true;
                // The successor may need this node's last answer.
                self.engine.flush();
                self.engine.network.close();
                self.engine.node.seal();
                continue;
            }
            if has_left && self.engine.node.replica().is_disk_idle() {
                return StopReason::Shutdown;
            }
            // The state machine comes before the system calls of the transport, since a client waits for it.
            let turn = self.engine.poll_work(self.applying.is_quick());
            if let Some(report) = turn.and_then(|turn| self.applying.run(turn)) {
                self.engine.handle_report(report);
                continue;
            }
            self.engine.flush();
            self.applying.end_round();
            gathering.end_round(self.engine.open_requests());
            alarm.ring_by(self.engine.next_wake());

            tokio::select! {
                biased;
                answer = self.disk.answer() => match answer {
                    Some(answer) => self.engine.handle_disk(answer),
                    None => return StopReason::Broken,
                },
                report = self.applying.next() => self.engine.handle_report(report),
                done = self.jobs.next() => match done {
                    Some(done) => self.engine.handle_job(done),
                    None => return StopReason::Broken,
                },
                received = poll_fn(|context| self.engine.network.poll_receive(context, &mut self.inbox)) => {
                    if let Err(error) = received {
                        tracing::error!(%error, "the transport has failed");
                        return StopReason::Broken;
                    }
                    let has_failed = self.inbox.error.is_some();
                    self.engine.handle_inbox(&mut self.inbox);
                    if has_failed {
                        tokio::time::sleep(PAUSE).await;
                    }
                }
                request = self.requests.recv(), if !shutting_down => {
                    shutting_down = self.handle_request(request);
                }
                () = poll_fn(|context| alarm.poll(context)) => {}
            }
            // The other sources of events get their turn in the same round.
            shutting_down = self.take_waiting(shutting_down);
            let mut began = None;
            gathering.gather(self.engine.open_requests(), || {
                let began = began.get_or_insert_with(Instant::now);
                std::thread::yield_now();
                shutting_down = self.take_waiting(shutting_down);
                (self.engine.open_requests(), began.elapsed())
            });
            self.engine.handle_time();
            if has_left {
                self.engine.node.seal();
            }
        }
    }

    /// Handles requests and disk answers that have already arrived. Returns whether to shut down.
    fn take_waiting(&mut self, mut shutting_down: bool) -> bool {
        if let Some(answer) = self.disk.try_answer() {
            self.engine.handle_disk(answer);
        }
        while let Some(report) = self.applying.try_next() {
            self.engine.handle_report(report);
        }
        while let Some(done) = self.jobs.try_next() {
            self.engine.handle_job(done);
        }
        for _ in 0..EVENTS_MAX {
            if shutting_down {
                break;
            }
            match self.requests.try_recv() {
                Ok(request) => shutting_down = self.handle_request(Some(request)),
                Err(mpsc::error::TryRecvError::Empty) => break,
                Err(mpsc::error::TryRecvError::Disconnected) => shutting_down = self.handle_request(None),
            }
        }
        shutting_down
    }

    fn must_wait(&self, stale: &Stale) -> bool {
        let replica = self.engine.node.replica();
        let is_for_user = matches!(
            stale.asker,
            StaleAsker::Query(..) | StaleAsker::Call(Inspection::Read(..) | Inspection::Backup, _)
        );
        replica.is_damaged() || (is_for_user && replica.withholds_state())
    }

    fn ask(&mut self, stale: Stale) {
        if self.must_wait(&stale) {
            match stale.asker {
                StaleAsker::Call(Inspection::Backup, reply) => _ = reply.send(Err(Unanswered::NoState)),
                StaleAsker::Query(..)
                | StaleAsker::Call(..)
                | StaleAsker::Inspect(..)
                | StaleAsker::Scrub(_) => self.held.push(stale),
            }
        } else if let Some(report) = self.applying.ask(stale) {
            self.engine.handle_report(report);
        }
    }

    /// Returns whether to shut down: the request is a shutdown, or all handles are dropped.
    fn handle_request(&mut self, request: Option<Request>) -> bool {
        let request = request.unwrap_or(Request::Shutdown { hands_over: false });
        let is_shutdown = matches!(request, Request::Shutdown { .. });
        if is_shutdown {
            refuse_all(&mut self.requests);
        }
        if let Some(stale) = self.engine.handle_request(request) {
            self.ask(stale);
        }
        is_shutdown
    }
}

/// These requests arrive too late. They have no effect, and their callers get an error that says so.
fn refuse_all(requests: &mut mpsc::Receiver<Request>) {
    requests.close();
    while let Ok(request) = requests.try_recv() {
        request.refuse();
    }
}

//! A process that hosts a `Replica`.

use std::collections::BTreeMap;

use raft_core::journal::{Directory, DiskOp, Files, Journal, WrittenSnapshot, perform};
use raft_core::message::Envelope;
use raft_core::replica::recording::Recorder;
use raft_core::replica::{ActionOf, Applier, OutcomeOf, Replica, ReplicaAction, SnapshotJob, Ticket, Work};
use raft_core::wire::{Links, WireConfig};
use raft_core::{ChangeOutcome, Instant, RestoreError, Restored, Span, Violation};

use super::recordings::{Recordings, check_replays, record};
use super::{Cluster, Counter, Packet, Process};

/// A recording is rotated at every drain whose number is a multiple of this, so that recordings begin in many states.
const ROTATION_PERIOD: u64 = 37;
/// More actions than this in one drain are a busy loop.
const ACTIONS_MAX: u64 = 100_000;

pub(crate) struct ReplicaProcess {
    pub(crate) replica: Recorder<Counter>,
    /// Only a detached replica has one.
    pub(crate) applier: Option<Applier<Counter>>,
    /// The work that the applier has not finished.
    pub(crate) work: Option<Work<Counter>>,
    /// Without links, each message is one packet.
    pub(crate) links: Option<Links>,
    pub(crate) replies: BTreeMap<Ticket, OutcomeOf<Counter>>,
    /// How many snapshots it has written.
    pub(crate) snapshots: u64,
    /// How many snapshots have replaced its state.
    pub(crate) restores: u64,
    /// How often it has read entries or chunks from its disk.
    pub(crate) loads: u64,
    /// The batch that is being written, and when it is durable.
    pub(crate) batch: Option<(Instant, Vec<DiskOp>)>,
    /// The snapshot that is being written, and when it is durable.
    snapshot: Option<(Instant, WrittenSnapshot)>,
    /// The next recording begins as soon as it can.
    pub(crate) is_rotation_due: bool,
}

/// How the hosts of all replicas behave, and what they have observed.
#[derive(Default)]
pub(crate) struct Hosts {
    /// Whether the replicas that start from now on are detached.
    pub(crate) are_detached: bool,
    /// Whether they have links.
    pub(crate) have_links: bool,
    /// The sum that server 1 starts with from now on.
    pub(crate) initial_sum: u64,
    /// The hosts check invariants, fill `sent`, and keep recordings. That is too slow for tests with much traffic.
    pub(crate) are_audited: bool,
    /// The test has changed a state directly, so the recordings can't be replayed.
    pub(crate) skips_replay: bool,
    /// The violations that do not fail the test.
    pub(crate) tolerates: Option<fn(&Violation) -> bool>,
    /// Disks that finish no batch.
    pub(crate) stalled_disks: Vec<u64>,
    /// How long a batch takes, by server. Like `snapshot_time`, this needs a cluster with a `time_step`.
    pub(crate) sync_times: BTreeMap<u64, Span>,
    pub(crate) snapshot_time: Span,
    /// Appliers that finish a work only in [`Cluster::finish_work`].
    pub(crate) stalled_appliers: Vec<u64>,
    /// If set, the time of a work is up after this many commands or queries.
    pub(crate) work_items_max: Option<u32>,
    /// All messages, including the lost ones.
    pub(crate) sent: Vec<Envelope>,
    /// The servers that have reported that states differ, and that no majority agrees.
    pub(crate) divergence_reports: Vec<u64>,
    /// How membership changes have ended, on any server.
    pub(crate) changes: Vec<ChangeOutcome>,
    pub(crate) recordings: BTreeMap<u64, Recordings>,
    drains: u64,
}

/// The cluster drops its processes first, which ends their recordings.
impl Drop for Hosts {
    fn drop(&mut self) {
        if !std::thread::panicking() && !self.skips_replay {
            self.recordings.iter().for_each(|(id, files)| check_replays(*id, files));
        }
    }
}

impl Process for ReplicaProcess {
    type Shared = Hosts;

    fn start(cluster: &mut Cluster, id: u64, disk: (Journal, Restored)) -> Result<Self, RestoreError> {
        let (config, now, seed) = (cluster.config.clone(), cluster.now, cluster.seed);
        let ((journal, disk), hosts) = (disk, &mut cluster.hosts);
        let state = Counter { sum: if id == 1 { hosts.initial_sum } else { 0 }, ..Counter::default() };
        let (replica, applier) = if hosts.are_detached {
            let (replica, applier) = Replica::detached(config, journal, disk, state, now, seed).unwrap();
            (replica, Some(applier))
        } else {
            (Replica::new(config, journal, disk, state, now, seed)?, None)
        };
        let mut replica = Recorder::new(replica);
        if hosts.are_audited {
            record(&mut replica, applier.as_ref(), hosts.recordings.entry(id).or_default().clone());
        }
        Ok(ReplicaProcess {
            links: hosts.have_links.then(|| Links::new(WireConfig::default(), replica.raft())),
            replica,
            applier,
            work: None,
            replies: BTreeMap::new(),
            snapshots: 0,
            restores: 0,
            loads: 0,
            batch: None,
            snapshot: None,
            is_rotation_due: false,
        })
    }

    fn receive(cluster: &mut Cluster, id: u64, packet: Packet) {
        let (from, datagram) = match packet {
            Packet::Message(envelope) => return cluster.handle_message(id, *envelope),
            Packet::Datagram(from, datagram) => (from, datagram),
        };
        let (now, process) = (cluster.now, cluster.process(id));
        let links = process.links.as_mut().expect("all hosts have links, or none");
        links.handle_datagram(now, from, &datagram).unwrap();
        while let Some((peer, room)) = links.poll_room() {
            process.replica.handle_link(now, peer, room);
        }
        let envelopes: Vec<Envelope> = std::iter::from_fn(|| links.poll_message()).collect();
        envelopes.into_iter().for_each(|envelope| cluster.handle_message(id, envelope));
        Self::drain(cluster, id);
    }

    fn drain(cluster: &mut Cluster, id: u64) {
        cluster.hosts.drains += 1;
        let is_rotated = cluster.hosts.are_audited && cluster.hosts.drains.is_multiple_of(ROTATION_PERIOD);
        cluster.process(id).is_rotation_due |= is_rotated;
        for _ in 0..ACTIONS_MAX {
            if let Some(action) = cluster.at(id).poll_action() {
                cluster.perform(id, action);
                continue;
            }
            if cluster.hosts.are_audited {
                cluster.at(id).check_invariants().expect("the invariants hold");
            }
            if !cluster.advance_applier(id) && !cluster.advance_disk(id) && !cluster.advance_links(id) {
                return;
            }
        }
        panic!("server {id} is in a busy loop");
    }

    fn next_tick(&self) -> Option<Instant> {
        self.replica.next_tick()
    }

    fn tick(&mut self, now: Instant) {
        if self.next_tick().is_some_and(|due| due <= now) {
            self.replica.tick(now);
        }
    }

    fn describe(&self) -> String {
        format!("{:?}, stopped: {:?}", self.replica.status(), self.replica.stopped())
    }
}

impl Cluster {
    /// A stalled applier finishes one work.
    pub(crate) fn finish_work(&mut self, id: u64) {
        self.run_work(id);
        self.settle();
    }

    fn handle_message(&mut self, id: u64, envelope: Envelope) {
        let now = self.now;
        let Err(violation) = self.at(id).handle_message(now, envelope) else { return };
        if matches!(violation, Violation::StatesDiffer { .. }) {
            return self.hosts.divergence_reports.push(id);
        }
        assert!(self.hosts.tolerates.is_some_and(|is_fine| is_fine(&violation)), "server {id}: {violation}");
    }

    fn perform(&mut self, id: u64, action: ActionOf<Counter>) {
        let (now, hosts) = (self.now, &mut self.hosts);
        let (process, files) = (self.processes.get_mut(&id).unwrap(), self.disks.get_mut(&id).unwrap());
        let read = &mut |file: &str, offset, bytes| files.read(file, offset, bytes);
        match action {
            ReplicaAction::Send(envelope) => self.send(id, envelope),
            ReplicaAction::Disk(batch) => {
                let done = now.plus(hosts.sync_times.get(&id).copied().unwrap_or_default());
                assert!(process.batch.replace((done, batch.ops)).is_none(), "one batch at a time");
            }
            ReplicaAction::Receive(job) => {
                perform(files, &job.ops);
                process.replica.handle_receive_done(now);
            }
            ReplicaAction::TakeSnapshot(job) => {
                process.snapshots += 1;
                process.snapshot = Some((now.plus(hosts.snapshot_time), write_snapshot(&job, files)));
            }
            ReplicaAction::RestoreSnapshot(job) => {
                process.restores += 1;
                process.replica.handle_restored(now, &job, job.read(read));
            }
            ReplicaAction::Load(job) => {
                process.loads += 1;
                process.replica.handle_loaded(now, job.run(read));
            }
            ReplicaAction::Reply(ticket, outcome) => {
                assert!(process.replies.insert(ticket, outcome).is_none(), "{ticket:?} has two replies");
            }
            ReplicaAction::ChangeEnded(_, outcome) => hosts.changes.push(outcome),
            ReplicaAction::RoleChanged(_) => {}
        }
    }

    fn send(&mut self, id: u64, envelope: Envelope) {
        if self.hosts.are_audited {
            self.hosts.sent.push(envelope.clone());
        }
        if self.network.is_dropped(&envelope) {
            return;
        }
        match &mut self.processes.get_mut(&id).unwrap().links {
            Some(links) => links.send(self.now, &envelope).unwrap(),
            None => self.network.send(self.now, envelope.to.id.0, Packet::Message(Box::new(envelope))),
        }
    }

    /// Returns whether the applier has finished a work.
    fn advance_applier(&mut self, id: u64) -> bool {
        let is_stalled = self.hosts.stalled_appliers.contains(&id);
        let process = self.process(id);
        process.is_rotation_due = process.is_rotation_due && !process.replica.begin_anew();
        if process.applier.is_some()
            && let Some(work) = process.replica.poll_work()
        {
            assert!(process.work.replace(work).is_none(), "one work at a time");
        }
        // The works of the recorder never stall, so that a test can count the others.
        let can_run = |work: &Work<Counter>| !is_stalled || format!("{work:?}") == "look at the state";
        process.work.as_ref().is_some_and(can_run).then(|| self.run_work(id)).is_some()
    }

    fn run_work(&mut self, id: u64) {
        let (process, files) = (self.processes.get_mut(&id).unwrap(), &self.disks[&id]);
        let (work, applier) = (process.work.take().unwrap(), process.applier.as_mut().unwrap());
        let mut items = 0;
        let mut is_time_up = || {
            items += 1;
            self.hosts.work_items_max.is_some_and(|most| items >= most)
        };
        let read = &mut |file: &str, offset, bytes| files.read(file, offset, bytes);
        process.replica.handle_worked(self.now, applier.run(work, read, &mut is_time_up));
    }

    /// Returns whether a snapshot or a batch has become durable.
    fn advance_disk(&mut self, id: u64) -> bool {
        let (now, is_stalled) = (self.now, self.hosts.stalled_disks.contains(&id));
        let process = self.processes.get_mut(&id).unwrap();
        if let Some((_, written)) = process.snapshot.take_if(|(done, _)| *done <= now) {
            process.replica.handle_snapshot_written(now, &written);
        } else if let Some((_, ops)) = process.batch.take_if(|(done, _)| *done <= now && !is_stalled) {
            perform(self.disks.get_mut(&id).unwrap(), &ops);
            process.replica.handle_batch_done(now);
        } else {
            return false;
        }
        true
    }

    /// Returns whether the links had anything to report or to send.
    fn advance_links(&mut self, id: u64) -> bool {
        let ReplicaProcess { replica, links: Some(links), .. } = self.processes.get_mut(&id).unwrap() else {
            return false;
        };
        if let Some((peer, room)) = links.poll_room() {
            replica.handle_link(self.now, peer, room);
        } else if let Some((to, datagram)) = links.poll_transmit(self.now) {
            let packet = Packet::Datagram(replica.raft().identity().member, datagram.to_vec());
            self.network.send(self.now, to.id.0, packet);
        } else {
            return false;
        }
        true
    }
}

pub(crate) fn write_snapshot<I>(job: &SnapshotJob<I>, files: &mut Files) -> WrittenSnapshot {
    let written = job.write(&mut |op| {
        perform(files, &[op]);
        Ok::<(), !>(())
    });
    written.unwrap()
}

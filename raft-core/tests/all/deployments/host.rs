//! A host for a few replicas, in which messages, syncs and snapshots take time. Its clock moves in steps of a millisecond.

use std::collections::{BTreeMap, VecDeque};

use raft_core::journal::{
    Directory, DiskOp, Files, FoundedAnew, Journal, JournalConfig, OnDamage, Recovery, WrittenSnapshot,
    found_anew, initialise, perform,
};
use raft_core::message::Envelope;
use raft_core::replica::{
    ActionOf, Outcome, OutcomeOf, Replica, ReplicaAction, ReplicaConfig, SessionRequest, Ticket,
};
use raft_core::wire::{Links, WireConfig, from_bytes, to_bytes};
use raft_core::{
    ChangeOutcome, ClusterId, Config, Configuration, Epoch, Identity, Incarnation, Instant, Member, NodeId,
    Refused, RestoreError, Restored, Span, Target, Violation,
};

use super::notebook::{Command, Notebook, filler, note};
use crate::replica::Dice;

/// The time in which a test expects anything to happen, in milliseconds.
const PATIENCE_MS: u64 = 30_000;

/// A server with its first disk.
pub(super) fn member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(100 + id) }
}

pub(super) fn settings(raft: Config) -> ReplicaConfig {
    ReplicaConfig { raft, ..ReplicaConfig::default() }
}

/// Whether a message is from this server or to it.
pub(super) fn involves(envelope: &Envelope, id: u64) -> bool {
    [envelope.from.id, envelope.to.id].contains(&NodeId(id))
}

/// A new data directory.
pub(super) fn directory(member: Member, epoch: Epoch, founding: &Configuration) -> Files {
    let mut files = Files::new();
    perform(&mut files, &initialise(Identity { cluster: ClusterId(7), epoch, member }, founding));
    files
}

pub(super) fn recovery(files: &Files) -> Recovery {
    let config = JournalConfig { segment_bytes: 256 << 10, ..JournalConfig::default() };
    Recovery::start(config, files, OnDamage::Abstain).unwrap()
}

/// All that a crash of a server loses.
pub(super) struct Process {
    pub(super) replica: Replica<Notebook>,
    pub(super) replies: BTreeMap<Ticket, OutcomeOf<Notebook>>,
    /// How many snapshots it has written.
    pub(super) snapshots: u64,
    /// How many snapshots have replaced its state.
    pub(super) restores: u64,
    /// How often it has read entries or pieces from its disk.
    pub(super) loads: u64,
    /// The batch under way, and when it is durable.
    batch: Option<(Instant, Vec<DiskOp>)>,
    /// The snapshot under way, and when it is durable.
    snapshot: Option<(Instant, WrittenSnapshot)>,
    /// Without them, each message travels whole.
    pub(super) links: Option<Links>,
}

enum Packet {
    Whole(Box<Envelope>),
    Datagram(Member, Vec<u8>),
}

pub(super) struct Deployment {
    pub(super) now: Instant,
    /// The settings of servers that start from now on.
    pub(super) config: ReplicaConfig,
    /// Whether they have links.
    has_links: bool,
    /// The seed of the last start.
    pub(super) seed: u64,
    pub(super) disks: BTreeMap<u64, Files>,
    pub(super) processes: BTreeMap<u64, Process>,
    /// How long a sync takes, on the servers where it takes any time.
    pub(super) syncs_take: BTreeMap<u64, Span>,
    pub(super) snapshots_take: Span,
    /// Whether a message is lost.
    pub(super) loses: fn(&Envelope) -> bool,
    /// If set, so many percent of the datagrams are lost. Without links, each message is one datagram.
    pub(super) datagram_loss_percent: Option<u64>,
    /// If set, each link carries so many bytes of datagrams in a millisecond, and queues so many.
    pub(super) rate_and_queue: Option<(u64, u64)>,
    /// All links of a server share that rate and that queue.
    pub(super) has_one_line: bool,
    /// The paths to this server have this rate instead.
    pub(super) narrow: Option<(u64, u64)>,
    /// Each datagram takes up to so much longer, and waits for those before it.
    pub(super) jitter: Span,
    /// So many percent of the datagrams arrive twice, and as many are up to 5 ms late, so that others overtake them.
    pub(super) disorder_percent: u64,
    /// The messages from this server and to it take so much longer.
    pub(super) far: Option<(u64, Span)>,
    /// Bytes of all datagrams, also of the lost ones.
    pub(super) datagram_bytes: u64,
    /// How changes of the members have ended, on any server.
    pub(super) changes: Vec<ChangeOutcome>,
    one_way: Span,
    /// In order of arrival: when, and at which server.
    network: VecDeque<(Instant, u64, Packet)>,
    /// When the queue of each link is empty.
    queues: BTreeMap<(u64, u64), Instant>,
    /// When the last datagram of each link has had its jitter.
    departures: BTreeMap<(u64, u64), Instant>,
    pub(super) dice: Dice,
}

/// A test that fails shows the servers.
impl Drop for Deployment {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("at {:?}, one way takes {:?}", self.now, self.one_way);
            for (id, Process { replica, .. }) in &self.processes {
                eprintln!("{id}: {:?}, stopped: {:?}", replica.status(), replica.stopped());
            }
        }
    }
}

/// Servers.
impl Deployment {
    /// Voters 1, 2, ... have just started. Any two of them have this round trip.
    pub(super) fn new(voters: u64, round_trip_ms: u64, config: ReplicaConfig) -> Deployment {
        let founding = Configuration {
            feature_level: config.raft.feature_level,
            ..Configuration::of_voters((1..=voters).map(member))
        };
        let mut cluster = Deployment {
            now: Instant(1_000_000),
            config,
            has_links: false,
            disorder_percent: 0,
            seed: 0,
            disks: BTreeMap::new(),
            processes: BTreeMap::new(),
            syncs_take: BTreeMap::new(),
            snapshots_take: Span(0),
            loses: |_| false,
            datagram_loss_percent: None,
            rate_and_queue: None,
            has_one_line: false,
            narrow: None,
            jitter: Span(0),
            far: None,
            datagram_bytes: 0,
            changes: Vec::new(),
            one_way: Span::from_millis(round_trip_ms / 2),
            network: VecDeque::new(),
            queues: BTreeMap::new(),
            departures: BTreeMap::new(),
            dice: Dice(1),
        };
        for id in 1..=voters {
            cluster.start_from(id, directory(member(id), Epoch(0), &founding));
        }
        cluster
    }

    /// The same, after server 1 has become the leader, and all have applied the note "a".
    pub(super) fn led(voters: u64, round_trip_ms: u64, config: ReplicaConfig) -> Deployment {
        let mut cluster = Deployment::new(voters, round_trip_ms, config);
        cluster.make_leader(1);
        cluster.write(1, "a");
        cluster.run(100 + round_trip_ms);
        cluster
    }

    /// The same with links, and the default settings.
    pub(super) fn linked(voters: u64, round_trip_ms: u64) -> Deployment {
        Deployment::linked_with(voters, round_trip_ms, ReplicaConfig::default())
    }

    /// The same without comparisons of states, for a test whose result depends on the fate of each datagram.
    pub(super) fn linked_without_digests(voters: u64, round_trip_ms: u64) -> Deployment {
        let config = ReplicaConfig { digest_every: 0, ..ReplicaConfig::default() };
        Deployment::linked_with(voters, round_trip_ms, config)
    }

    fn linked_with(voters: u64, round_trip_ms: u64, config: ReplicaConfig) -> Deployment {
        let mut cluster = Deployment::new(voters, round_trip_ms, config);
        (cluster.has_links, cluster.datagram_loss_percent) = (true, Some(0));
        (1..=voters).for_each(|id| cluster.start(id));
        cluster.make_leader(1);
        cluster.write(1, "a");
        cluster.run(100 + round_trip_ms);
        cluster
    }

    /// The same with short links and the default settings.
    pub(super) fn local(voters: u64) -> Deployment {
        Deployment::led(voters, 2, ReplicaConfig::default())
    }

    /// Starts a server. One that runs crashes first.
    pub(super) fn try_start(&mut self, id: u64) -> Result<(), RestoreError> {
        let (journal, disk) = self.recover(id);
        self.seed += 1;
        let replica =
            Replica::new(self.config.clone(), journal, disk, Notebook::default(), self.now, self.seed)?;
        let process = Process {
            links: self.has_links.then(|| Links::new(WireConfig::default(), replica.raft())),
            replica,
            replies: BTreeMap::new(),
            snapshots: 0,
            restores: 0,
            loads: 0,
            batch: None,
            snapshot: None,
        };
        self.processes.insert(id, process);
        Ok(())
    }

    pub(super) fn start(&mut self, id: u64) {
        self.try_start(id).unwrap();
    }

    pub(super) fn start_from(&mut self, id: u64, files: Files) {
        self.disks.insert(id, files);
        self.start(id);
    }

    /// Starts a server with a new disk. It waits to be added.
    pub(super) fn join(&mut self, id: u64, epoch: Epoch) -> Member {
        let incarnation = Incarnation(if self.disks.contains_key(&id) { 200 } else { 100 } + id);
        let member = Member { id: NodeId(id), incarnation };
        self.start_from(id, directory(member, epoch, &Configuration::default()));
        member
    }

    pub(super) fn crash(&mut self, id: u64) {
        self.processes.remove(&id);
    }

    fn recover(&mut self, id: u64) -> (Journal, Restored) {
        self.crash(id);
        let files = self.disks.get_mut(&id).unwrap();
        let recovery = recovery(files);
        perform(files, recovery.ops());
        recovery.finish()
    }

    /// Shuts all servers down, and plans a new epoch on the disk of one.
    pub(super) fn plan_epoch(&mut self, id: u64, random: u64) -> FoundedAnew {
        self.processes.clear();
        let (journal, restored) = self.recover(id);
        found_anew(journal, &restored, random).unwrap()
    }

    /// Shuts all servers down, and founds the cluster anew from one, which then leads.
    pub(super) fn found_anew(&mut self, id: u64, random: u64) -> Epoch {
        let FoundedAnew { epoch, ops, .. } = self.plan_epoch(id, random);
        perform(self.disks.get_mut(&id).unwrap(), &ops);
        self.start(id);
        self.make_leader(id);
        epoch
    }

    /// A server takes a snapshot, that and the beginning of its log rot, and the server restarts.
    pub(super) fn damage_disk(&mut self, id: u64) {
        self.at(id).take_snapshot();
        self.run(100);
        let files = self.disks.get_mut(&id).unwrap();
        for (name, bytes) in
            files.iter_mut().filter(|(name, _)| name.starts_with("snapshot-") || name.starts_with("segment-"))
        {
            // The first batch of each segment too, or the log would stand in for the snapshot.
            let (skipped, count) = if name.starts_with("segment-") { (1_024, 512) } else { (0, usize::MAX) };
            bytes.iter_mut().skip(skipped).take(count).step_by(100).for_each(|byte| *byte ^= 0x10);
        }
        self.start(id);
        assert!(self.at(id).status().abstaining);
    }

    pub(super) fn at(&mut self, id: u64) -> &mut Replica<Notebook> {
        &mut self.processes.get_mut(&id).unwrap().replica
    }

    pub(super) fn ids(&self) -> Vec<u64> {
        self.processes.keys().copied().collect()
    }
}

/// Requests.
impl Deployment {
    /// The server that leads the newest term.
    pub(super) fn leader(&self) -> Option<u64> {
        let running = self.processes.iter().filter(|(_, process)| process.replica.stopped().is_none());
        let leaders = running.filter(|(_, process)| process.replica.raft().is_leader());
        leaders.max_by_key(|(_, process)| process.replica.raft().term()).map(|(id, _)| *id)
    }

    /// Waits for a leader that has committed its whole log.
    #[track_caller]
    pub(super) fn elect(&mut self) -> u64 {
        self.run_until(|cluster| {
            let status = cluster.leader().map(|id| cluster.at(id).status());
            status.is_some_and(|status| status.commit == status.last.index)
        });
        self.leader().unwrap()
    }

    pub(super) fn make_leader(&mut self, id: u64) {
        let leader = self.elect();
        self.run(100 + 4 * self.one_way.0 / 1_000);
        if leader != id {
            let now = self.now;
            self.at(leader).transfer_leadership(now, Some(NodeId(id))).unwrap();
            self.run_until(|cluster| cluster.leader() == Some(id));
            self.elect();
        }
    }

    /// Asks a server for these voters. Each has the disk that it has now.
    pub(super) fn change_voters(&mut self, id: u64, voters: &[u64]) -> Result<(), Refused> {
        let present =
            |id: &u64| self.processes.get(id).map(|process| process.replica.raft().identity().member);
        let target = Target::of_voters(voters.iter().map(|id| present(id).unwrap_or(member(*id))));
        let now = self.now;
        self.at(id).change_membership(now, target).map(|_| ())
    }

    /// Waits until a change of the members ends.
    #[track_caller]
    pub(super) fn change_outcome(&mut self) -> ChangeOutcome {
        self.run_until(|cluster| !cluster.changes.is_empty());
        self.changes.remove(0)
    }

    pub(super) fn propose(&mut self, id: u64, command: Command) -> Ticket {
        let now = self.now;
        self.at(id).propose(now, None, command)
    }

    #[track_caller]
    pub(super) fn outcome(&mut self, id: u64, ticket: Ticket) -> OutcomeOf<Notebook> {
        self.run_until(|cluster| cluster.processes[&id].replies.contains_key(&ticket));
        self.processes.get_mut(&id).unwrap().replies.remove(&ticket).unwrap()
    }

    pub(super) fn try_write(
        &mut self,
        id: u64,
        request: Option<SessionRequest>,
        text: &str,
    ) -> OutcomeOf<Notebook> {
        let now = self.now;
        let ticket = self.at(id).propose(now, request, note(text));
        self.outcome(id, ticket)
    }

    /// Adds a note, which must succeed.
    #[track_caller]
    pub(super) fn write(&mut self, id: u64, text: &str) {
        assert_eq!(self.try_write(id, None, text), Outcome::Done(text.to_string()));
    }

    /// A linearizable read, which must succeed.
    #[track_caller]
    pub(super) fn read(&mut self, id: u64) -> Vec<String> {
        let now = self.now;
        let ticket = self.at(id).query(now, ());
        let outcome = self.outcome(id, ticket);
        let Outcome::Answer(notes, _) = outcome else { panic!("the read ends in {outcome:?}") };
        notes
    }

    /// The state gets longer, and the running servers discard the beginning of their logs. Server 1 leads.
    pub(super) fn pad_and_compact(&mut self, kib: u64) {
        self.run(self.config.raft.election_timeout.0 / 1_000); // Until then, it keeps its log for a server that has crashed.
        let mut last = self.propose(1, Command::Pad(kib));
        for _ in 0..=self.config.raft.trailing_entries {
            last = self.propose(1, filler(0));
        }
        assert_eq!(self.outcome(1, last), Outcome::Done(String::new()));
        self.run(100 + self.one_way.0 / 1_000);
        for process in self.processes.values_mut() {
            process.replica.take_snapshot();
            process.replies.clear();
        }
        self.run(10 + self.snapshots_take.0 / 1_000);
    }
}

/// The event loop.
impl Deployment {
    pub(super) fn run(&mut self, millis: u64) {
        (0..millis).for_each(|_| self.step());
    }

    /// Asks once a millisecond whether something has happened. Returns how many milliseconds that took.
    #[track_caller]
    pub(super) fn run_until(&mut self, mut has_happened: impl FnMut(&mut Deployment) -> bool) -> u64 {
        for millis in 0..PATIENCE_MS {
            if has_happened(self) {
                return millis;
            }
            self.step();
        }
        panic!("it has not happened in {PATIENCE_MS} ms");
    }

    fn step(&mut self) {
        let ids = self.ids();
        ids.iter().for_each(|id| self.drain(*id));
        self.now = self.now.plus(Span::from_millis(1));
        let now = self.now;
        while let Some((_, to, packet)) = self.network.pop_front_if(|(at, ..)| *at <= now) {
            self.deliver(to, packet);
        }
        for id in ids {
            if self.at(id).next_tick().is_some_and(|due| due <= now) {
                self.at(id).tick(now);
            }
            self.drain(id);
        }
    }

    fn deliver(&mut self, to: u64, packet: Packet) {
        let Some(process) = self.processes.get_mut(&to) else { return };
        let envelopes: Vec<Envelope> = match (packet, &mut process.links) {
            (Packet::Whole(envelope), _) => vec![*envelope],
            (Packet::Datagram(_, bytes), None) => vec![from_bytes(&bytes).unwrap()],
            (Packet::Datagram(from, bytes), Some(links)) => {
                links.handle_datagram(self.now, from, &bytes).unwrap();
                while let Some((peer, room)) = links.poll_room() {
                    process.replica.handle_link(self.now, peer, room);
                }
                std::iter::from_fn(|| links.poll_message()).collect()
            }
        };
        for envelope in envelopes {
            if let Err(violation) = process.replica.handle_message(self.now, envelope) {
                // Replaced disks and wrong states cause these.
                let is_expected = matches!(
                    violation,
                    Violation::Misaddressed
                        | Violation::BootWentBack { .. }
                        | Violation::StatesDiffer { .. }
                        | Violation::CommittedConflict { .. }
                );
                assert!(is_expected, "server {to}: {violation}");
            }
        }
        self.drain(to);
    }

    /// Performs all that a server asks for, and tells it what is durable by now.
    fn drain(&mut self, id: u64) {
        let now = self.now;
        for _ in 0..100_000 {
            let process = self.processes.get_mut(&id).unwrap();
            if let Some(action) = process.replica.poll_action() {
                self.perform(id, action);
            } else if let Some((_, ops)) = process.batch.take_if(|(done, _)| *done <= now) {
                perform(self.disks.get_mut(&id).unwrap(), &ops);
                process.replica.handle_batch_done(now);
            } else if let Some((_, written)) = process.snapshot.take_if(|(done, _)| *done <= now) {
                process.replica.handle_snapshot_written(now, &written);
            } else if let Some((peer, room)) = process.links.as_mut().and_then(Links::poll_room) {
                process.replica.handle_link(now, peer, room);
            } else if let Some((to, datagram)) = process.links.as_mut().and_then(|it| it.poll_transmit(now)) {
                let datagram = datagram.to_vec();
                self.transmit(id, to.id.0, datagram);
            } else {
                return;
            }
        }
        panic!("server {id} asks for work without end");
    }

    fn perform(&mut self, id: u64, action: ActionOf<Notebook>) {
        let now = self.now;
        let (process, files) = (self.processes.get_mut(&id).unwrap(), self.disks.get_mut(&id).unwrap());
        match action {
            ReplicaAction::Send(envelope) => self.send(id, envelope),
            ReplicaAction::Disk(batch) => {
                let takes = self.syncs_take.get(&id).copied().unwrap_or_default();
                process.batch = Some((now.plus(takes), batch.ops));
            }
            ReplicaAction::Receive(job) => {
                perform(files, &job.ops);
                process.replica.handle_receive_done(now);
            }
            ReplicaAction::TakeSnapshot(job) => {
                let written = job.write(&mut |op| {
                    perform(files, &[op]);
                    Ok::<(), !>(())
                });
                process.snapshots += 1;
                process.snapshot = Some((now.plus(self.snapshots_take), written.unwrap()));
            }
            ReplicaAction::RestoreSnapshot(job) => {
                let restored = job.read(&mut |file, offset, bytes| files.read(file, offset, bytes));
                process.restores += 1;
                process.replica.handle_restored(now, &job, restored);
            }
            ReplicaAction::Load(job) => {
                let loaded = job.run(&mut |file, offset, bytes| files.read(file, offset, bytes));
                process.loads += 1;
                process.replica.handle_loaded(now, loaded);
            }
            ReplicaAction::Reply(ticket, outcome) => _ = process.replies.insert(ticket, outcome),
            ReplicaAction::ChangeEnded(_, outcome) => self.changes.push(outcome),
            ReplicaAction::RoleChanged(_) => {}
        }
    }

    fn send(&mut self, from: u64, envelope: Envelope) {
        if (self.loses)(&envelope) {
            return;
        }
        let (to, process) = (envelope.to.id.0, self.processes.get_mut(&from).unwrap());
        if let Some(links) = &mut process.links {
            return links.send(self.now, &envelope).unwrap();
        }
        if self.datagram_loss_percent.is_none() {
            return self.depart(self.now, from, to, Packet::Whole(Box::new(envelope)));
        }
        self.transmit(from, to, to_bytes(&envelope));
    }

    fn transmit(&mut self, from: u64, to: u64, datagram: Vec<u8>) {
        let (now, bytes, sender) = (self.now, datagram.len() as u64, self.at(from).raft().identity().member);
        let (rate, queue) = self.rate_and_queue.unwrap_or((u64::MAX, u64::MAX));
        let rate = self.narrow.filter(|(id, _)| *id == to).map_or(rate, |(_, rate)| rate);
        let empty = self.queues.entry((from, if self.has_one_line { from } else { to })).or_insert(now);
        self.datagram_bytes += bytes;
        let is_lost = self.dice.roll(100) < self.datagram_loss_percent.unwrap_or(0);
        if !is_lost && empty.since(now).0 * rate / 1_000 + bytes <= queue {
            *empty = now.max(*empty).plus(Span(bytes * 1_000 / rate));
            let mut left = *empty;
            if self.jitter > Span(0) {
                let last = self.departures.entry((from, to)).or_default();
                left = left.plus(Span(self.dice.roll(self.jitter.0))).max(*last);
                *last = left;
            }
            if self.disorder_percent > 0 {
                let (fate, late) = (self.dice.roll(100), left.plus(Span(self.dice.roll(5_000))));
                if fate < self.disorder_percent {
                    self.depart(late, from, to, Packet::Datagram(sender, datagram.clone()));
                } else if fate < 2 * self.disorder_percent {
                    left = late;
                }
            }
            self.depart(left, from, to, Packet::Datagram(sender, datagram));
        }
    }

    fn depart(&mut self, at: Instant, from: u64, to: u64, packet: Packet) {
        let further = self.far.filter(|(id, _)| [from, to].contains(id)).map_or(0, |(_, span)| span.0);
        let at = at.plus(Span(self.one_way.0 + further));
        let place = self.network.partition_point(|(other, ..)| *other <= at);
        self.network.insert(place, (at, to, packet));
    }
}

//! Nodes in virtual time: 250 µs and 1 Gbit/s between them, disks with 1 ms a sync and 200 MB/s, and no time for the CPU.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

use raft_core::journal::{Batch, Directory, DiskOp, Files, ReadFailed, perform};
use raft_core::replica::store::StoreError;
use raft_core::replica::{Outcome, OutcomeOf, StateMachine, Ticket};
use raft_core::snapshot::{Sink, Source, SourceError, write_value};
use raft_core::{Incarnation, Index, Instant, Member, NodeId};
use raft_groups::{
    Action, Event, GroupError, GroupId, Groups, Host, Job, JobKind, Options, Recovery, Seat, free_reserve,
};

pub(crate) const MS: u64 = 1_000;

pub(crate) const TODAY: Duration = Duration::from_secs(1_800_000_000);

/// The snapshot of this sum has as many bytes.
pub(crate) const BULKY: u64 = 777_777;

/// Adds up the lengths of its commands.
pub(crate) struct Sum(pub(crate) u64);

impl StateMachine for Sum {
    type Command = String;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    type Image = u64;

    fn apply(&mut self, _: Index, text: String) -> u64 {
        self.0 += text.len() as u64;
        self.0
    }

    fn query(&self, (): ()) -> u64 {
        self.0
    }

    fn freeze(&self) -> u64 {
        self.0
    }

    fn write(image: &u64, out: &mut dyn Sink) {
        write_value(image, out);
        if *image == BULKY {
            out.write(&vec![b'x'; BULKY as usize]);
        }
    }

    fn restore(input: &mut dyn Source) -> Result<Sum, SourceError> {
        let (mut start, mut rest) = ([0; 10], [0; 4_096]);
        input.read(&mut start)?;
        while input.read(&mut rest)? > 0 {}
        postcard::from_bytes(&start).map(Sum).map_err(|error| SourceError { what: error.to_string() })
    }

    fn digest(&self) -> Option<u64> {
        Some(self.0)
    }
}

#[derive(Default)]
pub(crate) struct Disk {
    pub(crate) files: Files,
    pub(crate) syncs: u64,
    /// Jobs can't read this file.
    pub(crate) unreadable: Option<String>,
    /// A read fails if it includes one of these bytes of this file.
    pub(crate) bad_sectors: Option<(String, Range<u64>)>,
    /// All snapshots are lost once the next start has checked them.
    pub(crate) loses_snapshots: bool,
    /// The most bytes of all files.
    pub(crate) capacity: Option<u64>,
    /// The sum with which each state machine starts.
    pub(crate) initial_sum: u64,
}

impl Disk {
    pub(crate) fn used(&self) -> u64 {
        self.files.values().map(|file| file.len() as u64).sum()
    }

    fn has_space_for(&self, op: &DiskOp) -> bool {
        !matches!((op, self.capacity), (DiskOp::Create { bytes, .. }, Some(most)) if self.used() + bytes > most)
    }

    fn perform_all(&mut self, ops: &[DiskOp]) {
        self.syncs +=
            ops.iter().filter(|op| matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDirectory)).count() as u64;
        for op in ops {
            while !self.has_space_for(op)
                && let Some(removal) = free_reserve(&self.files)
            {
                perform(&mut self.files, &[removal]);
            }
            assert!(self.has_space_for(op), "the disk is full: {op:?}");
            perform(&mut self.files, std::slice::from_ref(op));
        }
    }
}

impl Directory for Disk {
    fn names(&self) -> Result<Vec<String>, ReadFailed> {
        self.files.names()
    }

    fn read(&self, file: &str, offset: u64, bytes: u64) -> Result<Vec<u8>, ReadFailed> {
        if self.unreadable.as_deref() == Some(file) {
            return Err(ReadFailed::Failed("permission denied".into()));
        }
        if let Some((name, bad)) = &self.bad_sectors
            && name == file
            && bad.start.max(offset) < bad.end.min(offset.saturating_add(bytes))
        {
            return Err(ReadFailed::Failed("input/output error".into()));
        }
        self.files.read(file, offset, bytes)
    }
}

impl Host<Sum> for Disk {
    fn perform(&mut self, op: &DiskOp) -> Result<(), String> {
        self.perform_all(std::slice::from_ref(op));
        Ok(())
    }

    fn perform_if_space(&mut self, op: &DiskOp) -> Result<bool, String> {
        if self.has_space_for(op) { self.perform(op).map(|()| true) } else { Ok(false) }
    }

    fn open_state(&mut self, _: &Seat) -> Result<Sum, StoreError> {
        if std::mem::take(&mut self.loses_snapshots) {
            self.files.retain(|name, _| !name.contains("snapshot"));
        }
        Ok(Sum(self.initial_sum))
    }
}

/// The time of a write of so many bytes and its sync.
pub(crate) fn time_of_batch(bytes: u64) -> u64 {
    MS + bytes / 200
}

fn time_of(op: &DiskOp) -> u64 {
    match op {
        DiskOp::Write { bytes, .. } => time_of_batch(bytes.len() as u64) - MS,
        DiskOp::Sync { .. } | DiskOp::SyncDirectory => MS,
        DiskOp::Create { .. } | DiskOp::Remove { .. } => 0,
    }
}

#[derive(Default)]
pub(crate) struct Machine {
    pub(crate) groups: Option<Groups<Sum>>,
    pub(crate) disk: Disk,
    pub(crate) services: raft_groups::Services,
    pub(crate) is_cut_off: bool,
    /// Nothing passes between this node and that one.
    pub(crate) cut_from: Option<usize>,
    /// No batch ends.
    pub(crate) is_stalled: bool,
    pub(crate) panics: bool,
    /// The jobs on files of these groups never end.
    pub(crate) hung: Vec<GroupId>,
    /// A read takes so many microseconds.
    pub(crate) read_time: u64,
    /// Applying entries takes so many microseconds.
    pub(crate) apply_time: u64,
    reads: Vec<(u64, Job<Sum>)>,
    /// The state machine of this group never returns.
    pub(crate) stuck: Option<GroupId>,
    /// Its line takes so many more microseconds for a byte.
    pub(crate) slowness: u64,
    /// The same for a datagram.
    pub(crate) delay: u64,
    /// How many datagrams it has sent.
    pub(crate) datagrams: u64,
    pub(crate) events: Vec<(GroupId, Event)>,
    pub(crate) replies: BTreeMap<(GroupId, Ticket), OutcomeOf<Sum>>,
    batch: Option<(u64, Batch)>,
    /// What it has sent: when it arrives, where, and its bytes.
    sent: VecDeque<(u64, NodeId, Vec<u8>)>,
}

pub(crate) struct Cluster {
    pub(crate) machines: Vec<Machine>,
    pub(crate) now: Instant,
    pub(crate) options: Options,
}

pub(crate) fn owner(at: usize) -> Member {
    Member { id: NodeId(at as u64), incarnation: Incarnation(7) }
}

impl Cluster {
    pub(crate) fn new(nodes: usize, options: Options) -> Cluster {
        let mut cluster =
            Cluster { machines: (0..nodes).map(|_| Machine::default()).collect(), now: Instant(0), options };
        (0..nodes).for_each(|at| cluster.start(at));
        cluster
    }

    pub(crate) fn start(&mut self, at: usize) {
        let nodes: Vec<NodeId> = (0..self.machines.len() as u64).map(NodeId).collect();
        let machine = &mut self.machines[at];
        let recovery = Recovery::start(self.options.clone(), owner(at), &machine.disk).expect("it opens");
        machine.disk.perform_all(recovery.ops());
        machine.groups.insert(recovery.finish(self.now, self.now.0)).set_peers(self.now, &nodes);
        (machine.batch, machine.reads, machine.events, machine.replies) = Default::default();
    }

    pub(crate) fn call<T>(&mut self, at: usize, call: impl FnOnce(&mut Groups<Sum>, Instant) -> T) -> T {
        call(self.machines[at].groups.as_mut().expect("it runs"), self.now)
    }

    pub(crate) fn running(&self) -> impl Iterator<Item = &Groups<Sum>> {
        self.machines.iter().filter_map(|machine| machine.groups.as_ref())
    }

    /// Founds groups on the first three nodes, 250 at a time.
    pub(crate) fn found(&mut self, count: usize) -> Vec<GroupId> {
        let mut ids = Vec::new();
        for tag in 0..count {
            let id = self.call(tag % 3, |groups, now| groups.found(now, tag as u64)).expect("there is room");
            for at in [(tag + 1) % 3, (tag + 2) % 3] {
                self.call(at, |groups, now| {
                    groups.join(now, id, tag as u64).and_then(|()| groups.enter(now, id, None))
                })
                .expect("it is new");
            }
            ids.push(id);
            if ids.len() % 250 == 0 || ids.len() == count {
                self.rest();
            }
        }
        ids
    }

    /// Makes a replica if there is none, and lets it enter. Earlier events of its node are forgotten.
    pub(crate) fn enter(&mut self, at: usize, id: GroupId, instead_of: Option<u64>) {
        self.machines[at].events.clear();
        let _ = self.call(at, |groups, now| groups.join(now, id, 0));
        self.call(at, |groups, now| groups.enter(now, id, instead_of.map(NodeId))).expect("it has a replica");
    }

    /// Forces a bootstrap. If that is refused, it repeats the call once the other nodes have answered.
    pub(crate) fn bootstrap(&mut self, at: usize, id: GroupId) -> Result<(), GroupError> {
        let force = |groups: &mut Groups<Sum>, now| groups.force_bootstrap(now, id, TODAY, Duration::ZERO);
        self.call(at, force).or_else(|_| {
            self.pass(5 * MS);
            self.call(at, force)
        })
    }

    /// Repeats a forced bootstrap for at most 16 election timeouts, as raft-net-groups does.
    #[track_caller]
    pub(crate) fn until_bootstrapped(&mut self, at: usize, id: GroupId) {
        let end = self.now.0 + 16 * self.options.replica.raft.election_timeout.0;
        while let Err(error) = self.bootstrap(at, id) {
            assert!(self.now.0 < end, "{error}");
        }
    }

    /// Waits for the first event at a node that `is_it`.
    #[track_caller]
    pub(crate) fn event(&mut self, at: usize, is_it: fn(&Event) -> bool) -> Event {
        let find =
            |cluster: &Cluster| cluster.machines[at].events.iter().map(|(_, it)| it.clone()).find(is_it);
        self.until(&|cluster| find(cluster).is_some());
        find(self).expect("it has come")
    }

    /// The nodes of the voters, as a replica has them.
    pub(crate) fn voters(&mut self, at: usize, id: GroupId) -> Vec<u64> {
        self.call(at, |groups, _| {
            groups
                .replica(id)
                .expect("it runs")
                .raft()
                .configuration()
                .voters
                .iter()
                .map(|it| it.id.0)
                .collect()
        })
    }

    pub(crate) fn step(&mut self) {
        let now = self.now;
        for from in 0..self.machines.len() {
            let due = self.machines[from].sent.partition_point(|(at, ..)| *at <= now.0);
            for (_, to, datagram) in self.machines[from].sent.drain(..due).collect::<Vec<_>>() {
                let is_lost = [(from, to.0 as usize), (to.0 as usize, from)].iter().any(|(one, other)| {
                    self.machines[*one].is_cut_off || self.machines[*one].cut_from == Some(*other)
                });
                if let Some(groups) = self.machines[to.0 as usize].groups.as_mut().filter(|_| !is_lost) {
                    groups.handle_datagram(now, NodeId(from as u64), &datagram).expect("it is intact");
                }
            }
        }
        self.machines.iter_mut().for_each(|machine| machine.step(now));
        self.now.0 += 100;
    }

    pub(crate) fn pass(&mut self, time: u64) {
        (0..time / 100).for_each(|_| self.step());
    }

    /// Returns how long it took, to 10 ms.
    #[track_caller]
    pub(crate) fn until(&mut self, holds: &dyn Fn(&Cluster) -> bool) -> u64 {
        let began = self.now;
        while !holds(self) {
            assert!(
                self.now.since(began).0 < 60_000 * MS,
                "{:?}",
                self.running().map(Groups::figures).collect::<Vec<_>>()
            );
            self.pass(10 * MS);
        }
        self.now.since(began).0
    }

    /// Until all groups are quiet, and have been so for a second.
    #[track_caller]
    pub(crate) fn rest(&mut self) {
        for _ in 0..60 {
            let sent = self.messages();
            self.pass(1_000 * MS);
            if self.messages() == sent && self.running().map(Groups::figures).all(|it| it.quiet == it.groups)
            {
                return self.running().for_each(|groups| assert_eq!(groups.check_invariants(), Ok(())));
            }
        }
        panic!("no rest: {:?}", self.running().map(Groups::figures).collect::<Vec<_>>());
    }

    pub(crate) fn messages(&self) -> u64 {
        self.running().map(|groups| groups.figures().messages_sent).sum()
    }

    pub(crate) fn leaders(&self) -> Vec<usize> {
        self.running().map(|groups| groups.figures().leaders).collect()
    }

    pub(crate) fn leader_of(&self, id: GroupId) -> usize {
        let leader = self.running().find_map(|groups| groups.replica(id).ok()?.raft().leader());
        leader.expect("there is one").id.0 as usize
    }

    /// Proposes a command to each group at once, and again after any other outcome. Returns the responses, each with its time.
    #[track_caller]
    pub(crate) fn commit(&mut self, at: usize, ids: &[GroupId], command: &str) -> Vec<(u64, u64)> {
        let (began, command) = (self.now, command.to_owned());
        let (mut tickets, mut done) = (vec![None; ids.len()], vec![None; ids.len()]);
        while done.contains(&None) {
            assert!(self.now.since(began).0 < 20_000 * MS, "a command does not commit");
            for ((id, ticket), done) in
                ids.iter().zip(&mut tickets).zip(&mut done).filter(|(_, done)| done.is_none())
            {
                match ticket.map(|ticket| self.machines[at].replies.remove(&(*id, ticket))) {
                    Some(Some(Outcome::Done(sum))) => *done = Some((sum, self.now.since(began).0)),
                    Some(None) => {}
                    Some(Some(_)) | None => {
                        *ticket = self.call(at, |groups, now| groups.propose(now, *id, None, &command)).ok()
                    }
                }
            }
            self.pass(5 * MS);
        }
        done.into_iter().flatten().collect()
    }
}

impl Machine {
    fn step(&mut self, now: Instant) {
        let Some(groups) = &mut self.groups else { return };
        if groups.next_tick() <= now {
            groups.tick(now);
        }
        if let Some((_, batch)) = self.batch.take_if(|(at, _)| *at <= now.0 && !self.is_stalled) {
            self.disk.perform_all(&batch.ops);
            groups.handle_batch_done(now);
        }
        for (_, mut job) in self.reads.extract_if(.., |(at, _)| *at <= now.0) {
            job.run(&mut self.disk);
            groups.handle_job(now, job);
        }
        self.services.tick(groups, now, &|_, _| true);
        while let Some(action) = groups.poll_action() {
            let Some(action) = self.services.intercept(groups, now, action) else { continue };
            match action {
                Action::Disk(batch) => {
                    self.batch = Some((now.0 + batch.ops.iter().map(time_of).sum::<u64>(), batch))
                }
                Action::Job(job)
                    if job.kind() == JobKind::Files
                        && job.group().is_some_and(|id| self.hung.contains(&id)) => {}
                Action::Job(job) if job.kind() == JobKind::Read && self.read_time > 0 => {
                    self.reads.push((now.0.saturating_add(self.read_time), job))
                }
                Action::Job(job) if job.kind() == JobKind::Apply && job.group() == self.stuck => {}
                Action::Job(job) if job.kind() == JobKind::Apply && self.apply_time > 0 => {
                    self.reads.push((now.0 + self.apply_time, job))
                }
                Action::Job(mut job) => {
                    if self.panics && job.kind() == JobKind::Apply {
                        job.fail("a panic");
                    } else {
                        job.run(&mut self.disk);
                    }
                    groups.handle_job(now, job);
                }
                Action::Reply(id, ticket, outcome) => drop(self.replies.insert((id, ticket), outcome)),
                Action::Event(id, event) => self.events.push((id, event)),
                _ => {}
            }
        }
        while let Some((to, datagram)) = groups.poll_transmit(now) {
            self.datagrams += 1;
            let free = self.sent.back().map_or(0, |(at, ..)| *at).max(now.0 + 250 + self.delay);
            self.sent.push_back((
                free + (datagram.len() as u64 * (1 + 125 * self.slowness)).div_ceil(125),
                to,
                datagram.to_vec(),
            ));
        }
    }
}

//! The in-memory cluster of all tests in this program: a clock, disks, a network and one process for each server.
//!
//! It is for tests that assert an exact answer of the API, or a bound on time or traffic. A test of `Raft` alone belongs in
//! `raft-core/scenarios/`, and random faults belong in the simulator.

mod counter;
mod network;
pub(crate) mod node;
mod operator;
pub(crate) mod recordings;
mod replica;
mod requests;

use std::collections::BTreeMap;

use raft_core::journal::{Files, Journal, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::replica::ReplicaConfig;
use raft_core::{
    ClusterId, Configuration, Epoch, Identity, Incarnation, Instant, Member, NodeId, RestoreError, Restored,
    Span,
};

pub(crate) use self::counter::{Clock, Command, Counter, filler};
pub(crate) use self::network::{Network, Packet, involves, is_comparison, is_forward, is_forward_answer};
pub(crate) use self::replica::{ReplicaProcess, write_snapshot};

/// A test fails if it waits longer than this for a condition.
const WAIT_MAX: Span = Span::from_millis(30_000);

/// What runs on a server. A crash loses all of it.
pub(crate) trait Process: Sized {
    /// The settings and observations that all processes of a cluster share.
    type Shared: Default;

    fn start(cluster: &mut Cluster<Self>, id: u64, disk: (Journal, Restored)) -> Result<Self, RestoreError>;
    fn receive(cluster: &mut Cluster<Self>, id: u64, packet: Packet);
    /// Performs all actions that take no time.
    fn drain(cluster: &mut Cluster<Self>, id: u64);
    fn next_tick(&self) -> Option<Instant>;
    fn tick(&mut self, now: Instant);
    /// What a failed test prints about the process.
    fn describe(&self) -> String;
}

/// Messages arrive in order and disks sync at once, unless the test says otherwise.
pub(crate) struct Cluster<P: Process = ReplicaProcess> {
    pub(crate) now: Instant,
    /// If set, the clock advances in steps of this length. Otherwise it jumps to the next tick or arrival.
    pub(crate) time_step: Option<Span>,
    /// The settings of the processes that start from now on.
    pub(crate) config: ReplicaConfig,
    pub(crate) journal: JournalConfig,
    pub(crate) on_damage: OnDamage,
    /// The seed of the last start.
    pub(crate) seed: u64,
    pub(crate) network: Network,
    pub(crate) disks: BTreeMap<u64, Files>,
    /// To pause a process, remove it and insert it again later.
    pub(crate) processes: BTreeMap<u64, P>,
    pub(crate) hosts: P::Shared,
}

impl<P: Process> Drop for Cluster<P> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("at {:?}, with a latency of {:?}", self.now, self.network.latency);
            self.processes.iter().for_each(|(id, process)| eprintln!("{id}: {}", process.describe()));
        }
    }
}

/// Servers.
impl<P: Process> Cluster<P> {
    /// A cluster without servers.
    pub(crate) fn empty(config: ReplicaConfig) -> Cluster<P> {
        Cluster {
            now: Instant(1_000_000),
            time_step: None,
            config,
            journal: JournalConfig { segment_bytes: 64 << 10, ..JournalConfig::default() },
            on_damage: OnDamage::Refuse,
            seed: 0,
            network: Network::new(),
            disks: BTreeMap::new(),
            processes: BTreeMap::new(),
            hosts: P::Shared::default(),
        }
    }

    /// Starts the servers from 1 to `servers` with new disks. Any other member of `founding` stays down.
    pub(crate) fn bootstrap(mut self, founding: &Configuration, servers: u64) -> Cluster<P> {
        (1..=servers).for_each(|id| self.start_from(id, directory(member(id), Epoch(0), founding)));
        self
    }

    /// Starts a server. If it is running, it crashes first.
    pub(crate) fn try_start(&mut self, id: u64) -> Result<(), RestoreError> {
        let disk = self.recover(id)?;
        self.seed += 1;
        let process = P::start(self, id, disk)?;
        self.processes.insert(id, process);
        Ok(())
    }

    pub(crate) fn start(&mut self, id: u64) {
        self.try_start(id).unwrap();
    }

    pub(crate) fn start_from(&mut self, id: u64, files: Files) {
        self.disks.insert(id, files);
        self.start(id);
    }

    /// Starts a server with a new disk. It waits to be added.
    pub(crate) fn join(&mut self, id: u64, epoch: Epoch) {
        let incarnation = Incarnation(if self.disks.contains_key(&id) { 200 } else { 100 } + id);
        self.start_from(
            id,
            directory(Member { id: NodeId(id), incarnation }, epoch, &Configuration::default()),
        );
    }

    pub(crate) fn crash(&mut self, id: u64) {
        self.processes.remove(&id);
    }

    /// Stops a server, and recovers its disk.
    pub(crate) fn recover(&mut self, id: u64) -> Result<(Journal, Restored), RestoreError> {
        self.crash(id);
        let recovery = Recovery::start(self.journal.clone(), &self.disks[&id], self.on_damage)?;
        perform(self.disk(id), recovery.ops());
        Ok(recovery.finish())
    }

    pub(crate) fn disk(&mut self, id: u64) -> &mut Files {
        self.disks.get_mut(&id).unwrap()
    }

    pub(crate) fn process(&mut self, id: u64) -> &mut P {
        self.processes.get_mut(&id).unwrap()
    }

    /// The servers that are running.
    pub(crate) fn ids(&self) -> Vec<u64> {
        self.processes.keys().copied().collect()
    }
}

/// The event loop.
impl<P: Process> Cluster<P> {
    /// Does everything that takes no time.
    pub(crate) fn settle(&mut self) {
        loop {
            self.ids().into_iter().for_each(|id| P::drain(self, id));
            if !self.deliver() {
                return;
            }
        }
    }

    pub(crate) fn run(&mut self, millis: u64) {
        self.run_for(Span::from_millis(millis));
    }

    pub(crate) fn run_for(&mut self, span: Span) {
        let end = self.now.plus(span);
        self.settle();
        while self.now < end {
            self.step(end);
        }
    }

    /// Checks a condition after each step of the clock, until it holds. Returns how many milliseconds that took.
    #[track_caller]
    pub(crate) fn run_until(&mut self, mut holds: impl FnMut(&mut Cluster<P>) -> bool) -> u64 {
        let start = self.now;
        while !holds(self) {
            assert!(self.now.since(start) < WAIT_MAX, "the condition does not hold after {WAIT_MAX:?}");
            self.settle();
            // An idle cluster may have no next event.
            self.step(self.now.plus(Span::from_millis(100)));
        }
        self.now.since(start).0 / 1_000
    }

    fn step(&mut self, end: Instant) {
        let ticks = self.processes.values().filter_map(P::next_tick);
        let next = match self.time_step {
            Some(step) => self.now.plus(step),
            None => ticks.chain(self.network.next_arrival()).min().unwrap_or(end),
        };
        self.now = next.clamp(self.now, end);
        self.deliver();
        self.processes.values_mut().for_each(|process| process.tick(self.now));
        self.settle();
    }

    /// Returns whether a packet was due.
    fn deliver(&mut self) -> bool {
        let arrived = self.network.take_arrived(self.now);
        let is_any = !arrived.is_empty();
        for (to, packet) in arrived {
            if self.processes.contains_key(&to) {
                P::receive(self, to, packet);
            }
        }
        is_any
    }
}

/// A server with its first disk.
pub(crate) fn member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(100 + id) }
}

pub(crate) fn identity(id: u64) -> Identity {
    Identity { cluster: ClusterId(7), epoch: Epoch(0), member: member(id) }
}

/// The configuration of the voters from 1 to `count`.
pub(crate) fn voters(count: u64) -> Configuration {
    Configuration::of_voters((1..=count).map(member))
}

/// A new data directory.
pub(crate) fn directory(member: Member, epoch: Epoch, founding: &Configuration) -> Files {
    let mut files = Files::new();
    perform(&mut files, &initialise(Identity { epoch, member, ..identity(member.id.0) }, founding));
    files
}

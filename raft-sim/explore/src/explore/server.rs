//! One server: the production core, its journal and its disk. A step depends on nothing but the server and the event.

mod cues;
mod machine;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use raft_core::journal::{
    DiskOp, Files, Journal, JournalConfig, OnDamage, Recovery, SECTOR_BYTES, initialise, perform,
};
use raft_core::message::Envelope;
use raft_core::{
    Action, ChangeOutcome, ClusterId, Config, Configuration, Epoch, Identity, Incarnation, Index, Instant,
    LogId, Member, NodeId, Raft, ReadBasis, ReadId, Restored, Severity, Span, Term, wire,
};
use raft_sim_oracles::failure::panic_message;
use xxhash_rust::xxh3::xxh3_128;

use super::canonical::{Canonical, Matters};
use super::script::{Script, Situation};
use super::symmetry::Permutation;
use super::{Bounds, Broken, Event};

/// An age that is measured in heartbeat intervals reaches the election timeout with this number.
pub(super) const INTERVALS: u64 = 3;
pub(super) const HEARTBEAT: Span = Span::from_millis(100);
/// Nothing is sent again, and nothing is given up: these spans never end.
const ENDLESS: Span = Span::from_millis(1_000_000_000);
/// The clocks begin late enough that everything may have an age.
const START: Instant = Instant(1_000_000_000_000);
const JOURNAL: JournalConfig =
    JournalConfig { segment_bytes: 4_096, batch_bytes_max: 1 << 16, recovered_bytes_max: 1 << 20 };

/// What is the same for all servers of a world.
#[derive(Debug, Default)]
pub(super) struct Hosting {
    config: Arc<Config>,
    matters: Matters,
    pub(super) bounds: Bounds,
    /// None in a world without a script, where no server may stop.
    pub(super) script: Option<Script>,
}

impl Hosting {
    pub(super) fn new(bounds: Bounds, script: Option<Script>) -> Arc<Hosting> {
        let mut config = Config {
            election_timeout: Span(HEARTBEAT.0 * INTERVALS),
            heartbeat_interval: HEARTBEAT,
            retransmit_after: ENDLESS,
            retransmit_min: ENDLESS,
            recall_timeout: Span(0),
            catch_up_timeout: ENDLESS,
            read_timeout: ENDLESS,
            proposal_timeout: ENDLESS,
            // A leader queues a question that arrives again once more.
            reads_max: 2,
            ..Config::default()
        };
        let mut matters = Matters { promises: bounds.damages > 0, links: bounds.changes > 0, rest: false };
        if let Some(script) = &script {
            config = Config {
                retransmit_after: HEARTBEAT,
                retransmit_min: HEARTBEAT,
                recall_timeout: if script.recalls { HEARTBEAT } else { Span(0) },
                quiescence: script.quiesces,
                lease_drift_ppm: script.has_leases.then_some(0),
                trailing_entries: 0,
                ..config
            };
            matters = Matters { promises: true, links: true, rest: true };
        }
        Arc::new(Hosting { config: Arc::new(config), matters, bounds, script })
    }

    /// A hash of a message whose members have changed places.
    pub(super) fn message_digest_at(&self, envelope: &Envelope, permutation: Permutation) -> u128 {
        let mut bytes = Canonical::new(0, permutation, self.matters);
        bytes.add(envelope);
        bytes.digest()
    }
}

/// A server between two events.
#[derive(Clone, Debug)]
pub(super) struct Server {
    hosting: Arc<Hosting>,
    pub(super) raft: Raft,
    disk: Arc<Disk>,
    now: Instant,
    /// For so long it was quiet, and the time of its core stood still.
    slept: u64,
    /// Its state machine: the term and the hash of each entry that it applied.
    machine: Vec<(Term, u64)>,
    /// Its host has said that the state machine is damaged.
    lacks_state: bool,
    /// A copy of its data directory.
    copy: Option<Arc<Files>>,
    /// It has started from that copy.
    is_set_back: bool,
    /// Its machine is gone, or it has stopped for good.
    pub(super) is_down: bool,
}

#[derive(Clone, Debug)]
struct Disk {
    journal: Journal,
    /// What a crash leaves.
    files: Files,
    /// The batch under way. A crash leaves its first operations, up to a sync.
    under_way: Vec<DiskOp>,
}

/// What a step did, beside the server's own state.
#[derive(Clone, Debug, Default)]
pub(super) struct Effects {
    pub(super) sent: Vec<Envelope>,
    pub(super) facts: Vec<Fact>,
    pub(super) reached: Vec<Situation>,
}

/// What the rules of `ledger.rs` want to know of a step.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Fact {
    /// The server leads since this step.
    Elected(Term),
    /// The server knows that its log is committed through this entry. The server's term: the first one to know it is the leader.
    Committed(Index, Term),
    /// The server applied a command, with this hash.
    Applied(Index, u64),
    /// The server told its client that a command can never commit.
    Lost(LogId),
    /// A client asked the server to read.
    Asked(ReadId),
    /// The server may answer the read from a state through this index.
    Answered(ReadId, Index),
    /// A snapshot replaced the server's state by that of the commands with these hashes.
    Restored(Vec<u64>),
    /// The server took a command at this index.
    Proposed(Index),
    /// A server of a later epoch has answered this one.
    Met,
}

/// The server with this number, counted from 0.
pub(super) fn member(number: usize) -> Member {
    Member { id: NodeId(number as u64 + 1), incarnation: Incarnation(1) }
}

impl Server {
    /// The servers of a world, by number.
    pub(super) fn found_all(hosting: &Arc<Hosting>) -> Result<Vec<Server>, Broken> {
        hosting.bounds.servers().map(|number| Server::found(number, hosting)).collect()
    }

    /// A server an election timeout after its first start: it may vote, and its own timer has not ended yet. One that is not a voter
    /// yet waits to be added.
    fn found(number: usize, hosting: &Arc<Hosting>) -> Result<Server, Broken> {
        let identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(number) };
        let mut files = Files::new();
        let voters = 0..usize::from(hosting.bounds.voters);
        let founding = if voters.contains(&number) {
            Configuration::of_voters(voters.map(member))
        } else {
            Configuration::default()
        };
        perform(&mut files, &initialise(identity, &founding));
        let mut server = Server::start(files, hosting, 1)?;
        server.now = server.now.plus(hosting.config.election_timeout);
        server.raft.tick(server.now);
        Ok(server)
    }

    fn start(mut files: Files, hosting: &Arc<Hosting>, seed: u64) -> Result<Server, Broken> {
        let (journal, restored) = recover(&mut files)?;
        let raft = Raft::new(hosting.config.clone(), restored, START, seed).map_err(refused)?;
        Ok(Server {
            hosting: hosting.clone(),
            raft,
            disk: Arc::new(Disk { journal, files, under_way: Vec::new() }),
            now: START,
            slept: 0,
            machine: Vec::new(),
            lacks_state: false,
            copy: None,
            is_set_back: false,
            is_down: false,
        })
    }

    /// Starts anew with these files.
    fn restart(&self, files: Files) -> Result<Server, Broken> {
        let started = Server::start(files, &self.hosting, 1)?;
        Ok(Server { copy: self.copy.clone(), is_set_back: self.is_set_back, ..started })
    }

    /// Starts anew after a rest, with a damaged disk. What the server has promised is still there, or it abstains.
    fn start_damaged(&self, files: Files) -> Result<Server, Broken> {
        let next = self.restart(files)?;
        let (before, after) = (self.raft.status(), next.raft.status());
        if !after.abstaining && (after.term < before.term || !next.log().starts_with(&self.log())) {
            let what = format!(
                "its log ended with entry {} in {}, and after a start with {} in {}; it does not abstain",
                before.last, before.term, after.last, after.term
            );
            return Err(Broken::new("committed-never-lost", what));
        }
        Ok(next)
    }

    /// Whether a batch is under way on the disk.
    pub(super) fn is_writing(&self) -> bool {
        !self.disk.under_way.is_empty()
    }

    /// After how many operations of the batch under way a crash may come: at its beginning, and after each sync.
    pub(super) fn crash_points(&self) -> impl Iterator<Item = u16> + use<> {
        let syncs: Vec<u16> = (1..)
            .zip(&self.disk.under_way)
            .filter(|(_, op)| matches!(op, DiskOp::Sync { .. } | DiskOp::SyncDirectory))
            .map(|(place, _)| place)
            .collect();
        std::iter::once(0).chain(syncs)
    }

    /// Its files if it crashes after this many operations of the batch under way.
    fn after_crash(&self, kept: u16) -> Files {
        let mut files = self.disk.files.clone();
        perform(&mut files, &self.disk.under_way[..usize::from(kept)]);
        files
    }

    /// The sectors of its disk while it rests, by number.
    pub(super) fn sectors(&self) -> impl Iterator<Item = u16> + use<> {
        let bytes: usize = self.disk.files.values().map(Vec::len).sum();
        let sectors = if self.is_writing() { 0 } else { bytes / SECTOR_BYTES as usize };
        0..sectors as u16
    }

    /// The file in which a sector is, and where it begins there.
    fn place_of(&self, sector: u16) -> Option<(&str, usize)> {
        let mut offset = usize::from(sector) * SECTOR_BYTES as usize;
        for (file, bytes) in &self.disk.files {
            if offset < bytes.len() {
                return Some((file, offset));
            }
            offset -= bytes.len();
        }
        None
    }

    /// Its files after a rest, with which its journal has sealed them, and one damaged sector. None if that can't happen here.
    fn damaged(&self, sector: u16, damage: impl Fn(u8) -> u8) -> Option<Files> {
        let (file, offset) = self.place_of(sector).filter(|_| !self.is_writing())?;
        let Disk { mut journal, mut files, .. } = Disk::clone(&self.disk);
        journal.seal();
        if let Some(seal) = journal.poll_batch() {
            perform(&mut files, &seal.ops);
        }
        let bytes = &mut files.get_mut(file)?[offset..offset + SECTOR_BYTES as usize];
        bytes.iter_mut().for_each(|byte| *byte = damage(*byte));
        Some(files)
    }

    /// Performs an event. Returns the server after it, and what it did. None if the event has no effect here, as a proposal at a follower.
    pub(super) fn step(&self, event: Event<&[u8]>) -> Result<Option<(Server, Effects)>, Broken> {
        if self.is_down {
            return Ok(None);
        }
        let stepped = catch_unwind(AssertUnwindSafe(|| self.try_step(event)));
        stepped.unwrap_or_else(|panic| Err(Broken::new("panic", panic_message(panic.as_ref()))))
    }

    fn try_step(&self, event: Event<&[u8]>) -> Result<Option<(Server, Effects)>, Broken> {
        let (mut next, mut effects) = (self.clone(), Effects::default());
        match event {
            Event::Receive(bytes) => next.receive_message(bytes, &mut effects)?,
            Event::Cue(cue) if next.take_cue(cue, &mut effects)? => {}
            Event::Cue(_) => return Ok(None),
        }
        next.run(&mut effects)?;
        let (before, after) = (self.raft.term(), next.raft.term());
        if after < before && !event.is_start() {
            return Err(Broken::new("monotonic", format!("the term went back from {before} to {after}")));
        }
        next.note_progress(self, &mut effects);
        next.note_situations(self, &mut effects);
        Ok(Some((next, effects)))
    }

    fn receive_message(&mut self, bytes: &[u8], effects: &mut Effects) -> Result<(), Broken> {
        let envelope =
            wire::from_bytes(bytes).map_err(|error| Broken::new("violation", error.to_string()))?;
        self.note_arrival(&envelope, effects);
        match self.raft.handle_message(self.now, envelope) {
            Err(violation) if violation.severity() == Severity::SafetyBroken => {
                Err(Broken::new("violation", violation.to_string()))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Performs all actions that the core asks for.
    fn run(&mut self, effects: &mut Effects) -> Result<(), Broken> {
        loop {
            while let Some(action) = self.raft.poll_action() {
                self.perform(action, effects)?;
            }
            if self.raft.requested_snapshot().is_some_and(|least| least.0 <= self.machine.len() as u64)
                && self.take_snapshot()?
            {
                continue;
            }
            if self.disk.journal.is_idle() || self.is_writing() {
                break;
            }
            let disk = Arc::make_mut(&mut self.disk);
            let Some(batch) = disk.journal.poll_batch() else { break };
            disk.under_way = batch.ops;
            if !self.hosting.bounds.slow_disks {
                self.finish_batch();
            }
        }
        if let Some(cause) = self.raft.stopped().cloned() {
            return self.handle_stop(cause, effects);
        }
        self.raft.check_invariants().map_err(|what| Broken::new("core", what))
    }

    fn perform(&mut self, action: Action, effects: &mut Effects) -> Result<(), Broken> {
        match action {
            Action::Send(envelope) => effects.sent.push(envelope),
            Action::Persist(persist) => Arc::make_mut(&mut self.disk).journal.submit(persist),
            Action::Apply(entries) => self.apply(&entries, effects),
            Action::ReadReady(read, index, basis) => {
                effects.facts.push(Fact::Answered(read, index));
                effects.reached.extend((basis == ReadBasis::Lease).then_some(Situation::LeaseRead));
            }
            Action::Lost(entry) => effects.facts.push(Fact::Lost(entry)),
            Action::ChangeEnded(_, ChangeOutcome::Done) => effects.reached.push(Situation::ChangeDone),
            Action::Unknown(_)
            | Action::ReadFailed(..)
            | Action::ChangeEnded(..)
            | Action::RoleChanged(_) => {}
            Action::Receive(chunk) => self.receive(&chunk),
            Action::Restore(_) => self.restore(effects)?,
            Action::Load(request) => self.load(request),
        }
        Ok(())
    }

    /// The batch under way is synced.
    fn finish_batch(&mut self) {
        let disk = Arc::make_mut(&mut self.disk);
        perform(&mut disk.files, &std::mem::take(&mut disk.under_way));
        if let Some(done) = disk.journal.handle_batch_done() {
            self.raft.handle_durable(self.now, done);
        }
    }

    fn note_progress(&self, before: &Server, effects: &mut Effects) {
        let (now, earlier) = (self.raft.status(), before.raft.status());
        let was_leader = before.raft.is_leader() && earlier.term == now.term;
        if self.raft.is_leader() && !was_leader {
            effects.facts.insert(0, Fact::Elected(now.term));
        }
        if now.commit > earlier.commit {
            effects.facts.push(Fact::Committed(now.commit, now.term));
        }
    }

    /// The terms of the entries in the log, and of those that a snapshot has replaced.
    pub(super) fn log(&self) -> Vec<Term> {
        let last = self.raft.status().last.index.0;
        let applied = |index: u64| Some(self.machine.get(index as usize - 1)?.0);
        let logged = |index: u64| Some(self.raft.id_at(Index(index))?.term);
        (1..=last).filter_map(|index| logged(index).or_else(|| applied(index))).collect()
    }

    /// A hash that is equal for servers that behave alike, after all servers have changed places in this way.
    pub(super) fn digest_at(&self, permutation: Permutation) -> u128 {
        let mut bytes = Canonical::new(self.now.0 - self.slept, permutation, self.hosting.matters);
        if self.is_down {
            return xxh3_128(&self.raft.identity().member.id.0.to_le_bytes());
        }
        // The image of a core leaves out an incoming snapshot. Here each is one piece, which is installed in the step in which it comes.
        bytes.add(&(&self.raft, &self.machine, self.is_set_back));
        if let Some(copy) = &self.copy {
            add_disk(&mut bytes, copy);
        }
        add_disk(&mut bytes, &self.disk.files);
        if self.is_writing() {
            self.crash_points().skip(1).for_each(|kept| add_disk(&mut bytes, &self.after_crash(kept)));
        }
        bytes.digest()
    }
}

/// Runs recovery on these files.
fn recover(files: &mut Files) -> Result<(Journal, Restored), Broken> {
    let recovery = Recovery::start(JOURNAL, files, OnDamage::Abstain).map_err(refused)?;
    perform(files, recovery.ops());
    Ok(recovery.finish())
}

fn refused(error: impl std::fmt::Display) -> Broken {
    Broken::new("recovery-refused", format!("it can't start: {error}"))
}

/// Adds what a start would find on a disk. How the journal arranged it does not matter.
fn add_disk(bytes: &mut Canonical, files: &Files) {
    let Ok(recovery) = Recovery::start(JOURNAL, files, OnDamage::Abstain) else {
        return bytes.add(&"it can't start");
    };
    let restored: Restored = recovery.finish().1;
    bytes.add(&(restored.hard_state(), restored.base(), restored.last(), restored.entries()));
    bytes.add(&(restored.boot(), restored.configuration(), restored.knowledge()));
    bytes.add(&restored.snapshot());
}

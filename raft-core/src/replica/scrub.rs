//! Scrubbing: finds the damage of a disk while the state in memory can still repair it.

use super::store::StoreError;
use super::{Applier, Replica, StateMachine};
use crate::journal::{Cursor, DamagedFile, LogFile, ScrubJob, Scrubbed};
use crate::types::{Instant, Span};

/// Detects disk damage early, by repeatedly reading a replica's snapshot and log at a limited rate.
///
/// Without a scrubber, damage is noticed only at the next start. After a power cut, all members start at the same time,
/// and a cluster of three can't elect a leader if two members then find damage.
///
/// # Example
/// ```
/// use raft_core::Instant;
/// use raft_core::journal::Directory;
/// use raft_core::replica::{Replica, Scrubber, StateMachine};
///
/// /// Call it at `next_tick`, and then poll the replica. A real host runs the job on another thread.
/// fn scrub<S: StateMachine>(scrubber: &mut Scrubber, replica: &mut Replica<S>, files: &dyn Directory, now: Instant) {
///     let Some(job) = scrubber.poll(now, replica) else { return };
///     let scrubbed = job.run(&mut |file, offset, bytes| files.read(file, offset, bytes));
///     if let Some(damaged) = scrubber.finish(now, scrubbed, replica) {
///         println!("the disk is failing: {damaged}");
///         replica.repair(&damaged);
///     }
/// }
/// ```
#[derive(Clone, Debug)]
pub struct Scrubber {
    bytes_per_second: u64,
    pause: Span,
    /// None between two rounds.
    round: Option<Cursor>,
    /// Whether each round ends with the store, and where the round continues once it has reached the store.
    includes_store: bool,
    store_offset: Option<u64>,
    /// The next job is due so long after this moment. None while one is under way.
    wait: Option<(Instant, Span)>,
    rounds: u64,
}

impl Scrubber {
    /// The default rate: 1 MiB a second.
    pub const BYTES_PER_SECOND: u64 = 1 << 20;
    /// The default time between two rounds: ten minutes.
    pub const PAUSE: Span = Span(600_000_000);

    /// Creates a scrubber with the default rate and pause. It begins with a pause, because recovery has just read
    /// everything.
    #[must_use]
    pub fn new(now: Instant) -> Scrubber {
        let (bytes_per_second, pause) = (Scrubber::BYTES_PER_SECOND, Scrubber::PAUSE);
        Scrubber {
            bytes_per_second,
            pause,
            round: None,
            includes_store: false,
            store_offset: None,
            wait: Some((now, pause)),
            rounds: 0,
        }
    }

    /// Makes each round end with the store of an on-disk state machine. Call [`poll_store`](Scrubber::poll_store) after
    /// each [`poll`](Scrubber::poll) that returns no job.
    #[must_use]
    pub fn with_store(self) -> Scrubber {
        Scrubber { includes_store: true, ..self }
    }

    /// Sets the rate, and the time between two rounds. With a rate of 0 nothing is read. The next job is due at once.
    pub fn set_pace(&mut self, now: Instant, bytes_per_second: u64, pause: Span) {
        (self.bytes_per_second, self.pause) = (bytes_per_second, pause);
        self.wait = self.wait.map(|_| (now, Span(0)));
    }

    /// When to [poll](Scrubber::poll) next. Returns `None` while a job is in progress, or if the rate is 0.
    #[must_use]
    pub fn next_tick(&self) -> Option<Instant> {
        self.wait.filter(|_| self.bytes_per_second > 0).map(|(from, wait)| from.plus(wait))
    }

    /// The next job, if it is due.
    #[must_use]
    pub fn poll<S: StateMachine>(&mut self, now: Instant, replica: &Replica<S>) -> Option<ScrubJob> {
        // A clock that was set back delays nothing for long.
        self.wait = self.wait.map(|(from, wait)| (from.min(now), wait));
        self.next_tick().filter(|due| *due <= now && self.store_offset.is_none())?;
        let job = replica.journal.plan_scrub(self.round);
        if job.is_some() {
            self.wait = None;
        } else if self.includes_store && replica.raft.uses_checkpoints() {
            self.store_offset = Some(0);
        } else {
            self.end_round(now);
        }
        job
    }

    /// The offset to pass to [`Applier::scrub`], if that is due.
    #[must_use]
    pub fn poll_store(&mut self, now: Instant) -> Option<u64> {
        self.next_tick().filter(|due| *due <= now)?;
        self.store_offset.inspect(|_| self.wait = None)
    }

    /// Reports the result of [`Applier::scrub`]. Returns about how many bytes were checked.
    pub fn finish_store(&mut self, now: Instant, next: Option<u64>) -> u64 {
        let bytes = Scrubber::store_bytes(self.store_offset.unwrap_or(0), next);
        self.store_offset = next;
        if next.is_some() {
            self.wait_for(now, bytes)
        } else {
            self.end_round(now)
        }
        bytes
    }

    /// About how many bytes a call of [`Applier::scrub`] has read. It may have skipped unused space.
    #[doc(hidden)]
    #[must_use]
    pub fn store_bytes(offset: u64, next: Option<u64>) -> u64 {
        next.map_or(0, |next| next.saturating_sub(offset).min(256 << 10))
    }

    fn wait_for(&mut self, now: Instant, bytes: u64) {
        self.wait = Some((now, Span(bytes.saturating_mul(1_000_000).div_ceil(self.bytes_per_second.max(1)))));
    }

    fn end_round(&mut self, now: Instant) {
        (self.round, self.wait, self.rounds) = (None, Some((now, self.pause)), self.rounds + 1);
    }

    /// Reports the result of the last job. Returns the damage that the job found, unless the replica has since replaced
    /// the file. A failed read counts as damage.
    #[must_use]
    pub fn finish<S: StateMachine>(
        &mut self,
        now: Instant,
        scrubbed: Scrubbed,
        replica: &Replica<S>,
    ) -> Option<DamagedFile> {
        self.round = Some(scrubbed.next);
        self.wait_for(now, scrubbed.bytes());
        scrubbed.damage.filter(|damaged| replica.journal.confirms(damaged))
    }

    /// How many rounds have ended.
    #[must_use]
    pub fn rounds(&self) -> u64 {
        self.rounds
    }
}

impl<S: StateMachine> Applier<S> {
    /// Whether the state machine keeps its state on disk.
    #[must_use]
    pub fn has_store(&mut self) -> bool {
        self.state.store().is_some()
    }

    /// Checks a part of the store for damage: see [`DiskMachine::scrub`](super::store::DiskMachine::scrub).
    ///
    /// # Errors
    /// The store is damaged, or has failed before. Call [`Replica::handle_applier_failed`].
    pub fn scrub(&mut self, offset: u64) -> Result<Option<u64>, StoreError> {
        self.check_whole()?;
        self.state.store().map_or(Ok(None), |store| store.scrub(offset)).inspect_err(|_| self.note_failure())
    }
}

impl<S: StateMachine> Replica<S> {
    /// Replaces a damaged file with a snapshot of this node's state, as soon as the state contains all entries that the
    /// file may hold. The node keeps running meanwhile, and needs no other member. A follower that lacks those entries
    /// receives the snapshot instead.
    ///
    /// The repair writes a snapshot, and may create a log segment. Postpone it to a later scrub round if the disk has
    /// no space for a segment, or if the read failed for a reason unrelated to the file, such as a lack of file
    /// descriptors.
    pub fn repair(&mut self, damaged: &DamagedFile) {
        self.repair_file(damaged.file);
    }

    pub(super) fn repair_file(&mut self, file: LogFile) {
        match file {
            LogFile::Snapshot(serial) if self.journal.is_current(serial) => self.raft.note_damaged_snapshot(),
            LogFile::Snapshot(_) => {}
            LogFile::Segment(number) => {
                self.journal
                    .retire_segment(number)
                    .into_iter()
                    .for_each(|through| self.raft.note_damaged_log(through));
            }
        }
    }
}

//! The work that a detached replica has for its applier, and how the applier does it.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use super::applier::{Applied, Applier, Glance, Rules};
use super::digests::{HashJob, Measured, Taking};
use super::sessions::Sessions;
use super::snapshots::DueSnapshot;
use super::types::check_stored;
use super::{RestoreJob, SessionId, StateMachine, StopReason, Ticket};
use crate::entry::Entry;
use crate::journal::ReadBytes;
use crate::message::StateDigest;
use crate::short_queue::ShortQueue;
use crate::snapshot::{Source, SourceError};
use crate::types::{Index, LogId};

/// A unit of work for the state machine: applying entries and answering queries, freezing or restoring a snapshot,
/// taking a digest, or syncing the store. Pass it to [`Applier::run`].
#[derive(Clone)]
#[must_use]
pub struct Work<S: StateMachine> {
    pub(super) task: Task<S::Query>,
    pub(super) rules: Rules,
    /// What a recorder wants to see of the state afterwards.
    pub(super) look: Option<Look>,
}

/// Among many groups, most works have a single entry. It needs no allocation, which another thread would have to free.
pub(super) type Few<T> = ShortQueue<T, 1>;

#[derive(Clone)]
pub(super) enum Task<Q> {
    /// Each query is answered if the state reaches its index.
    Apply {
        entries: Few<Entry>,
        queries: Vec<(Index, Ticket, Q)>,
    },
    Freeze(Box<DueSnapshot>),
    Restore(Box<RestoreJob>),
    /// With `is_elsewhere`, the output of `write` is not hashed here.
    Digest {
        build: Option<u64>,
        is_elsewhere: bool,
    },
    CheckStability,
    /// Without a checkpoint.
    Sync,
    /// A recorder's work, of which the replica knows nothing.
    Nothing,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Look {
    Digest,
    State,
}

/// The state after a work, for a recorder.
#[derive(Clone)]
pub(super) struct Seen<I> {
    /// Of the state and of the sessions.
    pub(super) digests: (Option<u64>, u64),
    pub(super) frozen: Option<(Sessions, I)>,
}

/// The result of a [`Work`]. Give it to [`Replica::handle_worked`](super::Replica::handle_worked).
#[derive(Clone)]
#[must_use]
pub struct Worked<S: StateMachine> {
    pub(super) done: Done<S::Response, S::Answer, S::Image>,
    /// The replica must stop, after it has taken what was done.
    pub(super) failure: Option<StopReason>,
    pub(super) glance: Glance,
    /// How often the host let the work go on.
    pub(super) steps: u32,
    pub(super) seen: Option<Box<Seen<S::Image>>>,
}

/// The content of a snapshot. A checkpoint has none.
type Content<I> = Option<Box<(Sessions, I)>>;

#[derive(Clone)]
#[allow(clippy::large_enum_variant, reason = "the largest one is the most frequent")]
pub(super) enum Done<R, A, I> {
    Applied {
        entries: Few<Applied<R, A>>,
        /// The entries of the work. They share their commands with the backlog, so only the replica's thread touches the reference counts.
        spent: Few<Entry>,
        answers: Vec<(Ticket, A)>,
        /// The sessions above the limit of bytes.
        excess: Vec<SessionId>,
    },
    Frozen(Box<DueSnapshot>, Content<I>),
    /// The digest of the new state, if one is due; or the snapshot could not be read, and the state is as it was.
    Restored(LogId, Result<Option<StateDigest>, SourceError>),
    Digest(Measured),
    /// Whether equal states have equal digests.
    Stability(bool),
    /// The host takes the job out.
    Hashing(Option<Box<HashJob<I>>>),
    Nothing,
}

impl<S: StateMachine> Work<S> {
    /// Whether this work restores a snapshot. No other kind of work reads the data directory.
    #[must_use]
    pub fn is_restore(&self) -> bool {
        matches!(self.task, Task::Restore(_))
    }
}

#[cfg(feature = "groups")]
#[doc(hidden)]
impl<S: StateMachine> Work<S> {
    /// Prefetches the beginning of the first command.
    #[inline]
    pub fn prefetch(&self) {
        if let Task::Apply { entries, .. } = &self.task
            && let Some(Entry { payload: crate::entry::Payload::Command(command), .. }) = entries.front()
        {
            crate::prefetch::prefetch(&command[..command.len().min(512)]);
        }
    }
}

#[cfg(feature = "groups")]
#[doc(hidden)]
impl<S: StateMachine> Applier<S> {
    /// Prefetches the first session, which among many groups is often the only one.
    #[inline]
    pub fn prefetch_session(&self) {
        self.sessions.prefetch_first();
    }

    /// Prefetches the oldest stored response of the first session. The next command of that session discards it.
    #[inline]
    pub fn prefetch_response(&self) {
        self.sessions.prefetch_first_response();
    }
}

impl<S: StateMachine> fmt::Debug for Work<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.task {
            Task::Apply { entries, queries } => {
                write!(f, "{} entries, {} queries", entries.len(), queries.len())
            }
            Task::Freeze(due) if due.is_whole => write!(f, "freeze at {}", due.last),
            Task::Freeze(due) => write!(f, "sync at {}", due.last),
            Task::Restore(job) => write!(f, "restore {}", job.last),
            Task::Digest { .. } => f.write_str("digest"),
            Task::CheckStability => f.write_str("check the digest"),
            Task::Sync => f.write_str("sync"),
            Task::Nothing => f.write_str("look at the state"),
        }
    }
}

impl<S: StateMachine> fmt::Debug for Worked<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Worked")
            .field("steps", &self.steps)
            .field("failure", &self.failure)
            .finish_non_exhaustive()
    }
}

/// Asks the host whether the time is up, until it is.
struct Slice<'a> {
    is_time_up: &'a mut dyn FnMut() -> bool,
    is_over: bool,
    steps: u32,
}

impl Slice<'_> {
    /// Whether the item at this place of a list is to be done. The first one always is, so nothing starves.
    fn takes(&mut self, place: usize) -> bool {
        if place > 0 && !self.is_over {
            self.is_over = (self.is_time_up)();
            self.steps += u32::from(!self.is_over);
        }
        place == 0 || !self.is_over
    }
}

impl<S: StateMachine> Applier<S> {
    /// Performs a unit of work, on any thread. `read` returns bytes of a file in the data directory, as for a
    /// [`RestoreJob`].
    ///
    /// Clients get their answers only when this call returns. It therefore calls `is_time_up` between commands and
    /// between queries, and that function should return `true` after a few milliseconds. Whatever is left is handed out
    /// again as the next unit of work.
    pub fn run(
        &mut self,
        work: Work<S>,
        read: &mut ReadBytes<'_>,
        is_time_up: &mut dyn FnMut() -> bool,
    ) -> Worked<S> {
        let (mut slice, mut done) = (Slice { is_time_up, is_over: false, steps: 0 }, Done::Nothing);
        let whole = self.check_whole().map_err(StopReason::from);
        let result = whole.and_then(|()| match work.task {
            Task::Apply { entries, queries } => {
                let (mut applied, mut answers) = (Few::with_capacity(entries.len()), Vec::new());
                let result = self
                    .apply_all(&entries, work.rules, &mut slice, &mut applied)
                    .and_then(|()| self.answer_all(queries, &mut slice, &mut answers));
                done = Done::Applied {
                    entries: applied,
                    spent: entries,
                    answers,
                    excess: self.sessions.excess(work.rules.session_bytes_max),
                };
                result
            }
            Task::Freeze(due) => self.content(due.is_whole).map(|content| done = Done::Frozen(due, content)),
            Task::Restore(job) => {
                self.restore(&job, work.rules, read).map(|how| done = Done::Restored(job.last, how))
            }
            Task::Digest { build, is_elsewhere } => {
                done = match self.begin_digest(build)? {
                    Taking::Job(job) if is_elsewhere => Done::Hashing(Some(job)),
                    taking @ (Taking::Job(_) | Taking::Ready(_)) => Done::Digest(taking.finish()),
                };
                Ok(())
            }
            Task::CheckStability => {
                done = Done::Stability(self.has_stable_digest());
                Ok(())
            }
            Task::Sync => self.sync().map_err(StopReason::from),
            Task::Nothing => Ok(()),
        });
        let seen = work.look.map(|look| Box::new(self.see(look)));
        let failure = result.err().inspect(|_| self.note_failure());
        let glance = if failure.is_none() { self.whole_glance() } else { Glance::default() };
        Worked { done, failure, glance, steps: slice.steps, seen }
    }

    pub(super) fn whole_glance(&self) -> Glance {
        Glance { snapshot_bytes: self.snapshot_bytes(), ..self.glance() }
    }

    pub(super) fn see(&self, look: Look) -> Seen<S::Image> {
        let frozen = (look == Look::State).then(|| (self.sessions.clone(), self.state.freeze()));
        Seen { digests: (self.state.digest(), self.sessions.digest()), frozen }
    }

    fn apply_all(
        &mut self,
        entries: &Few<Entry>,
        rules: Rules,
        slice: &mut Slice<'_>,
        applied: &mut Few<Applied<S::Response, S::Answer>>,
    ) -> Result<(), StopReason> {
        for (_, entry) in entries.iter().enumerate().take_while(|(place, _)| slice.takes(*place)) {
            applied.push_back(self.apply(entry, rules)?);
        }
        Ok(self.commit()?)
    }

    fn answer_all(
        &mut self,
        queries: Vec<(Index, Ticket, S::Query)>,
        slice: &mut Slice<'_>,
        answers: &mut Vec<(Ticket, S::Answer)>,
    ) -> Result<(), StopReason> {
        for (place, (index, ticket, query)) in queries.into_iter().enumerate() {
            if index > self.last.index || !slice.takes(place) {
                break;
            }
            answers.push((ticket, self.query(query)?));
        }
        Ok(())
    }

    /// The content of a snapshot. The log is cut behind it, so a store is synced first.
    fn content(&mut self, is_whole: bool) -> Result<Content<S::Image>, StopReason> {
        self.sync()?;
        let image = is_whole.then(|| self.freeze()).transpose()?;
        Ok(image.map(|image| Box::new((self.sessions.clone(), image))))
    }

    fn restore(
        &mut self,
        job: &RestoreJob,
        rules: Rules,
        read: &mut ReadBytes<'_>,
    ) -> Result<Result<Option<StateDigest>, SourceError>, StopReason> {
        let unread = if self.state.store().is_some() {
            let mut source = Watched { source: job.plan.open(read), error: None };
            let check = |sessions| {
                check_stored::<S>(&sessions).map(|()| sessions).map_err(|what| SourceError { what })
            };
            match job.read_sessions(&mut source).and_then(check) {
                Ok(sessions) => match self.install(job.last, sessions, &mut source) {
                    Ok(()) => None,
                    Err(error) => Some(source.error.ok_or(error)?),
                },
                Err(error) => Some(error),
            }
        } else {
            job.read(read).map(|content| self.replace(job.last, content)).err()
        };
        match unread {
            Some(error) => Ok(Err(error)),
            None => Ok(Ok(self.digest(rules)?)),
        }
    }
}

/// Remembers the error of a source, to tell it from an error of the store that reads.
struct Watched<T> {
    source: T,
    error: Option<SourceError>,
}

impl<T: Source> Source for Watched<T> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, SourceError> {
        self.source.read(buffer).inspect_err(|error| self.error = Some(error.clone()))
    }
}

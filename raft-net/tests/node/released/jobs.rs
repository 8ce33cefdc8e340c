//! The state machine that wrote `jobs-d62c3969.tar.gz`: a job queue in redb.
//!
//! A job that was taken is hidden until it is acknowledged, or until its visibility time-out ends.

use std::time::Duration;

use raft_net::raft_redb::redb::{
    MultimapTableDefinition, ReadTransaction, ReadableMultimapTable, ReadableTable, ReadableTableMetadata,
    TableDefinition, WriteTransaction,
};
use raft_net::raft_redb::{Now, RedbMachine, StateTable, StoreError, Time};
use serde::{Deserialize, Serialize};

/// By id: a [`Job`] as JSON.
const JOBS: TableDefinition<u64, &str> = TableDefinition::new("jobs");
/// By queue: the jobs that can be taken.
const READY: MultimapTableDefinition<&str, u64> = MultimapTableDefinition::new("ready");
/// The end of the time-out and the id of each hidden job.
const HIDDEN: TableDefinition<(u64, u64), ()> = TableDefinition::new("hidden");
/// By number: an [`Event`] as JSON. This is the change feed.
const FEED: TableDefinition<u64, &str> = TableDefinition::new("feed");
const COUNTS: TableDefinition<&str, u64> = TableDefinition::new("counts");

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Command {
    Enqueue { queue: String, payload: String },
    Take { queue: String, hide_ms: u64 },
    Extend { id: u64, receipt: u64, hide_ms: u64 },
    Ack { id: u64, receipt: u64 },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Reply {
    Enqueued(u64),
    /// The receipt is the index of the entry, so no two deliveries share one.
    Taken {
        id: u64,
        receipt: u64,
        attempt: u32,
        payload: String,
        at: Time,
        until: Time,
    },
    Empty,
    Extended {
        until: Time,
    },
    Acked,
    NotYours,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Query {
    Stats,
    Job(u64),
    Feed {
        after: u64,
        limit: usize,
    },
    /// Whether the tables agree with each other.
    Audit,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Answer {
    Stats(Stats),
    Job(Option<Job>),
    Feed(Vec<(u64, Event)>),
    Audit(Result<(), String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Stats {
    pub(crate) ready: u64,
    pub(crate) hidden: u64,
    pub(crate) enqueued: u64,
    pub(crate) acked: u64,
    pub(crate) events: u64,
    pub(crate) digest: u64,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Job {
    pub(crate) queue: String,
    pub(crate) payload: String,
    pub(crate) attempts: u32,
    /// The receipt, and the end of the time-out.
    pub(crate) held: Option<(u64, Time)>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Event {
    Enqueued(u64, String),
    Taken(u64),
    TimedOut(u64),
    Acked(u64),
}

pub(crate) struct Queue;

fn count(counts: &impl ReadableTable<&'static str, u64>, name: &str) -> Result<u64, StoreError> {
    Ok(counts.get(name)?.map_or(0, |count| count.value()))
}

fn add(state: &WriteTransaction, name: &str) -> Result<u64, StoreError> {
    let mut counts = state.open_table(COUNTS)?;
    let sum = count(&counts, name)? + 1;
    counts.insert(name, sum)?;
    Ok(sum)
}

fn job(jobs: &impl ReadableTable<u64, &'static str>, id: u64) -> Result<Option<Job>, StoreError> {
    Ok(jobs.get(id)?.map(|row| serde_json::from_str(row.value())).transpose()?)
}

fn load(state: &WriteTransaction, id: u64) -> Result<Option<Job>, StoreError> {
    job(&state.open_table(JOBS)?, id)
}

fn save(state: &WriteTransaction, id: u64, job: &Job) -> Result<(), StoreError> {
    state.open_table(JOBS)?.insert(id, &*serde_json::to_string(job)?)?;
    Ok(())
}

/// Adds an event to the feed, and to the digest.
fn tell(state: &WriteTransaction, event: &Event) -> Result<(), StoreError> {
    let (number, text) = (add(state, "events")?, serde_json::to_string(event)?);
    state.open_table(FEED)?.insert(number, &*text)?;
    let mut counts = state.open_table(COUNTS)?;
    let mix = |digest: u64, byte: u8| (digest ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    let digest = text.bytes().fold(count(&counts, "digest")?, mix);
    counts.insert("digest", digest)?;
    Ok(())
}

/// The job and its deadline, if this receipt still holds it.
fn held(state: &WriteTransaction, id: u64, receipt: u64) -> Result<Option<(Job, Time)>, StoreError> {
    Ok(load(state, id)?.and_then(|job| job.held.filter(|held| held.0 == receipt).map(|held| (job, held.1))))
}

fn audit(state: &ReadTransaction) -> Result<Result<(), String>, StoreError> {
    let (jobs, hidden) = (state.open_table(JOBS)?, state.open_table(HIDDEN)?);
    let (all, ready, away) = (jobs.len()?, state.open_multimap_table(READY)?.len()?, hidden.len()?);
    let counts = state.open_table(COUNTS)?;
    let open = count(&counts, "enqueued")? - count(&counts, "acked")?;
    Ok(if all == ready + away && all == open {
        Ok(())
    } else {
        Err(format!("{open} jobs are open, {all} stored, {ready} ready and {away} hidden"))
    })
}

impl RedbMachine for Queue {
    type Command = Command;
    type Response = Reply;
    type Query = Query;
    type Answer = Answer;
    const TABLES: &[&dyn StateTable] = &[&JOBS, &READY, &HIDDEN, &FEED, &COUNTS];
    const KEEPS_TIME: bool = true;

    fn apply(&self, state: &WriteTransaction, now: Now, command: Command) -> Result<Reply, StoreError> {
        match command {
            Command::Enqueue { queue, payload } => {
                let id = add(state, "enqueued")?;
                state.open_multimap_table(READY)?.insert(&*queue, id)?;
                tell(state, &Event::Enqueued(id, payload.clone()))?;
                save(state, id, &Job { queue, payload, attempts: 0, held: None })?;
                Ok(Reply::Enqueued(id))
            }
            Command::Take { queue, hide_ms } => {
                let mut ready = state.open_multimap_table(READY)?;
                let first = ready.get(&*queue)?.next().transpose()?.map(|id| id.value());
                let Some(id) = first else { return Ok(Reply::Empty) };
                ready.remove(&*queue, id)?;
                let Some(mut job) = load(state, id)? else { return Ok(Reply::Empty) };
                let (receipt, until) = (now.index.0, now.time + Duration::from_millis(hide_ms));
                (job.attempts, job.held) = (job.attempts + 1, Some((receipt, until)));
                state.open_table(HIDDEN)?.insert((until.as_micros(), id), ())?;
                save(state, id, &job)?;
                tell(state, &Event::Taken(id))?;
                Ok(Reply::Taken {
                    id,
                    receipt,
                    attempt: job.attempts,
                    payload: job.payload,
                    at: now.time,
                    until,
                })
            }
            Command::Extend { id, receipt, hide_ms } => {
                let Some((job, old)) = held(state, id, receipt)? else { return Ok(Reply::NotYours) };
                let until = old.max(now.time + Duration::from_millis(hide_ms));
                let mut hidden = state.open_table(HIDDEN)?;
                hidden.remove((old.as_micros(), id))?;
                hidden.insert((until.as_micros(), id), ())?;
                save(state, id, &Job { held: Some((receipt, until)), ..job })?;
                Ok(Reply::Extended { until })
            }
            Command::Ack { id, receipt } => {
                let Some((_, until)) = held(state, id, receipt)? else { return Ok(Reply::NotYours) };
                state.open_table(HIDDEN)?.remove((until.as_micros(), id))?;
                state.open_table(JOBS)?.remove(id)?;
                add(state, "acked")?;
                tell(state, &Event::Acked(id))?;
                Ok(Reply::Acked)
            }
        }
    }

    fn query(&self, state: &ReadTransaction, query: Query) -> Result<Answer, StoreError> {
        Ok(match query {
            Query::Stats => {
                let counts = state.open_table(COUNTS)?;
                Answer::Stats(Stats {
                    ready: state.open_multimap_table(READY)?.len()?,
                    hidden: state.open_table(HIDDEN)?.len()?,
                    enqueued: count(&counts, "enqueued")?,
                    acked: count(&counts, "acked")?,
                    events: count(&counts, "events")?,
                    digest: count(&counts, "digest")?,
                })
            }
            Query::Job(id) => Answer::Job(job(&state.open_table(JOBS)?, id)?),
            Query::Feed { after, limit } => {
                let mut events = Vec::new();
                for row in state.open_table(FEED)?.range(after.saturating_add(1)..)?.take(limit) {
                    let (number, text) = row?;
                    events.push((number.value(), serde_json::from_str(text.value())?));
                }
                Answer::Feed(events)
            }
            Query::Audit => Answer::Audit(audit(state)?),
        })
    }

    fn advance(&self, state: &WriteTransaction, now: Now) -> Result<(), StoreError> {
        let mut hidden = state.open_table(HIDDEN)?;
        let due =
            hidden.range(..=(now.time.as_micros(), u64::MAX))?.map(|row| row.map(|(key, _)| key.value()));
        for (until, id) in due.collect::<Result<Vec<_>, _>>()? {
            hidden.remove((until, id))?;
            if let Some(job) = load(state, id)? {
                state.open_multimap_table(READY)?.insert(&*job.queue, id)?;
                save(state, id, &Job { held: None, ..job })?;
                tell(state, &Event::TimedOut(id))?;
            }
        }
        Ok(())
    }

    fn wake_at(&self, state: &WriteTransaction) -> Result<Option<Time>, StoreError> {
        let hidden = state.open_table(HIDDEN)?;
        Ok(hidden.first()?.map(|(key, _)| Time::from_micros(key.value().0)))
    }

    fn digest(&self, state: &WriteTransaction) -> Result<Option<u64>, StoreError> {
        count(&state.open_table(COUNTS)?, "digest").map(Some)
    }
}

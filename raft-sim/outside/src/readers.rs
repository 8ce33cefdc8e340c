//! Clients whose reads are in no linearizable history, with their rules.
//!
//! | rule | |
//! |---|---|
//! | `freshness` | a read within a bound sees the last write that the bound covers |
//! | `feed` | a page has exactly the commands that state machines were given between its indexes |

use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::choices::{Choices, Stream};
use raft_sim_world::kv::{Command, Key, Query, Response, Versioned};
use raft_sim_world::subject::{Reply, Request};

use crate::SECOND;
use crate::keys::encode;
use crate::world::World;

/// The reply to [`Request::Feed`]: commands with their indexes, and the next index; or the first index that the machine has.
pub(crate) type Page<'a> = Result<(Vec<(u64, &'a [u8])>, u64), u64>;

pub(crate) struct Readers {
    chance: Stream,
    /// The key of each open write.
    writes: BTreeMap<u64, u64>,
    /// The time, the key and the version of each acknowledged write.
    acknowledged: Vec<(u64, u64, u64)>,
    /// The value that was written at each index.
    applied: BTreeMap<u64, i64>,
    /// By request, with its machine.
    open: BTreeMap<u64, (usize, Reading)>,
    /// The next index of the feed.
    position: u64,
}

enum Reading {
    /// It must see this version, or a later one.
    Key(u64),
    Feed(u64),
}

fn written(response: &[u8]) -> Option<(u64, i64)> {
    let Response::Changed(held) = postcard::from_bytes(response).ok()? else { return None };
    Some((held.version.0, held.value?))
}

impl Readers {
    pub(crate) fn new(choices: &mut Choices) -> Readers {
        let (writes, acknowledged, applied, open) = Default::default();
        Readers { chance: choices.stream("readers", 0, 0), writes, acknowledged, applied, open, position: 1 }
    }

    pub(crate) fn note_write(&mut self, id: u64, key: u64) {
        self.writes.insert(id, key);
    }

    pub(crate) fn note_end(&mut self, now: u64, id: u64, reply: &Reply) {
        if let (Some(key), Reply::Done(bytes)) = (self.writes.remove(&id), reply) {
            self.acknowledged.extend(written(bytes).map(|(version, _)| (now, key, version)));
        }
    }

    pub(crate) fn note_applied(&mut self, index: u64, response: &[u8]) {
        self.applied.extend(written(response).map(|(_, value)| (index, value)));
    }
}

impl World<'_> {
    /// Reads a key and a page at any machine, also at one that is cut off or removed.
    pub(crate) fn read(&mut self) {
        let Some(&(.., newest)) = self.readers.acknowledged.last() else { return };
        let chance = self.readers.chance;
        let at = self.choices.below(chance, self.machines.len() as u64) as usize;
        if !self.machines[at].is_running {
            return;
        }
        let age = self.choices.pick(chance, &[None, Some(SECOND / 20), Some(SECOND / 2), Some(3 * SECOND)]);
        let covered =
            self.readers.acknowledged.partition_point(|(time, ..)| time + age.unwrap_or(0) < self.now);
        if let Some(&(_, key, index)) = self.readers.acknowledged[..covered].last() {
            let (id, bytes) = (self.clients.next_id(), encode(&Query::Get { key: Key(key as u32) }));
            self.readers.open.insert(id, (at, Reading::Key(index)));
            self.request(
                at,
                match age {
                    Some(age) => Request::ReadWithin { id, bytes, age },
                    None => Request::ReadAfter { id, bytes, index },
                },
            );
        }
        let goes_back = self.choices.below(chance, 4) == 0;
        let from = if goes_back { 1 + self.choices.below(chance, newest) } else { self.readers.position };
        let id = self.clients.next_id();
        self.readers.open.insert(id, (at, Reading::Feed(from)));
        self.request(at, Request::Feed { id, from });
    }

    /// Returns whether the reply is to a reader.
    pub(crate) fn end_reading(&mut self, id: u64, reply: &Reply) -> bool {
        let Some((at, reading)) = self.readers.open.remove(&id) else { return false };
        let (rule, judged) = match (reading, reply) {
            (Reading::Key(least), Reply::Done(bytes)) => ("freshness", self.judge_key(least, bytes)),
            (Reading::Key(_), Reply::Refused) => return true,
            (Reading::Key(least), _) => ("freshness", Err(format!("does not know version {least}"))),
            (Reading::Feed(from), Reply::Done(bytes)) => ("feed", self.judge_page(at, from, bytes)),
            (Reading::Feed(from), _) => ("feed", Err(format!("can't read its log from index {from} on"))),
        };
        if let Err(what) = judged {
            self.fail(Breach::new(FailureKind::Invariant, rule, format!("n{} {what}", at + 1)));
        }
        true
    }

    fn judge_key(&mut self, least: u64, bytes: &[u8]) -> Result<(), String> {
        self.count("reads within a bound: judged");
        let seen = postcard::from_bytes::<Versioned>(bytes).map_or(0, |held| held.version.0);
        if seen < least {
            return Err(format!(
                "answers with version {seen}, and the bound of the read covers version {least}"
            ));
        }
        Ok(())
    }

    fn judge_page(&mut self, at: usize, from: u64, bytes: &[u8]) -> Result<(), String> {
        let next = match postcard::from_bytes::<Page<'_>>(bytes).map_err(|_| "replies with no page")? {
            Ok((commands, next)) => {
                self.count("pages of a feed: judged");
                let value = |command| {
                    if let Ok(Command::Put { value, .. }) = postcard::from_bytes(command) {
                        Some(value)
                    } else {
                        None
                    }
                };
                let mut fed = commands.iter().map(|(index, command)| (*index, value(command)));
                let mut applied = self
                    .readers
                    .applied
                    .range(from..next.max(from))
                    .map(|(index, value)| (*index, Some(*value)));
                let mut pairs = (0..=commands.len()).map(|_| (fed.next(), applied.next()));
                if let Some((fed, applied)) = pairs.find(|(fed, applied)| fed != applied) {
                    return Err(format!("feeds the index and value {fed:?}, where {applied:?} was applied"));
                }
                next
            }
            Err(first) => {
                self.count("pages of a feed: gone");
                let machine = &self.machines[at];
                let has_all = machine.generation == 0
                    && !machine.disk.names().any(|name| name.starts_with("snapshot-"));
                if first <= from || has_all {
                    return Err(format!(
                        "has the commands from index {from} on, and says that they begin at {first}"
                    ));
                }
                first
            }
        };
        if from == self.readers.position {
            self.readers.position = next;
        }
        Ok(())
    }
}

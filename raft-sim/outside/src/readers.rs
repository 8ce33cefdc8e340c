//! Clients whose reads are in no linearizable history, with their rules.
//!
//! | rule | |
//! |---|---|
//! | `freshness` | a read within a bound sees the last write that the bound covers |
//! | `settled` | a write with an unknown outcome is not applied after a later linearizable read at its machine has missed it |
//! | `feed` | a page has exactly the commands that state machines were given between its indexes, and a feed ends at no voter that stays |
//!
//! The rule of progress judges these requests as it does all others. A page that [stalls](Readers::stalls) is no answer.

use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::settled::Settled;
use raft_sim_world::choices::{Choices, Stream};
use raft_sim_world::kv::{Command, Key, Query, Response, Versioned};
use raft_sim_world::subject::{Reply, Request};

use crate::SECOND;
use crate::availability::{Asked, BOUND, Kind};
use crate::keys::encode;
use crate::plan::MACHINES_MAX;
use crate::world::World;

/// The reply to [`Request::Feed`]: commands with their indexes, and the next index; or the first index that the machine has, which is
/// none if it was removed.
pub(crate) type Page<'a> = Result<(Vec<(u64, &'a [u8])>, u64), Option<u64>>;

/// The bounds of reads. Without an age, a read must see the last write that was acknowledged.
const AGES: [Option<u64>; 4] = [None, Some(SECOND / 20), Some(SECOND / 2), Some(3 * SECOND)];

pub(crate) struct Readers {
    chance: Stream,
    /// The key of each open write.
    writes: BTreeMap<u64, u64>,
    /// The time, the key and the version of each acknowledged write.
    acknowledged: Vec<(u64, u64, u64)>,
    /// The value that was written at each index.
    applied: BTreeMap<u64, i64>,
    /// By request, with the least version that a read must see, or the first index of a page.
    open: BTreeMap<u64, (Asked, u64)>,
    excuses: [Excuse; MACHINES_MAX],
    /// The next index of the feed.
    position: u64,
    settled: Settled,
}

/// Why a machine may lack commands.
#[derive(Default)]
struct Excuse {
    /// Its generation, and the names of its snapshots.
    seen: (u32, String),
    /// The last command that was applied anywhere when these were first seen. They can't cover a later one.
    through: u64,
}

fn written(response: &[u8]) -> Option<(u64, i64)> {
    let Response::Changed(held) = postcard::from_bytes(response).ok()? else { return None };
    Some((held.version.0, held.value?))
}

impl Readers {
    pub(crate) fn new(choices: &mut Choices) -> Readers {
        let (writes, acknowledged, applied, open, excuses) = Default::default();
        let chance = choices.stream("readers", 0, 0);
        Readers {
            chance,
            writes,
            acknowledged,
            applied,
            open,
            excuses,
            position: 1,
            settled: Settled::default(),
        }
    }

    pub(crate) fn note_request(&mut self, id: u64, machine: usize, is_write: bool, key: u64) {
        if is_write {
            self.writes.insert(id, key);
            self.settled.command(id, machine);
        } else {
            self.settled.read(id, machine);
        }
    }

    pub(crate) fn note_end(&mut self, now: u64, id: u64, reply: &Reply) {
        match reply {
            Reply::Done(_) => self.settled.answered(id),
            Reply::Refused => self.settled.refused(id),
            Reply::Unknown | _ => self.settled.unknown(id),
        }
        if let (Some(key), Reply::Done(bytes)) = (self.writes.remove(&id), reply) {
            self.acknowledged.extend(written(bytes).map(|(version, _)| (now, key, version)));
        }
    }

    /// Each write has the id of its request as its value.
    pub(crate) fn note_applied(&mut self, index: u64, response: &[u8]) -> Result<(), Breach> {
        let Some((_, value)) = written(response) else { return Ok(()) };
        self.applied.insert(index, value);
        let broken = |what| Breach::new(FailureKind::Invariant, "settled", format!("a machine {what}"));
        self.settled.applied(value as u64).map_err(broken)
    }

    /// The writes that were acknowledged more than `age` ago.
    fn older_than(&self, now: u64, age: u64) -> &[(u64, u64, u64)] {
        &self.acknowledged[..self.acknowledged.partition_point(|(time, ..)| time + age < now)]
    }

    /// Whether a feed stays where it is, before a write that each healthy machine has had the time to apply.
    fn stalls(&self, now: u64, from: u64, next: u64) -> bool {
        next <= from && self.older_than(now, BOUND).iter().any(|(.., version)| from <= *version)
    }
}

impl World<'_> {
    /// Reads a key and a page at any machine, also at one that is cut off or removed.
    pub(crate) fn read(&mut self) {
        let Some(&(.., newest)) = self.readers.acknowledged.last() else { return };
        let (chance, machines) = (self.readers.chance, self.machines().len() as u64);
        let at = self.env().choices.below(chance, machines) as usize;
        if !self.machines()[at].is_running {
            return;
        }
        let age = self.env().choices.pick(chance, &AGES);
        if let Some(&(_, key, index)) = self.readers.older_than(self.now, age.unwrap_or(0)).last() {
            let id = self.begin_reading(at, if age.is_some() { Kind::Within } else { Kind::After }, index);
            let bytes = encode(&Query::Get { key: Key(key as u32) });
            // The node measures the age with its own clock.
            let clock = self.env().machines[at].clock;
            let request = match age {
                Some(age) => Request::ReadWithin { id, bytes, age: clock.span(age) },
                None => Request::ReadAfter { id, bytes, index },
            };
            self.request(at, request);
        }
        let goes_back = self.env().choices.below(chance, 4) == 0;
        let from =
            if goes_back { 1 + self.env().choices.below(chance, newest) } else { self.readers.position };
        let id = self.begin_reading(at, Kind::Page, from);
        self.request(at, Request::Feed { id, from });
    }

    /// Returns the id of the request. Readers count as no load, and so excuse nothing.
    fn begin_reading(&mut self, machine: usize, kind: Kind, index: u64) -> u64 {
        let (id, asked) = (self.clients.next_id(), Asked { at: self.now, machine, kind, is_once: false });
        self.readers.open.insert(id, (asked, index));
        self.availability.note_request(id, asked, 0);
        id
    }

    /// Returns whether the reply is to a reader.
    pub(crate) fn end_reading(&mut self, id: u64, reply: &Reply) -> bool {
        let Some((Asked { machine: at, kind, .. }, index)) = self.readers.open.remove(&id) else {
            return false;
        };
        let (rule, is_answer) = match (kind, reply) {
            (Kind::Page, Reply::Done(bytes)) => ("feed", self.judge_page(at, index, bytes)),
            (Kind::Page, _) => ("feed", Err(format!("can't read its log from index {index} on"))),
            (_, Reply::Done(bytes)) => ("freshness", self.judge_key(index, bytes).map(|()| true)),
            (_, Reply::Refused) => return true,
            _ => ("freshness", Err(format!("does not know version {index}"))),
        };
        match is_answer {
            Ok(true) => self.judge_reply(id, kind, reply),
            Ok(false) => {}
            Err(what) => {
                self.fail(Breach::new(FailureKind::Invariant, rule, format!("n{} {what}", at + 1)).at(at))
            }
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

    /// Returns whether the page is an answer.
    fn judge_page(&mut self, at: usize, from: u64, bytes: &[u8]) -> Result<bool, String> {
        let (machine, excuse) = (&self.cluster.env().machines[at], &mut self.readers.excuses[at]);
        let seen =
            (machine.generation, machine.disk.names().filter(|name| name.starts_with("snapshot-")).collect());
        if excuse.seen != seen {
            let through = self.readers.applied.last_key_value().map_or(0, |(index, _)| *index);
            *excuse = Excuse { seen, through };
        }
        let (has_all, kept) = (excuse.seen == Default::default(), from.max(excuse.through + 1));
        let next = match postcard::from_bytes::<Page<'_>>(bytes).map_err(|_| "replies with no page")? {
            Ok((commands, next)) => {
                self.count("pages of a feed: judged");
                let value = |command| {
                    let Ok(Command::Put { value, .. }) = postcard::from_bytes(command) else { return None };
                    Some(value)
                };
                let mut fed = commands.iter().map(|(index, command)| (*index, value(command)));
                let between = self.readers.applied.range(from..next.max(from));
                let mut applied = between.map(|(index, value)| (*index, Some(*value)));
                let mut pairs = (0..=commands.len()).map(|_| (fed.next(), applied.next()));
                if let Some((fed, applied)) = pairs.find(|(fed, applied)| fed != applied) {
                    return Err(format!("feeds the index and value {fed:?}, where {applied:?} was applied"));
                }
                next
            }
            Err(None) => {
                self.count("pages of a feed: at a removed machine");
                let is_leaving = self.operator.change.is_some_and(|change| change.leaving == Some(at));
                if self.operator.voters >> at & 1 == 1 && !is_leaving {
                    return Err("ends a feed as if it were removed".to_owned());
                }
                from
            }
            Err(Some(first)) => {
                self.count("pages of a feed: gone");
                if first <= from
                    || has_all
                    || self.readers.applied.range(kept..first.max(kept)).next().is_some()
                {
                    return Err(format!(
                        "is asked for the commands from index {from} on, and without a reason says that they begin at {first}"
                    ));
                }
                first
            }
        };
        if from == self.readers.position {
            self.readers.position = next;
        }
        Ok(!self.readers.stalls(self.now, from, next))
    }
}
